//! The doors' view of the cluster.
//!
//! Looking up a key costs a round trip, as much as using it. So the keys in use and the nodes'
//! health are cached, and a key is looked up again when nodes report a change. The cache holds
//! public values only and permits nothing: the nodes decide every request.
//!
//! A silent cluster fails a lookup only after several timeouts. So a lookup outlives its caller,
//! and operations that need no node go on with the key's pin in the meantime.

mod disk;
mod entry;
mod freshness;
mod listing;
mod managed;
mod news;
mod refresh;
mod retired;
mod second_look;

pub(crate) use managed::Created;
pub(crate) use second_look::{note_doubt, note_order};

use super::{Failure, FailureKind, Health, refuse_oaep};
use crate::timing::{FILE_CHECK, HEALTH_PAUSE};
use disk::{Disk, NO_JOURNAL};
use entry::CachedKey;
use freshness::Verdict;
use news::News;
use quorate_host::sync;
use quorate_sdk::{
    Client, Key, KeyName, KeySummary, KeyVersion, Millis, Purpose, types::SetKeyState,
};
use second_look::{Looks, note_key};
use std::{
    collections::HashMap,
    pin::pin,
    sync::{
        Arc, Mutex, MutexGuard,
        atomic::{AtomicUsize, Ordering},
    },
    time::{Duration, Instant},
};
use tokio::{
    sync::{Semaphore, mpsc, watch},
    time::timeout,
};

/// The SDK's client with cached keys and health. Clones share everything.
#[derive(Clone)]
pub(crate) struct Backend {
    client: Client,
    /// By the name or alias that callers use.
    keys: Arc<Mutex<HashMap<String, CachedKey>>>,
    /// The number of keys up to which further ones are cached.
    room: Arc<AtomicUsize>,
    news: Arc<News>,
    looks: Arc<Looks>,
    disk: Arc<Mutex<Disk>>,
    /// `None` until the first check has ended.
    health: watch::Sender<Option<Arc<Health>>>,
    /// The time after which an unanswered lookup counts as an outage, until it ends.
    patience: Duration,
    lookups: Arc<Semaphore>,
    allows_retired: bool,
}

impl Backend {
    pub(crate) fn new(client: Client, patience: Duration) -> Self {
        let lookups = Arc::new(Semaphore::new(MAX_LOOKUPS));
        Self {
            client,
            keys: Arc::default(),
            room: Arc::new(MAX_KEYS.into()),
            news: Arc::default(),
            looks: Arc::default(),
            disk: Arc::default(),
            health: watch::Sender::default(),
            patience,
            lookups,
            allows_retired: false,
        }
    }

    pub(crate) fn patience(&self) -> Duration {
        self.patience
    }

    /// Returns the client without claims. Requests of callers go through [`super::Door::client`].
    pub(crate) fn client(&self) -> &Client {
        &self.client
    }

    /// Returns the newest version of a key as of the last refresh.
    pub(crate) async fn key(&self, name: &str) -> Result<Key, Failure> {
        let cached = self.cache().get_mut(name).map(|cached| {
            cached.last_used = Instant::now();
            note_key(name, cached.is_usable().then(|| cached.view()));
            (cached.newest.clone(), cached.is_usable())
        });
        match cached {
            // A recovery has lost this version, and the key's newest one is now an earlier one.
            Some((key, _)) if self.client.is_void(&key) => drop(self.cache().remove(name)),
            Some((key, true)) => return Ok(key),
            // So a change acts at once, however many keys have changed with this one.
            Some(_) => return self.look_up(name, Self::refresh_key, Self::keep_outdated).await,
            None => {}
        }
        let key = self.look_up(name, Self::fetch_key, |this, name| this.cache_pin(name).map(Ok));
        key.await.inspect(|_| note_key(name, None))
    }

