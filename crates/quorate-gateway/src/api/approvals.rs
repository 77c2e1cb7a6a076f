//! Asks for approvals in a caller's name, and shows the caller its requests.
//!
//! The nodes keep the requests, so any replica continues one. They know only the gateway as the
//! requester. So each reason begins with the claims for which the door vouches: approvers read who
//! asks, and no caller finds or spends the request of another.

use super::{
    caller::Caller,
    error::{CallError, Lack, Result},
    operations::rfc3339,
    proto::*,
};
use crate::base::{Failure, FailureKind};
use quorate_host::sync::lock;
use quorate_sdk::{
    AskApproval, Hash,
    board::{OwnUse, UseStage},
};
use std::{
    sync::{Arc, Mutex},
    time::Duration,
};
use tokio::sync::Notify;

/// Whether a second call can continue the first one's request for approval.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Repeat {
    Continues,
    /// Encryption draws a new nonce, which the approval does not cover. A batch may need several
    /// approvals, and would lose the result of one while it lacks the next.
    AsksAgain,
}

/// The request for approval of a running call.
#[derive(Default)]
pub(super) struct Asking {
    id: Mutex<Option<Hash>>,
    waits: Notify,
}

impl Asking {
    pub(super) fn id(&self) -> Option<Hash> {
        *lock(&self.id)
    }

    pub(super) async fn begins_to_wait(&self) {
        self.waits.notified().await;
    }
}

impl Caller {
    /// Translates a request's field `approval` for the SDK.
    pub(super) async fn ask(
        &self,
        options: ApprovalOptions,
        repeat: Repeat,
    ) -> Result<AskApproval> {
        let (wait, life) = options.times(repeat)?;
        let ask = match (options.reason.trim().is_empty(), options.id.is_empty()) {
            (false, true) => self.ask_anew(&options.reason)?.valid_for(life),
            (true, false) => self.resume(parse_id(&options.id)?).await?,
            _ => return Err(CallError::invalid("approval needs either a reason or an id")),
        };
        let place = (!wait.is_zero()).then(|| self.shared.waiting.take()).transpose()?;
        let asking = Arc::clone(&self.asking);
        let ask = ask.on_asked(move |asked| {
            *lock(&asking.id) = Some(asked.id);
            // The place moves into this closure, and so is free again when the call ends.
            if place.is_some() {
                asking.waits.notify_one();
            }
        });
        Ok(match repeat {
            Repeat::Continues => ask.wait_at_most(wait),
            // The request's expiry ends this wait, so nobody approves it in vain.
            Repeat::AsksAgain => ask,
        })
    }

    fn ask_anew(&self, reason: &str) -> Result<AskApproval> {
        let label = self.label();
        let room = MAX_REASON.saturating_sub(label.len());
        if reason.len() > room {
            return Err(CallError::invalid(format!(
                "approval.reason has room for {room} bytes after the caller's name, got {}",
                reason.len()
            )));
        }
        Ok(AskApproval::new(label + reason))
    }

    async fn resume(&self, id: Hash) -> Result<AskApproval> {
        *lock(&self.asking.id) = Some(id);
        let own = self.find(id).await?.ok_or_else(|| CallError::unapproved(Lack::Expired))?;
        Err(CallError::unapproved(match own.stage {
            UseStage::Pending | UseStage::Approved => {
                return Ok(AskApproval::new(own.reason).only(id));
            }
            UseStage::Rejected => Lack::Rejected,
            UseStage::Withdrawn => Lack::Cancelled,
            UseStage::Spent => Lack::Spent,
        }))
    }

    pub(super) async fn get_approval(&self, request: GetApprovalRequest) -> Result<Approval> {
        Ok(self.show(self.require(&request.id).await?))
    }

    pub(super) async fn list_approvals(
        &self,
        _: ListApprovalsRequest,
    ) -> Result<ListApprovalsResponse> {
        let approvals = self.requests().await?.into_iter().map(|own| self.show(own)).collect();
        Ok(ListApprovalsResponse { approvals })
    }

