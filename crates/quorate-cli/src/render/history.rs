//! Describes an applied order: who signed it, when, what it changed, and which nodes hold it.

use super::{changes, orders, past::Past, times::time};
use crate::io::output::joined;
use quorate_crypto::hash::Label;
use quorate_types::{Action, Cluster, Order, PartyName, VerifiedOrder};
use serde_json::{Value, json};

/// An applied order as people and programs read it.
pub(crate) struct Entry {
    /// One line for a list.
    pub(crate) line: String,
    /// Everything in the order.
    pub(crate) lines: Vec<String>,
    pub(crate) json: Value,
}

impl Entry {
    pub(crate) fn new(order: &VerifiedOrder, past: &Past, cluster: &Cluster) -> Self {
        let (mut lines, content) = orders::order_after(order.order(), cluster, None);
        let hash = order.hash();
        let signers = signers(order, cluster);
        let changes = Explanation::new(order.order(), past, cluster);
        let fell = past.fell(&hash);
        // The first line of a description is its headline, such as `ADD CLIENT billing`.
        let headline = lines.first().cloned().unwrap_or_default();
        let at = time(order.order().issued_at);
        let mut line = format!("{}  {at}  {headline}  by {}", hash.short(), signers.join(", "));
        if !changes.phrases.is_empty() {
            line += &format!(": {}", changes.phrases.join("; "));
        }
        lines.push(format!("  hash          {hash}"));
        lines.push(format!("  signed by     {}", signers.join(", ")));
        lines.extend(changes.lines());
        let nodes = &cluster.roster().nodes;
        let acknowledged: Option<Vec<&str>> = past.acknowledged(&hash).map(|by| {
            nodes.iter().filter(|n| by.contains(&n.index)).map(|n| n.name.as_str()).collect()
        });
        if let Some(names) = &acknowledged {
            let by = if names.is_empty() { "no node".into() } else { names.join(", ") };
            let briefly = if names.len() == nodes.len() { "all nodes" } else { &by };
            line += &format!("  (acknowledged by {briefly})");
            lines.push(format!("  acknowledged  by {by}"));
        }
        if fell {
            line += "  (fell: see the RESOLVE FORK order)";
            lines.push("  FELL          it lost a fork: see the RESOLVE FORK order".into());
        }
        let fate = json!({
            "hash": hash.to_string(), "fell": fell, "acknowledged_by": acknowledged,
            "signed_by": signers,
        });
        Self { line, lines, json: joined([content, changes.json(), fate]) }
    }
}

/// What an order changes against its past.
pub(crate) struct Explanation {
    phrases: Vec<String>,
    /// Present for a revocation: the client's name, if an order has it.
    revoked: Option<Option<PartyName>>,
}

impl Explanation {
    pub(crate) fn new(order: &Order, past: &Past, cluster: &Cluster) -> Self {
        let revoked = match &order.action {
            Action::RevokeClient { client } => Some(past.name(client).cloned()),
            _ => None,
        };
        Self { phrases: changes::phrases(order, past, cluster), revoked }
    }

    pub(crate) fn lines(&self) -> Vec<String> {
        self.phrases.iter().map(|change| format!("  changes       {change}")).collect()
    }

    pub(crate) fn json(&self) -> Value {
        match &self.revoked {
            Some(name) => {
                json!({ "changes": self.phrases, "name": name.as_ref().map(PartyName::as_str) })
            }
            None => json!({ "changes": self.phrases }),
        }
    }
}

/// Returns the names of the valid signers, from the roster that the order names.
fn signers(order: &VerifiedOrder, cluster: &Cluster) -> Vec<String> {
    let Some((roster, _)) = cluster.roster_at(order.order().roster_version) else {
        return Vec::new();
    };
    if let Some(warrant) = order.warrant() {
        return vec![format!(
            "{} under the mandate for {}",
            warrant.signer,
            warrant.mandate().prefix
        )];
    }
    // Anyone who passes an order on can attach further, invalid signatures.
    let valid = roster.operator_signers(&order.signed().0, Label::SIG_ORDER, cluster.fingerprint());
    let signers = roster.operators.iter().filter(|operator| valid.contains(&operator.key));
    signers.map(|operator| operator.plain_name().to_string()).collect()
}
