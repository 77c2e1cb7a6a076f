//! Which version of a key signs, and which versions verifiers should still accept.

use crate::{
    client::Client,
    error::Error,
    key::{Key, watch::is_retired},
    request::change::{Change, Retries, version_change},
};
use quorate_types::{Demands, KeyVersion, SetKeyState};

/// What operators have ordered about one version of a key.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct VersionStatus {
    /// Whether the version is disabled or [void](Client::is_void), or its key awaits deletion or is deleted.
    pub is_retired: bool,
    /// Whether the cluster has answered. Otherwise the status is the last one that the client saw.
    pub is_fresh: bool,
}

/// # Find the versions that sign and verify
impl Client {
    /// Returns the version of a key that signs now. That is the newest, unless the key's versions
    /// are [published ahead](Demands::publish_ahead). For other purposes it is the newest.
    ///
    /// # Errors
    /// The same as for [`Client::key`].
    pub async fn signing_key(&self, name: &str) -> Result<Key, Error> {
        self.signer_among(self.key(name).await?).await
    }

    /// Is to [`Client::signing_key`] what [`Client::key_record`] is to [`Client::key`]. Not a stable
    /// interface.
    ///
    /// # Errors
    /// The same as for [`Client::key`].
    #[doc(hidden)]
    pub async fn signing_record(&self, name: &str) -> Result<Key, Error> {
        let newest = self.key_record(name).await?;
        if newest.version() == KeyVersion::FIRST || newest.verifying_key().is_err() {
            return Ok(newest);
        }
        let (state, _) = self.last_state(&newest).await?;
        self.signing_version(newest, state.demands()).await
    }

    /// Returns the versions whose signatures verifiers should accept, ascending: all that are not
    /// retired, also one that does not sign yet. It never answers from pins alone.
    ///
    /// ```no_run
    /// # async fn example(client: quorate_sdk::Client) -> Result<(), quorate_sdk::Error> {
    /// for key in client.published_keys("release").await? {
    ///     println!("version {}: {}", key.version(), key.verifying_key()?.to_jwk());
    /// }
    /// # Ok(())
    /// # }
    /// ```
    ///
    /// # Errors
    /// [`Error::WrongPurpose`] for a key that does not sign, [`Error::Party`] if one of these versions
    /// is out of reach, otherwise as for [`Client::key_state`].
    pub async fn published_keys(&self, name: &str) -> Result<Vec<Key>, Error> {
        // The first look-up resolves an alias. A coordinator's cache could hide a new version.
        let known = self.key_record(name).await?;
        known.verifying_key()?;
        let newest = self.0.newest_key(known.name(), true).await?;
        let state = self.0.key_state(newest.name()).await?.state;
        let is_live = |version: KeyVersion| !is_retired(&state, version);
        let mut versions = self.whole_versions(&newest, is_live).await?;
        versions.retain(|key| is_live(key.version()));
        Ok(versions.into_iter().map(|key| self.watched(key)).collect())
    }

    /// Asks the cluster whether a version is retired. It needs no grant.
    ///
    /// # Errors
    /// [`Error::Verification`] if a party sends an older state than the pinned one; [`Error::Party`] if
    /// the cluster withholds the state, or has not confirmed it for three days.
    pub async fn version_status(&self, key: &Key) -> Result<VersionStatus, Error> {
        let (_, is_fresh) = self.last_state(key).await?;
        self.status_of(&self.watched(self.0.with_pinned_state(key.clone())), is_fresh).await
    }

    async fn status_of(&self, key: &Key, is_fresh: bool) -> Result<VersionStatus, Error> {
        // The state belongs to the name, which may be another key's after a recovery.
        let is_fresh =
            is_fresh && (self.0.require_believed(key).await.is_ok() || self.is_void(key));
        let is_retired = key.is_retired() || self.is_void(key);
        if !is_retired {
            key.check_knowledge()?;
        }
        Ok(VersionStatus { is_retired, is_fresh })
    }

    /// Returns the last state of a key that the client saw, or else the initial one. It asks nobody.
    ///
    /// # Errors
    /// If the pin is unreadable or does not verify.
    pub fn pinned_key_state(&self, key: &Key) -> Result<SetKeyState, Error> {
        let pinned = self.0.pinned_state(key.name())?.and_then(|order| order.key_state().cloned());
        Ok(pinned.unwrap_or_else(|| SetKeyState::initial(key.name().clone())))
    }

    /// Returns a version (default: the one that signs) for verification, unless it is retired. If
    /// the cluster does not answer, the last state that the client saw decides for three days.
    ///
    /// It costs the same as [`Client::key`]: one round trip, or none with a cache of keys.
    ///
    /// # Errors
    /// [`Error::Signature`] for a retired version, otherwise as for [`Client::key`].
    pub async fn verification_key(
        &self,
        name: &str,
        version: Option<KeyVersion>,
    ) -> Result<Key, Error> {
        let (key, status) = self.key_with_status(name, version).await?;
        if status.is_retired {
            return Err(key.retired_signature());
        }
        Ok(key)
    }

