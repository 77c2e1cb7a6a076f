//! Formats a key's state: tags, aliases, disabled versions and deletion.

use super::{destruction, parties, times::time, version_deletions};
use crate::{io::output::joined, time::now};
use quorate_client::KeyState;
use quorate_types::{Cluster, Committee, Disabled, KeyName, NodeIndex, SetKeyState};
use serde_json::{Value, json};

/// Lists the parts of a key's state that are set.
pub(crate) fn state_lines(state: &SetKeyState) -> Vec<String> {
    let mut lines = Vec::new();
    if let Some(at) = state.deletion {
        lines.push(format!("deletion    {}: until then it refuses every use", time(at)));
    }
    lines.extend(version_deletions::lines(state));
    match &state.disabled {
        Disabled::All => lines.push("disabled    every version".into()),
        Disabled::Versions(versions) if !versions.is_empty() => {
            let numbers: Vec<String> = versions.iter().map(ToString::to_string).collect();
            lines.push(format!("disabled    version {}", numbers.join(", ")));
        }
        Disabled::Versions(_) => {}
    }
    if !state.demands().is_empty() {
        lines.push(format!("demands     {}", state.demands()));
    }
    if !state.description.is_empty() {
        lines.push(format!("description {}", state.description));
    }
    // Demands are stored as reserved tags, which `ordinary_tags` leaves out.
    lines.extend(state.ordinary_tags().map(|t| format!("tag         {}={}", t.name, t.value)));
    lines.extend(state.aliases.iter().map(|a| format!("alias       {a}")));
    lines
}

/// A key's state as JSON.
pub(crate) fn state_json(state: &SetKeyState) -> Value {
    let tags: serde_json::Map<String, Value> =
        state.ordinary_tags().map(|t| (t.name.to_string(), json!(t.value.as_str()))).collect();
    let disabled = match &state.disabled {
        Disabled::All => json!("all"),
        Disabled::Versions(versions) => {
            json!(versions.iter().map(|v| v.get()).collect::<Vec<_>>())
        }
    };
    let demands = state.demands();
    json!({
        "revision": state.revision,
        "description": state.description,
        "tags": tags,
        "demands": { "cosignatures": demands.cosignatures, "canaries": demands.canaries },
        "no_presignatures": demands.no_presignatures,
        "no_first_engine": demands.no_first_engine,
        "publish_ahead": demands.publish_ahead.map(|first| first.get()),
        "aliases": state.aliases.iter().map(KeyName::as_str).collect::<Vec<_>>(),
        "disabled": disabled,
        "deletion": state.deletion.map(|at| at.0),
        "version_deletions": version_deletions::json(state),
    })
}

/// Describes a key's state, with the nodes that lag behind it and the progress of a deletion.
/// `committees` are the last ones of its versions.
pub(crate) fn reported_lines<'a>(
    current: &KeyState,
    cluster: &Cluster,
    committees: impl IntoIterator<Item = &'a Committee>,
) -> Vec<String> {
    let roster = cluster.roster();
    let (present, departed): (Vec<_>, Vec<_>) = destruction::holders(committees)
        .into_iter()
        .partition(|member| cluster.names(member.index, &member.identity));
    let mut lines = state_lines(&current.state);
    if current.state.revision > 0 {
        lines.push(format!("revision    {}", current.state.revision));
    }
    let name = |node: NodeIndex| parties::node(roster, node);
    // Once a node has destroyed the key or the date has passed, every node that has not is named.
    let destroying = current.nodes.iter().any(|n| n.destroyed.is_some());
    let is_due = current.state.deletion.is_some_and(|at| at <= now());
    for node in &current.nodes {
        let text = match (&node.silent, &node.destroyed) {
            // At revision 0 there is no order that a silent node could have missed.
            (Some(reason), _) if current.state.revision > 0 => format!("says nothing: {reason}"),
            (None, Some(_)) if present.iter().all(|member| member.index != node.node) => {
                "was no holder in the end, and has recorded the deletion".into()
            }
            (None, Some(destroyed)) => {
                format!("has destroyed its shares, {} (signed receipt)", time(destroyed.at))
            }
            (None, None) if node.revision < current.state.revision => format!(
                "is at revision {}: a coordinator brings it the newest; if it stays there, order the next",
                node.revision
            ),
            (None, None) if destroying || is_due => {
                "HAS NOT DESTROYED IT YET: the other nodes must agree first, and the signers must \
                 still be operators; bring silent nodes back, or confirm by scheduling the deletion \
                 again"
                    .into()
            }
            // The remaining nodes have nothing to report.
            _ => continue,
        };
        lines.push(format!("node        {}: {text}", name(node.node)));
    }
    if current.is_destroyed() || is_due {
        lines.extend(departed.iter().map(|member| destruction::departed_line(cluster, member, "")));
    }
    lines
}

/// A key's state as JSON, with each node's report.
pub(crate) fn reported_json(current: &KeyState) -> Value {
    let nodes = current.nodes.iter().map(|n| {
        json!({
            "node": n.node.get(), "revision": n.revision, "silent": n.silent,
            "destroyed_at": n.destroyed.as_ref().map(|d| d.at.0),
        })
    });
    joined([state_json(&current.state), json!({ "nodes": nodes.collect::<Value>() })])
}
