//! Free space on the disk. The store refuses writes early, because a failed write would poison it.

use rustix::fs::{FallocateFlags, fallocate, statvfs};
use std::{
    fs::{self, File},
    os::unix::fs::OpenOptionsExt,
    path::{Path, PathBuf},
};

use crate::Space;

/// The free space that a store requires.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Limits {
    /// Bytes that must stay free after every write.
    pub hard_bytes: u64,
    /// The percentage of the disk that must stay free, up to [`Limits::HARD_PERCENT_CAP`]. The cap
    /// keeps a large disk from counting as full too early.
    pub hard_percent: u8,
    /// Bytes reserved in a file, which is deleted on a full disk to allow a clean exit.
    pub reserve_bytes: u64,
}

impl Limits {
    /// The most bytes that `hard_percent` can require: 1 GiB.
    pub const HARD_PERCENT_CAP: u64 = 1 << 30;
}

impl Default for Limits {
    /// 64 MiB or 5 %, and a reserve of 16 MiB.
    fn default() -> Self {
        Self { hard_bytes: 64 << 20, hard_percent: 5, reserve_bytes: 16 << 20 }
    }
}

/// Watches the disk that holds a directory.
pub(crate) struct Room {
    dir: PathBuf,
    limits: Limits,
    #[cfg(test)]
    pub(crate) pretend: std::sync::atomic::AtomicU64,
}

impl Room {
    pub(crate) fn new(dir: &Path, limits: Limits) -> Self {
        Self {
            dir: dir.to_owned(),
            limits,
            #[cfg(test)]
            pretend: u64::MAX.into(),
        }
    }

    /// Returns the free bytes and the thresholds. A disk that cannot be queried counts as full.
    pub(crate) fn space(&self) -> Space {
        // `f_bavail` leaves out the blocks that only root may use.
        let (free, size) = statvfs(&self.dir)
            .map_or((0, 0), |s| (s.f_bavail * s.f_frsize, s.f_blocks * s.f_frsize));
        #[cfg(test)]
        let free = free.min(self.pretend.load(std::sync::atomic::Ordering::Relaxed));
        let share = size / 100 * u64::from(self.limits.hard_percent.min(100));
        let hard = self.limits.hard_bytes.max(share.min(Limits::HARD_PERCENT_CAP));
        // Ceremonies stop first, which leaves the remaining space to the audit entries of requests.
        Space { free, soft: hard.saturating_mul(2), hard }
    }

    /// Allocates the reserve if there is room. Best effort: some file systems cannot do it.
    pub(crate) fn set_aside(&self) {
        let wanted = self.limits.reserve_bytes;
        let space = self.space();
        let exists = fs::metadata(self.path()).is_ok_and(|m| m.len() == wanted);
        // The reserve itself must not push the disk below the limit for writes.
        if exists || wanted == 0 || space.free < space.hard + wanted {
            return;
        }
        let file =
            File::options().write(true).create(true).truncate(false).mode(0o600).open(self.path());
        // `set_len` would make a sparse file, which reserves no blocks.
        if let Ok(file) = file
            && fallocate(&file, FallocateFlags::empty(), 0, wanted).is_err()
        {
            // A failed allocation may still have taken some blocks.
            self.give_back();
        }
    }

    /// Frees the reserve on a full disk, so that sled can open or write the last manifest.
    pub(crate) fn give_back_if_full(&self) {
        if self.space().free < self.limits.reserve_bytes {
            self.give_back();
        }
    }

    fn give_back(&self) {
        if let Err(e) = fs::remove_file(self.path())
            && e.kind() != std::io::ErrorKind::NotFound
        {
            tracing::warn!(error = %e, "cannot give back the disk's reserve");
        }
    }

    fn path(&self) -> PathBuf {
        self.dir.join("reserve")
    }
}
