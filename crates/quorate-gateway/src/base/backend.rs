//! The doors' view of the cluster: the SDK's cache of keys, and the nodes' health.

mod disk;
mod listing;
mod managed;
mod retired;
mod second_look;

pub(crate) use managed::Created;
pub(crate) use second_look::{note_doubt, note_order};

use super::{Failure, FailureKind, Health, grant, health::WRONG_CLOCK, refuse_oaep};
use crate::timing::{FILE_CHECK, GRANT_WARNING, HEALTH_PAUSE};
use disk::{Disk, NO_JOURNAL};
use quorate_sdk::{
    Candidates, Client, Key, KeyName, KeySummary, KeyVersion, Purpose,
    cache::{KeyCache, Readiness},
    types::SetKeyState,
};
use second_look::{Looks, note_key};
use std::{
    sync::{Arc, Mutex},
    time::Duration,
};
use tokio::sync::watch;

/// The SDK's client with cached keys and health. Clones share everything.
#[derive(Clone)]
pub(crate) struct Backend {
    client: Client,
    cache: Arc<KeyCache>,
    looks: Arc<Looks>,
    disk: Arc<Mutex<Disk>>,
    /// `None` until the first check has ended.
    health: watch::Sender<Option<Arc<Health>>>,
    allows_retired: bool,
}

impl Backend {
    /// `patience` is the time after which an unanswered lookup counts as an outage, until it ends.
    pub(crate) fn new(client: Client, patience: Duration) -> Self {
        let cache = KeyCache::new(
            client.clone(),
            patience,
            Some(|client, key| Box::pin(grant::check_end(client, key))),
        );
        Self {
            client,
            cache: Arc::new(cache),
            looks: Arc::default(),
            disk: Arc::default(),
            health: watch::Sender::default(),
            allows_retired: false,
        }
    }

    pub(crate) fn patience(&self) -> Duration {
        self.cache.patience()
    }

    /// Returns the cache for its figures and signals. A request gets its keys from the methods here,
    /// which note them for a second look.
    pub(crate) fn cache(&self) -> &KeyCache {
        &self.cache
    }

    /// Returns the client without claims. Requests of callers go through [`super::Door::client`].
    pub(crate) fn client(&self) -> &Client {
        &self.client
    }

    /// Returns the newest version of a key as of the last refresh.
    pub(crate) async fn key(&self, name: &str) -> Result<Key, Failure> {
        Ok(self.cache.key(name, |view| note_key(name, view)).await?)
    }

    /// Asks the cluster for the newest version of a key. In an outage that is the newest pinned one.
    pub(crate) async fn fresh_key(&self, name: &str) -> Result<Key, Failure> {
        Ok(self.cache.fresh_key(name).await.inspect(|_| note_key(name, None))?)
    }

    /// Returns one version of a key; 0 means the newest.
    pub(crate) async fn key_version(&self, name: &str, version: u32) -> Result<Key, Failure> {
        let newest = self.key(name).await?;
        match KeyVersion::new(version).filter(|version| *version != newest.version()) {
            // The key's own name saves the lookup of an alias.
            Some(version) => {
                Ok(self.client.version_record(newest.name().as_str(), version).await?)
            }
            None => Ok(newest),
        }
    }

    /// Does [`Client::versions_to_try`] with the cached state.
    pub(crate) async fn versions_to_try(&self, newest: Key) -> Result<Candidates, Failure> {
        if newest.version() == KeyVersion::FIRST {
            return Ok(newest.into());
        }
        let state = self.last_state(&newest).await?;
        Ok(self.client.candidates(newest, &state).await?)
    }

    /// Does [`Client::versions`], but fails if an enabled version is out of reach.
    pub(crate) async fn whole_versions(&self, newest: &Key) -> Result<Vec<Key>, Failure> {
        if newest.version() == KeyVersion::FIRST {
            return Ok(vec![newest.clone()]);
        }
        let state = self.last_state(newest).await?;
        let is_enabled = |version: KeyVersion| !quorate_sdk::is_retired(&state, version);
        Ok(self.client.whole_versions(newest, is_enabled).await?)
    }

    /// Returns the newest version of a key, if it passes [`Backend::check_encryption`].
    pub(crate) async fn encryption_key(&self, name: &str) -> Result<Key, Failure> {
        let key = self.key(name).await?;
        self.check_encryption(&key).await?;
        Ok(key)
    }

    /// Refuses an RSA-OAEP key, and a public key whose ciphertexts may be lost. For other keys the
    /// nodes decide.
    pub(crate) async fn check_encryption(&self, key: &Key) -> Result<(), Failure> {
        refuse_oaep(key)?;
        if key.public().purpose != Purpose::Decrypt {
            return Ok(());
        }
        self.require_enabled(key).await
    }

    /// Returns the key that a ciphertext names, which is the one that decryption would use.
    pub(crate) fn ciphertext_key(&self, bytes: &[u8]) -> Result<(KeyName, KeyVersion), Failure> {
        let (name, version) = self.client.ciphertext_key(bytes)?;
        note_key(name.as_str(), None);
        Ok((name, version))
    }

