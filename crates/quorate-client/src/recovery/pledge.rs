//! An operator's note of the recovery that it has signed as a roster version. Two signed rosters of
//! one version would fork the cluster, and no node is there to refuse the second.

use super::{Folder, RecoveryError};
use crate::disk::file;
use quorate_types::Hash;
use serde::{Deserialize, Serialize};
use std::{
    io,
    path::{Path, PathBuf},
};

/// The fewest digits that name a recovery.
const MIN_DIGITS: usize = 12;
const MAX_NOTE: u64 = 64 * 1024;

#[derive(Serialize, Deserialize)]
struct Note {
    recovery: String,
    folder: String,
    is_complete: bool,
}

/// The place of the note about one roster version.
pub(super) struct Pledge {
    dir: PathBuf,
    version: u32,
}

impl Pledge {
    pub(super) fn new(home: &Path, version: u32) -> Self {
        Self { dir: home.join("recoveries"), version }
    }

    /// Refuses a recovery if another is noted, unless `abandon` names that and it has no quorum.
    pub(super) fn check(&self, recovery: Hash, abandon: Option<&str>) -> Result<(), RecoveryError> {
        let other = self.read()?.filter(|note| note.recovery != recovery.to_string());
        let Some(note) = other else { return Ok(()) };
        let folder = Folder::new(&note.folder);
        let signed = || folder.signed_part().map(|signed| signed.decree().hash().to_string());
        let is_complete = note.is_complete || signed().as_ref() == Some(&note.recovery);
        let names = |digits: &str| {
            digits.len() >= MIN_DIGITS && note.recovery.starts_with(&digits.to_ascii_lowercase())
        };
        if !is_complete && abandon.is_some_and(names) {
            return Ok(());
        }
        let Note { recovery, folder, .. } = note;
        let (version, folder) = (self.version, folder.into());
        Err(RecoveryError::Pledged { version, recovery, folder, is_complete })
    }

    /// Notes a recovery durably.
    pub(super) fn write(
        &self,
        recovery: Hash,
        folder: &Folder,
        is_complete: bool,
    ) -> Result<(), RecoveryError> {
        let recovery = recovery.to_string();
        // A copy of the folder may lack signatures that this operator has seen.
        let was_complete = self.read()?.is_some_and(|n| n.recovery == recovery && n.is_complete);
        let folder = std::path::absolute(folder.path()).unwrap_or_else(|_| folder.path().into());
        let folder = folder.display().to_string();
        let note = Note { recovery, folder, is_complete: is_complete || was_complete };
        let text = serde_json::to_string(&note).expect("strings and a flag are JSON");
        file::private_dir(&self.dir)?;
        Ok(file::replace(&self.path(), text.as_bytes(), 0o644)?)
    }

    fn read(&self) -> Result<Option<Note>, RecoveryError> {
        let Some(text) = file::read(&self.path(), MAX_NOTE)? else { return Ok(None) };
        serde_json::from_str(&text).map(Some).map_err(|_| {
            let text = "this note of a signed recovery is damaged; ask the other operators which one \
                        was signed, give its folder as a source, or else remove the note";
            RecoveryError::io(self.path(), io::Error::other(text))
        })
    }

    fn path(&self) -> PathBuf {
        self.dir.join(format!("roster-{}.json", self.version))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const FIRST: Hash = Hash([0xab; 32]);
    const SECOND: Hash = Hash([2; 32]);

    #[test]
    fn second_roster_of_a_version_needs_abandon() {
        let home = tempfile::tempdir().unwrap();
        let pledge = Pledge::new(home.path(), 2);
        pledge.write(FIRST, &Folder::new(home.path().join("gone")), false).unwrap();
        pledge.check(FIRST, None).unwrap();
        for abandon in [None, Some("abab"), Some("020202020202")] {
            assert!(matches!(pledge.check(SECOND, abandon), Err(RecoveryError::Pledged { .. })));
        }
        pledge.check(SECOND, Some("ABABABABABAB")).unwrap();
        Pledge::new(home.path(), 3).check(SECOND, None).unwrap();
    }

    #[test]
    fn recovery_with_its_quorum_cannot_be_abandoned() {
        let home = tempfile::tempdir().unwrap();
        let (pledge, folder) = (Pledge::new(home.path(), 2), Folder::new(home.path().join("gone")));
        pledge.write(FIRST, &folder, true).unwrap();
        pledge.write(FIRST, &folder, false).unwrap();
        let checked = pledge.check(SECOND, Some("abababababab"));
        assert!(matches!(checked, Err(RecoveryError::Pledged { is_complete: true, .. })));
    }
}
