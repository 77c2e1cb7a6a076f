//! Prints how a cluster differs from its file.

use super::FILE;
use crate::{
    io::output::{Report, count, joined, shell_word},
    render::{self, diff::Row},
};
use quorate_client::{board::Waiting, planning::Comparison};
use quorate_control::{
    desired::{RemarkKind, Subject},
    plan::{Drift, Mismatch, Standing, Unfinished},
    predict::predict,
};
use quorate_types::Revised;
use serde_json::{Value, json};
use std::path::Path;

pub(super) fn report(comparison: &Comparison<'_>, file: &Path, traffic: &[Row]) -> Report {
    let (plan, snapshot, drift) = (&comparison.plan, comparison.snapshot(), check(comparison));
    let steps = plan.steps();
    let rows = render::diff::rows(snapshot, &predict(snapshot, &steps));
    let mut lines =
        [render::diff::lines(&rows), render::diff::lines(traffic), notes(comparison)].concat();
    lines.extend(plan.unfinished.iter().take(NAMED).map(unfinished));
    match (steps.is_empty(), drift) {
        (true, None) => lines.push("the cluster is as the file states it".into()),
        (true, Some(_)) => lines.push("nothing to propose".into()),
        _ if comparison.matching().next().is_some() => {}
        _ if file == Path::new(FILE) => lines.push("to propose this: quorate apply".into()),
        _ => lines.push(format!("to propose this: quorate apply {}", shell_word(file))),
    }
    let texts = |kind| remarks(comparison, kind);
    let mut warnings = texts(RemarkKind::Warning);
    warnings.extend(unlisted(comparison, false));
    let unwanted = plan.unwanted.iter().chain(&plan.postponed);
    let json = json!({
        "changes": rows.iter().map(Row::json).collect::<Value>(), "drift": drift.is_some(),
        "by_hand": texts(RemarkKind::ByHand), "undoes": texts(RemarkKind::Undoes), "warnings": warnings,
        "unknown": texts(RemarkKind::Unknown), "unlisted": texts(RemarkKind::Unlisted),
        "waiting": waiting(comparison).map(|order| order.order.to_string()).collect::<Value>(),
        "unwanted": unwanted.map(|(order, _)| order.to_string()).collect::<Value>(),
        "left_alone": left_alone(comparison), "diagnostics": diagnostics(comparison),
    });
    Report::new(lines.join("\n"), json)
}

/// Returns the reasons for which `plan --check` fails.
pub(super) fn check(comparison: &Comparison<'_>) -> Option<Drift> {
    comparison.plan.check(comparison.snapshot(), &comparison.desired)
}

/// Returns the rows and the JSON of the quick rollbacks. That is `null` if the nodes do not say.
pub(super) async fn rollbacks(comparison: &Comparison<'_>) -> (Vec<Row>, Value) {
    let found = match comparison.rollbacks().await {
        Ok(found) => found,
        Err(error) => {
            let text = format!("whether this is a quick rollback: {error}");
            return (vec![Row::remark("UNKNOWN", text)], Value::Null);
        }
    };
    let json = found.iter().map(|rollback| {
        let group = rollback.order.action.revises().and_then(|(about, _)| match about {
            Revised::Group(name) => Some(name.to_string()),
            _ => None,
        });
        let missing = rollback.lacking.iter().map(|operator| operator.plain_name().to_string());
        json!({
            "key": rollback.order.action.key().map(ToString::to_string), "group": group,
            "order": rollback.is_waiting.then(|| rollback.id.to_string()),
            "partial": rollback.only_at.is_some(),
            "waits_seconds": rollback.wait / 1000, "missing": Vec::from_iter(missing),
        })
    });
    let rows = found.iter().map(|rollback| Row::remark("ROLLBACK", rollback.to_string()));
    (rows.collect(), json.collect())
}

/// Returns the remarks in the form of findings.
pub(super) fn diagnostics(comparison: &Comparison<'_>) -> Value {
    let all = comparison.plan.all_remarks().map(|remark| remark.diagnostic());
    all.map(|found| {
        let rendered = json!({
            "severity": found.severity.word(), "about": found.code.subject,
            "text": found.text(), "mend": found.advice_text(),
        });
        joined([found.json(), rendered])
    })
    .collect()
}

/// Returns the remarks, and what `apply` does not change or has changed already.
pub(super) fn notes(comparison: &Comparison<'_>) -> Vec<String> {
    let mut lines = Vec::new();
    for (label, texts, most) in [
        ("UNDOES", remarks(comparison, RemarkKind::Undoes), usize::MAX),
        ("UNDOES", remarks(comparison, RemarkKind::Unwanted), usize::MAX),
        ("BY HAND", remarks(comparison, RemarkKind::ByHand), usize::MAX),
        ("WARNING", remarks(comparison, RemarkKind::Warning), usize::MAX),
        ("UNKNOWN", remarks(comparison, RemarkKind::Unknown), NAMED),
        ("UNLISTED", unlisted(comparison, true), NAMED),
        ("WARNING", unlisted(comparison, false), NAMED),
        ("WAITING", waiting(comparison).take(NAMED).map(Waiting::line).collect(), NAMED),
    ] {
        lines.extend(shortened(texts, most).iter().map(|text| format!("{label:<9}{text}")));
    }
    lines.extend(
        waiting(comparison).nth(NAMED).map(|_| "WAITING  and more: quorate order waiting".into()),
    );
    let (names, snapshot) = (shortened(left_alone(comparison), NAMED), comparison.snapshot());
    if !names.is_empty() {
        lines.push(format!("not in the file, and left alone: {}", names.join(", ")));
    }
    if !snapshot.silent.is_empty() {
        let silent = Vec::from_iter(snapshot.silent.iter().copied());
        lines.push(format!("no answer from {}", render::nodes(&snapshot.roster, &silent)));
    }
    lines
}

