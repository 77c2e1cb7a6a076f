//! Chooses the order on which the next one about a subject builds.
//!
//! The next order repeats what its base gives, under a hash that no veto names. So fewer than `t` nodes
//! that have taken a vetoed order, or say so, must not make it the base.

use super::{Answers, Operator};
use crate::{
    board::CoolingOff,
    error::Error,
    timing::{COOLING_DETOUR, now},
};
use quorate_types::{
    Hash, NodeIndex, VerifiedOrder,
    authority::{Lineage, proof::stated_effect, query::ValueReport},
    history::Topic,
};
use std::{cmp::Reverse, collections::BTreeMap};

impl Operator {
    /// Returns the base, and the vetoed order after it that the reports would have chosen.
    pub(super) async fn base(
        &self,
        answers: &Answers<ValueReport>,
        believed: &BTreeMap<Hash, VerifiedOrder>,
        threshold: usize,
    ) -> Result<(Option<VerifiedOrder>, Option<Hash>), Error> {
        let roster = self.cluster().roster_hash();
        let reports = Reports {
            bases: answers.by.iter().map(|(node, report)| (*node, report.base)).collect(),
            believed: believed.values().map(|order| Candidate::new(order, roster)).collect(),
            threshold,
        };
        let (mut chosen, mut vetoes) = (reports.choose(None), Vetoes::default());
        if let Some(order) = chosen.filter(|order| reports.count(*order) < threshold) {
            // Neither hanging nodes nor an unreadable board may hold up a withdrawal.
            let patience = (reports.count(order) == answers.by.len()).then_some(COOLING_DETOUR);
            vetoes = Vetoes::new(
                Box::pin(self.cooling_off_within(patience)).await.unwrap_or_default().0,
            );
            chosen = reports.choose(Some(&vetoes));
        }
        let Some(vetoed) = chosen.filter(|order| reports.is_stopped(*order, &vetoes)) else {
            return Ok((chosen.map(|order| believed[&order].clone()), None));
        };
        let (order, unknown) = (believed[&vetoed].order(), || self.too_few(answers, threshold));
        // The predecessor must be all that the signers saw, and must bring back no deletion.
        if Lineage::from_order(order).is_none_or(|own| own.effect.cancels || !own.merges.is_empty())
            || reports.is_stopped(order.predecessor, &vetoes)
        {
            return Err(unknown());
        }
        if order.predecessor == Hash::default() {
            return Ok((None, Some(vetoed)));
        }
        let history = self.history(&Vec::from_iter(Topic::subject(&order.action))).await?;
        let before = history.into_iter().find(|before| before.hash() == order.predecessor);
        Ok((Some(before.ok_or_else(unknown)?), Some(vetoed)))
    }
}

/// The base that each node has signed, with zeros for none.
struct Reports {
    bases: BTreeMap<NodeIndex, Hash>,
    believed: Vec<Candidate>,
    threshold: usize,
}

struct Candidate {
    hash: Hash,
    revision: u64,
    keeps_key: bool,
    gives: bool,
    /// Whether it could still be submitted, so that one report is enough.
    is_fresh: bool,
}

/// The orders that have a veto, according to these nodes.
#[derive(Default)]
struct Vetoes {
    orders: Vec<Hash>,
    nodes: Vec<NodeIndex>,
}

impl Reports {
    /// Returns the best of the reported orders. `vetoes` is `None` before they have been asked for.
    fn choose(&self, vetoes: Option<&Vetoes>) -> Option<Hash> {
        let reported = || self.believed.iter().filter(|order| self.count(order.hash) > 0);
        let vouched = reported().filter(|order| {
            self.count(order.hash) >= self.threshold
                || order.is_fresh && vetoes.is_none_or(|vetoes| self.is_clear(order, vetoes))
        });
        // As at the nodes: of two states of one revision, the one that keeps the key is higher.
        let highest = vouched.max_by_key(|o| (o.revision, o.keeps_key, self.count(o.hash)));
        // Without `t` equal reports, the value that most nodes hold is the safest to narrow.
        let commonest = reported().max_by_key(|o| (self.count(o.hash), Reverse(o.revision)));
        let commonest = commonest.filter(|o| self.count(o.hash) > self.count(Hash::default()));
        highest.or(commonest).map(|order| order.hash)
    }

