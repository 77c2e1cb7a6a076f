//! `quorate plan` and `quorate apply`: a cluster that is run from one file
//! (`docs/operate/configuration-as-code.md`).

pub(crate) mod apply;
mod report;

use crate::{
    commands::review,
    context::Context,
    error::{Failure, code},
    io::{
        output::{Report, print_line},
        text_file,
    },
    ordering::advice,
};
use clap::Args;
use quorate_client::{
    Error, Operator,
    board::{Papers, Pending},
    observe::{Observation, Scope},
    planning::{Comparison, PlanningError},
};
use quorate_control::{
    desired::{File, Mistake, SCHEMA, Source, export},
    predict::predict,
    replay::Replay,
};
use serde_json::json;
use std::path::{Path, PathBuf};

/// The file that commands read unless another is named.
pub(crate) const FILE: &str = "cluster.toml";

const PARTIAL: &str = ". A file for only a part of the cluster begins with authoritative = false";

#[derive(Debug, Default, Args)]
pub(crate) struct Plan {
    /// The file that describes the desired state of the cluster
    #[arg(default_value = FILE)]
    file: PathBuf,
    /// Exit with 6 if the cluster differs from the file, or if that cannot be ruled out. Access
    /// that the file does not show counts too, unless the file has `authoritative = false`
    #[arg(long)]
    check: bool,
    /// Write the file from the running cluster instead; it must not exist
    #[arg(long, conflicts_with = "check")]
    export: bool,
    /// Print the file's JSON Schema, for editors
    #[arg(long, conflicts_with_all = ["check", "export"])]
    schema: bool,
}

pub(crate) async fn run(cx: &Context, args: &Plan) -> Result<Option<Report>, Failure> {
    if args.schema {
        return print_line(SCHEMA.trim_end()).map(|()| None);
    }
    if args.export {
        return write_file(cx, &args.file).await.map(Some);
    }
    let source = read(&args.file)?;
    let operator = cx.reading_operator()?;
    let comparison = compare(&operator, &source).await?;
    let drift = report::check(&comparison).filter(|_| args.check).map(|drift| {
        let is_unstated = drift.unlisted > 0 && !comparison.desired.is_authoritative;
        report::drift(drift) + if is_unstated { PARTIAL } else { "" }
    });
    let snapshot = comparison.snapshot();
    let replay = Replay::new(snapshot, predict(snapshot, &comparison.plan.steps()));
    let (mut rows, traffic) = review::traffic(Some(&operator), replay).await;
    let (quick, rollbacks) = report::rollbacks(&comparison).await;
    rows.extend(quick);
    let mut report = report::report(&comparison, &args.file, &rows);
    report.json["rollbacks"] = rollbacks;
    report.json["traffic"] = traffic;
    Ok(Some(report.ending(drift.map(|text| Failure::with_code(code::ATTENTION, text)))))
}

async fn write_file(cx: &Context, path: &Path) -> Result<Report, Failure> {
    if path.exists() {
        return Err(Failure::usage(format!(
            "{} exists: name a new file, and compare the two",
            path.display()
        )));
    }
    let observation = cx.reading_operator()?.observe(&Scope::cluster()).await;
    let snapshot = observation.complete().map_err(denied)?.snapshot;
    snapshot
        .doubts
        .iter()
        .for_each(|doubt| eprintln!("warning: the file may be incomplete: {doubt}"));
    text_file::write(path, &export(&snapshot).map_err(Failure::new)?)?;
    Ok(Report::new(format!("written to {}", path.display()), json!({ "file": path })))
}

/// Fails unless a proposed plan does exactly what a file asks for. Returns the cluster that it has read.
pub(crate) async fn require_match(
    operator: &Operator,
    plan: &Pending,
    file: &Path,
) -> Result<Observation, Failure> {
    if !matches!(plan.papers, Papers::Plan(_)) || plan.is_signed() {
        return Err(Failure::usage("--file is for a plan that awaits signatures"));
    }
    let comparison = compare(operator, &read(file)?).await?;
    if let Some(mismatch) = comparison.mismatch(plan) {
        let (file, lines) = (file.display(), report::mismatch(&mismatch).join("\n"));
        return Err(Failure::verification(format!(
            "the plan differs from {file}, so nothing is signed\n{lines}"
        )));
    }
    eprintln!("the plan does exactly what {} states", file.display());
    report::notes(&comparison).iter().for_each(|note| eprintln!("{note}"));
    Ok(comparison.observation)
}

/// Reads and parses a cluster's file.
pub(crate) fn read(path: &Path) -> Result<Source, Failure> {
    if !path.exists() {
        let path = path.display();
        return Err(Failure::usage(format!(
            "{path} does not exist; `quorate plan --export` writes it from the cluster"
        )));
    }
    Ok(File::parse(path, text_file::read(path)?.to_string())?)
}

async fn compare<'a>(operator: &'a Operator, source: &Source) -> Result<Comparison<'a>, Failure> {
    Box::pin(Comparison::new(operator, source)).await.map_err(|error| match error {
        PlanningError::Unobserved(error) => denied(error),
        PlanningError::Mistake(mistake) => mistake.into(),
        PlanningError::Undrafted(at, error) => match advice::failure(*error, operator) {
            outage if outage.code == code::NO_QUORUM => outage,
            refusal => source.mistake(at, refusal).into(),
        },
    })
}

/// Says who may read the whole cluster, if the error is a refusal.
pub(crate) fn denied(error: Error) -> Failure {
    let is_denied = error.is_denied();
    Failure::from(error).reworded(|why| match is_denied {
        true => format!(
            "this needs an operator's home, or that of a client among the file's `readers` ({why})"
        ),
        false => why.to_owned(),
    })
}

impl From<Mistake> for Failure {
    fn from(mistake: Mistake) -> Self {
        let failure = Self::usage(&mistake);
        let cause = failure.diagnostic().with("file", mistake.file).with("line", mistake.line);
        failure.diagnosed(cause)
    }
}
