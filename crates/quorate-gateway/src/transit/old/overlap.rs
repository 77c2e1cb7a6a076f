//! The warning that a key's version is not above the old key's.
//!
//! Both servers write `vault:vN:`. Programs that rewrap by that number, such as Vault's own seal,
//! would keep their old ciphertexts, and lose them with the old server.

use super::OldKey;
use crate::{base::refuse_oaep, timing::VERSION_WARNING};
use quorate_sdk::{Key, KeyName, KeyVersion};
use std::sync::{Arc, atomic::Ordering};

impl OldKey {
    /// Notes the version of a ciphertext that the old server has opened.
    pub(super) fn note_version(&self, version: KeyVersion) {
        self.newest.fetch_max(version.get(), Ordering::Relaxed);
    }

    /// Returns the warning for the newest version of the key, unless that is above all known old ones.
    pub(in crate::transit) fn overlap(&self, key: &Key) -> Option<String> {
        let (name, own, old) =
            (key.name(), key.version().get(), self.newest.load(Ordering::Relaxed));
        (own <= old).then(|| {
            format!(
                "key {name} has version {own}, which is not above version {old} at the old server: \
                 programs that rewrap by version will keep old ciphertexts, and lose them with that \
                 server; repeat `quorate key rotate {name}` until the version is above {old}"
            )
        })
    }

    /// Compares the versions again and again, since either key may rotate.
    pub(super) async fn watch(self: Arc<Self>, name: KeyName) {
        loop {
            match self.endpoint.newest_version().await {
                Ok(version) => self.note_version(version),
                Err(error) => tracing::warn!(key = %name, error, "{UNKNOWN}"),
            }
            // A mistyped name would count nothing, which looks like the end of the move. So would an
            // RSA-OAEP key: the old server's ciphertexts look like its own, and never go there.
            let found = self.door.backend().key(name.as_str()).await;
            match found.and_then(|key| refuse_oaep(&key).map(|()| self.overlap(&key))) {
                Ok(None) => {}
                Ok(Some(error)) => {
                    tracing::warn!(key = %name, error, "old and new versions overlap")
                }
                Err(error) => tracing::warn!(key = %name, %error, "cannot use a key of --old-key"),
            }
            tokio::time::sleep(VERSION_WARNING).await;
        }
    }
}

const UNKNOWN: &str = "cannot tell whether the key's version is above the old key's, as programs that \
    rewrap by version need: let --old-token-file read the old key";
