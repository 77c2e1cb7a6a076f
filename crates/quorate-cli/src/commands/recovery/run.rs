//! `quorate recovery run`: moves the dealt versions to the new nodes.

use super::{
    outlook::{custodians, damage_json, damage_line, listed, title, versions_json, word},
    step_line,
};
use crate::{
    context::Context,
    error::{Failure, code},
    io::output::{Render, count, tell},
    render,
};
use clap::Args;
use quorate_client::{
    Error,
    recovery::{Dealings, Folder, Readiness, Recovered, RecoveryError, Unusable},
};
use quorate_types::{NodeIndex, Roster};
use serde_json::{Value, json};
use std::{
    collections::{BTreeMap, BTreeSet},
    path::PathBuf,
};

#[derive(Debug, Default, Args)]
pub(crate) struct RecoveryRun {
    /// The recovery's directory, with the dealt files
    #[arg(value_name = "DIR")]
    dir: PathBuf,
    /// Continue without up to K of the new nodes
    #[arg(long, default_value_t = 0, value_name = "K")]
    allow_absent: u16,
}

impl RecoveryRun {
    pub(super) fn new(dir: &std::path::Path) -> Self {
        Self { dir: dir.into(), allow_absent: 0 }
    }
}

pub(super) async fn run(cx: &Context, args: &RecoveryRun) -> Result<RunReport, Failure> {
    let mut home = cx.home()?;
    let folder = Folder::new(&args.dir);
    let dealings = Dealings::read(&folder, home.cluster())?;
    let is_finished = folder.is_finished(home.cluster());
    let readiness = dealings.readiness().clone();
    tell(readiness_lines(&readiness).join("\n"));
    if readiness.ready == 0 {
        return Err(RecoveryError::AwaitsDealers.into());
    }
    // These options name parties of the new roster, so the home needs it now. Otherwise the run
    // first asks the surviving coordinators whether they know another one.
    let names_parties = cx.direct || cx.coordinator.is_some() || cx.node.is_some();
    let cluster = dealings.recovery().cluster();
    if names_parties && home.cluster().roster().version < cluster.roster().version {
        home.update_roster(cluster.clone()).map_err(Error::from)?;
    }
    let operator = cx.operator()?;
    let result = dealings.run(&operator, args.allow_absent.into(), step_line()).await?;
    let direct = if cx.direct { " --direct" } else { "" };
    let command = |step| format!("  quorate{direct} recovery {step} {}", word(&args.dir));
    let (again, confirm) = (command("run"), command("confirm"));
    Ok(RunReport {
        readiness,
        result,
        roster: cluster.roster().clone(),
        is_finished,
        again,
        confirm,
    })
}

fn readiness_lines(readiness: &Readiness) -> Vec<String> {
    let generations = readiness.custodians.iter().filter(|_| readiness.ready < readiness.versions);
    let lines = [
        listed("dealt", &readiness.dealt),
        listed("awaited", &readiness.awaited),
        listed("needed, with the pages of that generation", generations.map(custodians)),
        listed("UNUSABLE", unusable(readiness)),
        damage_line(&readiness.damaged),
        Some(format!("enough for {} of {} key versions", readiness.ready, readiness.versions)),
    ];
    lines.into_iter().flatten().collect()
}

fn unusable(readiness: &Readiness) -> impl Iterator<Item = String> {
    readiness.unusable.iter().map(|(dealer, why)| match why {
        Unusable::OtherRecovery => format!("{dealer} has dealt for another recovery"),
        _ => format!("{dealer} has dealt something other than its share"),
    })
}

/// States whether the dealt files can still be opened.
pub(super) fn receiving_line(roster: &Roster, nodes: Option<&BTreeSet<NodeIndex>>) -> String {
    match nodes {
        None => {
            "the new nodes keep their receiving keys, for the versions that are not back".into()
        }
        Some(nodes) if nodes.is_empty() => "every node has erased its receiving key".into(),
        Some(nodes) => format!(
            "WARNING: {} may still have a receiving key, which opens the dealt files. Repeat this \
             command when all nodes answer",
            render::nodes(roster, nodes)
        ),
    }
}

