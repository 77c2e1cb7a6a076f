//! An archive of one log, as the static files of C2SP tlog-tiles.
//!
//! Tiles become durable before the checkpoint that covers them. So after a crash, and for a web
//! server at any moment, the folder is a whole log with perhaps some files to spare.

use quorate_audit::{
    LogCheckpoint, Note, TILE_WIDTH, Tile, TreeHash, TreeHead, VerifierKey, join_bundle, leaf_hash,
    split_bundle, tree_root,
};
use quorate_host::bounded::open_regular;
use std::{
    collections::BTreeSet,
    fs::{self, File},
    io::{self, Read, Write},
    path::{Path, PathBuf},
};

/// The reason why an archive cannot be read or extended.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum ArchiveError {
    /// A file cannot be read or written.
    #[error("{path}: {error}")]
    Io {
        /// The file or folder.
        path: PathBuf,
        /// The operating system's error.
        error: io::Error,
    },
    /// A file is missing, or is not what the log has signed.
    #[error("{path}: {problem}")]
    Invalid {
        /// The file.
        path: PathBuf,
        /// The rule that it breaks.
        problem: String,
    },
}

/// A folder with the checkpoint and the tiles of one log.
#[derive(Debug)]
pub struct TileFolder {
    dir: PathBuf,
    /// The folders whose new names may not be durable yet.
    unsynced: BTreeSet<PathBuf>,
    _lock: Option<File>,
}

impl TileFolder {
    /// Returns the name of a node's folder in an archive of several logs.
    #[must_use]
    pub fn name(node: u16, identity: &[u8; 32]) -> String {
        let identity: String = identity[..8].iter().map(|byte| format!("{byte:02x}")).collect();
        format!("node-{node}-{identity}")
    }

    /// Opens a folder for reading.
    #[must_use]
    pub fn open(dir: &Path) -> Self {
        Self { dir: dir.to_owned(), unsynced: BTreeSet::new(), _lock: None }
    }

    /// Opens a folder for writing, and creates it if need be. Its parent must exist: a missing one
    /// may be a disk that is not mounted.
    ///
    /// # Errors
    /// [`ArchiveError::Io`], also if another process writes there.
    pub fn lock(dir: &Path) -> Result<Self, ArchiveError> {
        if !dir.is_dir() {
            fs::create_dir(dir).map_err(failed(dir))?;
        }
        let lock = File::open(dir).map_err(failed(dir))?;
        // Some network file systems cannot lock a folder, so only a conflict counts.
        if crate::lock::exclusive(&lock) == Err(rustix::io::Errno::WOULDBLOCK) {
            return Err(failed(dir)(io::Error::other("another process is writing this archive")));
        }
        // The folder's own name may be new, so the first sync covers its parent too.
        Ok(Self { dir: dir.to_owned(), unsynced: [dir.join("..")].into(), _lock: Some(lock) })
    }

    /// Returns whether the folder's first checkpoint is still to come. Until then, its tiles alone
    /// would look like those of a log that has lost its checkpoint. Not a stable interface.
    #[doc(hidden)]
    #[must_use]
    pub fn is_unfinished(&self) -> bool {
        self.dir.join(UNFINISHED).exists() && !self.dir.join(CHECKPOINT).exists()
    }

    /// Marks a folder that has nothing yet as unfinished, until [`Self::publish`]. Not a stable
    /// interface.
    ///
    /// # Errors
    /// [`ArchiveError::Io`].
    #[doc(hidden)]
    pub fn begin(&mut self) -> Result<(), ArchiveError> {
        if [CHECKPOINT, "tile"].iter().any(|name| self.dir.join(name).exists()) {
            return Ok(());
        }
        self.write(UNFINISHED, &[])?;
        self.sync()
    }

    /// Returns the head in the folder's checkpoint, if there is one.
    ///
    /// # Errors
    /// [`ArchiveError::Invalid`] unless this key has signed it.
    pub fn head(&self, key: &VerifierKey) -> Result<Option<TreeHead>, ArchiveError> {
        let Some(bytes) = self.read(CHECKPOINT)? else { return Ok(None) };
        let text =
            str::from_utf8(&bytes).map_err(|_| self.invalid(CHECKPOINT, "it is not UTF-8"))?;
        let checkpoint = Note::parse(text).and_then(|note| LogCheckpoint::open(&note, key));
        checkpoint.map(|checkpoint| Some(checkpoint.head)).map_err(|e| self.invalid(CHECKPOINT, e))
    }

