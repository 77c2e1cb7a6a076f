//! Destroys keys and single versions whose deletion is due.
//!
//! 1. The tombstone is committed. From then on the key is unusable, even after a crash.
//! 2. All attempts of its versions are erased: shares, ceremony secrets, and their sealing keys.
//! 3. The audit entry is written.
//! 4. The tombstone is marked as done, which allows the node to sign a receipt.
//!
//! The deletion remains listed as due until the last step, so the next start continues after a
//! crash. Every step is safe to repeat.
//!
//! A node never relies on its own records alone, because it may have missed a cancellation. It asks
//! its peers first ([`crate::deletion::inquiry`]), and destroys nothing while it is in quarantine.

use super::{Deletion, inquiry};
use crate::{
    lifecycle::{
        due::{self, Due},
        exports,
        states::{self, Tombstone},
        target::Target,
        versions,
    },
    local::{Local, locks::Subject as Lock},
    papers,
    quarantine::{self, QuarantineStatus},
    records::{self, RecordError},
    timing::SWEEP_INTERVAL,
};
use quorate_rpc::Fault;
use quorate_store::Batch;
use quorate_types::{Destroyed, Event, Format};
use std::sync::Weak;
use tokio_util::sync::CancellationToken;

/// Attempts that are erased with one commit; each may have a bundle of some 100 KiB.
const ATTEMPTS: usize = 32;

/// Calls [`sweep`] at intervals until the node stops.
pub(crate) async fn run(deletion: Weak<Deletion>, stop: CancellationToken) {
    loop {
        tokio::select! {
            () = tokio::time::sleep(SWEEP_INTERVAL) => {}
            () = stop.cancelled() => return,
        }
        // Hold the node only during a sweep, so that a stopping node can close its store.
        let Some(deletion) = deletion.upgrade() else { return };
        let swept = tokio::task::spawn_blocking(move || sweep(&deletion)).await;
        match swept {
            Ok(Ok(())) => {}
            Ok(Err(fault)) => tracing::warn!(%fault, "a deletion is due and not done yet"),
            Err(_) => return,
        }
    }
}

/// Asks peers about due deletions, and destroys the keys that they agree on.
pub(crate) fn sweep(deletion: &Deletion) -> Result<(), Fault> {
    let local = &*deletion.local;
    // The process is about to end, and the next start continues any destruction.
    if local.has_failed() {
        return Ok(());
    }
    // This runs in quarantine too, since it also compares clocks with the peers.
    let agreed = inquiry::agreed(deletion)?;
    // A removed node gets no more sightings and has no use for its shares, so it does not wait.
    if !local.removed() && quarantine::status(&deletion.quarantine) != QuarantineStatus::Free {
        return Ok(());
    }
    for due in &agreed {
        destroy(deletion, due)?;
    }
    exports::sweep(local)
}

fn destroy(deletion: &Deletion, due: &Due) -> Result<(), Fault> {
    let (due_at, target) = due;
    let (name, only) = (&target.key, target.version);
    let local = &*deletion.local;
    let failed = |e: RecordError| e.fault(local);
    let store_failed = |e| local.store_fault(&e);
    let _held = local.locks.hold([Lock::Key(name.clone())].into());
    let store = &*local.store;
    let tombstone = match states::tombstone_of(store, target).map_err(failed)? {
        // The key is gone already, and only its entry in the schedule is left.
        Some(tombstone) if tombstone.done => {
            return store.commit(due::delete(Batch::new(), *due_at, target)).map_err(store_failed);
        }
        // An earlier attempt was interrupted after the tombstone. Continue with the erasure.
        Some(tombstone) => tombstone,
        None => {
            // The deletion may have been cancelled or postponed before the lock was taken.
            let held = states::held(store, name).map_err(failed)?;
            let is_due = match &held {
                Some(held) => due::is_due(store, &held.state, due).map_err(failed)?,
                None => false,
            };
            // A version's deletion is obsolete once its whole key is gone.
            let is_due = is_due && states::tombstone(store, name).map_err(failed)?.is_none();
            let Some(order) = held.filter(|_| is_due) else {
                let batch = match due::time(store, target).map_err(failed)? == Some(*due_at) {
                    true => versions::forget(Batch::new(), *due_at, target),
                    false => due::delete(Batch::new(), *due_at, target),
                };
                return store.commit(batch).map_err(store_failed);
            };
            // A cancellation that this node could not apply may have arrived since the peers
            // agreed.
            if deletion.inquiries.objects(name, order.state.rank()) {
                return Ok(());
            }
            if states::is_forked(store, name).map_err(failed)? {
                return Ok(());
            }
            // A receipt dated before a backup order thus shows that this node has dealt nothing of
            // the key under it, even if the author's clock was a little ahead.
            let now = local.now().wall;
            let at = now.max(papers::latest_issue(store, now).map_err(failed)?);
            let destroyed = Destroyed { key: name.clone(), order: order.hash, at };
            let tombstone = Tombstone { destroyed, done: false };
            // Aliases become free for other keys. The name does not, since the tombstone keeps it.
            let aliases = order.state.aliases.iter().filter(|_| only.is_none());
            let batch = aliases.fold(Batch::new(), states::delete_alias);
            let batch = records::delete_serving(store, batch, name, only).map_err(failed)?;
            // After a crash from here on the key is unusable, and the next start erases the rest.
            let result = store.commit(states::put_tombstone(batch, &tombstone, due));
            // Drop the cached shares even if the commit failed, since it may have reached the disk.
            deletion.keys.forget(name);
            result.map_err(store_failed)?;
            tombstone
        }
    };
    erase(local, target)?;
    let Destroyed { order, .. } = tombstone.destroyed;
    // Earlier releases would read `Event::Destroyed` as the end of the whole key.
    let event = match versions::receipt(local, name, only.map(|v| (v, tombstone.clone()))) {
        Some(receipt) => Event::Vouched { statement: receipt.to_bytes() },
        None => Event::Destroyed { key: name.clone(), order },
    };
    // A crash after this line only duplicates the entry.
    local.log(event)?;
    // `done` permits a receipt, so it is set only after the erasure and its audit entry.
    let finished = Tombstone { done: true, ..tombstone };
    let batch = records::delete_epochs(store, Batch::new(), name, only).map_err(failed)?;
    store.commit(states::put_tombstone(batch, &finished, due)).map_err(store_failed)?;
    deletion.keys.forget(name);
    tracing::warn!(key = %target, order = %order.short(), "destroyed a key as ordered");
    Ok(())
}

/// Erases all attempts of a target, and the shares sealed for exports.
fn erase(local: &Local, target: &Target) -> Result<(), Fault> {
    let store = &*local.store;
    while let Some(batch) = exports::forget(store, target).map_err(|e| e.fault(local))? {
        store.commit(batch).map_err(|e| local.store_fault(&e))?;
    }
    loop {
        // Each commit removes the attempts that it erases, so the next scan needs no cursor.
        let attempts = records::attempts(store, &target.key, target.version, ATTEMPTS);
        let attempts = attempts.map_err(|e| e.fault(local))?;
        if attempts.is_empty() {
            return Ok(());
        }
        let batch = attempts.iter().try_fold(Batch::new(), records::erase_attempt);
        let committed = batch.and_then(|batch| store.commit(batch));
        committed.map_err(|e| local.store_fault(&e))?;
    }
}
