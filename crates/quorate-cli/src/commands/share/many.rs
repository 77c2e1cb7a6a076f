//! Moves the shares of many keys concurrently.

use super::{
    moves::{self, Many, ShareHow},
    outcomes::{Outcomes, SHOWN},
};
use crate::{
    commands::schedules::Schedule,
    error::{Failure, code},
    io::{
        output::{Render, Report, count, joined},
        pace::progress_line,
        prompt::confirmed,
    },
    ordering::{admin, advice, drafter, effect, inbox, posting, warn_of_culprits, write},
    render,
    time::now,
};
use quorate_client::{
    Operator,
    admin::{AdminError, Change, DraftedMove, KeyMoves, ManyMoves, Notice},
    board::Papers,
};
use quorate_host::sync::lock;
use quorate_types::{Cluster, Millis, NodeIndex, SignedOrder, Terms};
use serde_json::{Value, json};
use std::{
    io,
    path::{Path, PathBuf},
    sync::{Arc, Mutex},
};

/// Does [`run`] without a pace, for `cluster apply`.
pub(crate) async fn move_keys(
    operator: Operator,
    many: &Many,
    how: &ShareHow,
    change: Change,
) -> Result<Report, Failure> {
    run(&operator, many, how, change, None).await.map(|facts| facts.report())
}

/// Applies a change to every key that it affects, and starts at most `pace` ceremonies a second. A
/// failed key is reported and does not stop the others.
pub(super) async fn run(
    operator: &Operator,
    many: &Many,
    how: &ShareHow,
    change: Change,
    pace: Option<u16>,
) -> Result<ManyReport, Failure> {
    let out = how.order.order_out.as_deref();
    if how.version.is_some() {
        return Err(Failure::usage("--version goes with one key; of many keys all versions move"));
    }
    // Before the keys are listed and any question is asked.
    let submits = out.is_none() && !inbox::is_needed(operator, &how.order);
    admin(operator).check_moves(&change, submits).map_err(refusal)?;
    // A key that was never created has no shares, and would fail again on every run.
    let names = admin(operator).existing_keys().await?;
    let mut options = ManyMoves::new(change.clone());
    options.shares = moves::new_shares(change, how);
    options.at_once = many.at_once.into();
    if pace.is_some() && !submits {
        return Err(Failure::usage("--pace is for a cluster in which one operator signs"));
    }
    (options.pace, options.with_rotations) = (pace, true);
    options.skip_moved_since =
        many.skip_moved_within.map(|minutes| Millis(now().0.saturating_sub(minutes * 60_000)));
    // Orders for the inbox get these warnings once they are drafted.
    if !inbox::is_needed(operator, &how.order) {
        let consequences = Box::pin(operator.consequences_of_moves(&options.shares)).await;
        crate::ordering::warn_of(operator, &consequences);
    }
    if how.states_absences() && !how.yes && !confirmed(FEW_LIARS)? {
        return Err(Failure::new("not ordered"));
    }
    if how.end_schedule {
        eprintln!("this ENDS the schedule of each key that it moves");
    }
    if let Err(failure) = Box::pin(move_mandates(operator, &options, how)).await {
        eprintln!("warning: a mandate may still name the node: {failure}");
        effect::note(code::PENDING, "the drain is not wholly in effect until its mandates follow");
    }
    let begun = now();
    // A run that is killed, or loses its terminal, cannot give advice at its end.
    let is_long = submits && names.len() > options.concurrency();
    if let Some(since) = options.resume_point(begun).filter(|_| is_long) {
        eprintln!(
            "to resume this run if it is interrupted, give --skip-moved-within with the minutes \
             since {}",
            render::time(since)
        );
    }
    let drafts = Drafts::default();
    let mut report = carry_out(operator, &names, &options, how, &drafts).await.map_err(refusal)?;
    let drafts = std::mem::take(&mut *lock(&drafts));
    if !drafts.is_empty() {
        let next = inbox::propose_orders(operator, drafts, &how.order, "--order-out DIR").await?;
        report.proposed = Some(next);
    }
    // Other tasks have written the files.
    if out.is_some() && report.written() > 0 {
        effect::note(code::PENDING, "these orders are not in effect until they are submitted");
    }
    let advice = match submits {
        true => resume_advice(&options, begun, now()),
        false => "the same command again writes all orders again".into(),
    };
    report.failure(advice).map_or(Ok(report), Err)
}

