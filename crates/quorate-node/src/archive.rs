//! Copies the audit log to an archive, and keeps the store within its budget.
//!
//! An entry leaves the store only after the archive has it under a signed log checkpoint. While the
//! archive fails, the log outgrows its budget: a metric and warnings show that, and nothing is lost.
//!
//! [`Archive`] owns the reader of archived entries and the figures for metrics; [`Archiver`] is the
//! task that writes.

pub(crate) mod forecast;
pub(crate) mod former;
mod handover;
mod reader;
mod settings;
mod summaries;
mod upload;

pub(crate) use reader::Searched;
pub(crate) use settings::Settings;

use crate::{
    access::{Access, usage},
    local::Local,
    log::{AuditLog, tree, unlogged},
    quarantine::{self, Quarantine, QuarantineStatus},
    timing::{ARCHIVE_POLL, ARCHIVE_RETRY},
};
use quorate_audit::{TILE_WIDTH, Tile, TreeHead, leaf_hash};
use quorate_rpc::Fault;
use quorate_store::{ArchiveError, SledStore, Store, StoreError, TileFolder};
use reader::Reader;
use settings::Destination;
use std::{
    fs, io,
    path::{Path, PathBuf},
    sync::{
        Arc, OnceLock, Weak,
        atomic::{AtomicBool, AtomicU64, Ordering},
    },
    time::Instant,
};
use tokio_util::sync::CancellationToken;

/// The archive as readers and metrics see it.
pub(crate) struct Archive {
    local: Arc<Local>,
    log: Arc<AuditLog>,
    access: Arc<Access>,
    quarantine: Arc<Quarantine>,
    /// Set if the node can read its archive.
    pub(crate) reader: OnceLock<Reader>,
    /// The logs of the home's former identities.
    pub(crate) former: OnceLock<former::FormerLogs>,
    /// The entries under the archive's checkpoint.
    pub(crate) entries: AtomicU64,
    /// Whether the last round has failed.
    pub(crate) is_failing: AtomicBool,
    /// The whole days until the log has filled the disk, or `u64::MAX`.
    days_left: AtomicU64,
}

impl Archive {
    pub(crate) fn new(
        local: &Arc<Local>,
        log: &Arc<AuditLog>,
        access: &Arc<Access>,
        quarantine: &Arc<Quarantine>,
    ) -> Self {
        Self {
            local: Arc::clone(local),
            log: Arc::clone(log),
            access: Arc::clone(access),
            quarantine: Arc::clone(quarantine),
            reader: OnceLock::default(),
            former: OnceLock::default(),
            entries: AtomicU64::default(),
            is_failing: AtomicBool::default(),
            days_left: AtomicU64::new(u64::MAX),
        }
    }
}

