//! Finds the files below a path that a person has named.

use crate::stray;
use std::{
    fs, io,
    path::{Path, PathBuf},
};

/// The deepest folder that is searched. It also ends a loop of links.
const MAX_DEPTH: usize = 6;

/// A path that could not be listed or inspected.
pub type Unreadable = (PathBuf, io::Error);

/// Returns `path` if it is a file, and otherwise the files below it, sorted. Litter of file systems
/// is left out. An entry that cannot be read costs only itself.
#[must_use]
pub fn files(path: &Path) -> (Vec<PathBuf>, Vec<Unreadable>) {
    let (mut files, mut unreadable) = (Vec::new(), Vec::new());
    let mut open = vec![(path.to_owned(), 0)];
    while let Some((path, depth)) = open.pop() {
        let entries = fs::metadata(&path).and_then(|metadata| {
            if metadata.is_file() {
                files.push(path.clone());
            }
            if !metadata.is_dir() || depth > MAX_DEPTH {
                return Ok(Vec::new());
            }
            fs::read_dir(&path)?.map(|entry| Ok(entry?.path())).collect()
        });
        match entries {
            Ok(entries) => {
                let own = entries.into_iter().filter(|entry| !stray::is_litter(entry));
                open.extend(own.map(|entry| (entry, depth + 1)));
            }
            Err(error) => unreadable.push((path, error)),
        }
    }
    files.sort();
    (files, unreadable)
}
