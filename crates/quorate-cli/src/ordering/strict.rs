//! Says when a command succeeds although its order is not in effect, and fails it with `--strict`.
//!
//! Orders are also given deep inside other commands, and the released `Report` has no field for
//! this. So the path of orders notes it for the task, and no command can forget to pass it on.

use crate::{
    error::{Failure, code},
    io::output::Report,
};
use quorate_board::Notice;
use quorate_client::board::{FreezeTarget, Papers};
use std::cell::RefCell;

tokio::task_local! {
    static NOTED: RefCell<Option<NotInEffect>>;
}

/// The reason for which a command's order is not in effect.
pub(crate) struct NotInEffect {
    failure: Failure,
    /// The order's ID, if it is in the inbox.
    proposal: Option<String>,
}

/// Runs a command, and returns what it has left without effect.
pub(crate) async fn watch<F: Future>(
    start: impl FnOnce() -> F,
) -> (F::Output, Option<NotInEffect>) {
    NOTED.scope(RefCell::default(), async { (start().await, NOTED.with(RefCell::take)) }).await
}

/// Notes an order that is not in effect, with the exit code that `--strict` gives it.
pub(crate) fn note(code: u8, reason: &str) {
    keep(NotInEffect { failure: Failure::with_code(code, reason), proposal: None });
}

/// Notes papers that are only in the inbox under this ID, or else only in a file.
pub(crate) fn note_unsubmitted(papers: &Papers, proposal: Option<String>) {
    let target = match papers.stopgap() {
        Some(FreezeTarget::Client(key)) => format!("client {key}"),
        Some(FreezeTarget::Key(name)) => format!("key {name}"),
        _ => "key|client NAME".into(),
    };
    let next = if proposal.is_some() { "approve it" } else { "sign and submit the file" };
    // A freeze is no stopgap for these.
    let plain: Option<String> = match papers {
        Papers::Plan(_) if papers.stopgap().is_none() => {
            Some("the plan is not in effect until enough operators approve it".into())
        }
        Papers::Posting(posting) => match posting.notice() {
            Notice::Use(_) => Some("this use is not allowed until enough approvers sign".into()),
            Notice::Thaw(_) => {
                Some(format!("this order is not in effect yet: enough operators must first {next}"))
            }
            _ => None,
        },
        _ => None,
    };
    if let Some(text) = plain {
        return keep(NotInEffect { failure: Failure::with_code(code::PENDING, text), proposal });
    }
    let noun = if matches!(papers, Papers::Plan(_)) { "plan" } else { "order" };
    let text = format!(
        "this {noun} is not in effect yet: enough operators must first {next}. To stop a use \
         meanwhile, one is enough: quorate freeze {target} --reason TEXT"
    );
    keep(NotInEffect { failure: Failure::with_code(code::PENDING, text), proposal });
}

fn keep(noted: NotInEffect) {
    // The console and the released functions have no exit code to decide.
    let _ = NOTED.try_with(|last| last.replace(Some(noted)));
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

    /// Ends a command that has otherwise succeeded.
    pub(crate) fn end(self, is_strict: bool) -> Result<(), Failure> {
        if is_strict {
            return Err(self.failure);
        }
        // A notice has told of a missing proof already.
        if self.failure.code != code::NO_QUORUM {
            eprintln!("warning: {}", self.failure);
        }
        Ok(())
    }
}
