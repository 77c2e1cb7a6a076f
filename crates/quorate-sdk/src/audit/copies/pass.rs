//! Reads the uses and the postings in copies of logs.

use super::{LogCopies, LogCopy};
use crate::audit::{Use, page::Verifier};
use quorate_audit::TILE_WIDTH;
use quorate_board::{Held, VerifiedPosting, logged::Assembly};
use quorate_crypto::PublicKey;
use quorate_types::{
    AuditEntry, Cluster, Format, Member, Millis,
    uses::{PageEntry, UseQuery},
};
use std::{collections::BTreeMap, sync::Arc};

/// The progress of one pass over all copies.
pub(crate) struct Pass {
    pub(crate) copies: Arc<LogCopies>,
    /// For each copy, the next bundle and the time that it has reached; no time at its end.
    positions: Vec<(u64, Option<Millis>)>,
}

impl Pass {
    pub(crate) fn new(copies: &Arc<LogCopies>) -> Self {
        Self {
            copies: Arc::clone(copies),
            positions: vec![(0, Some(Millis(0))); copies.all().len()],
        }
    }

    /// Returns the time that all copies have reached; `None` at the end of the pass.
    pub(crate) fn horizon(&self) -> Option<Millis> {
        self.positions.iter().filter_map(|(_, reached)| *reached).min()
    }

    pub(crate) fn has_passed(&self, identity: &PublicKey, index: u64) -> bool {
        self.copies.all().iter().zip(&self.positions).any(|(copy, (next, _))| {
            copy.source.node.identity == *identity
                && copy.source.entries.contains(&index)
                && index / TILE_WIDTH < *next
        })
    }

    /// Reads one more bundle of the selected period in each copy that has not come beyond `horizon`.
    pub(in crate::audit) fn advance(
        &mut self,
        horizon: Millis,
        query: &UseQuery,
        verifier: &mut Verifier,
    ) -> Vec<Use> {
        let (since, until) = (query.selection.since, query.selection.until);
        let mut uses = Vec::new();
        for (copy, (next, reached)) in self.copies.all().iter().zip(&mut self.positions) {
            if reached.is_none_or(|reached| reached > horizon) {
                continue;
            }
            let found = copy.bundles.range(*next..).find_map(|(index, bundle)| {
                let (earliest, latest) = bundle.uses?;
                let is_selected = since <= Some(latest) && until.is_none_or(|end| earliest < end);
                is_selected.then_some((*index, latest))
            });
            *reached = found.map(|(_, latest)| latest);
            if let Some((index, _)) = found {
                *next = index + 1;
                uses.extend(copy.uses(index, query, verifier));
            }
        }
        uses
    }
}

impl LogCopies {
    /// Returns each posting that somebody has signed, and whether a trusted entry has it.
    ///
    /// Not a stable interface.
    #[doc(hidden)]
    pub fn postings(&self, cluster: &Cluster) -> Vec<(Held, bool)> {
        // Nodes log a posting again when a quorum confirms it.
        let rank = |(held, is_trusted): &(Held, bool)| (*is_trusted, held.confirmed.is_some());
        let mut found = BTreeMap::new();
        for copy in self.all() {
            for (index, _) in copy.bundles.iter().filter(|(_, bundle)| bundle.has_orders) {
                let mut assembly = Assembly::default();
                for PageEntry { index, leaf } in copy.entries(*index) {
                    let entry = AuditEntry::from_bytes(&leaf).ok();
                    let Some(stored) = entry.and_then(|e| assembly.push(&e.event)) else {
                        continue;
                    };
                    let Ok(posting) = VerifiedPosting::verify(cluster, &stored.signed) else {
                        continue;
                    };
                    let (hash, is_trusted) = (posting.hash(), index < copy.trusted);
                    // A node has verified it under the roster of its time, which may be neither the
                    // named nor the newest one.
                    let is_signed = is_trusted || !posting.signers().is_empty();
                    let (arrived, confirmed) = (stored.arrived, stored.confirmed);
                    let new = (Held { posting: Arc::new(posting), arrived, confirmed }, is_trusted);
                    if is_signed && found.get(&hash).is_none_or(|known| rank(known) < rank(&new)) {
                        found.insert(hash, new);
                    }
                }
            }
        }
        found.into_values().collect()
    }
}

impl LogCopy {
    fn uses(&self, index: u64, query: &UseQuery, verifier: &mut Verifier) -> Vec<Use> {
        let node = Member { index: self.source.node.index, identity: self.source.node.identity };
        let opened = verifier.open_copied(&node, query, &self.entries(index), index * TILE_WIDTH);
        let valid = opened.into_iter().filter_map(|used| {
            used.map_err(|defect| self.source.note(format!("it has an {defect}"))).ok()
        });
        let mut uses: Vec<_> = valid.collect();
        for entry in uses.iter_mut().flat_map(|used| &mut used.entries) {
            entry.is_unwitnessed = entry.index >= self.trusted;
        }
        uses
    }

    /// Returns the entries of a bundle, after those of the previous one if that spills into it.
    fn entries(&self, index: u64) -> Vec<PageEntry> {
        let spills = |before: &u64| self.bundles.get(before).is_some_and(|bundle| bundle.spills);
        let bundles = index.checked_sub(1).filter(spills).into_iter().chain([index]);
        let leaves = bundles.flat_map(|index| {
            (index * TILE_WIDTH..=u64::MAX).zip(self.leaves(index).unwrap_or_default())
        });
        leaves.map(|(index, leaf)| PageEntry { index, leaf }).collect()
    }
}
