//! Answers a peer's inquiry from this node's own records only.

use crate::{
    authority::consent,
    lifecycle::{due, states},
    local::locks::Subject,
    quarantine::{self, Quarantine, QuarantineStatus},
    records,
};
use quorate_rpc::{Fault, FaultKind};
use quorate_types::{
    DueKey, Format, Inquiry, KeyReport, PeerReport, SignedPeerReport, StateRank,
    order::ORDER_CLOCK_SLACK,
};
use std::collections::BTreeSet;

/// The bytes of orders that fit into one message beside the report.
const ORDERS_BYTES: usize = 768 * 1024;

/// Returns a signed report, and as many of the orders for newer states as fit.
///
/// A node in quarantine refuses, since it may not have received its missed orders yet.
pub(crate) fn report(
    quarantine: &Quarantine,
    inquiry: &[u8],
) -> Result<(Vec<u8>, Vec<Vec<u8>>), Fault> {
    let local = &*quarantine.local;
    let inquiry = Inquiry::from_bytes(inquiry);
    let inquiry = inquiry.map_err(|e| Fault::invalid(format!("the inquiry: {e}")))?;
    if inquiry.node == local.index() {
        return Err(Fault::invalid("a node reports to others"));
    }
    if quarantine::status(quarantine) != QuarantineStatus::Free {
        let text = "in quarantine: this node may lack orders itself";
        return Err(Fault::new(FaultKind::Quarantined, text));
    }
    let now = local.now().wall;
    let mut keys = Vec::new();
    let mut orders = Vec::new();
    let mut bytes = 0;
    let mut consents = BTreeSet::new();
    for DueKey { key, revision } in inquiry.due {
        // No cancellation may come between reading the state and storing the consent.
        let _key = local.locks.hold([Subject::Key(key.clone())].into());
        let held = states::held(&*local.store, &key).map_err(|e| e.fault(local))?;
        // The peer holds a deletion, so a state of the same revision that keeps the key outranks
        // it.
        let queried_rank = StateRank { revision, keeps: false };
        if let Some(newer) = held.as_ref().filter(|held| held.state.rank() > queried_rank) {
            let order = newer.signed.to_bytes();
            bytes += order.len();
            // An order that does not fit is left out. Its rank in the report still withholds this
            // node's agreement.
            if bytes <= ORDERS_BYTES {
                orders.push(order);
            }
        }
        if let Some(held) = held.as_ref().filter(|_| !inquiry.missed.is_empty()) {
            let given = consent::give_for_versions(local, &held.state, &inquiry.missed);
            consents.extend(given.map_err(|e| e.fault(local))?);
        }
        // If the deletion reached this node late, operators have a week from then to cancel it.
        // Leave the key out until then, so that the peer waits too.
        let deletes = held.as_ref().is_some_and(|held| held.state.deletion.is_some());
        let waiting = due::waiting(&*local.store, &key).map_err(|e| e.fault(local))?;
        if deletes && waiting.is_some_and(|at| at > now.plus(ORDER_CLOCK_SLACK)) {
            continue;
        }
        // In a fork the other side may keep the key.
        if deletes && states::is_forked(&*local.store, &key).map_err(|e| e.fault(local))? {
            continue;
        }
        if let Some(deletion) = held.as_ref().filter(|_| deletes) {
            let is_ordered = consent::is_still_ordered(local, &key);
            if !is_ordered.map_err(|e| e.fault(local))? {
                continue;
            }
            consent::give(&*local.store, &key, &deletion.hash).map_err(|e| e.fault(local))?;
        }
        keys.push(KeyReport {
            key,
            revision: held.as_ref().map_or(0, |held| held.state.revision),
            order: held.as_ref().map(|held| held.hash).unwrap_or_default(),
            deletes,
        });
    }
    // Beside the questions about versions, nodes of earlier releases ask about orders in this way.
    let mut holds = Vec::new();
    for order in inquiry.missed {
        // An order that is stored but was cut from its chain does not count as held.
        if consents.contains(&order)
            || records::order_holds(&*local.store, &order).map_err(|e| e.fault(local))?
        {
            holds.push(order);
        }
    }
    // The nonce ties the report to this inquiry, and the time lets the peer check its clock.
    let report = PeerReport {
        from: local.index(),
        to: inquiry.node,
        nonce: inquiry.nonce,
        at: now,
        keys,
        holds,
    };
    let signed = SignedPeerReport::sign(report, local.fingerprint(), &local.identity);
    Ok((signed.to_bytes(), orders))
}