    /// Asks the cluster for the newest version of a key. In an outage that is the newest pinned one.
    pub(crate) async fn fresh_key(&self, name: &str) -> Result<Key, Failure> {
        self.look_up(name, Self::fetch_key, |_, _| None).await.inspect(|_| note_key(name, None))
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
        match self.cached_state(name) {
            Some(state) => state,
            None => self.look_up(name, Self::fetch_state, Self::cache_silence).await,
        }
    }

    /// Asks the cluster for a key's state.
    pub(crate) async fn fresh_state(&self, name: &str) -> Result<SetKeyState, Failure> {
        self.look_up(name, Self::fetch_state, |_, _| None).await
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
    /// must be writable.
    pub(crate) fn obstacle(&self) -> Option<&'static str> {
        if self.disk().is_journal_failing {
            return Some(NO_JOURNAL);
        }
        let health = self.last_health();
        let cache = self.cache();
        let in_use = || cache.values().filter_map(|cached| Some((cached, cached.verdict()?)));
        if in_use().next().is_none() {
            return (!health.is_ready()).then_some("no quorum");
        }
        // One key is enough: taking the gateway out of service would stop the keys that work.
        let mut served =
            in_use().filter(|(c, _)| health.quorum(&c.newest).is_available()).peekable();
        if served.peek().is_none() {
            return Some("no quorum");
        }
        let is_stale = served.all(|(_, verdict)| verdict == Verdict::Stale)
            || in_use().any(|(_, verdict)| verdict == Verdict::Withheld);
        is_stale.then_some("stale")
    }

    /// Returns the cached keys whose grant has an end.
    pub(super) fn grant_ends(&self) -> Vec<(String, Millis)> {
        let end = |cached: &CachedKey| Some((cached.newest.name().to_string(), cached.grant_end?));
        self.cache().values().filter_map(end).collect()
    }

    pub(super) fn last_health(&self) -> Arc<Health> {
        self.health.borrow().clone().unwrap_or_default()
    }

    /// Refreshes health and keys until it is cancelled.
    pub(crate) async fn refresh_every(self, pause: Duration) {
        // Separate loops, so that slow lookups cannot delay the news of an outage.
        let health = async {
            loop {
                self.refresh_health().await;
                tokio::time::sleep(pause).await;
            }
        };
        let disk = self.watch_disk(pause.clamp(HEALTH_PAUSE, FILE_CHECK));
        tokio::join!(health, disk, self.refresh_keys(pause));
    }

