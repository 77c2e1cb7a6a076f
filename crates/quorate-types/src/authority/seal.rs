//! Seals: the list of orders and epochs that remain valid when a roster changes its signers.
//!
//! The list is sorted and cut into pages. Its summary has the first entry and the hash of each page,
//! and the roster's nonce has the hash of the summary. So the summary and one page prove that an entry
//! is in the list, or that it is not. Parties store and send the list in these *parts*.

use crate::{
    cluster::roster::{Cluster, Roster},
    encoding::codec::{CodecError, Format, Part, Reader, Writer, ascending},
    ids::Hash,
};
use quorate_crypto::hash::{Label, hash32};
use std::collections::{BTreeMap, BTreeSet};

/// The first bytes of a nonce that seals.
const MARKER: [u8; 4] = *b"QSEL";
/// The entries on a page: 32 KiB.
const PAGE: usize = 1024;
/// The most pages, enough for a million keys. Their summary takes 512 KiB.
const MAX_PAGES: usize = 8192;
/// The number of the part that is the summary. Pages follow from 1.
pub const SUMMARY: u32 = 0;

/// The parts of a seal that a party has verified so far.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Seal {
    nonce: [u8; 32],
    summary: Option<Summary>,
    pages: BTreeMap<u32, Page>,
}

impl Seal {
    /// Seals these entries.
    ///
    /// # Errors
    /// [`CodecError`] for more entries than a seal holds.
    pub fn new(entries: &BTreeSet<Hash>) -> Result<Self, CodecError> {
        if entries.len() > PAGE * MAX_PAGES {
            let rule = format!("has at most {} entries", PAGE * MAX_PAGES);
            return Err(CodecError::invalid("a seal", rule));
        }
        let entries: Vec<Hash> = entries.iter().copied().collect();
        let pages: BTreeMap<u32, Page> =
            (1..).zip(entries.chunks(PAGE).map(|page| Page(page.to_vec()))).collect();
        let heading = |page: &Page| Heading { first: page.0[0], hash: hash(&page.to_bytes()) };
        let summary = Summary(pages.values().map(heading).collect());
        Ok(Self { nonce: nonce(&summary.to_bytes()), summary: Some(summary), pages })
    }

    /// Begins to collect the seal that a roster's nonce names.
    #[must_use]
    pub fn named(nonce: [u8; 32]) -> Self {
        Self { nonce, summary: None, pages: BTreeMap::new() }
    }

    /// Returns the nonce of the roster that carries this seal.
    #[must_use]
    pub fn nonce(&self) -> [u8; 32] {
        self.nonce
    }

    /// Returns a copy with only the summary, which is enough to check any part.
    #[must_use]
    pub fn without_pages(&self) -> Self {
        Self { nonce: self.nonce, summary: self.summary.clone(), pages: BTreeMap::new() }
    }

    /// Adds a part from any source.
    ///
    /// # Errors
    /// [`CodecError`] unless the bytes are this part of this seal. The summary must come first.
    pub fn add(&mut self, part: u32, bytes: &[u8]) -> Result<(), CodecError> {
        let foreign = || CodecError::invalid("a part of a seal", "is not the one that was signed");
        if part == SUMMARY {
            if nonce(bytes) != self.nonce {
                return Err(foreign());
            }
            self.summary = Some(Summary::from_bytes(bytes)?);
            return Ok(());
        }
        let heading = self.summary.as_ref().and_then(|summary| summary.0.get(part as usize - 1));
        if heading.is_none_or(|heading| heading.hash != hash(bytes)) {
            return Err(foreign());
        }
        self.pages.insert(part, Page::from_bytes(bytes)?);
        Ok(())
    }

    /// Returns the canonical bytes of a part that is here.
    #[must_use]
    pub fn part(&self, part: u32) -> Option<Vec<u8>> {
        match part {
            SUMMARY => self.summary.as_ref().map(Format::to_bytes),
            page => self.pages.get(&page).map(Format::to_bytes),
        }
    }

    /// Returns the number of parts, as far as it is known: 1 until the summary is here.
    #[must_use]
    pub fn parts(&self) -> u32 {
        let pages = self.summary.as_ref().map_or(0, |summary| summary.0.len());
        u32::try_from(pages + 1).unwrap_or(u32::MAX)
    }

    /// Returns the first part that is still missing; `None` once the seal is whole.
    #[must_use]
    pub fn missing(&self) -> Option<u32> {
        let Some(summary) = &self.summary else { return Some(SUMMARY) };
        (1..).take(summary.0.len()).find(|page| !self.pages.contains_key(page))
    }

