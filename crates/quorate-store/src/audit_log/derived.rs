//! The files in `audit-index/`, which only save work: two for each closed segment.
//!
//! No append waits for their flush, and a failure to write them poisons nothing. So they may be
//! missing or hold anything: readers check what they read, and rebuild a file from its segment.

use std::{
    fs::{self, File},
    io::{self, Write},
    os::unix::fs::{FileExt, OpenOptionsExt},
    path::{Path, PathBuf},
};

use crate::room::Room;

/// A derived file. It begins with a kind and a version.
pub(super) struct Derived {
    pub(super) path: PathBuf,
    header: &'static [u8],
}

impl Derived {
    /// The leaf hashes of the tiles that the segment from entry `first` completes.
    pub(super) fn hashes(log: &Path, first: u64) -> Self {
        Self::new(log, "hashes", first, b"QSLH\0\x01")
    }

    /// The time, key and position of each entry in the segment from entry `first`.
    pub(super) fn rows(log: &Path, first: u64) -> Self {
        Self::new(log, "rows", first, b"QSLR\0\x01")
    }

    fn new(log: &Path, name: &str, first: u64, header: &'static [u8]) -> Self {
        // A start refuses any file in the log's own directory that is no segment.
        Self { path: log.with_file_name("audit-index").join(format!("{name}-{first:020}")), header }
    }

    /// Reads bytes at an offset after the header; `None` if the file must be rebuilt.
    pub(super) fn read(&self, at: u64, len: usize) -> Option<Vec<u8>> {
        let file = File::open(&self.path).ok()?;
        let mut header = vec![0; self.header.len()];
        file.read_exact_at(&mut header, 0).ok()?;
        let mut bytes = vec![0; len];
        file.read_exact_at(&mut bytes, header.len() as u64 + at).ok()?;
        (header == self.header).then_some(bytes)
    }

    /// Writes the file if the disk has room to spare.
    pub(super) fn save(&self, room: &Room, body: &[u8]) {
        // An upgrade indexes a whole log at once, which must not stop ceremonies or requests.
        let space = room.space();
        if space.free.saturating_sub(body.len() as u64) < space.soft.saturating_add(space.hard) {
            return;
        }
        if let Err(error) = self.write(body) {
            tracing::warn!(path = %self.path.display(), %error, "an index file was not written");
        }
    }

    pub(super) fn write(&self, body: &[u8]) -> io::Result<File> {
        self.path.parent().map_or(Ok(()), fs::create_dir_all)?;
        // All writers of a file write the same bytes, so without truncation they disturb nobody.
        let mut options = File::options();
        let mut file =
            options.write(true).create(true).truncate(false).mode(0o600).open(&self.path)?;
        file.write_all(self.header)?;
        file.write_all(body)?;
        Ok(file)
    }

    pub(super) fn len(&self) -> u64 {
        fs::metadata(&self.path).map_or(0, |metadata| metadata.len())
    }

    /// Removes the file. One that remains only takes room.
    pub(super) fn remove(&self) {
        let _ = fs::remove_file(&self.path);
    }
}
