//! Records forks of order chains with their evidence, and resolves them.
//!
//! If two orders have the same predecessor, the node keeps the one that arrived first. Other nodes
//! may have kept the other, so the chain accepts no further order until `m` operators choose. Each
//! node that holds the losing order then cuts its chain back.

mod end;
mod kept;
mod retries;
mod rosters;

pub(crate) use end::{End, end};
pub(crate) use retries::give_way;
pub(crate) use rosters::{Steps, proven_under_fallen, take_back};

use crate::{
    local::Local,
    records::{self, RecordError},
};
use kept::Verdict;
use quorate_ceremony::{ChainFault, Change, Fault as StepFault, Request, Step};
use quorate_crypto::{PublicKey, hash::Label};
use quorate_rpc::{Fault, FaultKind};
use quorate_store::{Batch, Store};
use quorate_types::{ChainId, Event, Format, Hash, Order, SignedOrder, VerifiedOrder};
use quorate_witness::order_forks::{ForkReport, MAX_FORKS, OpenFork};
use std::collections::BTreeSet;

/// The most orders that are searched for a fork: ten years of one order an hour.
const MAX_BACK: usize = 100_000;

/// Finds the order that directly follows `before` in a chain.
pub(crate) fn follower(
    store: &dyn quorate_store::Store,
    chain: &ChainId,
    before: &Hash,
) -> records::Read<Option<Hash>> {
    let none = Hash::default();
    // Usually the predecessor has simply not arrived yet, and the search can be skipped.
    if *before != none && records::order(store, before)?.is_none() {
        return Ok(None);
    }
    // Orders link only backwards, so the search starts at the head.
    let mut at = records::head(store, chain)?.unwrap_or_default();
    for _ in 0..MAX_BACK {
        let Some(signed) = records::order(store, &at)? else { return Ok(None) };
        let order = records::parse_order(&signed)?;
        if order.predecessor == *before {
            return Ok(Some(at));
        }
        at = order.predecessor;
    }
    Ok(None)
}

/// Returns whether an order holds here: it was applied, and its chain was not cut back since.
pub(crate) fn holds(local: &Local, order: &Hash) -> Result<bool, Fault> {
    records::order_holds(&*local.store, order).map_err(|e| e.fault(local))
}

/// Returns the verdict on an order, and the resolving order that gave it.
fn verdict(store: &dyn Store, order: &Hash) -> records::Read<Option<(Verdict, Hash)>> {
    let verdict = kept::verdict(store, order)?;
    match verdict {
        // A verdict lapses if the resolving order was discarded with its roster.
        Some((_, by)) if !records::order_holds(store, &by)? => Ok(None),
        verdict => Ok(verdict),
    }
}

/// Returns the fork that blocks a chain. A fork lapses if either order's roster is discarded.
fn open(local: &Local, chain: &ChainId) -> records::Read<Option<(Hash, Hash)>> {
    let store = &*local.store;
    let Some((first, refused)) = kept::open(store, chain)? else { return Ok(None) };
    let second = kept::refused(store, &refused)?.ok_or(RecordError::Damaged("forked order"))?;
    let second = Order::from_bytes(&second.0.body);
    let second = second.map_err(|_| RecordError::Damaged("forked order"))?;
    let blocks =
        records::order_holds(store, &first)? && records::is_under(&local.cluster(), &second);
    Ok(blocks.then_some((first, refused)))
}

/// Lists the forks that block a chain here.
pub(crate) fn report(local: &Local) -> records::Read<ForkReport> {
    let blocking = |order: records::Read<SignedOrder>| -> records::Read<Option<OpenFork>> {
        let Some(chain) = records::parse_order(&order?)?.chain() else { return Ok(None) };
        Ok(open(local, &chain)?.map(|(kept, refused)| OpenFork { chain, kept, refused }))
    };
    let forks = kept::all_refused(&*local.store).filter_map(|order| blocking(order).transpose());
    forks.take(MAX_FORKS).collect::<Result<_, _>>().map(ForkReport)
}

/// Returns the refusal of `second`, which has the same predecessor as `first`. Records the fork, unless
/// one order only repeats the other.
pub(crate) fn note(local: &Local, first: &Hash, second: &VerifiedOrder) -> Result<Fault, Fault> {
    // A ceremony's step can name a first order that came with it, and is not stored.
    let held = holds(local, first)?.then(|| end::applied(local, first));
    let held = held.transpose().map_err(|e| e.fault(local))?;
    if !held.is_some_and(|held| retries::is_retry(&held, second)) {
        return record(local, first, second);
    }
    let text = format!(
        "order {first} came first and has the same predecessor. It creates the same key version, so \
         this order changes nothing. If that version is missing, run the command again"
    );
    Ok(Fault::new(FaultKind::AlreadyExists, text))
}

/// Records a fork, in which `first` is kept for now. Returns the refusal of `second`.
fn record(local: &Local, first: &Hash, second: &VerifiedOrder) -> Result<Fault, Fault> {
    let failed = |e: RecordError| e.fault(local);
    let store = &*local.store;
    let refused = second.hash();
    let signers = who_signed_both(local, first, second.signed()).map_err(failed)?;
    let mut batch = Batch::new();
    if kept::refused(store, &refused).map_err(failed)?.is_none() {
        batch = kept::put_refused(batch, &refused, second.signed());
    }
    if let Some(chain) = second.order().chain()
        // Only one fork is open at a time. The order of a second one is delivered again later.
        && open(local, &chain).map_err(failed)?.is_none()
    {
        batch = kept::put_open(batch, &chain, first, &refused);
        tracing::warn!(stays = %first, %refused, signed_both = signers, "a chain has forked");
    }
    // Anybody can repeat the order, so a known fork must cause no further write.
    if !batch.is_empty() {
        // After a crash from here on the fork is recorded, and a repeated call gets the same
        // refusal.
        store.commit(batch).map_err(|e| local.store_fault(&e))?;
    }
    Ok(Fault::new(
        FaultKind::AlreadyExists,
        format!(
            "order {first} has taken the place of {refused} in its chain; {}. Signed both: {signers}",
            advice(first, &refused)
        ),
    ))
}

