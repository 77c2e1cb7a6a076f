//! Interprets a coordinator's list of keys and its status of the nodes. Both are unverified, so the
//! results are only hints. Not a stable interface.

pub use quorate_sdk::internal::{Hint, VersionHint};

use crate::operator::Operator;
use quorate_quorum::holders::{Obstacle, Obstacles};
use quorate_sdk::{Error, NodeStatus};

/// Finds the reason for which a node serves nothing now.
#[must_use]
pub fn obstacle(node: &NodeStatus) -> Option<Obstacle> {
    Obstacle::from_status(node.reachable, &node.state, &node.quarantine, &node.detail)
}

/// Finds the obstacles of all nodes.
#[must_use]
pub fn obstacles(nodes: &[NodeStatus]) -> Obstacles {
    nodes.iter().filter_map(|node| Some((node.node, obstacle(node)?))).collect()
}

/// Asks a coordinator for the obstacles of all nodes.
///
/// # Errors
/// As [`Operator::status`].
pub async fn fetch_obstacles(operator: &Operator) -> Result<Obstacles, Error> {
    Ok(obstacles(&operator.status().await?.nodes))
}
