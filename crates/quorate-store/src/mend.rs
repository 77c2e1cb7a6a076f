//! Rewrites sled's files from the records that a running store can still read.
//!
//! sled does not recover from a changed byte in its file, and never rewrites that byte. But its cache
//! may still have the record. The new files replace the old ones only if they match the manifest in
//! memory, so mending accepts nothing that a start would refuse.

use quorate_host::sync;
use rustix::fs::{CWD, RenameFlags, renameat_with};
use std::{
    fs,
    ops::Bound,
    path::Path,
    sync::{Arc, RwLock},
};

use crate::{
    StoreError,
    commit::Live,
    disk::{Disk, unreadable},
    engine::{Changes, Engine, SCAN_CACHE, cache_for, guarded},
    medium::{self, Difference},
};

/// Replaces the engine by one on fresh files. The caller must keep commits out.
pub(crate) fn rewrite(
    disk: &Arc<Disk>,
    engine: &RwLock<Engine>,
    live: &Live,
) -> Result<(), StoreError> {
    let mut engine = sync::write(engine);
    let scratch = engine.dir().with_file_name(medium::SCRATCH);
    let _ = fs::remove_dir_all(&scratch);
    let result = copy(&engine, &scratch)
        .and_then(|()| verify(&scratch, live))
        .and_then(|()| exchange(disk, &mut engine, &scratch, live));
    // The folder now has the failed copy or the old files. After a crash the next start removes it.
    if !disk.is_poisoned() {
        let _ = fs::remove_dir_all(&scratch);
    }
    result
}

fn copy(engine: &Engine, scratch: &Path) -> Result<(), StoreError> {
    // The copy has a `Disk` of its own, so that its failure does not stop the store.
    let disk = Arc::new(Disk::new(None));
    let copy = Engine::create(Arc::clone(&disk), scratch)?;
    guarded(engine.dir(), || {
        let mut entries = engine.range(Bound::Unbounded).fuse();
        loop {
            let chunk = entries.by_ref().take(CHUNK);
            let chunk = chunk.map(|entry| entry.map(|(k, v)| (k.to_vec(), Some(v.to_vec()))));
            let changes = chunk.collect::<Result<Changes, _>>()?;
            if changes.is_empty() {
                return Ok(());
            }
            copy.apply(&changes)?;
        }
    })?;
    // sled writes when it closes, so close it before the directory is synced.
    drop(copy);
    disk.sync_dir(scratch)
}

fn verify(scratch: &Path, live: &Live) -> Result<(), StoreError> {
    let copy = Engine::open(Arc::new(Disk::new(None)), scratch, SCAN_CACHE)?;
    guarded(scratch, || medium::compare(&copy, &live.manifest, Difference::from_index(&live.index)))
}

fn exchange(
    disk: &Arc<Disk>,
    engine: &mut Engine,
    scratch: &Path,
    live: &Live,
) -> Result<(), StoreError> {
    let sled = engine.dir().to_owned();
    // A crash leaves the old files or the new ones under sled's name, and never neither.
    renameat_with(CWD, scratch, CWD, &sled, RenameFlags::EXCHANGE)
        .map_err(|e| unreadable(&sled, "exchange it for its copy", &e.into()))?;
    disk.sync_dir(sled.parent().unwrap_or(&sled))?;
    // The old engine would now commit to files that no start reads.
    *engine = Engine::open(Arc::clone(disk), &sled, cache_for(live.manifest.count))
        .map_err(|e| disk.poison(&e.to_string()))?;
    Ok(())
}

/// The entries in one write of the copy: at most 4 MiB.
const CHUNK: usize = 1024;