    /// Returns the part that is needed next to look an entry up; `None` if all are here.
    #[must_use]
    pub fn missing_for(&self, entry: &Hash) -> Option<u32> {
        let Some(summary) = &self.summary else { return Some(SUMMARY) };
        summary.page_of(entry).filter(|page| !self.pages.contains_key(page))
    }

    /// Returns whether the parts that are here prove an entry.
    #[must_use]
    pub fn contains(&self, entry: &Hash) -> bool {
        let page = self.summary.as_ref().and_then(|summary| summary.page_of(entry));
        let page = page.and_then(|page| self.pages.get(&page));
        page.is_some_and(|page| page.0.binary_search(entry).is_ok())
    }

    /// Iterates over the entries on the pages that are here.
    pub fn entries(&self) -> impl Iterator<Item = &Hash> {
        self.pages.values().flat_map(|page| &page.0)
    }
}

/// Marks random bytes as the nonce of a cluster that is sealed from its start.
#[must_use]
pub fn founding_nonce(mut random: [u8; 32]) -> [u8; 32] {
    random[..MARKER.len()].copy_from_slice(&MARKER);
    random
}

/// Returns whether a roster changes who may sign orders or epochs, and so needs a seal.
#[must_use]
pub fn changes_signers(before: &Roster, after: &Roster) -> bool {
    let signers = |roster: &Roster| {
        let operators: BTreeSet<_> =
            roster.operators.iter().map(|o| (o.key, o.ssh_key())).collect();
        let nodes: BTreeSet<_> = roster.nodes.iter().map(|n| n.identity).collect();
        (operators, roster.quorum, nodes)
    };
    signers(before) != signers(after)
}

impl Cluster {
    /// Returns whether a roster after the first carries a seal.
    #[doc(hidden)]
    #[must_use]
    pub fn seals(&self, roster: &Roster) -> bool {
        // Rosters without a seal repeat the first one's nonce, which may be marked too.
        roster.nonce.starts_with(&MARKER) && roster.nonce != self.genesis().nonce
    }

    /// Returns the newest roster with a seal, or else the first, before which there is nothing.
    #[doc(hidden)]
    #[must_use]
    pub fn sealing_roster(&self) -> &Roster {
        let mut rosters = self.rosters().iter().map(|(roster, _)| roster);
        rosters.rfind(|roster| self.seals(roster)).unwrap_or_else(|| self.genesis())
    }

    /// Returns the hash of [`Self::sealing_roster`]. Two rosters can seal the same list, so a nonce does
    /// not show whether the rules of belief have changed.
    #[doc(hidden)]
    #[must_use]
    pub fn sealing_hash(&self) -> Hash {
        self.roster_at(self.sealing_roster().version).map(|(_, hash)| hash).unwrap_or_default()
    }

    /// Begins to collect the newest seal. Before the first, that is a whole seal without entries.
    #[doc(hidden)]
    #[must_use]
    pub fn seal(&self) -> Seal {
        let roster = self.sealing_roster();
        let summary = (roster.version == 1).then(|| Summary(Vec::new()));
        Seal { summary, ..Seal::named(roster.nonce) }
    }

    /// Returns whether the cluster was ever sealed, which shows that no party runs an earlier release.
    #[doc(hidden)]
    #[must_use]
    pub fn has_seal(&self) -> bool {
        self.sealing_roster().nonce.starts_with(&MARKER)
    }

    /// Returns whether nodes refuse the first ECDSA engine for every key. Every release that knows
    /// seals has the second, so a signer that states the first in a sealed cluster lies or must be
    /// upgraded.
    #[must_use]
    pub fn refuses_first_engine(&self) -> bool {
        self.has_seal()
    }

    /// Returns whether the newest seal voids the signatures of all former operators and nodes.
    #[doc(hidden)]
    #[must_use]
    pub fn is_sealed(&self) -> bool {
        let sealing = self.sealing_roster();
        self.has_seal() && self.since_seal().all(|roster| !changes_signers(sealing, roster))
    }

    /// Returns whether an operator or a node has left since the newest seal, and so still counts.
    #[doc(hidden)]
    #[must_use]
    pub fn trusts_former_signers(&self) -> bool {
        let newest = self.roster();
        self.since_seal().any(|roster| {
            roster.operators.iter().any(|operator| !newest.keeps(operator))
                || roster.nodes.iter().any(|n| newest.node_by_identity(&n.identity).is_none())
        })
    }

