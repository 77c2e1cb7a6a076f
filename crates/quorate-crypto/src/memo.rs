//! A memory of verified public data. A ceremony shows each node the same certificates, signatures
//! and keys at each of its steps.
//!
//! Only successful results are kept, each under a key that covers all its inputs, so that a hit
//! equals the result of a new verification. Nothing secret may be stored here.

use sha2::{Digest, Sha256};
use std::{
    collections::HashMap,
    hash::Hash,
    sync::{Mutex, MutexGuard, OnceLock, PoisonError},
};

/// The results of one deterministic check of public data, for the inputs that passed it recently.
pub struct Verdicts<V>(Memo<[u8; 32], V>);

impl<V: Clone> Verdicts<V> {
    /// Creates a memory of up to twice `room` results.
    #[must_use]
    pub const fn new(room: usize) -> Self {
        Self(Memo::new(room))
    }

    /// Runs `check`, unless it has passed for the same `inputs`. They must cover all that it reads.
    ///
    /// # Errors
    /// Those of `check`, which are never remembered.
    pub fn check<E>(&self, inputs: &[&[u8]], check: impl FnOnce() -> Result<V, E>) -> Result<V, E> {
        let digest = digest(inputs);
        if let Some(value) = self.0.get(&digest) {
            return Ok(value);
        }
        check().inspect(|value| self.0.put(digest, value.clone()))
    }
}

fn digest(inputs: &[&[u8]]) -> [u8; 32] {
    let mut hash = Sha256::new();
    for input in inputs {
        // With the lengths, no two lists have the same hash input.
        hash.update(input.len().to_le_bytes());
        hash.update(input);
    }
    hash.finalize().into()
}

/// A cache of up to twice `room` entries. An entry is dropped if it is not used while `room` others
/// are.
pub(crate) struct Memo<K, V> {
    room: usize,
    generations: OnceLock<Mutex<[HashMap<K, V>; 2]>>,
}

impl<K: Hash + Eq + Copy, V: Clone> Memo<K, V> {
    pub(crate) const fn new(room: usize) -> Self {
        Self { room, generations: OnceLock::new() }
    }

    pub(crate) fn get(&self, key: &K) -> Option<V> {
        let mut generations = self.lock();
        if let Some(value) = generations[0].get(key) {
            return Some(value.clone());
        }
        // Move an entry in use to the newer generation, so that it survives the next change.
        let value = generations[1].remove(key)?;
        self.insert(&mut generations, *key, value.clone());
        Some(value)
    }

    pub(crate) fn put(&self, key: K, value: V) {
        self.insert(&mut self.lock(), key, value);
    }

    fn insert(&self, generations: &mut [HashMap<K, V>; 2], key: K, value: V) {
        // Drop the older generation, which was not asked for since the last change.
        if generations[0].len() >= self.room {
            generations.swap(0, 1);
            generations[0].clear();
        }
        generations[0].insert(key, value);
    }

    fn lock(&self) -> MutexGuard<'_, [HashMap<K, V>; 2]> {
        let generations = self.generations.get_or_init(Mutex::default);
        // A panic can leave an entry missing, but never a wrong one.
        generations.lock().unwrap_or_else(PoisonError::into_inner)
    }

    #[cfg(test)]
    fn len(&self) -> usize {
        self.lock().iter().map(HashMap::len).sum()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn verdicts_remember_only_exact_inputs_that_passed() {
        let verdicts = Verdicts::new(4);
        assert_eq!(verdicts.check(&[b"a", b"b"], || Err(1)), Err(1));
        assert_eq!(verdicts.check(&[b"a", b"b"], || Ok::<_, u8>(2)), Ok(2));
        assert_eq!(verdicts.check(&[b"a", b"b"], || Err(3)), Ok(2));
        assert_eq!(verdicts.check(&[b"ab", b""], || Err(4)), Err(4));
    }

    #[test]
    fn memo_is_bounded_and_keeps_used_entries() {
        let memo = Memo::new(10);
        memo.put(0, "kept");
        for i in 1..1000 {
            memo.put(i, "passes");
            assert_eq!(memo.get(&0), Some("kept"), "after {i}");
            assert!(memo.len() <= 20);
        }
        assert_eq!(memo.get(&1), None);
        assert_eq!(memo.get(&999), Some("passes"));
    }
}
