//! A canary names an identity, so it ends with a renewal, and keys that demand it lose that node.

use quorate_client::Operator;
use quorate_types::NodeEntry;

/// Returns the nodes that lack an administrator since their renewal, in a cluster that has canaries.
pub(super) async fn unappointed(operator: &Operator) -> Vec<NodeEntry> {
    let cluster = operator.cluster();
    let departed = cluster.departed();
    // This is only advice, which `cluster status` repeats.
    let Ok(known) = operator.client().canaries().await else { return Vec::new() };
    let lacks = |node: &&NodeEntry| {
        known.iter().next().is_some()
            && known.get(node.index).is_none()
            && departed.iter().any(|old| old.index == node.index)
    };
    cluster.roster().nodes.iter().filter(lacks).cloned().collect()
}
