//! A key version, and the epochs from which it could come back.

use super::seats::Seats;
use crate::parcel::{Agreement, Piece, SetDigests, epoch_id, same_seats};
use quorate_crypto::sharing::Commitments;
use quorate_types::{
    Committee, EpochPublic, Hash, KeyName, KeyVersion, NodeIndex, Order, Terms, VerifiedEpoch,
    VerifiedKey,
};
use std::{
    cmp::Reverse,
    collections::{BTreeMap, BTreeSet},
};

/// A key and one of its versions.
pub type VersionId = (KeyName, KeyVersion);

/// A key version whose birth is believed.
#[derive(Debug)]
pub struct Version {
    birth: VerifiedKey,
    pub(super) newest: VerifiedEpoch,
    /// The newest applied reshare after that epoch.
    pub(super) unfinished: Option<Order>,
    pub(super) sources: BTreeMap<Hash, Source>,
    /// For a hybrid version, all who have held a seat.
    pub(super) seats: Option<Seats>,
}

impl Version {
    pub(super) fn new(birth: VerifiedKey) -> Self {
        let first = (epoch_id(birth.public()), Source::new(birth.public().clone()));
        Self {
            newest: birth.epoch().clone(),
            unfinished: None,
            birth,
            sources: [first].into(),
            seats: None,
        }
    }

    pub(crate) fn seats(&self) -> Option<&Seats> {
        self.seats.as_ref()
    }

    /// Returns its birth certificate.
    #[must_use]
    pub fn birth(&self) -> &VerifiedKey {
        &self.birth
    }

    /// Returns its newest believed epoch.
    #[must_use]
    pub fn newest(&self) -> &VerifiedEpoch {
        &self.newest
    }

    /// Returns the newest applied order about its committee.
    pub(crate) fn order(&self) -> &Order {
        self.unfinished.as_ref().unwrap_or_else(|| self.newest.order().order())
    }

    /// Returns the terms of that order, whether its ceremony has finished or not.
    pub(crate) fn terms(&self) -> Terms<'_> {
        let later = self.unfinished.as_ref().and_then(|order| Terms::from_action(&order.action));
        later.unwrap_or_else(|| self.newest.terms())
    }

    /// Returns its known epochs, by [`epoch_id`].
    #[must_use]
    pub fn sources(&self) -> &BTreeMap<Hash, Source> {
        &self.sources
    }

    /// Returns the epoch with the most shares to spare. Disks go before custodians.
    #[must_use]
    pub fn best_source(&self) -> Option<&Source> {
        self.sources.values().max_by_key(|source| {
            (source.spare() >= 0, !source.needs_custodians(), source.spare(), source.public.epoch)
        })
    }

    /// Returns the committee that a recovery repeats: the ordered one, unless the epoch that is saved has a
    /// higher threshold. Dealers do not lower theirs. Disks decide if they suffice, since nobody knows
    /// whether the custodians still have their seeds.
    ///
    /// An RSA key needs the threshold and the size of the epoch that is saved.
    #[must_use]
    pub fn committee(&self) -> &Committee {
        self.committee_among(usize::MAX)
    }

    /// As [`Self::committee`], for a roster of so many nodes. An RSA key's epoch with more seats is
    /// the last choice, because it cannot come back.
    pub(crate) fn committee_among(&self, nodes: usize) -> &Committee {
        let newest = self.terms().committee;
        let saved = self.sources.values().filter(|source| source.spare() >= 0);
        if newest.layer().is_some() {
            let surest = saved.min_by_key(|source| {
                let differs = !same_seats(&source.public.committee, newest);
                let is_too_large = source.public.committee.size() > nodes;
                (is_too_large, source.needs_custodians(), differs, Reverse(source.public.epoch))
            });
            let surest = surest.map(|source| &source.public.committee);
            return surest.filter(|surest| !same_seats(surest, newest)).unwrap_or(newest);
        }
        let surest = saved.min_by_key(|source| (source.needs_custodians(), source.threshold()));
        let surest = surest.map(|source| &source.public.committee);
        surest.filter(|surest| surest.threshold() > newest.threshold()).unwrap_or(newest)
    }

    /// Returns whether `t` shares of one epoch are on disks or in backups.
    #[must_use]
    pub fn is_recoverable(&self) -> bool {
        self.sources.values().any(|source| source.spare() >= 0)
    }

    /// Returns the most shares of one epoch that a generation's backup has, with the number that it
    /// needs. Of a hybrid version, only shares that [agree](Agreement) count.
    #[must_use]
    pub fn backed_up(&self, generation: &Hash) -> Option<(usize, usize)> {
        let counts = self.sources.values().filter_map(|source| {
            let committee = &source.public.committee;
            Some((
                source.agreements.get(generation)?.count(committee),
                Agreement::needed(committee),
            ))
        });
        counts.max_by_key(|(dealers, needed)| (dealers >= needed, *dealers))
    }

    /// Returns the number of shares that a backup of the newest epoch needs.
    #[must_use]
    pub fn dealers_needed(&self) -> usize {
        Agreement::needed(&self.newest.public().committee)
    }

    /// Returns whether a generation has `t` shares of one epoch, although they may not agree.
    #[must_use]
    pub fn may_return_from(&self, generation: &Hash) -> bool {
        let has = |s: &Source| s.backed.get(generation).is_some_and(|by| by.len() >= s.threshold());
        self.sources.values().any(has)
    }
}

