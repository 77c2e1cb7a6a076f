//! What a coordinator believes, and how it carries seals and acknowledgements between nodes.
//!
//! Nodes and clients check all of it themselves. A coordinator applies the same rules, so that an
//! order of former operators at one node does not hide the valid one that the others hold.

mod seals;
mod vouch;

use super::Nodes;
use quorate_host::sync::lock;
use quorate_types::{Format, Order, SignedOrder, VerifiedOrder, authority::belief::Belief};
use std::sync::Arc;

impl Nodes {
    /// Judges by the newest roster and as much of its seal as is here.
    pub(crate) fn believes(&self, judge: impl FnOnce(Belief<'_>) -> bool) -> bool {
        let seal = Arc::clone(&lock(&self.seal));
        judge(Belief::new(&self.cluster(), &seal))
    }

    /// Returns whether an order is believed.
    pub(crate) fn believes_order(&self, order: &VerifiedOrder) -> bool {
        self.believes(|belief| belief.order(order))
    }

    /// Returns the valid and believed orders among the first `limit` of these.
    pub(crate) fn verified_orders(&self, orders: &[Vec<u8>], limit: usize) -> Vec<VerifiedOrder> {
        let cluster = self.cluster();
        let signed =
            orders.iter().take(limit).filter_map(|bytes| SignedOrder::from_bytes(bytes).ok());
        let verified = signed.filter_map(|order| VerifiedOrder::verify(&cluster, &order).ok());
        verified.filter(|order| self.believes_order(order)).collect()
    }
}

/// Parses a signed order without verifying its signatures.
pub(crate) fn parse_order(bytes: &[u8]) -> Option<Order> {
    Order::from_bytes(&SignedOrder::from_bytes(bytes).ok()?.0.body).ok()
}
