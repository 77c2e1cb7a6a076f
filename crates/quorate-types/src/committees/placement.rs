//! Placement: the choice of a new key's committee among many nodes.
//!
//! Each seat goes to the less loaded of two random nodes (Azar, Broder, Karlin and Upfal, "Balanced
//! Allocations", 1994). That evens out the load, yet at most doubles a node's chance in a draw. Nodes
//! report their own load: if the least loaded always won, `t` liars would get every new key.

use crate::{
    cluster::roster::Roster,
    committees::{
        committee::{Committee, CommitteeError, Member},
        owner::OwnNodes,
    },
    ids::NodeIndex,
};
use quorate_crypto::Threshold;
use rand_core::CryptoRng;
use std::collections::{BTreeMap, BTreeSet};
use thiserror::Error;

/// The reason for which no committee was chosen.
#[derive(Debug, Clone, PartialEq, Eq, Error)]
#[non_exhaustive]
pub enum PlacementError {
    /// Size and threshold make no committee.
    #[error(transparent)]
    Committee(#[from] CommitteeError),
    /// Fewer nodes are available than the committee has seats.
    #[error("a committee of {size} needs as many nodes, and {available} are available")]
    FewNodes {
        /// The size of the committee.
        size: usize,
        /// The number of available nodes.
        available: usize,
    },
    /// The nodes have too few different providers or jurisdictions.
    #[error(
        "found no committee with at most {per_provider} members at one provider and \
         {per_jurisdiction} in one jurisdiction"
    )]
    FewHolders {
        /// The most members that one provider may run.
        per_provider: usize,
        /// The most members that one jurisdiction may reach.
        per_jurisdiction: usize,
    },
}

/// The demands on a committee, as the key's order will state them.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Shape {
    /// The number `n` of members.
    pub size: usize,
    /// The threshold `t`.
    pub threshold: u16,
    /// Whether one provider or jurisdiction may hold `t` shares.
    pub danger_concentrated: bool,
    /// Whether the loss of one jurisdiction may leave fewer than `t` shares.
    pub acknowledge_fragile: bool,
}

impl Shape {
    /// Returns the shape `threshold` of `size`, which waives no rule.
    #[must_use]
    pub const fn new(threshold: u16, size: usize) -> Self {
        Self { size, threshold, danger_concentrated: false, acknowledge_fragile: false }
    }
}

/// The nodes that can take new keys, with their loads.
#[derive(Clone, Debug)]
pub struct Placement {
    candidates: Vec<Candidate>,
    /// For each holder: whether it is a jurisdiction, and not a provider.
    is_jurisdiction: Vec<bool>,
    /// The holders that stand for all own nodes and for all outside nodes, under the owner's rule.
    sides: Vec<usize>,
}

#[derive(Clone, Debug)]
struct Candidate {
    member: Member,
    load: u64,
    /// The numbers of the node's provider and jurisdictions.
    holders: BTreeSet<usize>,
}

impl Placement {
    /// Takes the nodes of a roster for which `load` returns a number of keys.
    pub fn new(roster: &Roster, load: impl Fn(NodeIndex) -> Option<u64>) -> Self {
        // Number the holders, so that a draw can count their free seats in a plain vector.
        let mut numbers = BTreeMap::new();
        let mut is_jurisdiction = Vec::new();
        let mut number = |kind: bool, name: String| {
            *numbers.entry((kind, name)).or_insert_with(|| {
                is_jurisdiction.push(kind);
                is_jurisdiction.len() - 1
            })
        };
        let mut candidates = Vec::new();
        for node in &roster.nodes {
            let Some(load) = load(node.index) else { continue };
            // Holders are compared by meaning, as in `Ownership`, which will judge the order.
            let holders = BTreeSet::from([
                number(false, node.provider.firm()),
                number(true, node.location.country().to_string()),
                number(true, node.home.country().to_string()),
            ]);
            let member = Member { index: node.index, identity: node.identity };
            candidates.push(Candidate { member, load, holders });
        }
        Self { candidates, is_jurisdiction, sides: Vec::new() }
    }

