//! The caller of the running task, which the log names beside each refusal.
//!
//! Connections and HTTP requests run within [`Caller::scope`], so that no function between the
//! socket and a refusal has to pass the caller on.

use super::{Failure, Peer, quota::network};
use std::sync::{
    Arc, OnceLock,
    atomic::{AtomicBool, Ordering},
};

tokio::task_local! {
    static CURRENT: Arc<Caller>;
}

/// The sender of a request, as far as it is known.
#[derive(Default)]
pub(super) struct Caller {
    pub(super) peer: Peer,
    /// The name of the verified credential.
    name: OnceLock<String>,
    /// The first reason that [`note_refusal`] has got.
    pub(super) noted: OnceLock<Failure>,
    is_refused: AtomicBool,
}

/// Names the caller in the log, once its credential is verified.
pub(crate) fn name_caller(name: impl Into<String>) {
    let _ = CURRENT.try_with(|caller| caller.name.set(name.into()));
}

/// Gives the reason for a refusal within an HTTP response, such as that of one item of a batch. The
/// log gets the first one, unless the whole request has a line.
pub(crate) fn note_refusal(failure: &Failure) {
    super::note_doubt(failure.kind);
    let _ = CURRENT.try_with(|caller| drop(caller.noted.set(failure.clone())));
}

/// Keeps the present caller for work that moves to another task.
pub(crate) fn keep_caller<F: Future>(work: F) -> impl Future<Output = F::Output> {
    Caller::current().scope(work)
}

impl Caller {
    pub(super) fn new(peer: Peer) -> Arc<Self> {
        Arc::new(Self { peer, ..Self::default() })
    }

    pub(super) fn current() -> Arc<Self> {
        CURRENT.try_with(Arc::clone).unwrap_or_default()
    }

    pub(super) fn scope<F: Future>(self: Arc<Self>, work: F) -> impl Future<Output = F::Output> {
        CURRENT.scope(self, work)
    }

    /// Returns the name that a credential, a certificate or the kernel vouches for.
    pub(super) fn name(&self) -> Option<String> {
        (self.name.get().cloned())
            .or_else(|| self.peer.tls_name.as_ref().map(|name| format!("certificate {name}")))
            .or_else(|| self.peer.uid.map(|uid| format!("uid {uid}")))
    }

    /// Returns the addresses among which the caller can choose.
    pub(super) fn network(&self) -> Option<String> {
        self.peer.address.map(|address| network(address.ip()).to_string())
    }

    pub(super) fn mark_refused(&self) {
        self.is_refused.store(true, Ordering::Relaxed);
    }

    /// Returns whether a refusal has been reported for this request.
    pub(super) fn is_refused(&self) -> bool {
        self.is_refused.load(Ordering::Relaxed)
    }
}
