//! The exports of keys that orders have opened and closed.
//!
//! An export *opens* when the node applies its order. It closes when the order expires by this
//! node's clock, when the roster changes, or when another order closes it. While it is open, the
//! node joins no new epoch of the key version, so all nodes seal shares of the same epoch.
//!
//! The sealed share is stored while the export is open, so a repeated call returns the same bytes.
//! The fact that the key was exported is stored permanently.

use super::{states, target::Target};
use crate::{
    local::{Local, locks},
    records::{self, Read, RecordError, Scan, tag, tagged},
};
use quorate_ceremony::Subject;
use quorate_rpc::{Fault, FaultKind};
use quorate_store::{Batch, Store, Tree};
use quorate_types::{
    Action, ExportKey, ExportStep, Format, Hash, KeyName, KeyVersion, Millis, SealedShare,
    ShareScope, SignedOrder, VerifiedOrder, export::MAX_EXPORTS,
};

/// Checks that an export order may be applied for the first time.
pub(crate) fn may_apply(local: &Local, order: &VerifiedOrder) -> Result<(), Fault> {
    let Some(export) = order.export() else { return Ok(()) };
    let failed = |e: RecordError| e.fault(local);
    exists(local, &export.name)?;
    if let ExportStep::Close { order } = &export.step {
        // Closing only removes a right, so other orders must never block it.
        return closes(local, export, order);
    }
    states::refuse_destroyed(local, &export.name, export.version)?;
    // The signers must have seen the key's newest order. Otherwise a withheld export order could be
    // submitted after later decisions.
    let chain = quorate_types::ChainId::Key(export.name.clone());
    let head = records::head(&*local.store, &chain).map_err(failed)?.unwrap_or_default();
    if head != order.order().predecessor {
        let text = format!(
            "the newest order of the key's chain here is {head}, and the export order's signers saw \
             {}; bring the ones between first, or make a new export order",
            order.order().predecessor
        );
        return Err(Fault::new(FaultKind::FailedPrecondition, text));
    }
    let record = records::record(&*local.store, &export.name, export.version).map_err(failed)?;
    // Without the birth certificate the right cannot be checked here. `seal` requires both.
    if let Some(record) = record {
        let birth = record.verify(&local.cluster()).map_err(|_| failed(DAMAGED))?;
        has_right(birth.create())?;
    }
    let exports = ordered(&*local.store, &export.name, export.version).map_err(failed)?;
    // Every export order is returned with the key's records, which must fit into one message.
    if exports.len() >= MAX_EXPORTS {
        let text = format!("a key version is exported {MAX_EXPORTS} times at most");
        return Err(Fault::new(FaultKind::FailedPrecondition, text));
    }
    Ok(())
}

/// Checks that a closing order names the exported version, under which the sealed share is stored.
fn closes(local: &Local, export: &ExportKey, order: &Hash) -> Result<(), Fault> {
    let known = records::order(&*local.store, order).map_err(|e| e.fault(local))?;
    // Nothing was sealed for an unknown order. If it arrives later, it is already closed.
    let Some(known) = known else { return Ok(()) };
    let known =
        quorate_types::Order::from_bytes(&known.0.body).map_err(|_| DAMAGED.fault(local))?;
    match known.action {
        Action::ExportKey(opened)
            if (&opened.name, opened.version) == (&export.name, export.version) =>
        {
            Ok(())
        }
        Action::ExportKey(opened) => Err(Fault::invalid(format!(
            "order {order} exports {} version {}: close it as that",
            opened.name, opened.version
        ))),
        _ => Err(Fault::invalid(format!("order {order} exports no key"))),
    }
}

/// Adds the records of an export order to a batch.
pub(crate) fn put(batch: Batch, export: &ExportKey, order: &Hash) -> Batch {
    match &export.step {
        ExportStep::Open { .. } => batch.put(
            Tree::Orders,
            place(tag::EXPORT, &export.name, export.version, order),
            vec![1],
        ),
        // The mark and the removal share one commit, so no crash leaves the sealed share behind.
        ExportStep::Close { order } => batch
            .put(Tree::Orders, tagged(tag::CLOSED_EXPORT, order.as_bytes()), vec![1])
            .delete(Tree::Records, place(tag::SEALED_SHARE, &export.name, export.version, order)),
    }
}

