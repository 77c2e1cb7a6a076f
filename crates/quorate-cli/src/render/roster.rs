//! The differences between two rosters, for the operators who sign the second.

use super::parties::node;
use crate::io::output::count;
use quorate_types::{Cluster, Jurisdiction, NodeEntry, ProviderName, Roster, VerifiedOrder};

/// Lists every party that joins, leaves or changes.
#[must_use]
pub fn differences(before: &Roster, after: &Roster) -> Vec<String> {
    let mut lines = vec![format!(
        "ROSTER of {}: version {} to {}",
        after.cluster, before.version, after.version
    )];
    lines.extend(nodes(before, after));
    // Reduce each party to a name and a description, and compare those.
    let coordinators = [&before.coordinators, &after.coordinators];
    lines.extend(parties(
        "coordinator",
        coordinators.map(|all| {
            all.iter()
                .map(|c| (c.name.to_string(), format!("{} {}", c.endpoint, c.tls_key)))
                .collect()
        }),
    ));
    let operators = [&before.operators, &after.operators];
    lines.extend(parties(
        "operator",
        operators.map(|all| {
            all.iter().map(|o| (o.plain_name().to_string(), operator_keys(o))).collect()
        }),
    ));
    if (before.quorum, before.operators.len()) != (after.quorum, after.operators.len()) {
        lines.push(format!(
            "  orders need {} of {}; it was {} of {}",
            after.quorum,
            count(after.operators.len(), "operator", "operators"),
            before.quorum,
            before.operators.len()
        ));
    }
    if before.cluster != after.cluster {
        lines.push(format!("  THE CLUSTER'S NAME was {}", before.cluster));
    }
    let early = if after.written_at < before.written_at { ", BEFORE the last roster" } else { "" };
    lines.push(format!("  dated        {}{early}", super::time(after.written_at)));
    lines
}

/// Names the keys with which an operator signs.
pub(crate) fn operator_keys(operator: &quorate_types::OperatorEntry) -> String {
    match operator.ssh_fingerprint() {
        Some(ssh) => format!("{} with the SSH key {ssh}", operator.key),
        None => operator.key.to_string(),
    }
}

fn nodes(before: &Roster, after: &Roster) -> Vec<String> {
    let mut lines = Vec::new();
    // Nodes are matched by index: first the old roster's, then those that are new.
    for n in &before.nodes {
        match after.node(n.index) {
            None => lines.push(format!("  node {:<4} LEAVES      {}", n.index, node_details(n))),
            // A new identity holds none of the old shares, unlike a node that only moved.
            Some(new) if new.identity != n.identity => {
                lines.push(format!("  node {:<4} IS REPLACED {}", n.index, node_details(n)));
                lines.push(format!("            BY          {}", node_details(new)));
            }
            Some(new) if new != n => {
                lines.push(format!("  node {:<4} CHANGES     {}", n.index, node_details(n)));
                lines.push(format!("            TO          {}", node_details(new)));
            }
            Some(_) => {}
        }
        // Provider and countries decide who could compel a quorum.
        if after
            .node(n.index)
            .is_some_and(|new| new.identity != n.identity || place(new) != place(n))
        {
            lines.push(format!("            place was   {}", node(before, n.index)));
            lines.push(format!("            PLACE NOW   {}", node(after, n.index)));
        }
    }
    for n in after.nodes.iter().filter(|n| before.node(n.index).is_none()) {
        lines.push(format!("  node {:<4} JOINS       {}", n.index, node_details(n)));
        lines.push(format!("            from        {}", node(after, n.index)));
    }
    lines
}

fn place(n: &NodeEntry) -> (&ProviderName, &Jurisdiction, &Jurisdiction) {
    (&n.provider, &n.location, &n.home)
}

fn node_details(n: &NodeEntry) -> String {
    format!("{} at {}, {}", n.name, n.endpoint, n.identity)
}

/// Parties as pairs of name and description.
type Parties = Vec<(String, String)>;

fn parties(kind: &str, [before, after]: [Parties; 2]) -> Vec<String> {
    let mut lines = Vec::new();
    // Parties are matched by name, so a new key under an old name is a change.
    for (name, description) in &before {
        match after.iter().find(|(n, _)| n == name) {
            None => lines.push(format!("  {kind} {name} LEAVES: {description}")),
            Some((_, new)) if new != description => {
                lines.push(format!("  {kind} {name} CHANGES: {description}"));
                lines.push(format!("    TO {new}"));
            }
            Some(_) => {}
        }
    }
    let joins = after.iter().filter(|(name, _)| !before.iter().any(|(n, _)| n == name));
    lines.extend(joins.map(|(name, description)| format!("  {kind} {name} JOINS: {description}")));
    lines
}

/// Describes the changes in a cluster's next roster, including a fork that it resolves.
pub(crate) fn describe_roster(cluster: &Cluster, next: &Roster) -> Vec<String> {
    let mut lines = differences(cluster.roster(), next);
    if let Some(falls) = cluster.falls_by(next) {
        lines.push(format!(
            "  ENDS A FORK  roster {} is discarded, with all orders given under it",
            falls.short()
        ));
    }
    lines
}

/// Names each order that a seal would void.
pub(crate) fn late_orders(orders: &[VerifiedOrder], roster: &Roster) -> Vec<String> {
    let line =
        |order: &VerifiedOrder| format!("{}  {}", order.hash().short(), headline(roster, order));
    orders.iter().map(line).collect()
}

/// Names an applied order in one line.
pub(crate) fn headline(roster: &Roster, order: &VerifiedOrder) -> String {
    let (lines, _) = super::order(order.order(), roster);
    let issued = super::time(order.order().issued_at);
    // The first line of a revocation does not say whom it is about.
    let client = order.order().action.client().map(|key| format!(" ({:.8})", key.to_string()));
    format!(
        "{}{} of {issued}",
        lines.first().map_or("", String::as_str),
        client.unwrap_or_default()
    )
}
