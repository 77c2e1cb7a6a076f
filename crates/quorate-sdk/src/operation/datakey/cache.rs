//! An optional cache that reuses data keys within limits. The client itself caches none.

use super::{DATA_KEY_LEN, DataKey};
use crate::{client::Client, error::Error, timing::MAX_DATA_KEY_AGE};
use quorate_crypto::SecretBytes;
use quorate_host::sync;
use quorate_types::EncryptionContext;
use std::{
    collections::{BTreeMap, HashMap},
    hash::Hash,
    sync::{Arc, Mutex},
    time::{Duration, Instant},
};

/// The limits for the reuse of data keys. A cached key is used without the nodes, so for up to
/// `max_age` a revocation does not affect it, and no audit log records its use.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct CacheLimits {
    /// The time for which a key is reused: more than 0 and at most a day.
    pub max_age: Duration,
    /// The number of uses of one key: 1 to 2³².
    pub max_uses: u64,
    /// The number of cached keys for each direction: 1 to 65,536. The oldest is evicted first.
    pub max_entries: usize,
}

impl CacheLimits {
    fn check(&self) -> Result<(), Error> {
        let wrong = |message: &str| Err(Error::Invalid(message.into()));
        if self.max_age.is_zero() || self.max_age > MAX_DATA_KEY_AGE {
            return wrong("the maximum age of a cached data key must be above 0 and at most a day");
        }
        // 2³² is the limit of AES-GCM with random nonces under one key (NIST SP 800-38D, §8.3).
        if !(1..=1 << 32).contains(&self.max_uses) {
            return wrong("a cached data key is used 1 to 2^32 times");
        }
        if !(1..=65_536).contains(&self.max_entries) {
            return wrong("a cache holds 1 to 65536 data keys");
        }
        Ok(())
    }
}

/// Reuses data keys within [`CacheLimits`], for applications that cannot afford a quorum for each
/// use. The keys are wiped on drop.
pub struct DataKeyCache {
    client: Client,
    limits: CacheLimits,
    /// Keys for encryption, by the hash of a version's birth certificate and the context.
    generated: Entries<(quorate_types::Hash, Vec<u8>), Arc<DataKey>>,
    /// Keys for decryption, by ciphertext and context.
    unwrapped: Entries<(Vec<u8>, Vec<u8>), Arc<SecretBytes<DATA_KEY_LEN>>>,
}

impl DataKeyCache {
    /// Creates an empty cache.
    ///
    /// # Errors
    /// [`Error::Invalid`] for limits out of bounds.
    pub fn new(client: Client, limits: CacheLimits) -> Result<Self, Error> {
        limits.check()?;
        Ok(Self { client, limits, generated: Entries::default(), unwrapped: Entries::default() })
    }

    /// Returns a data key for encryption under the newest version of a key: a cached one for the
    /// same version and context, or a new one.
    ///
    /// # Errors
    /// The same as for [`Client::data_key`].
    pub async fn data_key(
        &self,
        key: &str,
        context: &EncryptionContext,
    ) -> Result<Arc<DataKey>, Error> {
        let key = self.client.key_with_state(key, None).await?;
        // No node sees the reuse of a cached key, not even under a key that wraps.
        key.check_encryption()?;
        // A name and a number can return after a recovery, but each version has its own certificate.
        let id = (key.record().certificate.hash(), context.label());
        if let Some(cached) = self.generated.take(&id, &self.limits) {
            return Ok(cached);
        }
        // No lock is held during the request. Concurrent misses each get a key, and one is kept.
        let generated = Arc::new(self.client.data_key(&key, context).await?);
        self.generated.keep(id, Arc::clone(&generated), &self.limits);
        Ok(generated)
    }

    /// Returns a cached data key, or else calls [`Client::unwrap_data_key`].
    ///
    /// # Errors
    /// The same as for [`Client::unwrap_data_key`].
    pub async fn unwrap_data_key(
        &self,
        wrapped: &[u8],
        context: &EncryptionContext,
    ) -> Result<Arc<SecretBytes<DATA_KEY_LEN>>, Error> {
        // The id contains the context, so a cached key never opens under another one.
        let id = (wrapped.to_vec(), context.label());
        if let Some(cached) = self.unwrapped.take(&id, &self.limits) {
            return Ok(cached);
        }
        let key = Arc::new(self.client.unwrap_data_key(wrapped, context).await?);
        self.unwrapped.keep(id, Arc::clone(&key), &self.limits);
        Ok(key)
    }

    /// Does [`Self::unwrap_data_key`] for a data key that must be under `key`, whether or not it is
    /// cached. An alias counts as its key.
    ///
    /// # Errors
    /// The same as for [`Client::requiring_key`] and [`Client::unwrap_data_key`].
    pub async fn unwrap_data_key_requiring(
        &self,
        key: &str,
        wrapped: &[u8],
        context: &EncryptionContext,
    ) -> Result<Arc<SecretBytes<DATA_KEY_LEN>>, Error> {
        self.client.requiring_key(key).await?.split(wrapped)?;
        self.unwrap_data_key(wrapped, context).await
    }

