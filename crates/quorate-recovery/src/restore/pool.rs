//! The pieces that dealers have returned and that pass the public checks, and the choice among them.

use super::epoch::Origin;
use crate::{
    parcel::{Parcel, Piece},
    plan::Recovery,
    survey::{Source, VersionId},
};
use quorate_crypto::{PublicKey, ShareIndex, sharing::Commitments};
use quorate_types::{Hash, NodeIndex, Reshare};
use std::collections::{BTreeMap, BTreeSet};

/// A piece whose first commitment is right.
#[derive(Debug)]
pub(super) struct Offered<'a> {
    pub(super) parcel: &'a Parcel,
    pub(super) piece: &'a Piece,
    pub(super) commitments: Commitments,
}

impl Offered<'_> {
    pub(super) fn origin(&self) -> Origin {
        let custodian = self.parcel.body().header.custodian.map(|(_, index)| index);
        Origin { member: self.piece.share.member, custodian }
    }

    pub(super) fn dealer(&self) -> &PublicKey {
        self.parcel.author()
    }
}

/// The pieces for one old share: from its disk, and from the custodians of each generation.
#[derive(Debug, Default)]
struct Ways<'a> {
    disk: Option<Offered<'a>>,
    custodians: BTreeMap<Hash, BTreeMap<ShareIndex, Offered<'a>>>,
}

type Members<'a> = BTreeMap<NodeIndex, Ways<'a>>;

/// The reason for which pieces of a dealer are left out.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
#[non_exhaustive]
pub enum Unusable {
    /// Its parcel is for another recovery.
    OtherRecovery,
    /// It has signed a dealing of something other than its share, which proves it faulty.
    NotItsShare,
}

/// The checked pieces of a recovery.
#[derive(Debug)]
pub struct Pool<'a> {
    pub(super) recovery: &'a Recovery,
    /// By version, then by source epoch.
    pieces: BTreeMap<VersionId, BTreeMap<Hash, Members<'a>>>,
    dealers: BTreeSet<PublicKey>,
    unusable: BTreeSet<(PublicKey, Unusable)>,
}

impl<'a> Pool<'a> {
    /// Checks dealers' parcels. Those of backups may be among them.
    #[must_use]
    pub fn new(recovery: &'a Recovery, parcels: &'a [Parcel]) -> Self {
        let mut pool = Self {
            recovery,
            pieces: BTreeMap::new(),
            dealers: BTreeSet::new(),
            unusable: BTreeSet::new(),
        };
        let moves = recovery.moves().iter().filter_map(|order| order.reshare());
        let moves: BTreeMap<_, _> = moves.map(|to| ((&to.name, to.version), to)).collect();
        for parcel in parcels.iter().filter(|parcel| parcel.belongs_to(recovery.cluster())) {
            let header = &parcel.body().header;
            if (header.occasion, header.roster_hash)
                == (recovery.decree().hash(), recovery.cluster().roster_hash())
            {
                pool.dealers.insert(header.dealer);
                for piece in &parcel.body().pieces {
                    let to = moves.get(&(&piece.share.key, piece.share.version));
                    to.into_iter().for_each(|to| pool.add(parcel, piece, to));
                }
            } else if recovery.plan().survey().papers().generation(&header.occasion).is_none() {
                pool.unusable.insert((header.dealer, Unusable::OtherRecovery));
            }
        }
        pool
    }

    /// Returns the nodes and custodians that have dealt for this recovery.
    #[must_use]
    pub fn dealers(&self) -> &BTreeSet<PublicKey> {
        &self.dealers
    }

    /// Returns the dealers whose pieces were left out.
    #[must_use]
    pub fn unusable(&self) -> &BTreeSet<(PublicKey, Unusable)> {
        &self.unusable
    }

    /// Returns whether enough dealers have dealt a version.
    #[must_use]
    pub fn suffices(&self, version: &VersionId) -> bool {
        self.choose(version, &|_| 0).is_some()
    }