    pub(super) async fn cancel_approval(&self, request: CancelApprovalRequest) -> Result<Approval> {
        let mut own = self.require(&request.id).await?;
        if matches!(own.stage, UseStage::Pending | UseStage::Approved) {
            self.client.withdraw_use(&own).await?;
            // Another call may have spent it meanwhile.
            own = self.require(&request.id).await?;
        }
        Ok(self.show(own))
    }

    async fn require(&self, id: &str) -> Result<OwnUse> {
        self.find(parse_id(id)?).await?.ok_or_else(|| {
            let message = "this caller has no such request for approval; it may have expired";
            Failure::new(FailureKind::NotFound, message).into()
        })
    }

    async fn find(&self, id: Hash) -> Result<Option<OwnUse>> {
        Ok(self.requests().await?.into_iter().find(|own| own.id == id))
    }

    async fn requests(&self) -> Result<Vec<OwnUse>> {
        let label = self.label();
        let mut requests = self.client.own_uses().await?;
        requests.retain(|own| own.reason.starts_with(&label));
        Ok(requests)
    }

    /// Returns the beginning of this caller's reasons. A claim's value is quoted if it has a
    /// bracket, so no label begins with another.
    fn label(&self) -> String {
        format!("[{}] ", self.client.claims())
    }

    fn show(&self, own: OwnUse) -> Approval {
        let state = match own.stage {
            UseStage::Pending => "pending",
            UseStage::Approved => "approved",
            UseStage::Rejected => "rejected",
            UseStage::Withdrawn => "cancelled",
            UseStage::Spent => "spent",
        };
        Approval {
            id: own.id.to_string(),
            state: state.to_owned(),
            key: own.key.to_string(),
            version: own.version.get(),
            operation: own.operation.to_string(),
            reason: own.reason.strip_prefix(&self.label()).unwrap_or_default().to_owned(),
            digests: own.digests.iter().map(hex::encode).collect(),
            approvers: own.approvers.iter().map(ToString::to_string).collect(),
            approved_by: own.approved_by.iter().map(ToString::to_string).collect(),
            needed: own.needed.into(),
            rejection: own.rejection,
            expiry_time: rfc3339(own.expires_at),
        }
    }
}

impl ApprovalOptions {
    /// Returns the call's wait, and the life of a new request.
    fn times(&self, repeat: Repeat) -> Result<(Duration, Duration)> {
        let seconds = |count: u32| Duration::from_secs(count.into());
        let (wait, life) = (seconds(self.wait_seconds), seconds(self.life_seconds));
        if wait.max(life) > AskApproval::MAX_LIFE {
            let most = AskApproval::MAX_LIFE.as_secs();
            return Err(CallError::invalid(format!("an approval lasts at most {most} seconds")));
        }
        let life = if life.is_zero() { wait.max(DEFAULT_LIFE) } else { life };
        match repeat {
            Repeat::Continues => Ok((wait, life)),
            Repeat::AsksAgain if wait.is_zero() || !self.id.is_empty() => Err(CallError::invalid(
                "a batch or a call that encrypts cannot be continued later: give approval.reason \
                 and approval.wait_seconds",
            )),
            Repeat::AsksAgain => Ok((wait, life.min(wait))),
        }
    }
}

fn parse_id(id: &str) -> Result<Hash> {
    id.parse().map_err(|_| CallError::invalid("an approval's id has 64 hexadecimal digits"))
}

/// Calls at a time that may wait for approvers. Each asks every node once a second.
pub(super) const MAX_WAITING: usize = 64;
/// The life of a request, as with `--ask-approval`.
const DEFAULT_LIFE: Duration = Duration::from_secs(15 * 60);
/// Bytes of a reason at the nodes.
const MAX_REASON: usize = 200;
