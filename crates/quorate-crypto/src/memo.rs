//! A memory of verified public data. A ceremony shows each node the same certificates, signatures
//! and keys at each of its steps.
//!
//! Only successful results are kept, each under a key that covers all its inputs, so that a hit
//! equals the result of a new verification. Nothing secret may be stored here.

use std::{
    collections::HashMap,
    hash::Hash,
    sync::{Mutex, MutexGuard, OnceLock, PoisonError},
};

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
