//! Copies of pin files, which serve once a process has given up the right to read their folder.

use super::MAX_PIN;
use crate::disk::file::{self, FileError};
use quorate_types::KeyVersion;
use std::{
    collections::BTreeMap,
    io,
    path::{Path, PathBuf},
};

/// The folders that were listed completely. Only they can show that a pin does not exist.
#[derive(Debug, Default)]
pub(super) struct Copies(BTreeMap<PathBuf, Folder>);

#[derive(Debug, Default)]
struct Folder {
    /// `None` marks a file whose text is unknown.
    files: BTreeMap<String, Option<String>>,
    bytes: usize,
    has_warned: bool,
}

impl Copies {
    /// Copies a folder. If it cannot be listed, an earlier copy stays.
    pub(super) fn add_folder(&mut self, dir: &Path) {
        let Ok(names) = list(dir) else { return };
        self.0.insert(dir.to_owned(), Folder::default());
        for (at, name) in names.iter().enumerate() {
            let read = || file::read(&dir.join(name), MAX_PIN).ok().flatten();
            let text = (at < READ_AHEAD).then(read).flatten();
            self.note(dir, name, text.as_ref().map(|text| text.as_str()));
        }
    }

    /// Records that a file exists, with its text if that is known.
    pub(super) fn note(&mut self, dir: &Path, name: &str, text: Option<&str>) {
        let Some(folder) = self.0.get_mut(dir) else { return };
        let copy = folder.files.entry(name.to_owned()).or_default();
        folder.bytes -= copy.as_ref().map_or(0, String::len);
        *copy = text.filter(|text| folder.bytes + text.len() <= MAX_BYTES).map(str::to_owned);
        folder.bytes += copy.as_ref().map_or(0, String::len);
    }

    /// Answers a read that was denied, or returns its error if the copies cannot.
    pub(super) fn recall(
        &mut self,
        dir: &Path,
        name: &str,
        error: FileError,
    ) -> Result<Option<String>, FileError> {
        let Some(folder) = self.0.get_mut(dir).filter(|_| file::is_read_only(&error)) else {
            return Err(error);
        };
        if !std::mem::replace(&mut folder.has_warned, true) {
            tracing::warn!(target: "quorate_client::disk::pins::copies", "{error}: using the pins that this process could read earlier");
        }
        match folder.files.get(name) {
            Some(Some(text)) => Ok(Some(text.clone())),
            None if !dir.join(name).exists() => Ok(None),
            _ => Err(error),
        }
    }

    /// Returns a key's highest version in the folders that can no longer be listed.
    pub(super) fn newest(&self, key: &str) -> Option<KeyVersion> {
        let prefix = format!("{key}@");
        let is_denied = |error: io::Error| error.kind() == io::ErrorKind::PermissionDenied;
        let mut newest = None;
        for (_, folder) in self.0.iter().filter(|(dir, _)| dir.read_dir().is_err_and(is_denied)) {
            let later = folder.files.range(prefix.clone()..);
            let ends = later.map_while(|(name, _)| name.strip_prefix(prefix.as_str()));
            newest = ends.filter_map(|end| KeyVersion::new(end.parse().ok()?)).max().max(newest);
        }
        newest
    }
}

fn list(dir: &Path) -> io::Result<Vec<String>> {
    let entries = match dir.read_dir() {
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(Vec::new()),
        entries => entries?,
    };
    entries.map(|entry| Ok(entry?.file_name().to_string_lossy().into_owned())).collect()
}

/// The files of a folder that are copied before their first use, which bounds the time to open.
const READ_AHEAD: usize = 1024;
/// The most bytes that are kept of one folder's files.
const MAX_BYTES: usize = 64 * 1024 * 1024;
