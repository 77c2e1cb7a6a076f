//! The text of the owner's rule: what its signers read, and how far it is in force.

use super::{node, nodes};
use quorate_board::owner::Rule;
use quorate_client::board::OwnerRule;
use quorate_types::{Cluster, NodeIndex, Roster, owner::OwnNodes};
use serde_json::{Value, json};

/// Describes the rule, or its end.
pub(super) fn rule(rule: &Rule, cluster: &Cluster) -> Vec<String> {
    let Some(own) = rule.nodes(cluster) else {
        return vec![
            "end the owner's rule".into(),
            "  shares can then move to outside nodes, which together would have the keys".into(),
        ];
    };
    let (roster, t) = (cluster.roster(), rule.threshold);
    let mut lines = vec!["keys need one of the owner's nodes".to_owned()];
    lines.extend(sides(&own, roster).map(|line| format!("  {line}")));
    let awaited = rule.own.iter().filter(|identity| cluster.entry_of(identity).is_none());
    lines.extend(awaited.map(|identity| format!("  own      {identity}, not yet in the roster")));
    lines.extend([
        format!("  nodes refuse new versions and moves below a threshold of {t}, and committees"),
        format!(
            "  in which either side has a key alone; a roster has at most {} outside nodes",
            t - 1
        ),
        "  a withdrawal is proven only once the own nodes have it".to_owned(),
        "  existing keys keep their committees until they are moved".to_owned(),
    ]);
    lines
}

/// Describes the rule in force.
pub(crate) fn state(rule: &OwnerRule, roster: &Roster) -> Vec<String> {
    let (order, t) = (rule.order.short(), rule.nodes.threshold());
    let mut lines = vec![format!(
        "by order {order}, new versions and moves need a threshold of at least {t}, and an own node"
    )];
    lines.extend(sides(&rule.nodes, roster));
    lines.push(unconfirmed(rule, roster).unwrap_or_else(|| "the own nodes enforce it".into()));
    if !rule.lacking.is_empty() {
        let lacking = nodes(roster, &rule.lacking);
        lines.push(format!("NOT ENFORCED by {lacking}: behind, or of an earlier release"));
    }
    lines
}

/// Names the own nodes whose word is missing, if the rule is not proven without them.
pub(crate) fn unconfirmed(rule: &OwnerRule, roster: &Roster) -> Option<String> {
    let awaited = rule.awaited(roster, |node| rule.enforced_by.contains(&node))?;
    Some(format!("The owner's rule is NOT CONFIRMED by {}.", nodes(roster, &awaited)))
}

pub(crate) fn json(rule: &OwnerRule, roster: &Roster) -> Value {
    let indices = |nodes: &[NodeIndex]| nodes.iter().map(|node| node.get()).collect::<Vec<_>>();
    json!({
        "order": rule.order.to_string(), "threshold": rule.nodes.threshold(),
        "own": indices(&rule.nodes.own(roster)), "outside": indices(&rule.nodes.outside(roster)),
        "enforced_by": indices(&rule.enforced_by), "lacking": indices(&rule.lacking),
        "confirmed": unconfirmed(rule, roster).is_none(),
    })
}

fn sides(own: &OwnNodes, roster: &Roster) -> impl Iterator<Item = String> {
    let sides = [("own", own.own(roster)), ("outside", own.outside(roster))];
    sides.into_iter().flat_map(move |(side, nodes)| {
        nodes.into_iter().map(move |index| format!("{side:<8} {}", node(roster, index)))
    })
}
