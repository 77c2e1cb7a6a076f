//! Keeps an operator from signing two recoveries as one roster version.

pub(crate) mod notes;

use super::{Folder, RecoveryError};
use crate::recovery::pledge::notes::{self as pledges, Note};
use quorate_types::Hash;
use std::path::{Path, PathBuf};

/// The fewest digits that name a recovery.
const MIN_DIGITS: usize = 12;

/// The place of the note about one roster version.
pub(super) struct Pledge {
    home: PathBuf,
    version: u32,
}

impl Pledge {
    pub(super) fn new(home: &Path, version: u32) -> Self {
        Self { home: home.into(), version }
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

    /// Notes a recovery and its roster durably.
    pub(super) fn write(
        &self,
        (recovery, roster): (Hash, Hash),
        folder: &Folder,
        is_complete: bool,
    ) -> Result<(), RecoveryError> {
        let (recovery, roster) = (recovery.to_string(), roster.to_string());
        // A copy of the folder may lack signatures that this operator has seen.
        let was_complete = self.read()?.is_some_and(|n| n.recovery == recovery && n.is_complete);
        let folder = std::path::absolute(folder.path()).unwrap_or_else(|_| folder.path().into());
        let folder = folder.display().to_string();
        let note = Note { recovery, roster, folder, is_complete: is_complete || was_complete };
        Ok(pledges::write(&self.home, self.version, &note)?)
    }

    fn read(&self) -> Result<Option<Note>, RecoveryError> {
        Ok(pledges::read(&self.home, self.version)?)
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
        pledge.write((FIRST, SECOND), &Folder::new(home.path().join("gone")), false).unwrap();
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
        pledge.write((FIRST, SECOND), &folder, true).unwrap();
        pledge.write((FIRST, SECOND), &folder, false).unwrap();
        let checked = pledge.check(SECOND, Some("abababababab"));
        assert!(matches!(checked, Err(RecoveryError::Pledged { is_complete: true, .. })));
    }
}
