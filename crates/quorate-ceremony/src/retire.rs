//! Step 5 at a node: store the epoch's record, and erase the shares that it supersedes.

use crate::{
    Fault,
    activate::own_receipt,
    chain::{Follow, Heads, follow},
    current::{impersonated, is_member},
    member::{Done, Me},
    message::{RetireAnswer, RetireRequest},
    state::{Attempt, Change, EpochHistory, Forgery, Live, VersionState},
};
use quorate_types::{
    CeremonyStep, CertificateError, Event, KeyRecord, Millis, OrderError, Subject, VerifiedEpoch,
    VerifiedKey,
    authority::belief::{has_current_signers, permits_erasure},
};

pub(crate) fn retire(
    me: &Me<'_>,
    subject: &Subject,
    state: &VersionState,
    request: &RetireRequest,
    now: Millis,
) -> Result<Done, Fault> {
    // Erasure cannot be undone. It is safe only because `q` members have signed that they serve
    // this epoch (docs/protocol/epochs.md, "Why nothing is lost").
    let epoch = request.record.verify_epoch(me.cluster)?;
    let public = epoch.public();
    // Nodes that leave the committee also get this step, to erase their shares.
    if is_member(me, &epoch) {
        own_receipt(me, state, &request.record.certificate)?;
        own_active(me, state, &request.record)?;
    }
    let birth = birth(me, state, request, &epoch)?;

    // Make the epoch current. The same commit erases the shares that it supersedes.
    let mut adopted = Adopted::new(state);
    adopted.take(me, state, &birth, &epoch, now)?;
    // The answer states that the old shares are gone, so there is none while they must stay. A
    // prepare step may have adopted the epoch already, and kept them.
    if !epoch.terms().is_birth() && shares_below(&adopted.history, &epoch).next().is_some() {
        return Err(erases_nothing());
    }
    let mut events = Vec::new();
    follow_order(me, state, &birth, &epoch, &mut adopted.persist, &mut events)?;
    let Adopted { mut history, mut persist, .. } = adopted;
    // The record replaces the attempt's proof, and activates a share that is still pending.
    let held = match &state.attempt {
        Some(Attempt::ExpectCertificate(dealt, receipt) | Attempt::Active(dealt, receipt, _))
            if receipt.public == *public =>
        {
            Some(Attempt::Active(dealt.clone(), receipt.clone(), None))
        }
        _ => None,
    };
    let serving = history.retire(public.epoch, held.is_some());
    // A repeated request finds the attempt already in this state, and writes nothing.
    if let Some(attempt) = held
        && serving
        && state.attempt.as_ref() != Some(&attempt)
    {
        persist.push(Change::Attempt(subject.number, Box::new(attempt)));
    }
    persist.extend(state.history_change(history));
    // After a crash the epoch is still current here, and the node gives the same answer.
    let answer = RetireAnswer::sign(public, me.index, serving, me.identity);
    Ok(Done::new(me, CeremonyStep::Retire, subject, persist, &answer).after(events))
}

/// Verifies the version's birth certificate: the record itself, the stored one, or the request's.
fn birth(
    me: &Me<'_>,
    state: &VersionState,
    request: &RetireRequest,
    epoch: &VerifiedEpoch,
) -> Result<VerifiedKey, Fault> {
    let first_record = epoch.terms().is_birth().then_some(&request.record);
    // The stored certificate goes before the request's, which the conductor chose.
    let record = first_record.or(state.record.as_ref()).or(request.birth.as_ref());
    let birth = state.verify_epoch(me.cluster, record.ok_or(Fault::Parent)?)?.into_birth()?;
    if birth.has(epoch) { Ok(birth) } else { Err(Fault::OtherBirth) }
}

/// The changes from adopting a proven epoch. One commit makes the epoch current and erases the
/// attempts that it ends.
pub(crate) struct Adopted {
    pub(crate) history: EpochHistory,
    pub(crate) persist: Vec<Change>,
}

impl Adopted {
    pub(crate) fn new(state: &VersionState) -> Self {
        Self { history: state.standing.clone(), persist: Vec::new() }
    }

    /// Adopts an epoch's record, if the epoch is above the current one.
    pub(crate) fn take(
        &mut self,
        me: &Me<'_>,
        state: &VersionState,
        birth: &VerifiedKey,
        epoch: &VerifiedEpoch,
        now: Millis,
    ) -> Result<(), Fault> {
        match &state.record {
            // Clients have encrypted to the stored public key, so no record may replace it.
            Some(record) if record.certificate.public != *birth.public() => {
                return Err(Fault::OtherBirth);
            }
            Some(_) => {}
            // The birth certificate comes first: it fixes the public key of all later epochs.
            None => {
                self.put_in_force(me, birth.epoch(), now);
                self.persist.push(Change::Record(Box::new(birth.record().clone())));
            }
        }
        let kept: Vec<Live> = match erasure_fault(me, state, epoch) {
            None => Vec::new(),
            // A node that was away may still receive a share of this epoch, if enough of its members
            // are left to deal. It keeps its old one until the epoch that they make has a record.
            Some(_) if has_current_signers(me.cluster, epoch, threshold(epoch)) => {
                shares_below(&self.history, epoch).copied().collect()
            }
            Some(fault) => return Err(fault),
        };
        // False for an old record, and for a birth certificate that was just adopted.
        if self.put_in_force(me, epoch, now) {
            self.persist.push(Change::Newest(Box::new(epoch.record().clone())));
            self.keep(kept);
        }
        Ok(())
    }