    /// Returns whether an order has no veto. If it gives, a node that lacks it must have said so.
    fn is_clear(&self, order: &Candidate, vetoes: &Vetoes) -> bool {
        let lacks = |node| self.bases.get(node).is_some_and(|base| *base != order.hash);
        !vetoes.orders.contains(&order.hash) && (!order.gives || vetoes.nodes.iter().any(lacks))
    }

    fn is_stopped(&self, order: Hash, vetoes: &Vetoes) -> bool {
        self.count(order) < self.threshold && vetoes.orders.contains(&order)
    }

    fn count(&self, order: Hash) -> usize {
        self.bases.values().filter(|base| **base == order).count()
    }
}

impl Candidate {
    fn new(order: &VerifiedOrder, roster: Hash) -> Self {
        Self {
            hash: order.hash(),
            revision: revision(order),
            keeps_key: order.key_state().is_none_or(|state| state.deletion.is_none()),
            gives: stated_effect(order.order()).gives,
            is_fresh: order.order().roster_hash == roster
                && !order.is_mandated()
                && order.check_fresh(now()).is_ok(),
        }
    }
}

impl Vetoes {
    fn new(state: CoolingOff) -> Self {
        // A node that has applied an order holds its veto, but does not list the order as vetoed.
        let named = state.vetoes.iter().filter_map(|veto| veto.order);
        let announced = state.orders.iter().map(|waiting| waiting.order);
        let orders = announced.filter(|order| state.is_vetoed(order)).chain(named).collect();
        Self { orders, nodes: state.nodes }
    }
}

pub(super) fn revision(order: &VerifiedOrder) -> u64 {
    order.order().action.revises().map_or(0, |(_, revision)| revision)
}

#[cfg(test)]
mod tests {
    use super::*;

    const OLD: Hash = Hash([1; 32]);
    const NEW: Hash = Hash([2; 32]);

    fn nodes() -> impl Iterator<Item = NodeIndex> {
        (1..).map(|index| NodeIndex::new(index).unwrap())
    }

    /// Creates reports about two grants under a threshold of three. Only the newer one is fresh.
    fn reports(bases: &[Hash]) -> Reports {
        let grant = |hash, revision| Candidate {
            hash,
            revision,
            keeps_key: true,
            gives: true,
            is_fresh: hash == NEW,
        };
        let bases = nodes().zip(bases.iter().copied()).collect();
        Reports { bases, believed: vec![grant(OLD, 1), grant(NEW, 2)], threshold: 3 }
    }

    fn vetoes(orders: &[Hash], answering: usize) -> Vetoes {
        Vetoes { orders: orders.to_vec(), nodes: nodes().take(answering).collect() }
    }

    #[test]
    fn lone_grant_counts_only_if_another_node_shows_no_veto() {
        let reports = reports(&[NEW, OLD, OLD, OLD]);
        assert_eq!(reports.choose(Some(&vetoes(&[], 2))), Some(NEW));
        assert_eq!(reports.choose(Some(&vetoes(&[], 1))), Some(OLD));
        assert_eq!(reports.choose(Some(&vetoes(&[NEW], 4))), Some(OLD));
    }

    #[test]
    fn unreadable_board_undoes_no_withdrawal_and_no_undisputed_grant() {
        let (mut withdrawn, unread) = (reports(&[NEW, OLD, OLD, OLD]), Vetoes::default());
        withdrawn.believed[1].gives = false;
        assert_eq!(withdrawn.choose(Some(&unread)), Some(NEW));
        assert_eq!(reports(&[NEW]).choose(Some(&unread)), Some(NEW));
    }

    #[test]
    fn veto_stops_the_commonest_order_below_the_threshold() {
        let vetoes = vetoes(&[NEW], 3);
        for (bases, is_stopped) in
            [(&[NEW][..], true), (&[NEW, NEW, OLD], true), (&[NEW; 3], false)]
        {
            assert_eq!(reports(bases).choose(Some(&vetoes)), Some(NEW));
            assert_eq!(reports(bases).is_stopped(NEW, &vetoes), is_stopped);
        }
    }
}