    async fn refresh_health(&self) {
        let health = Arc::new(Health::check(&self.client).await);
        let serving = health.serving().count();
        let previous = self.health.send_replace(Some(Arc::clone(&health)));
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

    fn cached_state(&self, name: &str) -> Option<Result<SetKeyState, Failure>> {
        self.cache().get(name)?.state.clone()
    }

    /// Runs `fetch` in a task of its own, so that it fills the cache even if the caller gives up.
    /// Once the patience is over, `stand_in` may answer in its place.
    async fn look_up<T: Send + 'static, F: Future<Output = Result<T, Failure>> + Send + 'static>(
        &self,
        name: &str,
        fetch: fn(Self, String) -> F,
        stand_in: fn(&Self, &str) -> Option<Result<T, Failure>>,
    ) -> Result<T, Failure> {
        let place = Arc::clone(&self.lookups).acquire_owned().await;
        let (sender, mut results) = mpsc::unbounded_channel();
        let (backend, name) = (self.clone(), name.to_owned());
        tokio::spawn(async move {
            let mut lookup = pin!(fetch(backend.clone(), name.clone()));
            let result = match timeout(backend.patience, &mut lookup).await {
                Ok(result) => result,
                Err(_) => {
                    if let Some(result) = stand_in(&backend, &name) {
                        let _ = sender.send(result);
                    }
                    lookup.await
                }
            };
            // The caller takes only the first result, and may have left.
            let _ = sender.send(result);
            drop(place);
        });
        let aborted = || Err(Failure::new(FailureKind::Internal, "a key's lookup was aborted"));
        results.recv().await.unwrap_or_else(aborted)
    }

    async fn fetch_key(self, name: String) -> Result<Key, Failure> {
        // No lock is held during the lookup, so the entry may have changed when it returns.
        let key = self.client.key_record(&name).await?;
        Ok(self.cache_key(name, key))
    }

    /// Caches a key and its state, which the caller has just fetched. Returns the newest version.
    pub(crate) fn keep(&self, key: Key, state: SetKeyState) -> Key {
        note_key(state.name.as_str(), None);
        let key = self.cache_key(state.name.to_string(), key);
        if let Some(cached) = self.cache().get_mut(state.name.as_str()) {
            cached.remember(state);
        }
        key
    }

    fn cache_key(&self, name: String, key: Key) -> Key {
        let mut cache = self.cache();
        if let Some(cached) = cache.get_mut(&name) {
            // A slow lookup must not undo a rotation that a faster one has seen.
            let is_later =
                cached.newest.name() == key.name() && cached.newest.version() > key.version();
            if !is_later || self.client.is_void(&cached.newest) {
                cached.replace(key);
            }
            return cached.newest.clone();
        }
        if cache.len() < self.room.load(Ordering::Relaxed) {
            cache.insert(name, CachedKey::new(key.clone()));
        }
        key
    }

    /// Caches a key's pin, if its public key is of use without the nodes.
    fn cache_pin(&self, name: &str) -> Option<Key> {
        // The lookup reports a damaged pin when it ends.
        let key = self.client.pinned_key(name).ok()??;
        if !matches!(key.public().purpose, Purpose::Decrypt | Purpose::Sign) {
            return None;
        }
        let mut cache = self.cache();
        if cache.len() >= self.room.load(Ordering::Relaxed) {
            return Some(key);
        }
        // Another lookup may have been answered, and the pin must not replace its result.
        Some(cache.entry(name.to_owned()).or_insert_with(|| CachedKey::new(key)).newest.clone())
    }

    async fn fetch_state(self, name: String) -> Result<SetKeyState, Failure> {
        let before = self.cached_state(&name).and_then(Result::ok).map(|state| state.revision);
        let state = self.client.state_for_use(&name).await.map_err(Failure::from);
        let is_unknown = |state: &Result<SetKeyState, Failure>| {
            state.as_ref().is_err_and(|failure| failure.kind == FailureKind::Unavailable)
        };
        if let Some(cached) = self.cache().get_mut(&name) {
            let now = cached.state.as_ref().and_then(|known| known.as_ref().ok());
            match &state {
                // This gateway has changed the key during the lookup.
                Ok(state) if now.map(|known| known.revision) != before => {
                    cached.remember(state.clone());
                }
                // Operators can void a revision, so a lower one may be the truth.
                Ok(_) => cached.state = Some(state.clone()),
                // A failure never replaces a known state: a disabled key stays disabled in an outage.
                Err(_) if cached.state.as_ref().is_none_or(is_unknown) => {
                    cached.state = Some(state.clone());
                }
                Err(_) => {}
            }
        }
        state
    }

    /// Caches an outage as a key's state, unless another lookup has been answered.
    fn cache_silence(&self, name: &str) -> Option<Result<SetKeyState, Failure>> {
        let message = format!("the cluster has not reported the state of key {name}");
        let silence = Err(Failure::new(FailureKind::Unavailable, message));
        Some(match self.cache().get_mut(name) {
            Some(cached) => cached.state.get_or_insert(silence).clone(),
            None => silence,
        })
    }

    fn cache(&self) -> MutexGuard<'_, HashMap<String, CachedKey>> {
        sync::lock(&self.keys)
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

/// Cached keys. Further ones work too, with a lookup for each request.
const MAX_KEYS: usize = 16_384;
/// Lookups at a time for callers, including those who have left. Further callers wait.
const MAX_LOOKUPS: usize = 4096;
