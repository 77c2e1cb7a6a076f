//! Applies an order that revises a value: a key's access, a key's state, or a group.

use super::{Applied, Orders};
use crate::{
    authority::{
        admission,
        values::{judge, link},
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
        Value,
        proof::Admission,
        verdict::{Fit, Standing, Verdict},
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
    if read(&*local.store, subject).map_err(failed)? != Value::default() {
        return Ok(false);
    }
    let (standing, _) = standing(orders, order)?;
    let (_, verdict) = judge(&*local.store, subject, &link(order), standing).map_err(failed)?;
    Ok(verdict == Verdict::Applies)
}

/// Stores as much of an order as its verdict says.
fn take(orders: &Orders, subject: &Revised, order: &VerifiedOrder) -> Result<Applied, Fault> {
    let local = &*orders.local;
    let failed = |e: RecordError| e.fault(local);
    let (standing, refusal) = standing(orders, order)?;
    let (value, verdict) = judge(&*local.store, subject, &link(order), standing).map_err(failed)?;
    if matches!(verdict, Verdict::Applies | Verdict::Narrows { .. }) {
        widening::rollback::note(local, order, verdict == Verdict::Applies)?;
    }
    match verdict {
        Verdict::Applies => super::apply(orders, &[order]).map(|()| Applied::Now),
        Verdict::Repeats => Ok(Applied::Before),
        Verdict::Precedes => keep(orders, subject, &value, order, true).map(|()| Applied::Before),
        Verdict::Narrows { has_lost } => {
            // An order that is delivered again is not logged again.
            if value != read(&*local.store, subject).map_err(failed)? {
                keep(orders, subject, &value, order, has_lost)?;
            }
            Err(refusal)
        }
        Verdict::Refused if standing.must_wait => {
            keep_if_replaced(orders, subject, order, standing)?;
            Err(refusal)
        }
        Verdict::Refused => Err(refusal),
    }
}

/// Stores an order that has to wait although the base descends from it. It may be the only link from
/// the base to an earlier withdrawal, which would otherwise narrow the value at this node alone. It
/// stays unlisted, as at the peers that got it before the base, since it has never waited.
fn keep_if_replaced(
    orders: &Orders,
    subject: &Revised,
    order: &VerifiedOrder,
    standing: Standing,
) -> Result<(), Fault> {
    let local = &*orders.local;
    let failed = |e: RecordError| e.fault(local);
    if records::order(&*local.store, &order.hash()).map_err(failed)?.is_some() {
        return Ok(());
    }
    let waited = Standing { must_wait: false, ..standing };
    match judge(&*local.store, subject, &link(order), waited).map_err(failed)? {
        (value, Verdict::Precedes) => keep(orders, subject, &value, order, false),
        _ => Ok(()),
    }
}

/// Returns what the node knows about an order, and its answer unless the order applies.
fn standing(orders: &Orders, order: &VerifiedOrder) -> Result<(Standing, Fault), Fault> {
    let admission = admission::decide(&orders.authority, order)?;
    let standing = Standing::new(admission);
    let unadmitted = admission::refusal(&orders.local, order, admission);
    if matches!(admission, Admission::Unbelieved | Admission::Unproven) {
        return Ok((standing, unadmitted));
    }
    if let Err(waits) = widening::check(&orders.authority, order) {
        return Ok((Standing { must_wait: true, ..standing }, waits));
    }
    Ok(match super::fits(&orders.authority, order) {
        Ok(false) => (standing, unadmitted),
        Ok(true) => (Standing { fit: Fit::Fulfilled, ..standing }, unadmitted),
        Err(conflict) => (Standing { fit: Fit::Conflict, ..standing }, conflict),
    })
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
        records::put_order(&*local.store, batch, order, super::next_sequence(orders))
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
