//! Reads a large file from end to end, so that other readers find it in the page cache.
//!
//! A start visits sled's pages in key order, which jumps through the file. After a reboot each jump
//! would wait for the disk, which delivers the whole file sooner in sequence.

use std::{
    fs::File,
    io::Read,
    path::Path,
    sync::{Arc, Weak},
    thread,
};

/// A background read, which ends with the file or soon after this is dropped.
pub(crate) struct ReadAhead {
    _wanted: Arc<()>,
}

impl ReadAhead {
    /// Starts to read a file, unless it is small. Errors are left to the real reader to report.
    pub(crate) fn start(path: &Path) -> Option<Self> {
        let file = File::open(path).ok()?;
        if file.metadata().ok()?.len() < MIN_BYTES {
            return None;
        }
        let wanted = Arc::new(());
        let watched = Arc::downgrade(&wanted);
        thread::Builder::new().spawn(move || read_while_wanted(file, &watched)).ok()?;
        Some(Self { _wanted: wanted })
    }
}

fn read_while_wanted(mut file: impl Read, wanted: &Weak<()>) {
    // The file has only public and sealed bytes, so the buffer needs no wiping.
    let mut buffer = vec![0; CHUNK_BYTES];
    while wanted.strong_count() > 0 && file.read(&mut buffer).is_ok_and(|read| read > 0) {}
}

/// The size of a store with a few thousand keys. A smaller one opens quickly in any order.
const MIN_BYTES: u64 = 64 << 20;
/// Large enough that system calls cost little, and small enough for the processor's cache.
const CHUNK_BYTES: usize = 256 << 10;

#[cfg(test)]
mod tests {
    use super::*;
    use std::io::repeat;

    #[test]
    fn reading_ends_with_the_file_or_the_need() {
        let length = 3 * CHUNK_BYTES as u64 + 1;
        let mut file = repeat(0).take(length);
        read_while_wanted(&mut file, &Weak::new());
        assert_eq!(file.limit(), length);
        let wanted = Arc::new(());
        read_while_wanted(&mut file, &Arc::downgrade(&wanted));
        assert_eq!(file.limit(), 0);
    }
}
