//! The parts of orders that several commands build from their options, without any I/O.

use crate::error::Failure;
use quorate_client::admin::{Tolerance, internal};
use quorate_types::{Action, Cluster, Format, Hash, Millis, Order, order::check_rules};
use rand::Rng;
use std::time::Duration;

pub(crate) fn tolerance(allow_absent: u16, concentrated: bool, fragile: bool) -> Tolerance {
    let mut tolerance = Tolerance::default();
    tolerance.allow_absent = allow_absent;
    tolerance.danger_concentrated = concentrated;
    tolerance.acknowledge_fragile = fragile;
    tolerance
}

/// Builds an order for this cluster, and checks its rules before anybody signs it.
///
/// # Errors
/// Fails with the rule that the order breaks.
pub(crate) fn order(
    cluster: &Cluster,
    action: Action,
    predecessor: Hash,
    now: Millis,
    life_days: u64,
    rng: &mut impl Rng,
) -> Result<Order, Failure> {
    let mut nonce = [0; 32];
    rng.fill_bytes(&mut nonce);
    let life = Duration::from_millis(life_days * Millis::DAY);
    let order = internal::draft(cluster, action, predecessor, now, life, nonce);
    check_rules(&order, cluster.roster())
        .map_err(|rule| Failure::usage(super::with_options(&rule)))?;
    // The decoder accepts only canonical orders, so this catches an unsorted list.
    debug_assert_eq!(Order::from_bytes(&order.to_bytes()).as_ref(), Ok(&order));
    Ok(order)
}
