//! `quorate audit witnesses`.

use super::verify::EVIDENCE;
use crate::{
    context::Context,
    error::Failure,
    io::output::{Render, Report, table},
    render,
};
use quorate_client::{
    admin::{Finding, internal::log_findings},
    witnesses::{NodeLog, WitnessedLog, WitnessedLogs},
};
use quorate_types::{Cluster, Roster, armor};
use serde_json::{Value, json};
use std::sync::Arc;

/// Shows how far each log is cosigned, and the keys that outside witnesses need.
///
/// # Errors
/// Fails if the home is not an operator's.
pub(crate) async fn show(cx: &Context) -> Result<Report, Failure> {
    let operator = cx.operator()?;
    let witnessed = operator.witnessed_logs().await?;
    Ok(Cosigned { cluster: operator.cluster(), witnessed }.report())
}

struct Cosigned {
    cluster: Arc<Cluster>,
    witnessed: WitnessedLogs,
}

impl Render for Cosigned {
    fn text(&self) -> String {
        let roster = self.cluster.roster();
        let mut rows = vec![["LOG", "COSIGNED ENTRIES", "BY", "AT"].map(String::from).to_vec()];
        rows.extend(self.witnessed.logs.iter().map(|log| row(roster, log)));
        let mut lines = vec![table(&rows)];
        lines.extend(log_findings(roster, &self.witnessed).iter().map(Finding::line));
        for (node, reason) in &self.witnessed.silent {
            lines.push(format!("{} gave no testimony ({reason})", render::nodes(roster, [node])));
        }
        lines.push("\nThe keys of the logs, for outside witnesses:".into());
        lines.extend(NodeLog::all(&self.cluster).iter().map(|log| log.key().to_string()));
        lines.join("\n")
    }

    fn json(&self) -> Value {
        let WitnessedLogs { logs, silent, .. } = &self.witnessed;
        let keys = NodeLog::all(&self.cluster);
        let silent = silent.iter().map(|(node, why)| json!({ "node": node.get(), "reason": why }));
        json!({
            "logs": logs.iter().zip(&keys).map(log_json).collect::<Vec<_>>(),
            "silent": silent.collect::<Vec<_>>(),
        })
    }
}

fn row(roster: &Roster, log: &WitnessedLog) -> Vec<String> {
    let newest = log.cosigned.iter().max_by_key(|cosigned| cosigned.size);
    let size = newest.map_or(0, |cosigned| cosigned.size);
    // Count only the peers that have cosigned the size which the row shows.
    let witnesses = log.cosigned.iter().filter(|cosigned| cosigned.size == size).count();
    vec![
        render::nodes(roster, &[log.node]),
        size.to_string(),
        format!("{witnesses} of {} peers", roster.nodes.len() - 1),
        newest.map_or_else(|| "-".into(), |cosigned| render::time(cosigned.at)),
    ]
}

fn log_json((log, keys): (&WitnessedLog, &NodeLog)) -> Value {
    let cosigned = (log.cosigned.iter())
        .map(|c| json!({ "witness": c.witness.get(), "size": c.size, "at": c.at.0 }));
    json!({
        "node": log.node.get(), "origin": keys.key().name(),
        "log_key": keys.key().to_string(), "witness_key": keys.witness_key().to_string(),
        "cosigned": cosigned.collect::<Vec<_>>(),
        "overdue_at": log.overdue_at.iter().map(|witness| witness.get()).collect::<Vec<_>>(),
        "evidence": log.evidence.as_ref().map(|evidence| armor::write(EVIDENCE, evidence)),
    })
}
