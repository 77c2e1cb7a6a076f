//! `quorate order submit`, and the report of any papers that were written earlier.

use super::{directory, file};
use crate::{
    commands::{
        backup::file::await_backup,
        cluster::roster::{self, report::RosterReport},
        share::{
            outcomes::{Outcomes, SHOWN},
            single::describe_move,
        },
    },
    context::Context,
    error::{Failure, code},
    io::{
        output::{Render, Report, count, joined},
        text_file,
    },
    ordering::{
        advice, caution, ordering, posting,
        step::{self, Step},
        unexpected,
    },
    render,
};
use clap::Args;
use quorate_client::{
    CarriedOut, Operator,
    board::{Papers, Pending},
    ordering::{Ordering, Receipt, Tally},
};
use quorate_types::{Cluster, Hash, Roster};
use serde_json::json;
use std::{collections::BTreeMap, path::PathBuf};

#[derive(Debug, Default, Args)]
pub(crate) struct OrderSubmit {
    /// The order's file, or a directory of NAME.order files. Finished orders are skipped, so
    /// you can repeat an interrupted command
    pub(crate) file: PathBuf,
    /// Number of keys to process concurrently, for a directory
    #[arg(long, default_value_t = 64, value_parser = clap::value_parser!(u16).range(1..=256))]
    pub(crate) at_once: u16,
}

/// Submits a file of any kind, or the orders of a directory that are not yet carried out.
pub(crate) async fn run(cx: &Context, args: &OrderSubmit) -> Result<Report, Failure> {
    let operator = cx.operator()?;
    if args.file.is_dir() {
        let (files, orders) = directory::read(&args.file)?;
        let step = Step::SubmitMany { orders: &orders, at_once: args.at_once.into() };
        let papers = Papers::Orders(orders.clone());
        let files = papers.hashes(&operator.cluster()).into_iter().zip(files).collect();
        let taken = step::take(ordering(&operator), &papers, step).await;
        let Receipt::Many(tally) = taken.receipt else {
            return Err(taken.failure.unwrap_or_else(unexpected));
        };
        return many(tally, taken.failure.filter(|_| taken.is_spent), &files, &operator);
    }
    let papers = file::parse(&operator, &args.file, &text_file::read(&args.file)?).await?;
    let mut report = take(cx, ordering(&operator), &papers, Step::Submit).await?;
    // Scripts rely on the form of `backup submit`, which takes several files.
    if let Papers::Backup(_) = papers {
        report.json = json!({ "done": true, "submitted": [report.json] });
    }
    Ok(report)
}

/// Takes a step, and reports it in the form that its kind of papers has.
pub(crate) async fn take(
    cx: &Context,
    ordering: Ordering<'_>,
    papers: &Papers,
    step: Step<'_>,
) -> Result<Report, Failure> {
    let operator = ordering.operator();
    let approved =
        if let Step::Approve(pending, _) = &step { Some(pending.short_id()) } else { None };
    let is_approval = approved.is_some();
    let (known, ending) = (operator.cluster(), roster::ending(operator, papers).await);
    // Much can have changed since a roster was signed. An approver has just read this.
    if ending.is_some() && !is_approval {
        caution(operator, papers).await;
    }
    let taken = step::take(ordering, papers, step).await;
    let retry = approved.filter(|_| !taken.is_spent);
    let report = match taken.receipt {
        Receipt::Inbox(pending) => Ok(standing(&pending, &known)),
        Receipt::Many(tally) => {
            many(tally, taken.failure.filter(|_| taken.is_spent), &BTreeMap::new(), operator)
        }
        Receipt::Roster(_) => RosterReport::submitted(known, ending, taken).map(|r| r.report()),
        Receipt::Posting(ref posted) => {
            crate::commands::cluster::renew::mandate::follow(operator, &posted.posting).await;
            posting::Outcome::new(operator, taken)
                .map(|outcome| if is_approval { outcome.reviewed() } else { outcome }.report())
        }
        _ => match (taken.whole(), papers) {
            (Err(failure), _) => Err(failure),
            (Ok(Receipt::Orders(results)), _) => {
                let orders = is_approval.then(|| json!({ "orders": results.len() }));
                let json = joined([json!({ "done": true }), orders.into()]);
                Ok(Report::new(done(&results, operator.cluster().roster()), json))
            }
            (_, Papers::Backup(order)) => {
                Ok(await_backup(cx, operator, (**order).clone(), false).await.report())
            }
            _ => Ok(Report::new("done", json!({ "done": true }))),
        },
    };
    let may_pass = |failure: &Failure| failure.code != code::WAITING && !failure.details.is_stale;
    report.map_err(|failure| match retry.filter(|_| may_pass(&failure)) {
        Some(id) => {
            failure.reworded(|why| format!("{why}; `quorate order approve {id}` tries again"))
        }
        None => failure,
    })
}