    /// Removes all cached keys.
    pub fn clear(&self) {
        self.generated.clear();
        self.unwrapped.clear();
    }
}

struct Entry<V> {
    value: V,
    since: Instant,
    uses: u64,
    /// Its position in [`Table::order`].
    number: u64,
}

struct Entries<K, V>(Mutex<Table<K, V>>);

struct Table<K, V> {
    entries: HashMap<K, Entry<V>>,
    /// The same entries from the oldest to the newest, so that no miss has to look at all.
    order: BTreeMap<u64, K>,
}

impl<K, V> Default for Entries<K, V> {
    fn default() -> Self {
        Self(Mutex::new(Table { entries: HashMap::new(), order: BTreeMap::new() }))
    }
}

impl<K: Hash + Eq, V> Table<K, V> {
    fn remove(&mut self, id: &K) {
        if let Some(entry) = self.entries.remove(id) {
            self.order.remove(&entry.number);
        }
    }
}

impl<K: Hash + Eq + Clone, V: Clone> Entries<K, V> {
    /// Returns an entry and counts the use. Removes an entry that has reached a limit.
    fn take(&self, id: &K, limits: &CacheLimits) -> Option<V> {
        let mut table = self.lock();
        let entry = table.entries.get_mut(id)?;
        // The age is measured by the monotonic clock, so setting the time back extends nothing.
        if entry.since.elapsed() >= limits.max_age || entry.uses >= limits.max_uses {
            table.remove(id);
            return None;
        }
        entry.uses += 1;
        Some(entry.value.clone())
    }

    /// Adds an entry that has been used once.
    fn keep(&self, id: K, value: V, limits: &CacheLimits) {
        let mut table = self.lock();
        table.remove(&id);
        let Table { entries, order } = &mut *table;
        // No timer runs, so this is where expired keys that are never requested get wiped.
        while let Some(oldest) = order.first_entry()
            && (entries.len() >= limits.max_entries
                || entries[oldest.get()].since.elapsed() >= limits.max_age)
        {
            entries.remove(&oldest.remove());
        }
        let number = order.last_key_value().map_or(0, |(newest, _)| newest + 1);
        order.insert(number, id.clone());
        entries.insert(id, Entry { value, since: Instant::now(), uses: 1, number });
    }

    fn clear(&self) {
        let mut table = self.lock();
        table.entries.clear();
        table.order.clear();
    }

    fn lock(&self) -> std::sync::MutexGuard<'_, Table<K, V>> {
        sync::lock(&self.0)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const LIMITS: CacheLimits =
        CacheLimits { max_age: Duration::from_secs(60), max_uses: 3, max_entries: 2 };

    #[test]
    fn key_is_used_as_often_as_allowed() {
        let cached = Entries::default();
        assert_eq!(cached.take(&1, &LIMITS), None);
        cached.keep(1, "one", &LIMITS);
        assert_eq!([(); 3].map(|()| cached.take(&1, &LIMITS)), [Some("one"), Some("one"), None]);
        assert_eq!(cached.take(&1, &LIMITS), None);
    }

    #[test]
    fn an_old_key_is_not_used() {
        let cached = Entries::default();
        let limits = CacheLimits { max_age: Duration::from_millis(30), ..LIMITS };
        cached.keep(1, "one", &limits);
        std::thread::sleep(Duration::from_millis(40));
        assert_eq!(cached.take(&1, &limits), None);
    }

    #[test]
    fn full_cache_evicts_the_oldest_key() {
        let cached = Entries::default();
        for id in 1..=3 {
            cached.keep(id, id, &LIMITS);
            std::thread::sleep(Duration::from_millis(2));
        }
        assert_eq!([1, 2, 3].map(|id| cached.take(&id, &LIMITS)), [None, Some(2), Some(3)]);
        cached.clear();
        assert_eq!(cached.take(&3, &LIMITS), None);
    }

    #[test]
    fn limits_have_bounds() {
        for wrong in [
            CacheLimits { max_age: Duration::ZERO, ..LIMITS },
            CacheLimits { max_age: Duration::from_secs(86_401), ..LIMITS },
            CacheLimits { max_uses: 0, ..LIMITS },
            CacheLimits { max_uses: (1 << 32) + 1, ..LIMITS },
            CacheLimits { max_entries: 0, ..LIMITS },
            CacheLimits { max_entries: 65_537, ..LIMITS },
        ] {
            assert!(matches!(wrong.check(), Err(Error::Invalid(_))), "{wrong:?}");
        }
        LIMITS.check().unwrap();
    }
}
