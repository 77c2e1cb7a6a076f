//! The folder to which a client writes pins and newer rosters: the home, or a separate folder if
//! the home is read-only. Without either, or on a full disk, they stay in memory, and the next
//! process fetches them again.

use crate::disk::file::{self, FileError, is_full, is_read_only};
use quorate_types::Fingerprint;
use std::{
    env,
    path::{Path, PathBuf},
    sync::{
        Once,
        atomic::{AtomicBool, Ordering},
    },
};

/// The environment variable that names the state folder. Each cluster gets a subfolder in it.
pub const STATE_VARIABLE: &str = "QUORATE_STATE";

/// Returns whether a write has met a full disk, and this folder still has no room.
pub(crate) fn stays_full(dir: &Path) -> bool {
    if IS_FULL.load(Ordering::Relaxed) && file::probe(dir).is_ok() {
        IS_FULL.store(false, Ordering::Relaxed);
    }
    IS_FULL.load(Ordering::Relaxed)
}

/// Returns a cluster's subfolder of `root`, or else of the folder that the environment names.
pub(crate) fn folder(root: Option<&Path>, cluster: &Fingerprint) -> Option<PathBuf> {
    // An empty variable counts as unset, or pins would go to the working directory.
    let named = || env::var_os(STATE_VARIABLE).filter(|dir| !dir.is_empty()).map(PathBuf::from);
    let root = root.map(Path::to_owned).or_else(named)?;
    // Two clusters can have keys of the same name, whose pins must not mix.
    Some(root.join(&cluster.to_string()[..16]))
}

/// Returns whether a write succeeded. A read-only or full destination causes only a warning.
///
/// # Errors
/// Every other error of `written`.
pub(crate) fn unless_unwritable(written: Result<(), FileError>) -> Result<bool, FileError> {
    match written {
        Ok(()) => Ok(true),
        Err(error) if is_read_only(&error) => {
            WARNED.call_once(|| {
                tracing::warn!(
                    // Log filters select this warning by its target.
                    target: "quorate_client::state",
                    "{error}: pins and rosters are kept in memory; {STATE_VARIABLE} names a folder for them"
                );
            });
            Ok(false)
        }
        Err(error) if is_full(&error) => {
            if !IS_FULL.swap(true, Ordering::Relaxed) {
                tracing::warn!(
                    target: "quorate_client::state",
                    "{error}: pins and rosters are kept in memory while the disk is full"
                );
            }
            Ok(false)
        }
        Err(error) => Err(error),
    }
}

/// Limits the warning to one for each process, since every write would repeat it.
static WARNED: Once = Once::new();
/// Whether a write of this process has met a full disk, and no probe has found room since.
static IS_FULL: AtomicBool = AtomicBool::new(false);
