//! The logs that have left the cluster with their nodes.

use crate::error::NodeRef;
use quorate_crypto::PublicKey;
use quorate_types::{Cluster, Member, Millis};
use std::{collections::BTreeMap, fmt};

/// The nodes that served in a period and were then removed, replaced or recovered, and whose logs
/// the report has not read. A renewed node keeps its former logs.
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

    /// Describes the logs of these former identities.
    pub(super) fn new(cluster: &Cluster, identities: &[PublicKey]) -> Option<Self> {
        let positions: Vec<_> = identities.iter().map(|identity| (*identity, 0)).collect();
        (!positions.is_empty()).then(|| Self::find(cluster, None, None, &positions, &[]))?
    }

    /// Finds those of a period. If a reader has `positions` in some logs, only those logs count. The logs
    /// of the `kept` identities have been read.
    pub(super) fn find(
        cluster: &Cluster,
        since: Option<Millis>,
        until: Option<Millis>,
        positions: &[(PublicKey, u64)],
        kept: &[PublicKey],
    ) -> Option<Self> {
        let mut left = departures(cluster, since, until, positions);
        left.retain(|(node, ..)| !kept.contains(&node.identity));
        let until = left.iter().map(|(.., written_at)| *written_at).max()?;
        Some(Self { nodes: left.into_iter().map(|(_, node, _)| node).collect(), until })
    }
}

/// Returns the nodes that [`Departed::find`] is about, each with the time of the first roster without it.
pub(super) fn departures(
    cluster: &Cluster,
    since: Option<Millis>,
    until: Option<Millis>,
    positions: &[(PublicKey, u64)],
) -> Vec<(Member, NodeRef, Millis)> {
    let rosters = (1..=cluster.roster().version).filter_map(|at| cluster.roster_at(at));
    let rosters: Vec<_> = rosters.map(|(roster, _)| roster).collect();
    let (mut joined, mut left) = (BTreeMap::new(), Vec::new());
    for (before, after) in rosters.iter().zip(rosters.iter().skip(1)) {
        for node in &before.nodes {
            let from = *joined.entry(node.identity).or_insert(before.written_at);
            let is_concerned = match positions {
                [] => since < Some(after.written_at) && until.is_none_or(|until| from < until),
                _ => positions.iter().any(|(identity, _)| *identity == node.identity),
            };
            if is_concerned && after.nodes.iter().all(|next| next.identity != node.identity) {
                let member = Member { index: node.index, identity: node.identity };
                left.push((member, NodeRef::from_roster(before, node.index), after.written_at));
            }
        }
    }
    left
}

/// Returns whether a follower with these positions has left a former identity's log behind. It keeps a
/// position in that log until then, so one in a later log of the same index shows it.
pub(super) fn is_passed(cluster: &Cluster, node: &Member, positions: &[(PublicKey, u64)]) -> bool {
    let joined_at = cluster.joined_at(&node.identity);
    positions.iter().all(|(identity, _)| *identity != node.identity)
        && positions.iter().any(|(identity, _)| {
            cluster.entry_of(identity).is_some_and(|entry| entry.index == node.index)
                && cluster.joined_at(identity) > joined_at
        })
}

/// Returns the time from which on a roster can have been written, if its leaving nodes served at `since`.
pub(super) fn written_since(since: Option<Millis>) -> Option<Millis> {
    since.map(|since| Millis(since.0.saturating_sub(ROSTER_DELAY)))
}

/// The milliseconds that are allowed for signing and delivering a roster after it was written.
const ROSTER_DELAY: u64 = 30 * Millis::DAY;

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
