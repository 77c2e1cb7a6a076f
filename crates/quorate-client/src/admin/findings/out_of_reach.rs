//! The advice while a key is below its threshold. Replacing a node then discards a share that a
//! recovery may need, so no finding may suggest it.

use super::{Finding, Severity, has_own_finding};
use crate::{
    admin::hint::{self, Hint},
    network::api::{ListedKey, NodeStatus},
};
use quorate_quorum::holders::Obstacle;

/// Returns whether fewer nodes serve some key than its threshold.
#[must_use]
pub fn applies(nodes: &[NodeStatus], keys: &[ListedKey]) -> bool {
    let obstacles = hint::obstacles(nodes);
    keys.iter().any(|key| key.is_expected(&obstacles) && key.spare(&obstacles) < 0)
}

/// If a key is out of reach, leaves one finding for each lost node, and no remedy but a recovery and
/// starting the nodes that are down.
pub fn revise(found: &mut Vec<Finding>, nodes: &[NodeStatus], keys: &[ListedKey]) {
    if !applies(nodes, keys) {
        return;
    }
    for node in nodes {
        if let Some(obstacle) = loss(node) {
            merge(found, node, obstacle);
        }
    }
    let is_any_down = nodes.iter().any(|node| !node.reachable);
    for Finding { mend, .. } in found {
        if mend.contains("cluster replace") || !is_any_down && mend.contains("that are down") {
            *mend = RECOVER.into();
        }
    }
}

/// Returns whether [`revise`] puts this node's detail into a finding.
#[must_use]
pub fn covers(node: &NodeStatus) -> bool {
    loss(node).is_some()
}

/// Returns a node's detail without the advice to replace it, which nodes and coordinators add because
/// they judge one node alone.
#[must_use]
pub fn detail(node: &NodeStatus) -> String {
    let cause = node.detail.split(". Do not use it any more").next().unwrap_or_default();
    cause.replace(&format!(": quorate cluster replace {}", node.node), "")
}

fn loss(node: &NodeStatus) -> Option<Obstacle> {
    hint::obstacle(node).filter(|obstacle| has_own_finding(*obstacle))
}

/// Replaces the findings about a node with one. Those about its log stay: monitors select them by
/// their subject.
fn merge(found: &mut Vec<Finding>, node: &NodeStatus, obstacle: Obstacle) {
    let subject = format!("{} ", node.name);
    let mut text = format!("{subject}{}", obstacle.as_str());
    let cause = detail(node).replace("in quarantine for good: ", "");
    if !cause.is_empty() {
        text = format!("{text}: {cause}");
    }
    found.retain(|finding| finding.about != "nodes" || !finding.text.starts_with(&subject));
    let mend = match obstacle {
        Obstacle::Silent => "start it; if it is permanently lost, quorate recovery plan",
        _ => "keep its disk for quorate recovery plan",
    };
    found.push(Finding { severity: Severity::Warning, about: "nodes", text, mend: mend.into() });
}

const RECOVER: &str = "keep every disk and replace no node: quorate recovery plan";

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{admin::findings, network::api::KeySummary};

    fn node(node: u32, is_barred: bool) -> NodeStatus {
        let name = format!("node-{node}");
        let state = "serving".into();
        let serving = NodeStatus { node, name, reachable: true, state, ..NodeStatus::default() };
        let detail = format!(
            "ALARM: an old image: quorate cluster replace {node}; it says: in quarantine for good: \
             its log is behind. Do not use it any more: quorate cluster replace {node}"
        );
        match is_barred {
            true => NodeStatus { quarantine: "rolled_back".into(), detail, ..serving },
            false => serving,
        }
    }

    /// Returns the findings for a key of 3 of 5, with evidence against the log of node 1.
    fn lines(nodes: &[NodeStatus]) -> Vec<String> {
        let keys = [ListedKey::from(KeySummary {
            name: "k".into(),
            state: "active".into(),
            threshold: 3,
            committee: (1..=5).collect(),
            serving: (1..=5).collect(),
            ..KeySummary::default()
        })];
        let mut found = findings::keys::shares(&keys, &hint::obstacles(nodes), has_own_finding);
        found.extend(nodes.iter().filter_map(|status| findings::node(status, &[])));
        let (text, mend) = ("node-1 has forked".into(), "quorate cluster replace 1".into());
        found.push(Finding::new(Severity::Critical, "logs", text, mend));
        revise(&mut found, nodes, &keys);
        found.iter().map(Finding::line).collect()
    }

    #[test]
    fn recovery_is_the_only_remedy_below_threshold() {
        let nodes: Vec<_> = (1..=5).map(|index| node(index, index < 5)).collect();
        let lines = lines(&nodes);
        assert_eq!(lines.len(), 6, "the key, a log and four nodes: {lines:?}");
        for line in &lines {
            assert!(line.ends_with("quorate recovery plan"), "{line}");
            assert!(!line.contains("cluster replace") && !line.contains("down"), "{line}");
        }
        assert!(lines[1].starts_with("node-1 has forked"), "{lines:?}");
        assert!(lines[2].starts_with("node-1 is in quarantine for good: ALARM"), "{lines:?}");
        assert!(lines[2].contains("its log is behind"), "{lines:?}");
    }

    #[test]
    fn nodes_that_are_down_are_started_first() {
        let down = |index| NodeStatus { reachable: index > 3, ..node(index, false) };
        let lines = lines(&(1..=5).map(down).collect::<Vec<_>>());
        assert!(lines[0].contains("start nodes that are down"), "{lines:?}");
        assert!(lines[3].starts_with("node-2 does not answer: start it"), "{lines:?}");
    }

    #[test]
    fn one_lost_node_is_still_replaced() {
        let nodes: Vec<_> = (1..=5).map(|index| node(index, index == 2)).collect();
        assert!(lines(&nodes)[0].ends_with("quorate cluster replace 2 --node-file FILE"));
    }
}
