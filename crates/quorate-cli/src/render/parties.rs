//! Names nodes, and the coalitions that could use a key.

use quorate_types::{
    Cluster, Committee, Exposure, Holding, Member, NodeIndex, Ownership, Roster,
    coalition::MAX_COALITIONS,
};
use serde_json::{Value, json};

/// `node-2 (Helvetia Hosting, CH)` for a node of the roster.
#[must_use]
pub fn node(roster: &Roster, index: NodeIndex) -> String {
    roster.node(index).map_or_else(
        || format!("node {index}"),
        |n| {
            if n.home == n.location {
                format!("{} ({}, {})", n.name, n.provider, n.location)
            } else {
                // Two jurisdictions reach this node: the machine's and the provider's.
                format!("{} ({}, {} and {})", n.name, n.provider, n.location, n.home)
            }
        },
    )
}

/// The names of nodes, separated by commas.
#[must_use]
pub fn nodes<'a>(roster: &Roster, indices: impl IntoIterator<Item = &'a NodeIndex>) -> String {
    indices
        .into_iter()
        .map(|i| roster.node(*i).map_or(i.to_string(), |n| n.name.to_string()))
        .collect::<Vec<_>>()
        .join(", ")
}

/// The names of former holders of shares. If an index was reassigned, both nodes are named.
#[must_use]
pub fn former(cluster: &Cluster, indices: &[NodeIndex]) -> String {
    let departed = cluster.departed();
    let name = |i: &NodeIndex| {
        let before = departed.iter().find(|n| n.index == *i).map(|n| &n.name);
        // Compare who has the index now with who had it before.
        match (cluster.roster().node(*i).map(|n| &n.name), before) {
            (Some(now), None) => now.to_string(),
            (Some(now), Some(before)) => format!("{before} or {now}, which has its place"),
            (None, Some(before)) => format!("{before}, which has left"),
            (None, None) => i.to_string(),
        }
    };
    indices.iter().map(name).collect::<Vec<_>>().join("; ")
}

/// Describes who holds a key, and which coalitions could use it.
#[must_use]
pub fn ownership(roster: &Roster, committee: &Committee) -> (Vec<String>, Value) {
    let owners = Ownership::from_roster(roster, committee);
    let coalitions = owners.coalitions();
    let mut lines = vec!["Smallest coalitions of holders that could use it:".into()];
    const SHOWN: usize = 8;
    lines.extend(
        coalitions
            .iter()
            .take(SHOWN)
            .map(|c| format!("  {}", holders(c.iter().copied()).join(" + "))),
    );
    if coalitions.len() > SHOWN {
        let hidden = coalitions.len() - SHOWN;
        // The search stops at this limit, so there may be even more.
        let least = if coalitions.len() >= MAX_COALITIONS { "at least " } else { "" };
        lines.push(format!("  and {least}{hidden} more (all with --output json)"));
    }
    describe(roster, committee, lines)
}

/// Like [`ownership`], but counts the coalitions and the bearable losses instead of listing them.
/// `others` are sentences about coalitions that need no node.
pub(crate) fn ownership_in_brief(
    roster: &Roster,
    committee: &Committee,
    others: &[String],
) -> (Vec<String>, Value) {
    let exposure = Exposure::new(roster, committee);
    let mut summary = vec![
        "Smallest coalitions of holders that could use it:".into(),
        format!("  {}", exposure.coalition_sentence()),
    ];
    summary.extend(others.iter().map(|sentence| format!("  {sentence}")));
    summary.push(exposure.loss_sentence());
    describe(roster, committee, summary)
}

fn describe(roster: &Roster, committee: &Committee, summary: Vec<String>) -> (Vec<String>, Value) {
    let owners = Ownership::from_roster(roster, committee);
    let t = committee.threshold();
    let n = committee.size();
    let k = roster.operators.len();
    let mut lines = vec![
        format!("{t} of {n} nodes use it together; fewer can neither learn nor use it."),
        format!(
            "Operators: any {} of {k} can order shares to be moved, so they count as a coalition.",
            roster.quorum
        ),
        "Held by:".into(),
    ];
    lines.extend(committee.members().iter().map(|m| format!("  {}", holder(roster, m))));
    let coalitions = owners.coalitions();
    lines.extend(summary);
    lines.extend(warnings(&owners));
    // A member outside the roster has no known provider, so the coalitions above omit it.
    let departed = committee.members().iter().filter(|m| !is_in_roster(roster, m)).count();
    if departed > 0 {
        lines.push(format!(
            "{departed} of its members have left the roster, so the list above omits places where \
             its shares are: `quorate cluster apply` moves them, `quorate share status` shows \
             whether enough are left."
        ));
    }
    let json = json!({
        "threshold": t.get(),
        "committee": committee.indices().map(NodeIndex::get).collect::<Vec<_>>(),
        "operators": { "quorum": roster.quorum, "of": k },
        "coalitions": coalitions.iter().map(|c| {
            c.iter().map(|h| h.holder.to_string()).collect::<Vec<_>>()
        }).collect::<Vec<_>>(),
        "concentrated": holders(owners.concentrated()),
        "fragile": holders(owners.fragile()),
    });
    (lines, json)
}

/// Returns whether the roster still has this member's identity under its index.
fn is_in_roster(roster: &Roster, member: &Member) -> bool {
    roster.node(member.index).is_some_and(|n| n.identity == member.identity)
}

/// Names a member by its identity, since a successor may have its index.
pub(super) fn holder(roster: &Roster, member: &Member) -> String {
    let index = member.index;
    match roster.node(index) {
        Some(_) if is_in_roster(roster, member) => node(roster, index),
        Some(now) => format!("node {index} as it was: another node has its place ({})", now.name),
        None => format!("node {index}, which has left the roster"),
    }
}

pub(super) fn warnings(owners: &Ownership) -> Vec<String> {
    let mut lines = Vec::new();
    for h in owners.concentrated() {
        lines.push(format!("DANGER: {} alone could use it.", h.holder));
    }
    for h in owners.fragile() {
        lines.push(format!("Warning: without {} it would be out of reach.", h.holder));
    }
    lines
}

fn holders<'a>(holdings: impl Iterator<Item = &'a Holding>) -> Vec<String> {
    holdings.map(|h| h.holder.to_string()).collect()
}
