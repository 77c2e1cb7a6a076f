//! What a custodian does with a [`Seed`]. Nothing here needs a home or a network.
//!
//! | task | start at |
//! | --- | --- |
//! | make a seed and its card | [`generate`], [`Seed::card`], [`Seed::to_paper`] |
//! | check a backup | [`check`] |
//! | take part in a restore | [`Restore`] |
//! | give a seed up | [`destroy`] |

mod restore;

pub use restore::{Dealt, NewerGeneration, Restore};

use super::{BackupError, Folder, ShortVersion};
use quorate_crypto::PublicKey;
use quorate_recovery::{
    Check, Finding, Generation, GenerationAccount, Note, Seed, SignedNote, VersionId,
};
use quorate_types::{Millis, PartyName};

/// Draws a seed from the system's generator.
#[must_use]
pub fn generate() -> Seed {
    Seed::generate(&mut rand::rng())
}

/// Returns the 16 digits by which people compare a seed's page, its card and a backup order.
#[must_use]
pub fn short_key(key: &PublicKey) -> String {
    key.to_string().chars().take(16).collect()
}

/// What a custodian has found in a folder.
#[derive(Debug)]
#[non_exhaustive]
pub struct Checked {
    /// The custodian.
    pub name: PartyName,
    /// The result, with the note for the operators.
    pub check: Check,
    /// The living versions that the seed's generation lacks, whichever seed checks it.
    pub short: Vec<ShortVersion>,
    /// The number of the folder's newest generation, if that is not the seed's.
    pub newer: Option<u32>,
}

impl Checked {
    /// Returns whether this seed does its part for every version, and there is at least one.
    #[must_use]
    pub fn is_good(&self) -> bool {
        self.check.good > 0 && self.check.bad.is_empty() && self.short.is_empty()
    }
}

/// Opens every value that nodes have dealt to a seed, and compares it with its commitments.
///
/// # Errors
/// [`BackupError::OtherSeed`].
pub fn check(folder: &Folder, seed: &Seed, now: Millis) -> Result<Checked, BackupError> {
    let (account, name) = place(folder, seed)?;
    let check = folder.survey().check(seed, now).ok_or_else(|| other_seed(folder, seed))?;
    let numbers = folder.summary.papers.generations().into_iter().map(|a| a.generation.number());
    let newer = numbers.max().filter(|newest| *newest > account.generation.number());
    Ok(Checked { name, check, short: folder.contents(account, now).short, newer })
}

/// Whether a seed may be given up although no other backup is known to work.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum LastBackup {
    /// [`destroy`] refuses.
    Keep,
    /// It does not.
    DangerDestroy,
}

/// A custodian's statement that a seed is destroyed. The paper has yet to be.
#[derive(Debug)]
#[non_exhaustive]
pub struct Destruction {
    /// The custodian.
    pub name: PartyName,
    /// The number of the seed's generation.
    pub generation: u32,
    /// The note for the operators.
    pub note: SignedNote,
    /// The living versions that this generation restores, and no newer one that was checked.
    pub only_here: Vec<VersionId>,
}

/// Signs the note that a seed is destroyed.
///
/// # Errors
/// [`BackupError::OtherSeed`]; [`BackupError::LastBackup`] unless the folder has a newer generation
/// that `k` of its custodians have checked.
pub fn destroy(
    folder: &Folder,
    seed: &Seed,
    last_backup: LastBackup,
    now: Millis,
) -> Result<Destruction, BackupError> {
    let (account, name) = place(folder, seed)?;
    let (own, survey) = (&account.generation, folder.survey());
    let is_successor = |other: &&GenerationAccount| {
        other.generation.number() > own.number()
            && other.content_custodians().count() >= other.generation.threshold().as_usize()
    };
    let successors = survey.papers().generations().into_iter().filter(is_successor);
    let successors: Vec<_> = successors.map(|account| account.generation.hash()).collect();
    if successors.is_empty() && last_backup == LastBackup::Keep {
        return Err(BackupError::LastBackup(own.number()));
    }
    let generation = own.hash();
    let only_here = survey.versions().iter().filter(|(id, version)| {
        let restores = |hash: &_| version.backed_up(hash).is_some_and(|(dealers, t)| dealers >= t);
        version.may_return_from(&generation)
            && !successors.iter().any(restores)
            && folder.summary.is_living(id, now)
    });
    let only_here = only_here.map(|(id, _)| id.clone()).collect();
    let fingerprint = *folder.cluster().fingerprint();
    let note = Note { fingerprint, generation, at: now, finding: Finding::Destroyed };
    let note = SignedNote::sign(note, &seed.signing_key());
    Ok(Destruction { name, generation: own.number(), note, only_here })
}

/// Returns the newest generation that has a seed, and the custodian's name in it.
fn place<'a>(
    folder: &'a Folder,
    seed: &Seed,
) -> Result<(&'a GenerationAccount, PartyName), BackupError> {
    if !folder.survey().versions().keys().eq(folder.summary.versions.keys()) {
        return Err(BackupError::Invalid("the files have changed since they were opened".into()));
    }
    let key = seed.public();
    let mut accounts = folder.summary.papers.generations().into_iter().rev();
    let found = accounts.find_map(|account| Some((account, name_in(&account.generation, &key)?)));
    found.ok_or_else(|| other_seed(folder, seed))
}

fn name_in(generation: &Generation, key: &PublicKey) -> Option<PartyName> {
    let card = generation.custodians().iter().find(|card| card.author() == key)?;
    Some(card.body().name.clone())
}

fn other_seed(folder: &Folder, seed: &Seed) -> BackupError {
    let accounts = folder.summary.papers.generations().into_iter();
    BackupError::OtherSeed {
        key: short_key(&seed.public()),
        cluster: folder.cluster().roster().cluster.clone(),
        generations: accounts.map(|account| account.generation.number()).collect(),
    }
}
