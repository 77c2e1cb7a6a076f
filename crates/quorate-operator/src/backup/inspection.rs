//! What a backup folder would restore, and what it lacks.

use super::Folder;
use crate::backup::volumes::DamagedFile;
use quorate_recovery::{GenerationAccount, VersionId, names};
use quorate_types::Millis;
use std::{
    collections::BTreeMap,
    path::{Path, PathBuf},
};

/// The state of a backup folder, as far as it shows without a seed.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct Inspection {
    /// The generations, oldest first.
    pub generations: Vec<GenerationContents>,
    /// The files that are not intact.
    pub damaged: Vec<Damaged>,
}

/// What a folder has for one generation.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct GenerationContents {
    /// The custodians, and their notes in the folder.
    pub account: GenerationAccount,
    /// The time of the newest dealing, by its node's clock.
    pub dealt_at: Option<Millis>,
    /// The number of versions that have enough dealers, by their number of dealers and the number needed.
    pub whole: BTreeMap<(usize, usize), usize>,
    /// The living versions that were dealt, or that the newest order covers, and that lack dealers.
    pub short: Vec<ShortVersion>,
}

/// A key version that a generation cannot restore.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct ShortVersion {
    /// The key and its version.
    pub id: VersionId,
    /// The number of nodes whose dealings are in the folder; for a hybrid version, that agree.
    pub dealers: usize,
    /// The number that a restore needs; `None` if the folder lacks the version's record.
    pub needed: Option<usize>,
}

/// A file that could be read only in part, or not at all.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Damaged {
    /// The file.
    pub path: PathBuf,
    /// What is wrong with it.
    pub reason: String,
    /// Whether a restore may lack something that it had.
    pub is_loss: bool,
}

impl Inspection {
    /// Returns the versions that the newest generation cannot restore.
    #[must_use]
    pub fn short(&self) -> &[ShortVersion] {
        self.generations.last().map_or(&[], |newest| &newest.short)
    }

    /// Returns whether the newest generation restores everything that the folder knows of.
    #[must_use]
    pub fn is_whole(&self) -> bool {
        self.short().is_empty() && !self.damaged.iter().any(|file| file.is_loss)
    }
}

impl GenerationContents {
    /// Returns the number of versions that have enough dealers.
    #[must_use]
    pub fn versions(&self) -> usize {
        self.whole.values().sum()
    }
}

impl Folder {
    /// Counts what each generation has. A key whose deletion was due before `now` is not missed.
    #[must_use]
    pub fn inspect(&self, now: Millis) -> Inspection {
        let accounts = self.summary.papers.generations().into_iter();
        let generations: Vec<_> = accounts.map(|account| self.contents(account, now)).collect();
        let judge = |file: &DamagedFile| Damaged {
            path: file.path.clone(),
            reason: file.reason.clone(),
            is_loss: self.is_loss(&file.path, &generations),
        };
        Inspection { damaged: self.damaged.iter().map(judge).collect(), generations }
    }

    pub(super) fn contents(&self, account: &GenerationAccount, now: Millis) -> GenerationContents {
        let hash = account.generation.hash();
        let order = self.summary.papers.newest_backup().and_then(|newest| newest.backup());
        let order = order.filter(|order| order.generation.as_ref() == Some(&account.generation));
        let (mut whole, mut short) = (BTreeMap::new(), Vec::new());
        let backed_up = self.summary.backed_up(&hash);
        for (id, version) in &self.summary.versions {
            let is_covered = order.is_some_and(|order| order.coverage.includes(&id.0));
            let undealt = (0, version.needed);
            match backed_up(version).or(is_covered.then_some(undealt)) {
                Some((dealers, t)) if dealers >= t => *whole.entry((dealers, t)).or_default() += 1,
                Some((dealers, t)) if self.summary.is_living(id, now) => {
                    short.push(ShortVersion { id: id.clone(), dealers, needed: Some(t) });
                }
                _ => {}
            }
        }
        let unrecorded =
            self.summary.unrecorded.iter().filter(|(generation, _)| *generation == hash);
        let unrecorded = unrecorded.filter(|(_, id)| self.summary.is_living(id, now));
        short.extend(unrecorded.map(|(_, id)| ShortVersion::absent(id.clone())));
        let dealt_at = self.summary.dealt_at.get(&hash).copied();
        GenerationContents { account: account.clone(), dealt_at, whole, short }
    }

    fn is_loss(&self, path: &Path, generations: &[GenerationContents]) -> bool {
        if path.ends_with(super::folder::ROSTER) {
            return false;
        }
        if path.ends_with(super::contents::FILE) {
            return self.is_incomplete;
        }
        // Nothing shows which orders a file of the state had, so only its twin can vouch for it.
        if let Some(twin) = twin(path) {
            return !twin.is_file() || self.damaged.iter().any(|file| file.path == twin);
        }
        let is_in = |contents: &&GenerationContents| {
            let name = format!("generation-{}", contents.account.generation.number());
            path.parent().and_then(Path::file_name).is_some_and(|f| f.eq_ignore_ascii_case(name))
        };
        let own = generations.iter().find(is_in).or(generations.last());
        own.is_some_and(|own| !own.short.is_empty() && !own.account.has_ended())
    }
}

impl ShortVersion {
    /// Describes a version whose record is not in the folder.
    pub(super) fn absent(id: VersionId) -> Self {
        Self { id, dealers: 0, needed: None }
    }
}

/// Returns the other copy of a file of the state.
pub(super) fn twin(path: &Path) -> Option<PathBuf> {
    let name = path.file_name()?.to_str()?;
    // Some media turn names into capitals.
    let in_capitals = || Some(names::twin(&name.to_ascii_lowercase())?.to_ascii_uppercase());
    Some(path.with_file_name(names::twin(name).or_else(in_capitals)?))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_files_of_the_state_have_twins() {
        assert_eq!(twin("d/state/0f.a.qvol".as_ref()), Some("d/state/0f.b.qvol".into()));
        assert_eq!(twin("d/state/0f.b.qvol".as_ref()), Some("d/state/0f.a.qvol".into()));
        assert_eq!(twin("d/STATE/0F.A.QVOL".as_ref()), Some("d/STATE/0F.B.QVOL".into()));
        assert_eq!(twin("d/generation-1/0a.qvol".as_ref()), None);
    }
}
