//! Explains a pin that is ahead of the nodes, as after they were all restored from a backup.
//!
//! The client never goes back by itself: to it a restore looks like thieves with old disks. It
//! follows only a recovery that operators have signed.

use crate::{
    client::{Client, Inner},
    error::Error,
    key::Key,
    network::transport::{Records, Transport},
};
use quorate_rpc::Deadline;
use quorate_types::{EpochName, Format, KeyRecord};

impl Client {
    /// Names the pin of `key` as a possible cause of a failure, with the way out. `known` is the
    /// newest epoch that the nodes know.
    ///
    /// Not a stable interface.
    #[doc(hidden)]
    #[must_use]
    pub fn pin_advice(&self, key: &Key, known: EpochName) -> String {
        let pinned = key.public().epoch.number;
        // A refresh after the restore can take the pinned number again.
        let other = if known.number == pinned { "another " } else { "" };
        format!(
            "epoch {pinned} is pinned here, and the nodes that answer know only {other}epoch {}. \
             If nodes are down, start them. If all were started from old copies, operators run \
             `quorate recovery plan` (docs/recovery.md), and this home follows by itself",
            known.number
        )
    }

    /// Adds that advice to a missing quorum, if the cluster's records are behind the pin.
    pub(crate) async fn explain_pin(
        &self,
        transport: &dyn Transport,
        key: &Key,
        mut error: Error,
    ) -> Error {
        if let Error::NoQuorum { missing, .. } = &mut error
            && let Some(last) = missing.last_mut()
            && let Some(known) = self.0.newest_epoch(transport, key).await
            && known != key.public().epoch
            && known.number <= key.public().epoch.number
        {
            // The error has no field for advice, and its text ends with this reason.
            last.reason = format!("{}; {}", last.reason, self.pin_advice(key, known));
        }
        error
    }
}

impl Inner {
    /// Returns the newest epoch of a key that the cluster proves, whatever is pinned.
    async fn newest_epoch(&self, transport: &dyn Transport, key: &Key) -> Option<EpochName> {
        let deadline = Deadline::after(self.timeout);
        let all = transport.key(key.name().clone(), Some(key.version()), true, deadline).await;
        let cluster = self.cluster();
        let verify = |records: &Records| {
            let bytes = if records.newest.is_empty() { &records.birth } else { &records.newest };
            let epoch = KeyRecord::from_bytes(bytes).ok()?.verify_epoch(&cluster).ok()?;
            key.verified().has(&epoch).then(|| epoch.name())
        };
        all.ok()?.iter().filter_map(verify).max()
    }
}
