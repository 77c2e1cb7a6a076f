//! Chooses the order on which the next one about a subject builds.
//!
//! The next order repeats what its base gives, under a hash that no veto names. So fewer than `t` nodes
//! that have taken a vetoed order, or say so, must not make it the base.

use super::Answers;
use crate::{operator::Operator, read::waiting::Vetoes, timing::COOLING_DETOUR};
use quorate_sdk::{Error, internal::now};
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
            vetoes = Box::pin(self.vetoes_within(patience)).await.unwrap_or_default();
            chosen = reports.choose(Some(&vetoes));
        }
        let Some(vetoed) = chosen.filter(|order| reports.is_stopped(*order, &vetoes)) else {
            return Ok((chosen.map(|order| believed[&order].clone()), None));
        };
        let unclear = || match answers.by.len() < threshold {
            true => self.too_few(answers, threshold),
            false => Error::Invalid(format!(
                "some nodes have applied the vetoed order {}, and the value before it is unclear; \
                 to end access meanwhile, use quorate freeze or quorate client revoke",
                vetoed.short()
            )),
        };
        let predecessor = reports.before(vetoed, &vetoes).ok_or_else(unclear)?;
        if predecessor == Hash::default() {
            return Ok((None, Some(vetoed)));
        }
        let topics = Vec::from_iter(Topic::subject(&believed[&vetoed].order().action));
        let before = self.history(&topics).await?.into_iter().find(|o| o.hash() == predecessor);
        Ok((Some(before.ok_or_else(unclear)?), Some(vetoed)))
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
    predecessor: Hash,
    lineage: Option<Lineage>,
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

    /// Returns whether an order has no veto, and follows none that a veto has stopped. If it gives, a
    /// node that lacks it must have said so.
    fn is_clear(&self, order: &Candidate, vetoes: &Vetoes) -> bool {
        let lacks = |node| self.bases.get(node).is_some_and(|base| *base != order.hash);
        !vetoes.orders.contains(&order.hash)
            && !self.is_stopped(order.predecessor, vetoes)
            && (!order.gives || vetoes.nodes.iter().any(lacks))
    }

    /// Returns the order that can stand in for a vetoed one, with zeros for the initial value. It must
    /// be all that the signers saw, and must bring back no deletion.
    fn before(&self, vetoed: Hash, vetoes: &Vetoes) -> Option<Hash> {
        let order = self.believed.iter().find(|order| order.hash == vetoed)?;
        let lineage = order.lineage.as_ref()?;
        let is_plain = lineage.merges.is_empty() && !lineage.effect.cancels;
        (is_plain && !self.is_stopped(order.predecessor, vetoes)).then_some(order.predecessor)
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
            predecessor: order.order().predecessor,
            lineage: Lineage::from_order(order.order()),
        }
    }
}

pub(super) fn revision(order: &VerifiedOrder) -> u64 {
    order.order().action.revises().map_or(0, |(_, revision)| revision)
}

#[cfg(test)]
mod tests {
    use super::*;
    use quorate_types::authority::{Effect, lineage::prefix};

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
            predecessor: if hash == NEW { OLD } else { Hash::default() },
            lineage: Some(Lineage { effect: Effect::default(), merges: Vec::new() }),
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
    fn lone_order_falls_with_its_vetoed_predecessor() {
        let (mut reports, between) = (reports(&[NEW, OLD, OLD, OLD]), Hash([3; 32]));
        assert_eq!(reports.choose(Some(&vetoes(&[OLD], 4))), Some(NEW), "that veto was too late");
        reports.believed[1].predecessor = between;
        assert_eq!(reports.choose(Some(&vetoes(&[between], 4))), Some(OLD));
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

    #[test]
    fn only_a_plain_predecessor_stands_in_for_a_vetoed_order() {
        let (mut reports, one) = (reports(&[NEW]), vetoes(&[NEW], 1));
        assert_eq!(reports.before(NEW, &one), Some(OLD));
        assert_eq!(reports.before(NEW, &vetoes(&[NEW, OLD], 1)), None);

        let ends_fork = Lineage { effect: Effect::default(), merges: vec![prefix(&Hash([3; 32]))] };
        let cancels =
            Lineage { effect: Effect { cancels: true, ..Effect::default() }, merges: Vec::new() };
        for lineage in [None, Some(ends_fork), Some(cancels)] {
            reports.believed[1].lineage = lineage;
            assert_eq!(reports.before(NEW, &one), None);
        }
    }
}
