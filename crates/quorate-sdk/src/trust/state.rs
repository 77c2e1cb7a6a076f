//! What a client has verified so far. Only the modules of `trust` change it.

use crate::key::{Key, watch::Watch};
use quorate_host::sync;
use quorate_types::{Cluster, KeyName, KeyVersion, authority::Seal, mandate::Warrant};
use std::{
    collections::HashMap,
    sync::{Arc, Mutex, MutexGuard, RwLock, atomic::AtomicBool},
};
use tokio::{runtime::Handle, task::JoinHandle, time::Instant};

/// The newest verified roster chain, seal and keys.
pub(crate) struct Trusted {
    /// The mandates that this identity held when it last asked, each with its signed posting.
    pub(crate) mandates: Mutex<Vec<Warrant>>,
    pub(super) cluster: RwLock<Arc<Cluster>>,
    /// The parts of the newest seal that were needed so far.
    pub(super) seal: Mutex<Seal>,
    pub(super) roster_asked: AtomicBool,
    /// The time at which that question last met an outage. The lock is held while it is asked.
    pub(super) roster_missed_at: tokio::sync::Mutex<Option<Instant>>,
    pub(super) keys: Mutex<HashMap<(KeyName, KeyVersion), Key>>,
    pub(super) watches: Mutex<HashMap<KeyName, Arc<Watch>>>,
    /// The task that renews them. It begins with the first handle.
    pub(super) renewer: Mutex<Option<JoinHandle<()>>>,
    /// The runtime in which the client was opened.
    pub(super) runtime: Option<Handle>,
    /// The end of the last probe that has met an outage, while that lasts.
    pub(super) outage: Mutex<Option<Outage>>,
    /// For each name or alias, the end of the last look-up that has asked for a state.
    pub(crate) looked_up: Mutex<HashMap<KeyName, Instant>>,
    /// Like [`Trusted::lock`], for rosters. It may be taken under that one.
    pub(super) roster_turn: Mutex<()>,
    turn: Mutex<()>,
}

impl Trusted {
    pub(crate) fn new(cluster: Cluster) -> Self {
        Self {
            seal: Mutex::new(cluster.seal()),
            cluster: RwLock::new(Arc::new(cluster)),
            roster_asked: AtomicBool::new(false),
            roster_missed_at: tokio::sync::Mutex::default(),
            keys: Mutex::default(),
            watches: Mutex::default(),
            renewer: Mutex::default(),
            runtime: Handle::try_current().ok(),
            outage: Mutex::default(),
            looked_up: Mutex::default(),
            mandates: Mutex::default(),
            roster_turn: Mutex::default(),
            turn: Mutex::default(),
        }
    }

    pub(crate) fn cluster(&self) -> Arc<Cluster> {
        Arc::clone(&sync::read(&self.cluster))
    }

    pub(crate) fn cached(&self, name: &KeyName, version: KeyVersion) -> Option<Key> {
        sync::lock(&self.keys).get(&(name.clone(), version)).cloned()
    }

    /// Takes the lock under which a received record or order is compared with the known one and
    /// stored, so that an older one never replaces a newer one. No network call happens under it.
    pub(crate) fn lock(&self) -> MutexGuard<'_, ()> {
        sync::lock(&self.turn)
    }
}

/// What the last question of an outage has shown.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Outage {
    pub(super) noted: Instant,
    /// The number of nodes that still answer.
    pub(super) heard: usize,
}