/// The reason why a round has ended early. The next one tries again.
#[derive(Debug, thiserror::Error)]
enum Stalled {
    #[error(transparent)]
    Archive(#[from] ArchiveError),
    #[error(transparent)]
    Store(#[from] StoreError),
    #[error(transparent)]
    Log(#[from] Fault),
    #[error("cannot prepare the upload: {0}")]
    Staging(#[from] io::Error),
    #[error("the upload command {program} has failed: {how}")]
    Command { program: PathBuf, how: String },
    #[error("{0} has another history of this node's log; keep it as evidence")]
    OtherHistory(PathBuf),
    #[error(
        "the checkpoint in {dir} covers {archived} entries, but {removed} were archived and \
         removed before: mount or restore that archive"
    )]
    Lost { dir: PathBuf, archived: u64, removed: u64 },
    #[error("the stored entries from {0} on do not match the log's tree")]
    Damaged(u64),
    #[error("the node is stopping")]
    Stopping,
}

/// The background task.
pub(crate) struct Archiver {
    settings: Settings,
    /// The name of this log's folder in the archive.
    name: String,
    /// The folder with the archive's checkpoint. For a command, that is a copy in the store.
    dir: PathBuf,
    stop: CancellationToken,
}

impl Archiver {
    /// Creates the task, and registers the archive with the log and the store.
    pub(crate) fn new(
        settings: Settings,
        archive: &Archive,
        store: &SledStore,
        store_dir: &Path,
        stop: CancellationToken,
    ) -> Self {
        let name =
            TileFolder::name(archive.local.index().get(), archive.local.me.identity.as_bytes());
        let location = settings.location.trim_end_matches('/');
        archive.log.archive_location.get_or_init(|| format!("{location}/{name}"));
        // Without a budget, the log may grow without limit.
        store.set_audit_budget(settings.budget.unwrap_or(u64::MAX));
        if let Some(folder) = &settings.readable {
            store.set_audit_archive(folder.join(&name));
            archive.reader.get_or_init(|| Reader::new(folder.join(&name), store_dir));
        }
        let dir = match &settings.destination {
            Destination::Folder(folder) => folder.join(&name),
            // Tiles for an upload command are staged inside the store's folder.
            Destination::Command { .. } => store_dir.join("audit-upload"),
        };
        Self { settings, name, dir, stop }
    }

    /// Archives at each interval, and whenever the log exceeds its budget, until the node stops.
    pub(crate) async fn run(self, archive: Weak<Archive>, store: Weak<SledStore>) {
        let (interval, stop) = (self.settings.interval, self.stop.clone());
        let archiver = Arc::new(self);
        let mut due = Instant::now();
        let mut pause = ARCHIVE_POLL;
        while stop.run_until_cancelled(tokio::time::sleep(pause.min(interval))).await.is_some() {
            // Between rounds only weak references are held, so this task keeps no store open.
            let Some((archive, store)) = archive.upgrade().zip(store.upgrade()) else { return };
            // A restored old image or a clone would overwrite the archive with its own history.
            if !matches!(quarantine::status(&archive.quarantine), QuarantineStatus::Free) {
                continue;
            }
            let is_due = Instant::now() >= due;
            let archiver = Arc::clone(&archiver);
            let round = tokio::task::spawn_blocking(move || {
                let result = archiver.round(&archive, &store, is_due);
                archive.is_failing.store(result.is_err(), Ordering::Relaxed);
                archive.reader.get().inspect(|reader| reader.summarise(&archive.log));
                result
            });
            // An early round leaves the regular time alone. A failed one is soon repeated.
            (due, pause) = match round.await {
                Ok(Ok(())) => (if is_due { Instant::now() + interval } else { due }, ARCHIVE_POLL),
                Ok(Err(error)) if !stop.is_cancelled() => {
                    tracing::warn!(%error, "the audit log was not archived; its entries stay here");
                    (Instant::now(), ARCHIVE_RETRY)
                }
                _ => return,
            };
        }
    }

    fn round(&self, archive: &Archive, store: &SledStore, is_due: bool) -> Result<(), Stalled> {
        // Between intervals, a round runs only if the log exceeds its budget.
        if !is_due && store.audit_excess()? == store.audit_first() {
            return Ok(());
        }
        // The import of orders dates the store by its first entry, which this round may remove.
        tree::keep_first_entry(&*archive.local.store)?;
        let mut folder = TileFolder::lock(&self.dir)?;
        let mut archived = self.archived(&archive.log, &folder)?;
        // The goal is fixed here, so that the round ends even if the log keeps growing.
        let size = store.audit_head().0;
        loop {
            archive.entries.store(archived, Ordering::Relaxed);
            // Trim after each step, so that a long backlog frees space before all of it is copied.
            self.trim(archive, store, &mut folder, archived)?;
            if archived >= size {
                return self.hand_over(archive, store);
            }
            let next = size.min(full_tiles(archived) + STEP);
            self.extend(&archive.log, &mut folder, archived, next)?;
            archived = next;
        }
    }

    /// Returns the size of the archive, if this log continues it.
    fn archived(&self, log: &AuditLog, folder: &TileFolder) -> Result<u64, Stalled> {
        let local = &*log.local;
        let head = folder.head(&tree::key(local))?.unwrap_or_else(TreeHead::empty);
        let removed = local.store.audit_first();
        // An unmounted volume looks like an empty archive, which the store can no longer refill.
        if full_tiles(head.size) < removed {
            return Err(Stalled::Lost { dir: self.dir.clone(), archived: head.size, removed });
        }
        if head.size > local.store.audit_head().0 || tree::head_at(log, head.size)? != head {
            return Err(Stalled::OtherHistory(self.dir.clone()));
        }
        Ok(head.size)
    }

    /// Extends the archive from `old` to `new` entries.
    fn extend(
        &self,
        log: &AuditLog,
        folder: &mut TileFolder,
        old: u64,
        new: u64,
    ) -> Result<(), Stalled> {
        let checkpoint = tree::sign(&log.local, tree::head_at(log, new)?);
        if let Destination::Command { program, arguments } = &self.settings.destination {
            let outgoing = self.dir.join("outgoing");
            self.put(log, &mut Self::stage(&outgoing, &self.name)?, Tile::added(old, new))?;
            upload::run(program, arguments, &outgoing, &self.stop)?;
            // A command copies files in any order, so the checkpoint travels alone, and last.
            Self::stage(&outgoing, &self.name)?.publish(&checkpoint, 0)?;
            upload::run(program, arguments, &outgoing, &self.stop)?;
        } else {
            folder.begin()?;
            self.put(log, folder, Tile::added(old, new))?;
        }
        // After a crash before this, the next round writes the same tiles again.
        Ok(folder.publish(&checkpoint, old)?)
    }

    /// Empties the command's working directory, and returns a log's folder in it.
    fn stage(outgoing: &Path, name: &str) -> Result<TileFolder, Stalled> {
        // The command uploads all that it finds, so the files of the last upload must go.
        if outgoing.exists() {
            fs::remove_dir_all(outgoing)?;
        }
        fs::create_dir(outgoing)?;
        Ok(TileFolder::lock(&outgoing.join(name))?)
    }

    fn put(
        &self,
        log: &AuditLog,
        folder: &mut TileFolder,
        tiles: impl Iterator<Item = Tile>,
    ) -> Result<(), Stalled> {
        for tile in tiles {
            if self.stop.is_cancelled() {
                return Err(Stalled::Stopping);
            }
            let hashes = tree::roots(log, Ok(tile.subtrees()))?;
            // Only the lowest level has entries. The higher ones hold the roots of subtrees.
            if tile.level == 0 {
                let first = tile.index * TILE_WIDTH;
                let entries = log.local.store.audit_read(first, tile.width.into())?;
                let entries: Vec<_> = entries.into_iter().map(|(_, entry)| entry).collect();
                // This may become the only copy.
                if !entries.iter().map(|entry| leaf_hash(entry)).eq(hashes.iter().copied()) {
                    return Err(Stalled::Damaged(first));
                }
                folder.put_entries(&tile, &entries)?;
            }
            folder.put_hashes(&tile, &hashes)?;
        }
        Ok(())
    }

    /// Removes archived entries from the store, as far as the budget demands.
    fn trim(
        &self,
        archive: &Archive,
        store: &SledStore,
        folder: &mut TileFolder,
        archived: u64,
    ) -> Result<(), Stalled> {
        let first = store.audit_first();
        // The entries of a partial tile stay, since its bundle will be written again.
        let end = store.audit_excess()?.min(full_tiles(archived));
        if end <= first {
            return Ok(());
        }
        // A start looks in the log for uses that are not counted yet, and for marked orders.
        let end = usage::cover(&archive.access, end)?;
        unlogged::clear(&archive.log);
        if let Destination::Folder(_) = self.settings.destination {
            // The files may be months old. This is the last chance to mend one.
            let [from, to] = [first, end].map(|index| index.next_multiple_of(TILE_WIDTH));
            self.put(&archive.log, folder, Tile::added(from, to).filter(|tile| tile.level == 0))?;
            folder.sync()?;
        }
        store.audit_remove_before(end)?;
        if store.audit_first() > first {
            tracing::info!(
                before = store.audit_first(),
                "removed archived entries of the audit log"
            );
        }
        Ok(())
    }
}

/// The entries in the full tiles of a tree.
fn full_tiles(size: u64) -> u64 {
    size - size % TILE_WIDTH
}

/// The most entries between two checkpoints of the archive, about 30 MB. It bounds one upload, and
/// the work that a restart repeats.
const STEP: u64 = TILE_WIDTH * TILE_WIDTH;
