//! Asks the nodes whether they differ or have changed, which is far cheaper than reading them
//! (`docs/protocol/news.md`).
//!
//! A summary is unsigned. A node that lies in it causes a reading, or hides what it could withhold anyway.

use super::Nodes;
use crate::timing;
use quorate_quorum::reads::Read;
use quorate_rpc::{
    Deadline, Fault, FaultKind, MAX_REQUEST_BYTES, bounded,
    v1::{NodeSummary, SummaryRequest, summaries_client::SummariesClient},
};
use quorate_types::{Hash, NodeIndex};
use std::collections::BTreeMap;
use tokio::time::Instant;

/// The summaries of most nodes at one time.
#[derive(Clone, Debug)]
pub(crate) struct Summaries {
    by: BTreeMap<NodeIndex, NodeSummary>,
    roster: Hash,
    asked: Instant,
}

impl Nodes {
    /// Returns `None` if half of the nodes give no summary, or one runs a release that has none.
    pub(crate) async fn summaries(&self, deadline: Deadline) -> Option<Summaries> {
        self.ask_summaries(SummaryRequest { with_epochs: false }, deadline).await
    }

    /// Like [`Self::summaries`], with what [`Summaries::has_all_epochs`] needs.
    pub(crate) async fn summaries_with_epochs(&self, deadline: Deadline) -> Option<Summaries> {
        self.ask_summaries(SummaryRequest { with_epochs: true }, deadline).await
    }

    async fn ask_summaries(
        &self,
        request: SummaryRequest,
        deadline: Deadline,
    ) -> Option<Summaries> {
        let (nodes, roster, asked) = (self.all(), self.cluster().roster_hash(), Instant::now());
        let outcome = self.pool.read(Read::Upkeep, &nodes, deadline, |_, channel| async move {
            let mut node = bounded!(SummariesClient::new(channel), MAX_REQUEST_BYTES);
            match node.summarize(deadline.request(request)?).await.map_err(Fault::from) {
                // The pool must not count an earlier release as a failing node.
                Err(fault) if fault.kind == FaultKind::Unimplemented => Ok(None),
                answer => Ok(Some(answer?.into_inner())),
            }
        });
        let answers = outcome.await.answers.into_iter();
        let by: BTreeMap<_, _> =
            answers.map(|(node, summary)| Some((node, summary?))).collect::<Option<_>>()?;
        (2 * by.len() > nodes.len()).then_some(Summaries { by, roster, asked })
    }
}

impl Summaries {
    /// Returns whether a reading that followed `earlier` still holds.
    pub(crate) fn are_unchanged(now: Option<&Self>, earlier: Option<&Self>) -> bool {
        now.zip(earlier).is_some_and(|(now, earlier)| {
            now.roster == earlier.roster
                && now.positions().eq(earlier.positions())
                && now.asked.duration_since(earlier.asked) < timing::UNCHANGED_LIFETIME
        })
    }

    /// Returns the greatest number of orders that a node reports.
    pub(crate) fn most_orders(&self) -> u64 {
        self.by.values().map(|summary| summary.orders).max().unwrap_or(0)
    }

    /// Returns whether a node holds the same orders as each of its peers.
    pub(crate) fn has_all_orders(&self, node: NodeIndex) -> bool {
        self.agree(node, |summary| &summary.orders_digest)
    }

    /// Returns whether a node holds the same epochs as each of its peers.
    pub(crate) fn has_all_epochs(&self, node: NodeIndex) -> bool {
        self.agree(node, |summary| &summary.epochs_digest)
    }

    fn agree(&self, node: NodeIndex, digest: fn(&NodeSummary) -> &Vec<u8>) -> bool {
        let own = self.by.get(&node).map(digest).filter(|own| !own.is_empty());
        own.is_some_and(|own| self.by.values().all(|peer| digest(peer) == own))
    }

    fn positions(&self) -> impl Iterator<Item = (NodeIndex, &[u8], u64)> {
        self.by.iter().map(|(node, summary)| (*node, &summary.boot[..], summary.changes))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn node(index: u16) -> NodeIndex {
        NodeIndex::new(index).unwrap()
    }

    fn equal() -> Summaries {
        let summary = NodeSummary { boot: vec![1], orders_digest: vec![7], ..Default::default() };
        let by = (1..=3).map(|index| (node(index), summary.clone())).collect();
        Summaries { by, roster: Hash::default(), asked: Instant::now() }
    }

    #[test]
    fn one_differing_peer_causes_a_reading() {
        let mut summaries = equal();
        assert!(summaries.has_all_orders(node(1)));
        assert!(!summaries.has_all_orders(node(4)), "it has not answered");
        assert!(!summaries.has_all_epochs(node(1)), "they were not asked for");
        summaries.by.get_mut(&node(3)).unwrap().orders_digest = vec![8];
        assert!(!summaries.has_all_orders(node(1)));
    }

    #[test]
    fn commit_restart_absence_roster_and_age_are_changes() {
        let earlier = equal();
        assert!(Summaries::are_unchanged(Some(&equal()), Some(&earlier)));
        assert!(!Summaries::are_unchanged(None, None));
        let changes: [fn(&mut Summaries); 5] = [
            |now| now.by.get_mut(&node(2)).unwrap().changes += 1,
            |now| now.by.get_mut(&node(2)).unwrap().boot = vec![2],
            |now| now.by.retain(|index, _| *index != node(2)),
            |now| now.roster = Hash([1; 32]),
            |now| now.asked += timing::UNCHANGED_LIFETIME,
        ];
        for change in changes {
            let mut now = equal();
            change(&mut now);
            assert!(!Summaries::are_unchanged(Some(&now), Some(&earlier)));
        }
    }
}
