//! Fails a command that has taken its step, if its order is not in effect yet.
//!
//! Such a command still prints its report, and orders are also given deep inside other commands. So
//! the path of orders notes the outcome for the task, and no command can forget to pass it on.

use crate::{
    error::{Failure, code},
    io::output::Report,
};
use quorate_board::Notice;
use quorate_client::board::{FreezeTarget, Papers};
use quorate_types::authority::proof::stated_effect;
use std::cell::RefCell;

tokio::task_local! {
    static NOTED: RefCell<Option<NotInEffect>>;
}

/// The reason for which a command's order is not in effect.
pub(crate) struct NotInEffect {
    failure: Failure,
    /// The order's ID, if it is in the inbox.
    proposal: Option<String>,
    /// The failure of an earlier step, if this order only waits or lacks signatures.
    earlier: Option<Failure>,
}

/// Runs a command, and returns what it has left without effect.
pub(crate) async fn watch<F: Future>(
    start: impl FnOnce() -> F,
) -> (F::Output, Option<NotInEffect>) {
    NOTED.scope(RefCell::default(), async { (start().await, NOTED.with(RefCell::take)) }).await
}

/// Notes an order that is not in effect, with the exit code that the command will end with.
pub(crate) fn note(code: u8, reason: &str) {
    keep(Failure::with_code(code, reason), None);
}

/// Notes papers that are only in the inbox under this ID, or else only in a file.
pub(crate) fn note_unsubmitted(papers: &Papers, proposal: Option<String>) {
    let next = if proposal.is_some() { APPROVE } else { "sign and submit the file" };
    let notice = if let Papers::Posting(posting) = papers { Some(posting.notice()) } else { None };
    let text = match (papers, notice) {
        (Papers::Plan(_), _) => about_plan(next, papers.stopgap()),
        // A freeze is no stopgap for a use, or for what restricts nothing.
        (_, Some(Notice::Use(_))) => "this use is not allowed until enough approvers sign".into(),
        _ if may_restrict(papers) => with_freeze("order", next, papers.stopgap()),
        _ => format!("this order is not in effect yet: enough operators must first {next}"),
    };
    keep(Failure::with_code(code::PENDING, text), proposal);
}

fn may_restrict(papers: &Papers) -> bool {
    match papers {
        Papers::Posting(posting) => !matches!(posting.notice(), Notice::Thaw(_)),
        _ => papers.each_order().any(|order| stated_effect(&order).withdraws),
    }
}

/// Names the freeze in the note about a proposed plan. Its papers alone state a withdrawal also where
/// nobody loses anything, as at the end of a bridge.
pub(crate) fn set_stopgap(target: Option<FreezeTarget>) {
    let _ = NOTED.try_with(|last| {
        if let Some(noted) = last.borrow_mut().as_mut().filter(|noted| noted.proposal.is_some()) {
            noted.failure.message = about_plan(APPROVE, target);
        }
    });
}

fn about_plan(next: &str, stopgap: Option<FreezeTarget>) -> String {
    match stopgap {
        Some(_) => with_freeze("plan", next, stopgap),
        None => "the plan is not in effect until enough operators approve it".into(),
    }
}

fn with_freeze(noun: &str, next: &str, stopgap: Option<FreezeTarget>) -> String {
    let target = match stopgap {
        Some(FreezeTarget::Client(key)) => format!("client {key}"),
        Some(FreezeTarget::Key(name)) => format!("key {name}"),
        _ => "key|client NAME".into(),
    };
    format!(
        "this {noun} is not in effect yet: enough operators must first {next}. To stop a use \
         meanwhile, one is enough: quorate freeze {target} --reason TEXT"
    )
}

fn keep(failure: Failure, proposal: Option<String>) {
    // The console and the released functions have no exit code to decide.
    let _ = NOTED.try_with(|last| {
        let earlier = last.take().and_then(NotInEffect::into_failed_step);
        last.replace(Some(NotInEffect { failure, proposal, earlier }))
    });
}

/// Returns the failure with which a command ends that has noted something, and then fails.
pub(crate) fn outcome(noted: Option<NotInEffect>, failure: Failure) -> Failure {
    outrank(noted.and_then(NotInEffect::into_failed_step), failure)
}

/// Scripts accept that an order is under way, so that must not hide a step that has failed.
fn outrank(earlier: Option<Failure>, last: Failure) -> Failure {
    match earlier {
        Some(failed) if is_under_way(&last) => failed.reworded(|why| format!("{why}\n{last}")),
        _ => last,
    }
}

fn is_under_way(failure: &Failure) -> bool {
    matches!(failure.code, code::WAITING | code::PENDING)
}

impl NotInEffect {
    /// Adds the proposal's ID to a report's JSON, or that a part of the command's orders waits.
    pub(crate) fn name_in(&self, report: &mut Report) {
        let Some(fields) = report.json.as_object_mut() else { return };
        if let Some(id) = &self.proposal {
            fields.entry("order").or_insert_with(|| id.as_str().into());
        }
        if self.failure.code == code::WAITING {
            fields.entry("done").or_insert(serde_json::Value::Bool(false));
        }
    }

    /// Returns the failure of a command that has otherwise succeeded.
    pub(crate) fn into_failure(self) -> Failure {
        outrank(self.earlier, self.failure)
    }

    fn into_failed_step(self) -> Option<Failure> {
        if is_under_way(&self.failure) { self.earlier } else { Some(self.failure) }
    }
}

const APPROVE: &str = "approve it";
