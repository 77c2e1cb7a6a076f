//! The physical keys of the records that are sealed under one epoch.

/// A small set of keys in one allocation, each after its length. A node keeps a set for each of its
/// shares in memory, and a `BTreeSet` would take five times the space.
#[derive(Default)]
pub(crate) struct Heads(Box<[u8]>);

impl Heads {
    /// Adds a key that is not in the set.
    pub(crate) fn insert(&mut self, key: &[u8]) {
        self.0 = [&self.0, &(key.len() as u32).to_be_bytes()[..], key].concat().into();
    }

    pub(crate) fn remove(&mut self, key: &[u8]) {
        let mut bytes: Vec<u8> = Vec::with_capacity(self.0.len());
        for kept in self.iter().filter(|kept| *kept != key) {
            bytes.extend_from_slice(&(kept.len() as u32).to_be_bytes());
            bytes.extend_from_slice(kept);
        }
        self.0 = bytes.into();
    }

    pub(crate) fn iter(&self) -> impl Iterator<Item = &[u8]> {
        let mut rest = &self.0[..];
        std::iter::from_fn(move || {
            // Each key follows its length, which has four bytes.
            let (length, tail) = rest.split_first_chunk()?;
            let (key, tail) = tail.split_at(u32::from_be_bytes(*length) as usize);
            rest = tail;
            Some(key)
        })
    }
}
