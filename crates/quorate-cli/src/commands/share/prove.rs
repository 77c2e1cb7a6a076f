//! `quorate share status --prove`.

use super::status::ShareStatus;
use crate::{
    commands::check::{CheckLevel, attention},
    context::Context,
    error::Failure,
    io::output::{Render, count, table},
    render,
};
use quorate_client::{
    FaultKind,
    admin::{Finding, hint},
    custody::{Loss, ShareAudit, Shortfall},
};
use quorate_control::{
    diagnostic::{Advice, Diagnostic, Field},
    findings::codes,
};
use quorate_quorum::holders::{Holders, Obstacles};
use quorate_types::{Cluster, NodeIndex, Roster};
use serde_json::{Value, json};
use std::sync::Arc;

pub(crate) async fn run(cx: &Context, args: &ShareStatus) -> Result<ProofReport, Failure> {
    let operator = cx.operator()?;
    // The look-up resolves an alias, and keeps a mistyped name from passing with nothing to prove.
    let key = match &args.key {
        Some(name) => Some(operator.client().key(name).await?.name().clone()),
        None => None,
    };
    let audit = operator.prove_shares(key.as_ref()).await?;
    // A node in quarantine still proves its shares, which then serve nobody.
    let obstacles = hint::fetch_obstacles(&operator).await?;
    let limit = if args.all { usize::MAX } else { args.limit as usize };
    Ok(ProofReport { cluster: operator.cluster(), audit, obstacles, limit, check: args.check })
}

pub(crate) struct ProofReport {
    cluster: Arc<Cluster>,
    audit: ShareAudit,
    obstacles: Obstacles,
    /// The most versions that the text lists.
    limit: usize,
    check: Option<CheckLevel>,
}

impl ProofReport {
    /// The versions that some member does not prove or serve, those closest to their loss first.
    fn short(&self) -> Vec<(&Shortfall, Holders)> {
        let results =
            self.audit.results().map(|key| (key, Holders::from_proofs(key, &self.obstacles)));
        let mut short: Vec<_> =
            results.filter(|(_, holders)| holders.missing().next().is_some()).collect();
        short.sort_by_key(|(_, holders)| holders.spare());
        short
    }

    fn findings(&self) -> Vec<Finding> {
        let mut found = findings(self.cluster.roster(), &self.audit, &self.obstacles);
        let unserved = self.short().iter().filter(|(_, holders)| holders.spare() < 0).count();
        if unserved > 0 {
            found.insert(0, Diagnostic::new(&codes::TOO_FEW_PROOFS).with("count", unserved));
        }
        Finding::list(found)
    }
}

impl Render for ProofReport {
    fn text(&self) -> String {
        let Self { audit, obstacles, limit, .. } = self;
        let (roster, short) = (self.cluster.roster(), self.short());
        // Report by node first, and then each key that lacks a proof.
        let mut rows = vec![["NODE", "PROVEN", "LOST", "UNPROVEN"].map(String::from).to_vec()];
        rows.extend(audit.nodes.iter().map(|(node, tally)| {
            let counts = [tally.proven, tally.lost, tally.unproven].map(|count| count.to_string());
            [render::nodes(roster, [node])].into_iter().chain(counts).collect()
        }));
        let mut lines = vec![table(&rows)];
        lines.extend(
            short.iter().take(*limit).map(|(key, holders)| line(roster, key, holders, obstacles)),
        );
        if short.len() > *limit {
            lines.push(format!("and {} more: use --all", short.len() - limit));
        }
        lines.extend(self.findings().iter().map(Finding::line));
        let whole = audit.versions - audit.shortfalls.len() as u64;
        let versions = count(audit.versions, "key version", "key versions");
        let hindered = match short.len() - audit.shortfalls.len() {
            0 => String::new(),
            hindered => format!(", but {hindered} of these not served by all"),
        };
        lines.push(format!("{versions}: {whole} proven by all of their nodes{hindered}"));
        lines.join("\n")
    }

    fn json(&self) -> Value {
        json(&self.audit, &self.short(), &self.findings())
    }

