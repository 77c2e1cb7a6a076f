//! `quorate backup sign|submit`, which `quorate order show|sign|submit` also run for a backup order.

use super::{describe, progress, status::report_json};
use crate::{
    context::{Context, require_operator},
    failure::{Failure, code},
    io::{
        output::{Render, Report, count, joined},
        prompt::confirmed,
        text_file,
    },
};
use clap::Args;
use quorate_client::{
    Error, Operator,
    backup::{
        BackupOrder, BackupStatus, Backups, CustodianCard, Note, NoteFinding, Proposal, SignedNote,
    },
};
use quorate_types::{PartyName, armor};
use serde_json::{Value, json};
use std::path::{Path, PathBuf};

/// The advice for the signer of an order that names custodians.
pub(crate) const CARDS: &str =
    "Anybody can make a card: have each custodian tell you the digits of the seed.";

/// Returns whether a file has a backup order. A stream is not read, since it could not be read again.
pub(crate) fn is_order(file: &Path) -> bool {
    file.is_file() && text_file::read(file).is_ok_and(|text| has(&text, BackupOrder::TITLE))
}

fn has(text: &str, title: armor::Title) -> bool {
    text.contains(&format!("-----BEGIN {}-----", title.0))
}

fn read(file: &Path) -> Result<Proposal, Failure> {
    Proposal::from_text(&text_file::read(file)?).map_err(|error| in_file(file, error.into()))
}

fn in_file(file: &Path, failure: Failure) -> Failure {
    Failure { message: format!("{}: {}", file.display(), failure.message), ..failure }
}

/// Prints the warnings about an order, and returns the one that it replaces.
///
/// # Errors
/// Fails if the order must not be signed.
pub(super) async fn review(
    operator: &Operator,
    proposal: &Proposal,
) -> Result<Option<BackupOrder>, Failure> {
    let review = Backups::new(operator).review(proposal).await;
    if let Some(objection) = review.objection {
        let failure = Failure::from(objection);
        let message = format!("nothing is signed: {}", failure.message);
        return Err(Failure { message, ..failure });
    }
    review.warnings.iter().for_each(|warning| eprintln!("warning: {warning}"));
    Ok(review.replaces)
}

/// Shows an order and its signers. One that would be refused is shown with the reason.
pub(crate) async fn show(cx: &Context, file: &Path) -> Result<Report, Failure> {
    let (proposal, operator) = (read(file)?, cx.up_to_date().await?);
    let (review, cluster) = (Backups::new(&operator).review(&proposal).await, operator.cluster());
    let (signers, roster) = (proposal.signers(&cluster), cluster.roster());
    let mut lines = describe::order(&proposal, review.replaces.as_ref(), &cluster);
    for name in roster.operators.iter().map(|operator| operator.plain_name()) {
        lines.push(describe::field(
            name.as_str(),
            if signers.contains(&name) { "signed" } else { "-" },
        ));
    }
    let needed = count(roster.quorum, "signature needed", "signatures needed");
    lines.push(format!("  {} of the {needed}", signers.len()));
    lines.extend(review.warnings.iter().map(|warning| format!("  warning: {warning}")));
    lines.extend(review.objection.iter().map(|reason| format!("  WILL BE REFUSED: {reason}")));
    let verdict = json!({
        "signed_by": signers.iter().map(PartyName::as_str).collect::<Vec<_>>(),
        "needed": roster.quorum,
        "objection": review.objection.map(|reason| reason.to_string()),
    });
    Ok(Report::new(lines.join("\n"), joined([describe::order_json(&proposal), verdict])))
}

#[derive(Debug, Default, Args)]
pub(crate) struct BackupSign {
    /// The order's file, changed in place
    pub(crate) file: PathBuf,
    /// Do not ask for confirmation
    #[arg(long)]
    pub(crate) yes: bool,
}

pub(crate) async fn sign(cx: &Context, file: &Path, yes: bool) -> Result<SignReport, Failure> {
    let (mut proposal, operator) = (read(file)?, cx.up_to_date().await?);
    require_operator(&operator)?;
    let (replaces, cluster) = (review(&operator, &proposal).await?, operator.cluster());
    // Printed even with `--yes`, so that a script's log records what it signed.
    eprintln!("{}", describe::order(&proposal, replaces.as_ref(), &cluster).join("\n"));
    if proposal.order().generation.is_some() {
        eprintln!("{CARDS}");
    }
    if !yes && !confirmed("Sign this order? [y/N] ")? {
        return Err(Failure::new("not signed"));
    }
    Backups::new(&operator).sign(&mut proposal)?;
    text_file::write(file, &proposal.to_text())?;
    Ok(SignReport { signatures: proposal.signers(&cluster).len(), needed: cluster.roster().quorum })
}

pub(crate) struct SignReport {
    signatures: usize,
    needed: u16,
}

impl Render for SignReport {
    fn text(&self) -> String {
        format!("signed: {} of {}", self.signatures, self.needed)
    }

    fn json(&self) -> Value {
        json!({ "signatures": self.signatures, "needed": self.needed })
    }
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
        if has(&text, BackupOrder::TITLE) {
            let proposal = Proposal::from_text(&text)?;
            return Ok(carry_out(cx, operator, proposal, no_wait).await?.report());
        }
        let note: SignedNote = armor::read(Note::TITLE, &text).map_err(Failure::verification)?;
        let card = Backups::new(operator).submit_note(&note).await?;
        Ok(Kept { card, note }.report())
    };
    submitted.await.map_err(|failure| in_file(file, failure))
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

/// Submits a signed order, and waits for the backup that it asks for.
pub(crate) async fn carry_out(
    cx: &Context,
    operator: &Operator,
    proposal: Proposal,
    no_wait: bool,
) -> Result<InEffect, Failure> {
    let backups = Backups::new(operator);
    backups.submit(&proposal).await?;
    // The coordinator of `--direct` keeps no folder, and `--node` is for when there is none.
    let waits = !no_wait && !cx.direct && cx.node.is_none();
    let pass = match waits && proposal.order().generation.is_some() {
        true => Some(progress::wait(backups, &proposal.hash()).await),
        false => None,
    };
    Ok(InEffect { proposal, pass, quorum: operator.cluster().roster().quorum })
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
