//! The report of a reconciliation: text for readers who know no cryptography, and JSON.

use super::uses;
use crate::io::output::count;
use base64::{Engine, engine::general_purpose::STANDARD};
use quorate_client::{
    PublicKey,
    audit::{Listed, Reconciliation, UnloggedAnswer, Use},
};
use quorate_types::{Cluster, Format};
use serde_json::{Value, json};
use std::collections::BTreeMap;

/// The report as text: the result, the scope, the findings, and the limits.
pub(crate) fn text(result: &Reconciliation, cluster: &Cluster) -> String {
    let line = |used: &Use| uses::line(used, cluster.roster());
    let mut parts = vec![
        format!("Reconciliation of key uses in cluster {}", cluster.roster().cluster),
        format!("Result: {}", verdict(result).1),
        METHOD.to_owned(),
        scope(result, cluster),
    ];
    // Each kind of finding has its own section.
    parts.extend(section(IMPERSONATED, &result.impersonated, line));
    parts.extend(section(FOREIGN, &result.foreign, line));
    parts.extend(section(EXPORTS, &result.exports, line));
    parts.extend(section(UNLOGGED, &result.unlogged, |answer| unlogged_line(answer, cluster)));
    parts.extend(section(ATTEMPTS, &result.attempts, line));
    parts.extend(section(TALLIES, &result.tallies, line));
    parts.extend(section(BEFORE_JOURNAL, &result.before_journal, line));
    parts.push(format!(
        "What this report could not check\n  - {}",
        limits(result, cluster).join("\n  - ")
    ));
    parts.join("\n\n")
}

/// The report as a JSON object.
pub(crate) fn json(result: &Reconciliation, cluster: &Cluster) -> Value {
    let list = |list: &Listed<Use>| listed(list, |used| uses::json(used, cluster.roster()));
    let by_node = |counts: &BTreeMap<PublicKey, u64>| -> Value {
        counts
            .iter()
            .map(|(node, answers)| json!({ "node": node_json(node, cluster), "answers": answers }))
            .collect()
    };
    let clients = result
        .clients
        .iter()
        .map(|(client, first)| json!({ "client": client.to_string(), "since": first.0 }));
    let damaged = result
        .damaged
        .iter()
        .map(|(path, lines)| json!({ "file": path.to_string_lossy(), "lines": lines }));
    json!({
        "result": verdict(result).0, "complete": result.is_complete(),
        "cluster": cluster.fingerprint().to_string(), "reads_all": result.reads_all,
        "since": result.since.0, "until": result.until.0,
        "keys": result.keys.iter().map(|key| key.as_str()).collect::<Value>(),
        "clients": clients.collect::<Value>(),
        "requests": result.requests, "matched": result.matched, "confirmed": result.confirmed,
        "impersonated": list(&result.impersonated), "foreign": list(&result.foreign),
        "exports": list(&result.exports), "attempts": list(&result.attempts),
        "unlogged": listed(&result.unlogged, |answer| unlogged_json(answer, cluster)),
        "before_journal": list(&result.before_journal), "tallies": list(&result.tallies),
        "departed": uses::departed_json(result.departed.as_ref()),
        "unread": result.unread.iter().map(uses::unread_json).collect::<Value>(),
        "denied_keys": result.denied_keys.iter().map(|key| key.as_str()).collect::<Value>(),
        "unchecked": by_node(&result.unchecked), "without_receipt": by_node(&result.without_receipt),
        "damaged": damaged.collect::<Value>(),
    })
}

fn verdict(result: &Reconciliation) -> (&'static str, &'static str) {
    // The word is for JSON, the sentence for people. Findings outweigh missing records.
    if result.has_findings() {
        ("findings", "THE RECORDS DIFFER. The findings below need an explanation.")
    } else if result.is_complete() {
        (
            "clean",
            "the records agree. Your programs asked for every use, and every answer is logged.",
        )
    } else {
        (
            "incomplete",
            "INCOMPLETE. No difference was found, but some records could not be checked.",
        )
    }
}

fn scope(result: &Reconciliation, cluster: &Cluster) -> String {
    let keys: Vec<&str> = result.keys.iter().map(|key| key.as_str()).collect();
    let mut lines = vec![
        "What was compared".to_owned(),
        format!("Period:   {} to {} (UTC)", result.since, result.until),
        format!("Keys:     {}", keys.join(", ")),
        format!("Cluster:  {}", cluster.fingerprint()),
    ];
    lines.extend(
        cluster
            .roster()
            .nodes
            .iter()
            .map(|entry| format!("Node:     {}", node(&entry.identity, cluster))),
    );
    lines.extend(
        result
            .clients
            .iter()
            .map(|(client, first)| format!("Journal:  client {client}, from {first}")),
    );
    lines.push(format!(
        "Requests: {} in the journals, {} of them in the logs",
        result.requests, result.matched
    ));
    lines.push(format!("Answers:  {} found in the logs of their nodes", result.confirmed));
    // The separator indents every line but the heading.
    lines.join("\n  ")
}