/// Names the orders that cool off in a key's chain. A move neither adopts them nor waits for them.
pub(crate) async fn warn_of_waiting(operator: &Operator) {
    let orders = match Box::pin(operator.cooling_off()).await {
        Ok(cooling) => cooling.orders,
        Err(error) => return eprintln!("warning: the waiting orders are unknown: {error}"),
    };
    let mut chained = orders.iter().filter(|waiting| {
        waiting.is_open() && waiting.announced().is_some_and(|o| Terms::stated(&o.action).is_some())
    });
    for waiting in chained.by_ref().take(SHOWN) {
        let (id, title) = (waiting.order.short(), &waiting.title);
        eprintln!("warning: order {id} ({title}) must be made again if its key moves first");
    }
    if let more @ 1.. = chained.count() {
        eprintln!("warning: so must {more} more; quorate order waiting lists them");
    }
}

/// Gives the mandates again that name a drained node, and warns of those that cannot follow.
async fn move_mandates(
    operator: &Operator,
    options: &ManyMoves,
    how: &ShareHow,
) -> Result<(), Failure> {
    for warning in admin(operator).mandates_left(&options.shares).await? {
        eprintln!("warning: {warning}");
        effect::note(code::PENDING, "the drain is not wholly in effect until its mandates follow");
    }
    for mandate in admin(operator).mandates_after(&options.shares).await? {
        if how.order.order_out.is_some() {
            return Err(Failure::new(
                "--order-out writes no mandate; before you remove the node, give each one of quorate \
                 mandate list again with quorate mandate give PREFIX --committee NODES",
            ));
        }
        let outcome = posting::give(operator, mandate, &how.order).await?;
        eprintln!("{}", outcome.text());
        // One that has reached too few nodes must not hold back the others.
        outcome.ends().iter().for_each(|failure| effect::note(failure.code, &failure.message));
    }
    Ok(())
}

/// Words the refusal of a whole run.
fn refusal(error: AdminError) -> Failure {
    match error {
        AdminError::UnknownNode(index, _) => moves::not_in_roster(index),
        error => error.into(),
    }
}

/// The signed orders of a run that goes to the inbox.
type Drafts = Arc<Mutex<Vec<SignedOrder>>>;

/// Moves the keys, or writes their orders to `--order-out` or to `drafts`.
async fn carry_out(
    operator: &Operator,
    names: &[String],
    options: &ManyMoves,
    how: &ShareHow,
    drafts: &Drafts,
) -> Result<ManyReport, AdminError> {
    let tell = |notice: &Notice| match notice {
        Notice::Blamed(node, offence) => warn_of_culprits(operator, &[(*node, offence.clone())]),
        _ => eprintln!("{notice}"),
    };
    let admin = drafter(operator, &how.order).on_notice(&tell);
    let progress = progress_line("keys");
    let batch = match how.order.order_out.clone() {
        Some(dir) => {
            let store = move |drafted: &DraftedMove| {
                write_order(&dir, drafted).map_err(|failure| io::Error::other(failure.message))
            };
            admin.draft_moves(names, options, store, progress).await?
        }
        None if inbox::is_needed(operator, &how.order) => {
            let drafts = Arc::clone(drafts);
            let store = move |drafted: &DraftedMove| {
                lock(&drafts).push(drafted.order.clone());
                Ok(())
            };
            admin.draft_moves(names, options, store, progress).await?
        }
        None => admin.move_keys(names, options, progress).await?,
    };
    let mut report = ManyReport {
        cluster: operator.cluster(),
        keys: batch.done,
        unknown: 0,
        missed: None,
        proposed: None,
        failed: Vec::new(),
        seconds: batch.seconds,
    };
    for (name, error) in batch.failed {
        match error {
            // The name is the coordinator's, not the user's.
            AdminError::NoKey(_) => report.unknown += 1,
            AdminError::NotRepaired { node, moves, .. } => {
                report.missed = Some((node, matches!(options.shares.change, Change::Repair(_))));
                report.keys.push(*moves);
            }
            AdminError::VersionsStay(moves) => {
                let reasons = moves.stuck.iter().map(|text| (name.clone(), Failure::usage(text)));
                report.failed.extend(reasons);
                report.keys.extend(Some(*moves).filter(|moves| !moves.is_untouched()));
            }
            error => report.failed.push((name, error.into())),
        }
    }
    Ok(report)
}

