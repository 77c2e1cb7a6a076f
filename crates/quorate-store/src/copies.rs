//! Finds copies of the key file. A copy keeps the keys of erased epochs, and so undoes erasures.

use quorate_host::stray;
use std::{
    fs,
    path::{Path, PathBuf},
};

use crate::keyring::Keyring;

/// Names each entry in and beside a store that may contain its key file.
pub(crate) fn warn(dir: &Path) {
    for path in find(dir) {
        tracing::warn!(
            path = %path.display(),
            "this may hold a copy of the store's epoch keys, which keeps erased shares readable; \
             remove it"
        );
    }
}

pub(crate) fn find(dir: &Path) -> Vec<PathBuf> {
    let is_copy_of = |path: &Path, original: &Path| {
        stray::original(path).is_some_and(|name| original.ends_with(name))
    };
    let keys = Keyring::path(dir);
    let has_snapshots = |path: &Path| stray::is_snapshot_folder(path) && entries(path).count() > 0;
    let inside = entries(dir).filter(|path| is_copy_of(path, &keys) || has_snapshots(path));
    let beside = dir.parent().into_iter().flat_map(entries).filter(|path| is_copy_of(path, dir));
    inside.chain(beside).collect()
}

/// Lists a folder as far as it is readable, since a warning must not prevent a start.
fn entries(dir: &Path) -> impl Iterator<Item = PathBuf> + use<> {
    fs::read_dir(dir).into_iter().flatten().flatten().take(MAX_ENTRIES).map(|entry| entry.path())
}

/// The most entries of a folder that are looked at.
const MAX_ENTRIES: usize = 10_000;
