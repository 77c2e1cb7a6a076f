//! Reads what is left in the store of a stopped node, without changing its files.

use quorate_audit::{Chain, Frame};
use std::{
    fs::{self, File},
    os::unix::fs::PermissionsExt,
    path::{Path, PathBuf},
    sync::Arc,
};
use tempfile::TempDir;
use zeroize::Zeroizing;

use crate::{
    Batch, Opening, Record, Space, Store, StoreError, Tree,
    batch::check_key,
    create::is_vacant,
    disk::{Disk, open_read_only, unreadable},
    engine::{self, Engine, SCAN_CACHE, guarded},
    format::Format,
    keyring::Keyring,
    lock,
    manifest::Manifest,
    open::{LOCK, audit_dir, sled_dir, wrapping_key},
    read::Reading,
    record::MANIFEST_KEY,
    seal::Owner,
    segment,
};

/// A store that [`crate::SledStore::salvage`] has opened. Every write fails. Of the audit log only
/// the newest intact batch can be read.
///
/// # Security
/// Records are not compared with the manifest, so they may be old, missing or forged. The caller
/// must verify shares against their commitments, and certificates by their signatures.
pub struct SalvagedStore {
    // Fields are dropped in this order: sled closes before its folder is removed.
    engine: Engine,
    keyring: Keyring,
    owner: Owner,
    /// The manifest among the records, if it is intact.
    manifest: Option<Manifest>,
    /// The end of the audit log. The manifest may be older, since most appends write none.
    newest_frame: Option<Frame>,
    dir: PathBuf,
    _copy: TempDir,
}

impl SalvagedStore {
    pub(crate) fn open(dir: &Path, opening: &Opening) -> Result<Self, StoreError> {
        if is_vacant(dir)? {
            return Err(StoreError::Missing { path: dir.to_owned() });
        }
        let owner = Owner { node: opening.node, cluster: opening.cluster };
        let public = opening.identity.public();
        let format = Format::read(dir)?;
        format.belongs_to(dir, &owner, &public)?;
        let _lock = lock_shared(dir)?;
        // The key file is read in place, since a copy of it would outlast an erasure.
        let kek = wrapping_key(dir, opening, format.stretch.as_ref())?;
        let file = open_read_only(&Keyring::path(dir))?;
        let keyring = Keyring::from_file(file, owner, kek, opening.kek.kind())?;
        let sled = sled_dir(dir);
        let files = engine::files(&sled)?;
        // A snapshot only summarises sled's log, so sled can do without a damaged one.
        let (engine, copy) = open_copy(&files)
            .or_else(|_| open_copy(&[sled.join("conf"), sled.join("db")]))
            .map_err(|error| at_original(error, dir))?;
        let manifest = guarded(dir, || engine.get(MANIFEST_KEY)).ok().flatten();
        let manifest = manifest.and_then(|bytes| Manifest::verify(&bytes, &owner, &public));
        let newest_frame = segment::newest_frame(&audit_dir(dir));
        Ok(Self {
            engine,
            keyring,
            owner,
            manifest,
            newest_frame,
            dir: dir.to_owned(),
            _copy: copy,
        })
    }

    fn read<T>(
        &self,
        run: impl FnOnce(&Reading<'_>) -> Result<T, StoreError>,
    ) -> Result<T, StoreError> {
        let reading = Reading { engine: &self.engine, owner: &self.owner, keyring: &self.keyring };
        guarded(&self.dir, || run(&reading)).map_err(|error| at_original(error, &self.dir))
    }

    fn refusal(&self, action: &'static str) -> StoreError {
        let error = "the store is open for salvage, which only reads records".to_owned();
        StoreError::Io { path: self.dir.clone(), action, error }
    }
}

impl Store for SalvagedStore {
    fn commit(&self, _: Batch) -> Result<(), StoreError> {
        Err(self.refusal("write"))
    }

    fn get(&self, tree: Tree, key: &[u8]) -> Result<Option<Zeroizing<Vec<u8>>>, StoreError> {
        check_key(tree, key)?;
        self.read(|reading| reading.get(tree, key))
    }

    fn scan(
        &self,
        tree: Tree,
        prefix: &[u8],
        after: Option<&[u8]>,
        limit: usize,
    ) -> Result<Vec<Record>, StoreError> {
        self.read(|reading| reading.scan(tree, prefix, after, limit))
    }

    fn audit_append_many(&self, _: Vec<Vec<u8>>) -> Result<u64, StoreError> {
        Err(self.refusal("write"))
    }

    fn audit_read(&self, from: u64, limit: usize) -> Result<Vec<(u64, Vec<u8>)>, StoreError> {
        let frame = self.newest_frame.as_ref().filter(|frame| frame.first <= from);
        let frame = frame.ok_or_else(|| self.refusal("read the audit log"))?;
        let entries = (frame.first..=u64::MAX).zip(frame.leaves.iter().cloned());
        Ok(entries.filter(|(index, _)| *index >= from).take(limit).collect())
    }

    fn audit_head(&self) -> (u64, [u8; 32]) {
        if let Some(frame) = &self.newest_frame {
            return (frame.first.saturating_add(frame.leaves.len() as u64), frame.head);
        }
        let chain = self.manifest.as_ref().map_or_else(Chain::new, |m| m.audit.clone());
        (chain.length(), *chain.head())
    }

    fn manifest_head(&self) -> (u64, [u8; 32]) {
        self.manifest.as_ref().map_or((0, [0; 32]), |m| (m.sequence, m.hash()))
    }

    fn poisoned(&self) -> bool {
        false
    }

    fn space(&self) -> Space {
        Space { free: 0, soft: u64::MAX, hard: u64::MAX }
    }
}

/// Keeps a node from starting while its files are read, and refuses the store of a running one.
pub(crate) fn lock_shared(dir: &Path) -> Result<Option<File>, StoreError> {
    // A copy of a store may lack the file, and a read-only medium may have no locks.
    let Ok(file) = File::open(dir.join(LOCK)) else { return Ok(None) };
    match lock::shared(&file) {
        Err(rustix::io::Errno::WOULDBLOCK) => Err(StoreError::InUse { path: dir.to_owned() }),
        _ => Ok(Some(file)),
    }
}

/// Opens a private copy of sled's files, because sled writes while it opens.
fn open_copy(files: &[PathBuf]) -> Result<(Engine, TempDir), StoreError> {
    let copy = tempfile::Builder::new()
        .prefix("quorate-salvage-")
        .permissions(fs::Permissions::from_mode(0o700))
        .tempdir()
        .map_err(|e| {
            unreadable(&std::env::temp_dir(), "make a folder in it (TMPDIR names another)", &e)
        })?;
    engine::copy_files(files, copy.path())?;
    let engine = Engine::open(Arc::new(Disk::new(None)), copy.path(), SCAN_CACHE)?;
    Ok((engine, copy))
}

/// Names the store in a report of damage, instead of its temporary copy.
fn at_original(error: StoreError, dir: &Path) -> StoreError {
    match error {
        StoreError::Corrupt { what, .. } => StoreError::corrupt(sled_dir(dir), what),
        other => other,
    }
}
