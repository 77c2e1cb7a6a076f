//! The nodes' log checkpoints with their cosignatures, and the administrators' canaries.

use crate::time::now;
use futures_util::future::join_all;
use quorate_client::{Error, Operator, custody::Canaries, log::LogView, witnesses::WitnessedLog};
use quorate_types::{NodeEntry, Roster};
use serde_json::{Value, json};

/// Fetches each log's signed checkpoint, and what the other nodes have cosigned of it.
pub(super) async fn logs(operator: &Operator) -> Result<Value, Error> {
    // Cosignatures come first, so an honest log is never shorter than its witnesses state.
    let witnessed = operator.witnessed_logs().await?;
    let logs = operator.logs();
    let views = join_all(witnessed.logs.iter().map(|log| logs.state(log.node))).await;
    Ok(witnessed.logs.iter().zip(views).map(|(log, view)| log_json(log, &view)).collect())
}

fn log_json(log: &WitnessedLog, view: &Result<LogView, Error>) -> Value {
    let size = view.as_ref().ok().map(|view| view.head.size);
    let is_short = size.is_some_and(|size| log.cosigned.iter().any(|c| c.size > size));
    // The strongest sign wins: evidence, then an invalid checkpoint, then a short log.
    let alarm = match (&log.evidence, view) {
        (Some(evidence), _) => Some(evidence.to_string()),
        (None, Err(error @ Error::Verification { .. })) => {
            Some(format!("has a checkpoint that does not verify: {error}"))
        }
        _ => is_short.then(|| "shows a shorter log than a witness has cosigned".to_owned()),
    };
    let cosigned = log
        .cosigned
        .iter()
        .map(|c| json!({ "witness": c.witness.get(), "size": c.size, "at": c.at.0 }));
    json!({
        "node": log.node.get(), "size": size, "alarm": alarm,
        "root": view.as_ref().ok().map(|view| hex::encode(view.head.root)),
        "error": view.as_ref().err().map(ToString::to_string),
        "cosigned": cosigned.collect::<Vec<_>>(),
        "overdue_at": log.overdue_at.iter().map(|node| node.get()).collect::<Vec<_>>(),
    })
}

/// Judges the canaries by the present time, so one lapses on the page even during an outage.
pub(super) fn canaries(canaries: &Canaries, roster: &Roster) -> Value {
    // A cluster that never began to sign canaries has lost none. Silence does not show that.
    if canaries.is_empty() && canaries.is_confirmed() {
        return json!([]);
    }
    let node = |node: &NodeEntry| {
        let state = canaries.state(node.index, now());
        let canary = canaries.get(node.index);
        json!({
            "node": node.index.get(), "state": state.as_str(), "holds": state.holds(),
            "text": state.to_string(),
            "administrator": canary.map(|canary| canary.appointment().name.as_str()),
            "signed": canary.and_then(|canary| canary.signed_at()).map(|at| at.0),
            "expires": canary.and_then(|canary| canary.expires_at()).map(|at| at.0),
        })
    };
    roster.nodes.iter().map(node).collect()
}
