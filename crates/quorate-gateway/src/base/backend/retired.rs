//! Operations with a public key ask no node, so the gateway itself must refuse retired versions.

use super::Backend;
use crate::base::{Failure, FailureKind};
use quorate_client::{Key, types::SetKeyState};

impl Backend {
    pub(crate) fn allowing_retired(self, allows_retired: bool) -> Self {
        Self { allows_retired, ..self }
    }

    /// Returns whether the signatures of retired versions still verify.
    pub(crate) fn allows_retired(&self) -> bool {
        self.allows_retired
    }

    /// Refuses a version with which nobody should verify any more.
    pub(crate) async fn check_verifies(&self, key: &Key) -> Result<(), Failure> {
        if self.allows_retired { Ok(()) } else { self.refuse_retired(key).await }
    }

    /// Returns a key's state. In an outage or without a grant, it is the last one that the home saw.
    pub(crate) async fn last_state(&self, key: &Key) -> Result<SetKeyState, Failure> {
        match self.state(key.name().as_str()).await {
            Err(Failure { kind: FailureKind::Unavailable | FailureKind::Denied, .. }) => {
                Ok(self.client.pinned_key_state(key)?)
            }
            result => result,
        }
    }

    /// Refuses a version that is known to be retired. This needs neither a grant nor the cluster.
    pub(crate) async fn refuse_retired(&self, key: &Key) -> Result<(), Failure> {
        if is_live(&self.last_state(key).await?, key) { Ok(()) } else { Err(retired(key)) }
    }

    /// Refuses a version that does not pass [`Backend::may_use_public_key`].
    pub(crate) async fn require_enabled(&self, key: &Key) -> Result<(), Failure> {
        if self.may_use_public_key(key).await? { Ok(()) } else { Err(retired(key)) }
    }

    /// Decides on an operation that needs a grant, and would go on while its key is deleted.
    pub(crate) async fn may_use_public_key(&self, key: &Key) -> Result<bool, Failure> {
        match self.is_enabled(key).await {
            // Public keys are chosen so that writes continue during an outage.
            Err(failure) if failure.kind == FailureKind::Unavailable => {
                Ok(is_live(&self.client.pinned_key_state(key)?, key))
            }
            // A refusal does not pass: operators withdraw the grants before they delete a key.
            result => result,
        }
    }

    /// Returns whether this version was neither disabled nor being deleted at the last refresh.
    pub(crate) async fn is_enabled(&self, key: &Key) -> Result<bool, Failure> {
        Ok(is_live(&self.state(key.name().as_str()).await?, key))
    }
}

fn is_live(state: &SetKeyState, key: &Key) -> bool {
    state.deletion.is_none() && !state.disabled.includes(key.version())
}

fn retired(key: &Key) -> Failure {
    let (name, version) = (key.name(), key.version());
    let message = format!("key {name} version {version} is disabled or scheduled for deletion");
    Failure::new(FailureKind::Disabled, message)
}
