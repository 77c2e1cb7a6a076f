//! A custodian's part in a restore: it deals what the backup holds for it to the new nodes.

use super::{name_in, short_key};
use crate::backup::{
    BackupError,
    proposal::signers,
    volumes::{self, EXTENSION, read_volumes},
};
use quorate_board::lasting::Lasting;
use quorate_crypto::PublicKey;
use quorate_host::durable;
use quorate_recovery::{
    Consent, ConsentError, GenerationAccount, Paper, Papers, Parcel, PlanError, Remains, Seed,
    Survey, VerifiedDecree,
};
use quorate_types::{Hash, Millis, PartyName};
use std::{
    collections::BTreeSet,
    fmt,
    path::{Path, PathBuf},
};

/// The fewest digits of a consent. 48 bits are too many to search while a plan is being signed.
const LEAST_DIGITS: usize = 12;

/// The signed recovery in a folder, which waits for a custodian's consent.
#[derive(Debug)]
pub struct Restore {
    dir: PathBuf,
    files: Remains,
    consent: Consent,
    /// The lasting postings that the plan's signatures cover.
    postings: Vec<Lasting>,
    damaged: Vec<PathBuf>,
}

/// What a custodian has dealt.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Dealt {
    /// The custodian.
    pub name: PartyName,
    /// The number of the seed's generation.
    pub generation: u32,
    /// The generation that has replaced it.
    pub newer: Option<NewerGeneration>,
    /// The file for the operators. Only the new nodes can open it.
    pub file: PathBuf,
    /// The number of key versions in it.
    pub versions: usize,
    /// The nodes whose values for this custodian are wrong, and were left out.
    pub faulty: BTreeSet<PublicKey>,
}

/// A generation that is newer than a custodian's page, and has not ended.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct NewerGeneration {
    /// Its number.
    pub number: u32,
    /// The short key of its custodian with the same name.
    pub seed: Option<String>,
}

impl Restore {
    /// Reads a recovery's folder, and verifies the operators' signatures.
    ///
    /// # Errors
    /// [`BackupError::Io`], [`BackupError::NoRecovery`], [`BackupError::Untimely`],
    /// [`BackupError::Recovery`].
    pub fn read(dir: &Path, now: Millis) -> Result<Self, BackupError> {
        let mut files = Remains::default();
        let damaged = read_volumes(dir, &mut files).map_err(BackupError::at(dir))?;
        let damaged: Vec<PathBuf> = damaged.into_iter().map(|file| file.path).collect();
        let read = Consent::read(&files, now).and_then(|consent| {
            let postings = consent.sources(&files)?.all().collect();
            Ok((consent, postings))
        });
        match (read, damaged.first()) {
            (Ok((consent, postings)), _) => {
                Ok(Self { dir: dir.to_owned(), files, consent, postings, damaged })
            }
            (Err(error @ ConsentError::Plan(_)), Some(file)) => {
                Err(BackupError::Invalid(format!("{} is damaged, and {error}", file.display())))
            }
            (Err(ConsentError::Plan(PlanError::NoPlan)), None) => {
                Err(BackupError::NoRecovery(dir.to_owned()))
            }
            (Err(error @ ConsentError::Time(_)), _) => match Consent::stated_times(&files) {
                Some((issued_at, expires_at)) => {
                    Err(BackupError::Untimely { issued_at, expires_at, now })
                }
                None => Err(error.into()),
            },
            (Err(error), _) => Err(error.into()),
        }
    }

    /// Returns the cluster's name in its first roster, which the fingerprint fixes. Whoever has
    /// operators' keys could give a real cluster a drill's name in a later one.
    #[must_use]
    pub fn cluster_name(&self) -> &PartyName {
        let cluster = self.consent.cluster();
        &cluster.roster_at(1).map_or(cluster.roster(), |(first, _)| first).cluster
    }

    /// Returns what is at stake. [`Consent::check_follows`] compares it with a trusted roster.
    #[must_use]
    pub fn consent(&self) -> &Consent {
        &self.consent
    }

    /// Returns the operators who have signed.
    #[must_use]
    pub fn signers(&self) -> Vec<PartyName> {
        signers(self.consent.decree().signed(), self.consent.cluster())
    }

    /// Returns the files that could not be read in full.
    #[must_use]
    pub fn damaged(&self) -> &[PathBuf] {
        &self.damaged
    }

    /// Returns the 16 digits that name the recovery.
    #[must_use]
    pub fn digits(&self) -> String {
        self.consent.decree().hash().to_string().chars().take(16).collect()
    }

    /// Checks that the digits which a custodian has heard from an operator name this recovery.
    ///
    /// # Errors
    /// [`BackupError::Invalid`] for fewer than 12; [`BackupError::OtherRecovery`].
    pub fn check_digits(&self, digits: &str) -> Result<(), BackupError> {
        check_digits(&self.consent.decree().hash(), digits)
    }

