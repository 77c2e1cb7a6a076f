//! Applies the orders of a recovery: those that its seal hands over, then the holds, then the moves.
//!
//! A new node has no history, and the remains may lack the beginning of a key's chain. So these
//! orders can precede the first order of their key.

use super::{
    CommitGroup, Orders, check_public_key, is_settled, may_apply, revised, subjects, submit_locked,
};
use crate::{
    authority::{
        Authority,
        admission::{self, order_fault},
        answers,
    },
    lifecycle::states,
    local::Local,
    records,
};
use quorate_recovery::is_move;
use quorate_rpc::{Fault, FaultKind};
use quorate_types::{
    Cluster, Disabled, Hash, KeyName, SetKeyState, SignedOrder, VerifiedOrder,
    authority::{Holds, belief::Belief},
};
use std::collections::BTreeSet;

/// Applies orders in their sequence, with as few commits as possible. An order that the node already
/// holds succeeds. Blocks.
pub(crate) fn submit_all(orders: &Orders, signed: &[SignedOrder]) -> Vec<Result<(), Fault>> {
    let cluster = orders.local.cluster();
    let verify = |signed| VerifiedOrder::verify(&cluster, signed).map_err(|e| order_fault(&e));
    let verified: Vec<_> = signed.iter().map(verify).collect();
    let _held = orders.local.locks.hold(verified.iter().flatten().flat_map(subjects).collect());
    let mut results: Vec<Result<(), Fault>> = Vec::with_capacity(signed.len());
    let mut group = CommitGroup::default();
    for (at, order) in verified.iter().enumerate() {
        results.push(order.as_ref().map(drop).map_err(Clone::clone));
        let Ok(order) = order else { continue };
        if !group.takes(order) {
            group.apply(orders, &mut results);
        }
        if is_move(order.order()) && failed_keys(&verified, &results).contains(&key_of(order)) {
            // It could begin the key's chain, and an earlier move could then never be applied.
            let text = "an earlier move of this key was refused";
            results[at] = Err(Fault::new(FaultKind::FailedPrecondition, text));
            continue;
        }
        match next_step(orders, order) {
            Ok(Next::Skip) => {}
            Ok(Next::Join) => group.push(at, order),
            Ok(Next::Alone) => {
                group.apply(orders, &mut results);
                results[at] = submit_alone(orders, order);
            }
            Err(fault) => results[at] = Err(fault),
        }
    }
    group.apply(orders, &mut results);
    results
}

/// How an order is applied.
enum Next {
    Skip,
    /// In a commit with its neighbours.
    Join,
    Alone,
}

fn next_step(orders: &Orders, order: &VerifiedOrder) -> Result<Next, Fault> {
    if is_settled(&orders.log, order)? {
        return Ok(Next::Skip);
    }
    if let Some((subject, _)) = order.order().action.revises() {
        let is_first = revised::is_first(orders, &subject, order)?;
        return Ok(if is_first { Next::Join } else { Next::Alone });
    }
    if order.order().chain().is_none() {
        return Ok(Next::Alone);
    }
    let is_new = begins_chain(&orders.authority, order)? || may_apply(&orders.authority, order)?;
    Ok(if is_new { Next::Join } else { Next::Skip })
}

/// Returns whether a move may begin its key's chain, as a reshare does at a node that joins.
fn begins_chain(authority: &Authority, order: &VerifiedOrder) -> Result<bool, Fault> {
    let local = &*authority.local;
    let is_first = is_move(order.order()) && order.order().predecessor == Hash::default();
    let Some(chain) = order.order().chain().filter(|_| is_first) else {
        return Ok(false);
    };
    // Only the recovery that brought this node can have left it without a chain's beginning.
    let recovery = recovered_at(local, &local.cluster());
    if recovery.is_none_or(|version| order.order().roster_version > version)
        || records::head(&*local.store, &chain).map_err(|e| e.fault(local))?.is_some()
    {
        return Ok(false);
    }
    admission::check(authority, order)?;
    check_public_key(local, order)?;
    Ok(!states::is_applied(local, order)?)
}

fn submit_alone(orders: &Orders, order: &VerifiedOrder) -> Result<(), Fault> {
    let local = &*orders.local;
    let Err(fault) = submit_locked(orders, order) else { return Ok(()) };
    // The remains may have both sides of a forked value. The losing side has done its part once its
    // withdrawals act, or if it has none.
    let is_refusal = matches!(fault.kind, FaultKind::AlreadyExists | FaultKind::FailedPrecondition);
    let holds = answers::holds(&*local.store, &order.hash()).map_err(|e| e.fault(local))?;
    let has_lost = fault.kind == FaultKind::AlreadyExists && order.key_state().is_none();
    let is_merged = order.order().action.revises().is_some()
        && is_handed_over(&orders.authority, order)
        && is_refusal
        && (holds != Holds::No || has_lost);
    if is_merged { Ok(()) } else { Err(fault) }
}

fn key_of(order: &VerifiedOrder) -> Option<&KeyName> {
    order.order().action.key()
}

/// Returns the keys with a move that has failed so far.
fn failed_keys<'a>(
    verified: &'a [Result<VerifiedOrder, Fault>],
    results: &[Result<(), Fault>],
) -> BTreeSet<Option<&'a KeyName>> {
    let failed = verified.iter().zip(results).filter(|(_, result)| result.is_err());
    let failed = failed.filter_map(|(order, _)| order.as_ref().ok());
    failed.filter(|order| is_move(order.order())).map(key_of).collect()
}

/// Returns whether the recovery that brought this node hands an order over: a sealed one from before
/// it, or a hold. An export among them is closed, since it names an earlier roster.
pub(super) fn is_handed_over(authority: &Authority, order: &VerifiedOrder) -> bool {
    let cluster = authority.local.cluster();
    let Some(recovery) = recovered_at(&authority.local, &cluster) else { return false };
    let named = order.order().roster_version;
    if named < recovery {
        return Belief::new(&cluster, &authority.seal.get()).is_sealed(&order.hash());
    }
    let only_disables =
        |state: &SetKeyState| state.disabled == Disabled::All && state.deletion.is_none();
    named == recovery && order.key_state().is_some_and(only_disables)
}

/// Returns the version of the roster with which this node joined, if that replaced every node.
fn recovered_at(local: &Local, cluster: &Cluster) -> Option<u32> {
    let joined = cluster.joined_at(&local.me.identity).filter(|version| *version > 1)?;
    let ((before, _), (roster, _)) = (cluster.roster_at(joined - 1)?, cluster.roster_at(joined)?);
    let is_new = roster.nodes.iter().all(|node| before.node_by_identity(&node.identity).is_none());
    is_new.then_some(joined)
}