    /// Returns the pieces of `t` shares of one epoch with the least doubt, ascending by origin. Equal
    /// inputs give the same choice, so that a repeated run finds the nodes' receipts again.
    pub(super) fn choose(
        &self,
        version: &VersionId,
        doubt: &dyn Fn(&Offered<'_>) -> u64,
    ) -> Option<Vec<&Offered<'a>>> {
        let total = |pieces: &Vec<&Offered<'a>>| pieces.iter().map(|p| doubt(p)).sum::<u64>();
        let sources = self.recovery.plan().survey().versions().get(version)?.sources();
        let choices = self.pieces.get(version)?.iter().filter_map(|(epoch, members)| {
            let source = sources.get(epoch)?;
            let best =
                |ways| self.ways(ways, doubt).min_by_key(|pieces| (total(pieces), pieces.len()));
            let mut members: Vec<_> = members.values().filter_map(best).collect();
            members.sort_by_key(|pieces| (total(pieces), pieces.len()));
            let mut pieces = members.get(..source.threshold())?.concat();
            pieces.sort_by_key(|piece| piece.origin());
            Some((std::cmp::Reverse(source.public.epoch), pieces))
        });
        choices.min_by_key(|(epoch, pieces)| (total(pieces), *epoch)).map(|(_, pieces)| pieces)
    }

    /// Returns the sets of pieces that each make one old share.
    fn ways<'p>(
        &self,
        ways: &'p Ways<'a>,
        doubt: &dyn Fn(&Offered<'_>) -> u64,
    ) -> impl Iterator<Item = Vec<&'p Offered<'a>>> {
        let papers = self.recovery.plan().survey().papers();
        let by_custodians = ways.custodians.iter().filter_map(move |(generation, pieces)| {
            let k = papers.generation(generation)?.generation.threshold().as_usize();
            let mut pieces: Vec<_> = pieces.values().collect();
            pieces.sort_by_key(|piece| doubt(piece));
            Some(pieces.get(..k)?.to_vec())
        });
        ways.disk.iter().map(|piece| vec![piece]).chain(by_custodians)
    }

    fn add(&mut self, parcel: &'a Parcel, piece: &'a Piece, to: &Reshare) {
        let (header, share) = (&parcel.body().header, &piece.share);
        // A disk may have an epoch that it did not list when the plan was written.
        let Some(source) = self.recovery.plan().survey().source(share) else { return };
        let commitments =
            piece.decode(to.committee.threshold()).filter(|_| piece.suite == to.suite);
        let Some(commitments) =
            commitments.filter(|dealt| self.is_due(parcel, piece, source, dealt))
        else {
            // A custodian deals what a node has sent it, which may have been no share.
            if header.custodian.is_none() {
                self.unusable.insert((header.dealer, Unusable::NotItsShare));
            }
            return;
        };
        let epochs = self.pieces.entry((share.key.clone(), share.version)).or_default();
        let ways = epochs.entry(share.epoch).or_default().entry(share.member).or_default();
        let offered = Offered { parcel, piece, commitments };
        match header.custodian {
            None => drop(ways.disk.get_or_insert(offered)),
            Some((generation, index)) => {
                ways.custodians.entry(generation).or_default().entry(index).or_insert(offered);
            }
        }
    }

    /// Returns whether a piece deals the value that its dealer holds: `C_0 = Y_d` for a disk, and for a
    /// custodian the backup's polynomial at its index.
    fn is_due(&self, parcel: &Parcel, piece: &Piece, source: &Source, dealt: &Commitments) -> bool {
        let (header, member) = (&parcel.body().header, piece.share.member);
        let expected = match header.custodian {
            None => (source.public.committee.member(member))
                .filter(|member| member.identity == header.dealer)
                .and_then(|_| source.public.decode_commitments().ok())
                .map(|epoch| epoch.verifying_key(member)),
            Some((generation, index)) => (self.recovery.plan().survey().papers())
                .generation(&generation)
                .filter(|account| account.generation.index_of(&header.dealer) == Some(index))
                .and_then(|_| source.backed.get(&generation)?.get(&member))
                .map(|backup| backup.verifying_key(index)),
        };
        expected == Some(dealt.constant())
    }
}
