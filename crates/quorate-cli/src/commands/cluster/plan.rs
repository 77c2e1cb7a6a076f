//! `quorate cluster plan|apply`: the keys whose committees the newest roster touches.

use crate::{
    commands::share::{
        many::move_keys,
        moves::{Many, ShareHow},
    },
    context::Context,
    error::Failure,
    io::output::{Progress, Render, Report, count},
    ordering::admin,
    render::version_title,
};
use clap::Args;
use quorate_client::admin::{Change, Plan, PlannedMove};
use quorate_types::{Cluster, Committee, NodeIndex, Roster};
use serde_json::{Value, json};
use std::{collections::BTreeSet, sync::Arc};

/// Lists each affected key with its old and new committee.
///
/// # Errors
/// Fails if the keys cannot be read. A key that cannot be moved is only reported.
pub(crate) async fn plan(cx: &Context) -> Result<PlanReport, Failure> {
    let operator = cx.operator()?;
    let mut line = Progress::new();
    let show =
        move |read, total| line.show(&format!("{read} of {} read", count(total, "key", "keys")));
    let plan = admin(&operator).plan(show).await?;
    Ok(PlanReport { plan, cluster: operator.cluster() })
}

pub(crate) struct PlanReport {
    plan: Plan,
    cluster: Arc<Cluster>,
}

impl Render for PlanReport {
    fn text(&self) -> String {
        let (plan, roster) = (&self.plan, self.cluster.roster());
        let mut lines: Vec<_> =
            plan.moves.iter().map(|planned| describe(roster, planned)).collect();
        // Counted by name, since several versions of a key can be affected.
        let names: BTreeSet<_> = plan.moves.iter().map(|planned| &planned.key).collect();
        let total = plan.keys;
        lines.push(match names.len() {
            0 if total == 1 => "the one key is not touched by the newest roster".into(),
            0 => format!("none of {total} keys is touched by the newest roster"),
            n => {
                let total = count(total, "key", "keys");
                let are = if n == 1 { "is" } else { "are" };
                format!("{n} of {total} {are} touched; next: quorate cluster apply")
            }
        });
        lines.join("\n")
    }

    fn json(&self) -> Value {
        let keys = self.plan.moves.iter().map(|planned| {
            let (key, version) = (planned.key.as_str(), planned.version.get());
            let before: Vec<u16> = planned.before.indices().map(NodeIndex::get).collect();
            match &planned.after {
                Ok(nodes) => {
                    json!({ "key": key, "version": version, "before": before, "after": nodes })
                }
                Err(error) => json!({
                    "key": key, "version": version, "before": before, "error": error.to_string(),
                }),
            }
        });
        json!({ "keys": keys.collect::<Value>(), "of": self.plan.keys })
    }
}

#[derive(Debug, Default, Args)]
pub(crate) struct ClusterApply {
    #[command(flatten)]
    pub(crate) many: Many,
    #[command(flatten)]
    pub(crate) how: ShareHow,
}

/// Moves the affected keys to the identities in the newest roster.
///
/// # Errors
/// Fails if any key was not moved. Running the command again retries those.
pub(crate) async fn apply(cx: &Context, args: &ClusterApply) -> Result<Report, Failure> {
    let operator = cx.operator()?;
    operator.client().refresh_roster().await?;
    move_keys(operator, &args.many, &args.how, Change::Follow).await
}

/// Describes how a version must move.
fn describe(roster: &Roster, planned: &PlannedMove) -> String {
    let (key, version, before) = (planned.key.as_str(), planned.version.get(), &planned.before);
    let t = before.threshold();
    let old = before.indices().map(|i| member(roster, before, i)).collect::<Vec<_>>().join(", ");
    let now = format!("{}\n  now   {t} of {}: {old}", version_title(key, version), before.size());
    match &planned.after {
        Ok(nodes) => {
            let named: Vec<String> = nodes.iter().map(|i| name(roster, *i)).collect();
            format!("{now}\n  then  {t} of {}: {}", nodes.len(), named.join(", "))
        }
        // A key that cannot move is listed with the reason, and does not end the plan.
        Err(error) => format!("{now}\n  CANNOT FOLLOW: {error}"),
    }
}

/// Names a member, noting if it has left the roster or was replaced.
fn member(roster: &Roster, committee: &Committee, index: NodeIndex) -> String {
    let identity = committee.member(index).map(|m| m.identity);
    match roster.node(index) {
        Some(node) if Some(node.identity) == identity => node.name.to_string(),
        Some(_) => format!("node {index} (replaced)"),
        None => format!("node {index} (left)"),
    }
}

fn name(roster: &Roster, index: u16) -> String {
    let node = roster.nodes.iter().find(|n| n.index.get() == index);
    node.map_or_else(|| index.to_string(), |n| n.name.to_string())
}
