//! Operations with a public key ask no node, so the gateway itself must refuse retired versions.

use super::Backend;
use crate::{
    base::{Failure, FailureKind},
    timing::now,
};
use quorate_sdk::{Deletion, Key, is_retired, types::SetKeyState};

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
        require_live(&self.last_state(key).await?, key)
    }

    /// Refuses a version that does not pass [`Backend::may_use_public_key`].
    pub(crate) async fn require_enabled(&self, key: &Key) -> Result<(), Failure> {
        require_live(&self.granted_state(key).await?, key)
    }

    /// Decides on an operation that needs a grant, and would go on while its key is deleted.
    pub(crate) async fn may_use_public_key(&self, key: &Key) -> Result<bool, Failure> {
        Ok(!is_retired(&self.granted_state(key).await?, key.version()))
    }

    /// Returns whether this version was neither disabled nor being deleted at the last refresh.
    pub(crate) async fn is_enabled(&self, key: &Key) -> Result<bool, Failure> {
        Ok(!is_retired(&self.state(key.name().as_str()).await?, key.version()))
    }

    /// Like [`Backend::last_state`], but fails without a grant.
    async fn granted_state(&self, key: &Key) -> Result<SetKeyState, Failure> {
        match self.state(key.name().as_str()).await {
            // Public keys are chosen so that writes continue during an outage.
            Err(failure) if failure.kind == FailureKind::Unavailable => {
                Ok(self.client.pinned_key_state(key)?)
            }
            // A refusal does not pass: operators withdraw the grants before they delete a key.
            result => result,
        }
    }
}

fn require_live(state: &SetKeyState, key: &Key) -> Result<(), Failure> {
    let (name, version) = (key.name(), key.version());
    if !is_retired(state, version) {
        return Ok(());
    }
    let message = format!("key {name} version {version} is disabled or scheduled for deletion");
    let failure = Failure::new(FailureKind::Disabled, message);
    let Some(deletion) = Deletion::from_state(state, version, now()) else { return Err(failure) };
    // Callers know this refusal by the code `disabled`, but enabling would not save the key.
    let mut cause = deletion.diagnostic();
    cause.code = failure.diagnostic().code;
    Err(failure.diagnosed(cause))
}
