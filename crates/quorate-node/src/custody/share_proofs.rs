//! Proves that this node's disk holds its shares. A proof is no use of a key: it is not logged,
//! needs no grant, and covers disabled keys too.

use super::Custody;
use crate::{
    entropy,
    lifecycle::{due, states, target::Target, versions},
    local::Local,
    records::{self, Read, RecordError, Scan, tag, version_key, versions_prefix},
    sync::lock,
};
use quorate_crypto::{SecretScalar, group::Group, possession};
use quorate_recovery::is_hold_revision;
use quorate_rpc::Fault;
use quorate_store::{Store, StoreError, Tree};
use quorate_types::{
    Format, KeyName, KeyRecord,
    share_proof::{MAX_BATCH, Presence, ShareId, ShareQuery, ShareReport, proven_groups},
};
use std::{collections::VecDeque, sync::Mutex};

/// The nonces of recent audits, each with whether the disk was intact for it.
#[derive(Default)]
pub(crate) struct DiskChecks(Mutex<VecDeque<([u8; 32], bool)>>);

/// Answers a canonical `ShareQuery` with an attested `ShareReport`. Blocks.
pub(crate) fn answer(custody: &Custody, question: &[u8]) -> Result<Vec<u8>, Fault> {
    let local = &*custody.local;
    let query = ShareQuery::from_bytes(question).map_err(|e| Fault::invalid(e.to_string()))?;
    let report = match &query {
        ShareQuery::List { only, after, .. } => list(&*local.store, only.as_ref(), after.as_ref()),
        // Reads may come from the store's cache, so a proof alone does not vouch for the disk.
        ShareQuery::Prove { nonce, .. } if !is_disk_intact(custody, nonce)? => {
            Ok(ShareReport::Damaged)
        }
        ShareQuery::Prove { shares, .. } => prove(local, &query, shares),
    };
    let report = match report {
        Ok(report) => report,
        // An empty list keeps the node in the audit, which then learns of the damage.
        Err(RecordError::Store(StoreError::Corrupt { .. })) => match query {
            ShareQuery::List { .. } => ShareReport::Listed { records: Vec::new(), has_more: false },
            ShareQuery::Prove { .. } => ShareReport::Damaged,
        },
        Err(error) => return Err(error.fault(local)),
    };
    Ok(local.attest(question, report).to_bytes())
}

/// Rereads the disk, once for each audit.
fn is_disk_intact(custody: &Custody, nonce: &[u8; 32]) -> Result<bool, Fault> {
    // The lock is held during the check, since two checks must not overlap.
    let mut checks = lock(&custody.disk_checks.0);
    // All queries of one audit carry the same nonce.
    if let Some((_, is_intact)) = checks.iter().find(|(known, _)| known == nonce) {
        return Ok(*is_intact);
    }
    let is_intact = match custody.local.store.verify_medium() {
        Ok(()) => true,
        Err(
            error @ (StoreError::Full { .. } | StoreError::Io { .. } | StoreError::Poisoned { .. }),
        ) => {
            tracing::warn!(%error, "cannot check the disk");
            return Err(Fault::unavailable(
                "the node cannot copy its store to check it; see its log",
            ));
        }
        // The node keeps serving from memory, which lets operators move its shares elsewhere.
        Err(error) => {
            tracing::error!(%error, "the store would not open again; replace this node unless it is mended: quorate cluster replace NODE --invite");
            false
        }
    };
    checks.push_front((*nonce, is_intact));
    checks.truncate(MAX_AUDITS);
    Ok(is_intact)
}

/// Rewrites the store, if the check for the audit with this nonce has found it damaged. Blocks.
pub(crate) fn mend(custody: &Custody, nonce: &[u8; 32]) -> Result<(), Fault> {
    // The lock keeps checks out meanwhile.
    let mut checks = lock(&custody.disk_checks.0);
    if !checks.contains(&(*nonce, false)) {
        return Err(Fault::invalid("this audit has found no damage here"));
    }
    // Each finding allows one attempt, and the next proof reads the disk again.
    checks.retain(|(_, is_intact)| *is_intact);
    let store = &custody.local.store;
    match store.mend_medium().and_then(|()| store.verify_medium()) {
        Ok(()) => {
            tracing::warn!("rewrote the damaged store from memory; check the disk");
            Ok(())
        }
        Err(error @ StoreError::Poisoned { .. }) => Err(custody.local.store_fault(&error)),
        Err(error) => {
            tracing::error!(%error, "the store cannot be mended; replace this node: quorate cluster replace NODE --invite");
            Err(Fault::unavailable("the node cannot rewrite its store; see its log"))
        }
    }
}

