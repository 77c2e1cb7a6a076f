//! The rule that a key's version is above the old key's.
//!
//! Both servers write `vault:vN:`. Otherwise programs that rewrap by that number, such as Vault's own
//! seal, would keep their old ciphertexts, and lose them with the old server.

use super::{OldKey, OldKeys};
use crate::{
    base::{Failure, FailureKind, note_doubt, refuse_oaep},
    timing::VERSION_WARNING,
    transit::{KeyRequest, catalog::Source, route::KeyOperation},
};
use quorate_sdk::{Key, KeyName, KeyVersion};
use std::sync::{Arc, atomic::Ordering};

impl OldKeys {
    /// Refuses the requests from which programs learn the newest version, while that is too low.
    /// Decryptions lose nothing, and rotations are the remedy. A listed RSA-OAEP key is not used at all.
    pub(in crate::transit) async fn refuse_overlap(
        &self,
        operation: KeyOperation,
        request: &KeyRequest<'_>,
    ) -> Result<(), Failure> {
        use KeyOperation::{DataKey, Decrypt, Encrypt, Read, Rewrap};
        if !matches!(operation, Read | Encrypt | Decrypt | Rewrap | DataKey { .. }) {
            return Ok(());
        }
        let Some(entry) = request.find(Source::Cache).await? else { return Ok(()) };
        let name = entry.key.name();
        let Some(old_key) = self.get(name) else { return Ok(()) };
        if entry.is_oaep() {
            let reason = format!(
                "--old-key cannot work for {name}: the old ciphertexts of an RSA-OAEP key look like \
                 its own; import the old key and drop the option, or move to a key that wraps"
            );
            // After a 400, callers would give their data up.
            return Err(Failure::new(FailureKind::Unavailable, reason));
        }
        if old_key.is_overlap_allowed || matches!(operation, Decrypt) {
            return Ok(());
        }
        // Otherwise the first requests after a start would pass unchecked.
        old_key.first_look.get_or_init(|| old_key.look(entry.key.name())).await;
        let Some(reason) = old_key.overlap(&entry.key) else { return Ok(()) };
        // The cache may lack a rotation.
        note_doubt(FailureKind::Disabled);
        // After a 400, callers would give their data up.
        Err(Failure::new(FailureKind::Unavailable, reason))
    }
}

impl OldKey {
    /// Notes the version of a ciphertext that the old server has opened.
    pub(super) fn note_version(&self, version: KeyVersion) {
        self.newest.fetch_max(version.get(), Ordering::Relaxed);
    }

    /// Compares the versions again and again, since either key may rotate.
    pub(super) async fn watch(self: Arc<Self>, name: KeyName) {
        self.first_look.get_or_init(|| self.look(&name)).await;
        loop {
            // A mistyped name would count nothing, which looks like the end of the move. So would an
            // RSA-OAEP key: the old server's ciphertexts look like its own, and never go there.
            let found = self.door.backend().key(name.as_str()).await;
            match found.and_then(|key| refuse_oaep(&key).map(|()| self.overlap(&key))) {
                Ok(Some(error)) if !self.is_overlap_allowed => {
                    tracing::warn!(key = %name, error, "old and new versions overlap")
                }
                Ok(_) => {}
                Err(error) => tracing::warn!(key = %name, %error, "cannot use a key of --old-key"),
            }
            tokio::time::sleep(VERSION_WARNING).await;
            self.look(&name).await;
        }
    }

    /// Asks the old server for its newest version.
    async fn look(&self, name: &KeyName) {
        match self.endpoint.newest_version().await {
            Ok(version) => self.note_version(version),
            Err(error) => tracing::warn!(key = %name, error, "{UNKNOWN}"),
        }
    }

    /// Returns the fault of the key's newest version, unless that is above all known old ones.
    fn overlap(&self, key: &Key) -> Option<String> {
        let (name, own, old) =
            (key.name(), key.version().get(), self.newest.load(Ordering::Relaxed));
        (own <= old).then(|| {
            format!(
                "key {name} has version {own}, which is not above version {old} at the old server: \
                 programs that rewrap by version would keep old ciphertexts, and lose them with that \
                 server; repeat `quorate key rotate {name}` until the version is above {old}, or if \
                 they rewrap every value, give --allow-version-overlap {name}"
            )
        })
    }
}

const UNKNOWN: &str = "cannot tell whether the key's version is above the old key's, as programs that \
    rewrap by version need: let --old-token-file read the old key";
