//! Names the shares that serving nodes lack, with the repair that supplies them.

use quorate_client::admin::{
    Finding, Health, Severity,
    hint::{self, Hint},
};

/// The most key versions that one finding names.
const MAX_NAMED: usize = 5;

/// Returns a finding for each such node. The status names only the keys.
pub(super) fn missing(health: &Health) -> Vec<Finding> {
    // A renewal supplies its node's shares, and has a finding of its own.
    if !health.identities.open.is_empty() {
        return Vec::new();
    }
    let obstacles = hint::obstacles(&health.nodes);
    let serves = |node: u32| {
        health.nodes.iter().any(|status| status.node == node) && obstacles.get(node).is_none()
    };
    let keys = health.keys.iter().filter(|k| k.is_expected(&obstacles) && k.deletion.is_none());
    let mut versions = Vec::new();
    for key in keys {
        // No repair helps a version that is out of reach.
        let reachable = key.versions(&obstacles).into_iter().filter(|v| v.holders.spare() >= 0);
        versions.extend(reachable.map(|version| (&key.name, version)));
    }
    let mut found = Vec::new();
    for node in &health.cluster.roster().nodes {
        let index = u32::from(node.index.get());
        let lacking: Vec<_> =
            versions.iter().filter(|(_, v)| v.holders.missing().any(|m| m == index)).collect();
        if lacking.is_empty() || !serves(index) {
            continue;
        }
        let named = lacking.iter().take(MAX_NAMED);
        let named = named.map(|(key, v)| format!("{key} version {}", v.version));
        let rest =
            (lacking.len() > MAX_NAMED).then(|| format!("{} more", lacking.len() - MAX_NAMED));
        let names = named.chain(rest).collect::<Vec<_>>().join(", ");
        let all_serve = lacking.iter().all(|(_, v)| v.committee.iter().copied().all(serves));
        let when = if all_serve { "" } else { ", once the other nodes serve" };
        found.push(Finding::new(
            Severity::Warning,
            "keys",
            format!("{} lacks its share of {names}", node.name),
            format!("quorate share repair {}{when}", node.name),
        ));
    }
    found
}