fn list(store: &dyn Store, only: Option<&KeyName>, after: Option<&ShareId>) -> Read<ShareReport> {
    // Each key version has one birth record, so scanning those lists all versions.
    let prefix = only.map_or(vec![tag::BIRTH], |name| versions_prefix(tag::BIRTH, name));
    let start =
        after.map_or(prefix.clone(), |after| version_key(tag::BIRTH, &after.key, after.version));
    let mut records = Vec::new();
    let mut size = 0;
    for stored in Scan::new(store, Tree::Records, tag::BIRTH).after(start) {
        let (place, bytes) = stored?;
        if !place.starts_with(&prefix) {
            break;
        }
        // A page ends by count or by size. The record in hand shows that more follow.
        if records.len() == PAGE || size > MAX_PAGE_BYTES {
            return Ok(ShareReport::Listed { records, has_more: true });
        }
        let birth =
            KeyRecord::from_bytes(&bytes).map_err(|_| RecordError::Damaged("key record"))?;
        let public = &birth.certificate.public;
        // A destroyed key keeps its certificates, but has no shares to prove.
        if !states::is_destroyed(store, &public.key, public.version)? {
            // A version whose shares never moved is still in its first epoch.
            let record = records::newest(store, &public.key, public.version)?.unwrap_or(birth);
            size += record.to_bytes().len();
            records.push(record);
        }
    }
    Ok(ShareReport::Listed { records, has_more: false })
}

fn prove(local: &Local, query: &ShareQuery, asked: &[ShareId]) -> Read<ShareReport> {
    let mut shares = Vec::new();
    // The full capacity keeps a growing vector from leaving copies of shares behind.
    let mut secrets: Vec<(Group, SecretScalar)> = Vec::with_capacity(asked.len());
    for id in asked {
        if is_deleted(local, id)? {
            shares.push(Presence::Deleted);
            continue;
        }
        let stored = records::stored_share(&*local.store, id)?;
        shares.push(if stored.is_some() { Presence::Held } else { Presence::Missing });
        secrets.extend(stored);
    }
    // The context binds the query and this node, so an old or borrowed proof does not verify.
    let context = query.context(local.fingerprint(), local.index());
    // One proof covers all shares of a group.
    let proofs = proven_groups(secrets.iter().map(|(group, _)| *group)).map(|group| {
        let held: Vec<_> =
            secrets.iter().filter(|(g, _)| *g == group).map(|(_, share)| share).collect();
        possession::prove(group, &context, &held, &mut entropy::rng())
    });
    Ok(ShareReport::Proved { shares, proofs })
}

/// Nodes destroy a key one after another. It counts as deleted from the ordered time on, so that
/// the first of them raises no alarm.
fn is_deleted(local: &Local, id: &ShareId) -> Read<bool> {
    let state = states::held(&*local.store, &id.key)?.map(|order| order.state);
    let target = Target::version(&id.key, id.version);
    let ordered = versions::ordered(&*local.store, &id.key, id.version)?;
    let of_version = match &state {
        // A version that a recovery has brought back waits for another week, also under later states.
        Some(held)
            if is_hold_revision(held.revision) || ordered.is_some_and(|o| o.is_recovered) =>
        {
            due::scheduled(&*local.store, held, &target)?
        }
        other => other.as_ref().and_then(|state| target.stated(state)),
    };
    let times = state.map(|state| [state.deletion, of_version]);
    Ok(times.into_iter().flatten().flatten().any(|at| at <= local.now().wall)
        || states::is_destroyed(&*local.store, &id.key, id.version)?)
}

/// The audits that can run at once: one for each coordinator, and as many of operators.
const MAX_AUDITS: usize = 32;
/// The key versions on a page. Tests page through a few keys.
const PAGE: usize = if cfg!(test) { 3 } else { MAX_BATCH };
/// The size in bytes after which a page ends, well below the limit of a message.
const MAX_PAGE_BYTES: usize = 768 << 10;