    /// Gives neither the owner's nodes nor the others a threshold of seats. A jurisdiction that has
    /// only own nodes may be needed for a quorum, since the owner's rule means just that.
    #[must_use]
    pub fn with_own_nodes(mut self, own: &OwnNodes) -> Self {
        let is_outside = |candidate: &Candidate| !own.contains(&candidate.member.identity);
        for (holder, is_jurisdiction) in self.is_jurisdiction.iter_mut().enumerate() {
            let mut outside = self.candidates.iter().filter(|candidate| is_outside(candidate));
            *is_jurisdiction &= outside.any(|candidate| candidate.holders.contains(&holder));
        }
        self.sides = vec![self.is_jurisdiction.len(), self.is_jurisdiction.len() + 1];
        self.is_jurisdiction.extend([false, false]);
        for candidate in &mut self.candidates {
            let side = self.sides[usize::from(is_outside(candidate))];
            candidate.holders.insert(side);
        }
        self
    }

    /// Chooses a committee, and adds one key to the load of each member.
    ///
    /// # Errors
    /// [`PlacementError`].
    pub fn place(
        &mut self,
        shape: Shape,
        rng: &mut impl CryptoRng,
    ) -> Result<Committee, PlacementError> {
        let Shape { size, threshold, .. } = shape;
        let t = Threshold::new(threshold, size).map_err(CommitteeError::from)?.as_usize();
        if self.candidates.len() < size {
            return Err(PlacementError::FewNodes { size, available: self.candidates.len() });
        }
        // With t seats one holder could use the key alone.
        let per_provider = if shape.danger_concentrated { size } else { t - 1 };
        // With more than n − t seats, the loss of one jurisdiction would leave fewer than t.
        let per_jurisdiction =
            per_provider.min(if shape.acknowledge_fragile { size } else { size - t });
        let limit =
            |is_jurisdiction: &bool| if *is_jurisdiction { per_jurisdiction } else { per_provider };
        let mut room: Vec<usize> = self.is_jurisdiction.iter().map(limit).collect();
        // No order waives the owner's rule.
        self.sides.iter().for_each(|side| room[*side] = t - 1);
        // A node counts for up to three holders, so an early choice can block all later ones. Loads
        // would repeat that choice, so the second half of the attempts ignores them.
        let seats = (0..ATTEMPTS)
            .find_map(|attempt| self.draw(size, room.clone(), attempt < ATTEMPTS / 2, rng));
        let seats = seats.ok_or(PlacementError::FewHolders { per_provider, per_jurisdiction })?;
        let members = seats.iter().map(|seat| self.candidates[*seat].member);
        let committee = Committee::new(members.collect(), threshold)?;
        // Later keys of the same run must see this one, which no node has reported yet.
        for seat in seats {
            self.candidates[seat].load = self.candidates[seat].load.saturating_add(1);
        }
        Ok(committee)
    }

    /// Draws candidates until `size` of them fit into the `room` that each holder has.
    fn draw(
        &self,
        size: usize,
        mut room: Vec<usize>,
        by_load: bool,
        rng: &mut impl CryptoRng,
    ) -> Option<Vec<usize>> {
        let mut pool: Vec<usize> = (0..self.candidates.len()).collect();
        let mut seats = Vec::with_capacity(size);
        while seats.len() < size {
            // With at most 128 candidates the remainder's bias is below 2⁻²⁵.
            let mut random = || (rng.next_u32() as usize).checked_rem(pool.len());
            // An empty pool gives `None` and ends this attempt.
            let (first, second) = (random()?, random()?);
            let load = |at: usize| self.candidates[pool[at]].load;
            let winner = if by_load && load(second) < load(first) { second } else { first };
            // The winner leaves the pool even if it does not fit, since room only shrinks.
            let seat = pool.swap_remove(winner);
            let holders = &self.candidates[seat].holders;
            if holders.iter().all(|holder| room[*holder] > 0) {
                holders.iter().for_each(|holder| room[*holder] -= 1);
                seats.push(seat);
            }
        }
        Some(seats)
    }
}

/// The draws before a roster counts as too uniform. Together they take some milliseconds.
const ATTEMPTS: usize = 4096;