pub(super) fn indices(nodes: &BTreeSet<NodeIndex>) -> Vec<u16> {
    nodes.iter().map(|node| node.get()).collect()
}

pub(super) struct RunReport {
    readiness: Readiness,
    result: Recovered,
    roster: Roster,
    /// Whether the operators' confirmations, or a later roster, came before this run.
    is_finished: bool,
    again: String,
    confirm: String,
}

impl RunReport {
    fn reasons(&self, reasons: &BTreeMap<NodeIndex, String>) -> String {
        let reason = |(node, reason)| format!("{}: {reason}", render::nodes(&self.roster, [node]));
        reasons.iter().map(reason).collect::<Vec<_>>().join("; ")
    }
}

impl Render for RunReport {
    fn text(&self) -> String {
        let result = &self.result;
        let back = count(result.back.len(), "key version is", "key versions are");
        let state = if self.is_finished { "" } else { "; disabled until confirmed" };
        let mut lines = vec![format!("{back} back, with proven shares{state}")];
        lines.extend(listed("too few have dealt", result.awaiting.iter().map(title)));
        let failed =
            result.failed.iter().map(|(id, why)| format!("{} ({})", title(id), self.reasons(why)));
        lines.extend(listed("FAILED", failed));
        for (dealer, nodes) in &result.suspects {
            let nodes = render::nodes(&self.roster, nodes);
            lines.push(format!(
                "SUSPECT: {dealer}, whose values {nodes} rejected; either side is faulty"
            ));
        }
        lines.extend(listed("UNUSABLE", unusable(&self.readiness)));
        lines.extend(listed("warning", &result.warnings));
        for node in &result.incomplete {
            lines
                .push(format!("node {node} lacks shares; afterwards: quorate share repair {node}"));
        }
        lines.push(receiving_line(&self.roster, result.receiving.as_ref()));
        if self.ends().is_some() {
            lines.extend(listed("awaited", &self.readiness.awaited));
            lines.push("Next, an operator, when more have dealt or the nodes are mended:".into());
            lines.push(self.again.clone());
        }
        if !result.back.is_empty() {
            let operators = count(self.roster.quorum, "operator", "operators");
            let when = if self.is_finished { "If they are still disabled" } else { "Next" };
            lines.push(format!("{when}, {operators}, one after the other, to enable the keys:"));
            lines.push(self.confirm.clone());
        }
        lines.join("\n")
    }

    fn json(&self) -> Value {
        let (result, readiness) = (&self.result, &self.readiness);
        json!({
            "dealt": readiness.dealt, "awaited": readiness.awaited,
            "unusable": unusable(readiness).collect::<Vec<_>>(),
            "damaged": damage_json(&readiness.damaged),
            "back": versions_json(&result.back), "awaiting": versions_json(&result.awaiting),
            "failed": result.failed.iter().map(|((key, version), why)| json!({
                "key": key.as_str(), "version": version.get(), "reason": self.reasons(why),
            })).collect::<Vec<_>>(),
            "suspects": result.suspects.iter().map(|(dealer, nodes)| json!({
                "dealer": dealer, "rejected_by": indices(nodes),
            })).collect::<Vec<_>>(),
            "incomplete": indices(&result.incomplete), "warnings": result.warnings,
            "receiving": result.receiving.as_ref().map(indices),
        })
    }

    fn ends(&self) -> Option<Failure> {
        let open = self.result.awaiting.len() + self.result.failed.len();
        // A version that an earlier run has brought back fails too, if too few members prove it now.
        let state =
            if self.result.failed.is_empty() { "not back yet" } else { "not proven to be back" };
        let text = format!("{} {state}", count(open, "key version is", "key versions are"));
        (open > 0).then(|| Failure::with_code(code::NO_QUORUM, text))
    }
}