pub(super) fn drift(drift: Drift) -> String {
    let counts = [
        (drift.changes, "change is not applied", "changes are not applied"),
        (drift.by_hand, "needs another command", "need other commands"),
        (drift.waiting, "order cools off", "orders cool off"),
        (drift.unknown, "point cannot be verified", "points cannot be verified"),
        (drift.unlisted, "entry is missing in the file", "entries are missing in the file"),
        (drift.superseded, "signed plan contradicts it", "signed plans contradict it"),
    ];
    let parts = counts.into_iter().filter(|(number, ..)| *number > 0);
    let parts: Vec<_> = parts.map(|(number, one, many)| count(number, one, many)).collect();
    format!("the cluster differs from the file: {}", parts.join(", "))
}

pub(super) fn mismatch(mismatch: &Mismatch) -> Vec<String> {
    match mismatch {
        Mismatch::Result { own, changes } => {
            let title = "against the result of your file, only in the plan:".to_owned();
            [vec![title], render::diff::lines(&render::diff::changes(own, changes))].concat()
        }
        Mismatch::Stale(subject) => vec![format!(
            "it is stale: another order has changed {subject}; quorate apply plans anew"
        )],
        Mismatch::Detour(order) => {
            vec![format!(
                "it ends as your file does, but its order {} does something else on the way",
                order.short()
            )]
        }
    }
}

fn unfinished(plan: &Unfinished) -> String {
    let id = short_id(plan);
    if plan.is_leftover {
        return format!(
            "STALE    plan {id} was overtaken by other orders: do not approve it; its author's next quorate apply withdraws it"
        );
    }
    match (plan.is_signed, plan.standing) {
        (false, Standing::Same) => {
            format!("OPEN     plan {id} proposes this, and quorate apply approves it")
        }
        (false, _) => format!(
            "OPEN     plan {id} awaits signatures, and DIFFERS from this file: update the file, or read it with quorate order pending {id}"
        ),
        (true, Standing::Superseded) => format!(
            "SIGNED   plan {id} is not finished, and gives what this file does not: update the file, or quorate apply stops the plan"
        ),
        (true, _) => format!(
            "SIGNED   plan {id} is not finished: quorate apply continues it with its file, and quorate order veto {id} stops what waits"
        ),
    }
}

/// Says why `apply` neither approves nor continues a plan.
pub(super) fn passed_over(plan: &Unfinished) -> Option<String> {
    let why = match (plan.is_signed, plan.standing) {
        _ if plan.is_leftover => return None,
        (_, Standing::Same) => return None,
        (false, _) => "awaits signatures, and differs from this file",
        (true, Standing::Superseded) => {
            "has its signatures, and gives what this file does not: it is not continued"
        }
        (true, Standing::Other) => {
            "has its signatures, and differs from this file: it is not continued"
        }
    };
    Some(format!("note: plan {} {why}", short_id(plan)))
}

fn short_id(plan: &Unfinished) -> String {
    format!("{:.16}", plan.id.to_string())
}

pub(super) fn remarks(comparison: &Comparison<'_>, kind: RemarkKind) -> Vec<String> {
    let remarks = comparison.plan.all_remarks().filter(|remark| remark.kind() == kind);
    remarks.map(|remark| remark.to_string()).collect()
}

/// Returns what the file omits: either all that makes a check fail, or the rest.
fn unlisted(comparison: &Comparison<'_>, is_drift: bool) -> Vec<String> {
    let all = comparison.plan.all_remarks().filter(|remark| remark.kind() == RemarkKind::Unlisted);
    let chosen = all.filter(|remark| comparison.desired.must_list(remark) == is_drift);
    chosen.map(|remark| remark.to_string()).collect()
}

fn waiting<'a>(comparison: &'a Comparison<'_>) -> impl Iterator<Item = &'a Waiting> {
    let orders = comparison.observation.cooling.iter().flat_map(|cooling| &cooling.orders);
    orders.filter(|order| order.is_open())
}

fn left_alone(comparison: &Comparison<'_>) -> Vec<String> {
    let name = |subject: &Subject| {
        let Subject::Client(key) = subject else { return None };
        Some(format!("client {}", comparison.snapshot().client(key)?.name.as_ref()?))
    };
    comparison.plan.left_alone.iter().map(|s| name(s).unwrap_or_else(|| s.to_string())).collect()
}

fn shortened(mut texts: Vec<String>, most: usize) -> Vec<String> {
    let more = texts.len().saturating_sub(most);
    texts.truncate(most);
    texts.extend((more > 0).then(|| format!("and {more} more")));
    texts
}

/// The most entries that a note lists. The JSON has all.
const NAMED: usize = 8;
