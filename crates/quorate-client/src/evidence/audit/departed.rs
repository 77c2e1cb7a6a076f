//! The logs that have left the cluster with their nodes.

use crate::error::NodeRef;
use quorate_crypto::PublicKey;
use quorate_types::{Cluster, Millis};
use std::{collections::BTreeMap, fmt};

/// The nodes that served in a period and were then removed, replaced or recovered. No report has
/// read their logs.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Departed {
    /// The nodes, as their last roster names them.
    pub nodes: Vec<NodeRef>,
    /// The time at which operators wrote the last of the rosters without them.
    pub until: Millis,
}

impl Departed {
    /// Returns whether a whole quorum may be among them, so that no remaining log shows its uses.
    /// No key has a threshold below two.
    #[must_use]
    pub fn may_hide_uses(&self) -> bool {
        self.nodes.len() >= 2
    }

    /// Finds those of a period. If a reader has `positions` in some logs, only those logs count.
    pub(super) fn find(
        cluster: &Cluster,
        since: Option<Millis>,
        until: Option<Millis>,
        positions: &[(PublicKey, u64)],
    ) -> Option<Self> {
        let rosters = (1..=cluster.roster().version).filter_map(|at| cluster.roster_at(at));
        let rosters: Vec<_> = rosters.map(|(roster, _)| roster).collect();
        let (mut joined, mut nodes, mut last) = (BTreeMap::new(), Vec::new(), None);
        for (before, after) in rosters.iter().zip(rosters.iter().skip(1)) {
            for node in &before.nodes {
                let from = *joined.entry(node.identity).or_insert(before.written_at);
                let is_concerned = match positions {
                    [] => since < Some(after.written_at) && until.is_none_or(|until| from < until),
                    _ => positions.iter().any(|(identity, _)| *identity == node.identity),
                };
                if is_concerned && after.nodes.iter().all(|next| next.identity != node.identity) {
                    nodes.push(NodeRef::from_roster(before, node.index));
                    last = last.max(Some(after.written_at));
                }
            }
        }
        last.map(|until| Self { nodes, until })
    }
}

impl fmt::Display for Departed {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let until = self.until;
        match &self.nodes[..] {
            [node] => write!(
                f,
                "the former {node} has left with its log: what it alone logged before {until} is \
                 unknown"
            ),
            nodes => write!(
                f,
                "{} nodes were replaced, removed or recovered, and their logs have left with them: \
                 uses before {until} may be missing",
                nodes.len()
            ),
        }
    }
}
