//! Finds the newest order that nodes have applied about each version's committee.

use super::{Survey, Version};
use crate::plan::is_move;
use quorate_types::{Order, VerifiedOrder, fork, sequel};
use std::collections::BTreeSet;

impl Survey {
    /// Gives each version the terms of an applied reshare of which no source has the epoch.
    pub(super) fn follow_reshares(&mut self) {
        // A recovery adds no node, and one key must not hold back the others.
        let nodes = self.cluster.roster().nodes.len();
        let counts = |order: &VerifiedOrder| {
            self.was_applied(&order.hash())
                && order.reshare().is_some_and(|to| to.committee.threshold().as_usize() <= nodes)
        };
        let later: Vec<_> = self.versions.values().map(|v| self.later_reshare(v, counts)).collect();
        for (version, order) in self.versions.values_mut().zip(later) {
            version.unfinished = order;
        }
    }

    /// Returns the newest reshare after a version's newest epoch, among the orders that count.
    pub(crate) fn later_reshare(
        &self,
        version: &Version,
        counts: impl Fn(&VerifiedOrder) -> bool,
    ) -> Option<Order> {
        let epoch = version.newest().public();
        let orders = || self.orders_of(&epoch.key);
        let fallen = match orders().any(|order| order.resolves().is_some()) {
            true => fork::fallen(&orders().cloned().collect::<Vec<_>>()),
            false => BTreeSet::new(),
        };
        // The move of an earlier recovery only repeats terms.
        let own = orders().filter(|order| {
            order.reshare().is_some_and(|to| to.version == epoch.version)
                && !is_move(order.order())
                && !fallen.contains(&order.hash())
                && counts(order)
        });
        sequel::unfinished(epoch, own.map(|order| order.order().clone()))
    }
}
