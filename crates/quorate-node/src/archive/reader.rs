//! Searches the entries that have left the store, in the folder of the archive.
//!
//! Others may write to that folder. A bundle counts only if it has the root that the node's own
//! tree has for it, and a search reports every other bundle as unseen.

use super::summaries::{Summaries, Summary};
use crate::{
    local::Local,
    log::{AuditLog, tree},
    timing::ARCHIVE_SLICE,
};
use quorate_audit::{TILE_WIDTH, leaf_hash, tree_root};
use quorate_store::TileFolder;
use quorate_types::{
    AuditEntry, Format, Millis,
    uses::{LoggedUse, UseSelection},
};
use std::{
    ops::Range,
    path::{Path, PathBuf},
    sync::atomic::{AtomicU64, Ordering},
    time::Instant,
};
use tokio::sync::Semaphore;

/// The readable copy of this log's archive.
pub(crate) struct Reader {
    dir: PathBuf,
    summaries: Summaries,
    /// The first tile that [`Reader::summarise`] has not passed yet.
    summarised: AtomicU64,
    /// The steady minute from which the next warning may be logged.
    next_warning: AtomicU64,
    searches: Semaphore,
}

/// The result of one step of a search.
pub(crate) enum Searched {
    /// The entries in these indices that may match, in ascending order.
    Found(Vec<(u64, Vec<u8>)>, Range<u64>),
    /// These indices cannot be read. If it is known, their newest use has this time.
    Unseen(Range<u64>, Option<Millis>),
}

impl Reader {
    pub(super) fn new(dir: PathBuf, store_dir: &Path) -> Self {
        Self {
            dir,
            summaries: Summaries::open(&store_dir.join("audit-index/archived")),
            summarised: AtomicU64::new(0),
            next_warning: AtomicU64::new(0),
            searches: Semaphore::new(MAX_SEARCHES),
        }
    }

    /// Searches from one end of `indices`, which must not be empty, up to the first bundle that may
    /// match. Blocks.
    pub(crate) fn search(
        &self,
        log: &AuditLog,
        selection: &UseSelection,
        indices: Range<u64>,
        newest_first: bool,
    ) -> Searched {
        let Ok(_permit) = self.searches.try_acquire() else {
            return Searched::Unseen(indices, None);
        };
        let mut tiles = indices.start / TILE_WIDTH..indices.end.div_ceil(TILE_WIDTH);
        let mut covered = indices.clone();
        let begun = Instant::now();
        while let Some(tile) = if newest_first { tiles.next_back() } else { tiles.next() } {
            if newest_first {
                covered.start = indices.start.max(tile * TILE_WIDTH);
            } else {
                covered.end = indices.end.min((tile + 1) * TILE_WIDTH);
            }
            let summary = self.summaries.get(tile);
            if summary.as_ref().is_none_or(|summary| summary.may_match(selection)) {
                let Some((leaves, summary)) = self.read(log, tile, summary.is_some()) else {
                    // An unmounted volume must not cost one step for each of its bundles.
                    if !self.dir.join("tile").is_dir() {
                        return Searched::Unseen(indices, None);
                    }
                    return Searched::Unseen(covered, summary.map(|summary| summary.latest()));
                };
                if summary.is_none_or(|summary| summary.may_match(selection)) {
                    let entries = (tile * TILE_WIDTH..).zip(leaves);
                    let entries = entries.filter(|(index, _)| indices.contains(index)).collect();
                    return Searched::Found(entries, covered);
                }
            }
            // Checked last, so that every call makes progress.
            if begun.elapsed() > ARCHIVE_SLICE {
                break;
            }
        }
        Searched::Found(Vec::new(), covered)
    }

    /// Returns the verified entries of a bundle, if it can be read now. Blocks.
    pub(crate) fn bundle(&self, log: &AuditLog, tile: u64) -> Option<Vec<Vec<u8>>> {
        let _permit = self.searches.try_acquire().ok()?;
        self.read(log, tile, true).map(|(leaves, _)| leaves)
    }

    /// Summarises some of the bundles that have left the store, so that no reader waits for that.
    pub(super) fn summarise(&self, log: &AuditLog) {
        let begun = Instant::now();
        let end = log.local.store.audit_first().div_ceil(TILE_WIDTH);
        for tile in self.summarised.load(Ordering::Relaxed)..end {
            if self.summaries.get(tile).is_none() {
                // A search tries again if the bundle cannot be read now.
                self.read(log, tile, false);
            }
            self.summarised.store(tile + 1, Ordering::Relaxed);
            if begun.elapsed() > ARCHIVE_SLICE {
                return;
            }
        }
    }

    /// Returns the verified entries of a bundle, and a new summary unless it has one.
    fn read(
        &self,
        log: &AuditLog,
        tile: u64,
        has_summary: bool,
    ) -> Option<(Vec<Vec<u8>>, Option<Summary>)> {
        let leaves =
            self.verified(log, tile).inspect_err(|e| self.warn(&log.local, tile, e)).ok()?;
        let summary = (!has_summary).then(|| {
            let entries = leaves.iter().filter_map(|leaf| AuditEntry::from_bytes(leaf).ok());
            Summary::new(entries.filter_map(|e| LoggedUse::from_entry(log.local.fingerprint(), &e)))
        });
        summary.iter().for_each(|summary| self.summaries.put(tile, summary));
        Some((leaves, summary))
    }

    fn verified(&self, log: &AuditLog, tile: u64) -> Result<Vec<Vec<u8>>, String> {
        let leaves = TileFolder::open(&self.dir).bundle(tile).map_err(|e| e.to_string())?;
        let first = tile * TILE_WIDTH;
        // The second root shows that the tile's hashes are at hand, which a proof will need.
        let path = vec![first..first + TILE_WIDTH, first..first + 1];
        let roots = tree::roots(log, Ok(path)).map_err(|fault| fault.to_string())?;
        let hashes: Vec<_> = leaves.iter().map(|leaf| leaf_hash(leaf)).collect();
        if roots.first() != Some(&tree_root(&hashes)) {
            return Err("the entries are not those that this node wrote".into());
        }
        Ok(leaves)
    }

    /// Warns at most once a minute, since every query can meet the same bundles.
    fn warn(&self, local: &Local, tile: u64, error: &str) {
        let minute = local.now().steady.as_secs() / 60;
        if self.next_warning.fetch_max(minute + 1, Ordering::Relaxed) <= minute {
            let (archive, from) = (self.dir.display(), tile * TILE_WIDTH);
            tracing::warn!(%archive, from, error, "archived entries cannot be read");
        }
    }
}

/// The most searches at once. If the folder's mount hangs, they must not take every thread.
const MAX_SEARCHES: usize = 16;
