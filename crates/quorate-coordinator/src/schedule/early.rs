//! Starts a scheduled refresh before its time, to repair a lost share.

use super::{NEVER, Scheduler, Schedules, Slot};
use crate::clock::now;
use quorate_host::sync::lock;
use quorate_types::{KeyVersion, share_proof::ShareId};

impl Schedules {
    /// Returns whether the version of a share has a running refresh schedule, or the cluster a rule.
    pub(crate) fn refreshes(&self, share: &ShareId) -> bool {
        let schedules = lock(&self.0);
        let standing = schedules.get(&Slot::from_share(share));
        standing.is_some_and(|standing| now() <= standing.until && standing.next.at != NEVER)
            || lock(self.rule()).every.is_some()
    }

    /// Makes the refresh of a share's version due. The members must have seen the evidence.
    pub(crate) fn bring_forward(&self, share: &ShareId) {
        match lock(&self.0).get_mut(&Slot::from_share(share)) {
            Some(standing) if now() <= standing.until => {
                standing.next.at = standing.next.at.min(now());
                standing.is_repair = true;
            }
            _ => drop(lock(self.rule()).early.insert((share.key.clone(), share.version))),
        }
    }
}

impl Scheduler {
    /// Reports a finished refresh if it was brought forward.
    pub(super) fn note_repair(&self, slot: &Slot, version: KeyVersion) {
        let mut schedules = lock(&self.schedules.0);
        if schedules.get_mut(slot).is_some_and(|s| std::mem::take(&mut s.is_repair)) {
            self.metrics.share_repaired();
            tracing::info!(key = %slot.key, %version, "refreshed early to repair a lost share");
        }
    }
}

impl Slot {
    fn from_share(share: &ShareId) -> Self {
        Self { key: share.key.clone(), version: Some(share.version) }
    }
}
