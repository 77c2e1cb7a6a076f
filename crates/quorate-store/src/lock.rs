//! Locks on files, which keep two processes from changing one store or archive.

use rustix::{
    fs::{FlockOperation, flock},
    io::{Errno, Result},
};
use std::{fs::File, thread, time::Instant};

use crate::timing::{LOCK_POLL_INTERVAL, LOCK_TIMEOUT};

/// Locks a file against all others.
pub(crate) fn exclusive(file: &File) -> Result<()> {
    patiently(file, FlockOperation::NonBlockingLockExclusive)
}

/// Locks a file against writers.
pub(crate) fn shared(file: &File) -> Result<()> {
    patiently(file, FlockOperation::NonBlockingLockShared)
}

/// Fails with [`Errno::WOULDBLOCK`] if a conflicting lock outlasts [`LOCK_TIMEOUT`].
fn patiently(file: &File, operation: FlockOperation) -> Result<()> {
    let begun = Instant::now();
    loop {
        match flock(file, operation) {
            Err(Errno::WOULDBLOCK) if begun.elapsed() < LOCK_TIMEOUT => {
                thread::sleep(LOCK_POLL_INTERVAL);
            }
            outcome => return outcome,
        }
    }
}
