//! The store that a node runs on.

use quorate_audit::TreeHash;
use quorate_crypto::IdentityKey;
use quorate_host::sync;
use std::{
    fs::File,
    ops::Range,
    path::{Path, PathBuf},
    sync::{Arc, RwLock},
};
use zeroize::Zeroizing;

use crate::{
    Batch, Extractor, Found, LogError, SalvagedStore, Search, Space, Store, StoreError, Tree,
    audit_log::AuditLog,
    batch::check_key,
    commit::{self, Live, Writer},
    create,
    disk::Disk,
    engine::Engine,
    format::Format,
    group::GroupCommit,
    manifest::Slots,
    medium::Rehearsal,
    mend,
    open::{self, Opening, Parts},
    read::Reading,
    room::Room,
    seal::Owner,
    store::Record,
};

/// sled behind a barrier, with sealed records, a signed manifest, and the audit log beside it.
///
/// Dropping it, or [`SledStore::close`], writes a last manifest with the newest audit head.
pub struct SledStore {
    // Fields are dropped in this order: the lock goes last.
    /// Locked after `live`. Only mending replaces the engine.
    pub(crate) engine: RwLock<Engine>,
    live: RwLock<Live>,
    group: GroupCommit<Batch>,
    pub(crate) audit: AuditLog,
    slots: Slots,
    pub(crate) room: Room,
    disk: Arc<Disk>,
    owner: Owner,
    identity: IdentityKey,
    _lock: File,
}

impl SledStore {
    /// Makes a store in a directory that is missing or has only stray files, and opens it. For a new
    /// node only: a node that has lost its directory is repaired from its peers.
    ///
    /// # Errors
    /// [`StoreError::NotEmpty`], or an error of the disk.
    pub fn create(dir: &Path, mut opening: Opening) -> Result<Self, StoreError> {
        let disk = Arc::new(Disk::new(opening.on_poison.take()));
        create::create(&disk, dir, &opening)?;
        // A new store passes the same checks as an old one.
        open::open(disk, dir, opening).map(Self::from_parts)
    }

    /// Whether a directory has any of the files of a store, so that it must be opened and not
    /// created. Stray files and an interrupted creation do not count.
    #[must_use]
    pub fn exists(dir: &Path) -> bool {
        create::has_parts(dir) && !create::is_vacant(dir).unwrap_or(false)
    }

    /// Opens a store and verifies it, except for the entries of old audit segments: see
    /// [`SledStore::audit_verify`].
    ///
    /// # Errors
    /// The store is missing, in use or corrupt, or has another owner, format or KEK. Each has a
    /// separate [`StoreError`]; the one for corruption names the file and the record.
    pub fn open(dir: &Path, mut opening: Opening) -> Result<Self, StoreError> {
        let disk = Arc::new(Disk::new(opening.on_poison.take()));
        open::open(disk, dir, opening).map(Self::from_parts)
    }

    /// Opens the store of a stopped node to read its records, even if [`SledStore::open`] refuses
    /// it. A damaged record is an error when it is read. The files stay unchanged and may be
    /// read-only: sled's are copied to a private folder below `TMPDIR` until the result is dropped.
    ///
    /// # Errors
    /// The store is missing or in use, has another owner, format or KEK, or sled cannot open it.
    pub fn salvage(dir: &Path, opening: Opening) -> Result<SalvagedStore, StoreError> {
        SalvagedStore::open(dir, &opening)
    }

    /// Refuses the directory of a store that is open. Not a stable interface.
    ///
    /// # Errors
    /// [`StoreError::InUse`].
    #[doc(hidden)]
    pub fn must_be_closed(dir: &Path) -> Result<(), StoreError> {
        crate::salvage::lock_shared(dir).map(drop)
    }

    /// Returns the file with the keys of all sealed records. Not a stable interface.
    #[doc(hidden)]
    #[must_use]
    pub fn key_file(dir: &Path) -> PathBuf {
        crate::keyring::Keyring::path(dir)
    }

    /// Writes the last manifest and unlocks the directory.
    ///
    /// # Errors
    /// A poisoned store. Acknowledged writes are still durable.
    pub fn close(self) -> Result<(), StoreError> {
        self.fold_audit_head()
    }

    pub(crate) fn from_parts(parts: Parts) -> Self {
        let Parts { owner, identity, disk, engine, slots, audit, live, room, lock } = parts;
        let group = GroupCommit::new(0);
        let live = RwLock::new(live);
        let engine = RwLock::new(engine);
        Self { engine, live, group, audit, slots, room, disk, owner, identity, _lock: lock }
    }

