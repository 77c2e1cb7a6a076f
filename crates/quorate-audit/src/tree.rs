//! The Merkle tree of RFC 6962, section 2.1.

use sha2::{Digest, Sha256};
use std::ops::Range;

/// The hash of a leaf or of a subtree.
pub type TreeHash = [u8; 32];

/// A tree's size, and the root that commits to its leaves and their order.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct TreeHead {
    /// The number of leaves.
    pub size: u64,
    /// The Merkle tree hash of the leaves.
    pub root: TreeHash,
}

impl TreeHead {
    /// Returns the head of the tree without leaves.
    #[must_use]
    pub fn empty() -> Self {
        Self { size: 0, root: tree_root(&[]) }
    }
}

/// Returns `SHA-256(0x00 ‖ leaf)`.
#[must_use]
pub fn leaf_hash(leaf: &[u8]) -> TreeHash {
    // The prefix keeps a leaf from passing as an inner node.
    Sha256::new().chain_update([0]).chain_update(leaf).finalize().into()
}

/// Returns `SHA-256(0x01 ‖ left ‖ right)`.
#[must_use]
pub fn node_hash(left: &TreeHash, right: &TreeHash) -> TreeHash {
    Sha256::new().chain_update([1]).chain_update(left).chain_update(right).finalize().into()
}

/// Returns the root over leaf hashes, or over the roots of perfect subtrees of one height.
#[must_use]
pub fn tree_root(hashes: &[TreeHash]) -> TreeHash {
    match hashes {
        [] => Sha256::digest([]).into(),
        [only] => *only,
        _ => {
            // The left part is the largest power of two below the length: `k` in the RFC.
            let (left, right) = hashes.split_at(1 << (hashes.len() - 1).ilog2());
            node_hash(&tree_root(left), &tree_root(right))
        }
    }
}

/// Returns the leaves under the two children of a subtree; `None` for fewer than two leaves. The
/// left child has the largest power of two that leaves some for the right one.
#[must_use]
pub fn children(subtree: &Range<u64>) -> Option<(Range<u64>, Range<u64>)> {
    // For n leaves, height = ⌊log₂(n − 1)⌋. So 5 leaves split into 4 and 1, and 4 into 2 and 2.
    let height = subtree.end.checked_sub(subtree.start)?.checked_sub(1)?.checked_ilog2()?;
    let middle = subtree.start + (1 << height);
    Some((subtree.start..middle, middle..subtree.end))
}

/// The right edge of a tree: at most 64 hashes, which suffice to append and to compute the root.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Frontier {
    size: u64,
    /// The root of a perfect subtree for each bit of `size`, the largest first.
    hashes: Vec<TreeHash>,
}

impl Frontier {
    /// Creates the frontier of the empty tree.
    #[must_use]
    pub fn new() -> Self {
        Self::default()
    }

    /// Restores a frontier from its size and hashes; `None` if their number does not fit the size.
    #[must_use]
    pub fn resume(size: u64, hashes: Vec<TreeHash>) -> Option<Self> {
        (hashes.len() == size.count_ones() as usize).then_some(Self { size, hashes })
    }

    /// Appends the hash of a leaf.
    pub fn push(&mut self, leaf: TreeHash) {
        // As in binary addition, each trailing one carries: two equal subtrees become one.
        let unmerged = self.hashes.len() - self.size.trailing_ones() as usize;
        let merged =
            self.hashes.drain(unmerged..).rfold(leaf, |right, left| node_hash(&left, &right));
        self.hashes.push(merged);
        self.size += 1;
    }

    /// The number of leaves.
    #[must_use]
    pub fn size(&self) -> u64 {
        self.size
    }

    /// The roots of the tree's perfect subtrees, the largest first.
    #[must_use]
    pub fn hashes(&self) -> &[TreeHash] {
        &self.hashes
    }

    /// Computes the tree's head.
    #[must_use]
    pub fn head(&self) -> TreeHead {
        // Smaller subtrees hang deeper on the right, so the fold begins with the smallest.
        let root = self.hashes.iter().copied().rev().reduce(|right, left| node_hash(&left, &right));
        root.map_or_else(TreeHead::empty, |root| TreeHead { size: self.size, root })
    }
}