/// Removes the sealed shares of closed exports. They would otherwise outlive their epoch, and the
/// recipient's key could still open them.
pub(crate) fn sweep(local: &Local) -> Result<(), Fault> {
    let failed = |e: RecordError| e.fault(local);
    let store = &*local.store;
    let now = local.now().wall;
    for record in Scan::new(store, Tree::Records, tag::SEALED_SHARE) {
        let (key, bytes) = record.map_err(failed)?;
        let Ok(sealed) = SealedShare::from_bytes(&bytes) else { return Err(failed(DAMAGED)) };
        let ShareScope { key: name, version, order: hash, .. } = &sealed.scope;
        // Hold the key's lock from the check to the removal.
        let _held = local.locks.hold([locks::Subject::Key(name.clone())].into());
        let order = records::order(store, hash).map_err(failed)?.ok_or_else(|| failed(DAMAGED))?;
        let order = quorate_types::Order::from_bytes(&order.0.body).map_err(|_| failed(DAMAGED))?;
        if !is_open(local, hash, &order, now).map_err(failed)? {
            tracing::info!(order = %hash.short(), key = %name, %version, "removing a sealed share");
            let batch = Batch::new().delete(Tree::Records, key.clone());
            store.commit(batch).map_err(|e| local.store_fault(&e))?;
        }
    }
    Ok(())
}

/// Refuses to take part in a new epoch as long as an export of the key version is open.
pub(crate) fn admits(local: &Local, subject: &Subject) -> Result<(), Fault> {
    let failed = |e: RecordError| e.fault(local);
    let store = &*local.store;
    let now = local.now().wall;
    for (hash, order) in ordered(store, &subject.key, subject.version).map_err(failed)? {
        if is_open(local, &hash, &order, now).map_err(failed)? {
            let until = order.expires_at.0;
            let text = format!(
                "an export of this key is open under order {hash} until {until} (ms since 1970): no \
                 new epoch before that, or before `quorate key export --close` ends it"
            );
            return Err(Fault::new(FaultKind::FailedPrecondition, text));
        }
    }
    Ok(())
}

/// The orders that exported a key version, as operators signed them.
pub(crate) fn history(store: &dyn Store, name: &KeyName, v: KeyVersion) -> Read<Vec<SignedOrder>> {
    let hashes = hashes(store, name, v)?;
    hashes.iter().map(|hash| records::order(store, hash)?.ok_or(DAMAGED)).collect()
}

/// Refuses a key that was destroyed here.
pub(crate) fn exists(local: &Local, name: &KeyName) -> Result<(), Fault> {
    match states::tombstone(&*local.store, name).map_err(|e| e.fault(local))? {
        Some(_) => Err(states::gone(name)),
        None => Ok(()),
    }
}

/// Returns a batch that removes some sealed shares of a target; `None` once none is left.
pub(crate) fn forget(store: &dyn Store, target: &Target) -> Read<Option<Batch>> {
    let sealed = store.scan(
        Tree::Records,
        &records::prefix_of(tag::SEALED_SHARE, &target.key, target.version),
        None,
        MAX_EXPORTS,
    )?;
    let mut batch = Batch::new();
    for (key, _) in &sealed {
        batch = batch.delete(Tree::Records, key.clone());
    }
    Ok((!sealed.is_empty()).then_some(batch))
}

pub(crate) fn has_right(create: &quorate_types::CreateKey) -> Result<(), Fault> {
    if create.rights.exportable {
        return Ok(());
    }
    Err(Fault::denied("the key was not made to be exported (--exportable), and never can be"))
}

/// The export orders of a key version with their hashes.
fn ordered(
    store: &dyn Store,
    name: &KeyName,
    version: KeyVersion,
) -> Read<Vec<(Hash, quorate_types::Order)>> {
    let mut exports = Vec::new();
    for hash in hashes(store, name, version)? {
        let signed = records::order(store, &hash)?.ok_or(DAMAGED)?;
        let order = quorate_types::Order::from_bytes(&signed.0.body).map_err(|_| DAMAGED)?;
        exports.push((hash, order));
    }
    Ok(exports)
}

fn hashes(store: &dyn Store, name: &KeyName, version: KeyVersion) -> Read<Vec<Hash>> {
    let prefix = records::version_key(tag::EXPORT, name, version);
    let found = store.scan(Tree::Orders, &prefix, None, MAX_EXPORTS)?;
    let hash = |key: &[u8]| key.get(prefix.len()..)?.try_into().ok().map(Hash);
    found.iter().map(|(key, _)| hash(key).ok_or(DAMAGED)).collect()
}

/// Returns whether an export is still open.
pub(crate) fn is_open(
    local: &Local,
    hash: &Hash,
    order: &quorate_types::Order,
    now: Millis,
) -> Read<bool> {
    let closed =
        local.store.get(Tree::Orders, &tagged(tag::CLOSED_EXPORT, hash.as_bytes()))?.is_some();
    // Any new roster closes the export, so operators who have left cannot complete it.
    let newest = order.roster_hash == local.cluster().roster_hash();
    Ok(!closed && newest && now <= order.expires_at)
}

pub(crate) fn place(tag: u8, name: &KeyName, version: KeyVersion, order: &Hash) -> Vec<u8> {
    [&records::version_key(tag, name, version)[..], order.as_bytes()].concat()
}

pub(crate) const DAMAGED: RecordError = RecordError::Damaged("export order");
