//! `quorate plan` and `quorate apply`: a cluster that is run from one file (`docs/plan.md`).
//!
//! `file` reads the text, `wanted` resolves its names, and `state` reads the cluster. `draft` turns their
//! difference into papers. `describe` words papers alone, so a signer reads what is signed.

mod access;
pub(crate) mod apply;
mod describe;
mod draft;
pub(crate) mod export;
pub(crate) mod file;
mod state;
mod wanted;

pub(crate) use self::state::denied;
use self::{describe::Row, draft::Draft, file::Source, state::State};
use crate::{
    context::Context,
    error::{Failure, code},
    io::{
        output::{Report, count, print_line},
        text_file,
    },
    render,
};
use clap::Args;
use quorate_client::{
    Operator,
    board::{Papers, Pending, PlanStep, Stage},
};
use serde_json::{Value, json};
use std::path::{Path, PathBuf};

/// The file that commands read unless another is named.
pub(crate) const FILE: &str = "cluster.toml";
const SCHEMA: &str = include_str!("plan/cluster.schema.json");
/// The names that a note lists.
const NAMED: usize = 8;

#[derive(Debug, Default, Args)]
pub(crate) struct Plan {
    /// The file that states the cluster
    #[arg(default_value = FILE)]
    file: PathBuf,
    /// Exit with 6 if the cluster differs from the file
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
    let source = Source::read(&args.file)?;
    let operator = cx.reading_operator()?;
    let difference = Difference::find(&operator, &source, false).await?;
    let drift = difference.drift().filter(|_| args.check);
    Ok(Some(
        difference.report().ending(drift.map(|text| Failure::with_code(code::ATTENTION, text))),
    ))
}

async fn write_file(cx: &Context, path: &Path) -> Result<Report, Failure> {
    if path.exists() {
        return Err(Failure::usage(format!(
            "{} exists: name a new file, and compare the two",
            path.display()
        )));
    }
    let state = State::read(&cx.reading_operator()?).await?;
    text_file::write(path, &export::text(&state.expected()))?;
    Ok(Report::new(format!("written to {}", path.display()), json!({ "file": path })))
}

/// Returns all that a plan's signer must read.
pub(crate) async fn lines(operator: &Operator, steps: &[PlanStep]) -> Result<Vec<String>, Failure> {
    Ok(describe::lines(&describe::rows(&State::read(operator).await?, steps)))
}

/// Fails unless a proposed plan does exactly what a file asks for.
pub(crate) async fn compare(
    operator: &Operator,
    plan: &Pending,
    file: &Path,
) -> Result<(), Failure> {
    if !matches!(plan.papers, Papers::Plan(_)) || plan.is_signed() {
        return Err(Failure::usage("--file is for a plan that awaits signatures"));
    }
    let difference = Box::pin(Difference::find(operator, &Source::read(file)?, false)).await?;
    let (proposed, own) = (difference.rows_of(plan), &difference.rows);
    if proposed == *own {
        eprintln!("the plan does exactly what {} states", file.display());
        return Ok(());
    }
    let mut lines = vec![format!("the plan differs from {}, so nothing is signed", file.display())];
    for (title, from, other) in
        [("only in the plan:", &proposed, own), ("only in your file:", own, &proposed)]
    {
        let rows: Vec<_> = from.iter().filter(|row| !other.contains(row)).cloned().collect();
        lines.extend((!rows.is_empty()).then(|| title.to_owned()));
        lines.extend(describe::lines(&rows));
    }
    Err(Failure::verification(lines.join("\n")))
}

/// What would make the cluster as a file states it.
struct Difference {
    state: State,
    draft: Draft,
    rows: Vec<Row>,
}

