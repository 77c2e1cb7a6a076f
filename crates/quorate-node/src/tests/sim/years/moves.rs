//! Shares that move now and then, while every node is there.

use super::{KEYS, Years};
use crate::records;
use quorate_ceremony::{Conductor, Descent, Outcome, Pace};
use quorate_types::*;
use rand::RngExt;
use std::sync::Arc;

/// Rounds after which a refresh is given up, as a coordinator does.
const ROUNDS: usize = 200;

impl Years {
    /// A refresh of one key. Nothing is lost if it comes to no end.
    pub(super) fn refresh(&mut self) {
        let all_here = self.nodes.iter().all(|n| n.running.is_some() && !n.lacks);
        let all_here = all_here && self.deceived.is_none();
        let key = self.dice.random_range(0..KEYS.len());
        if !all_here || self.wrong.is_some() || self.keys[key].state.deletion.is_some() {
            return;
        }
        let (name, store) = (self.keys[key].state.name.clone(), Arc::clone(&self.nodes[0].store));
        let first = KeyVersion::FIRST;
        let birth = records::record(&*store, &name, first).unwrap().unwrap();
        let newest = records::newest(&*store, &name, first).unwrap();
        let before = records::head_order(&*store, &ChainId::Key(name)).unwrap().unwrap();
        let order = self.world.refresh_order(&birth, &before);
        let order = Order::from_bytes(&order.0.body).unwrap();
        let order = self.approve(self.draft(order.action, order.predecessor));
        let (cluster, pace) = (Arc::new(self.world.cluster.clone()), Pace::default());
        let descent = Descent { birth, newest };
        let conductor = Conductor::reshare(cluster, order, Vec::new(), descent, pace).unwrap();

        let running = self.nodes.iter_mut().filter_map(|node| node.running.take()).collect();
        let idle = std::mem::replace(&mut self.world.nodes, running);
        self.world.clock.jump_to(self.now().0);
        let end = self.world.conduct_rounds(ROUNDS, conductor, |_| {});
        let running = std::mem::replace(&mut self.world.nodes, idle);
        for (node, running) in self.nodes.iter_mut().zip(running) {
            node.running = Some(running);
        }
        self.met.refreshes += u64::from(matches!(end, Some(Outcome::Moved { .. })));
    }
}