    /// Deals to the new nodes of the recovery that `digits` name, and writes `NAME.dealt.qvol` into
    /// the folder. Repeating the call is harmless.
    ///
    /// # Errors
    /// Those of [`Self::check_digits`]; [`BackupError::OtherSeed`], [`BackupError::Recovery`],
    /// [`BackupError::EndedSeed`], [`BackupError::Io`].
    pub fn deal(&self, seed: &Seed, digits: &str, now: Millis) -> Result<Dealt, BackupError> {
        self.check_digits(digits)?;
        let cluster = self.consent.cluster();
        quorate_board::owner::check_recovery(
            cluster,
            cluster.roster(),
            self.postings.iter().cloned(),
        )
        .map_err(|error| BackupError::Invalid(error.to_string()))?;
        let key = seed.public();
        let papers = self.papers();
        let (account, name) = self.place(&papers, &key)?;
        let generation = account.generation.number();
        let newer = NewerGeneration::find(&papers, generation, &name);
        if account.has_ended() && self.has_other_sources() {
            return Err(BackupError::EndedSeed(generation, newer));
        }
        let (parcels, faulty) =
            self.consent.deal_backup(seed, &self.files, now, &mut rand::rng())?;
        let file = self.dir.join(format!("{name}.dealt.{EXTENSION}"));
        // One person may keep seeds of several generations, which share this file.
        let mut earlier = Remains::default();
        earlier.add_volume(&volumes::read(&file).unwrap_or_default());
        let mut volume = Remains::default();
        earlier.all().filter(|p: &Parcel| *p.author() != key).for_each(|p| volume.add(&p));
        parcels.iter().for_each(|parcel| volume.add(parcel));
        // A crash leaves the earlier file or the new one. Both have the same polynomials.
        durable::replace(&file, &volume.to_volume(), 0o644)
            .map_err(|failed| BackupError::Io(failed.path, failed.error))?;
        let pieces = parcels.iter().flat_map(|parcel| &parcel.body().pieces);
        let versions: BTreeSet<_> = pieces.map(|p| (&p.share.key, p.share.version)).collect();
        Ok(Dealt { name, generation, newer, file, versions: versions.len(), faulty })
    }

    /// Collects the backup orders in the folder, and their custodians' notes.
    fn papers(&self) -> Papers {
        let (mut papers, mut notes) = (Papers::default(), Vec::new());
        for paper in self.files.all::<Paper>() {
            if let Paper::Note(note) = paper {
                notes.push(note);
            } else if let Paper::Decree(signed) = paper
                && let Ok(decree) = VerifiedDecree::verify(self.consent.cluster(), &signed)
            {
                papers.add_decree(decree);
            }
        }
        for note in notes {
            // A stranger's note counts for nothing.
            drop(papers.add_note(note));
        }
        papers
    }

    /// Returns the newest generation that has a seed, and the custodian's name in it.
    fn place<'a>(
        &self,
        papers: &'a Papers,
        key: &PublicKey,
    ) -> Result<(&'a GenerationAccount, PartyName), BackupError> {
        let accounts = papers.generations();
        if accounts.is_empty() {
            return Err(BackupError::NoBackup(self.dir.clone(), self.damaged.len()));
        }
        let found = accounts.iter().rev().find_map(|a| Some((*a, name_in(&a.generation, key)?)));
        found.ok_or_else(|| BackupError::OtherSeed {
            key: short_key(key),
            cluster: self.cluster_name().clone(),
            generations: accounts.iter().map(|account| account.generation.number()).collect(),
        })
    }

    /// Returns whether disks and generations that have not ended suffice for every version.
    fn has_other_sources(&self) -> bool {
        let survey = Survey::new(self.consent.cluster().clone(), &self.files, &[]);
        self.consent
            .versions()
            .all(|id| survey.versions().get(id).is_some_and(|v| v.is_recoverable()))
    }
}

impl NewerGeneration {
    fn find(papers: &Papers, own: u32, name: &PartyName) -> Option<Self> {
        let newest = papers.generations().into_iter().rfind(|account| !account.has_ended())?;
        let card = newest.generation.custodians().iter().find(|card| card.body().name == *name);
        let number = newest.generation.number();
        (number > own).then(|| Self { number, seed: card.map(|card| short_key(card.author())) })
    }
}

impl fmt::Display for NewerGeneration {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "generation {} is newer, and ", self.number)?;
        match &self.seed {
            Some(seed) => write!(f, "your page of it has seed {seed}"),
            None => f.write_str("has no custodian of your name"),
        }
    }
}

fn check_digits(recovery: &Hash, digits: &str) -> Result<(), BackupError> {
    // People write down in groups what they hear.
    let digits: String = digits.chars().filter(|c| !c.is_whitespace() && *c != '-').collect();
    if digits.len() < LEAST_DIGITS || !digits.bytes().all(|b| b.is_ascii_hexdigit()) {
        let rule = format!("a consent is {LEAST_DIGITS} or more hexadecimal digits");
        return Err(BackupError::Invalid(rule));
    }
    let is_named = recovery.to_string().starts_with(&digits.to_ascii_lowercase());
    if is_named { Ok(()) } else { Err(BackupError::OtherRecovery) }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn consent_needs_twelve_right_digits() {
        let check = |digits| check_digits(&Hash([0xab; 32]), digits);
        assert!(check("abababababab").is_ok() && check("ABAB-abab abab abab\n").is_ok());
        for short in ["", "abababababa", "yes, I consent to it"] {
            assert!(matches!(check(short), Err(BackupError::Invalid(_))), "{short}");
        }
        assert!(matches!(check("ababababababac"), Err(BackupError::OtherRecovery)));
    }
}
