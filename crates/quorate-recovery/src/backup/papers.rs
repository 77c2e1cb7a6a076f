//! The decrees and notes that a party keeps, and what follows from them.

use super::{Coverage, CustodianCard, Finding, Generation, SignedNote};
use crate::{
    authored::{identifier, unknown},
    decree::{Decree, SignedDecree, VerifiedDecree},
};
use quorate_crypto::PublicKey;
use quorate_types::{CodecError, Format, Hash, KeyName, Millis, Part, Reader, Writer};
use std::collections::BTreeMap;

/// A decree or a note, as nodes store and send it.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Paper {
    /// An order of operators.
    Decree(SignedDecree),
    /// A statement of a custodian.
    Note(SignedNote),
}

impl Paper {
    /// Returns the hash under which a register lists the paper.
    ///
    /// # Errors
    /// [`CodecError`] for a decree that does not decode.
    pub fn hash(&self) -> Result<Hash, CodecError> {
        match self {
            Self::Decree(signed) => Ok(identifier(&Decree::from_bytes(&signed.0.body)?)),
            Self::Note(note) => Ok(identifier(note)),
        }
    }
}

impl Part for Paper {
    fn write(&self, w: &mut Writer) {
        match self {
            Self::Decree(decree) => {
                w.u8(1);
                decree.write(w);
            }
            Self::Note(note) => {
                w.u8(2);
                note.write(w);
            }
        }
    }
    fn read(r: &mut Reader<'_>) -> Result<Self, CodecError> {
        match r.u8("paper")? {
            1 => Part::read(r).map(Self::Decree),
            2 => Part::read(r).map(Self::Note),
            other => Err(unknown("paper", other)),
        }
    }
}

impl Format for Paper {
    const KIND: &'static str = "QPPR";
}

/// Verified decrees, and the newest notes of their custodians. The caller decides which decrees it
/// believes.
#[derive(Clone, Debug, Default)]
pub struct Papers {
    decrees: BTreeMap<Hash, VerifiedDecree>,
    generations: BTreeMap<Hash, GenerationAccount>,
}

/// A generation that was ever ordered, with what its custodians have stated.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct GenerationAccount {
    /// The custodians.
    pub generation: Generation,
    /// The time of its first order.
    pub ordered_at: Millis,
    /// What each of its orders covered.
    pub coverages: Vec<Coverage>,
    /// The newest check of each custodian, by signing key.
    pub checks: BTreeMap<PublicKey, SignedNote>,
    /// The statements that a seed is destroyed.
    pub destroyed: BTreeMap<PublicKey, SignedNote>,
}

impl GenerationAccount {
    /// Returns whether any order of the generation covered a key. What was dealt stays dealt.
    #[must_use]
    pub fn covers(&self, key: &KeyName) -> bool {
        self.coverages.iter().any(|coverage| coverage.includes(key))
    }

    /// Returns whether fewer than `k` seeds remain, by the custodians' word.
    #[must_use]
    pub fn has_ended(&self) -> bool {
        self.destroyed.len() >= self.generation.seeds_to_destroy()
    }

    /// Returns the custodians who keep their seeds, and whose newest check found no bad version.
    pub fn content_custodians(&self) -> impl Iterator<Item = &CustodianCard> {
        self.generation.custodians().iter().filter(|card| {
            let finding = self.checks.get(card.author()).map(|note| &note.body().finding);
            matches!(finding, Some(Finding::Checked { bad: 0, good: 1.., .. }))
                && !self.destroyed.contains_key(card.author())
        })
    }
}

impl Papers {
    /// Adds a decree. Returns false if it is known.
    pub fn add_decree(&mut self, decree: VerifiedDecree) -> bool {
        if self.decrees.contains_key(&decree.hash()) {
            return false;
        }
        if let Some(order) = decree.backup()
            && let Some(generation) = &order.generation
        {
            let issued_at = decree.decree().issued_at;
            let account =
                self.generations.entry(generation.hash()).or_insert_with(|| GenerationAccount {
                    generation: generation.clone(),
                    ordered_at: issued_at,
                    coverages: Vec::new(),
                    checks: BTreeMap::new(),
                    destroyed: BTreeMap::new(),
                });
            account.ordered_at = account.ordered_at.min(issued_at);
            account.coverages.push(order.coverage.clone());
        }
        self.decrees.insert(decree.hash(), decree);
        true
    }

    /// Adds a note, and returns the one that is left over: the replaced one, or this one if a newer
    /// one is known.
    ///
    /// # Errors
    /// Returns the note if no custodian of a known generation has signed it.
    pub fn add_note(&mut self, note: SignedNote) -> Result<Option<SignedNote>, Box<SignedNote>> {
        let is_ours = self.decrees.values().next().map(|decree| decree.decree().fingerprint)
            == Some(note.body().fingerprint);
        let account = (self.generations.get_mut(&note.body().generation))
            .filter(|account| is_ours && account.generation.index_of(note.author()).is_some());
        let notes = match (account, &note.body().finding) {
            (None, _) => return Err(Box::new(note)),
            (Some(account), Finding::Checked { .. }) => &mut account.checks,
            (Some(account), Finding::Destroyed) => &mut account.destroyed,
        };
        // The hash breaks a tie, so that all parties keep the same note.
        let rank = |note: &SignedNote| (note.body().at, identifier(note));
        if notes.get(note.author()).is_some_and(|known| rank(known) >= rank(&note)) {
            return Ok(Some(note));
        }
        Ok(notes.insert(*note.author(), note))
    }

    /// Returns the only backup order that may be obeyed. The roster ranks first, so that no order of
    /// former operators outranks today's.
    #[must_use]
    pub fn newest_backup(&self) -> Option<&VerifiedDecree> {
        let ranked = self.decrees.values().filter_map(|decree| {
            let order = decree.backup()?;
            let ends = order.generation.is_none();
            Some(((decree.decree().roster_version, order.revision, ends, decree.hash()), decree))
        });
        ranked.max_by_key(|(rank, _)| *rank).map(|(_, decree)| decree)
    }

    /// Returns a decree by its hash.
    #[must_use]
    pub fn decree(&self, hash: &Hash) -> Option<&VerifiedDecree> {
        self.decrees.get(hash)
    }

    /// Iterates over the decrees.
    pub fn decrees(&self) -> impl Iterator<Item = &VerifiedDecree> {
        self.decrees.values()
    }

    /// Returns a generation by its hash.
    #[must_use]
    pub fn generation(&self, hash: &Hash) -> Option<&GenerationAccount> {
        self.generations.get(hash)
    }

    /// Returns all generations, oldest first.
    #[must_use]
    pub fn generations(&self) -> Vec<&GenerationAccount> {
        let mut accounts: Vec<_> = self.generations.values().collect();
        accounts.sort_by_key(|account| (account.generation.number(), account.ordered_at));
        accounts
    }

    /// Returns every paper with its hash, decrees first: the sequence in which nodes accept them.
    #[must_use]
    pub fn to_list(&self) -> Vec<(Hash, Paper)> {
        let decrees = self.decrees().map(|d| (d.hash(), Paper::Decree(d.signed().clone())));
        let notes =
            self.generations.values().flat_map(|a| a.checks.values().chain(a.destroyed.values()));
        decrees.chain(notes.map(|note| (identifier(note), Paper::Note(note.clone())))).collect()
    }
}
