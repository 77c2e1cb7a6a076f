//! Refuses a roster of a version that this operator has signed as a recovery's.

use super::RosterChangeError;
use crate::{
    draft::Admin,
    recovery::pledge::notes::{self as pledges, Note},
};
use quorate_types::{Format, Hash, Roster, roster::roster_hash};
use std::path::Path;

impl Admin<'_> {
    /// Refuses a roster that would fork the chain with a recovery that no party shows yet.
    pub(crate) fn refuse_pledged(&self, next: &Roster) -> Result<(), RosterChangeError> {
        let cluster = self.operator.cluster();
        let Some(home) = self.operator.client().inner().home() else { return Ok(()) };
        let hash = roster_hash(cluster.fingerprint(), &next.to_bytes());
        // Once the chain has that version, the note has done its work.
        let is_open = next.version > cluster.roster().version;
        let objection = objection(home.written_dir(), next.version, hash).filter(|_| is_open);
        objection.map_or(Ok(()), |text| Err(RosterChangeError::Invalid(text)))
    }
}

fn objection(home: &Path, version: u32, roster: Hash) -> Option<String> {
    let Note { recovery, folder, is_complete, .. } = match pledges::read(home, version) {
        Ok(note) => note.filter(|note| note.roster != roster.to_string())?,
        Err(error) => return Some(error.to_string()),
    };
    let note = pledges::path(home, version);
    let abandon = if is_complete {
        String::new()
    } else {
        let note = note.display();
        format!(
            "; or, if it never reached its quorum, destroy all copies of its folder and remove {note}"
        )
    };
    Some(format!(
        "this operator has signed recovery {recovery:.16} in {folder} as roster version {version}, and a \
         second roster of that version would fork the cluster. Finish it with `quorate recovery run`{abandon}"
    ))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn signed_recovery_blocks_other_rosters() {
        let (home, own, other) = (tempfile::tempdir().unwrap(), Hash([1; 32]), Hash([2; 32]));
        let (recovery, roster) = ("ab".repeat(32), own.to_string());
        let note = Note { recovery, roster, folder: "rec".into(), is_complete: false };
        pledges::write(home.path(), 2, &note).unwrap();
        assert!(objection(home.path(), 2, other).unwrap().contains("roster-2.json"));
        assert_eq!(objection(home.path(), 2, own), None);
        assert_eq!(objection(home.path(), 3, other), None);
    }
}
