//! Completes the archive's copies of former identities' logs, and counts those logs in the budget.
//!
//! Their entries are the oldest in the home, so they leave it first. The checkpoint and the upper tiles
//! stay, and the node checks against them what it later reads from the archive.

use super::{Archive, Archiver, Destination, STEP, Stalled, former::FormerLog, upload};
use quorate_audit::{Note, TILE_WIDTH, Tile, TreeHead, leaf_hash};
use quorate_rpc::Fault;
use quorate_store::{SledStore, TileFolder};
use std::{fs, io, path::Path};

impl Archiver {
    pub(super) fn hand_over(&self, archive: &Archive, store: &SledStore) -> Result<(), Stalled> {
        let Some(former) = archive.former.get() else { return Ok(()) };
        let mut total = store.audit_bytes();
        for mut log in former.with_entries(&archive.local)? {
            // The logs come newest first, so those that exceed the budget are the oldest.
            total += bytes_below(&log.dir.join(ENTRIES))? + bytes_below(&log.dir.join(LEAVES))?;
            let must_leave = self.settings.budget.is_some_and(|budget| total > budget);
            let is_archived = match &self.settings.destination {
                Destination::Folder(folder) => self.copy(&mut log, folder, must_leave)?,
                Destination::Command { program, arguments } => {
                    self.upload(&mut log, |from| {
                        upload::run(program, arguments, from, &self.stop)
                    })?;
                    true
                }
            };
            if must_leave && is_archived {
                // While any entry is left, a later round repeats both steps.
                remove(&log.dir.join(LEAVES))?;
                remove(&log.dir.join(ENTRIES))?;
                tracing::info!(log = log.name, "removed the archived entries of a former log");
            }
        }
        Ok(())
    }

    /// Returns whether the archive has the whole log now. With `mend`, it reads every file back.
    fn copy(&self, log: &mut FormerLog, archive: &Path, mend: bool) -> Result<bool, Stalled> {
        let dir = archive.join(&log.name);
        let head = TileFolder::open(&dir).head(&log.key)?.unwrap_or_else(TreeHead::empty);
        if head == log.head && !mend {
            return Ok(true);
        }
        let first = first_at_home(log);
        if head.size < first {
            tracing::warn!(log = log.name, "a former log begins in another archive; copy it here");
            return Ok(false);
        }
        if head.size > log.head.size || head.size > 0 && log.root(&(0..head.size))? != head.root {
            return Err(Stalled::OtherHistory(dir));
        }
        let mut folder = TileFolder::lock(&dir)?;
        folder.begin()?;
        self.put_former(log, &mut folder, Tile::added(first, log.head.size))?;
        folder.publish(&checkpoint(log)?, head.size)?;
        Ok(true)
    }

    fn upload(
        &self,
        log: &mut FormerLog,
        run: impl Fn(&Path) -> Result<(), Stalled>,
    ) -> Result<(), Stalled> {
        let (receipt, outgoing) = (log.dir.join("uploaded"), self.dir.join("outgoing"));
        if fs::read_to_string(&receipt).is_ok_and(|to| to == self.settings.location) {
            return Ok(());
        }
        let tiles: Vec<_> = Tile::added(first_at_home(log), log.head.size).collect();
        for some in tiles.chunks((STEP / TILE_WIDTH) as usize) {
            let mut folder = Self::stage(&outgoing, &log.name)?;
            self.put_former(log, &mut folder, some.iter().copied())?;
            run(&outgoing)?;
        }
        Self::stage(&outgoing, &log.name)?.publish(&checkpoint(log)?, 0)?;
        run(&outgoing)?;
        let written =
            quorate_host::durable::replace(&receipt, self.settings.location.as_bytes(), 0o600);
        Ok(written.map_err(io::Error::from)?)
    }

    fn put_former(
        &self,
        log: &mut FormerLog,
        folder: &mut TileFolder,
        tiles: impl Iterator<Item = Tile>,
    ) -> Result<(), Stalled> {
        for tile in tiles {
            if self.stop.is_cancelled() {
                return Err(Stalled::Stopping);
            }
            let hashes = if tile.level == 0 {
                let damaged = Stalled::Damaged(tile.index * TILE_WIDTH);
                let entries = log.bundle(tile.index).ok_or(damaged)?;
                folder.put_entries(&tile, &entries)?;
                entries.iter().map(|entry| leaf_hash(entry)).collect()
            } else {
                log.own.hashes(&tile)?
            };
            folder.put_hashes(&tile, &hashes)?;
        }
        Ok(())
    }
}

/// Returns the first entry from which the home has all. Earlier ones had been archived and removed.
fn first_at_home(log: &FormerLog) -> u64 {
    let is_missing = |index: &u64| {
        let tile = Tile::in_tree(0, *index, log.head.size);
        tile.is_some_and(|tile| !log.dir.join(tile.entries_path()).exists())
    };
    let missing = (0..log.head.size.div_ceil(TILE_WIDTH)).rev().find(is_missing);
    missing.map_or(0, |index| ((index + 1) * TILE_WIDTH).min(log.head.size))
}

fn checkpoint(log: &FormerLog) -> Result<Note, Fault> {
    Note::parse(&log.checkpoint).map_err(|error| Fault::unavailable(error.to_string()))
}

fn bytes_below(path: &Path) -> io::Result<u64> {
    match fs::metadata(path) {
        Ok(found) if found.is_dir() => {
            fs::read_dir(path)?.map(|entry| bytes_below(&entry?.path())).sum()
        }
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(0),
        found => Ok(found?.len()),
    }
}

fn remove(dir: &Path) -> io::Result<()> {
    if dir.exists() { fs::remove_dir_all(dir) } else { Ok(()) }
}

/// The directories of a log's entries, and of their hashes.
pub(super) const ENTRIES: &str = "tile/entries";
const LEAVES: &str = "tile/0";
