//! Why nodes do not obey a backup order.

use crate::decree::VerifiedDecree;
use quorate_types::Cluster;

/// The reason for which nodes do not obey the newest backup order.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Pause {
    /// A recovery has replaced the nodes since.
    Recovery,
    /// Too few of its signers are still operators.
    Operators,
    /// It did not reach them in time.
    Undelivered,
}

impl Pause {
    /// Returns the reason that follows from the rosters; `None` if nodes may obey the order.
    #[must_use]
    pub fn from_rosters(cluster: &Cluster, order: &VerifiedDecree) -> Option<Self> {
        let versions = order.decree().roster_version..=cluster.roster().version;
        let rosters: Vec<_> = versions.filter_map(|at| Some(cluster.roster_at(at)?.0)).collect();
        // Once a roster has replaced every node, none is left that could vouch for obeying.
        let has_recovered = rosters.windows(2).any(|pair| {
            pair[1].nodes.iter().all(|node| pair[0].node_by_identity(&node.identity).is_none())
        });
        if has_recovered {
            return Some(Self::Recovery);
        }
        (!order.is_signed_under(cluster.roster())).then_some(Self::Operators)
    }
}