    /// Returns a version (default: the one that signs) with its status, after one round trip. Not a
    /// stable interface.
    ///
    /// # Errors
    /// As for [`Client::key`] and [`Client::version_status`].
    #[doc(hidden)]
    pub async fn key_with_status(
        &self,
        name: &str,
        version: Option<KeyVersion>,
    ) -> Result<(Key, VersionStatus), Error> {
        let found = self.find_key(name, version, |_| true).await?;
        let is_fresh = match found.failure {
            None => true,
            Some(Error::Party { .. }) => false,
            // A lie about the state is no outage, so the pin must not hide it.
            Some(error) => return Err(error),
        };
        let key = match version {
            Some(_) => found.key,
            None => self.signer_among(found.key).await?,
        };
        let status = self.status_of(&key, is_fresh).await?;
        Ok((key, status))
    }

    /// Runs `sign` with `key`, and again with each version that a rotation puts in its place, for a
    /// caller who has named no version. Afterwards `key` is the version that has signed.
    ///
    /// Not a stable interface.
    #[doc(hidden)]
    pub async fn following_rotations<T, F: Future<Output = Result<T, Error>>>(
        &self,
        key: &mut Key,
        sign: impl Fn(Key) -> F,
    ) -> Result<T, Error> {
        self.prefer_signer(key).await?;
        let mut retries = Retries::within(self.0.timeout);
        loop {
            let error = match sign(key.clone()).await {
                Ok(signed) => return Ok(signed),
                Err(error) => error,
            };
            let Some(change) = version_change(&error) else { return Err(error) };
            // The refusal alone proves nothing, and stands if the cluster shows no other version.
            match Box::pin(self.fresh_signer(key)).await {
                Ok(signer) if signer.version() != key.version() && retries.may_follow() => {
                    *key = self.tracked_like(signer, key);
                }
                Ok(_) if retries.wait_for(change).await => {}
                Err(fault) if change == Change::UnderWay => return Err(fault),
                _ => return Err(error),
            }
        }
    }

    /// Replaces a version that waits for its successor, going by pins, so that nodes need not refuse.
    async fn prefer_signer(&self, key: &mut Key) -> Result<(), Error> {
        let demands = self.0.pinned_demands(key.name())?;
        if demands.holds_back(key.version())
            && self.0.newest_pin(key.name())? == Some(key.version())
        {
            let signer = Box::pin(self.signing_version(key.clone(), demands)).await?;
            *key = self.tracked_like(signer, key);
        }
        Ok(())
    }

    /// Returns the version that signs, past a coordinator's cache.
    async fn fresh_signer(&self, key: &Key) -> Result<Key, Error> {
        let newest = self.0.newest_key(key.name(), true).await?;
        let (state, _) = self.last_state(&newest).await?;
        self.signing_version(newest, state.demands()).await
    }

    /// Returns the version that signs, by the state that the look-up of the newest has seen.
    async fn signer_among(&self, newest: Key) -> Result<Key, Error> {
        let Some(state) = newest.state().filter(|_| newest.verifying_key().is_ok()) else {
            return Ok(newest);
        };
        let signer = self.signing_version(newest.clone(), state.demands()).await?;
        Ok(self.tracked_like(signer, &newest))
    }

    async fn signing_version(&self, newest: Key, demands: Demands) -> Result<Key, Error> {
        if !demands.holds_back(newest.version()) {
            return Ok(newest);
        }
        self.predecessor(newest).await
    }

    /// Returns the version before `newest`, or itself if there is none. Not a stable interface.
    ///
    /// # Errors
    /// As for [`Client::key`], and if that version is out of reach.
    #[doc(hidden)]
    pub async fn predecessor(&self, newest: Key) -> Result<Key, Error> {
        for version in (1..newest.version().get()).rev().filter_map(KeyVersion::new) {
            match self.0.key_version(newest.name(), version).await {
                // This version's ceremony never finished, and the next version replaced it.
                Err(Error::UnknownKey { .. }) => {}
                other => return other,
            }
        }
        Ok(newest)
    }

    /// Returns a key's state, and whether it comes from the cluster instead of its pin.
    pub(super) async fn last_state(&self, key: &Key) -> Result<(SetKeyState, bool), Error> {
        let name = key.name();
        let shown = tokio::time::timeout(self.0.timeout, self.state_for_use(name.as_str())).await;
        let is_fresh = match shown {
            Ok(Ok(state)) => return Ok((state, true)),
            Ok(Err(error @ Error::Party { .. })) => self.0.follow_up(key, &error).await,
            Ok(Err(error)) => return Err(error),
            Err(_) => false,
        };
        Ok((self.last_known_state(key)?, is_fresh))
    }
}
