//! Protects a runtime from a program that closes descriptors which it has not opened, as daemons do.
//!
//! The program's next files get the lowest free numbers. So a runtime's poller gets high ones, where
//! a late use fails instead of reaching such a file, and two sentinels show the loss before any task
//! touches a socket. Known hole: a task that is running at that very moment is not stopped.

use std::{
    fs::File,
    io,
    ops::Range,
    os::{
        fd::{AsRawFd, OwnedFd, RawFd},
        unix::{fs::MetadataExt, net::UnixDatagram},
    },
};

/// The place of a runtime's descriptors. It must not be dropped once they may have been closed.
pub(crate) struct Descriptors {
    /// Lies among the numbers that connections get.
    low: Sentinel,
    /// Lies beside the poller.
    high: Sentinel,
    numbers: Range<RawFd>,
}

/// Sockets that occupy all free numbers below a place while its runtime is built.
pub(crate) struct Padding(Vec<File>);

impl Descriptors {
    /// Makes the next descriptors of this process come after `floor`, until the padding is dropped.
    pub(crate) fn reserve(floor: RawFd) -> io::Result<(Self, Padding)> {
        let mut padding = Vec::new();
        let mut first_from = |number: RawFd| loop {
            let socket = socket()?;
            if socket.as_raw_fd() >= number {
                return Sentinel::new(socket);
            }
            padding.push(socket);
        };
        let (low, high) = (first_from(AFTER_STDIO)?, first_from(floor)?);
        // Tokio panics if descriptors run out, so try them first.
        let trial = (0..PER_RUNTIME).map(|_| socket()).collect::<io::Result<Vec<_>>>()?;
        let start = high.socket.as_raw_fd();
        let numbers = start..trial.iter().map(AsRawFd::as_raw_fd).fold(start, RawFd::max) + 1;
        Ok((Self { low, high, numbers }, Padding(padding)))
    }

    pub(crate) fn are_open(&self) -> bool {
        self.low.is_open() && self.high.is_open()
    }

    /// Returns the first number after this place.
    pub(crate) fn end(&self) -> RawFd {
        self.numbers.end
    }

    /// Returns whether none of these numbers has gone to a file of the program.
    pub(crate) fn are_ours(&self, padding: &Padding) -> bool {
        let is_padded = |number| padding.0.iter().any(|socket| socket.as_raw_fd() == number);
        self.high.is_open() || self.numbers.clone().all(is_padded)
    }
}

/// A socket whose inode tells it from any later file with its number.
struct Sentinel {
    socket: File,
    inode: (u64, u64),
}

impl Sentinel {
    fn new(socket: File) -> io::Result<Self> {
        Ok(Self { inode: inode(&socket)?, socket })
    }

    fn is_open(&self) -> bool {
        inode(&self.socket).is_ok_and(|inode| inode == self.inode)
    }
}

/// Opens a socket that never becomes readable.
fn socket() -> io::Result<File> {
    Ok(OwnedFd::from(UnixDatagram::unbound()?).into())
}

fn inode(file: &File) -> io::Result<(u64, u64)> {
    file.metadata().map(|status| (status.dev(), status.ino()))
}

const AFTER_STDIO: RawFd = 3;
/// Tokio opens three descriptors for its poller and three for signals. One is spare.
const PER_RUNTIME: usize = 7;