fn section<T>(
    (title, meaning): (&str, &str),
    list: &Listed<T>,
    line: impl Fn(&T) -> String,
) -> Option<String> {
    let mut lines: Vec<String> = list.items.iter().map(line).collect();
    // `items` is bounded, while `total` counts every finding.
    let omitted = list.total - lines.len() as u64;
    if omitted > 0 {
        lines.push(format!("and {omitted} more; a shorter period lists them"));
    }
    (list.total > 0)
        .then(|| format!("{title}: {}\n{meaning}\n  - {}", list.total, lines.join("\n  - ")))
}

fn limits(result: &Reconciliation, cluster: &Cluster) -> Vec<String> {
    let answers = |identity, number| {
        format!("{} of {}", count(number, "answer", "answers"), node(identity, cluster))
    };
    // Each entry is an item under the heading "What this report could not check".
    let mut limits: Vec<String> = result.unread.iter().map(uses::unread_line).collect();
    limits.extend(result.departed.iter().map(ToString::to_string));
    for key in &result.denied_keys {
        limits
            .push(format!("others' uses of key {key}: only operators and named readers see those"));
    }
    for (node, number) in &result.unchecked {
        limits.push(format!(
            "{}: the reader could not see that part of its log",
            answers(node, number)
        ));
    }
    for (node, number) in &result.without_receipt {
        limits.push(format!("the receipts for {}: {WITHOUT_RECEIPT}", answers(node, number)));
    }
    for (path, lines) in &result.damaged {
        limits.push(format!(
            "{} in {}; a crash can leave one",
            count(lines, "damaged line", "damaged lines"),
            path.display()
        ));
    }
    // This limit always applies, so even a clean report states it.
    limits.push("a use that every node which took part has concealed".into());
    limits
}

fn unlogged_line(answer: &UnloggedAnswer, cluster: &Cluster) -> String {
    let UnloggedAnswer { at, operation, key, .. } = answer;
    // The receipt is the node's own signed promise, so print it whole as evidence.
    let proof = answer.receipt.as_ref().map_or_else(
        || "No valid receipt arrived, so only the journal shows this.".to_owned(),
        |receipt| {
            format!(
                "It promised entry {}. Its receipt: {}",
                receipt.index,
                STANDARD.encode(receipt.to_bytes())
            )
        },
    );
    format!(
        "{at}  {} answered a request to {operation} with {key}.\n    {proof}",
        node(&answer.node, cluster)
    )
}

fn unlogged_json(answer: &UnloggedAnswer, cluster: &Cluster) -> Value {
    let receipt = answer.receipt.as_ref();
    json!({
        "node": node_json(&answer.node, cluster), "id": answer.request.to_string(), "at": answer.at.0,
        "key": answer.key.as_str(), "operation": answer.operation.as_str(),
        "index": receipt.map(|receipt| receipt.index),
        "receipt": receipt.map(|receipt| STANDARD.encode(receipt.to_bytes())),
    })
}

fn listed<T>(list: &Listed<T>, json: impl Fn(&T) -> Value) -> Value {
    json!({ "total": list.total, "items": list.items.iter().map(json).collect::<Value>() })
}

/// Names a present or former node with its provider and the jurisdictions that can compel it.
fn node(identity: &PublicKey, cluster: &Cluster) -> String {
    let Some(entry) = cluster.entry_of(identity) else { return format!("node {identity}") };
    let places: Vec<String> = entry.jurisdictions().iter().map(ToString::to_string).collect();
    format!("{} ({}; {})", entry.name, entry.provider, places.join(", "))
}

fn node_json(identity: &PublicKey, cluster: &Cluster) -> Value {
    let name = cluster.entry_of(identity).map(|entry| entry.name.as_str());
    json!({ "identity": identity.to_string(), "name": name })
}

const METHOD: &str = "\
Several independent servers (nodes) must cooperate in each use of a key, and each must log it.
Your programs (clients) record their requests in journals. This report compares the two.";
const IMPERSONATED: (&str, &str) = (
    "FINDING. Requests in your name that your programs did not record",
    "\
Each bears the valid signature of one of your clients. Either someone else has that client's
identity, or it was used without a journal, or a journal is missing from this comparison.",
);
const FOREIGN: (&str, &str) = (
    "FINDING. Uses of your keys by others",
    "\
Nodes granted these requests to clients that wrote none of the journals.",
);
const EXPORTS: (&str, &str) = (
    "FINDING. Exports of your keys",
    "\
Nodes logged that they handed out their parts of a key. Its recipient can use it unrecorded.",
);
const UNLOGGED: (&str, &str) = (
    "FINDING. Answers that a node did not log",
    "\
Your program received these answers, and the node's log does not show them. A receipt is the
node's signed promise that it does; nobody else can make one.",
);
const ATTEMPTS: (&str, &str) =
    ("Refused attempts by others", "Every node that logged these requests refused them.");
const TALLIES: (&str, &str) = (
    "Refusals that nodes only counted",
    "These parties were refused so often that a node stopped logging each request. It granted none of them.",
);
const BEFORE_JOURNAL: (&str, &str) = (
    "Not checked. Requests from before a journal began",
    "Your clients signed these requests before their first records.",
);
const WITHOUT_RECEIPT: &str = "the node or a coordinator withheld them, or runs an older release";