/// Returns the refusal for a chain with an unresolved fork.
pub(crate) fn blocked(local: &Local, chain: &ChainId) -> Result<Option<Fault>, Fault> {
    let failed = |e: RecordError| e.fault(local);
    let Some((first, refused)) = open(local, chain).map_err(failed)? else {
        return Ok(None);
    };
    let second = kept::refused(&*local.store, &refused).map_err(failed)?;
    let second = second.ok_or_else(|| failed(RecordError::Damaged("forked order")))?;
    let signers = who_signed_both(local, &first, &second).map_err(failed)?;
    let text = format!(
        "orders {first} and {refused} follow the same one; {}. Signed both: {signers}",
        advice(&first, &refused)
    );
    Ok(Some(Fault::new(FaultKind::FailedPrecondition, text)))
}

/// Returns the refusal for an order that operators have rejected in favour of another.
pub(crate) fn fell(local: &Local, order: &Hash) -> Result<Option<Fault>, Fault> {
    let verdict = verdict(&*local.store, order).map_err(|e| e.fault(local))?;
    let Some((Verdict::Falls, by)) = verdict else { return Ok(None) };
    let text = format!("order {by} has said that another one stays in the place of {order}");
    Ok(Some(Fault::new(FaultKind::AlreadyExists, text)))
}

/// Applies the rules about forks to a ceremony step, since a step can carry an order too.
pub(crate) fn guard(local: &Local, request: &Request, mut step: Step) -> Result<Step, Fault> {
    if let Request::Prepare(prepare) = request
        && let Err(StepFault::Chain(ChainFault::Forked { first, .. })) = &step.send
        && let Ok(second) = VerifiedOrder::verify(&local.cluster(), &prepare.order)
        // An expired or rejected order must not be able to block the chain.
        && second.check_fresh(local.now().wall).is_ok()
        && fell(local, &second.hash())?.is_none()
    {
        note(local, first, &second)?;
    }
    // The step knows only the chain's head. Verdicts and open forks are checked here.
    let Some(fault) = refuses(local, &step).map_err(|e| e.fault(local))? else { return Ok(step) };
    if let Request::Retire(_) = request {
        // The certificate proves that the epoch exists, even if its order lost. Store the
        // certificate, but keep the order out of the chain.
        step.persist.list.retain(|change| !matches!(change, Change::Head(_)));
        step.audit.retain(|event| !matches!(event, Event::Order { .. }));
        return Ok(step);
    }
    // Steps have no side effects, so dropping the changes undoes the step completely.
    step.persist.list.clear();
    step.audit.clear();
    step.send = Err(fault.into());
    Ok(step)
}

fn refuses(local: &Local, step: &Step) -> Result<Option<ChainFault>, RecordError> {
    for change in &step.persist.list {
        // Only changes that move the head of a chain can touch a fork.
        let Change::Head(order) = change else { continue };
        let second = order.hash();
        // The order has lost a fork that operators resolved.
        if let Some((Verdict::Falls, by)) = verdict(&*local.store, &second)? {
            let first = stays_by(&*local.store, &by)?;
            return Ok(Some(ChainFault::Forked { first, second }));
        }
        // Or its chain has a fork that is still open.
        if let Some(chain) = order.order().chain()
            && let Some((first, second)) = open(local, &chain)?
        {
            return Ok(Some(ChainFault::Forked { first, second }));
        }
    }
    Ok(None)
}

/// Returns the order that a resolving order kept, which is its predecessor.
fn stays_by(store: &dyn quorate_store::Store, by: &Hash) -> Result<Hash, RecordError> {
    let damaged = || RecordError::Damaged("order that ended a fork");
    let signed = records::order(store, by)?.ok_or_else(damaged)?;
    Ok(Order::from_bytes(&signed.0.body).map_err(|_| damaged())?.predecessor)
}

fn advice(first: &Hash, refused: &Hash) -> String {
    format!(
        "their chain accepts no order until operators choose one: `quorate order resolve {first} \
         {refused}`, or the other way round"
    )
}

/// Returns the names of the operators who signed both orders.
fn who_signed_both(
    local: &Local,
    first: &Hash,
    second: &SignedOrder,
) -> Result<String, RecordError> {
    let cluster = local.cluster();
    // Only valid signatures of current operators count.
    let signers = |signed: &SignedOrder| -> BTreeSet<PublicKey> {
        BTreeSet::from_iter(cluster.roster().operator_signers(
            &signed.0,
            Label::SIG_ORDER,
            local.fingerprint(),
        ))
    };
    let Some(first) = records::order(&*local.store, first)? else { return Ok("nobody".into()) };
    let first_signers = signers(&first);
    let second_signers = signers(second);
    let operators = cluster.roster().operators.iter();
    let double_signers: Vec<String> = operators
        .filter(|o| first_signers.contains(&o.key) && second_signers.contains(&o.key))
        .map(|o| o.plain_name().to_string())
        .collect();
    Ok(if double_signers.is_empty() { "nobody".into() } else { double_signers.join(", ") })
}
