//! `quorate backup status`: the order in force, the custodians' notes, and a coordinator's report.

use super::{
    describe::{self, field},
    progress,
};
use crate::{
    commands::check::{CheckLevel, verdict},
    context::Context,
    error::Failure,
    io::output::{Render, count, joined, table},
    render,
    time::now,
};
use clap::Args;
use quorate_client::{
    admin::Finding,
    backup::{
        Arrangement, BackupState, BackupStatus, Backups, CustodianCard, GenerationAccount,
        NoteFinding, custodian::short_key,
    },
};
use quorate_types::Millis;
use serde_json::{Value, json};

#[derive(Debug, Default, Args)]
pub(crate) struct BackupStatusArgs {
    /// First have a coordinator bring the backup up to date, and wait for that
    #[arg(long)]
    pub(crate) wait: bool,
    /// Exit with code 6 if there is a problem of at least this severity
    #[arg(long, value_name = "SEVERITY", num_args = 0..=1, default_missing_value = "warning")]
    pub(crate) check: Option<CheckLevel>,
}

/// # Errors
/// Fails unless most nodes answer.
pub(super) async fn run(cx: &Context, args: &BackupStatusArgs) -> Result<StatusReport, Failure> {
    let operator = cx.operator()?;
    let backups = Backups::new(&operator);
    let arrangement = backups.arrangement().await?;
    let report = match arrangement.newest().filter(|_| arrangement.state() == BackupState::On) {
        Some(order) if args.wait => progress::wait(backups, &order.hash()).await.map(Some),
        Some(_) => operator.backup_status(false, None).await.map(Some),
        None => Ok(None),
    };
    let unchecked =
        report.as_ref().err().map(|e| format!("no coordinator reports on the files: {e}"));
    let (report, now) = (report.ok().flatten(), now());
    let findings = arrangement.findings(report.as_ref(), now);
    let unchecked = unchecked.into_iter().collect();
    Ok(StatusReport { arrangement, report, findings, unchecked, check: args.check, now })
}

pub(super) struct StatusReport {
    arrangement: Arrangement,
    report: Option<BackupStatus>,
    findings: Vec<Finding>,
    unchecked: Vec<String>,
    check: Option<CheckLevel>,
    now: Millis,
}

impl Render for StatusReport {
    fn text(&self) -> String {
        let known = &self.arrangement;
        let mut lines = vec![format!("backups: {}", known.state().word())];
        if let Some((newest, order)) = known.newest().zip(known.order()) {
            let (obeying, nodes) = (known.obeying().len(), known.cluster.roster().nodes.len());
            let (hash, at) = (newest.hash().short(), render::time(newest.decree().issued_at));
            lines.push(field(
                "order",
                format!("{hash} of {at}; {obeying} of {nodes} nodes obey it"),
            ));
            lines.extend(
                known.current().map(|_| field("keys", describe::coverage(&order.coverage))),
            );
        }
        lines.extend(known.silent().iter().map(|missing| field("no answer", missing)));
        lines.extend(known.current().map(|account| generation(account, "in force")));
        lines.extend(known.lingering().iter().map(|account| generation(account, "not ended")));
        lines.extend(self.report.iter().flat_map(|report| report_lines(report, self.now)));
        lines.extend(self.findings.iter().map(Finding::line));
        lines.extend_from_slice(&self.unchecked);
        lines.join("\n")
    }

    fn json(&self) -> Value {
        let known = &self.arrangement;
        json!({
            "state": known.state().word(),
            "order": known.newest().map(|newest| newest.hash().to_string()),
            "obeying": known.obeying().iter().map(|node| node.get()).collect::<Vec<_>>(),
            "silent": known.silent().iter().map(|m| m.node.index.get()).collect::<Vec<_>>(),
            "keys": known.order().map(|order| describe::patterns(&order.coverage)),
            "generation": known.current().map(account_json),
            "earlier": known.lingering().into_iter().map(account_json).collect::<Vec<_>>(),
            "report": self.report.as_ref().map(report_json),
            "findings": self.findings.iter().map(Finding::json).collect::<Vec<_>>(),
            "unchecked": self.unchecked,
        })
    }

