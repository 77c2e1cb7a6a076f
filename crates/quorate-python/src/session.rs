//! The SDK's client behind a Python client, which each process opens for itself.

use crate::{
    call::{Call, Events, Input, Output},
    failure::Failure,
    process::{Local, Threads, lock},
    settings::{Predecessor, Settings},
    signing::Signers,
};
use pyo3::prelude::*;
use quorate_sdk::{AskApproval, AskedUse, Claims, Client, Cluster, Error, Home};
use std::sync::{Arc, Mutex};
use tokio::sync::OnceCell;

/// A client with the claims and the way of asking for approvals that its calls use.
#[derive(Clone)]
pub(crate) struct Session {
    settings: Arc<Settings>,
    /// Locked only under the interpreter's lock, and so never during a fork.
    slot: Arc<Mutex<Slot>>,
    pub(crate) claims: Claims,
    pub(crate) approval: Option<AskApproval>,
}

/// The client that a session and its copies share.
#[derive(Default)]
struct Slot {
    current: Option<Local<Arc<OnceCell<Opened>>>>,
    predecessor: Option<Arc<Predecessor>>,
}

/// The holder of all connections, nonces and presignatures.
struct Opened {
    client: Client,
    home: Home,
    signers: Arc<Signers>,
}

/// What one call works with.
pub(crate) struct Task {
    pub(crate) client: Client,
    pub(crate) signers: Arc<Signers>,
    pub(crate) events: Events,
    pub(crate) input: Input,
}

impl Session {
    pub(crate) fn new(settings: Settings) -> Self {
        Self {
            settings: Arc::new(settings),
            slot: Arc::default(),
            claims: Claims::default(),
            approval: None,
        }
    }

    /// Starts a call, which first opens the client if this process has not done so.
    pub(crate) fn start<T: Output, F>(
        &self,
        _: Python<'_>,
        work: impl FnOnce(Task) -> F + Send + 'static,
    ) -> PyResult<Call>
    where
        F: Future<Output = Result<T, Failure>> + Send + 'static,
    {
        let (threads, mut slot) = (Threads::running()?, lock(&self.slot));
        let (cell, settings) = (slot.cell(threads), Arc::clone(&self.settings));
        let predecessor = slot.predecessor.clone();
        let (claims, approval) = (self.claims.clone(), self.approval.clone());
        Ok(Call::start(threads, move |events, input| async move {
            let open = || async {
                let (client, home) = settings.open(predecessor.as_deref())?;
                Ok::<_, Error>(Opened { client, home, signers: Arc::default() })
            };
            let opened = cell.get_or_try_init(open).await?;
            let mut client = opened.client.with_claims(claims);
            let mut signers = Arc::clone(&opened.signers);
            if let Some(approval) = approval {
                let events = events.clone();
                client =
                    client.with_approvals(approval.on_asked(move |asked| tell(&events, asked)));
                // An approval for a version that no longer signs would be wasted.
                signers = Arc::default();
            }
            // The box keeps the large futures off the stack of the thread that starts the call.
            Box::pin(work(Task { client, signers, events, input })).await
        }))
    }

    /// Returns the newest rosters, unless the client is closed.
    pub(crate) fn cluster(&self, _: Python<'_>) -> Option<Arc<Cluster>> {
        lock(&self.slot).opened().map(|opened| opened.client.cluster())
    }

    /// Closes the connections once the running calls have ended. A later call opens new ones.
    pub(crate) fn close(&self, _: Python<'_>) {
        lock(&self.slot).close();
    }
}

impl Slot {
    fn cell(&mut self, threads: Threads) -> Arc<OnceCell<Opened>> {
        if let Some(cell) = self.current.as_ref().and_then(Local::get) {
            return Arc::clone(cell);
        }
        self.close();
        let cell = Arc::default();
        self.current = Some(Local::new(threads, Arc::clone(&cell)));
        cell
    }

    fn close(&mut self) {
        if let Some(Opened { client, home, .. }) = self.opened() {
            let predecessor = Predecessor { home: home.clone(), knowledge: client.knowledge() };
            self.predecessor = Some(Arc::new(predecessor));
        }
        if let Some(current) = self.current.take() {
            current.dispose();
        }
    }

    /// Returns the client for reading its memory. Its runtime may be lost.
    fn opened(&self) -> Option<&Opened> {
        self.current.as_ref()?.get_unchecked()?.get()
    }
}

impl Drop for Slot {
    fn drop(&mut self) {
        if let Some(current) = self.current.take() {
            current.dispose();
        }
    }
}

fn tell(events: &Events, asked: &AskedUse) {
    let approvers: Vec<String> = asked.approvers.iter().map(ToString::to_string).collect();
    let digests: Vec<Vec<u8>> = asked.digests.iter().map(|digest| digest.to_vec()).collect();
    events.send("asked", (asked.id.to_string(), approvers, digests, asked.expires_at.0));
}