impl Difference {
    /// `is_signed` makes the draft build on each value as the nodes report it, which takes a call each.
    async fn find(operator: &Operator, source: &Source, is_signed: bool) -> Result<Self, Failure> {
        let state = Box::pin(State::read(operator)).await?;
        let expected = state.expected();
        let wanted = wanted::resolve(source, &expected)?;
        let draft =
            Box::pin(draft::draft(operator, [&state, &expected], &wanted, source, is_signed))
                .await?;
        Ok(Self { rows: describe::rows(&state, &draft.steps), state, draft })
    }

    fn rows_of(&self, plan: &Pending) -> Vec<describe::Row> {
        match &plan.papers {
            Papers::Plan(steps) => describe::rows(&self.state, steps),
            _ => Vec::new(),
        }
    }

    /// Says why the cluster is not as the file states it.
    fn drift(&self) -> Option<String> {
        let counts = [
            (self.rows.len(), "change is not applied", "changes are not applied"),
            (self.draft.by_hand.len(), "needs another command", "need other commands"),
            (self.state.waiting.len(), "order cools off", "orders cool off"),
        ];
        let parts = counts.into_iter().filter(|(number, ..)| *number > 0);
        let parts: Vec<_> = parts.map(|(number, one, many)| count(number, one, many)).collect();
        (!parts.is_empty())
            .then(|| format!("the cluster differs from the file: {}", parts.join(", ")))
    }

    /// Returns warnings, and what `apply` does not change or has changed already.
    fn notes(&self) -> Vec<String> {
        let mut lines: Vec<_> =
            self.draft.by_hand.iter().map(|text| format!("BY HAND  {text}")).collect();
        lines.extend(self.draft.warnings.iter().map(|text| format!("WARNING  {text}")));
        let waiting = &self.state.waiting;
        lines.extend(waiting.iter().take(NAMED).map(|order| format!("WAITING  {}", order.line())));
        lines.extend(
            (waiting.len() > NAMED).then(|| "WAITING  and more: quorate order waiting".into()),
        );
        if !self.draft.left_alone.is_empty() {
            let names = &self.draft.left_alone;
            let more = (names.len() > NAMED).then(|| format!(", and {} more", names.len() - NAMED));
            let named = names[..names.len().min(NAMED)].join(", ");
            lines.push(format!(
                "not in the file, and left alone: {named}{}",
                more.unwrap_or_default()
            ));
        }
        if !self.state.silent.is_empty() {
            lines.push(format!(
                "no answer from {}",
                render::nodes(self.state.cluster.roster(), &self.state.silent)
            ));
        }
        lines
    }

    /// Says how an unfinished plan stands to the file.
    fn plan_line(&self, plan: &Pending) -> String {
        let id = plan.short_id();
        match plan.stage {
            Stage::Open if self.rows_of(plan) == self.rows => {
                format!("OPEN     plan {id} proposes this, and quorate apply approves it")
            }
            Stage::Open => format!(
                "OPEN     plan {id} awaits signatures, and DIFFERS from this file: update the file, or read it with quorate order pending {id}"
            ),
            _ => format!(
                "SIGNED   plan {id} is not finished: quorate apply continues it with its file, and quorate order veto {id} stops what waits"
            ),
        }
    }

    fn report(&self) -> Report {
        let mut lines = describe::lines(&self.rows);
        lines.extend(self.notes());
        lines.extend(self.state.plans.iter().take(NAMED).map(|plan| self.plan_line(plan)));
        match (self.rows.is_empty(), self.drift()) {
            (true, None) => lines.push("the cluster is as the file states it".into()),
            (true, Some(_)) => lines.push("nothing to propose".into()),
            (false, _) => lines.push("to propose this: quorate apply".into()),
        }
        let waiting = self.state.waiting.iter().map(|order| order.order.to_string());
        let json = json!({
            "changes": self.rows.iter().map(Row::json).collect::<Value>(), "by_hand": self.draft.by_hand,
            "waiting": waiting.collect::<Value>(), "left_alone": self.draft.left_alone,
            "drift": self.drift().is_some(), "warnings": self.draft.warnings,
        });
        Report::new(lines.join("\n"), json)
    }
}
