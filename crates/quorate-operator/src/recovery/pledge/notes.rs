//! An operator's notes of the recoveries that it has signed, by roster version. Two signed rosters of
//! one version would fork the cluster, and no node is there to refuse the second.

use quorate_sdk::{FileError, file};
use serde::{Deserialize, Serialize};
use std::{
    io,
    path::{Path, PathBuf},
};

const FOLDER: &str = "recoveries";
const MAX_NOTE: u64 = 64 * 1024;

/// The note of one recovery. Hashes are in hexadecimal.
#[derive(Serialize, Deserialize)]
pub(crate) struct Note {
    pub(crate) recovery: String,
    pub(crate) roster: String,
    /// The folder in which it was signed.
    pub(crate) folder: String,
    /// Whether it is known to have its quorum.
    pub(crate) is_complete: bool,
}

pub(crate) fn read(home: &Path, version: u32) -> Result<Option<Note>, FileError> {
    let path = path(home, version);
    let Some(text) = file::read(&path, MAX_NOTE)? else { return Ok(None) };
    serde_json::from_str(&text).map(Some).map_err(|_| {
        let text = "this note of a signed recovery is damaged; ask the other operators which one \
                    was signed, give its folder as a source, or else remove the note";
        FileError::Io { path, error: io::Error::other(text) }
    })
}

/// Stores a note durably.
pub(crate) fn write(home: &Path, version: u32, note: &Note) -> Result<(), FileError> {
    let text = serde_json::to_string(note).expect("strings and a flag are JSON");
    file::private_dir(&home.join(FOLDER))?;
    file::replace(&path(home, version), text.as_bytes(), 0o644)
}

pub(crate) fn path(home: &Path, version: u32) -> PathBuf {
    home.join(FOLDER).join(format!("roster-{version}.json"))
}
