//! Approvals for privileged calls.
//!
//! A rule for approvals covers all of a client's uses of a key, so one on the wrapping key would stop
//! every user. The rule is on a key of its own, which signs a description of the call. Approvers read
//! that text. It is the same when the call is repeated, so any replica continues the request.

use super::{calls::Call, denied};
use crate::base::{Door, Failure, FailureKind, StartError};
use quorate_host::sync::lock;
use quorate_sdk::{
    AskApproval, Client, EncryptionContext, Error, Hash, MissingCause, Purpose, Unapproved, Why,
};
use sha2::{Digest, Sha256};
use std::{
    sync::{Arc, Mutex},
    time::Duration,
};
use tokio::sync::Semaphore;

pub(super) struct Approvals {
    key: String,
    wait: Duration,
    waiting: Semaphore,
}

impl Approvals {
    pub(super) fn new(
        door: &Door,
        key: Option<String>,
        wait_seconds: Option<u64>,
    ) -> Result<Option<Self>, StartError> {
        let (wait, most) = (Duration::from_secs(wait_seconds.unwrap_or(0)), AskApproval::MAX_LIFE);
        if wait > most || (wait_seconds.is_some() && key.is_none()) {
            return Err(StartError::config(format!(
                "--approval-wait-seconds is at most {}, and needs --approval-key",
                most.as_secs()
            )));
        }
        let key = key.inspect(|key| door.check_key(key, Purpose::Sign));
        Ok(key.map(|key| Self { key, wait, waiting: Semaphore::new(MAX_WAITING) }))
    }

    /// Asks for an approval of the call that the client's claims describe, or spends the one that an
    /// equal call has asked for. Returns its ID.
    pub(super) async fn spend(
        &self,
        call: &Call<'_>,
        client: &Client,
        context: &EncryptionContext,
    ) -> Result<Hash, Failure> {
        let place = self.waiting.try_acquire();
        let asked = Arc::new(Mutex::new(None));
        let noted = Arc::clone(&asked);
        let ask = AskApproval::new(format!("{} for Google Workspace", call.operation.name()))
            .valid_for(AskApproval::MAX_LIFE)
            .wait_at_most(if place.is_ok() { self.wait } else { Duration::ZERO })
            .on_asked(move |request| *lock(&noted) = Some(request.id));
        let mut key = call.service.door.backend().key(&self.key).await?;
        let (asking, messages) = (client.with_approvals(ask), [describe(call, client)]);
        let signed = asking.sign_newest(&mut key, &messages, context).await;
        let id = *lock(&asked);
        match (signed, id) {
            (Ok(_), Some(id)) => Ok(id),
            // Without a rule the key signs for everybody, which approves nothing.
            (Ok(_), None) => Err(Failure::new(
                FailureKind::Internal,
                format!("key {} has no approvers: see `quorate key require-approval`", self.key),
            )),
            (Err(error), id) => Err(explain(error, id)),
        }
    }
}

/// Returns the text that approvers read. Values are escaped, and the reason is cut, since they would
/// see only the hash of a long text.
fn describe(call: &Call<'_>, client: &Client) -> String {
    let claim = |name: &str| client.claims().pairs().get(name).map(String::as_str);
    let caller = claim("workspace.user").or(claim("workspace.service")).unwrap_or_default();
    let document = claim("workspace.document").unwrap_or_default();
    let perimeter = claim("workspace.perimeter").map(|id| format!(" in perimeter {id:?}"));
    let whole = call.fields.reason();
    let mut reason: String = whole.chars().take(MAX_SHOWN_REASON).collect();
    // The logs get the whole reason, so the approval must cover the rest too.
    if reason != whole {
        reason += &format!("... (SHA-256 {})", hex::encode(Sha256::digest(whole)));
    }
    let (operation, url) = (call.operation.name(), &call.service.url);
    let perimeter = perimeter.unwrap_or_default();
    format!("{operation} of {document:?}{perimeter} by {caller:?} at {url}, reason {reason:?}")
}

fn explain(error: Error, id: Option<Hash>) -> Failure {
    let defect = match error.unmet() {
        Some(Why::Approval(defect)) => Some(defect),
        // Equal calls have raced for it, and too few nodes were left to bind it to this one.
        _ => error.misses_node(MissingCause::ApprovalSpent).then_some(Unapproved::Spent),
    };
    let (Some(defect), Some(id)) = (defect, id) else { return error.into() };
    denied(match defect {
        Unapproved::Pending => {
            format!("approval {id} is pending: repeat the call after `quorate order approve {id}`")
        }
        Unapproved::Rejected => format!("approval {id} was rejected"),
        _ => format!("approval {id} has expired or is spent: repeat the call to ask again"),
    })
}

/// Calls at a time that may wait for approvers. Each asks every node once a second.
const MAX_WAITING: usize = 16;
/// Characters of the reason.
const MAX_SHOWN_REASON: usize = 200;
