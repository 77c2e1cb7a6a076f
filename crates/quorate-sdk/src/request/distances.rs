//! The nodes' distances, by which a client chooses an exact set of signers.
//!
//! They are a coordinator's word, and only order the nodes. A coordinator that lies gains nothing:
//! it could as well withhold the answers of the nodes that it wants left out.

use crate::{
    network::transport::Transport,
    timing::{DISTANCES_LIFETIME, DISTANCES_TIMEOUT, SAME_PLACE},
};
use futures_util::future::join;
use quorate_host::sync::lock;
use quorate_rpc::Deadline;
use quorate_types::NodeIndex;
use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Mutex,
    time::Duration,
};
use tokio::time::{Instant, timeout};

/// The distances as a coordinator last stated them.
#[derive(Default)]
pub(crate) struct Distances {
    known: Mutex<Ranking>,
    asked_at: Mutex<Option<Instant>>,
}

/// The round trip to each node that answers the coordinator. It is empty if none has told.
#[derive(Clone, Default)]
pub(crate) struct Ranking(BTreeMap<NodeIndex, Duration>);

impl Distances {
    pub(crate) fn ranking(&self) -> Ranking {
        lock(&self.known).clone()
    }

    /// Runs an attempt that chooses signers. Only a client's first one waits for the distances.
    pub(crate) async fn around<F: Future>(
        &self,
        transport: &dyn Transport,
        attempt: F,
    ) -> F::Output {
        let is_first = {
            let mut asked_at = lock(&self.asked_at);
            let is_due = asked_at.is_none_or(|at| at.elapsed() >= DISTANCES_LIFETIME);
            is_due.then(|| asked_at.replace(Instant::now()).is_none())
        };
        if is_first == Some(true) {
            self.ask(transport).await;
        }
        let renewal = async {
            if is_first == Some(false) {
                self.ask(transport).await;
            }
        };
        join(renewal, attempt).await.1
    }

    async fn ask(&self, transport: &dyn Transport) {
        let asked = transport.distances(Deadline::after(DISTANCES_TIMEOUT));
        // After a failure the earlier ranking serves, and the attempt reports the outage.
        if let Ok(Ok(distances)) = timeout(DISTANCES_TIMEOUT, asked).await {
            *lock(&self.known) = distances.into_iter().collect();
        }
    }
}

impl FromIterator<(NodeIndex, Duration)> for Ranking {
    fn from_iter<I: IntoIterator<Item = (NodeIndex, Duration)>>(distances: I) -> Self {
        Self(distances.into_iter().collect())
    }
}

impl Ranking {
    /// Returns a node's sort key. Nodes in one place are equal, and absent ones come last.
    pub(crate) fn distance(&self, node: NodeIndex) -> Duration {
        self.0.get(&node).map_or(Duration::MAX, |distance| SAME_PLACE.max(*distance))
    }

    /// Returns as many of the nearest `candidates` as there are `signers`, if they would answer
    /// clearly sooner. Jitter must not make a client change its set.
    pub(crate) fn nearer(
        &self,
        signers: &BTreeSet<NodeIndex>,
        candidates: impl Iterator<Item = NodeIndex>,
    ) -> Option<BTreeSet<NodeIndex>> {
        let mut candidates: Vec<_> = candidates.collect();
        candidates.sort_by_key(|node| (self.distance(*node), !signers.contains(node)));
        let nearest = candidates.get(..signers.len())?;
        let now = signers.iter().map(|node| self.distance(*node)).max()?;
        (self.distance(*nearest.last()?) < now / 4 * 3).then(|| nearest.iter().copied().collect())
    }
}

#[cfg(test)]
impl Ranking {
    /// Ranks nodes 1, 2 and so on by these milliseconds. Zero marks an absent node.
    pub(crate) fn from_millis(millis: &[u64]) -> Self {
        let nodes = (1..).zip(millis).filter(|(_, millis)| **millis > 0);
        nodes.map(|(i, ms)| (NodeIndex::new(i).unwrap(), Duration::from_millis(*ms))).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn signers_change_only_for_a_clear_gain() {
        let nearer = |millis: &[u64]| {
            let nodes = |last| (1..=last).map(|index| NodeIndex::new(index).unwrap());
            let set = Ranking::from_millis(millis).nearer(&nodes(3).collect(), nodes(5));
            set.map(|set| set.into_iter().map(NodeIndex::get).collect::<Vec<_>>())
        };
        assert_eq!(nearer(&[300, 20, 180, 100, 60]), Some(vec![2, 4, 5]));
        assert_eq!(nearer(&[1, 0, 1, 1, 1]), Some(vec![1, 3, 4]));
        for millis in [&[20, 9, 9, 1, 1][..], &[110, 100, 100, 90, 90], &[0, 0, 0, 1, 1], &[]] {
            assert_eq!(nearer(millis), None, "{millis:?}");
        }
    }
}
