//! Operations with a public key ask no node, so the gateway itself must refuse retired versions.

use super::Backend;
use crate::{
    base::{Failure, FailureKind},
    timing::now,
};
use quorate_sdk::{Deletion, Key, Purpose, is_retired, stops_encryption, types::SetKeyState};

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

    /// Returns a key's state. In an outage or without a grant, it is the last one that the home saw, with
    /// the retired versions that the nodes have signed since.
    pub(crate) async fn last_state(&self, key: &Key) -> Result<SetKeyState, Failure> {
        let (state, key) = self.standing(key, Grant::Optional).await?;
        if !self.allows_retired && !is_refused(&state, &key) {
            key.check_knowledge()?;
        }
        Ok(state)
    }

    /// Refuses a version that is retired, or may be. This needs no grant, and outlasts a short outage.
    pub(crate) async fn refuse_retired(&self, key: &Key) -> Result<(), Failure> {
        let (state, key) = self.standing(key, Grant::Optional).await?;
        require_live(&state, &key)
    }

    /// Refuses a version that does not pass [`Backend::may_use_public_key`].
    pub(crate) async fn require_enabled(&self, key: &Key) -> Result<(), Failure> {
        let (state, key) = self.standing(key, Grant::Required).await?;
        require_live(&state, &key)
    }

    /// Decides on an operation that needs a grant, and would go on while its key is deleted.
    pub(crate) async fn may_use_public_key(&self, key: &Key) -> Result<bool, Failure> {
        let (state, key) = self.standing(key, Grant::Required).await?;
        if is_refused(&state, &key) {
            return Ok(false);
        }
        key.check_knowledge()?;
        Ok(true)
    }

    /// Returns whether this version was neither disabled nor being deleted at the last refresh.
    pub(crate) async fn is_enabled(&self, key: &Key) -> Result<bool, Failure> {
        Ok(!is_retired(&self.state(key.name().as_str()).await?, key.version()))
    }

    /// Returns a key's last known state, and a handle that knows how old that is.
    async fn standing(&self, key: &Key, grant: Grant) -> Result<(SetKeyState, Key), Failure> {
        let state = match self.state(key.name().as_str()).await {
            Ok(state) => Some(state),
            // Public keys are chosen so that writes continue during an outage.
            Err(failure) if failure.kind == FailureKind::Unavailable => None,
            Err(failure) if failure.kind == FailureKind::Denied && grant == Grant::Optional => None,
            Err(failure) => return Err(failure),
        };
        let key = self.client.renewed(key.clone()).await;
        // A renewal may have brought a change that the nodes' news have not.
        match state.filter(|state| is_retired(state, key.version()) || !key.is_retired()) {
            Some(state) => Ok((state, key)),
            None => Ok((self.client.last_known_state(&key)?, key)),
        }
    }
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Grant {
    Required,
    Optional,
}

/// A recovery's hold stops no encryption.
fn is_refused(state: &SetKeyState, key: &Key) -> bool {
    match key.public().purpose {
        Purpose::Decrypt => stops_encryption(state, key.version()),
        _ => is_retired(state, key.version()),
    }
}

fn require_live(state: &SetKeyState, key: &Key) -> Result<(), Failure> {
    if !is_refused(state, key) {
        return Ok(key.check_knowledge()?);
    }
    let (name, version) = (key.name(), key.version());
    let message = format!("key {name} version {version} is disabled or scheduled for deletion");
    let failure = Failure::new(FailureKind::Disabled, message);
    // The handle also knows the nodes' receipts.
    match key.deletion().or_else(|| Deletion::from_state(state, version, now())) {
        Some(deletion) => Err(failure.diagnosed(deletion.diagnostic())),
        None => Err(failure),
    }
}