    /// Takes back the erasure of shares below the current epoch, which are not served.
    fn keep(&mut self, kept: Vec<Live>) {
        let is_kept = |number: &u64| kept.iter().any(|live| live.number == *number);
        self.persist.retain(|c| !matches!(c, Change::Erase(n) | Change::Forget(n) if is_kept(n)));
        self.history.live.retain(|live| !is_kept(&live.number));
        self.history.live.extend(kept);
        self.history.live.sort_by_key(|live| live.number);
    }

    fn put_in_force(&mut self, me: &Me<'_>, epoch: &VerifiedEpoch, now: Millis) -> bool {
        let ends = self.history.put_in_force(epoch.name(), is_member(me, epoch));
        let is_newer = ends.is_some();
        // A replayed record must not restart the interval of a schedule.
        if is_newer {
            self.history.in_force_since = now;
        }
        self.persist.extend(ends.into_iter().flatten().map(Change::from_end));
        is_newer
    }
}

/// Returns why the record of `epoch` must not erase the active shares that it would end here.
fn erasure_fault(me: &Me<'_>, state: &VersionState, epoch: &VerifiedEpoch) -> Option<Fault> {
    let is_newer = state.standing.in_force.is_none_or(|e| e.number < epoch.name().number);
    let ends_share = is_newer && shares_below(&state.standing, epoch).next().is_some();
    // Before its first record, a node serves the genesis epoch that it has signed active.
    let genesis = state.standing.active.as_ref().map(|active| &active.certificate);
    let held = state.in_force().map(|record| &record.certificate).or(genesis)?;
    // A birth certificate ends no share that the node has promised to keep.
    if !ends_share
        || epoch.terms().is_birth()
        || permits_erasure(me.cluster, epoch, &held.public.committee)
    {
        return None;
    }
    Some(erases_nothing())
}

fn erases_nothing() -> Fault {
    let rule = "it rests on operators or nodes that have left the roster, so no share is erased for \
                it; `quorate share repair` makes a new epoch";
    CertificateError::Order(OrderError::Rule(rule.into())).into()
}

fn shares_below<'a>(
    history: &'a EpochHistory,
    epoch: &VerifiedEpoch,
) -> impl Iterator<Item = &'a Live> + use<'a> {
    let number = epoch.name().number;
    history.live.iter().filter(move |live| live.active && live.number < number)
}

fn threshold(epoch: &VerifiedEpoch) -> usize {
    epoch.public().committee.threshold().as_usize()
}

/// Applies the record's order if the node missed it. A node that knows no order of the key begins
/// its chain there.
fn follow_order(
    me: &Me<'_>,
    state: &VersionState,
    birth: &VerifiedKey,
    epoch: &VerifiedEpoch,
    persist: &mut Vec<Change>,
    events: &mut Vec<Event>,
) -> Result<(), Fault> {
    let (head, beside) = state.verified_heads(me.cluster, epoch.order(), Some(birth))?;
    let heads = Heads { head: head.as_ref(), beside: beside.as_ref() };
    let begins = head.is_none() && epoch.order().reshare().is_some();
    // A gap in the chain is not an error here, because the record alone proves the epoch.
    if begins || matches!(follow(heads, epoch.order()), Ok(Follow::Next)) {
        events.push(Event::Order { order: epoch.order().hash() });
        persist.push(Change::Head(Box::new(epoch.order().clone())));
    }
    Ok(())
}

/// Checks that a valid active signature in this node's name is one that the node gave.
fn own_active(me: &Me<'_>, state: &VersionState, record: &KeyRecord) -> Result<(), Fault> {
    let public = &record.certificate.public;
    let signature = record.actives.iter().find(|s| s.node == me.index);
    // An invalid signature proves nothing, since anybody could have added it to the record.
    let signed = signature.is_some_and(|s| public.verifies_active(s));
    // The history records the signature of a genesis, and the attempt that of a reshare.
    let genesis_epoch = state.standing.active.as_ref().map(|a| &a.certificate.public);
    let attempt_epoch = match &state.attempt {
        Some(Attempt::Active(_, receipt, _)) => Some(&receipt.public),
        _ => None,
    };
    // The node has forgotten its signatures for epochs below the current one.
    let past = state.standing.in_force.is_some_and(|e| e.number > public.epoch.number);
    if signed && !past && genesis_epoch != Some(public) && attempt_epoch != Some(public) {
        return Err(impersonated(Forgery::Active, record));
    }
    Ok(())
}