fn write_order(dir: &Path, drafted: &DraftedMove) -> Result<(), Failure> {
    let DraftedMove { key, version, order, .. } = drafted;
    let suffix = if version.get() == 1 { String::new() } else { format!("@{version}") };
    write(&order_file(dir, key.as_str(), &suffix)?, &Papers::Orders(vec![order.clone()]))
}

/// Creates the directory of a batch, and returns the path of one of a key's orders in it.
pub(super) fn order_file(dir: &Path, key: &str, suffix: &str) -> Result<PathBuf, Failure> {
    std::fs::create_dir_all(dir).map_err(|e| Failure::io(dir.display(), &e))?;
    // Key names may contain slashes, which file names cannot.
    Ok(dir.join(format!("{}{suffix}.order", key.replace('/', "%"))))
}

/// Explains how to resume after a failure.
fn resume_advice(options: &ManyMoves, begun: Millis, now: Millis) -> String {
    let Some(since) = options.resume_point(begun) else {
        return "run the same command again to finish the rest".into();
    };
    // One extra minute leaves time to type the command.
    let minutes = now.0.saturating_sub(since.0).div_ceil(60_000) + 1;
    format!(
        "with --skip-moved-within {minutes} the same command finishes the rest: it counts the \
         minutes since {}, so raise it if you wait",
        render::time(since)
    )
}

pub(crate) struct ManyReport {
    cluster: Arc<Cluster>,
    /// The keys that have not failed.
    keys: Vec<KeyMoves>,
    /// The number of listed keys that no order has created.
    unknown: usize,
    /// The target that has got no share, and whether that was in a repair.
    missed: Option<(NodeIndex, bool)>,
    /// The next step, if the orders are in the inbox.
    proposed: Option<String>,
    failed: Vec<(String, Failure)>,
    seconds: f64,
}

impl ManyReport {
    /// Returns the failure that replaces the report if work is left.
    fn failure(&self, resume_advice: String) -> Option<Failure> {
        if let Some(worst) = Failure::worst(self.failed.iter().map(|(_, failure)| failure)) {
            let mut lines = vec![self.text()];
            // A command whose options do not fit the keys would only fail again, and one
            // that waits would announce rivals.
            if self.failed.iter().any(|(_, f)| ![code::USAGE, code::WAITING].contains(&f.code)) {
                lines.push(resume_advice);
            }
            return Some(worst.summarized(lines.join("\n")));
        }
        self.missed.map(|(node, is_repair)| {
            let missed = advice::missed_target(self.cluster.roster(), node, is_repair);
            missed.reworded(|missed| format!("{missed}\n{}", self.text()))
        })
    }

    /// A key counts once, however many of its versions moved.
    fn moved(&self) -> usize {
        self.keys.iter().filter(|key| !key.moved.is_empty()).count()
    }

    fn written(&self) -> usize {
        self.keys.iter().map(|key| key.drafted.len()).sum()
    }

    fn untouched(&self) -> usize {
        self.keys.iter().filter(|key| key.is_untouched()).count() + self.unknown
    }

