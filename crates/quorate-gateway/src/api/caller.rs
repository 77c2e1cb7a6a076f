//! An admitted caller, and the claims under which it uses keys.

use super::{
    approvals::{Asking, MAX_WAITING, Repeat},
    error::{CallError, Result},
    keys::MAX_CHANGES,
    managers::Managers,
    proto::ApprovalOptions,
    streams::MAX_STREAMS,
};
use crate::base::{Backend, Door, Failure, FailureKind};
use quorate_sdk::{Claims, Client, types::claims::MAX_CLAIM_NAME};
use std::{collections::HashMap, sync::Arc};
use tokio::sync::{OwnedSemaphorePermit, Semaphore};

/// The caller of one request.
#[derive(Clone)]
pub(super) struct Caller {
    pub(super) door: Door,
    /// Carries the claims for which the door vouches, and none of the caller's own.
    pub(super) client: Client,
    pub(super) shared: Arc<Shared>,
    pub(super) asking: Arc<Asking>,
}

/// The state that all callers of the door share.
pub(super) struct Shared {
    pub(super) managers: Managers,
    pub(super) streams: Places,
    pub(super) waiting: Places,
    pub(super) changes: Places,
}

/// The places for a kind of call that can take long.
pub(super) struct Places {
    free: Arc<Semaphore>,
    refusal: Failure,
}

impl Caller {
    /// Runs a call that returns one message, and again if its view of a key was outdated.
    pub(super) async fn run<T, F: Future<Output = Result<T>>>(
        &self,
        attempt: impl Fn() -> F,
    ) -> Result<T> {
        let call = self.backend().looking_again(|| {
            let attempt = attempt();
            async move {
                match attempt.await {
                    // A second attempt would ask the approvers again.
                    Err(error) if error.is_unapproved() => Ok(Err(error.naming(self.asking.id()))),
                    result => result.map(Ok),
                }
            }
        });
        // A wait for people would hold up the drain to its limit, and then end without an answer.
        let stopping = async {
            self.asking.begins_to_wait().await;
            self.door.stopping().await;
            Failure::new(FailureKind::Unavailable, "the gateway is stopping: repeat the call")
        };
        tokio::select! {
            biased;
            result = call => result?,
            failure = stopping => Err(failure.into()),
        }
    }

    /// Returns the client for a use of a key, under the request's fields of the same names.
    pub(super) async fn client_for(
        &self,
        claims: HashMap<String, String>,
        approval: Option<ApprovalOptions>,
        repeat: Repeat,
    ) -> Result<Client> {
        let mut client = self.client.clone();
        if !claims.is_empty() {
            client = client.with_claims(add_own(client.claims().clone(), claims)?);
        }
        // proto3's libraries send an empty message where a program has only touched the field.
        match approval.filter(|options| *options != ApprovalOptions::default()) {
            Some(options) => Ok(client.with_approvals(Box::pin(self.ask(options, repeat)).await?)),
            None => Ok(client),
        }
    }

    pub(super) fn backend(&self) -> &Backend {
        self.door.backend()
    }
}

impl Shared {
    pub(super) fn new(managers: Managers) -> Self {
        Self {
            managers,
            streams: Places::new(MAX_STREAMS, "streams are open"),
            waiting: Places::new(MAX_WAITING, "calls may wait for approvers"),
            changes: Places::new(MAX_CHANGES, "changes of keys wait for nodes"),
        }
    }
}

impl Places {
    fn new(count: usize, state: &str) -> Self {
        let refusal = Failure::new(FailureKind::Throttled, format!("{count} {state} already"));
        Self { free: Arc::new(Semaphore::new(count)), refusal }
    }

    /// Refuses instead of waiting, since a place can be kept for hours.
    pub(super) fn take(&self) -> Result<OwnedSemaphorePermit> {
        Arc::clone(&self.free).try_acquire_owned().map_err(|_| self.refusal.clone().into())
    }
}

/// Adds the caller's own claims. Their prefix keeps them apart from those of every door, also a
/// future one.
fn add_own(claims: Claims, own: HashMap<String, String>) -> Result<Claims> {
    if own.len() > MAX_OWN_CLAIMS {
        let count = own.len();
        let message = format!("a call has at most {MAX_OWN_CLAIMS} claims, got {count}");
        return Err(CallError::invalid(message));
    }
    let longest = MAX_CLAIM_NAME - OWN_PREFIX.len();
    own.into_iter().try_fold(claims, |claims, (name, value)| {
        if !(1..=longest).contains(&name.len()) || value.len() > MAX_OWN_VALUE {
            return Err(CallError::invalid(format!(
                "a claim's name has 1 to {longest} bytes, and its value at most {MAX_OWN_VALUE}"
            )));
        }
        Ok(claims.with(format!("{OWN_PREFIX}{name}"), value)?)
    })
}

const OWN_PREFIX: &str = "caller.";
/// Half of what a request can have. The rest is for the door and for approvals.
const MAX_OWN_CLAIMS: usize = 8;
/// Bytes of a value. Each node logs them at each use.
const MAX_OWN_VALUE: usize = 256;