    fn ends(&self) -> Option<Failure> {
        verdict(&self.findings, &self.unchecked, self.check)
    }
}

fn generation(account: &GenerationAccount, state: &str) -> String {
    let generation = &account.generation;
    let heading = ["CUSTODIAN", "WHERE", "SEED", "BY THE CUSTODIAN'S WORD"];
    let mut rows = vec![heading.map(String::from).to_vec()];
    rows.extend(generation.custodians().iter().map(|card| {
        let (name, place) = (card.body().name.to_string(), card.body().jurisdiction.to_string());
        vec![name, place, short_key(card.author()), word(account, card)]
    }));
    let due = render::time(generation.ends_at());
    format!("{}; {state}; seeds due {due}\n{}", describe::title(generation), table(&rows))
}

/// Returns what a custodian has stated last.
fn word(account: &GenerationAccount, card: &CustodianCard) -> String {
    if let Some(note) = account.destroyed.get(card.author()) {
        return format!("destroyed {}", render::time(note.body().at));
    }
    match last_check(account, card) {
        Some((at, good, bad)) => format!("checked {}: {good} good, {bad} bad", render::time(at)),
        None => "never checked".to_owned(),
    }
}

/// Returns the time of a custodian's newest check, with its good and its bad versions.
fn last_check(account: &GenerationAccount, card: &CustodianCard) -> Option<(Millis, u32, u32)> {
    let note = account.checks.get(card.author())?.body();
    let NoteFinding::Checked { good, bad, .. } = note.finding else { return None };
    Some((note.at, good, bad))
}

pub(super) fn account_json(account: &GenerationAccount) -> Value {
    let custodians = account.generation.custodians().iter().map(|card| {
        let check = last_check(account, card)
            .map(|(at, good, bad)| json!({ "at": at.0, "good": good, "bad": bad }));
        let destroyed_at = account.destroyed.get(card.author()).map(|note| note.body().at.0);
        let notes = json!({ "check": check, "destroyed_at": destroyed_at });
        joined([describe::custodian_json(card), notes])
    });
    let custodians: Vec<Value> = custodians.collect();
    let notes = json!({ "custodians": custodians, "ended": account.has_ended() });
    joined([describe::generation_json(&account.generation), notes])
}

fn report_lines(report: &BackupStatus, now: Millis) -> Vec<String> {
    let complete = report.complete_at.map_or("never".to_owned(), |at| {
        format!("{}, {} ago", render::time(at), age(now.0.saturating_sub(at.0)))
    });
    let running = if report.running { "; a pass is running" } else { "" };
    let mut lines = vec![
        format!("by the word of {} (quorate backup fetch verifies it):", report.coordinator),
        field("complete", format!("{complete}{running}")),
        field("backed up", format!("{} of {} covered versions", report.backed_up, report.covered)),
    ];
    if !report.missing.is_empty() {
        lines.push(field("missing", describe::some(&report.missing)));
    }
    if report.uncovered > 0 {
        lines.push(field("not covered", count(report.uncovered, "version", "versions")));
    }
    lines.extend(report.problem.iter().map(|problem| field("problem", problem)));
    lines
}

/// Rounds an age in milliseconds down to its largest unit.
fn age(millis: u64) -> String {
    let seconds = u32::try_from(millis / 1000).unwrap_or(u32::MAX);
    let unit = [86_400, 3600, 60].into_iter().find(|unit| seconds >= *unit).unwrap_or(1);
    render::span(seconds - seconds % unit)
}

pub(super) fn report_json(report: &BackupStatus) -> Value {
    json!({
        "coordinator": report.coordinator,
        "order": report.order.map(|order| order.to_string()),
        "covered": report.covered,
        "backed_up": report.backed_up,
        "missing": report.missing,
        "uncovered": report.uncovered,
        "complete_at": report.complete_at.map(|at| at.0),
        "running": report.running,
        "problem": report.problem,
    })
}
