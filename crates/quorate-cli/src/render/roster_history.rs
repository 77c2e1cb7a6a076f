//! Lists who changed the roster, when and how.

use super::time;
use quorate_crypto::{PublicKey, hash::Label};
use quorate_types::{Cluster, PartyName, Roster, SignedRoster};
use serde_json::{Value, json};

/// Describes each roster after the first, as lines and as JSON.
pub(crate) fn describe(cluster: &Cluster) -> (Vec<String>, Vec<Value>) {
    let step = |(version, signed): (u32, &SignedRoster)| {
        let (before, after) = (cluster.roster_at(version - 1)?.0, cluster.roster_at(version)?.0);
        let valid = before.operator_signers(&signed.0, Label::SIG_ROSTER, cluster.fingerprint());
        let signers = before.operators.iter().filter(|operator| valid.contains(&operator.key));
        let signers: Vec<_> = signers.map(|operator| operator.plain_name().to_string()).collect();
        let changes = changes(cluster, before, after);
        let line = format!(
            "version {version:<5}{}, signed by {}: {}",
            time(after.written_at),
            signers.join(", "),
            changes.join("; ")
        );
        let at = after.written_at.0;
        Some((
            line,
            json!({ "version": version, "at": at, "signed_by": signers, "changes": changes }),
        ))
    };
    (1..).zip(cluster.chain()).skip(1).filter_map(step).unzip()
}

pub(super) fn changes(cluster: &Cluster, before: &Roster, after: &Roster) -> Vec<String> {
    let (old, new) = (parties(before), parties(after));
    let only_in = |ours: &[Party], theirs: &[Party], verb: &str| -> Vec<String> {
        let missing = ours.iter().filter(|party| !theirs.contains(party));
        missing.map(|(role, name, _)| format!("{role} {name} {verb}")).collect()
    };
    let mut changes = [only_in(&old, &new, "leaves"), only_in(&new, &old, "joins")].concat();
    let rebound = after.operators.iter().filter(|o| before.is_operator(&o.key) && !before.keeps(o));
    changes.extend(rebound.map(|o| match o.ssh_fingerprint() {
        Some(key) => format!("operator {} signs with the SSH key {key}", o.plain_name()),
        None => format!("operator {} signs without an SSH key", o.plain_name()),
    }));
    changes.extend((before.quorum != after.quorum).then(|| format!("{} must sign", after.quorum)));
    changes.extend(cluster.seals(after).then(|| "sealed".into()));
    if changes.is_empty() {
        changes.push("the same parties".into());
    }
    changes
}

/// A role, a name and a key.
type Party = (&'static str, PartyName, PublicKey);

fn parties(roster: &Roster) -> Vec<Party> {
    let nodes = roster.nodes.iter().map(|n| ("node", n.name.clone(), n.identity));
    let coordinators =
        roster.coordinators.iter().map(|c| ("coordinator", c.name.clone(), c.tls_key));
    let operators = roster.operators.iter().map(|o| ("operator", o.plain_name(), o.key));
    nodes.chain(coordinators).chain(operators).collect()
}