    /// Verifies every entry and every tile against the checkpoint, and returns its head.
    ///
    /// # Errors
    /// [`ArchiveError`] names the first bad file.
    pub fn verify(&self, key: &VerifierKey) -> Result<TreeHead, ArchiveError> {
        let head = self.head(key)?.ok_or_else(|| self.invalid(CHECKPOINT, MISSING))?;
        // For each level, the roots of its tiles. Those of full tiles are the next level's hashes.
        let mut roots: [Vec<TreeHash>; 8] = Default::default();
        // Tiles come level by level, so the roots below a tile are known when it is reached.
        for tile in Tile::added(0, head.size) {
            let level = usize::from(tile.level);
            let (hashes, source) = match level.checked_sub(1) {
                None => (self.hash_bundle(&tile)?, tile.entries_path()),
                Some(below) => {
                    let hashes = &roots[below][(tile.index * TILE_WIDTH) as usize..];
                    (hashes[..tile.width.into()].to_vec(), "the tiles below it".to_owned())
                }
            };
            let (stored, bytes) = self.require(&tile, Tile::path)?;
            let is_whole = bytes.len() == usize::from(stored.width) * size_of::<TreeHash>();
            // A full tile may stand in for a partial one, so only its beginning is compared.
            if !is_whole || !bytes.starts_with(hashes.as_flattened()) {
                return Err(self.invalid(&stored.path(), format!("it does not match {source}")));
            }
            roots[level].push(tree_root(&hashes));
        }
        // So far the files only agree with one another. This ties them to the signature.
        if tree_root(&roots[0]) != head.root {
            return Err(self.invalid(CHECKPOINT, "the entries are not those that it covers"));
        }
        Ok(head)
    }

    /// Returns the entries of a full tile, unverified. Not a stable interface.
    ///
    /// # Errors
    /// [`ArchiveError`] if the bundle cannot be read, or is not whole.
    #[doc(hidden)]
    pub fn bundle(&self, index: u64) -> Result<Vec<Vec<u8>>, ArchiveError> {
        let name = Tile { level: 0, index, width: TILE_WIDTH as u16 }.entries_path();
        let bundle = self.read(&name)?.ok_or_else(|| self.invalid(&name, MISSING))?;
        match split_bundle(&bundle).filter(|entries| entries.len() as u64 == TILE_WIDTH) {
            Some(entries) => Ok(entries.into_iter().map(<[u8]>::to_vec).collect()),
            None => Err(self.invalid(&name, format!("it must have {TILE_WIDTH} whole entries"))),
        }
    }

    /// Returns the text of the checkpoint, unverified. Not a stable interface.
    ///
    /// # Errors
    /// [`ArchiveError`] if there is none.
    #[doc(hidden)]
    pub fn checkpoint(&self) -> Result<String, ArchiveError> {
        let bytes = self.read(CHECKPOINT)?.ok_or_else(|| self.invalid(CHECKPOINT, MISSING))?;
        String::from_utf8(bytes).map_err(|_| self.invalid(CHECKPOINT, "it is not UTF-8"))
    }

    /// Returns the hashes of a tile, unverified. Not a stable interface.
    ///
    /// # Errors
    /// [`ArchiveError`] if the tile cannot be read, or is too short.
    #[doc(hidden)]
    pub fn hashes(&self, tile: &Tile) -> Result<Vec<TreeHash>, ArchiveError> {
        let (stored, bytes) = self.require(tile, Tile::path)?;
        let (hashes, _): (&[TreeHash], _) = bytes.as_chunks();
        let hashes = hashes.get(..usize::from(tile.width)).map(<[TreeHash]>::to_vec);
        hashes.ok_or_else(|| self.invalid(&stored.path(), "it is too short"))
    }

    fn hash_bundle(&self, tile: &Tile) -> Result<Vec<TreeHash>, ArchiveError> {
        Ok(self.entries(tile)?.iter().map(|entry| leaf_hash(entry)).collect())
    }

    /// Returns the entries of a tile of level 0, unverified. Not a stable interface.
    ///
    /// # Errors
    /// [`ArchiveError`] if the bundle cannot be read, or is not whole.
    #[doc(hidden)]
    pub fn entries(&self, tile: &Tile) -> Result<Vec<Vec<u8>>, ArchiveError> {
        let (stored, bundle) = self.require(tile, Tile::entries_path)?;
        let (name, width) = (stored.entries_path(), usize::from(stored.width));
        match split_bundle(&bundle).filter(|entries| entries.len() == width) {
            Some(entries) => {
                // The stored bundle can be wider than the tile that was asked for.
                Ok(entries.into_iter().take(tile.width.into()).map(<[u8]>::to_vec).collect())
            }
            None => Err(self.invalid(&name, format!("it must have {width} whole entries"))),
        }
    }

    /// Writes the bundle of a tile of level 0, unless the folder has it intact.
    ///
    /// # Errors
    /// [`ArchiveError::Io`]; [`ArchiveError::Invalid`] for an entry that no bundle can hold.
    pub fn put_entries(&mut self, tile: &Tile, entries: &[Vec<u8>]) -> Result<(), ArchiveError> {
        let name = tile.entries_path();
        let too_long =
            || self.invalid(&name, "an entry in a bundle must have at most 65,535 bytes");
        let bundle = join_bundle(entries).ok_or_else(too_long)?;
        self.write(&name, &bundle)
    }