    /// Returns the hashes of the rosters from the newest one on that seals and changes no signer.
    #[doc(hidden)]
    #[must_use]
    pub fn since_review(&self) -> Vec<Hash> {
        let rosters = self.rosters();
        let is_review = |pair: &[(Roster, Hash)]| {
            self.seals(&pair[1].0) && !changes_signers(&pair[0].0, &pair[1].0)
        };
        let first = rosters.windows(2).rposition(is_review).map_or(0, |before| before + 1);
        rosters[first..].iter().map(|(_, hash)| *hash).collect()
    }

    /// Iterates over the sealing roster and all later ones.
    pub(crate) fn since_seal(&self) -> impl Iterator<Item = &Roster> {
        let first = self.sealing_roster().version;
        self.rosters().iter().map(|(roster, _)| roster).filter(move |r| r.version >= first)
    }
}

fn hash(part: &[u8]) -> Hash {
    Hash(hash32(Label::SEAL_PART, &[part]))
}

fn nonce(summary: &[u8]) -> [u8; 32] {
    // The marker replaces four bytes, which leaves 224 bits of the hash.
    founding_nonce(hash(summary).0)
}

#[derive(Clone, Debug, PartialEq, Eq)]
struct Summary(Vec<Heading>);

#[derive(Clone, Debug, PartialEq, Eq)]
struct Heading {
    first: Hash,
    hash: Hash,
}

#[derive(Clone, Debug, PartialEq, Eq)]
struct Page(Vec<Hash>);

impl Summary {
    /// Returns the only page that could have an entry.
    fn page_of(&self, entry: &Hash) -> Option<u32> {
        let page = self.0.partition_point(|heading| heading.first <= *entry);
        u32::try_from(page).ok().filter(|page| *page > 0)
    }
}

impl Part for Heading {
    fn write(&self, w: &mut Writer) {
        self.first.write(w);
        self.hash.write(w);
    }
    fn read(r: &mut Reader<'_>) -> Result<Self, CodecError> {
        Ok(Self { first: Part::read(r)?, hash: Part::read(r)? })
    }
}

impl Part for Summary {
    fn write(&self, w: &mut Writer) {
        w.list(&self.0);
    }
    fn read(r: &mut Reader<'_>) -> Result<Self, CodecError> {
        let headings: Vec<Heading> = r.list(MAX_PAGES, "pages of a seal")?;
        ascending(&headings, "pages of a seal", |heading| heading.first)?;
        Ok(Self(headings))
    }
}

impl Format for Summary {
    const KIND: &'static str = "QSSM";
}

impl Part for Page {
    fn write(&self, w: &mut Writer) {
        w.list(&self.0);
    }
    fn read(r: &mut Reader<'_>) -> Result<Self, CodecError> {
        let entries: Vec<Hash> = r.list(PAGE, "entries of a seal")?;
        ascending(&entries, "entries of a seal", |entry| *entry)?;
        Ok(Self(entries))
    }
}

impl Format for Page {
    const KIND: &'static str = "QSPG";
}

#[cfg(test)]
mod tests {
    use super::*;

    fn entry(number: usize) -> Hash {
        hash(&number.to_be_bytes())
    }

    #[test]
    fn summary_and_one_page_decide_an_entry() {
        let whole = Seal::new(&(0..2 * PAGE + 5).map(entry).collect()).unwrap();
        assert_eq!(whole.missing(), None);
        for number in (0..3 * PAGE).step_by(97) {
            let mut partial = Seal::named(whole.nonce());
            let mut parts = 0;
            while let Some(part) = partial.missing_for(&entry(number)) {
                assert!(!partial.contains(&entry(number)));
                partial.add(part, &whole.part(part).unwrap()).unwrap();
                parts += 1;
            }
            assert!(parts <= 2 && partial.missing().is_some());
            assert_eq!(partial.contains(&entry(number)), number < 2 * PAGE + 5);
        }
    }

    #[test]
    fn parts_of_another_seal_are_refused() {
        let [signed, other] = [3, 4].map(|n| Seal::new(&(0..n).map(entry).collect()).unwrap());
        let mut partial = Seal::named(signed.nonce());
        assert!(partial.add(1, &signed.part(1).unwrap()).is_err(), "before the summary");
        assert!(partial.add(SUMMARY, &other.part(SUMMARY).unwrap()).is_err());
        partial.add(SUMMARY, &signed.part(SUMMARY).unwrap()).unwrap();
        assert!(partial.add(1, &other.part(1).unwrap()).is_err());
        assert!(partial.add(2, &signed.part(1).unwrap()).is_err());
        partial.add(1, &signed.part(1).unwrap()).unwrap();
        assert_eq!(partial, signed);
    }
}
