//! The audit log as others see it: a Merkle tree with signed log checkpoints, proofs and a search.

use super::AuditLog;
use crate::{local::Local, records::tag, timing::INDEX_INTERVAL};
use quorate_audit::{
    LogCheckpoint, Note, ProofError, TreeHash, TreeHead, VerifierKey, batch_path, consistency_path,
    inclusion_path,
};
use quorate_crypto::IdentityKey;
use quorate_rpc::{Fault, FaultKind};
use quorate_store::{Batch, Found, LogError, Search, Store, StoreError, Tree};
use quorate_types::{AuditEntry, Event, Format, HeadWithClaims};
use std::{ops::Range, sync::Weak, time::Instant};
use tokio_util::sync::CancellationToken;

/// The key that verifies this node's log checkpoints.
pub(crate) fn key(local: &Local) -> VerifierKey {
    VerifierKey::for_node(&local.fingerprint().0, local.index().get(), local.me.identity.as_bytes())
}

/// The head over all durable entries.
pub(crate) fn head(log: &AuditLog) -> Result<TreeHead, Fault> {
    log.local.store.audit_tree().map_err(|error| fault(log, &error))
}

/// The head over the first `size` entries.
pub(crate) fn head_at(log: &AuditLog, size: u64) -> Result<TreeHead, Fault> {
    log.local.store.audit_tree_at(size).map_err(|error| fault(log, &error))
}

/// Signs a log checkpoint. The head must come from the store: any other would be evidence of a fork.
pub(crate) fn sign(local: &Local, head: TreeHead) -> Note {
    sign_with(&key(local), &local.identity, head)
}

/// Does [`sign`] for the identity whose verifier key this is.
pub(crate) fn sign_with(key: &VerifierKey, identity: &IdentityKey, head: TreeHead) -> Note {
    let text = LogCheckpoint::new(key.name(), head).text();
    let signature = identity.sign_note(&text).expect("a node's origin has a note's prefix");
    let mut note = Note::new(text).expect("a checkpoint is three lines of printable text");
    note.add(key.signature(signature.0.to_vec()));
    note
}

/// Proves that the tree of `new` entries extends that of `old`.
pub(crate) fn consistency(log: &AuditLog, old: u64, new: u64) -> Result<Vec<TreeHash>, Fault> {
    roots(log, consistency_path(old, new))
}

/// Proves an entry in the tree of `size` entries.
pub(crate) fn inclusion(log: &AuditLog, index: u64, size: u64) -> Result<Vec<TreeHash>, Fault> {
    roots(log, inclusion_path(index, size))
}

/// Proves the entries at ascending indices in the tree of `size` entries.
pub(crate) fn batch(log: &AuditLog, indices: &[u64], size: u64) -> Result<Vec<TreeHash>, Fault> {
    roots(log, batch_path(indices, size))
}

/// Returns the roots of a path's subtrees.
pub(crate) fn roots(
    log: &AuditLog,
    path: Result<Vec<Range<u64>>, ProofError>,
) -> Result<Vec<TreeHash>, Fault> {
    let roots = path.map_err(LogError::from).and_then(|path| log.local.store.audit_subtrees(&path));
    roots.map_err(|error| fault(log, &error))
}

/// Searches the entries by key and time.
pub(crate) fn search(log: &AuditLog, search: &Search) -> Result<Found, Fault> {
    log.local.store.audit_search(search, time_and_key).map_err(|error| fault(log, &error))
}

/// Keeps the index current until the node stops, so that no reader has to wait for it.
pub(crate) async fn index(local: Weak<Local>, stop: CancellationToken) {
    let mut from = 0;
    let mut pause = INDEX_INTERVAL;
    while stop.run_until_cancelled(tokio::time::sleep(pause)).await.is_some() {
        let Some(local) = local.upgrade() else { return };
        let begun = Instant::now();
        let indexed = tokio::task::spawn_blocking(move || {
            // A search indexes what it passes. This one matches nothing, so it does no more.
            let mut nothing = Search::default();
            nothing.times = 0..0;
            nothing.indices = from..local.store.audit_head().0;
            let found = local.store.audit_search(&nothing, time_and_key)?;
            Ok::<_, LogError>(found.covered.end..nothing.indices.end)
        });
        (from, pause) = match indexed.await {
            // A backlog gets half of one core.
            Ok(Ok(rest)) if !rest.is_empty() => (rest.start, begun.elapsed()),
            // The last entry's segment gets its file only once it is closed, so return to it.
            Ok(Ok(rest)) => (rest.end.saturating_sub(1), INDEX_INTERVAL),
            // Readers get the error when they search, and `old_log` reports damage.
            _ => (from, INDEX_INTERVAL),
        };
    }
}

/// Extracts what the store indexes. Another result for an old entry needs a new version of the
/// store's row files.
fn time_and_key(leaf: &[u8]) -> (u64, Option<String>) {
    // An entry that does not parse is indexed without a key, so that it stops no search.
    let Ok(entry) = AuditEntry::from_bytes(leaf) else { return (0, None) };
    let key = match entry.event {
        Event::Request { head, .. } => {
            HeadWithClaims::from_bytes(&head).ok().map(|request| request.head.key)
        }
        Event::Ceremony { key, .. }
        | Event::Destroyed { key, .. }
        | Event::Exported { key, .. } => Some(key),
        Event::Vouched { statement } => {
            let receipt = quorate_types::version_deletion::VersionReceipt::from_bytes(&statement);
            receipt.ok().map(|receipt| receipt.key)
        }
        Event::Started | Event::Order { .. } | Event::Split { .. } => None,
    };
    (entry.at.0, key.map(|key| key.to_string()))
}

/// The place where readers find archived entries; empty if the node has no archive.
pub(crate) fn archive_location(log: &AuditLog) -> String {
    log.archive_location.get().cloned().unwrap_or_default()
}

/// Returns the entry that dates the store, even if it has been archived.
pub(crate) fn first_entry(store: &dyn Store) -> Result<Option<Vec<u8>>, StoreError> {
    match store.audit_read(0, 1)?.pop() {
        // After a removal the read begins at a later entry, so the index must be checked.
        Some((0, entry)) => Ok(Some(entry)),
        _ => Ok(store.get(Tree::Orders, &[tag::FIRST_ENTRY])?.map(|entry| entry.to_vec())),
    }
}

/// Copies the first entry into a record, before its segment can be removed.
pub(crate) fn keep_first_entry(store: &dyn Store) -> Result<(), StoreError> {
    if store.get(Tree::Orders, &[tag::FIRST_ENTRY])?.is_none()
        && let Some(entry) = first_entry(store)?
    {
        store.commit(Batch::new().put(Tree::Orders, vec![tag::FIRST_ENTRY], entry))?;
    }
    Ok(())
}

/// Converts an error of the log into a fault for the caller.
pub(crate) fn fault(log: &AuditLog, error: &LogError) -> Fault {
    match error {
        LogError::Store(error) => log.local.store_fault(error),
        // The reader needs the archive's location to find these entries.
        LogError::Archived { first } => {
            let node = log.local.index();
            let location = log.archive_location.get().map_or("that it once had", String::as_str);
            let message = format!(
                "node {node} has moved its entries before {first} to the archive {location}"
            );
            Fault::new(FaultKind::NotFound, message)
        }
        other => Fault::new(FaultKind::OutOfRange, other.to_string()),
    }
}
