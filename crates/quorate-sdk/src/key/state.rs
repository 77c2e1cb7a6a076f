//! What a key's state means for encryption and verification under a handle.

use super::{
    Key,
    watch::{Retired, Watch},
};
use crate::error::{Error, deletion::Deletion, refusal};
use quorate_types::{KeyVersion, Purpose, SetKeyState};
use std::sync::Arc;

/// A handle's link to the state of its key. The records that a client caches have none.
#[derive(Clone, Debug, Default)]
pub(super) struct SeenState {
    /// The whole state at the time of the look-up.
    state: Option<Arc<SetKeyState>>,
    watch: Option<Arc<Watch>>,
    allows_retired: bool,
}

impl Key {
    /// Returns the state that [`Client::key`](crate::Client::key) saw with a key that decrypts or signs.
    /// Unlike [`Key::is_retired`], it does not change afterwards.
    ///
    /// It is `None` if the client has never seen the state, which needs a grant. For other purposes it
    /// may be `None` too, since the nodes check the state at every request.
    #[must_use]
    pub fn state(&self) -> Option<&SetKeyState> {
        self.1.as_ref()?.state.as_deref()
    }

    /// Returns whether the client knows that this version is disabled, awaits deletion or is destroyed.
    #[must_use]
    pub fn is_retired(&self) -> bool {
        self.retired().is_some()
    }

    /// Returns a handle that verifies whatever the key's state, as the check of an archive needs. It
    /// still refuses to encrypt under a retired version.
    #[must_use]
    pub fn allowing_retired(mut self) -> Self {
        self.seen_mut().allows_retired = true;
        self
    }

    /// Refuses a version whose ciphertexts may be lost. Not a stable interface.
    ///
    /// # Errors
    /// As [`Key::encrypt`].
    #[doc(hidden)]
    pub fn check_encryption(&self) -> Result<(), Error> {
        must_be_kept(self.1.as_deref(), self.version())?;
        self.check_knowledge()
    }

    /// Refuses a version whose signatures no longer count. Not a stable interface.
    ///
    /// # Errors
    /// [`Error::Signature`] for a retired version; otherwise as [`Key::check_knowledge`].
    #[doc(hidden)]
    pub fn check_verification(&self) -> Result<(), Error> {
        if self.1.as_ref().is_some_and(|seen| seen.allows_retired) {
            return Ok(());
        }
        if self.is_retired() {
            return Err(self.retired_signature());
        }
        self.check_knowledge()
    }

    /// Refuses a version of which the client cannot tell whether it is retired. Not a stable interface.
    ///
    /// # Errors
    /// If its knowledge is three days old, the cluster withholds the state, or the version is void.
    #[doc(hidden)]
    pub fn check_knowledge(&self) -> Result<(), Error> {
        self.watch().map_or(Ok(()), |watch| watch.check_knowledge(self.public_key()))
    }

    /// Returns the known deletion of this version. Not a stable interface.
    #[doc(hidden)]
    #[must_use]
    pub fn deletion(&self) -> Option<Deletion> {
        let Retired::Deleted(deletion) = self.retired()? else { return None };
        Some(deletion)
    }

    /// Returns whether a recovery holds the key. Not a stable interface.
    #[doc(hidden)]
    #[must_use]
    pub fn is_held(&self) -> bool {
        self.retired() == Some(Retired::Held)
    }

    fn retired(&self) -> Option<Retired> {
        self.watch()?.retired(self.version())
    }

    pub(crate) fn watch(&self) -> Option<&Arc<Watch>> {
        self.1.as_ref()?.watch.as_ref()
    }

    pub(crate) fn unwatched(self) -> Self {
        Self(self.0, None)
    }

    pub(crate) fn with_watch(mut self, watch: Arc<Watch>) -> Self {
        self.seen_mut().watch = Some(watch);
        self
    }

    pub(crate) fn with_state(mut self, state: SetKeyState) -> Self {
        self.seen_mut().state = Some(Arc::new(state));
        self
    }

    fn seen_mut(&mut self) -> &mut SeenState {
        Arc::make_mut(self.1.get_or_insert_default())
    }
}

/// Returns whether encryption or verification under a key asks no node, so that only the client can
/// refuse it.
pub(crate) fn is_local(key: &Key) -> bool {
    matches!(key.public().purpose, Purpose::Decrypt | Purpose::Sign)
}

pub(super) fn must_be_kept(seen: Option<&SeenState>, version: KeyVersion) -> Result<(), Error> {
    seen.and_then(|seen| seen.watch.as_ref()).map_or(Ok(()), |watch| refuse_retired(watch, version))
}

/// Refuses to encrypt under a version that is known to be retired.
pub(crate) fn refuse_retired(watch: &Watch, version: KeyVersion) -> Result<(), Error> {
    match watch.retired(version) {
        // Writers should outlast a recovery, and their ciphertexts open once it is confirmed.
        None | Some(Retired::Held) => Ok(()),
        Some(Retired::Disabled) => Err(refusal::disabled(watch.name.clone(), version)),
        Some(Retired::Deleted(deletion)) => Err(deletion.into()),
    }
}
