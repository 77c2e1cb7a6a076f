//! The nodes that have let the client down, so that its next sets of signers avoid them.

use crate::request::{distances::Ranking, rest::Rest};
use quorate_host::sync::lock;
use quorate_types::NodeIndex;
use std::{collections::BTreeSet, sync::Mutex};

/// The nodes that were silent, busy or wrong, the most recent last. Each appears once.
#[derive(Default)]
pub(crate) struct Absences(Mutex<Vec<Absence>>);

struct Absence {
    node: NodeIndex,
    rest: Rest,
    has_lied: bool,
}

impl Absences {
    pub(crate) fn note(&self, node: NodeIndex) {
        self.add(node, false);
    }

    pub(crate) fn note_liar(&self, node: NodeIndex) {
        self.add(node, true);
    }

    /// Returns `t` of the candidates: the nearest that have not failed, and then those that failed
    /// longest ago. An absent node returns after its rest if that saves time, and a liar does not.
    pub(crate) fn choose(
        &self,
        mut candidates: Vec<NodeIndex>,
        t: usize,
        ranking: &Ranking,
    ) -> Option<BTreeSet<NodeIndex>> {
        let absences = lock(&self.0);
        let place = |node: NodeIndex| absences.iter().position(|absence| absence.node == node);
        candidates.sort_by_key(|node| (place(*node), ranking.distance(*node)));
        let signers = candidates.get(..t)?.iter().copied().collect();
        let rested = candidates.into_iter().filter(|node| {
            place(*node).is_none_or(|at| !absences[at].has_lied && absences[at].rest.is_over())
        });
        Some(ranking.nearer(&signers, rested).unwrap_or(signers))
    }

    fn add(&self, node: NodeIndex, has_lied: bool) {
        let mut absences = lock(&self.0);
        let mut absence = match absences.iter().position(|absence| absence.node == node) {
            Some(at) => absences.remove(at),
            None => Absence { node, rest: Rest::default(), has_lied },
        };
        absence.rest.begin();
        absence.has_lied |= has_lied;
        absences.push(absence);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::timing::FIRST_SIGNER_REST;
    use tokio::time::advance;

    fn node(index: u16) -> NodeIndex {
        NodeIndex::new(index).unwrap()
    }

    fn chosen(absences: &Absences, t: usize, millis: &[u64]) -> Vec<u16> {
        let set = absences.choose((1..=5).map(node).collect(), t, &Ranking::from_millis(millis));
        set.unwrap().into_iter().map(NodeIndex::get).collect()
    }

    #[test]
    fn the_latest_failure_is_asked_last() {
        let absences = Absences::default();
        [1, 3, 1].into_iter().for_each(|index| absences.note(node(index)));
        assert_eq!(chosen(&absences, 3, &[]), [2, 4, 5]);
        assert_eq!(chosen(&absences, 4, &[]), [2, 3, 4, 5]);
    }

    #[tokio::test(start_paused = true)]
    async fn near_signer_returns_after_a_rest_unless_it_lied() {
        let absences = Absences::default();
        let signers = || chosen(&absences, 3, &[300, 20, 180, 100, 60]);
        assert_eq!(signers(), [2, 4, 5]);
        for rests in [1, 2, 4] {
            absences.note(node(2));
            advance(FIRST_SIGNER_REST * (rests - 1)).await;
            assert_eq!(signers(), [3, 4, 5]);
            advance(FIRST_SIGNER_REST).await;
            assert_eq!(signers(), [2, 4, 5]);
        }
        absences.note_liar(node(2));
        advance(FIRST_SIGNER_REST * 1000).await;
        assert_eq!(signers(), [3, 4, 5]);
    }
}
