//! A key version, and the epochs from which it could come back.

use crate::parcel::epoch_id;
use quorate_crypto::sharing::Commitments;
use quorate_types::{
    Committee, EpochPublic, Hash, KeyName, KeyVersion, NodeIndex, VerifiedEpoch, VerifiedKey,
};
use std::collections::{BTreeMap, BTreeSet, btree_map::Entry};

/// A key and one of its versions.
pub type VersionId = (KeyName, KeyVersion);

/// A key version whose birth is believed.
#[derive(Debug)]
pub struct Version {
    birth: VerifiedKey,
    pub(super) newest: VerifiedEpoch,
    pub(super) sources: BTreeMap<Hash, Source>,
}

impl Version {
    pub(super) fn new(birth: VerifiedKey) -> Self {
        let first = (epoch_id(birth.public()), Source::new(birth.public().clone()));
        Self { newest: birth.epoch().clone(), birth, sources: [first].into() }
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

    /// Returns the committee that a recovery repeats: the newest one, unless the epoch that is saved has a
    /// higher threshold. Dealers do not lower theirs. Disks decide if they suffice, since nobody knows
    /// whether the custodians still have their seeds.
    #[must_use]
    pub fn committee(&self) -> &Committee {
        let newest = &self.newest.public().committee;
        let saved = self.sources.values().filter(|source| source.spare() >= 0);
        let surest = saved.min_by_key(|source| (source.needs_custodians(), source.threshold()));
        let surest = surest.map(|source| &source.public.committee);
        surest.filter(|surest| surest.threshold() > newest.threshold()).unwrap_or(newest)
    }

    /// Returns whether `t` shares of one epoch are on disks or in backups.
    #[must_use]
    pub fn is_recoverable(&self) -> bool {
        self.sources.values().any(|source| source.spare() >= 0)
    }

    /// Returns the most shares of one epoch that a generation's backup has, with that epoch's `t`.
    #[must_use]
    pub fn backed_up(&self, generation: &Hash) -> Option<(usize, usize)> {
        let counts = self
            .sources
            .values()
            .filter_map(|source| Some((source.backed.get(generation)?.len(), source.threshold())));
        counts.max_by_key(|(dealers, threshold)| (dealers >= threshold, *dealers))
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
    /// Further polynomials that a member has signed for one generation. An honest node deals one, but
    /// whoever steals its identity later must not displace that.
    others: BTreeMap<(Hash, NodeIndex), Vec<Commitments>>,
    /// The members whose share is in the backup of a generation that has not ended.
    pub(super) restorable: BTreeSet<NodeIndex>,
}

impl Source {
    pub(super) fn new(public: EpochPublic) -> Self {
        Self {
            public,
            held: BTreeSet::new(),
            backed: BTreeMap::new(),
            others: BTreeMap::new(),
            restorable: BTreeSet::new(),
        }
    }

    pub(super) fn add_polynomial(
        &mut self,
        generation: Hash,
        member: NodeIndex,
        dealt: Commitments,
    ) {
        if self.polynomials(&generation, member).any(|known| *known == dealt) {
            return;
        }
        match self.backed.entry(generation).or_default().entry(member) {
            Entry::Vacant(first) => drop(first.insert(dealt)),
            Entry::Occupied(_) => self.others.entry((generation, member)).or_default().push(dealt),
        }
    }

    /// Iterates over the commitments with which a member has dealt its share to a generation.
    pub(crate) fn polynomials(
        &self,
        generation: &Hash,
        member: NodeIndex,
    ) -> impl Iterator<Item = &Commitments> + use<'_> {
        let first = self.backed.get(generation).and_then(|members| members.get(&member));
        first.into_iter().chain(self.others.get(&(*generation, member)).into_iter().flatten())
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
