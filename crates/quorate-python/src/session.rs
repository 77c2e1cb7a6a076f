//! The SDK's client behind a Python client, which each process opens for itself.

use crate::{
    call::{Call, Events, Input, Output},
    failure::Failure,
    process::{Local, lock},
    signing::Signers,
    values::Secret,
};
use pyo3::prelude::*;
use quorate_client::{AskApproval, AskedUse, Claims, Client, Cluster, Error, IdentityKey};
use std::{
    path::PathBuf,
    sync::{Arc, Mutex},
    time::Duration,
};
use tokio::sync::OnceCell;

/// All that a process needs to open a client.
pub(crate) struct Settings {
    pub(crate) home: PathBuf,
    pub(crate) state: Option<PathBuf>,
    pub(crate) journal: Option<PathBuf>,
    /// The identity's seed, so that a child needs no passphrase.
    pub(crate) seed: Secret,
    pub(crate) timeout: Duration,
}

/// A client with the claims and the way of asking for approvals that its calls use.
#[derive(Clone)]
pub(crate) struct Session {
    settings: Arc<Settings>,
    /// Locked only under the interpreter's lock, and so never during a fork.
    opened: Arc<Mutex<Local<Arc<OnceCell<Opened>>>>>,
    pub(crate) claims: Claims,
    pub(crate) approval: Option<AskApproval>,
}

/// The holder of all connections, nonces and presignatures.
struct Opened {
    client: Client,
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
            opened: Arc::new(Mutex::new(Local::new(Arc::default()))),
            claims: Claims::default(),
            approval: None,
        }
    }

    /// Starts a call, which first opens the client if this process has not done so.
    pub(crate) fn start<T: Output, F>(
        &self,
        py: Python<'_>,
        work: impl FnOnce(Task) -> F + Send + 'static,
    ) -> PyResult<Call>
    where
        F: Future<Output = Result<T, Failure>> + Send + 'static,
    {
        let (cell, settings) = (self.cell(py), Arc::clone(&self.settings));
        let (claims, approval) = (self.claims.clone(), self.approval.clone());
        Call::start(py, move |events, input| async move {
            let opened = cell.get_or_try_init(|| async { settings.open() }).await?;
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
        })
    }

    /// Returns the newest rosters, if this process has opened the client.
    pub(crate) fn cluster(&self, py: Python<'_>) -> Option<Arc<Cluster>> {
        self.cell(py).get().map(|opened| opened.client.cluster())
    }

    /// Closes the connections once the running calls have ended. A later call opens new ones.
    pub(crate) fn close(&self, _: Python<'_>) {
        *lock(&self.opened) = Local::new(Arc::default());
    }

    fn cell(&self, _: Python<'_>) -> Arc<OnceCell<Opened>> {
        let mut opened = lock(&self.opened);
        if let Some(cell) = opened.get() {
            return Arc::clone(cell);
        }
        let cell = Arc::default();
        *opened = Local::new(Arc::clone(&cell));
        cell
    }
}

impl Settings {
    fn open(&self) -> Result<Opened, Error> {
        let seed = self.seed.as_ref().try_into();
        let seed = seed.map_err(|_| Error::Invalid("an identity's seed has 32 bytes".into()))?;
        let mut builder = Client::builder().home(&self.home).timeout(self.timeout);
        builder = builder.identity(IdentityKey::from_seed(seed));
        if let Some(state) = &self.state {
            builder = builder.state(state);
        }
        if let Some(journal) = &self.journal {
            builder = builder.journal(journal);
        }
        Ok(Opened { client: builder.build()?, signers: Arc::default() })
    }
}

fn tell(events: &Events, asked: &AskedUse) {
    let approvers: Vec<String> = asked.approvers.iter().map(ToString::to_string).collect();
    let digests: Vec<Vec<u8>> = asked.digests.iter().map(|digest| digest.to_vec()).collect();
    events.send("asked", (asked.id.to_string(), approvers, digests, asked.expires_at.0));
}
