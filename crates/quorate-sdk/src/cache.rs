//! A cache of keys and their states, for the gateways and for a client's option `key_cache`.
//!
//! Looking up a key costs a round trip, as much as using it. So the keys in use are cached, and a key
//! is looked up again when nodes report a change (`docs/protocol/news.md`). The cache holds public
//! values only and permits nothing: the nodes decide every request.
//!
//! A silent cluster fails a lookup only after several timeouts. So a lookup outlives its caller,
//! and operations that need no node go on with the key's pin in the meantime.

pub(crate) mod bounded;
mod entry;
mod freshness;
mod news;
mod refresh;

pub use entry::View;
pub use refresh::{Readiness, Unconfirmed};

use crate::{
    client::Client,
    error::{Error, kind::ErrorKind},
    key::Key,
};
use entry::CachedKey;
use news::News;
use quorate_host::sync;
use quorate_types::{Purpose, SetKeyState};
use refresh::GrantCheck;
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
    sync::{Semaphore, mpsc},
    time::timeout,
};

/// The keys in use, which [`KeyCache::refresh_keys`] keeps current. Clones share everything. Not a
/// stable interface.
#[doc(hidden)]
#[derive(Clone)]
pub struct KeyCache {
    client: Client,
    /// By the name or alias that callers use.
    keys: Arc<Mutex<HashMap<String, CachedKey>>>,
    /// The number of keys up to which further ones are cached.
    room: Arc<AtomicUsize>,
    news: Arc<News>,
    /// The time after which an unanswered lookup counts as an outage, until it ends.
    patience: Duration,
    lookups: Arc<Semaphore>,
    /// `None` if the ends of grants are not followed.
    grant_check: Option<GrantCheck>,
}

/// The failure of a lookup, which the cache can keep for further callers. Not a stable interface.
#[doc(hidden)]
#[derive(Clone, Debug)]
pub enum Miss {
    /// The lookup has ended with this error.
    Failed(Arc<Error>),
    /// The lookup has outlasted the patience. The text is for the caller.
    Silence(String),
}

impl From<Error> for Miss {
    fn from(error: Error) -> Self {
        Self::Failed(Arc::new(error))
    }
}

impl Miss {
    fn is_outage(&self) -> bool {
        use ErrorKind::{Clock, NoQuorum, Timeout, Unavailable};
        let Self::Failed(error) = self else { return true };
        matches!(error.kind(), NoQuorum | Unavailable | Timeout | Clock)
    }

    fn is_denial(&self) -> bool {
        matches!(self, Self::Failed(error) if error.kind() == ErrorKind::Denied)
    }
}

impl KeyCache {
    /// The number of cached keys. Further ones work too, with a lookup for each use.
    pub const MAX_KEYS: usize = 16_384;

    /// Creates an empty cache.
    #[must_use]
    pub fn new(client: Client, patience: Duration, grant_check: Option<GrantCheck>) -> Self {
        Self {
            client,
            keys: Arc::default(),
            room: Arc::new(Self::MAX_KEYS.into()),
            news: Arc::default(),
            patience,
            lookups: Arc::new(Semaphore::new(MAX_LOOKUPS)),
            grant_check,
        }
    }

    /// Returns the time after which pins stand in for a lookup.
    #[must_use]
    pub fn patience(&self) -> Duration {
        self.patience
    }

    /// Returns the newest version of a key as of the last refresh. `note` is called for a key that
    /// exists, with the entry's view if the answer rests on the cache. It must not use the cache.
    pub async fn key(&self, name: &str, note: impl Fn(Option<View>)) -> Result<Key, Miss> {
        let cached = self.cache().get_mut(name).map(|cached| {
            cached.last_used = Instant::now();
            note(cached.is_usable().then(|| cached.view()));
            (cached.newest.clone(), cached.is_usable())
        });
        match cached {
            // A recovery has lost this version, and the key's newest one is now an earlier one.
            Some((key, _)) if self.client.is_void(&key) => drop(self.cache().remove(name)),
            Some((key, true)) => return Ok(key),
            // So a change acts at once, however many keys have changed with this one.
            Some(_) => return self.refresh(name).await,
            None => {}
        }
        let key = self.look_up(name, Self::fetch_key, |this, name| this.cache_pin(name).map(Ok));
        key.await.inspect(|_| note(None))
    }

    /// Asks the cluster for the newest version of a key. In an outage that is the newest pinned one.
    pub async fn fresh_key(&self, name: &str) -> Result<Key, Miss> {
        self.look_up(name, Self::fetch_key, |_, _| None).await
    }

    /// Looks a cached key up again, with its state if that is in use.
    pub async fn refresh(&self, name: &str) -> Result<Key, Miss> {
        self.look_up(name, Self::refresh_key, Self::keep_outdated).await
    }

    /// Returns a key's state as of the last refresh, or of this client's last change. It is stored in
    /// the key's entry, which [`KeyCache::key`] must have created.
    pub async fn state(&self, name: &str) -> Result<SetKeyState, Miss> {
        match self.cached_state(name) {
            Some(state) => state,
            None => self.look_up(name, Self::fetch_state, Self::cache_silence).await,
        }
    }

