//! Checks that the medium still holds what the running store serves from its caches.
//!
//! sled has no read that bypasses its cache, and an open file outlives its deletion. So the check
//! rehearses a start: it finds the files by their paths, and opens a copy of sled's. The key file
//! is never copied, so a copy that a crash leaves behind does not undo an erasure.

use quorate_crypto::{PublicKey, SecretBytes, hash::Label};
use quorate_host::sync;
use std::{
    fs::{self, File},
    io,
    ops::Bound,
    path::Path,
    sync::{Arc, RwLock},
};

use crate::{
    Space, StoreError,
    commit::Live,
    disk::{Disk, open_existing, unreadable},
    engine::{self, Engine, SCAN_CACHE, guarded},
    format::Format,
    keyring::Keyring,
    layout::sha256,
    manifest::{Manifest, Slots},
    merkle::Index,
    read::changed,
    record::{self, MANIFEST_KEY},
    seal::{self, Owner},
};

/// The parts of a store that a rehearsal needs.
pub(crate) struct Rehearsal<'a> {
    pub(crate) sled: &'a Path,
    pub(crate) live: &'a RwLock<Live>,
    pub(crate) owner: &'a Owner,
    pub(crate) identity: PublicKey,
    pub(crate) space: Space,
}

impl Rehearsal<'_> {
    /// Verifies every record on the medium against the manifest in memory.
    pub(crate) fn run(&self) -> Result<(), StoreError> {
        let scratch = self.sled.with_file_name(SCRATCH);
        let attempt = || {
            let _ = fs::remove_dir_all(&scratch);
            self.verify(&scratch)
        };
        // sled may rearrange its file during the copy. Real damage shows in a second copy too.
        let result = attempt().or_else(|_| attempt());
        let _ = fs::remove_dir_all(&scratch);
        result
    }

    fn verify(&self, scratch: &Path) -> Result<(), StoreError> {
        let dir = self.sled.parent().unwrap_or(self.sled);
        // The slow read happens before the lock. The copy then comes from the page cache.
        let mut size = 0;
        for path in [Format::path(dir), Keyring::path(dir), Slots::path(dir), self.sled.join("db")]
        {
            size += reload(&path)?;
        }
        for path in engine::files(self.sled)?.iter().filter(|path| !path.ends_with("db")) {
            size += reload(path)?;
        }
        // The copy must not take the room that the store needs to go on.
        let needed = self.space.soft.saturating_add(size);
        if self.space.free < needed {
            return Err(StoreError::Full { free: self.space.free, hard: needed });
        }
        Format::read(dir)?.belongs_to(dir, self.owner, &self.identity)?;

        // Commits wait meanwhile, so that all files show the same manifest.
        let live = sync::read(self.live);
        live.keyring.compare_with_file(dir)?;
        let slots = Slots::open(dir)?;
        let expected = slots.newest(self.owner, &self.identity)?;
        // Unlike at a start, no commit can be half done here, so the slot must match exactly.
        if expected != live.manifest {
            return Err(StoreError::corrupt(Slots::path(dir), "it lacks the newest manifest"));
        }
        self.copy_sled(scratch)?;
        let difference = Difference::from_index(&live.index);
        // The rest reads only the copy, so commits can go on.
        drop(live);

        // The copy has a `Disk` of its own, so that its failure does not stop the store.
        let engine = Engine::open(Arc::new(Disk::new(None)), scratch, SCAN_CACHE)?;
        guarded(scratch, || compare(&engine, &expected, difference))
    }

    fn copy_sled(&self, scratch: &Path) -> Result<(), StoreError> {
        fs::create_dir(scratch).map_err(|e| unreadable(scratch, "make", &e))?;
        engine::copy_files(&engine::files(self.sled)?, scratch)
    }
}

/// Checks that the engine has this manifest, and exactly the records that are in `difference`.
pub(crate) fn compare(
    engine: &Engine,
    manifest: &Manifest,
    mut difference: Difference,
) -> Result<(), StoreError> {
    let mut count = 0;
    for entry in engine.range(Bound::Unbounded) {
        let (key, value) = entry?;
        if key != MANIFEST_KEY {
            // A record cancels its own earlier entry, so equal sets leave a sum of zero.
            difference.toggle(&record::leaf(&key, &value).ok_or_else(|| changed(engine, &key))?);
            count += 1;
        }
    }
    let has_manifest = engine.get(MANIFEST_KEY)?.is_some_and(|bytes| bytes == manifest.bytes());
    if has_manifest && count == manifest.count && difference.sum == [0; 32] {
        return Ok(());
    }
    let problem = format!("its records do not match manifest {}", manifest.sequence);
    Err(StoreError::corrupt(engine.dir(), problem))
}

/// The difference of two sets of leaves in constant memory, where a second index would take 70 MiB
/// for 100,000 keys. It is the XOR of keyed hashes, so leaves that are in both sets cancel.
pub(crate) struct Difference {
    /// Fresh and secret, or someone could solve for other leaves with the same sum.
    key: SecretBytes<32>,
    sum: [u8; 32],
}

impl Difference {
    /// Begins with the leaves that a store should have.
    pub(crate) fn from_index(index: &Index) -> Self {
        let mut difference = Self { key: seal::random(), sum: [0; 32] };
        index.leaves().for_each(|leaf| difference.toggle(leaf));
        difference
    }

    fn toggle(&mut self, leaf: &[u8; 32]) {
        // An XOR of plain hashes could be made to cancel. The secret key prevents that.
        let hash = sha256(Label::STORE_CHECK, &[self.key.expose(), leaf]);
        self.sum.iter_mut().zip(hash).for_each(|(sum, byte)| *sum ^= byte);
    }
}

/// Reads a file from the medium into the page cache, and returns its length.
fn reload(path: &Path) -> Result<u64, StoreError> {
    let mut file: File = open_existing(path)?.file;
    // A file system that ignores the advice, such as tmpfs, has no medium behind its cache.
    #[cfg(target_os = "linux")]
    let _ = rustix::fs::fadvise(&file, 0, None, rustix::fs::Advice::DontNeed);
    io::copy(&mut file, &mut io::sink())
        .map_err(|error| StoreError::corrupt(path, format!("it cannot be read: {error}")))
}

/// The folder of the copy, inside the store.
pub(crate) const SCRATCH: &str = "rehearsal";