    /// Writes a tile, unless the folder has it intact.
    ///
    /// # Errors
    /// [`ArchiveError::Io`].
    pub fn put_hashes(&mut self, tile: &Tile, hashes: &[TreeHash]) -> Result<(), ArchiveError> {
        self.write(&tile.path(), hashes.as_flattened())
    }

    /// Makes the tiles durable, and then replaces the checkpoint of `old_size` entries.
    ///
    /// # Errors
    /// [`ArchiveError::Io`].
    pub fn publish(&mut self, checkpoint: &Note, old_size: u64) -> Result<(), ArchiveError> {
        self.sync()?;
        self.write(CHECKPOINT, checkpoint.to_string().as_bytes())?;
        // The new checkpoint must be durable before the tiles of the old one are removed.
        self.sync()?;
        // Beside a checkpoint the mark means nothing, and the next round removes it again.
        let _ = fs::remove_file(self.dir.join(UNFINISHED));
        let size = LogCheckpoint::parse(checkpoint.text()).map_or(0, |new| new.head.size);
        // Readers of older checkpoints fall back on the full tile, so its partial ones can go.
        for partial in Tile::partials(old_size) {
            let now = Tile::in_tree(partial.level, partial.index, size);
            let Some(full) = now.filter(|tile| u64::from(tile.width) == TILE_WIDTH) else {
                continue;
            };
            for name in
                (full.level == 0).then(|| full.entries_path()).into_iter().chain([full.path()])
            {
                // A folder that remains only takes room.
                let _ = fs::remove_dir_all(self.dir.join(name + ".p"));
            }
        }
        Ok(())
    }

    /// Makes the names of all written files durable.
    ///
    /// # Errors
    /// [`ArchiveError::Io`].
    pub fn sync(&mut self) -> Result<(), ArchiveError> {
        for dir in &self.unsynced {
            File::open(dir).and_then(|dir| dir.sync_all()).map_err(failed(dir))?;
        }
        self.unsynced.clear();
        Ok(())
    }

    fn write(&mut self, name: &str, bytes: &[u8]) -> Result<(), ArchiveError> {
        let path = self.dir.join(name);
        // Also for a file that is there: its writer may have died before it synced the folders.
        self.unsynced.extend(Path::new(name).ancestors().skip(1).map(|dir| self.dir.join(dir)));
        if self.read(name)?.is_some_and(|found| found == bytes) {
            return Ok(());
        }
        let temporary = self.dir.join(".incomplete");
        let replace = || {
            path.parent().map_or(Ok(()), fs::create_dir_all)?;
            // Others may write to the archive. A link of this name could lead into the node's store.
            let _ = fs::remove_file(&temporary);
            let mut file = File::create_new(&temporary)?;
            file.write_all(bytes)?;
            // Without this sync, a power cut could leave the name on an empty file.
            file.sync_data()?;
            fs::rename(&temporary, &path)
        };
        replace().map_err(failed(&path))
    }

    /// Reads a tile's file, or else that of the full tile: the archive may have grown since its
    /// checkpoint was read or copied.
    fn require(
        &self,
        tile: &Tile,
        path: fn(&Tile) -> String,
    ) -> Result<(Tile, Vec<u8>), ArchiveError> {
        for stored in [*tile, Tile { width: TILE_WIDTH as u16, ..*tile }] {
            if let Some(bytes) = self.read(&path(&stored))? {
                return Ok((stored, bytes));
            }
        }
        Err(self.invalid(&path(tile), MISSING))
    }

    fn read(&self, name: &str) -> Result<Option<Vec<u8>>, ArchiveError> {
        let path = self.dir.join(name);
        let mut bytes = Vec::new();
        // One byte too many fails every check, so a longer file need not be read.
        match open_regular(&path).and_then(|file| file.take(MAX_FILE + 1).read_to_end(&mut bytes)) {
            Ok(_) => Ok(Some(bytes)),
            Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
            Err(error) if error.kind() == io::ErrorKind::InvalidInput => {
                Err(self.invalid(name, error))
            }
            Err(error) => Err(ArchiveError::Io { path, error }),
        }
    }

    fn invalid(&self, name: &str, problem: impl ToString) -> ArchiveError {
        ArchiveError::Invalid { path: self.dir.join(name), problem: problem.to_string() }
    }
}

fn failed(path: &Path) -> impl FnOnce(io::Error) -> ArchiveError {
    move |error| ArchiveError::Io { path: path.to_owned(), error }
}

const CHECKPOINT: &str = "checkpoint";
const UNFINISHED: &str = ".unfinished";
const MISSING: &str = "the file is missing";

/// The bytes of a bundle of the longest entries.
const MAX_FILE: u64 = TILE_WIDTH * (2 + u16::MAX as u64);
