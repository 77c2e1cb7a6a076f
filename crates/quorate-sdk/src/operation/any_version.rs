//! The search for the version behind a signature or a bare ciphertext, neither of which names it.

use crate::{
    client::Client,
    error::Error,
    key::{Key, watch::is_retired},
};
use quorate_types::{KeyVersion, SetKeyState};

/// The versions that may have made a bare ciphertext or MAC. Not a stable interface.
#[doc(hidden)]
#[derive(Debug)]
pub struct Candidates {
    /// In the order of the tries; at least one.
    pub keys: Vec<Key>,
    /// Tried last, so that their absence matters only if no other version matches.
    pub unreachable: Vec<KeyVersion>,
}

impl From<Key> for Candidates {
    fn from(key: Key) -> Self {
        Self { keys: vec![key], unreachable: Vec::new() }
    }
}

impl Candidates {
    /// Returns the number of tries.
    #[must_use]
    pub fn count(&self) -> usize {
        self.keys.len() + self.unreachable.len()
    }

    /// Returns the version for a try below [`Self::count`].
    ///
    /// # Errors
    /// If it is still out of reach.
    pub async fn get(&self, client: &Client, at: usize) -> Result<Key, Error> {
        if let Some(key) = self.keys.get(at) {
            return Ok(key.clone());
        }
        let (name, version) = (self.keys[0].name(), self.unreachable[at - self.keys.len()]);
        Box::pin(client.0.key_version(name, version)).await
    }
}

/// # Find the version behind a signature
impl Client {
    /// Verifies a signature under whichever version of a key has made it, and returns that version.
    /// `check` is one of the verifications of [`Key`].
    ///
    /// ```no_run
    /// # async fn example(client: quorate_sdk::Client, signature: [u8; 64]) -> Result<(), quorate_sdk::Error> {
    /// let signer = client.verify("release", |key| key.verify_signature(b"v1.0", &signature)).await?;
    /// println!("signed by version {}", signer.version());
    /// # Ok(())
    /// # }
    /// ```
    ///
    /// A signature of the version that signs now costs the same as [`Client::key`]. Any other costs
    /// one more look-up. To accept only one version, use [`Client::verification_key`].
    ///
    /// # Errors
    /// [`Error::Signature`] if no version has made the signature, or a retired one has; any other
    /// error of `check`; otherwise as for [`Client::key`].
    pub async fn verify(
        &self,
        name: &str,
        mut check: impl FnMut(&Key) -> Result<(), Error>,
    ) -> Result<Key, Error> {
        // A retired version is tried too, so that the refusal can give the true reason.
        let mut check = |key: &Key| check(&key.clone().allowing_retired());
        let (signer, status) = self.key_with_status(name, None).await?;
        let mismatch = match check(&signer) {
            Ok(()) if status.is_retired => return Err(signer.retired_signature()),
            Ok(()) => return Ok(signer),
            Err(mismatch @ Error::Signature { .. }) => mismatch,
            Err(error) => return Err(error),
        };
        let mut find = |keys: Vec<Key>| keys.into_iter().rfind(|key| check(key).is_ok());
        let found = match find(self.earlier_versions(&signer).await?) {
            Some(key) => key,
            None => find(self.later_versions(&signer).await?).ok_or(mismatch)?,
        };
        self.verification_key(found.name().as_str(), Some(found.version())).await
    }

    /// Returns the versions before `known`, ascending. Pinned ones cost no look-up. Not a stable
    /// interface.
    ///
    /// # Errors
    /// As for [`Client::versions`].
    #[doc(hidden)]
    pub async fn earlier_versions(&self, known: &Key) -> Result<Vec<Key>, Error> {
        let mut versions = self.versions(known).await?;
        versions.retain(|key| key.version() < known.version());
        Ok(versions)
    }

    /// Returns the versions after `known`, ascending and past every cache. In an outage they are the
    /// pinned ones. It is the last step of a search. Not a stable interface.
    ///
    /// # Errors
    /// As for [`Client::versions`], and if any version is out of reach: it may be the wanted one.
    #[doc(hidden)]
    pub async fn later_versions(&self, known: &Key) -> Result<Vec<Key>, Error> {
        let name = known.name();
        let newest = match self.pin_for_outage(name, None) {
            Some(pinned) => pinned,
            None => match self.0.newest_key(name, true).await {
                Err(error) if error.is_outage() || error.is_denied() => {
                    self.pinned_record(name.clone(), None)?.ok_or(error)?
                }
                newest => newest?,
            },
        };
        let mut versions = self.versions(&newest).await?;
        for version in Box::pin(self.unreachable_versions(&versions)).await {
            versions.push(self.0.key_version(name, version).await?);
        }
        versions.retain(|key| key.version() > known.version());
        Ok(versions)
    }

    /// Returns the versions that nodes still serve, from the newest down. If they serve none, it is the
    /// newest alone, so that their refusal gives the reason. Not a stable interface.
    ///
    /// # Errors
    /// As for [`Client::versions`] and [`Client::version_status`].
    #[doc(hidden)]
    pub async fn versions_to_try(&self, newest: Key) -> Result<Candidates, Error> {
        if newest.version() == KeyVersion::FIRST {
            return Ok(newest.into());
        }
        let (state, _) = self.last_state(&newest).await?;
        self.candidates(newest, &state).await
    }

    /// Does [`Client::versions_to_try`] with a known state. Not a stable interface.
    ///
    /// # Errors
    /// As for [`Client::versions`], and if all enabled versions are out of reach.
    #[doc(hidden)]
    pub async fn candidates(&self, newest: Key, state: &SetKeyState) -> Result<Candidates, Error> {
        let (mut keys, mut gaps) = self.versions_and_gaps(&newest).await?;
        keys.retain(|key| !is_retired(state, key.version()));
        gaps.retain(|(version, _)| !is_retired(state, *version));
        if keys.is_empty() {
            return gaps.pop().map_or(Ok(newest.into()), |(_, error)| Err(error));
        }
        keys.reverse();
        let unreachable = gaps.into_iter().rev().map(|(version, _)| version).collect();
        Ok(Candidates { keys, unreachable })
    }
}

impl Key {
    /// Returns the error for a signature of this version once it is retired. Not a stable interface.
    #[doc(hidden)]
    #[must_use]
    pub fn retired_signature(&self) -> Error {
        self.mismatch(&"this version is disabled or scheduled for deletion")
    }
}
