//! Withdrawals that an operator has signed, and of which no source has a copy with its quorum.
//!
//! Later signers may have completed and submitted one. No node takes this copy, so operators must
//! order it again.

use crate::operator::Operator;
use quorate_crypto::hash::Label;
use quorate_recovery::{Recovery, Remains};
use quorate_sdk::{Error, internal::withdrawals::is_withdrawal};
use quorate_types::{Cluster, Format, Hash, Order, SignedOrder, VerifiedOrder, order::order_hash};
use std::collections::BTreeMap;

/// A withdrawal with the valid signature of an operator, but of too few.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct PartlySigned {
    /// The order's hash, which also names its file in the signer's home.
    pub hash: Hash,
    /// The order.
    pub order: Order,
}

/// Returns those in `remains`, unless a whole order there or in `known` orders the same.
pub(super) fn find<'a>(
    cluster: &Cluster,
    remains: &Remains,
    known: impl Iterator<Item = &'a VerifiedOrder>,
) -> Vec<PartlySigned> {
    let (mut found, mut whole) = (BTreeMap::new(), Vec::new());
    for signed in remains.all::<SignedOrder>() {
        let Some(order) = Order::from_bytes(&signed.0.body).ok().filter(is_withdrawal) else {
            continue;
        };
        if VerifiedOrder::verify(cluster, &signed).is_ok() {
            whole.push(order.action);
        } else if has_signer(cluster, &signed, &order) {
            found.insert(order_hash(cluster.fingerprint(), &signed.0.body), order);
        }
    }
    let known = known.map(VerifiedOrder::order).filter(|order| is_withdrawal(order));
    whole.extend(known.map(|order| order.action.clone()));
    found.retain(|_, order| !whole.contains(&order.action));
    found.into_iter().map(|(hash, order)| PartlySigned { hash, order }).collect()
}

/// Leaves out those that other signers have completed since the recovery, and that the new nodes have
/// applied. If one no longer shows in their values, operators have knowingly replaced it.
pub(super) async fn drop_applied(
    found: &mut Vec<PartlySigned>,
    operator: &Operator,
    recovery: &Recovery,
) -> Result<(), Error> {
    let since = recovery.decree().decree().roster_version;
    let later = found.iter().filter(|found| found.order.roster_version >= since);
    let holders = operator.acknowledgements(&Vec::from_iter(later.map(|found| found.hash))).await?;
    let moves = recovery.moves().iter().filter_map(VerifiedOrder::reshare);
    let needed = moves.map(|to| to.committee.threshold().as_usize()).max().unwrap_or(usize::MAX);
    found.retain(|found| holders.get(&found.hash).is_none_or(|nodes| nodes.len() < needed));
    Ok(())
}

fn has_signer(cluster: &Cluster, signed: &SignedOrder, order: &Order) -> bool {
    // The sources may end before the order's roster.
    let roster = cluster.roster_at(order.roster_version).map_or(cluster.roster(), |(at, _)| at);
    !roster.operator_signers(&signed.0, Label::SIG_ORDER, cluster.fingerprint()).is_empty()
}
