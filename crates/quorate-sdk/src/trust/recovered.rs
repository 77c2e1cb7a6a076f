//! Decides what a client's pins and keys are worth after a recovery.
//!
//! A recovery keeps the operators, so their earlier orders still verify and are believed. But the new
//! nodes have only the orders and key versions that its seal lists. A pin of anything else must not make
//! them look like liars.

use crate::{
    client::{Client, Inner},
    error::Error,
    key::Key,
    network::transport::Transport,
    trust::belief::{Judged, Verdict},
};
use quorate_recovery::{last_recovery, lost_name};
use quorate_rpc::BoxFuture;
use quorate_types::{KeyName, KeyVersion, VerifiedOrder};

/// The versions that a recovery has lost.
impl Client {
    /// Returns whether the rosters that the client knows show a recovery. Not a stable interface.
    #[doc(hidden)]
    #[must_use]
    pub fn has_recovered(&self) -> bool {
        last_recovery(&self.0.cluster(), u32::MAX) > 0
    }

    /// Returns whether a version was ordered after a recovery, so that a lost one may have had its
    /// name and number. Not a stable interface.
    #[doc(hidden)]
    #[must_use]
    pub fn follows_recovery(&self, key: &Key) -> bool {
        last_recovery(&self.0.cluster(), key.verified().order().order().roster_version) > 0
    }

    /// Returns whether the newest seal reserves a name for a key that a recovery could not save.
    ///
    /// Not a stable interface.
    #[doc(hidden)]
    pub async fn is_lost_name(&self, name: &KeyName) -> Result<bool, Error> {
        let entry = Judged::Entry(lost_name(name));
        Ok(self.has_recovered() && Box::pin(self.0.believes_by_any(entry)).await?)
    }

    /// Returns whether the newest seal that the client knows proves a key version void, as it does
    /// one that a recovery could not save. A program that keeps a [`Key`] must then look it up again.
    #[must_use]
    pub fn is_void(&self, key: &Key) -> bool {
        self.0.is_void_key(key)
    }
}

impl Inner {
    pub(super) fn is_void_key(&self, key: &Key) -> bool {
        self.needs_seal(key) && self.judge(Judged::Birth(key)) == Verdict::Void
    }

    /// Fails unless a key that the caller has kept is still believed. It asks the cluster only for a
    /// missing part of a newer seal.
    pub(crate) fn require_believed<'a>(&'a self, key: &'a Key) -> BoxFuture<'a, Result<(), Error>> {
        Box::pin(async move {
            if self.needs_seal(key) && !self.believes_by_any(Judged::Birth(key)).await? {
                return Err(Error::void_version(key.name(), key.version()));
            }
            Ok(())
        })
    }

    /// Pins a version that this client has just created. A recovery may have freed its name or its
    /// number, so the seal first judges an earlier pin.
    pub async fn pin_created(&self, party: &str, key: Key) -> Result<Key, Error> {
        if self.cluster().sealing_roster().version > 1
            && let Some(pinned) = self.read_pin(key.name(), key.version())?
        {
            Box::pin(self.believes_by_any(Judged::Key(&pinned))).await?;
        }
        // A repeated order may name a version that is no longer the newest.
        self.pin(party, key, false)
    }

    /// Returns whether a key of this cluster was ordered before its newest seal.
    fn needs_seal(&self, key: &Key) -> bool {
        let (cluster, order) = (self.cluster(), key.verified().order().order());
        order.fingerprint == *cluster.fingerprint()
            && order.roster_version < cluster.sealing_roster().version
    }

    /// Fetches the parts of the seal that decide which pinned version is the newest believed one.
    pub(super) async fn judge_newest_pins(
        &self,
        transport: &dyn Transport,
        name: &KeyName,
    ) -> Result<(), Error> {
        if self.cluster().sealing_roster().version == 1 {
            return Ok(());
        }
        for version in self.versions_to_newest_pin(name)?.rev() {
            if let Some(pinned) = self.read_pin(name, version)?
                && self.believes(transport, Judged::Birth(&pinned)).await?
            {
                break;
            }
        }
        Ok(())
    }

    /// Finds out whether a recovery has lost a pinned key that a party does not know. The pin would
    /// otherwise serve encryption in the next outage.
    pub(super) async fn review_missing_key(&self, transport: &dyn Transport, name: &KeyName) {
        let review = async {
            if self.newest_pin(name)?.is_some() {
                self.refresh_roster_from(transport).await?;
                self.judge_newest_pins(transport, name).await?;
            }
            Ok::<(), Error>(())
        };
        if let Err(error) = review.await {
            tracing::debug!(target: "quorate_client::trust::recovered", %error, "cannot judge the pins of a missing key");
        }
    }

    /// Returns whether an order was given before the newest recovery.
    pub(super) fn predates_recovery(&self, order: &VerifiedOrder) -> bool {
        order.order().roster_version < last_recovery(&self.cluster(), u32::MAX)
    }

    /// Returns whether a recovery has ended the force of a pinned order.
    pub(super) fn has_lapsed(&self, order: &VerifiedOrder) -> Result<bool, Error> {
        if !self.predates_recovery(order) {
            return Ok(false);
        }
        match order.key_state() {
            // A saved key gets a higher revision. Until the client sees that, its demands stay.
            Some(state) => Ok(!self.has_saved_pin(&state.name)?),
            None => Ok(self.judge(Judged::Carried(order)) == Verdict::Void),
        }
    }

    /// Returns whether a version from before the recovery is pinned, and not proved void.
    fn has_saved_pin(&self, name: &KeyName) -> Result<bool, Error> {
        for version in self.versions_to_newest_pin(name)? {
            if let Some(key) = self.read_pin(name, version)?
                && self.predates_recovery(key.verified().order())
                && self.judge(Judged::Birth(&key)) != Verdict::Void
            {
                return Ok(true);
            }
        }
        Ok(false)
    }

    fn versions_to_newest_pin(
        &self,
        name: &KeyName,
    ) -> Result<impl DoubleEndedIterator<Item = KeyVersion> + use<>, Error> {
        let newest = self.pins.newest(name)?.map_or(0, KeyVersion::get);
        Ok((1..=newest).filter_map(KeyVersion::new))
    }
}
