//! Words the failure of a plan, of which other parts may be in effect or may only cool off.

use crate::error::Failure;
use quorate_client::{
    Operator,
    board::{Papers, Waiting},
};
use quorate_control::desired::Subject;
use serde_json::{Value, json};

/// The most subjects of each kind that the text names. The JSON has all.
const NAMED: usize = 8;

/// Tells the `unfinished` subjects that wait from those that the failure has stopped. What waits can
/// take effect without anybody's help, so it must not pass for failed.
pub(super) async fn explain(
    operator: &Operator,
    plan: &Papers,
    unfinished: &[String],
    failure: Failure,
) -> Failure {
    let cooling = Box::pin(operator.cooling_off()).await.ok();
    let steps = plan.steps(&operator.cluster());
    let waiting = steps.iter().flat_map(|step| &step.decisions).filter_map(|decision| {
        let order = cooling.as_ref()?.order(&decision.stamp.order).filter(|o| o.is_open())?;
        Some((Subject::from_decision(decision)?.to_string(), order))
    });
    let waiting: Vec<(String, &Waiting)> = waiting.collect();
    let stopped = unfinished.iter().filter(|open| waiting.iter().all(|(own, _)| own != *open));
    let stopped: Vec<&str> = stopped.map(String::as_str).collect();
    let open = match stopped.len() {
        0 => "one step".into(),
        1..=NAMED => stopped.join(", "),
        many => format!("{many} subjects, which quorate plan lists"),
    };
    let mut failure = failure.reworded(|why| {
        let failed = format!("the plan is in effect except for {open}: {why}");
        if cooling.is_none() {
            return format!("{UNKNOWN}\n{failed}");
        }
        if waiting.is_empty() {
            return failed;
        }
        let mut lines = vec!["a part of the plan has failed, and another cools off".to_owned()];
        lines.extend(waiting.iter().take(NAMED).map(|(subject, order)| line(subject, order)));
        lines.extend(waiting.get(NAMED).map(|_| "WAITING  and more: quorate order waiting".into()));
        lines.push(format!("NOT DONE {open}: {why}"));
        lines.join("\n")
    });
    let entries = waiting.iter().map(|(subject, waiting)| {
        let (order, due_at) = (waiting.order.to_string(), waiting.due_at.map(|at| at.0));
        json!({ "subject": subject, "order": order, "due_at": due_at })
    });
    let entries = cooling.is_some().then(|| entries.collect::<Value>());
    failure.details.plan = Some(Box::new(json!({ "waiting": entries, "not_done": stopped })));
    failure
}

fn line(subject: &str, waiting: &Waiting) -> String {
    let id = waiting.order.short();
    let next = match waiting.needs_operator {
        true => format!("an operator then runs quorate order resume {id}"),
        false => "it takes effect by itself".into(),
    };
    format!("WAITING  {subject}: {}; {next}; to stop it: quorate order veto {id}", waiting.line())
}

const UNKNOWN: &str =
    "what is not in effect may only cool off, and then act by itself: see quorate order waiting";
