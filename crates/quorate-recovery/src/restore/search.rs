//! The search for pieces that the new nodes accept.
//!
//! A rejection proves nothing, so it rules no piece out: otherwise one lying member could rule out all.
//! It only moves a piece back. Each set that has been tried branches into the best sets that lack one
//! of its pieces (Lawler 1972), so every set comes up in the end.

use super::pool::{Offered, Pool};
use crate::{call::Outcome, survey::VersionId};
use quorate_crypto::PublicKey;
use quorate_types::NodeIndex;
use std::collections::{BTreeMap, BTreeSet};

/// The most sets that the search of one version visits.
const MAX_VISITS: usize = 256;

/// The nodes that have rejected any value of a dealer.
pub(super) type Accusers = BTreeMap<PublicKey, BTreeSet<NodeIndex>>;

pub(super) struct Search<'a> {
    pool: &'a Pool<'a>,
    version: VersionId,
    /// The branches that are still open, each as the numbers of the pieces that it lacks.
    open: BTreeSet<BTreeSet<usize>>,
    visits: usize,
    tried: BTreeSet<Vec<usize>>,
    rejected: BTreeMap<usize, BTreeSet<NodeIndex>>,
}

impl<'a> Search<'a> {
    pub(super) fn new(pool: &'a Pool<'a>, version: VersionId) -> Self {
        let (tried, rejected) = (BTreeSet::new(), BTreeMap::new());
        Self { pool, version, open: [BTreeSet::new()].into(), visits: 0, tried, rejected }
    }

    /// Notes the members' outcomes of an attempt, and returns whether any rejects a piece.
    pub(super) fn take(
        &mut self,
        pieces: &[&Offered<'_>],
        outcomes: &BTreeMap<NodeIndex, Outcome>,
        accusers: &mut Accusers,
    ) -> bool {
        let mut is_rejected = false;
        for (node, outcome) in outcomes {
            let Outcome::Rejects(positions) = outcome else { continue };
            let wrong: Vec<_> =
                positions.iter().filter_map(|at| pieces.get(usize::from(*at))).collect();
            for piece in &wrong {
                is_rejected = true;
                self.rejected.entry(piece.number).or_default().insert(*node);
                // If all parts of a member are wrong, it has lied, or `k` custodians have.
                let mut own = pieces.iter().filter(|p| p.origin().member == piece.origin().member);
                let are_all_wrong = own.all(|p| wrong.iter().any(|w| w.number == p.number));
                let suspect = piece.backer().filter(|_| are_all_wrong).unwrap_or(piece.dealer());
                accusers.entry(*suspect).or_default().insert(*node);
            }
        }
        is_rejected
    }

    /// Returns the untried set that the fewest members have rejected. Among equals it prefers the
    /// dealers that have been rejected least in other versions.
    pub(super) fn next(&mut self, accusers: &Accusers) -> Option<Vec<&'a Offered<'a>>> {
        while self.visits < MAX_VISITS {
            self.visits += 1;
            let count = |nodes: Option<&BTreeSet<NodeIndex>>| nodes.map_or(0, |n| n.len() as u64);
            let doubt = |piece: &Offered<'_>| {
                (count(self.rejected.get(&piece.number)) << 24)
                    + count(accusers.get(piece.dealer()))
                    + count(piece.backer().and_then(|member| accusers.get(member)))
            };
            let branches = self.open.iter().filter_map(|lacking| {
                let doubt = |p: &Offered<'_>| (!lacking.contains(&p.number)).then(|| doubt(p));
                Some((self.pool.choose(&self.version, &doubt)?, lacking))
            });
            let ((_, pieces), lacking) =
                branches.min_by_key(|((doubt, _), lacking)| (*doubt, lacking.len()))?;
            let lacking = self.open.take(&lacking.clone())?;
            let numbers: Vec<usize> = pieces.iter().map(|piece| piece.number).collect();
            self.open.extend(numbers.iter().map(|number| &lacking | &[*number].into()));
            if self.tried.insert(numbers) {
                return Some(pieces);
            }
        }
        None
    }
}
