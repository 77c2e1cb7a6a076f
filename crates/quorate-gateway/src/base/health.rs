//! The nodes' health at the last check. It is unverified, and no request is refused because of it.

use super::{Failure, FailureKind};
use quorate_sdk::{Client, Key, NodeStatus, types::NodeEntry};

/// The state of every node of the roster.
#[derive(Clone, Debug, Default)]
pub(crate) struct Health {
    pub(crate) nodes: Vec<NodeStatus>,
    /// The error of a failed check. All nodes then count as unreachable.
    pub(crate) error: Option<String>,
}

/// The number of serving members of a key's committee, and its threshold.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Quorum {
    pub(crate) serving: usize,
    pub(crate) needed: usize,
}

impl Health {
    /// Asks the cluster.
    pub(super) async fn check(client: &Client) -> Self {
        let status = client.cluster_status().await;
        let known = client.cluster().roster().version;
        // Silent coordinators may have been replaced, which only a newer roster shows.
        if !status.as_ref().is_ok_and(|status| status.roster_version == known)
            && let Err(error) = client.refresh_roster().await
        {
            tracing::debug!(%error, "cannot refresh the roster");
        }
        let error = status.as_ref().err().map(ToString::to_string);
        let reported = status.map(|status| status.nodes).unwrap_or_default();
        let cluster = client.cluster();
        // The roster decides which nodes exist, so a coordinator can neither add nor hide one.
        let nodes = cluster.roster().nodes.iter().map(|node| node_status(node, &reported));
        Self { nodes: nodes.collect(), error }
    }

    pub(crate) fn quorum(&self, key: &Key) -> Quorum {
        let committee = &key.public().committee;
        let serves = |index: u32| self.serving().any(|node| node.node == index);
        Quorum {
            serving: committee.indices().filter(|index| serves(index.get().into())).count(),
            needed: committee.threshold().as_usize(),
        }
    }

    /// Fails if too few nodes serve to wrap. A hybrid key needs more for that than to unwrap.
    pub(crate) fn require_wrapping(&self, key: &Key) -> Result<(), Failure> {
        let (serving, needed) = (self.quorum(key).serving, key.wrap_quorum());
        if serving >= needed {
            return Ok(());
        }
        let reason = format!(
            "no quorum to encrypt: key {} needs {needed} nodes for that, and {serving} can be reached",
            key.name()
        );
        Err(Failure::new(FailureKind::Unavailable, reason))
    }

    /// Returns whether most nodes serve: the best guess where no key, and so no threshold, is known.
    pub(crate) fn is_ready(&self) -> bool {
        self.serving().count() > self.nodes.len() / 2
    }

    pub(super) fn serving(&self) -> impl Iterator<Item = &NodeStatus> {
        self.nodes.iter().filter(|node| is_serving(node))
    }
}

impl Quorum {
    pub(crate) fn is_available(self) -> bool {
        self.serving >= self.needed
    }

    /// Returns whether one more node may fail.
    pub(crate) fn has_spare(self) -> bool {
        self.serving > self.needed
    }
}

/// Returns whether a node answers requests.
pub(crate) fn is_serving(node: &NodeStatus) -> bool {
    node.reachable && node.state == "serving"
}

/// Joins the reported state of a node with its description in the verified roster.
fn node_status(node: &NodeEntry, reported: &[NodeStatus]) -> NodeStatus {
    let index = node.index.get().into();
    let status = reported.iter().find(|status| status.node == index).cloned();
    // A node that the report omits counts as unreachable.
    NodeStatus {
        node: index,
        name: node.name.to_string(),
        endpoint: node.endpoint.to_string(),
        provider: node.provider.to_string(),
        location: node.location.to_string(),
        home: node.home.to_string(),
        ..status.unwrap_or(NodeStatus { state: "unreachable".into(), ..NodeStatus::default() })
    }
}
