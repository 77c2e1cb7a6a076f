//! Takes the epochs of a recovery through the driver of ceremonies: receive, activate, retire.

use crate::{
    authority::{answers, steps::believed},
    ceremonies::{self, Answered, Item, Performed, call_result},
    core::Core,
    keys::holding::Holding,
    lifecycle::{exports, states},
    local::Local,
    quarantine,
    records::{self, RecordError},
};
use quorate_ceremony::{
    ActivateAnswer, ActivateRequest, Me, Move, RetireRequest, StepKind, Subject, VersionState,
    recover,
};
use quorate_recovery::{
    self as recovery, Activation, Delivery, Opened, Outcome, Refusal, Reply, Retirement, hold_of,
};
use quorate_rpc::{
    Fault, FaultKind,
    v1::{StepResult, step_result},
};
use quorate_types::{
    Format, Hash, SignedOrder, VerifiedKey, VerifiedOrder,
    authority::{Holds, belief::Belief},
};

/// Opens an item with the receiving key.
type Open<'a> =
    dyn Fn(&recovery::Item, &VerifiedOrder, &VerifiedKey) -> Result<Opened, Refusal> + 'a;

/// Takes the shares of a delivery. Blocks.
pub(super) fn receive(core: &Core, delivery: &Delivery) -> Result<Vec<Outcome>, Fault> {
    let local = &*core.local;
    if local.removed() {
        return Err(unmet("the newest roster does not have this node"));
    }
    ceremonies::check_space(local)?;
    let key = core.receiving.get();
    let open = key.as_deref().map(|key| delivery.open(local.index(), key));
    let open = open.as_ref().map(|open| open as &Open<'_>);
    let items = delivery.items.iter().map(|item| {
        let public = &item.birth.certificate.public;
        Ok((
            Subject { key: public.key.clone(), version: public.version, number: item.number },
            item,
        ))
    });
    let results = ceremonies::drive(core, items.collect(), |round| {
        let (mut steps, mut refusals): (_, Vec<Answered>) = (Vec::new(), Vec::new());
        for item in round {
            match perform(core, &item, open) {
                Ok(step) => steps.push(step),
                Err(fault) => refusals.push((item.at, call_result(Err(fault)))),
            }
        }
        Ok((steps, refusals))
    })?;
    Ok(outcomes(results, |answer| match Reply::from_bytes(answer) {
        Ok(Reply::Items(mut items)) => items.pop(),
        _ => None,
    }))
}

/// Serves certified epochs, and signs them active. Blocks.
pub(super) fn activate(core: &Core, epochs: Vec<Activation>) -> Result<Vec<Outcome>, Fault> {
    let request = |Activation { order, certificate }| ActivateRequest { order, certificate };
    let items: Vec<_> = epochs.into_iter().map(|epoch| request(epoch).to_bytes()).collect();
    let results = ceremonies::run(core, StepKind::Activate, &items)?;
    Ok(outcomes(results, |answer| {
        Some(match ActivateAnswer::from_bytes(answer).ok()? {
            ActivateAnswer::Active(signature) => Outcome::Signed(signature),
            ActivateAnswer::Born(record) => Outcome::Recovered(record),
            ActivateAnswer::Noted | ActivateAnswer::Other(_) => {
                Outcome::Refused("it holds no share of this epoch".into())
            }
        })
    }))
}

/// Stores the records of epochs. Blocks.
pub(super) fn retire(core: &Core, epochs: Vec<Retirement>) -> Result<Vec<Outcome>, Fault> {
    // The record of an earlier recovery would come into force here, and shut this one's epoch out.
    let (index, me) = (core.local.index(), core.local.me.identity);
    let is_member = |epoch: &Retirement| {
        epoch.record.certificate.public.committee.member(index).is_some_and(|m| m.identity == me)
    };
    if !epochs.iter().all(is_member) {
        return Err(unmet("it is no member of these epochs, which belong to another recovery"));
    }
    let request = |Retirement { record, birth }| RetireRequest { record, birth: Some(birth) };
    let items: Vec<_> = epochs.into_iter().map(|epoch| request(epoch).to_bytes()).collect();
    Ok(outcomes(ceremonies::run(core, StepKind::Retire, &items)?, |_| Some(Outcome::Done)))
}

fn perform(
    core: &Core,
    Item { at, subject, request: item }: &Item<&recovery::Item>,
    open: Option<&Open<'_>>,
) -> Result<Performed, Fault> {
    let local = &*core.local;
    let cluster = local.cluster();
    let state = records::load_public(&*local.store, subject).map_err(|e| e.fault(local))?;
    let order = held_whole(local, &item.order)?;
    let order = order.ok_or_else(|| unmet("it lacks the order that moves this version"))?;
    let order = records::verified(&cluster, &order).map_err(|e| e.fault(local))?;
    admit(core, subject, item, &order)?;
    check_key(&state, open.is_some())?;
    // Take the permit for each item, so that requests can compute in between.
    let _permit = local.permits.take();
    let me = Me { cluster: &cluster, index: local.index(), identity: &local.identity };
    let open = |birth: &VerifiedKey| open.ok_or(Refusal::Malformed)?(item, &order, birth);
    let moved = Move { order: &order, birth: &item.birth };
    let step = recover(&me, subject, &state, moved, open, local.now().wall);
    Ok((*at, [Holding::new(&state, &[]), Holding::new(&state, &step.persist.list)], step))
}

/// Refuses an item that the quarantine, a deletion, a missing hold or the seal blocks.
fn admit(
    core: &Core,
    subject: &Subject,
    item: &recovery::Item,
    order: &VerifiedOrder,
) -> Result<(), Fault> {
    let local = &*core.local;
    quarantine::check(&core.quarantine, order.terms().map(|terms| terms.committee.threshold()))?;
    states::refuse_destroyed(local, &subject.key, subject.version)?;
    exports::admits(local, subject)?;
    // Without the hold, the node would serve clients whose access was withdrawn since the disks' time.
    let is_named = hold_of(order.order()).is_some_and(|start| item.hold.0.starts_with(start));
    if !is_named || held_whole(local, &item.hold)?.is_none() {
        return Err(unmet("it lacks the order that disables this key, and takes no share before"));
    }
    let (cluster, seal) = (local.cluster(), core.authority.seal.get());
    let [is_believed, _] = believed(&cluster, Belief::new(&cluster, &seal), &item.birth, None);
    if !is_believed {
        return Err(unmet("the seal of the rosters does not have this key version"));
    }
    Ok(())
}

/// Refuses an item that needs the receiving key. A version that is back is answered without it.
fn check_key(state: &VersionState, has_key: bool) -> Result<(), Fault> {
    if has_key || state.newest.is_some() {
        return Ok(());
    }
    Err(unmet("it has no receiving key: its recovery was finished, or it was prepared for none"))
}

fn held_whole(local: &Local, order: &Hash) -> Result<Option<SignedOrder>, Fault> {
    let failed = |e: RecordError| e.fault(local);
    match answers::holds(&*local.store, order).map_err(failed)? {
        Holds::Whole => records::order(&*local.store, order).map_err(failed),
        Holds::Withdrawals | Holds::No => Ok(None),
    }
}

fn outcomes(results: Vec<StepResult>, decode: impl Fn(&[u8]) -> Option<Outcome>) -> Vec<Outcome> {
    let outcome = |result: StepResult| match result.outcome? {
        step_result::Outcome::Done(answer) => decode(&answer),
        step_result::Outcome::Fault(fault) => Some(Outcome::Refused(fault.message)),
    };
    let alarm = || Outcome::Refused("alarm: the step's answer does not parse".into());
    results.into_iter().map(|result| outcome(result).unwrap_or_else(alarm)).collect()
}

fn unmet(text: &str) -> Fault {
    Fault::new(FaultKind::FailedPrecondition, text)
}
