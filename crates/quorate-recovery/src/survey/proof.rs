//! Counts the nodes that acknowledge each order. Signatures alone do not show that it took effect: it
//! may never have been submitted, or was vetoed.

use super::{Survey, last_recovery};
use crate::{acknowledged::Acknowledged, plan::is_hold};
use quorate_crypto::PublicKey;
use quorate_types::{
    Cluster, Committee, Hash, KeyName, VerifiedOrder,
    authority::{
        Holds, Lineage,
        proof::{Claim, stated_effect},
    },
};
use std::collections::{BTreeMap, BTreeSet};

/// How far the sources show that an order took effect, best first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Evidence {
    /// The seal has it, or `t` nodes acknowledge it or a successor.
    Proven,
    /// Fewer than `t` nodes acknowledge anything, as in an earlier release's files. But that release
    /// stored such an order only by applying it.
    Presumed,
    /// It may have taken effect.
    Doubtful,
    /// As far as the sources reach, no quorum has applied it.
    Unapplied,
}

/// The verified acknowledgements in the sources.
#[derive(Debug, Default)]
pub(super) struct Tally {
    /// The most that each node has stated of each hash.
    holds: BTreeMap<Hash, BTreeMap<PublicKey, Holds>>,
    signers: BTreeSet<PublicKey>,
    /// The nodes that have not left before the newest seal.
    current: BTreeSet<PublicKey>,
    /// The threshold for what concerns no known key: the highest of all, or else a majority.
    threshold: usize,
}

impl Tally {
    /// Keeps what the pages say about the wanted hashes.
    pub(super) fn new(
        cluster: &Cluster,
        pages: impl Iterator<Item = Acknowledged>,
        is_wanted: impl Fn(&Hash) -> bool,
        highest: Option<usize>,
    ) -> Self {
        let since_seal = cluster.sealing_roster().version..=cluster.roster().version;
        let nodes = since_seal.filter_map(|at| cluster.roster_at(at)).flat_map(|(r, _)| &r.nodes);
        let mut tally = Self {
            current: nodes.map(|node| node.identity).collect(),
            threshold: highest.unwrap_or(cluster.roster().nodes.len() / 2 + 1),
            ..Self::default()
        };
        for page in pages {
            let Some(node) = page.signer(cluster) else { continue };
            tally.signers.insert(node.identity);
            for (hash, holds) in page.entries().filter(|(hash, _)| is_wanted(hash)) {
                let known = tally.holds.entry(hash).or_default().entry(node.identity);
                known.and_modify(|known| *known = holds.max(*known)).or_insert(holds);
            }
        }
        tally
    }

    fn nodes(&self, hash: &Hash, wanted: Holds) -> impl Iterator<Item = &PublicKey> {
        let stated = self.holds.get(hash).into_iter().flatten();
        stated.filter(move |(_, holds)| **holds == wanted).map(|(node, _)| node)
    }
}

impl Survey {
    /// Returns whether `t` nodes acknowledge that a rule has passed its cooling-off; `None` if fewer
    /// acknowledge anything.
    #[must_use]
    pub fn has_passed(&self, posting: &Hash) -> Option<bool> {
        let can_tell = self.include_honest(self.tally.signers.iter(), None);
        can_tell.then(|| self.include_honest(self.tally.nodes(posting, Holds::Whole), None))
    }

    /// Returns whether `t` of a key's holders, present or former, acknowledge that a rule about it has
    /// passed. So many could use the key without any rule. Not a stable interface.
    #[doc(hidden)]
    #[must_use]
    pub fn has_passed_at_holders(&self, posting: &Hash, key: &KeyName) -> bool {
        self.include_honest(self.tally.nodes(posting, Holds::Whole), Some(key))
    }

    /// Returns whether nodes have provably applied an order. Not a stable interface.
    #[doc(hidden)]
    #[must_use]
    pub fn was_applied(&self, order: &Hash) -> bool {
        // A recovery seals a key's whole chain, also a reshare at its end that was only signed.
        self.orders.get(order).is_some_and(|order| {
            self.evidence(order) == Evidence::Proven
                && (order.order().roster_version >= last_recovery(&self.cluster, u32::MAX)
                    || self.is_acknowledged(order))
        })
    }

    /// Returns whether `t` nodes state that they have applied this very order.
    pub(super) fn is_acknowledged(&self, order: &VerifiedOrder) -> bool {
        let hash = order.hash();
        self.include_honest(self.tally.nodes(&hash, Holds::Whole), order.order().action.key())
    }

    /// Returns whether nodes that could know an unproven order have spoken, and none has applied it.
    pub(super) fn is_denied(&self, order: &VerifiedOrder) -> bool {
        self.evidence(order) != Evidence::Proven
            && order.order().roster_version >= last_recovery(&self.cluster, u32::MAX)
            && !self.tally.signers.is_disjoint(&self.tally.current)
            && self.tally.nodes(&order.hash(), Holds::Whole).next().is_none()
    }