    fn ends(&self) -> Option<Failure> {
        attention(&self.findings(), self.check)
    }
}

fn line(roster: &Roster, key: &Shortfall, holders: &Holders, obstacles: &Obstacles) -> String {
    let hindered = key.proven.iter().filter_map(|node| {
        let obstacle = obstacles.get(node.get().into())?;
        Some(format!("{} {}", render::nodes(roster, [node]), obstacle.as_str()))
    });
    let serving = match holders.serving().count() {
        all if all == key.proven.len() => String::new(),
        fewer => format!(", {fewer} of them serving"),
    };
    let failed = key
        .failed
        .iter()
        .map(|(node, loss)| format!("{} {}", render::nodes(roster, [node]), loss.as_str()));
    // For example: `payroll version 1: 4 proven, 3 needed; `, and then the failed nodes.
    format!(
        "{} version {}: {} proven{serving}, {} needed; {}",
        key.share.key,
        key.share.version,
        key.proven.len(),
        key.threshold,
        failed.chain(hindered).collect::<Vec<_>>().join(", ")
    )
}

fn findings(roster: &Roster, audit: &ShareAudit, obstacles: &Obstacles) -> Vec<Diagnostic> {
    let about = |code, node: &NodeIndex| {
        let name = roster.node(*node).map_or(node.to_string(), |entry| entry.name.to_string());
        Diagnostic::new(code).with("name", name)
    };
    let mut found = Vec::new();
    for (node, tally) in &audit.nodes {
        if tally.lost > 0 {
            let loss = about(&codes::SHARES_LOST, node).with("count", tally.lost);
            found.push(loss.advising(remedy(audit, *node)));
        } else if tally.unproven > 0 && !audit.silent.contains_key(node) {
            found.push(about(&codes::PROOF_INTERRUPTED, node));
        }
        if let Some(obstacle) = obstacles.get(node.get().into()).filter(|_| tally.proven > 0) {
            let state = Field::detail(obstacle.as_str());
            found.push(about(&codes::PROVER_NOT_SERVING, node).with("state", state));
        }
    }
    // A silent node counts even without known shares, since only it may know some keys.
    for (node, fault) in &audit.silent {
        let cause = match fault.kind {
            FaultKind::Unimplemented => Field::detail("its release has no proofs"),
            _ => Field::detail(fault),
        };
        found.push(about(&codes::NO_PROOF, node).with("cause", cause));
    }
    found
}

fn remedy(audit: &ShareAudit, node: NodeIndex) -> Advice {
    let has_loss = |loss| audit.shortfalls.iter().any(|key| key.failed.get(&node) == Some(&loss));
    // A node can have losses of several kinds. Advise on the most serious.
    if has_loss(Loss::Damaged) {
        codes::REPLACE_RUNNING
    } else if has_loss(Loss::Departed) {
        codes::FOLLOW_ROSTER
    } else {
        codes::SHARES_LOST.advice
    }
}

fn json(audit: &ShareAudit, short: &[(&Shortfall, Holders)], found: &[Finding]) -> Value {
    json!({
        "versions": audit.versions,
        "nodes": audit.nodes.iter().map(|(node, tally)| json!({
            "node": node.get(), "proven": tally.proven, "lost": tally.lost,
            "unproven": tally.unproven,
        })).collect::<Value>(),
        "keys": short.iter().map(|(key, holders)| json!({
            "key": key.share.key.as_str(), "version": key.share.version.get(),
            "epoch": key.share.epoch.number, "threshold": key.threshold,
            "proven": key.proven.iter().map(|node| node.get()).collect::<Value>(),
            "serving": holders.serving().collect::<Value>(), "spare": holders.spare(),
            "failed": key.failed.iter().map(|(node, loss)| json!({
                "node": node.get(), "reason": loss.as_str(), "lost": loss.is_certain(),
            })).collect::<Value>(),
        })).collect::<Value>(),
        "findings": found.iter().map(Finding::json).collect::<Value>(),
    })
}
