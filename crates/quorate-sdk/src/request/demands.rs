//! What a client remembers of the demands of keys, so that a request needs no look-up.

use crate::timing::CANARY_LIFETIME;
use quorate_host::sync;
use quorate_types::{Canaries, Demands, KeyName};
use std::{
    collections::HashMap,
    sync::{Arc, Mutex, MutexGuard},
    time::Instant,
};

/// The demands in the pinned states of keys, cached so that a request reads no file.
#[derive(Default)]
pub(crate) struct KnownDemands(Mutex<HashMap<KeyName, Demands>>);

impl KnownDemands {
    /// Drops a key's demands after a newer state was pinned.
    pub(crate) fn forget(&self, name: &KeyName) {
        self.lock().remove(name);
    }

    pub(super) fn lock(&self) -> MutexGuard<'_, HashMap<KeyName, Demands>> {
        sync::lock(&self.0)
    }
}

/// The recent look-ups of demands and canaries.
#[derive(Default)]
pub(crate) struct CanaryDemands {
    keys: Mutex<HashMap<KeyName, (Instant, Demand)>>,
    /// Held during a look-up, so that concurrent requests share it.
    pub(super) canaries: tokio::sync::Mutex<Option<(Instant, Arc<Canaries>)>>,
}

#[derive(Clone, Copy)]
pub(super) enum Demand {
    /// No pin shows a demand, and the cluster was not asked.
    Unasked,
    /// The key's verified state demands canaries (`true`), or does not.
    Stated(bool),
}

impl CanaryDemands {
    /// Returns whether a key demands canaries, if a recent look-up settles that.
    pub(super) fn recent(&self, name: &KeyName, is_hinted: bool) -> Option<bool> {
        match self.keys().get(name).filter(|(at, _)| at.elapsed() < CANARY_LIFETIME)?.1 {
            // A verified state outweighs hints, or one liar could force a look-up on every call.
            Demand::Stated(demands) => Some(demands),
            Demand::Unasked => (!is_hinted).then_some(false),
        }
    }

    pub(super) fn keys(&self) -> MutexGuard<'_, HashMap<KeyName, (Instant, Demand)>> {
        sync::lock(&self.keys)
    }
}
