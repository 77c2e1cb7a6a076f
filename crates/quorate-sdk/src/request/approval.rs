//! How a client asks for approvals, and the approval that a call holds.

use quorate_board::{Posting, approvals::MAX_USE_LIFE};
use quorate_types::{Claims, Hash, Millis, PartyName};
use std::{
    fmt,
    sync::{Arc, Mutex},
    time::Duration,
};

/// The life of a request for approval, unless the caller sets one.
const DEFAULT_LIFE: Duration = Duration::from_secs(15 * 60);

type Notify = dyn Fn(&AskedUse) + Send + Sync;

/// The way in which a client asks for approvals: see [`Client::with_approvals`](crate::Client::with_approvals).
#[derive(Clone)]
pub struct AskApproval {
    pub(crate) reason: String,
    pub(crate) life: Duration,
    pub(crate) patience: Duration,
    pub(crate) notify: Option<Arc<Notify>>,
    pub(crate) only: Option<Hash>,
}

impl AskApproval {
    /// The longest time from asking to using.
    pub const MAX_LIFE: Duration = Duration::from_millis(MAX_USE_LIFE);

    /// Asks with this reason, one line of at most 200 bytes, and waits up to 15 minutes.
    #[must_use]
    pub fn new(reason: impl Into<String>) -> Self {
        let (life, patience) = (DEFAULT_LIFE, Self::MAX_LIFE);
        Self { reason: reason.into(), life, patience, notify: None, only: None }
    }

    /// Sets the time from asking in which the use must be approved and made.
    #[must_use]
    pub fn valid_for(self, life: Duration) -> Self {
        Self { life, ..self }
    }

    /// Limits the wait. The request then stays open, and the same call continues it later, also in
    /// another process.
    #[must_use]
    pub fn wait_at_most(self, patience: Duration) -> Self {
        Self { patience, ..self }
    }

    /// Continues this request or fails, and never posts another. Not a stable interface.
    #[doc(hidden)]
    #[must_use]
    pub fn only(self, id: Hash) -> Self {
        Self { only: Some(id), ..self }
    }

    /// Calls `notify` once the nodes hold a request, before the wait.
    #[must_use]
    pub fn on_asked(self, notify: impl Fn(&AskedUse) + Send + Sync + 'static) -> Self {
        Self { notify: Some(Arc::new(notify)), ..self }
    }
}

impl fmt::Debug for AskApproval {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("AskApproval").field("life", &self.life).finish_non_exhaustive()
    }
}

/// A use that stands in its approvers' inboxes.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct AskedUse {
    /// The hash by which approvers name it.
    pub id: Hash,
    /// The parties who may approve it.
    pub approvers: Vec<PartyName>,
    /// The SHA-256 of each item, as approvers see it; empty for a derivation.
    pub digests: Vec<[u8; 32]>,
    /// The time until which it can be approved and made.
    pub expires_at: Millis,
}

/// What a clone of a client does about approvals.
#[derive(Clone, Default)]
pub(crate) enum Approving {
    /// It sends its requests as they are.
    #[default]
    Never,
    /// It asks where a rule demands that.
    Asks(Arc<AskApproval>),
    /// It runs one approved piece of work.
    Holds(Arc<Approval>),
}

/// A use with enough signatures.
pub(crate) struct Approval {
    pub(crate) posting: Posting,
    /// The client's claims, with those that name the use and its approvers.
    pub(crate) claims: Claims,
    /// The ticket to which the committee has bound it.
    pub(crate) bound: Mutex<Option<Hash>>,
}