    fn sled_dir(&self) -> PathBuf {
        sync::read(&self.engine).dir().to_owned()
    }

    fn alive_with_room(&self) -> Result<(), StoreError> {
        self.disk.alive()?;
        let space = self.room.space();
        if space.allows_writes() {
            return Ok(());
        }
        Err(StoreError::Full { free: space.free, hard: space.hard })
    }

    fn submit(&self, batch: Batch) -> Result<(), StoreError> {
        self.group.submit(batch, 1, commit::fits, |batches| self.lead(&batches)).map(drop)
    }

    fn lead(&self, batches: &[Batch]) -> Result<(), StoreError> {
        // Readers wait for this lock, because sled shows a batch before it is durable.
        let mut live = sync::write(&self.live);
        let engine = sync::read(&self.engine);
        let writer = Writer {
            disk: &self.disk,
            engine: &engine,
            slots: &self.slots,
            owner: &self.owner,
            identity: &self.identity,
        };
        // This is the durable head only, so a manifest never names entries that a crash can lose.
        let log = self.audit.progress();
        let recorded = log.recorded;
        // Any failure leaves memory ahead of the disk, so it must poison the store.
        writer.commit(&mut live, batches, log).map_err(|e| self.disk.poison(&e.to_string()))?;
        self.audit.set_recorded(recorded);
        Ok(())
    }

    /// Verifies the closed audit segment that contains entry `from`, unless this process already
    /// has. Returns the first index after the segment, or `None` for the newest segment.
    ///
    /// A start skips the entries of older segments. Call this from index 0 until it returns `None`.
    ///
    /// # Errors
    /// Corruption or a read error. The process should then exit with the error's code. The next
    /// start verifies the log from this segment on, and refuses it if it is damaged.
    pub fn audit_verify(&self, from: u64) -> Result<Option<u64>, StoreError> {
        self.disk.alive()?;
        let verified = self.audit.verify(from);
        if verified.is_err() {
            // This commit removes the segment's closing record. If a crash or a full disk prevents
            // it, the next process opens the store and finds the damage in the same way.
            if let Err(error) = self.alive_with_room().and_then(|()| self.submit(Batch::new())) {
                tracing::warn!(%error, "the store could not record that its audit log is damaged");
            }
        }
        // A long log of an earlier release needs more commits than an idle node makes.
        if matches!(verified, Ok(None)) && self.room.space().allows_writes() {
            self.record_segments()?;
        }
        verified
    }

    /// Sets the bytes that the audit log's files should not exceed. The store removes nothing by
    /// itself: see [`SledStore::audit_excess`].
    pub fn set_audit_budget(&self, bytes: u64) {
        self.audit.set_budget(bytes);
    }

    /// Names a tlog-tiles folder in which proofs find the hashes that the store no longer has. Only
    /// the first call counts.
    pub fn set_audit_archive(&self, folder: PathBuf) {
        self.audit.set_archive(folder);
    }

    /// The bytes of the audit log's files.
    #[must_use]
    pub fn audit_bytes(&self) -> u64 {
        self.audit.bytes()
    }

    /// Returns the index before which entries must be removed for the log to fit its budget.
    ///
    /// # Errors
    /// A poisoned store.
    pub fn audit_excess(&self) -> Result<u64, StoreError> {
        self.record_segments()?;
        Ok(self.audit.excess())
    }

    /// Removes whole segments before entry `end` permanently, but never the two newest. The caller
    /// must have archived their entries. It works on a disk that is too full for other writes.
    ///
    /// # Errors
    /// A corrupt, unwritable or poisoned store.
    pub fn audit_remove_before(&self, end: u64) -> Result<(), StoreError> {
        self.disk.alive()?;
        self.room.give_back_if_full();
        // This skips the check for room, since the removal is what makes room.
        self.audit.remove_before(end, || self.submit(Batch::new()))
    }

    /// Commits until all segments that are due have their records.
    fn record_segments(&self) -> Result<(), StoreError> {
        // One commit records a bounded number of segments.
        while !self.audit.progress().closings.is_empty() {
            self.fold_audit_head()?;
        }
        Ok(())
    }

    /// Writes a manifest with the current audit head, unless the last one has it.
    fn fold_audit_head(&self) -> Result<(), StoreError> {
        self.disk.alive()?;
        self.room.give_back_if_full();
        let remembered = sync::read(&self.live).manifest.audit.clone();
        let log = self.audit.progress();
        let is_known = remembered == log.chain && log.closings.is_empty();
        // Every commit writes a manifest, even an empty one.
        if is_known { Ok(()) } else { self.submit(Batch::new()) }
    }

