//! A folder with the files of a backup, read and verified without a network.

use super::{BackupError, contents};
use crate::disk::{
    file,
    volumes::{DamagedFile, read_volumes},
};
use quorate_crypto::PublicKey;
use quorate_host::tree;
use quorate_recovery::{Manifest, Parcel, Remains, Survey, VersionId, names};
use quorate_types::{Cluster, Fingerprint, Hash, RosterChain, armor};
use std::{
    collections::{BTreeMap, BTreeSet},
    path::Path,
};

/// The file with the newest roster chain, from which new homes are made.
pub(super) const ROSTER: &str = "roster.json";

/// What the reader of a folder knows about its cluster.
#[derive(Clone, Copy, Debug)]
#[non_exhaustive]
pub enum Expected<'a> {
    /// Nothing. Anybody can make a cluster, so the reader must compare the fingerprint afterwards.
    Any,
    /// Its fingerprint.
    Fingerprint(&'a Fingerprint),
    /// A roster chain, which the folder may continue.
    Cluster(&'a Cluster),
}

/// The verified content of a backup folder.
#[derive(Debug)]
pub struct Folder {
    pub(super) survey: Survey,
    pub(super) damaged: Vec<DamagedFile>,
    /// For each generation, the versions that were dealt and whose records are not in the folder.
    pub(super) unrecorded: BTreeSet<(Hash, VersionId)>,
    pub(super) contents: Option<Manifest>,
    /// Whether the state has lost something since it was fetched.
    pub(super) is_incomplete: bool,
}

impl Folder {
    /// Reads and verifies all files below `dir`. A damaged one is no error: see [`Self::inspect`].
    ///
    /// # Errors
    /// [`BackupError::Io`], [`BackupError::NoBackup`], [`BackupError::OtherCluster`],
    /// [`BackupError::SeveralClusters`].
    pub fn open(dir: &Path, expected: Expected<'_>) -> Result<Self, BackupError> {
        let mut remains = Remains::default();
        let mut damaged = read_volumes(dir, &mut remains).map_err(BackupError::at(dir))?;
        stored_chain(dir).iter().for_each(|chain| remains.add(chain));
        let empty = BackupError::NoBackup(dir.to_owned(), damaged.len());
        let Some(cluster) = choose(&remains, expected)? else { return Err(empty) };
        let survey = Survey::new(cluster, &remains, &[]);
        if survey.papers().generations().is_empty() {
            return Err(empty);
        }
        let stored = stored_chain(dir).and_then(|chain| Cluster::from_genesis(&chain.0).ok());
        let is_usable =
            stored.is_some_and(|stored| stored.fingerprint() == survey.cluster().fingerprint());
        if !is_usable && dir.join(names::STATE).is_dir() {
            let reason = "it is missing or no roster of this cluster (`quorate backup fetch` writes it \
                          again, and --roster also takes the folder)";
            damaged.push(DamagedFile { path: dir.join(ROSTER), reason: reason.into() });
        }
        let missed_by = contents::missed_by(survey.cluster(), &remains);
        damaged.extend(missed_by.iter().map(|operator| DamagedFile {
            path: dir.join(contents::FILE),
            reason: format!(
                "the folder state lacks a part of what {operator} has fetched (add the files of \
                 another copy, or remove this file to go on without that part)"
            ),
        }));
        Ok(Self {
            unrecorded: unrecorded(&survey, &remains),
            contents: contents::list(survey.cluster(), &tree::files(dir).0),
            is_incomplete: missed_by.is_some(),
            survey,
            damaged,
        })
    }

    /// Returns the code of the rosters, orders and restrictions in the folder, which a recovery's plan
    /// shows again; `None` if no file has the name of a backup's state.
    #[must_use]
    pub fn code(&self) -> Option<String> {
        self.contents.as_ref().map(contents::code)
    }

    /// Returns everything that the files prove.
    #[must_use]
    pub fn survey(&self) -> &Survey {
        &self.survey
    }

    /// Returns the newest roster chain.
    #[must_use]
    pub fn cluster(&self) -> &Cluster {
        self.survey.cluster()
    }
}

/// Reads a folder's roster file. Its volumes have the chain too, so a damaged one costs no key.
pub(super) fn stored_chain(dir: &Path) -> Option<RosterChain> {
    RosterChain::from_text(&file::read_text(&dir.join(ROSTER), armor::MAX_TEXT as u64).ok()?).ok()
}

/// Returns the longest chain of the expected cluster; `None` if the files have no chain at all.
fn choose(remains: &Remains, expected: Expected<'_>) -> Result<Option<Cluster>, BackupError> {
    let chains = remains.chains();
    let found: BTreeSet<Fingerprint> = chains.iter().map(|chain| *chain.fingerprint()).collect();
    let found: Vec<Fingerprint> = found.into_iter().collect();
    let wanted = match (expected, &found[..]) {
        (_, []) => return Ok(None),
        (Expected::Any, [only]) => *only,
        (Expected::Any, _) => return Err(BackupError::SeveralClusters(found)),
        (Expected::Fingerprint(wanted), _) => *wanted,
        (Expected::Cluster(known), _) => *known.fingerprint(),
    };
    let longest = chains.into_iter().find(|chain| *chain.fingerprint() == wanted);
    let longest = longest.ok_or(BackupError::OtherCluster(found))?;
    Ok(Some(match expected {
        // A home may know a seal whose parts the folder lacks, so the folder's own chain is used
        // wherever the two agree.
        Expected::Cluster(known) if known.extended(longest.chain()).is_err() => {
            remains.newest_chain(known)
        }
        _ => longest,
    }))
}

/// Finds the versions that a survey cannot see, because their records are lost.
fn unrecorded(survey: &Survey, remains: &Remains) -> BTreeSet<(Hash, VersionId)> {
    let mut dealers: BTreeMap<(Hash, VersionId), BTreeSet<PublicKey>> = BTreeMap::new();
    let is_ours = |parcel: &Parcel| survey.cluster().entry_of(parcel.author()).is_some();
    for parcel in remains.all().filter(is_ours) {
        for piece in &parcel.body().pieces {
            let id = (piece.share.key.clone(), piece.share.version);
            if !survey.versions().contains_key(&id) {
                let occasion = parcel.body().header.occasion;
                dealers.entry((occasion, id)).or_default().insert(*parcel.author());
            }
        }
    }
    // One lying node could invent a version, and make every backup look incomplete.
    dealers.into_iter().filter(|(_, dealers)| dealers.len() > 1).map(|(id, _)| id).collect()
}
