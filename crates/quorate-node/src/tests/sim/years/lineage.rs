//! States the lineage of orders about values, as today's commands do.

use super::{KEYS, Years, access::Access};
use quorate_types::{
    authority::{Lineage, lineage::prefix, meet::effect},
    *,
};
use std::collections::BTreeMap;

/// The orders on which operators have built.
#[derive(Default)]
pub(super) struct Lineages {
    orders: BTreeMap<Revised, Vec<VerifiedOrder>>,
    /// The other side of a fork, which the next order names too.
    pub(super) fork: Option<VerifiedOrder>,
}

impl Lineages {
    pub(super) fn note(&mut self, order: &VerifiedOrder) {
        if let Some((subject, _)) = order.order().action.revises() {
            self.orders.entry(subject).or_default().push(order.clone());
        }
    }

    /// Returns the hash and the value of a subject's newest order, or of one so many before it.
    pub(super) fn value(&self, subject: &Revised, back: usize) -> (Hash, Action) {
        let order = self.orders.get(subject).and_then(|orders| orders.iter().nth_back(back));
        match (order, subject) {
            (Some(order), _) => (order.hash(), order.order().action.clone()),
            (None, Revised::KeyState(name)) => {
                (Hash::default(), Action::SetKeyState(SetKeyState::initial(name.clone())))
            }
            (None, Revised::Access(name)) => {
                let key = KEYS.iter().position(|key| *key == name.as_str()).unwrap();
                (Hash::default(), Action::SetAccess(Access::of_birth().keys.remove(key)))
            }
            (None, Revised::Group(_)) => unreachable!("these years have no groups"),
        }
    }
}

impl Years {
    /// Makes an order about a value follow the newest one.
    pub(super) fn mark(&mut self, order: &mut Order) {
        let Some((subject, _)) = order.action.revises() else { return };
        let (predecessor, before) = self.lineages.value(&subject, 0);
        let mut lineage = Lineage { effect: effect(&before, &order.action), merges: Vec::new() };
        if let Some(fork) = self.lineages.fork.take() {
            let other = effect(&fork.order().action, &order.action);
            lineage.effect.gives |= other.gives;
            lineage.effect.withdraws |= other.withdraws;
            lineage.merges.push(prefix(&fork.hash()));
        }
        (order.predecessor, order.nonce) = (predecessor, lineage.to_nonce([3; 6]));
    }
}
