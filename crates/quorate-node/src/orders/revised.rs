//! Applies an order that revises a value: a key's access, a key's state, or a group.

use super::{Applied, Orders};
use crate::{
    authority::{
        admission,
        values::{link, with_link},
        widening,
    },
    log::unlogged,
    records::{
        self, RecordError, tag, tagged,
        values::{narrowing, put_narrowing, read},
    },
};
use quorate_rpc::Fault;
use quorate_store::{Batch, Tree};
use quorate_types::{
    Event, Format, Revised, VerifiedOrder,
    authority::{
        Link, Value,
        lineage::is_marked,
        proof::Admission,
        value::{MAX_NARROWING, Outcome},
    },
};

/// Takes in an order about a subject, under that subject's lock. An order of which only the
/// withdrawals act is durable too, and still returns the reason why it was not applied.
pub(super) fn submit(
    orders: &Orders,
    subject: &Revised,
    order: &VerifiedOrder,
) -> Result<Applied, Fault> {
    let local = &*orders.local;
    let failed = |e: RecordError| e.fault(local);
    let store = &*local.store;
    let before = narrowing(store, subject).map_err(failed)?;
    let applied = take(orders, subject, order)?;
    // An unlisted order that has become an ancestor is listed now. A peer that lacks it would see a
    // fork between the orders before and after it.
    let after = narrowing(store, subject).map_err(failed)?;
    for ended in before.iter().filter(|link| !after.contains(link)) {
        if records::is_cut(store, &ended.hash).map_err(failed)?
            && !records::is_held(store, &ended.hash).map_err(failed)?
            && let Some(signed) = records::order(store, &ended.hash).map_err(failed)?
            && let Ok(ancestor) = VerifiedOrder::verify(&local.cluster(), &signed)
            && let Err(fault) = take(orders, subject, &ancestor)
        {
            tracing::debug!(order = %ended.hash, %fault, "a replaced order stays unlisted");
        }
    }
    Ok(applied)
}

/// Returns whether an order is the first about its subject here, and is taken whole. Such an order
/// needs nothing but [`super::apply`], and so can share a commit.
pub(super) fn is_first(
    orders: &Orders,
    subject: &Revised,
    order: &VerifiedOrder,
) -> Result<bool, Fault> {
    let local = &*orders.local;
    let failed = |e: RecordError| e.fault(local);
    Ok(read(&*local.store, subject).map_err(failed)? == Value::default()
        && admission::decide(&orders.authority, order)? == Admission::Whole
        && widening::check(&orders.authority, order).is_ok()
        && with_link(&*local.store, subject, &link(order), true).map_err(failed)?.1
            == Outcome::Applied
        && matches!(super::fits(&orders.authority, order), Ok(false)))
}

fn take(orders: &Orders, subject: &Revised, order: &VerifiedOrder) -> Result<Applied, Fault> {
    let local = &*orders.local;
    let failed = |e: RecordError| e.fault(local);
    let admission = admission::decide(&orders.authority, order)?;
    if matches!(admission, Admission::Unbelieved | Admission::Unproven) {
        return Err(admission::refusal(local, order, admission));
    }
    if let Err(fault) = widening::check(&orders.authority, order) {
        return hold_back(orders, subject, order).and(Err(fault));
    }
    let before = read(&*local.store, subject).map_err(failed)?;
    let (value, outcome) =
        with_link(&*local.store, subject, &link(order), admission == Admission::Whole)
            .map_err(failed)?;
    if outcome == Outcome::Ancestor && is_marked(order.order()) {
        keep(orders, subject, &value, order, true)?;
        return Ok(Applied::Before);
    }
    // This names a conflict of revisions, a missing key and a taken alias.
    let fits = super::fits(&orders.authority, order);
    match (outcome, fits) {
        (_, Ok(true)) => Ok(Applied::Before),
        (Outcome::Applied, Ok(false)) => super::apply(orders, &[order]).map(|()| Applied::Now),
        (Outcome::Applied, Err(fault)) => Err(fault),
        (Outcome::Ancestor, _) => {
            keep(orders, subject, &value, order, true).map(|()| Applied::Before)
        }
        (outcome, fits) => {
            if outcome == Outcome::Narrows && value != before {
                // An order that could still become the base stays unlisted, so that coordinators
                // bring it again once enough peers have acknowledged it.
                let revision = |link: &Link| link.rank().revision;
                let has_lost = before.base.is_some_and(|b| revision(&b) >= revision(&link(order)));
                keep(orders, subject, &value, order, has_lost)?;
            }
            Err(fits.err().unwrap_or_else(|| admission::refusal(local, order, admission)))
        }
    }
}

/// Lets the withdrawals of an order act that has to wait. It stays unlisted, since peers would take
/// this node's acknowledgement for the end of its wait.
fn hold_back(orders: &Orders, subject: &Revised, order: &VerifiedOrder) -> Result<(), Fault> {
    let local = &*orders.local;
    let failed = |e: RecordError| e.fault(local);
    let before = read(&*local.store, subject).map_err(failed)?;
    let (value, outcome) =
        with_link(&*local.store, subject, &link(order), false).map_err(failed)?;
    let mut narrowed = before.clone();
    match outcome {
        Outcome::Narrows => narrowed = value,
        // It gives nothing that could expire, but something that has to wait.
        Outcome::Applied if before.narrowing.len() < MAX_NARROWING && withdraws(order) => {
            narrowed.narrowing.retain(|known| known.hash != order.hash());
            narrowed.narrowing.push(link(order));
        }
        _ => {}
    }
    if narrowed == before { Ok(()) } else { keep(orders, subject, &narrowed, order, false) }
}

fn withdraws(order: &VerifiedOrder) -> bool {
    quorate_types::authority::proof::stated_effect(order.order()).withdraws
}

/// Stores and logs an order that is not the base, with the value that results.
fn keep(
    orders: &Orders,
    subject: &Revised,
    value: &Value,
    order: &VerifiedOrder,
    is_listed: bool,
) -> Result<(), Fault> {
    let local = &*orders.local;
    let batch = put_narrowing(orders.log.unlogged.sweep(Batch::new()), subject, &value.narrowing);
    let batch = if is_listed {
        records::put_order(batch, order, super::next_sequence(orders))
    } else {
        let bytes = order.signed().to_bytes();
        let batch = batch.put(Tree::Orders, tagged(tag::ORDER, order.hash().as_bytes()), bytes);
        records::put_cut(batch, &order.hash())
    };
    let events = vec![Event::Order { order: order.hash() }];
    local
        .store
        .commit(unlogged::mark(&*local.store, batch, &events))
        .map_err(|e| local.store_fault(&e))?;
    orders.digests.note(&order.hash());
    super::reload(orders, subject).map_err(|e| e.fault(local))?;
    unlogged::log(&orders.log, events)
}
