//! `quorate backup sign|submit`, and the report of a backup order that is in effect.

use super::{describe, progress, status::report_json};
use crate::{
    commands::review,
    context::Context,
    error::{Failure, code},
    io::{
        output::{Render, Report, count, joined},
        text_file,
    },
    ordering::{
        ordering,
        step::{self, Step},
    },
};
use clap::Args;
use quorate_client::{
    Error, Operator,
    backup::{
        BackupOrder, BackupStatus, Backups, CustodianCard, Note, NoteFinding, Proposal, SignedNote,
    },
    board::Papers,
};
use quorate_types::armor;
use serde_json::{Value, json};
use std::path::{Path, PathBuf};

#[derive(Debug, Default, Args)]
pub(crate) struct BackupSign {
    /// The order's file, changed in place
    pub(crate) file: PathBuf,
    /// Do not ask for confirmation
    #[arg(long)]
    pub(crate) yes: bool,
}

pub(crate) async fn sign(cx: &Context, file: &Path, yes: bool) -> Result<Report, Failure> {
    let proposal = Proposal::from_text(&text_file::read(file)?);
    let papers = Papers::Backup(Box::new(proposal.map_err(|e| Failure::from(e).in_file(file))?));
    review::sign_file(ordering(&cx.operator()?), papers, file, yes).await
}

#[derive(Debug, Default, Args)]
pub(crate) struct BackupSubmit {
    /// Files with a signed backup order or a custodian's note
    #[arg(required = true, value_name = "FILE")]
    pub(crate) files: Vec<PathBuf>,
    /// Do not wait until the backup is complete
    #[arg(long)]
    pub(crate) no_wait: bool,
}

/// Submits each file. One that fails does not hold back the others, and sets the exit code.
pub(crate) async fn submit(
    cx: &Context,
    files: &[PathBuf],
    no_wait: bool,
) -> Result<SubmitReport, Failure> {
    let operator = cx.up_to_date().await?;
    let (mut done, mut failures) = (Vec::new(), Vec::new());
    for file in files {
        match submit_one(cx, &operator, file, no_wait).await {
            Ok(report) => done.push(report),
            Err(failure) => failures.push(failure),
        }
    }
    let failure = failures.pop();
    failures.iter().for_each(|earlier| eprintln!("quorate: {earlier}"));
    match failure {
        Some(failure) if done.is_empty() => Err(failure),
        failure => Ok(SubmitReport { done, failure }),
    }
}

async fn submit_one(
    cx: &Context,
    operator: &Operator,
    file: &Path,
    no_wait: bool,
) -> Result<Report, Failure> {
    let text = text_file::read(file)?;
    let submitted = async {
        if text.contains(&format!("-----BEGIN {}-----", BackupOrder::TITLE.0)) {
            let proposal = Proposal::from_text(&text)?;
            let papers = Papers::Backup(Box::new(proposal.clone()));
            step::take(ordering(operator), &papers, Step::Submit).await.whole()?;
            return Ok(await_backup(cx, operator, proposal, no_wait).await.report());
        }
        let note: SignedNote = armor::read(Note::TITLE, &text).map_err(Failure::verification)?;
        let card = Backups::new(operator).submit_note(&note).await?;
        Ok(Kept { card, note }.report())
    };
    submitted.await.map_err(|failure: Failure| failure.in_file(file))
}

pub(crate) struct SubmitReport {
    done: Vec<Report>,
    failure: Option<Failure>,
}

impl Render for SubmitReport {
    fn text(&self) -> String {
        self.done.iter().map(|report| report.text.as_str()).collect::<Vec<_>>().join("\n")
    }

    fn json(&self) -> Value {
        let submitted: Vec<&Value> = self.done.iter().map(|report| &report.json).collect();
        json!({ "done": self.failure.is_none(), "submitted": submitted })
    }

    fn ends(&self) -> Option<Failure> {
        self.failure.clone().or_else(|| self.done.iter().find_map(|report| report.ends.clone()))
    }
}

/// A note that every node keeps.
struct Kept {
    card: CustodianCard,
    note: SignedNote,
}

impl Render for Kept {
    fn text(&self) -> String {
        let statement = match &self.note.body().finding {
            NoteFinding::Checked { good, bad, .. } => {
                format!("has checked the backup: {good} versions good, {bad} bad")
            }
            NoteFinding::Destroyed => "states that it is destroyed".to_owned(),
            _ => "has made a note".to_owned(),
        };
        format!("{}, {statement}", describe::custodian(&self.card))
    }

    fn json(&self) -> Value {
        let destroyed = self.note.body().finding == NoteFinding::Destroyed;
        json!({ "custodian": describe::custodian_json(&self.card), "destroyed": destroyed })
    }
}

/// Waits for the backup that a submitted order asks for.
pub(crate) async fn await_backup(
    cx: &Context,
    operator: &Operator,
    proposal: Proposal,
    no_wait: bool,
) -> InEffect {
    let backups = Backups::new(operator);
    // The coordinator of `--direct` keeps no folder, and `--node` is for when there is none.
    let waits = !no_wait && !cx.direct && cx.node.is_none();
    let pass = match waits && proposal.order().generation.is_some() {
        true => Some(progress::wait(backups, &proposal.hash()).await),
        false => None,
    };
    InEffect { proposal, pass, quorum: operator.cluster().roster().quorum }
}

/// An order that every node obeys.
pub(crate) struct InEffect {
    proposal: Proposal,
    /// The coordinator's report at the end of the wait, if there was one.
    pass: Option<Result<BackupStatus, Error>>,
    quorum: u16,
}

impl Render for InEffect {
    fn text(&self) -> String {
        let Some(generation) = &self.proposal.order().generation else {
            return "backups are off at every node. Custodians keep what they were dealt, until \
                    they destroy their seeds: quorate custodian destroy"
                .to_owned();
        };
        let mut lines = vec![format!("every node backs up to {}", describe::title(generation))];
        if let Some(Ok(BackupStatus { coordinator, backed_up, covered, .. })) = &self.pass {
            lines
                .push(format!("{coordinator} reports {backed_up} of {covered} versions backed up"));
        }
        lines.push("next: quorate backup fetch DIR, then each custodian checks that folder".into());
        lines.push(format!(
            "a restore also needs {}: keep them on paper too (quorate operator backup)",
            count(self.quorum, "operator's key", "operators' keys")
        ));
        lines.join("\n")
    }

    fn json(&self) -> Value {
        let report = self.pass.iter().flatten().next().map(report_json);
        joined([describe::order_json(&self.proposal), json!({ "done": true, "report": report })])
    }

    fn ends(&self) -> Option<Failure> {
        let reason = match self.pass.as_ref()? {
            Ok(status) if status.is_complete(&self.proposal.hash()) => return None,
            Ok(status) => status.problem.clone().unwrap_or_else(|| "it does not advance".into()),
            Err(error) => error.to_string(),
        };
        let text = format!("the order is in effect, and the backup is not complete: {reason}");
        let mut failure = Failure::with_code(code::ATTENTION, text);
        failure.details.advice = Some("quorate backup status --wait");
        Some(failure)
    }
}
