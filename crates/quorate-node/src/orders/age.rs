//! Decides whether an order is too old to be applied.

use super::{By, order_fault};
use crate::{core::Core, log_tree, records};
use quorate_rpc::{Fault, FaultKind};
use quorate_types::{
    Action, AuditEntry, Event, ExportStep, Format, OrderError, VerifiedOrder, order::LIFE_OVER,
};

/// Checks that an order is not too old to be applied for the first time.
///
/// As a rule it must be unexpired and name the newest roster. Otherwise former operators could
/// still give orders, and an abandoned order could be revived. The exceptions let a node catch up
/// on orders that it missed.
pub(crate) fn check_age(core: &Core, order: &VerifiedOrder, by: By) -> Result<(), Fault> {
    let fresh = order.check_fresh(core.now().wall);
    let cluster = core.cluster();
    if fresh.is_ok() && order.order().roster_hash == cluster.roster_hash() {
        return Ok(());
    }
    // An order from the future is not late: it passes only if peers hold it.
    let late = matches!(&fresh, Ok(()) | Err(OrderError::Expired(LIFE_OVER)));
    // Former operators can sign backdated orders. An order that only they have signed must come
    // from a conductor, or be held by peers.
    let vouched = by == By::Conductor || is_signed_today(core, order);
    if late && vouched && holds_at_any_age(core, order)? || is_held_by_peers(core, order) {
        return Ok(());
    }
    // No exception applies. Report a wrong time if there is one, and else the old roster.
    fresh.map_err(|e| order_fault(&e))?;
    let text = format!(
        "the order names roster version {}, the newest known here is {}; make a new order",
        order.order().roster_version,
        cluster.roster().version
    );
    Err(Fault::new(FaultKind::FailedPrecondition, text))
}

/// Returns whether the node accepts an order however late it arrives. That applies to:
///
/// * Orders that only remove a right: a revocation, or the closing of an export.
/// * Key states without a deletion, since only the highest revision counts.
/// * Orders from before this node's time. Chained ones are still accepted only in sequence.
fn holds_at_any_age(core: &Core, order: &VerifiedOrder) -> Result<bool, Fault> {
    let sets_whole = match &order.order().action {
        // Refusing a late revocation would keep a stolen identity usable at this node.
        Action::RevokeClient { .. } => return Ok(true),
        Action::ExportKey(export) if matches!(export.step, ExportStep::Close { .. }) => {
            return Ok(true);
        }
        // If a deletion or a grant expired before any node applied it, nobody would remember to
        // withdraw it.
        Action::SetKeyState(state) if state.deletion.is_some() => false,
        Action::SetAccess(_) | Action::SetGroup(_) => false,
        action => action.revises().is_some(),
    };
    // Without a chain nothing shows that other nodes applied the order, so it needs the signatures
    // of current operators.
    let is_chained = order.order().chain().is_some();
    if !is_chained && !is_signed_today(core, order) {
        return Ok(false);
    }
    Ok(sets_whole || before_our_time(core, order)?)
}

/// Returns whether enough peers have reported that they hold the order.
fn is_held_by_peers(core: &Core, order: &VerifiedOrder) -> bool {
    core.inquiries.vouch(core, &order.hash(), is_signed_today(core, order))
}

/// Returns whether as many of the newest roster's operators have signed as an order needs.
fn is_signed_today(core: &Core, order: &VerifiedOrder) -> bool {
    order.is_signed_under(core.cluster().roster())
}

/// Returns whether this node could not have applied an order in time: it joined or adopted the
/// roster chain later, or the order expired before the store existed.
fn before_our_time(core: &Core, order: &VerifiedOrder) -> Result<bool, Fault> {
    let follows = records::follows_from(&*core.store).map_err(|e| e.fault(core))?;
    let joined = core.cluster().joined_at(&core.me.identity).max(follows);
    if joined.is_some_and(|first| order.order().roster_version < first) {
        return Ok(true);
    }
    // The first audit entry dates the creation of the store.
    let first = log_tree::first_entry(core).map_err(|e| core.store_fault(&e))?;
    let begun = first.and_then(|leaf| AuditEntry::from_bytes(&leaf).ok());
    let begun = begun.filter(|entry| entry.event == Event::Started).map(|entry| entry.at);
    Ok(begun.is_some_and(|begun| order.order().expires_at < begun))
}