    fn rate(&self) -> f64 {
        self.moved() as f64 / self.seconds.max(0.001)
    }

    /// The commands that renew the schedules which this run ended.
    fn renewals(&self) -> Vec<String> {
        let ended = self.keys.iter().filter_map(|key| key.ended.clone());
        ended.map(|schedule| Schedule::new(schedule, self.cluster.roster()).command()).collect()
    }
}

impl Render for ManyReport {
    fn text(&self) -> String {
        // The first line has the result: shares moved, or orders written for signing.
        let mut lines = vec![match (self.written(), &self.proposed) {
            (n, Some(next)) => format!("{} {next}", count(n, "order", "orders")),
            (0, _) => format!(
                "{} moved in {:.1} s ({:.0} keys/s), {} not touched, {} failed",
                count(self.moved(), "key", "keys"),
                self.seconds,
                self.rate(),
                self.untouched(),
                self.failed.iter().filter(|(_, failure)| failure.code != code::WAITING).count()
            ),
            (n, _) => format!(
                "{} written; next, with the directory: quorate order sign, then quorate order submit",
                count(n, "order", "orders")
            ),
        }];
        // Then what needs attention: absent nodes, unerased shares, ended schedules, failures.
        lines.extend(Outcomes(&self.keys).lines(&self.cluster));
        let ended = self.renewals();
        if !ended.is_empty() {
            lines.push(format!("schedules that this ends: {}; to give them again:", ended.len()));
            lines.extend(ended.iter().take(SHOWN).map(|command| format!("  {command}")));
            if ended.len() > SHOWN {
                lines.push(format!("  and {} more (all with --output json)", ended.len() - SHOWN));
            }
        }
        for (name, failure) in self.failed.iter().take(SHOWN) {
            lines.push(format!("{name}: {failure}"));
        }
        lines.join("\n")
    }

    fn json(&self) -> Value {
        let outcomes = Outcomes(&self.keys);
        let proposed = self.proposed.as_ref().map(|_| json!({ "done": false }));
        let facts = json!({
            "moved": self.moved(), "versions": outcomes.versions().count(), "written": self.written(),
            "untouched": self.untouched(), "seconds": self.seconds, "keys_per_second": self.rate(),
            "schedules_ended": self.renewals(),
        });
        joined([facts, outcomes.json(), proposed.into()])
    }
}

const FEW_LIARS: &str =
    "Without the absent nodes, these ceremonies tolerate fewer malicious nodes. Go on? [y/N] ";

#[cfg(test)]
mod tests {
    use super::*;
    use quorate_types::Repeat;

    fn how(change: Change, since: Option<u64>) -> ManyMoves {
        let mut options = ManyMoves::new(change);
        options.skip_moved_since = since.map(Millis);
        options
    }

    /// These changes move a key on every run.
    #[test]
    fn resume_advice_counts_the_elapsed_minutes() {
        let node = NodeIndex::new(3).expect("an index");
        let repeat = Repeat { every: 60, times: 1, until: Millis(0) };
        let begun = Millis(600_000);
        let now = Millis(600_000 + 61_000);
        for change in [Change::Refresh, Change::Schedule(repeat), Change::Repair(node)] {
            let text = resume_advice(&how(change.clone(), None), begun, now);
            assert!(text.contains("--skip-moved-within 3 the same command"), "{text}");
            assert!(text.contains("since 1970-01-01 00:10:00Z"), "{text}");
            // A resumed run counts from the start of the first one.
            let text = resume_advice(&how(change, Some(0)), begun, now);
            assert!(text.contains("--skip-moved-within 13 "), "{text}");
        }
        for change in
            [Change::Follow, Change::Renew(Arc::default()), Change::Drain { from: node, to: None }]
        {
            let text = resume_advice(&how(change, None), begun, now);
            assert_eq!(text, "run the same command again to finish the rest");
        }
    }
}
