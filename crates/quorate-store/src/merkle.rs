//! The count and Merkle root of the live records, in memory. A commit rehashes only its changes.
//!
//! A physical record's *place* is a hash of its key; its first 12 bits choose one of 4096 buckets.
//! A bucket's digest is a hash over its sorted (place, leaf) pairs, and a binary tree over the
//! buckets gives the root. About 72 bytes of memory for each physical record.

use quorate_crypto::hash::Label;
use sha2::{Digest, Sha256};
use std::collections::BTreeSet;

use crate::layout::sha256;

/// Buckets: 60,000 records give 15 in each, 12 levels above.
const BUCKETS: usize = 4096;

type Hash = [u8; 32];

pub(crate) struct Index {
    buckets: Vec<Vec<(Hash, Hash)>>,
    /// Node `i` has the children `2i` and `2i + 1`; bucket `b` is node `BUCKETS + b`.
    nodes: Vec<Hash>,
    dirty: BTreeSet<usize>,
    count: u64,
}

impl Index {
    pub(crate) fn new() -> Self {
        let buckets = vec![Vec::new(); BUCKETS];
        let nodes = vec![[0; 32]; 2 * BUCKETS];
        // An empty bucket's digest is not zero, so the first root must hash all of them.
        Self { buckets, nodes, dirty: (0..BUCKETS).collect(), count: 0 }
    }

    /// Creates an empty index that takes about `count` records without growing.
    pub(crate) fn with_capacity(count: u64) -> Self {
        let mut index = Self::new();
        let mean = usize::try_from(count).unwrap_or(0) / BUCKETS;
        // Bucket sizes scatter by about the square root of their mean.
        index.buckets.iter_mut().for_each(|bucket| bucket.reserve_exact(mean + mean.isqrt()));
        index
    }

    /// Adds the leaf of a new [`place`]. Call [`Self::sort`] after the last one.
    pub(crate) fn load(&mut self, place: Hash, leaf: Hash) {
        let bucket = &mut self.buckets[bucket_of(&place)];
        make_room(bucket);
        bucket.push((place, leaf));
        self.count += 1;
    }

    /// Ends the loading of a new index.
    pub(crate) fn sort(&mut self) {
        self.buckets.iter_mut().for_each(|bucket| bucket.sort_unstable());
    }

    /// Sets the leaf of a physical key, or removes it.
    pub(crate) fn set(&mut self, key: &[u8], leaf: Option<Hash>) {
        let place = place(key);
        let number = bucket_of(&place);
        let bucket = &mut self.buckets[number];
        // Sorted buckets make the root independent of the order of changes.
        match (bucket.binary_search_by_key(&place, |(p, _)| *p), leaf) {
            (Ok(at), Some(leaf)) => bucket[at].1 = leaf,
            (Ok(at), None) => {
                bucket.remove(at);
                self.count -= 1;
            }
            (Err(at), Some(leaf)) => {
                make_room(bucket);
                bucket.insert(at, (place, leaf));
                self.count += 1;
            }
            (Err(_), None) => return,
        }
        self.dirty.insert(number);
    }

    /// The leaves of all physical records.
    pub(crate) fn leaves(&self) -> impl Iterator<Item = &Hash> {
        self.buckets.iter().flatten().map(|(_, leaf)| leaf)
    }

    /// The number of physical records.
    pub(crate) fn count(&self) -> u64 {
        self.count
    }

    /// The root over all buckets.
    pub(crate) fn root(&mut self) -> Hash {
        let mut level = BTreeSet::new();
        for number in std::mem::take(&mut self.dirty) {
            self.nodes[BUCKETS + number] = digest(&self.buckets[number]);
            level.insert((BUCKETS + number) / 2);
        }
        // Children have higher numbers than their parent, so they are updated first.
        while let Some(node) = level.pop_last() {
            let left = self.nodes[2 * node];
            let right = self.nodes[2 * node + 1];
            self.nodes[node] = sha256(Label::STORE_INNER, &[&left, &right]);
            if node > 1 {
                level.insert(node / 2);
            }
        }
        self.nodes[1]
    }
}

/// Returns the place of a physical key.
pub(crate) fn place(key: &[u8]) -> Hash {
    // Keys share long prefixes. Their hashes spread evenly over the buckets.
    sha256(Label::STORE_PLACE, &[key])
}

fn bucket_of(place: &Hash) -> usize {
    // The first 12 bits select one of 4,096 buckets.
    usize::from(u16::from_be_bytes([place[0], place[1]]) >> 4)
}

/// Grows a full bucket by an eighth. All buckets fill together, so doubling would double the index.
fn make_room(bucket: &mut Vec<(Hash, Hash)>) {
    if bucket.len() == bucket.capacity() {
        bucket.reserve_exact(bucket.len() / 8 + 2);
    }
}

fn digest(bucket: &[(Hash, Hash)]) -> Hash {
    let mut hash = Sha256::new();
    hash.update(Label::STORE_BUCKET.as_bytes());
    hash.update((bucket.len() as u64).to_be_bytes());
    for (place, leaf) in bucket {
        hash.update(place);
        hash.update(leaf);
    }
    hash.finalize().into()
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;
    use std::collections::BTreeMap;

    fn rebuilt(model: &BTreeMap<u8, u8>) -> (u64, Hash) {
        let mut index = Index::new();
        for (key, leaf) in model {
            index.load(place(&[*key]), [*leaf; 32]);
        }
        index.sort();
        (index.count(), index.root())
    }

    proptest! {
            #![proptest_config(ProptestConfig::with_cases(32))]
            #[test]
            fn incremental_root_equals_rebuilt_root(
                changes in prop::collection::vec((any::<u8>(), prop::option::of(any::<u8>())), 0..40)
            ) {
                let mut index = Index::new();
    let mut model = BTreeMap::new();
                for (key, leaf) in changes {
                    index.set(&[key], leaf.map(|l| [l; 32]));
                    match leaf {
                        Some(leaf) => model.insert(key, leaf),
                        None => model.remove(&key),
                    };
                    if key % 3 == 0 {
                        index.root();
                    }
                }
                prop_assert_eq!((index.count(), index.root()), rebuilt(&model));
            }
        }

    #[test]
    fn every_change_changes_the_root() {
        let root = |pairs: &[(u8, u8)]| rebuilt(&pairs.iter().copied().collect()).1;
        let honest = root(&[(1, 1), (2, 2)]);
        for other in [vec![(1, 1)], vec![(1, 2), (2, 1)], vec![(1, 1), (3, 2)], vec![]] {
            assert_ne!(root(&other), honest);
        }
    }
}
