//! The freezes and rules of the cluster that a recovered node succeeds.
//!
//! They were confirmed by nodes that are gone, so operators must give them again. A node whose home has
//! this file serves nothing until a quorum states that they have.

use super::home::{self, HomeError};
use quorate_board::lasting::{self, Lasting};
use quorate_recovery::Remains;
use std::{fs, io, path::Path};

pub(super) const FILE: &str = "restrictions.qvol";
/// The largest file, in bytes: a full section of the largest postings.
const MAX_FILE: u64 = 1 << 30;

/// Stores the lasting postings of a plan if any restricts, and otherwise removes an earlier plan's.
pub(crate) fn write(home: &Path, postings: &[Lasting]) -> Result<(), HomeError> {
    let path = home.join(FILE);
    if lasting::any_restricts(postings) {
        let mut volume = Remains::default();
        postings.iter().for_each(|posting| volume.add(posting));
        return home::replace(&path, &volume.to_volume(), 0o644);
    }
    match fs::remove_file(&path) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(()),
        removed => removed.map_err(HomeError::io("remove", &path)),
    }
}

/// Returns whether the home has the file, or may have it.
pub(crate) fn exist(home: &Path) -> bool {
    home.join(FILE).try_exists().unwrap_or(true)
}

/// Adds the postings to an offer, since their recovery may never have been confirmed. Returns a
/// warning if some cannot be read.
pub(crate) fn offer(home: &Path, remains: &mut Remains) -> Option<String> {
    let path = Some(home.join(FILE)).filter(|_| exist(home))?;
    match home::read(&path, MAX_FILE) {
        Ok(bytes) => {
            remains.add_volume(&bytes).map(|damage| format!("{}: {damage}", path.display()))
        }
        Err(error) => Some(error.to_string()),
    }
}
