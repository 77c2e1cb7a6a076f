//! A folder with the files of a backup, read and verified without a network.

use super::{
    BackupError, contents,
    frames::Frames,
    parts,
    summary::{Dealers, Summary},
};
use crate::backup::volumes::{DamagedFile, read_volumes};
use quorate_recovery::{Doubts, Manifest, Remains, Survey, names};
use quorate_sdk::file;
use quorate_types::{Cluster, Fingerprint, Millis, RosterChain, armor};
use std::{
    collections::BTreeSet,
    path::{Path, PathBuf},
    sync::OnceLock,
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

/// The bytes of frames that [`Folder::open_in_parts`] verifies together.
const PART_BYTES: usize = 8 << 20;

/// The verified content of a backup folder.
#[derive(Debug)]
pub struct Folder {
    dir: PathBuf,
    cluster: Cluster,
    survey: OnceLock<Survey>,
    pub(super) summary: Summary,
    pub(super) damaged: Vec<DamagedFile>,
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
        Self::verify(dir, expected, usize::MAX)
    }

    /// Like [`Self::open`], with only a few hundred keys in memory at a time. For a larger backup, the
    /// first call of [`Self::survey`] reads the files again, as they are then.
    ///
    /// # Errors
    /// As [`Self::open`].
    pub fn open_in_parts(dir: &Path, expected: Expected<'_>) -> Result<Self, BackupError> {
        Self::verify(dir, expected, PART_BYTES)
    }

    /// Like [`Self::open_in_parts`], with parts of this size. Not a stable interface.
    #[doc(hidden)]
    pub fn verify(
        dir: &Path,
        expected: Expected<'_>,
        part_bytes: usize,
    ) -> Result<Self, BackupError> {
        let (index, mut damaged) = Frames::scan(dir)?;
        let mut chains = index.load(index.all().iter().filter(|frame| frame.is::<RosterChain>()));
        stored_chain(dir).iter().for_each(|chain| chains.add(chain));
        let empty = BackupError::NoBackup(dir.to_owned(), damaged.len());
        let Some(cluster) = choose(&chains, expected)? else { return Err(empty) };
        let (survey, mut summary) = (OnceLock::new(), Summary::default());
        if index.all().iter().map(|frame| frame.length).sum::<usize>() > part_bytes {
            summary = parts::summarise(&index, &cluster, &chains, part_bytes);
        } else {
            let (mut remains, mut dealers) = (index.load(index.all()), Dealers::default());
            remains.append(chains);
            remains.all().for_each(|parcel| dealers.add(&cluster, &parcel, |_| true));
            summary
                .add(survey.get_or_init(|| Survey::new(cluster.clone(), &remains, &[])), dealers);
        }
        let (contents, missed_by) = contents::of_index(&cluster, &index, stored_chain(dir));
        damaged.extend(index.missing_twins());
        index.finish()?;
        if summary.papers.generations().is_empty() {
            return Err(empty);
        }
        let stored = stored_chain(dir).and_then(|chain| Cluster::from_genesis(&chain.0).ok());
        let is_usable = stored.is_some_and(|stored| stored.fingerprint() == cluster.fingerprint());
        if !is_usable && dir.join(names::STATE).is_dir() {
            let reason = "it is missing or no roster of this cluster (`quorate backup fetch` writes it \
                          again, and --roster also takes the folder)";
            damaged.push(DamagedFile { path: dir.join(ROSTER), reason: reason.into() });
        }
        damaged.extend(missed_by.iter().map(|operator| DamagedFile {
            path: dir.join(contents::FILE),
            reason: format!(
                "the folder state lacks a part of what {operator} has fetched (add the files of \
                 another copy, or remove this file to go on without that part)"
            ),
        }));
        let (dir, is_incomplete) = (dir.to_owned(), missed_by.is_some());
        Ok(Self { dir, cluster, survey, summary, damaged, contents, is_incomplete })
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
        self.survey.get_or_init(|| {
            let mut remains = Remains::default();
            // A survey shows what it lacks.
            drop(read_volumes(&self.dir, &mut remains));
            stored_chain(&self.dir).iter().for_each(|chain| remains.add(chain));
            Survey::new(self.cluster.clone(), &remains, &[])
        })
    }

    /// Returns the survey's doubts, except those about orders. Not a stable interface.
    #[doc(hidden)]
    #[must_use]
    pub fn doubts(&self) -> &Doubts {
        &self.summary.doubts
    }

    /// Returns the time of the newest order, which may be a backup order.
    #[must_use]
    pub fn newest_order(&self) -> Millis {
        let times = self.summary.papers.decrees().map(|order| order.decree().issued_at);
        times.fold(self.summary.state_at, Ord::max)
    }

    /// Returns the newest roster chain.
    #[must_use]
    pub fn cluster(&self) -> &Cluster {
        &self.cluster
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
