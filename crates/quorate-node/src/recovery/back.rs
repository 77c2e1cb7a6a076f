//! Deals active shares to the custodians of the backup order that the node obeys.

use crate::{
    core::Core,
    entropy,
    lifecycle::states,
    local::{Local, locks::Subject as Lock},
    log::repeats,
    quarantine,
    records::{self, Read, RecordError, named, tag},
};
use quorate_ceremony::Attempt;
use quorate_crypto::hash::{Label, hash32};
use quorate_recovery::{Coverage, Reply, Share, ShareId, epoch_id};
use quorate_rpc::{Fault, FaultKind};
use quorate_store::Tree;
use quorate_types::{CeremonyStep, EpochPublic, Event, Hash, KeyName};
use std::collections::BTreeSet;

/// Deals those of the wanted shares that the node may deal, and logs that before it returns. A key
/// that is refused fails the call only if nothing else is dealt. Blocks.
pub(super) fn deal(core: &Core, asked: &Hash, wanted: &[ShareId]) -> Result<Reply, Fault> {
    let local = &*core.local;
    if local.removed() {
        return Err(unmet("the newest roster does not have this node"));
    }
    quarantine::check(&core.quarantine, None)?;
    let kept = core.papers.get(local)?;
    let (_, order) = kept.obeyed().map_err(unmet)?;
    let generation =
        order.generation.as_ref().ok_or_else(|| unmet("operators have ended backups"))?;
    if generation.hash() != *asked {
        let number = generation.number();
        return Err(unmet(&format!("it deals only to generation {number}, and this is another")));
    }
    // No share is destroyed or superseded between its checks and its audit entry.
    let _held = local.locks.hold(wanted.iter().map(|id| Lock::Key(id.key.clone())).collect());
    let shares = select(core, &order.coverage, wanted)?;
    // Splitting an RSA key takes up to some seconds, and a third of a reply.
    if shares.iter().filter(|share| share.pieces.is_some()).count() > 1 {
        return Err(unmet("it deals one RSA or hybrid key in a call; ask for each by itself"));
    }
    let parcel = {
        let _permit = local.permits.take();
        let (now, mut rng) = (local.now().wall, entropy::rng());
        // A call has fewer items than a parcel holds.
        generation.deal(&kept.cluster, &local.identity, &shares, now, &mut rng).pop()
    };
    let pieces = parcel.iter().flat_map(|parcel| &parcel.body().pieces);
    let dealt: BTreeSet<Hash> = pieces.map(|piece| piece.share.epoch).collect();
    let epochs = shares.into_iter().map(|share| share.public);
    let epochs: Vec<_> = epochs.filter(|public| dealt.contains(&epoch_id(public))).collect();
    log(core, asked, &epochs)?;
    Ok(Reply::Parcel(parcel, epochs))
}

fn select(core: &Core, coverage: &Coverage, wanted: &[ShareId]) -> Result<Vec<Share>, Fault> {
    let local = &*core.local;
    let failed = |e: RecordError| e.fault(local);
    let (mut shares, mut refusal) = (Vec::new(), None);
    for id in wanted.iter().collect::<BTreeSet<_>>() {
        if let Some(reason) = obstacle(local, coverage, &id.key).map_err(failed)? {
            refusal.get_or_insert_with(|| unmet(&format!("key {} {reason}", id.key)));
        } else if let Err(frozen) = crate::access::freezes::check_dealing(&core.access, &id.key) {
            refusal.get_or_insert(frozen);
        } else if let Some(share) = active_share(local, id).map_err(failed)? {
            quarantine::check(&core.quarantine, Some(share.public.committee.threshold()))?;
            shares.push(share);
        }
    }
    refusal.filter(|_| shares.is_empty()).map_or(Ok(shares), Err)
}

fn obstacle(local: &Local, coverage: &Coverage, key: &KeyName) -> Read<Option<&'static str>> {
    let store = &*local.store;
    Ok(if !coverage.includes(key) {
        Some("is not covered by the backup order")
    } else if states::tombstone(store, key)?.is_some() {
        Some("was destroyed here")
    } else if store.get(Tree::Records, &named(tag::FROZEN, key))?.is_some() {
        Some("is frozen on this node: somebody else has its identity")
    } else {
        None
    })
}

/// Returns a share that the node serves. That includes a genesis which it has signed active and whose
/// record is still to come, since a version is backed up before its first use.
fn active_share(local: &Local, id: &ShareId) -> Read<Option<Share>> {
    let store = &*local.store;
    let history = records::epochs(store, &id.key, id.version)?;
    // A seal has put this version aside.
    let is_void =
        history.in_force.is_some() && records::record(store, &id.key, id.version)?.is_none();
    if is_void || id.member != local.index() || states::is_destroyed(store, &id.key, id.version)? {
        return Ok(None);
    }
    for epoch in history.serves() {
        let attempt = records::attempt(store, &id.key, id.version, epoch.number)?;
        if let Some(receipt) = attempt.as_ref().and_then(Attempt::receipt)
            && epoch_id(&receipt.public) == id.epoch
        {
            let stored = records::readable_share(store, &id.key, id.version, epoch.number)?;
            let public = receipt.public.clone();
            return Ok(stored.map(|(secret, pieces)| Share { public, secret, pieces }));
        }
    }
    Ok(None)
}

fn log(core: &Core, generation: &Hash, epochs: &[EpochPublic]) -> Result<(), Fault> {
    let fingerprint = core.local.fingerprint().as_bytes();
    let event = |public: &EpochPublic| {
        // Generation and epoch determine the polynomial, so a repeat has the same statement.
        let parts: [&[u8]; 3] = [fingerprint, &generation.0, &epoch_id(public).0];
        Event::Ceremony {
            step: CeremonyStep::Deal,
            key: public.key.clone(),
            version: public.version,
            number: public.epoch.number,
            statement: Hash(hash32(Label::STATEMENT_HASH, &parts)),
        }
    };
    let mut repeated = repeats::Pending::default();
    let events = epochs.iter().map(event).filter(|event| repeated.admit(&core.log, event));
    core.local.log_all(events.collect())?;
    repeated.logged(&core.log);
    Ok(())
}

fn unmet(text: &str) -> Fault {
    Fault::new(FaultKind::FailedPrecondition, text)
}