    /// Weighs the evidence for every order.
    pub(super) fn weigh_orders(&mut self, is_sealed: impl Fn(&Hash) -> bool) {
        // Commands build an order on what the nodes report.
        let followed: BTreeSet<Hash> = self.orders().filter_map(|o| self.replaced_by(o)).collect();
        let weigh = |order: &VerifiedOrder| {
            // Nodes take a hold at any time and without their peers.
            if is_sealed(&order.hash()) || is_hold(order.order()) {
                return Evidence::Proven;
            }
            self.weigh(order, followed.contains(&order.hash()))
        };
        let mut evidence: BTreeMap<_, _> = self.orders().map(|o| (o.hash(), weigh(o))).collect();
        let proven = evidence.iter().filter(|(_, evidence)| **evidence == Evidence::Proven);
        let mut open: Vec<Hash> = proven.map(|(hash, _)| *hash).collect();
        while let Some(hash) = open.pop() {
            let Some(before) = self.replaced_by(&self.orders[&hash]) else { continue };
            if evidence.insert(before, Evidence::Proven) != Some(Evidence::Proven) {
                open.push(before);
            }
        }
        self.evidence = evidence;
    }

    pub(super) fn evidence(&self, order: &VerifiedOrder) -> Evidence {
        self.evidence.get(&order.hash()).copied().unwrap_or(Evidence::Doubtful)
    }

    /// Returns whether `t` nodes obey the withdrawals of an order, and nothing else of it.
    pub(super) fn only_narrows(&self, order: &VerifiedOrder) -> bool {
        let (action, hash) = (&order.order().action, order.hash());
        action.revises().is_some()
            && self.include_honest(self.tally.nodes(&hash, Holds::Withdrawals), action.key())
    }

    /// Returns whether as many members have applied an order as must consent to a destruction.
    pub(super) fn could_destroy(&self, order: &VerifiedOrder, committee: &Committee) -> bool {
        let hash = order.hash();
        let nodes: BTreeSet<_> = self.tally.nodes(&hash, Holds::Whole).collect();
        let members = committee.members().iter().filter(|member| nodes.contains(&member.identity));
        let members = members.map(|member| member.index).collect();
        self.evidence(order) == Evidence::Proven
            && Claim::Cancels.shortfall(committee, self.cluster.roster(), &members).is_none()
    }

    fn weigh(&self, order: &VerifiedOrder, is_followed: bool) -> Evidence {
        let (stated, hash) = (order.order(), order.hash());
        let key = stated.action.key();
        if self.is_acknowledged(order) {
            return Evidence::Proven;
        }
        let is_claimed = self.tally.nodes(&hash, Holds::Whole).next().is_some();
        let predates_recovery = stated.roster_version < last_recovery(&self.cluster, u32::MAX)
            && !self.doubts.lacks_seal;
        // A recovery's seal has all that it has carried, which includes no state.
        let was_left_behind = predates_recovery && order.key_state().is_none();
        if self.include_honest(self.tally.signers.iter(), key) || was_left_behind {
            // The nodes of a recovery know nothing about a key that it has left out.
            let is_unknown =
                predates_recovery && key.is_some_and(|key| self.versions_of(key).next().is_none());
            let is_open = is_unknown || is_claimed && !self.only_narrows(order);
            return if is_open { Evidence::Doubtful } else { Evidence::Unapplied };
        }
        // Nodes and homes also keep an order of which only the withdrawals count.
        let effect = stated_effect(stated);
        let is_mixed = effect.gives && (effect.withdraws || effect.cancels);
        if is_mixed && Lineage::from_order(stated).is_some() && !is_followed {
            Evidence::Doubtful
        } else {
            Evidence::Presumed
        }
    }

    /// Returns the predecessor of an order, if that is known and about the same value or chain.
    fn replaced_by(&self, order: &VerifiedOrder) -> Option<Hash> {
        let place = |order: &VerifiedOrder| {
            (order.order().chain(), order.order().action.revises().map(|(subject, _)| subject))
        };
        let before = self.orders.get(&order.order().predecessor)?;
        (place(order) == place(before) && place(order) != (None, None)).then(|| before.hash())
    }

    /// Returns whether one of these nodes is honest. A retired node counts only for a key whose newest
    /// shares it holds.
    fn include_honest<'a>(
        &self,
        nodes: impl Iterator<Item = &'a PublicKey>,
        key: Option<&KeyName>,
    ) -> bool {
        let versions = key.into_iter().flat_map(|key| self.versions_of(key));
        let committees: Vec<_> = versions.map(|v| &v.newest().public().committee).collect();
        let counts = |node: &&PublicKey| {
            self.tally.current.contains(*node)
                || committees.iter().flat_map(|c| c.members()).any(|m| m.identity == **node)
        };
        let indices = nodes.filter(counts).filter_map(|node| self.cluster.entry_of(node));
        let indices: BTreeSet<_> = indices.map(|node| node.index).collect();
        let threshold = committees.iter().map(|c| c.threshold().as_usize()).max();
        indices.len() >= threshold.unwrap_or(self.tally.threshold)
    }
}
