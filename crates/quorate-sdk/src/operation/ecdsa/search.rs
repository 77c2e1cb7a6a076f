//! The search for `t` nodes that can sign together.
//!
//! A failed attempt rarely proves who caused it. It shows only that some group of nodes contains a
//! faulty one. The search never asks such a group again, and prefers nodes that were in few of
//! them. No liar can make it rule out a set of honest nodes.

use super::stock::{Nodes, Preference};
use quorate_types::NodeIndex;
use std::collections::BTreeMap;

/// The limit for steps in choosing one set. A large committee has too many sets to try all.
const MAX_STEPS: usize = 20_000;

/// The evidence from the failed attempts of one call.
#[derive(Default)]
pub(super) struct Search {
    /// Groups that contain a liar: an accuser with the accused, or all signers of an attempt.
    disputes: Vec<Nodes>,
    /// Sets that kept running out of time, which may be the network's fault.
    stalled: Vec<Nodes>,
    strikes: BTreeMap<NodeIndex, usize>,
}

impl Search {
    /// Returns the most promising `t` candidates that no evidence rules out.
    pub(super) fn choose(
        &self,
        mut candidates: Vec<NodeIndex>,
        t: usize,
        preference: &Preference,
    ) -> Option<Nodes> {
        // `None` and `false` sort first, so nodes without a mark against them lead.
        candidates.sort_by_key(|node| {
            let is_new = !preference.signers.contains(node);
            let is_suspect = preference.suspects.contains(node);
            // The index breaks ties, so that all clients pick the same set and share its pairs.
            let place = (preference.ranking.distance(*node), *node);
            (self.strikes.get(node), preference.unreliable.get(node), is_new, is_suspect, place)
        });
        let mut set = Nodes::new();
        self.complete(&mut set, &candidates, t, &mut 0).then_some(set)
    }

    /// Extends `set` to `t` nodes by backtracking, with the earliest candidates that fit.
    fn complete(
        &self,
        set: &mut Nodes,
        candidates: &[NodeIndex],
        t: usize,
        steps: &mut usize,
    ) -> bool {
        // Prune every set that contains a disputed or stalled group.
        if self.disputes.iter().chain(&self.stalled).any(|group| group.is_subset(set)) {
            return false;
        }
        if set.len() == t {
            return true;
        }
        for (at, node) in candidates.iter().enumerate() {
            *steps += 1;
            // Give up when the budget is spent, or too few candidates remain to reach `t`.
            if *steps > MAX_STEPS || set.len() + candidates.len() - at < t {
                break;
            }
            set.insert(*node);
            // Only later candidates can follow, so each set is visited once.
            if self.complete(set, &candidates[at + 1..], t, steps) {
                return true;
            }
            set.remove(node);
        }
        false
    }

    pub(super) fn note_dispute(&mut self, group: Nodes) {
        self.strike(group.iter().copied());
        self.disputes.push(group);
    }

    /// Gives up on a set. `awaited` has each node as often as a signer waited for it.
    pub(super) fn note_stalled(&mut self, set: Nodes, awaited: &[NodeIndex]) {
        // All members get a strike, since a liar chooses whom it claims to wait for.
        self.strike(set.iter().chain(awaited).copied());
        self.stalled.push(set);
    }

    /// Returns the likely liars, given that the nodes in `cleared` have signed correctly.
    pub(super) fn suspects(&self, cleared: &Nodes) -> Nodes {
        let involved: Nodes = self.disputes.iter().flat_map(|group| group - cleared).collect();
        // A single liar is the simplest explanation, and it is part of every dispute.
        let in_all: Nodes = (involved.iter().copied())
            .filter(|node| self.disputes.iter().all(|group| group.contains(node)))
            .collect();
        if in_all.is_empty() { involved } else { in_all }
    }

    fn strike(&mut self, nodes: impl Iterator<Item = NodeIndex>) {
        for node in nodes {
            *self.strikes.entry(node).or_default() += 1;
        }
    }
}

#[cfg(test)]
pub(super) mod tests {
    use super::*;

    pub(crate) fn nodes(indices: impl IntoIterator<Item = u16>) -> Nodes {
        indices.into_iter().map(|index| NodeIndex::new(index).unwrap()).collect()
    }

    /// Returns the number of spoiled attempts before an honest set, and the suspects.
    fn outlast(liars: &Nodes, t: usize, n: u16) -> Option<(usize, Nodes)> {
        let mut search = Search::default();
        loop {
            let set = search.choose(Vec::from_iter(nodes(1..=n)), t, &Preference::default())?;
            if set.is_disjoint(liars) {
                return Some((search.disputes.len(), search.suspects(&set)));
            }
            search.note_dispute(set);
        }
    }

    #[test]
    fn one_liar_spoils_few_attempts() {
        for (t, n) in [(2, 3), (3, 5), (5, 9), (22, 64)] {
            for liar in 1..=n {
                let (spoiled, suspects) = outlast(&nodes([liar]), t, n).unwrap();
                assert!(spoiled <= 2, "{liar} in {t} of {n} spoiled {spoiled}");
                assert_eq!(suspects.is_superset(&nodes([liar])), spoiled > 0);
            }
        }
    }

    #[test]
    fn two_liars_never_stop_three_of_five() {
        for first in 1..=5 {
            for second in 1..first {
                let liars = nodes([first, second]);
                let (_, suspects) = outlast(&liars, 3, 5).unwrap();
                assert!(suspects.is_subset(&liars));
            }
        }
        assert_eq!(outlast(&nodes([1, 3, 5]), 3, 5), None);
    }

    #[test]
    fn false_accusation_excludes_no_honest_set() {
        let mut search = Search::default();
        for accused in 2..=4 {
            search.note_dispute(nodes([1, accused]));
        }
        let set = search.choose(Vec::from_iter(nodes(1..=4)), 3, &Preference::default());
        assert_eq!(set, Some(nodes(2..=4)));
        assert_eq!(search.suspects(&Nodes::new()), nodes([1]));
    }

    #[test]
    fn later_calls_avoid_a_node_that_stalls() {
        let stock = crate::operation::ecdsa::stock::Stock::default();
        for expected in [[1, 2], [1, 3], [2, 3]] {
            let all = Vec::from_iter(nodes(1..=3));
            let set = Search::default().choose(all, 2, &stock.preference()).unwrap();
            assert_eq!(set, nodes(expected));
            // Node 1 stalls, and claims to wait for its peer.
            set.into_iter().for_each(|node| stock.note_failure(node));
        }
    }

    #[test]
    fn nearest_signers_are_chosen_unless_suspected() {
        let ranking = crate::request::distances::Ranking::from_millis(&[300, 20, 180, 100, 60]);
        let mut preference = Preference { ranking, ..Preference::default() };
        let all = Vec::from_iter(nodes(1..=5));
        assert_eq!(Search::default().choose(all.clone(), 3, &preference), Some(nodes([2, 4, 5])));
        preference.suspects = nodes([2]);
        assert_eq!(Search::default().choose(all, 3, &preference), Some(nodes(3..=5)));
    }

    #[test]
    fn paired_signers_stay_until_one_fails() {
        let all = Vec::from_iter(nodes(1..=5));
        let mut preference = Preference { signers: nodes(3..=5), ..Preference::default() };
        assert_eq!(Search::default().choose(all.clone(), 3, &preference), Some(nodes(3..=5)));
        preference.unreliable.insert(NodeIndex::new(4).unwrap(), 1);
        preference.suspects = nodes([1]);
        assert_eq!(Search::default().choose(all, 3, &preference), Some(nodes([2, 3, 5])));
    }
}
