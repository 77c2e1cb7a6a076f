//! The pieces that dealers have returned and that pass the public checks, and the choice among them.

use super::epoch::Origin;
use crate::{
    parcel::{Parcel, Piece, may_return},
    plan::Recovery,
    survey::{Source, VersionId},
};
use quorate_crypto::{PublicKey, ShareIndex, sharing::Commitments};
use quorate_types::{EpochPublic, Hash, NodeIndex, Reshare};
use std::collections::{BTreeMap, BTreeSet};

/// A piece whose first commitment is right.
#[derive(Debug)]
pub(super) struct Offered<'a> {
    /// Identifies it in the pool.
    pub(super) number: usize,
    pub(super) parcel: &'a Parcel,
    pub(super) piece: &'a Piece,
    /// The epoch of the share that it deals.
    pub(super) source: &'a EpochPublic,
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

    /// Returns the member of a hybrid key whose parts a custodian passes on, unable to check them.
    pub(super) fn backer(&self) -> Option<&PublicKey> {
        let committee = &self.source.committee;
        self.origin().custodian.and(committee.seating())?;
        committee.member(self.piece.share.member).map(|member| &member.identity)
    }
}

/// The pieces for one old share: from its disk, and from the custodians of each generation, by the
/// polynomial that they hold parts of.
#[derive(Debug, Default)]
struct Ways<'a> {
    disk: Option<Offered<'a>>,
    custodians: BTreeMap<(Hash, usize), BTreeMap<ShareIndex, Offered<'a>>>,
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
    count: usize,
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
            count: 0,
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
        self.choose(version, &|_| Some(0)).is_some()
    }

    /// Returns the pieces of `t` shares of one epoch with the least doubt, ascending by origin, and that
    /// doubt. Pieces without a figure are left out. Equal inputs give the same choice, so that a repeated
    /// run finds the nodes' receipts again.
    pub(super) fn choose(&self, version: &VersionId, doubt: Doubt<'_>) -> Option<Choice<'_, 'a>> {
        let sources = self.recovery.plan().survey().versions().get(version)?.sources();
        let choices = self.pieces.get(version)?.iter().filter_map(|(epoch, members)| {
            let source = sources.get(epoch)?;
            let members = members.values().filter_map(|ways| self.best_way(ways, doubt));
            let (doubt, mut pieces) = least(members.collect(), source.threshold())?;
            pieces.sort_by_key(|piece| piece.origin());
            Some(((doubt, std::cmp::Reverse(source.public.epoch)), pieces))
        });
        choices.min_by_key(|(rank, _)| *rank).map(|((doubt, _), pieces)| (doubt, pieces))
    }

    /// Returns the best set of pieces that makes one old share.
    fn best_way<'p>(&self, ways: &'p Ways<'a>, doubt: Doubt<'_>) -> Option<Choice<'p, 'a>> {
        let papers = self.recovery.plan().survey().papers();
        let alone = |piece: &'p Offered<'a>| Some((doubt(piece)?, vec![piece]));
        let by_custodians = ways.custodians.iter().filter_map(|((generation, _), pieces)| {
            let k = papers.generation(generation)?.generation.threshold().as_usize();
            least(pieces.values().filter_map(alone).collect(), k)
        });
        ways.disk.iter().filter_map(alone).chain(by_custodians).min_by_key(cost)
    }

    fn add(&mut self, parcel: &'a Parcel, piece: &'a Piece, to: &Reshare) {
        let (header, share) = (&parcel.body().header, &piece.share);
        // A disk may have an epoch that it did not list when the plan was written.
        let recovery = self.recovery;
        let Some(source) = recovery.plan().survey().source(share) else { return };
        if !may_return(&source.public.committee, &to.committee) {
            return;
        }
        let dealt = piece.decode(to.committee.threshold()).filter(|_| piece.suite == to.suite);
        let due = dealt.as_ref().map(|dealt| self.due(parcel, piece, source, dealt));
        let (Some(commitments), Some(due @ [_, ..])) = (dealt, due.as_deref()) else {
            // A custodian deals what a node has sent it, which may have been no share.
            if header.custodian.is_none() {
                self.unusable.insert((header.dealer, Unusable::NotItsShare));
            }
            return;
        };
        let epochs = self.pieces.entry((share.key.clone(), share.version)).or_default();
        let ways = epochs.entry(share.epoch).or_default().entry(share.member).or_default();
        for polynomial in due {
            self.count += 1;
            let (source, commitments) = (&source.public, commitments.clone());
            let offered = Offered { number: self.count, parcel, piece, source, commitments };
            match header.custodian {
                None => ways.disk.get_or_insert(offered),
                Some((generation, index)) => (ways.custodians.entry((generation, *polynomial)))
                    .or_default()
                    .entry(index)
                    .or_insert(offered),
            };
        }
    }

    /// Returns the positions of the polynomials whose value at its dealer a piece deals. For a disk that
    /// is the epoch's, `C_0 = Y_d`; for a custodian, any that the member has signed in a backup,
    /// with the same numbers of a layer.
    fn due(
        &self,
        parcel: &Parcel,
        piece: &Piece,
        source: &Source,
        dealt: &Commitments,
    ) -> Vec<usize> {
        let (header, member) = (&parcel.body().header, piece.share.member);
        let expected: Vec<_> = match header.custodian {
            None => (source.public.committee.member(member))
                .filter(|member| member.identity == header.dealer)
                .and_then(|_| source.public.decode_commitments().ok())
                .map(|epoch| Some(epoch.verifying_key(member)))
                .into_iter()
                .collect(),
            Some((generation, index)) => (self.recovery.plan().survey().papers())
                .generation(&generation)
                .filter(|account| account.generation.index_of(&header.dealer) == Some(index))
                .into_iter()
                .flat_map(|_| source.polynomials(&generation, member))
                .map(|backup| {
                    let is_same = piece.passes_on(&backup.digests, index);
                    is_same.then(|| backup.commitments.verifying_key(index))
                })
                .collect(),
        };
        (0..expected.len()).filter(|at| expected[*at] == Some(dealt.constant())).collect()
    }
}

/// Rates a piece; `None` rules it out.
type Doubt<'d> = &'d dyn Fn(&Offered<'_>) -> Option<u64>;
/// Pieces, with the sum of their doubts.
type Choice<'p, 'a> = (u64, Vec<&'p Offered<'a>>);

fn cost((doubt, pieces): &Choice<'_, '_>) -> (u64, usize) {
    (*doubt, pieces.len())
}

/// Joins the `count` best choices.
fn least<'p, 'a>(mut choices: Vec<Choice<'p, 'a>>, count: usize) -> Option<Choice<'p, 'a>> {
    choices.sort_by_key(cost);
    let (doubts, pieces): (Vec<u64>, Vec<_>) = choices.get(..count)?.iter().cloned().unzip();
    Some((doubts.iter().sum(), pieces.concat()))
}
