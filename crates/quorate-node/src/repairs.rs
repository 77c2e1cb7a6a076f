//! Lets a scheduled refresh begin early, after a member has signed that it lacks its share.
//!
//! A member can lie, and a coordinator can obtain the statement before the share arrives. So the
//! evidence buys only one early refresh of a version for each interval, and at most one a day.

use crate::{
    core::Core,
    local::{Local, locks::Subject as Lock},
    quarantine,
    records::{self, EarlyPermit, Read},
    timing::{EARLY_PERMIT_MILLIS, MIN_EARLY_PAUSE_MILLIS},
    views::schedules,
};
use quorate_ceremony::{Repair, Request, Subject};
use quorate_rpc::{Fault, FaultKind};
use quorate_store::{Batch, Store};
use quorate_types::{
    EpochPublic, Format, Millis,
    share_proof::{Presence, ShareId, ShareReport},
    share_repair::LossEvidence,
};

/// Verifies the evidence, and durably permits an early refresh of its epoch. Blocks.
pub(crate) fn permit(core: &Core, evidence: &LossEvidence) -> Result<(), Fault> {
    let local = &*core.local;
    let store = &*local.store;
    let share = &evidence.share;
    let failed = |error: records::RecordError| error.fault(local);
    let _held = local.locks.hold([Lock::Key(share.key.clone())].into());
    let public = in_force(store, share).map_err(failed)?;
    let public = public.ok_or_else(|| refusal("the share's epoch is not in force here"))?;
    verify(local, &public, evidence)?;
    // A member that does not serve could not receive a share.
    quarantine::check(&core.quarantine, Some(public.committee.threshold()))?;

    let now = local.now().wall;
    let repeat = schedules::refresh(store, &share.key, share.version, now).map_err(failed)?;
    let every = repeat.map(|repeat| repeat.every).or(schedules::rule(local)?);
    let every = every.ok_or_else(|| refusal("the version has no running schedule"))?;
    let last = records::early_permit(store, &share.key, share.version).map_err(failed)?;
    // One epoch is refreshed only once, so its permit can be renewed after a failed attempt.
    if last.is_some_and(|last| last.epoch != share.epoch && is_recent(&last, every, now)) {
        return Err(refusal("the schedule has had its early refresh for this interval"));
    }
    let permit = EarlyPermit { epoch: share.epoch, at: now };
    let batch = records::put_early_permit(Batch::new(), &share.key, share.version, &permit);
    store.commit(batch).map_err(|error| local.store_fault(&error))?;
    tracing::info!(
        key = %share.key,
        version = %share.version,
        member = %evidence.report.node,
        "a member lacks its share, so the scheduled refresh may begin early"
    );
    Ok(())
}

/// Returns what a ceremony step must know about lost shares and the cluster's rule. Only a reshare's
/// first step needs it.
pub(crate) fn for_step(
    local: &Local,
    subject: &Subject,
    request: &Request,
) -> Result<Repair, Fault> {
    let Request::Prepare(prepare) = request else { return Ok(Repair::default()) };
    let Some(descent) = &prepare.descent else { return Ok(Repair::default()) };
    // The step verifies this record before it acts on the result.
    let parent = descent.parent().certificate.public.epoch;
    let store = &*local.store;
    let now = local.now().wall;
    let failed = |error: records::RecordError| error.fault(local);
    let permit = records::early_permit(store, &subject.key, subject.version).map_err(failed)?;
    let is_valid = |permit: EarlyPermit| {
        permit.epoch == parent && now.0.abs_diff(permit.at.0) <= EARLY_PERMIT_MILLIS
    };
    let share = records::readable_share(store, &subject.key, subject.version, parent.number);
    Ok(Repair {
        may_be_early: permit.is_some_and(is_valid),
        lacks_share: share.map_err(failed)?.is_none(),
        rule: schedules::rule(local)?,
    })
}

/// Returns the certified epoch of a share, if that is the newest one here.
fn in_force(store: &dyn Store, share: &ShareId) -> Read<Option<EpochPublic>> {
    let record = match records::newest(store, &share.key, share.version)? {
        None => records::record(store, &share.key, share.version)?,
        newest => newest,
    };
    let public = record.map(|record| record.certificate.public);
    Ok(public.filter(|public| public.epoch == share.epoch))
}

/// Checks that a member of the epoch, which is still in the roster, has signed the loss.
fn verify(local: &Local, public: &EpochPublic, evidence: &LossEvidence) -> Result<(), Fault> {
    let cluster = local.cluster();
    let report = &evidence.report;
    let member = public.committee.member(report.node);
    let is_member = member.is_some_and(|member| cluster.names(member.index, &member.identity));
    let question = LossEvidence::query(evidence.nonce, &evidence.share).to_bytes();
    let is_signed = report.answers(&question, cluster.fingerprint(), cluster.roster());
    let is_loss = match &report.body {
        ShareReport::Proved { shares, .. } => shares[..] == [Presence::Missing],
        _ => false,
    };
    if is_member && is_signed && is_loss {
        return Ok(());
    }
    Err(Fault::invalid("no member of the epoch has signed that it lacks this share"))
}

fn is_recent(last: &EarlyPermit, every: u32, now: Millis) -> bool {
    // The last permit may have been used at the end of its life.
    let pause = (u64::from(every) * 1000).max(MIN_EARLY_PAUSE_MILLIS) + EARLY_PERMIT_MILLIS;
    // The distance counts in both directions, since a wrong clock may have saved a future time.
    now.0.abs_diff(last.at.0) < pause
}

fn refusal(text: &str) -> Fault {
    Fault::new(FaultKind::FailedPrecondition, text)
}
