//! Chooses the pieces of one version's attempts, by what the earlier attempts have shown.
//!
//! A rejection proves nothing, so it rules no piece out: otherwise one lying member could rule out all.

use super::{
    pool::{Offered, Pool},
    task::Outcomes,
};
use crate::{call::Outcome, survey::VersionId};
use quorate_crypto::PublicKey;
use quorate_types::{Hash, NodeIndex};
use std::{
    cmp::Reverse,
    collections::{BTreeMap, BTreeSet},
};

/// The nodes that have rejected any value of a dealer.
pub(super) type Accusers = BTreeMap<PublicKey, Nodes>;
type Nodes = BTreeSet<NodeIndex>;
type PieceId = (Hash, NodeIndex, PublicKey);

pub(super) struct Chooser<'a> {
    pool: &'a Pool<'a>,
    version: VersionId,
    rejected: BTreeMap<PieceId, Nodes>,
    /// For each dealer, its pieces in choices that made no epoch.
    distrusted: BTreeMap<PublicKey, u64>,
    tried: BTreeSet<Vec<PieceId>>,
}

impl<'a> Chooser<'a> {
    pub(super) fn new(pool: &'a Pool<'a>, version: VersionId) -> Self {
        let (rejected, distrusted, tried) = Default::default();
        Self { pool, version, rejected, distrusted, tried }
    }

    /// Returns the least doubted pieces that were not tried together.
    pub(super) fn choose(&self, accusers: &Accusers) -> Option<Vec<&'a Offered<'a>>> {
        let best = |liars: Nodes| {
            let count = |nodes: Option<&Nodes>| {
                nodes.map_or(0, |nodes| nodes.difference(&liars).count() as u64)
            };
            // The shifts keep the sums of the three measures apart.
            let doubt = |piece: &Offered<'_>| {
                (count(self.rejected.get(&id(piece))) << 44)
                    + (self.distrusted.get(piece.dealer()).unwrap_or(&0) << 18)
                    + count(accusers.get(piece.dealer()))
            };
            self.pool.choose(&self.version, &doubt)
        };
        let mut choices = self.possible_liars().into_iter().filter_map(best);
        choices.find(|pieces| !self.tried.contains(&ids(pieces)))
    }

    /// Notes the members' outcomes of an attempt, and returns whether any rejects a piece.
    pub(super) fn take(
        &mut self,
        pieces: &[&Offered<'_>],
        outcomes: &Outcomes,
        accusers: &mut Accusers,
    ) -> bool {
        self.tried.insert(ids(pieces));
        let mut is_rejected = false;
        for (node, outcome) in outcomes {
            let Outcome::Rejects(positions) = outcome else { continue };
            for piece in positions.iter().filter_map(|at| pieces.get(usize::from(*at))) {
                is_rejected = true;
                self.rejected.entry(id(piece)).or_default().insert(*node);
                accusers.entry(*piece.dealer()).or_default().insert(*node);
            }
        }
        is_rejected
    }

    /// Notes pieces that make no epoch. One of their dealers has chosen a commitment that cancels those
    /// of the others.
    pub(super) fn distrust(&mut self, pieces: &[&Offered<'_>]) {
        pieces.iter().for_each(|piece| *self.distrusted.entry(*piece.dealer()).or_default() += 1);
    }

    /// Returns the sets of members whose rejections to disregard in turn: nobody, each one, then those
    /// who reject the most. A member that rejects the good pieces makes them look like the bad ones.
    fn possible_liars(&self) -> Vec<Nodes> {
        let mut counts: BTreeMap<NodeIndex, usize> = BTreeMap::new();
        self.rejected.values().flatten().for_each(|node| *counts.entry(*node).or_default() += 1);
        let mut nodes: Vec<NodeIndex> = counts.keys().copied().collect();
        nodes.sort_by_key(|node| Reverse(counts[node]));
        let each = nodes.iter().map(|node| Nodes::from([*node]));
        let several = (2..nodes.len()).map(|count| nodes[..count].iter().copied().collect());
        [Nodes::new()].into_iter().chain(each).chain(several).collect()
    }
}

fn id(offered: &Offered<'_>) -> PieceId {
    (offered.piece.share.epoch, offered.piece.share.member, *offered.dealer())
}

fn ids(pieces: &[&Offered<'_>]) -> Vec<PieceId> {
    pieces.iter().map(|piece| id(piece)).collect()
}
