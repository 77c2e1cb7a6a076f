//! Compares the backups of a hybrid key's members, in place of commitments.
//!
//! All holders of a set deal the same parts, and sign their hashes. If more than `w − t` holders have
//! signed the same hashes and at most `w − t` members lie, the parts are right.

use super::Piece;
use quorate_crypto::{
    seats::{Layout, Seats},
    subsets::agreement,
};
use quorate_types::{Committee, Hash, NodeIndex};
use std::collections::{BTreeMap, BTreeSet};

/// What the members of one epoch have dealt to one generation.
#[derive(Debug, Default)]
pub struct Agreement {
    dealers: BTreeSet<NodeIndex>,
    /// For each set, the members by the hashes of the parts that they have signed.
    sets: BTreeMap<Seats, BTreeMap<Vec<Hash>, BTreeSet<NodeIndex>>>,
}

impl Agreement {
    /// Returns the count that a backup needs: `w` for a hybrid key, and `t` for others.
    #[must_use]
    pub fn needed(committee: &Committee) -> usize {
        hybrid_layout(committee).map_or(committee.threshold().as_usize(), agreement)
    }

    /// Takes a piece that has passed the public checks.
    pub fn add(&mut self, committee: &Committee, piece: &Piece) {
        let member = piece.share.member;
        self.dealers.insert(member);
        let Some((layout, seat)) = hybrid_layout(committee).zip(committee.seat(member)) else {
            return;
        };
        for (set, dealt) in layout.sets_of(seat).zip(&piece.layer) {
            let digests = dealt.numbers.iter().map(|number| number.digest).collect();
            self.sets.entry(set).or_default().entry(digests).or_default().insert(member);
        }
    }

    /// Returns the members that have dealt, whether they agree or not.
    #[must_use]
    pub fn dealers(&self) -> &BTreeSet<NodeIndex> {
        &self.dealers
    }

    /// Counts the dealers. For a hybrid key, the set with the fewest holders that agree decides:
    /// `d` honest dealers give each set at least `d − t + 1`.
    #[must_use]
    pub fn count(&self, committee: &Committee) -> usize {
        let Some(layout) = hybrid_layout(committee) else { return self.dealers.len() };
        let least = layout.sets().map(|set| self.most(set)).min().unwrap_or(0);
        self.dealers.len().min(least + layout.threshold() - 1)
    }

    /// Returns whether two dealings of one set differ.
    #[must_use]
    pub fn is_disputed(&self) -> bool {
        self.sets.values().any(|dealings| dealings.len() > 1)
    }

    /// Returns the members that contradict the most holders of a set, if those are more than `w − t`.
    pub(crate) fn outvoted(&self, committee: &Committee) -> BTreeSet<NodeIndex> {
        let liars = Self::needed(committee) - committee.threshold().as_usize();
        let mut outvoted = BTreeSet::new();
        for (set, dealings) in &self.sets {
            let most = self.most(*set);
            outvoted.extend(dealings.values().filter(|by| most > liars.max(by.len())).flatten());
        }
        outvoted
    }

    fn most(&self, set: Seats) -> usize {
        let dealings = self.sets.get(&set).into_iter().flat_map(BTreeMap::values);
        dealings.map(BTreeSet::len).max().unwrap_or(0)
    }
}

fn hybrid_layout(committee: &Committee) -> Option<Layout> {
    committee.seating().and(committee.layout())
}