/// Reports an entry that stays in the inbox.
pub(crate) fn standing(pending: &Pending, cluster: &Cluster) -> Report {
    let own = json!({ "done": false, "order": pending.id.to_string() });
    let json = joined([render::inbox::json(pending, cluster), own]);
    Report::new(render::inbox::lines(pending, cluster).join("\n"), json)
}

/// Names what the ceremonies of a set have done, which is the set's purpose.
fn done(results: &[Option<CarriedOut>], roster: &Roster) -> String {
    let line = |result: &Option<CarriedOut>| match result {
        None => Some("done before".to_owned()),
        Some(CarriedOut::Born(key)) => Some(format!("done: {}", key.create().name)),
        Some(CarriedOut::Moved(moved)) => Some(describe_move(moved, roster)),
        Some(CarriedOut::Applied) => None,
    };
    let lines: Vec<String> = results.iter().filter_map(line).collect();
    if lines.is_empty() { "done".into() } else { lines.join("\n") }
}

/// Reports a set of many keys. `missed` is its failure if every order is carried out in vain.
fn many(
    tally: Tally,
    missed: Option<Failure>,
    files: &BTreeMap<Hash, PathBuf>,
    operator: &Operator,
) -> Result<Report, Failure> {
    let Tally { total, done, keys, before, waiting, failed, moves, seconds, .. } = tally;
    let rate = keys as f64 / seconds.max(0.001);
    let mut lines = vec![format!(
        "{done} of {} carried out in {seconds:.1} s ({rate:.0} keys/s), {} before",
        count(total, "order", "orders"),
        count(before, "was", "were"),
    )];
    if missed.is_none() {
        lines[0] += &format!(", {} failed", count(failed.len(), "key", "keys"));
    }
    if !waiting.is_empty() {
        lines[0] +=
            &format!(", {} for a cooling-off", count(waiting.len(), "key waits", "keys wait"));
    }
    lines.extend(Outcomes(&moves).lines(&operator.cluster()));
    if let Some(missed) = missed {
        return Err(missed.reworded(|why| format!("{why}\n{}", lines.join("\n"))));
    }
    let (stale, failures) = (failed.iter().filter(|(.., e)| e.is_stale()).count(), failed.len());
    let failed = failed.into_iter().map(|(key, order, error)| {
        let file = order.and_then(|order| files.get(&order)?.file_name());
        let name = file.map(|file| format!("{key}: {}", file.display())).unwrap_or(key);
        (name, advice::failure(error, operator))
    });
    let waiting =
        waiting.into_iter().map(|(key, text)| (key, Failure::with_code(code::WAITING, text)));
    let left: Vec<_> = failed.chain(waiting).collect();
    let Some(worst) = Failure::worst(left.iter().map(|(_, failure)| failure)) else {
        let json = json!({
            "orders": total, "done": done, "before": before, "seconds": seconds, "keys_per_second": rate,
        });
        return Ok(Report::new(lines.join("\n"), joined([json, Outcomes(&moves).json()])));
    };
    lines.extend(left.iter().take(SHOWN).map(|(key, failure)| format!("{key}: {failure}")));
    if stale > 0 {
        lines.push("take the stale orders out of the directory, and write them again".into());
    }
    if stale < failures {
        lines.push("run the same command again to finish the rest".into());
    }
    Err(worst.summarized(lines.join("\n")))
}