/// An epoch, and where its shares are.
#[derive(Debug)]
#[non_exhaustive]
pub struct Source {
    /// The epoch.
    pub public: EpochPublic,
    /// The members whose disks list their share.
    pub held: BTreeSet<NodeIndex>,
    /// For each generation, the members that dealt their share to it, with the commitments.
    pub backed: BTreeMap<Hash, BTreeMap<NodeIndex, Commitments>>,
    /// All that a member has signed for one generation. An honest node deals one polynomial, but
    /// whoever steals its identity later must not displace that.
    signed: BTreeMap<(Hash, NodeIndex), Vec<Backed>>,
    /// For each generation, how far those members agree.
    pub(super) agreements: BTreeMap<Hash, Agreement>,
    /// The members whose share is in the backup of a generation that has not ended.
    pub(super) restorable: BTreeSet<NodeIndex>,
}

/// One dealing of a share in a backup.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct Backed {
    pub(crate) commitments: Commitments,
    /// For a key with a layer, the hashes of each set's dealing.
    pub(crate) digests: Vec<SetDigests>,
}

impl Source {
    pub(super) fn new(public: EpochPublic) -> Self {
        Self {
            public,
            held: BTreeSet::new(),
            backed: BTreeMap::new(),
            signed: BTreeMap::new(),
            agreements: BTreeMap::new(),
            restorable: BTreeSet::new(),
        }
    }

    pub(super) fn add_polynomial(&mut self, generation: Hash, piece: &Piece, dealt: Commitments) {
        let member = piece.share.member;
        self.backed.entry(generation).or_default().entry(member).or_insert_with(|| dealt.clone());
        self.agreements.entry(generation).or_default().add(&self.public.committee, piece);
        let dealt = Backed { commitments: dealt, digests: piece.digests() };
        let signed = self.signed.entry((generation, member)).or_default();
        if !signed.contains(&dealt) {
            signed.push(dealt);
        }
    }

    /// Returns the dealings of a member's share to a generation.
    pub(crate) fn polynomials(&self, generation: &Hash, member: NodeIndex) -> &[Backed] {
        self.signed.get(&(*generation, member)).map_or(&[][..], Vec::as_slice)
    }

    /// Returns the epoch's `t`.
    #[must_use]
    pub fn threshold(&self) -> usize {
        self.public.committee.threshold().as_usize()
    }

    /// Returns the number of members whose share is on a disk or with custodians.
    #[must_use]
    pub fn shares(&self) -> usize {
        self.held.union(&self.restorable).count()
    }

    /// Returns the number of shares beyond `t`; negative if some are missing.
    #[must_use]
    pub fn spare(&self) -> isize {
        self.shares().cast_signed() - self.threshold().cast_signed()
    }

    /// Returns whether the disks alone are too few.
    #[must_use]
    pub fn needs_custodians(&self) -> bool {
        self.held.len() < self.threshold()
    }
}
