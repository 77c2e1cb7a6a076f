//! The cache behind a client's option `key_cache`.
//!
//! A gateway goes on with a stale key, and reports that it is not ready. A library has no such signal,
//! so it answers only from entries that the nodes have confirmed in time, and else looks the key up as a
//! client without a cache does.

use super::KeyCache;
use crate::{
    client::Client,
    error::Error,
    key::Key,
    timing::{PAUSES_PER_STALENESS, STALENESS},
};
use quorate_host::sync;
use quorate_rpc::Fault;
use quorate_types::{KeyName, KeyVersion};
use std::{
    sync::OnceLock,
    time::{Duration, Instant},
};
use tokio::task::JoinSet;

/// A cache whose answers have a bounded age.
pub(crate) struct BoundedCache {
    keys: KeyCache,
    max_staleness: Duration,
    /// The task that follows the nodes' changes. It begins with the first key, and ends with this value.
    follower: OnceLock<JoinSet<()>>,
}

impl BoundedCache {
    /// `client` must not have this cache, or neither would ever be dropped.
    pub(crate) fn new(client: Client, max_staleness: Duration) -> Result<Self, Error> {
        if !STALENESS.contains(&max_staleness) {
            let text = "the staleness of cached keys must be between a second and an hour";
            return Err(Error::Invalid(text.into()));
        }
        // No caller waits for this cache's own lookups, so they need no patience.
        let keys = KeyCache::new(client, Duration::MAX, None);
        Ok(Self { keys, max_staleness, follower: OnceLock::new() })
    }

    /// Returns a version (default: the newest) with its state if it needs that, unless the cluster has
    /// to be asked.
    pub(crate) fn get(
        &self,
        name: &KeyName,
        version: Option<KeyVersion>,
        needs_state: fn(&Key) -> bool,
    ) -> Option<Key> {
        let (mut cache, now) = (self.keys.cache(), Instant::now());
        let mut confirmed = |name: &KeyName| {
            let cached = cache.get_mut(name.as_str())?;
            cached.last_used = now;
            (cached.is_usable() && cached.freshness.is_confirmed_within(self.max_staleness, now))
                .then(|| (cached.newest.clone(), cached.state.clone()))
        };
        let (newest, state) = match confirmed(name)? {
            // Nodes report a state only under its key's own name.
            (key, _) if key.name() != name => confirmed(key.name())?,
            own => own,
        };
        drop(cache);
        let client = &self.keys.client;
        let key = match version {
            Some(version) => client.0.known_version(newest.name(), version).ok()??,
            None => newest,
        };
        let key = match state {
            _ if client.is_void(&key) => return None,
            _ if !needs_state(&key) => return Some(key),
            Some(Ok(state)) => key.with_state(state),
            Some(Err(miss)) if miss.is_denial() => client.0.with_pinned_state(key),
            _ => return None,
        };
        let key = client.watched(key);
        // Only the nodes' receipts tell whether a deletion has been carried out.
        (key.deletion().is_none() && key.check_knowledge().is_ok()).then_some(key)
    }

    /// Caches the newest version of a key, which a lookup of `name` has just found. `is_denied` says
    /// that the client may not see its state.
    pub(crate) fn put(&self, name: &KeyName, key: &Key, is_denied: bool) {
        for name in [name, key.name()] {
            self.keys.cache_key(name.to_string(), key.clone());
        }
        let rank = self.keys.client.0.watch(key.name()).state().rank();
        if let Some(cached) = self.keys.cache().get_mut(key.name().as_str()) {
            match key.state() {
                _ if is_denied => {
                    let denial = Error::party("the cluster", Fault::denied("no grant"));
                    cached.state = Some(Err(denial.into()));
                    cached.public_rank = rank;
                }
                Some(state) => cached.remember(state.clone()),
                None => {}
            }
        }
        self.follower.get_or_init(|| {
            let (keys, pause) = (self.keys.clone(), self.max_staleness / PAUSES_PER_STALENESS);
            JoinSet::from_iter([async move { keys.refresh_keys(pause).await }])
        });
    }
}

impl Client {
    /// Makes the next use of a key look it up, since this client has changed it.
    pub(crate) fn forget_cached(&self, name: &KeyName) {
        // The pins lack the change, so they must not stand in during an outage either.
        sync::lock(&self.0.trusted.looked_up).remove(name);
        if let Some(cache) = &self.3.cache {
            cache.keys.cache().remove(name.as_str());
        }
    }
}