    /// Asks the cluster which keys are granted to the gateway.
    pub(crate) async fn keys(&self) -> Result<Vec<KeySummary>, Failure> {
        Ok(self.client.list_keys().await?)
    }

    /// Returns a key's state as of the last refresh, or of this gateway's last change.
    pub(crate) async fn state(&self, name: &str) -> Result<SetKeyState, Failure> {
        // The state is stored in the key's entry, which this creates or keeps alive.
        self.key(name).await?;
        Ok(self.cache.state(name).await?)
    }

    /// Asks the cluster for a key's state.
    pub(crate) async fn fresh_state(&self, name: &str) -> Result<SetKeyState, Failure> {
        Ok(self.cache.fresh_state(name).await?)
    }

    /// Returns the nodes' health at the last check. Waits only if there has been none yet.
    pub(crate) async fn health(&self) -> Arc<Health> {
        // The channel cannot close: `self` holds its sender.
        let _ = self.health.subscribe().wait_for(Option::is_some).await;
        self.last_health()
    }

    pub(crate) fn is_ready(&self) -> bool {
        self.obstacle().is_none()
    }

    /// Returns why the gateway is not ready. It is ready if a key in use has a quorum and is not
    /// stale, and no change is withheld; while no key is in use, if most nodes serve. A journal
    /// must be writable, and the clock right.
    pub(crate) fn obstacle(&self) -> Option<&'static str> {
        if self.disk().is_journal_failing {
            return Some(NO_JOURNAL);
        }
        let health = self.last_health();
        match self.cache.readiness(|key| health.quorum(key).is_available()) {
            Readiness::Unused if !health.is_ready() => Some("no quorum"),
            Readiness::NoQuorum => Some("no quorum"),
            // Without a quorum, the few nodes that answer may be the wrong ones.
            _ if health.has_wrong_clock => Some(WRONG_CLOCK),
            Readiness::Stale => Some("stale"),
            Readiness::Unused | Readiness::Ready => None,
        }
    }

    /// Caches a key and its state, which the caller has just fetched. Returns the newest version.
    pub(crate) fn keep(&self, key: Key, state: SetKeyState) -> Key {
        note_key(state.name.as_str(), None);
        self.cache.keep(key, state)
    }

    pub(super) fn last_health(&self) -> Arc<Health> {
        self.health.borrow().clone().unwrap_or_default()
    }

    /// Refreshes health and keys until it is cancelled.
    pub(crate) async fn refresh_every(self, pause: Duration, clock_window: Duration) {
        // Separate loops, so that slow lookups cannot delay the news of an outage.
        let health = async {
            loop {
                self.refresh_health(clock_window).await;
                tokio::time::sleep(pause).await;
            }
        };
        let disk = self.watch_disk(pause.clamp(HEALTH_PAUSE, FILE_CHECK));
        let warnings = async {
            loop {
                tokio::time::sleep(GRANT_WARNING).await;
                self.cache
                    .grant_ends()
                    .iter()
                    .for_each(|(key, end)| grant::warn_if_near(key, *end));
            }
        };
        tokio::join!(health, disk, warnings, self.cache.refresh_keys(pause));
    }

    async fn refresh_health(&self, clock_window: Duration) {
        let health = Arc::new(Health::check(&self.client, clock_window).await);
        let serving = health.serving().count();
        let previous = self.health.send_replace(Some(Arc::clone(&health)));
        match (previous.as_ref().is_some_and(|last| last.has_wrong_clock), health.has_wrong_clock) {
            (false, true) => tracing::warn!(error = WRONG_CLOCK, "not ready: set the clock"),
            (true, false) if serving > 0 => tracing::info!("the clock agrees with the nodes again"),
            _ => {}
        }
        // Log only when the number changes, not at every refresh.
        if previous.is_some_and(|previous| previous.serving().count() == serving) {
            return;
        }
        let nodes = health.nodes.len();
        if serving == nodes {
            tracing::info!(nodes, "all nodes serve");
        } else {
            tracing::warn!(serving, nodes, error = health.error, "some nodes do not serve");
        }
    }
}

/// Refuses a key that was found by an alias, for results that only the same key can read or repeat.
pub(crate) fn refuse_alias(name: &str, key: Key) -> Result<Key, Failure> {
    if key.name().as_str() == name {
        return Ok(key);
    }
    Err(Failure::invalid(format!(
        "{name} is an alias, which can move: use the key's own name, {}",
        key.name()
    )))
}

/// Refuses a batch whose ciphertexts would be more than `room` bytes larger because of the slots of a
/// hybrid key. They could not be sent back in one request. A single item always passes.
pub(crate) fn refuse_bulky_batch(key: &Key, items: usize, room: usize) -> Result<(), Failure> {
    let (name, slots) = (key.name(), key.slots_len());
    match room.checked_div(slots).map(|most| most.max(1)) {
        Some(most) if items > most => {
            let reason = format!(
                "key {name} is hybrid and adds {slots} bytes to each ciphertext, so this batch has \
                 room for {most} items, got {items}"
            );
            Err(Failure::new(FailureKind::TooLarge, reason))
        }
        _ => Ok(()),
    }
}