    /// Asks the cluster for a key's state.
    pub async fn fresh_state(&self, name: &str) -> Result<SetKeyState, Miss> {
        self.look_up(name, Self::fetch_state, |_, _| None).await
    }

    /// Returns the cached version of a key, current or not.
    #[must_use]
    pub fn peek(&self, name: &str) -> Option<Key> {
        self.cache().get(name).map(|cached| cached.newest.clone())
    }

    /// Returns whether the cache has a version or a state of a key that a view lacks.
    #[must_use]
    pub fn has_changed(&self, name: &str, seen: &View) -> bool {
        self.cache().get(name).is_some_and(|cached| cached.has_changed_from(seen))
    }

    fn cached_state(&self, name: &str) -> Option<Result<SetKeyState, Miss>> {
        self.cache().get(name)?.state.clone()
    }

    /// Runs `fetch` in a task of its own, so that it fills the cache even if the caller gives up.
    /// Once the patience is over, `stand_in` may answer in its place.
    async fn look_up<T: Send + 'static, F: Future<Output = Result<T, Miss>> + Send + 'static>(
        &self,
        name: &str,
        fetch: fn(Self, String) -> F,
        stand_in: fn(&Self, &str) -> Option<Result<T, Miss>>,
    ) -> Result<T, Miss> {
        let place = Arc::clone(&self.lookups).acquire_owned().await;
        let (sender, mut results) = mpsc::unbounded_channel();
        let (keys, name) = (self.clone(), name.to_owned());
        tokio::spawn(async move {
            let mut lookup = pin!(fetch(keys.clone(), name.clone()));
            let result = match timeout(keys.patience, &mut lookup).await {
                Ok(result) => result,
                Err(_) => {
                    if let Some(result) = stand_in(&keys, &name) {
                        let _ = sender.send(result);
                    }
                    lookup.await
                }
            };
            // The caller takes only the first result, and may have left.
            let _ = sender.send(result);
            drop(place);
        });
        let aborted = || Err(Error::internal("a key's lookup was aborted").into());
        results.recv().await.unwrap_or_else(aborted)
    }

    async fn fetch_key(self, name: String) -> Result<Key, Miss> {
        // No lock is held during the lookup, so the entry may have changed when it returns.
        let key = self.client.key_record(&name).await?;
        Ok(self.cache_key(name, key))
    }

    /// Caches a key and its state, which the caller has just fetched. Returns the newest version.
    #[must_use]
    pub fn keep(&self, key: Key, state: SetKeyState) -> Key {
        let key = self.cache_key(state.name.to_string(), key);
        self.note_state(state);
        key
    }

    /// Gives a cached key a state that this client has just ordered or fetched.
    pub fn note_state(&self, state: SetKeyState) {
        self.client.0.watch(&state.name).recall(&state);
        if let Some(cached) = self.cache().get_mut(state.name.as_str()) {
            cached.remember(state);
        }
    }

    /// Gives a cached key a version that this client has just created.
    pub fn note_version(&self, key: &Key) {
        if let Some(cached) = self.cache().get_mut(key.name().as_str())
            && cached.newest.version() < key.version()
        {
            cached.replace(key.clone().unwatched());
        }
    }

    fn cache_key(&self, name: String, key: Key) -> Key {
        let (mut cache, key) = (self.cache(), key.unwatched());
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
        let key = self.client.pinned_key(name).ok()??.unwatched();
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

    async fn fetch_state(self, name: String) -> Result<SetKeyState, Miss> {
        let before = self.cached_state(&name).and_then(Result::ok).map(|state| state.revision);
        let (state, key) = (self.client.state_for_use(&name).await, self.peek(&name));
        if let (Err(error), Some(key)) = (&state, &key)
            && self.client.0.follow_up(key, error).await
        {
            let rank = self.client.0.watch(key.name()).state().rank();
            if let Some(cached) = self.cache().get_mut(&name) {
                cached.public_rank = rank;
            }
        }
        let state = state.map_err(Miss::from);
        let is_unknown =
            |state: &Result<SetKeyState, Miss>| state.as_ref().is_err_and(Miss::is_outage);
        if let Some(cached) = self.cache().get_mut(&name) {
            let now = cached.state.as_ref().and_then(|known| known.as_ref().ok());
            match &state {
                // This client has changed the key during the lookup.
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
    fn cache_silence(&self, name: &str) -> Option<Result<SetKeyState, Miss>> {
        let message = format!("the cluster has not reported the state of key {name}");
        let silence = Err(Miss::Silence(message));
        Some(match self.cache().get_mut(name) {
            Some(cached) => cached.state.get_or_insert(silence).clone(),
            None => silence,
        })
    }

    fn cache(&self) -> MutexGuard<'_, HashMap<String, CachedKey>> {
        sync::lock(&self.keys)
    }
}

/// Lookups at a time for callers, including those who have left. Further callers wait.
const MAX_LOOKUPS: usize = 4096;