    fn read<T>(
        &self,
        run: impl FnOnce(&Reading<'_>) -> Result<T, StoreError>,
    ) -> Result<T, StoreError> {
        let live = sync::read(&self.live);
        // Check under the lock, so that a failed commit's changes are never visible.
        self.disk.alive()?;
        let engine = &*sync::read(&self.engine);
        let owner = &self.owner;
        let keyring = &live.keyring;
        run(&Reading { engine, owner, keyring })
    }
}

impl Store for SledStore {
    fn commit(&self, batch: Batch) -> Result<(), StoreError> {
        // Refuse here: an error inside a group would poison the store for all callers.
        batch.check()?;
        self.alive_with_room()?;
        self.submit(batch)
    }

    fn get(&self, tree: Tree, key: &[u8]) -> Result<Option<Zeroizing<Vec<u8>>>, StoreError> {
        check_key(tree, key)?;
        self.read(|r| r.get(tree, key))
    }

    fn scan(
        &self,
        tree: Tree,
        prefix: &[u8],
        after: Option<&[u8]>,
        limit: usize,
    ) -> Result<Vec<Record>, StoreError> {
        self.read(|r| r.scan(tree, prefix, after, limit))
    }

    fn audit_append_many(&self, leaves: Vec<Vec<u8>>) -> Result<u64, StoreError> {
        self.alive_with_room()?;
        let count = leaves.len() as u64;
        let first = self.audit.append(leaves)?;
        // A batch can jump over a multiple of the interval, so compare the quotients.
        if first / FOLD_EVERY != (first + count) / FOLD_EVERY {
            self.fold_audit_head()?;
        }
        Ok(first)
    }

    fn audit_read(&self, from: u64, limit: usize) -> Result<Vec<(u64, Vec<u8>)>, StoreError> {
        self.disk.alive()?;
        self.audit.read(from, limit)
    }

    fn audit_head(&self) -> (u64, [u8; 32]) {
        let chain = self.audit.chain();
        (chain.length(), *chain.head())
    }

    fn audit_first(&self) -> u64 {
        self.audit.first()
    }

    fn audit_subtrees(&self, subtrees: &[Range<u64>]) -> Result<Vec<TreeHash>, LogError> {
        self.disk.alive()?;
        self.audit.subtrees(subtrees)
    }

    fn audit_search(&self, search: &Search, extract: Extractor) -> Result<Found, LogError> {
        self.disk.alive()?;
        self.audit.search(search, extract)
    }

    fn manifest_head(&self) -> (u64, [u8; 32]) {
        let live = sync::read(&self.live);
        (live.manifest.sequence, live.manifest.hash())
    }

    fn verify_medium(&self) -> Result<(), StoreError> {
        self.disk.alive()?;
        self.audit.check_files()?;
        let sled = self.sled_dir();
        let rehearsal = Rehearsal {
            sled: &sled,
            live: &self.live,
            owner: &self.owner,
            identity: self.identity.public(),
            space: self.room.space(),
        };
        rehearsal.run()
    }

    fn mend_medium(&self) -> Result<(), StoreError> {
        self.disk.alive()?;
        let sled = self.sled_dir();
        let dir = sled.parent().unwrap_or(&sled);
        // Mending cannot restore these, and must not write into a directory that was swapped.
        self.audit.check_files()?;
        Format::read(dir)?.belongs_to(dir, &self.owner, &self.identity.public())?;
        let space = self.room.space();
        let size = sled.join("db").metadata().map_or(0, |file| file.len());
        let needed = space.soft.saturating_add(size);
        if space.free < needed {
            return Err(StoreError::Full { free: space.free, hard: needed });
        }
        let mut live = sync::write(&self.live);
        mend::rewrite(&self.disk, &self.engine, &live)?;
        self.slots.write(&self.disk, &live.manifest)?;
        live.keyring.rewrite(&self.disk)
    }

    fn poisoned(&self) -> bool {
        self.disk.is_poisoned()
    }

    fn space(&self) -> Space {
        self.room.space()
    }
}

impl Drop for SledStore {
    fn drop(&mut self) {
        // No acknowledged write depends on this. It only lets the next start detect a cut log.
        if !self.disk.is_poisoned() && !std::thread::panicking() {
            let _ = self.fold_audit_head().and_then(|()| self.audit.trim());
        }
    }
}

/// The number of entries after which a manifest records the audit head. It bounds the tail that
/// could be cut from a stopped node's log without the node noticing. Peers notice anyway.
const FOLD_EVERY: u64 = if cfg!(test) { 16 } else { 4096 };
