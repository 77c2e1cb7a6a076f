//! `quorate cluster check`: who could use a key of a committee, and the cluster's findings.

use crate::{
    commands::check::{CheckLevel, verdict},
    context::Context,
    error::Failure,
    io::output::{Output, Render, joined},
    ordering::admin,
    render,
    time::{now, seconds},
};
use clap::Args;
use quorate_client::{
    admin::{
        Finding, Threshold,
        internal::{self, Known, findings, identities::too_old},
    },
    custody::Identities,
};
use quorate_types::{Committee, Ownership, Roster};
use serde_json::{Value, json};

#[derive(Debug, Default, Args)]
pub(crate) struct ClusterCheck {
    /// Number of nodes needed to use a key (default: the operator's setting)
    #[arg(long)]
    pub(crate) threshold: Option<u16>,
    /// Node names or indices, separated by commas (default: all)
    #[arg(long, value_delimiter = ',', value_name = "NODES")]
    pub(crate) committee: Vec<u16>,
    /// Exit with code 6 if there is a problem of at least this severity
    #[arg(long, value_name = "SEVERITY", num_args = 0..=1, default_missing_value = "warning")]
    pub(crate) check: Option<CheckLevel>,
    /// Warn of a node whose identity is older than this, such as 120d (default: no limit)
    #[arg(long, value_name = "TIME", value_parser = seconds)]
    pub(crate) max_identity_age: Option<u32>,
}

/// # Errors
/// Fails for nodes and thresholds that do not fit. A concentrated committee is a failure.
pub(crate) async fn run(cx: &Context, args: &ClusterCheck) -> Result<CheckReport, Failure> {
    let home = cx.home()?;
    let roster = home.cluster().roster();
    let plan = |threshold| internal::committee(roster, &args.committee, threshold);
    // Reject an invalid committee before any network call.
    let planned = args.threshold.or(home.config().threshold).map(plan).transpose()?;
    // A failure here is not fatal: the roster alone gives most of the report.
    let operator = cx.operator();
    let committee = match (planned, &operator) {
        (Some(committee), _) => committee,
        (None, Ok(operator)) => match admin(operator).threshold(Threshold::AsOtherKeys).await? {
            Some(threshold) => plan(threshold)?,
            None => return Err(Failure::usage("use --threshold T")),
        },
        (None, Err(_)) => return Err(Failure::usage("use --threshold T")),
    };
    let (mut findings, unchecked, omitted, identities) = match operator {
        Ok(operator) => {
            // A caller that may not read the nodes' status still gets the other findings.
            let health = admin(&operator).health().await;
            (health.findings, health.unchecked, health.omitted, health.identities)
        }
        Err(failure) => {
            let gap = format!("the cluster was not contacted: {failure}");
            let identities = Identities::from_rosters(home.cluster());
            (findings(Known::from_roster(roster)), vec![gap], Vec::new(), identities)
        }
    };
    findings.extend(args.max_identity_age.and_then(|limit| too_old(&identities, limit, now())));
    findings.sort_by_key(|finding| std::cmp::Reverse(finding.severity));
    let report = CheckReport {
        roster: roster.clone(),
        committee,
        findings,
        unchecked,
        omitted,
        check: args.check,
    };
    refuse_concentrated(cx, roster, &report.committee, || report.text())?;
    Ok(report)
}

/// Fails with the report's text if one provider or jurisdiction could use a key of the committee.
pub(crate) fn refuse_concentrated(
    cx: &Context,
    roster: &Roster,
    committee: &Committee,
    text: impl FnOnce() -> String,
) -> Result<(), Failure> {
    let owners = Ownership::from_roster(roster, committee);
    let is_concentrated = owners.concentrated().next().is_some();
    // Programs find the verdict in the field `concentrated`, which a failure would hide.
    if is_concentrated && cx.output == Output::Text {
        return Err(Failure::new(format!("this committee is refused by every node\n{}", text())));
    }
    Ok(())
}

pub(crate) struct CheckReport {
    roster: Roster,
    committee: Committee,
    findings: Vec<Finding>,
    /// The look-ups that failed, any of which may hide a finding.
    unchecked: Vec<String>,
    /// Notes on facts that were left out by design.
    omitted: Vec<String>,
    check: Option<CheckLevel>,
}

impl Render for CheckReport {
    fn text(&self) -> String {
        let (mut lines, _) = render::ownership(&self.roster, &self.committee);
        lines.extend(self.findings.iter().map(Finding::line));
        lines.extend(self.unchecked.iter().chain(&self.omitted).cloned());
        lines.join("\n")
    }

    fn json(&self) -> Value {
        let (_, ownership) = render::ownership(&self.roster, &self.committee);
        let findings: Value = self.findings.iter().map(Finding::json).collect();
        joined([ownership, json!({ "unchecked": self.unchecked, "findings": findings })])
    }

    fn ends(&self) -> Option<Failure> {
        verdict(&self.findings, &self.unchecked, self.check)
    }
}
