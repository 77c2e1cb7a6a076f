//! Proofs of inclusion and consistency (RFC 6962, sections 2.1.1 and 2.1.2).
//!
//! A *path* lists subtrees by their ranges of leaves, and a proof is the roots of those subtrees.
//! Together with what the verifier knows, they cover the tree exactly once. So one function,
//! `assemble`, verifies every kind of proof.

use crate::{Tile, TreeHash, TreeHead, children, node_hash};
use std::ops::Range;

/// The reason why a proof cannot be made, or is refused.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum ProofError {
    /// An index or a size is outside the tree.
    #[error("position {position} is outside a log of {size} entries")]
    Outside {
        /// The index or size that was asked for.
        position: u64,
        /// The size of the tree.
        size: u64,
    },
    /// The indices of a batch repeat or descend.
    #[error("the indices of entries must ascend")]
    Order,
    /// The proof has the wrong number of hashes.
    #[error("the proof must have {expected} hashes, got {got}")]
    Length {
        /// The length of the path.
        expected: usize,
        /// The length of the proof.
        got: usize,
    },
    /// The hashes lead to another root.
    #[error("the proof does not lead to the log's root")]
    Root,
}

/// Returns the path that proves a leaf, from the leaf's sibling upwards.
///
/// # Errors
/// [`ProofError::Outside`].
pub fn inclusion_path(index: u64, size: u64) -> Result<Vec<Range<u64>>, ProofError> {
    if index >= size {
        return Err(ProofError::Outside { position: index, size });
    }
    let (mut siblings, _) = descend(index, size, |_| false);
    // The search goes down from the root, and RFC 6962 lists a path from the leaf up.
    siblings.reverse();
    Ok(siblings)
}

/// Returns the path that proves that a tree of `new` leaves extends one of `old`.
///
/// # Errors
/// [`ProofError::Outside`].
pub fn consistency_path(old: u64, new: u64) -> Result<Vec<Range<u64>>, ProofError> {
    if old > new {
        return Err(ProofError::Outside { position: old, size: new });
    }
    // Every tree extends the empty one, so that needs no proof.
    let Some(last) = old.checked_sub(1) else { return Ok(Vec::new()) };
    // SUBPROOF of RFC 6962: descend to the largest subtree that ends where the old tree ends.
    let (mut path, shared) = descend(last, new, |subtree| subtree.end == old);
    // A subtree from leaf 0 is the whole old tree, whose root the verifier has.
    if shared.start > 0 {
        path.push(shared);
    }
    path.reverse();
    Ok(path)
}

/// Walks from the root towards a leaf. Returns the siblings on the way, and the last subtree.
fn descend(
    leaf: u64,
    size: u64,
    stop_at: impl Fn(&Range<u64>) -> bool,
) -> (Vec<Range<u64>>, Range<u64>) {
    let mut siblings = Vec::new();
    let mut subtree = 0..size;
    while let Some((left, right)) = children(&subtree).filter(|_| !stop_at(&subtree)) {
        // Go into the half that has the leaf. A proof needs the hash of the other half.
        let (next, sibling) = if leaf < left.end { (left, right) } else { (right, left) };
        siblings.push(sibling);
        subtree = next;
    }
    (siblings, subtree)
}

/// Returns the path that proves many leaves at once: the largest subtrees without any of them, from
/// left to right. Consecutive leaves need at most two hashes for each level of the tree.
///
/// # Errors
/// [`ProofError::Outside`], [`ProofError::Order`].
pub fn batch_path(indices: &[u64], size: u64) -> Result<Vec<Range<u64>>, ProofError> {
    // The split below is a binary search, and each leaf may be covered only once.
    if !indices.is_sorted_by(|a, b| a < b) {
        return Err(ProofError::Order);
    }
    if let Some(&position) = indices.last().filter(|last| **last >= size) {
        return Err(ProofError::Outside { position, size });
    }
    let mut path = Vec::new();
    let mut pending = vec![(0..size, indices)];
    while let Some((subtree, inside)) = pending.pop() {
        if inside.is_empty() {
            path.push(subtree);
        } else if let Some((left, right)) = children(&subtree) {
            let (in_left, in_right) = inside.split_at(inside.partition_point(|i| *i < left.end));
            // The stack returns the left child first, which keeps the path in order.
            pending.extend([(right, in_right), (left, in_left)]);
        }
    }
    Ok(path)
}

/// Returns the path that proves a tile of the tree: the largest subtrees outside it.
///
/// # Errors
/// [`ProofError::Outside`].
pub fn tile_path(tile: &Tile, size: u64) -> Result<Vec<Range<u64>>, ProofError> {
    // This checks the width too, and keeps the shifts in `subtrees` from overflowing.
    if Tile::in_tree(tile.level, tile.index, size) != Some(*tile) {
        return Err(ProofError::Outside { position: tile.index, size });
    }
    let subtrees = tile.subtrees();
    // Prove one leaf under each hash of the tile, then drop the pieces that the tile covers.
    let first_leaves: Vec<u64> = subtrees.iter().map(|subtree| subtree.start).collect();
    let mut path = batch_path(&first_leaves, size)?;
    path.retain(|piece| !subtrees.iter().any(|subtree| subtree.contains(&piece.start)));
    Ok(path)
}

/// Verifies that the tree has this leaf hash at `index`.
///
/// # Errors
/// [`ProofError`].
pub fn verify_inclusion(
    head: &TreeHead,
    index: u64,
    leaf: &TreeHash,
    proof: &[TreeHash],
) -> Result<(), ProofError> {
    // The verifier computes the path itself, so a proof cannot choose its hashes' positions.
    let mut pieces = pieces(inclusion_path(index, head.size)?, proof)?;
    pieces.push((index..index + 1, *leaf));
    verify_cover(head, pieces)
}

/// Verifies that the leaves of `old` are the first leaves of `new`.
///
/// # Errors
/// [`ProofError`].
pub fn verify_consistency(
    old: &TreeHead,
    new: &TreeHead,
    proof: &[TreeHash],
) -> Result<(), ProofError> {
    let mut pieces = pieces(consistency_path(old.size, new.size)?, proof)?;
    if old.size == 0 {
        // Every tree extends the empty one, which has only one valid root.
        let is_valid = *old == TreeHead::empty() && (new.size > 0 || new == old);
        return if is_valid { Ok(()) } else { Err(ProofError::Root) };
    }
    // In these cases the old tree is a subtree of the new one, and the proof omits its root.
    if old.size.is_power_of_two() || old.size == new.size {
        pieces.push((0..old.size, old.root));
    }
    // The same hashes must lead to both roots, which shows that the old leaves are unchanged.
    let shared = pieces.iter().filter(|(subtree, _)| subtree.end <= old.size);
    verify_cover(old, shared.cloned().collect())?;
    verify_cover(new, pieces)
}

/// Verifies that the tree has these leaf hashes at these ascending indices.
///
/// # Errors
/// [`ProofError`].
pub fn verify_batch(
    head: &TreeHead,
    leaves: &[(u64, TreeHash)],
    proof: &[TreeHash],
) -> Result<(), ProofError> {
    let indices: Vec<u64> = leaves.iter().map(|(index, _)| *index).collect();
    // Pair each hash of the proof with the range of leaves that it covers.
    let mut pieces = pieces(batch_path(&indices, head.size)?, proof)?;
    // With the leaves themselves, these ranges must cover the tree and give its root.
    pieces.extend(leaves.iter().map(|&(index, hash)| (index..index + 1, hash)));
    verify_cover(head, pieces)
}

/// Verifies that a tile of the tree has these hashes.
///
/// # Errors
/// [`ProofError`].
pub fn verify_tile(
    head: &TreeHead,
    tile: &Tile,
    hashes: &[TreeHash],
    proof: &[TreeHash],
) -> Result<(), ProofError> {
    // The proof covers the leaves outside the tile, and the tile's hashes cover the rest.
    let outside = pieces(tile_path(tile, head.size)?, proof)?;
    verify_cover(head, [outside, pieces(tile.subtrees(), hashes)?].concat())
}

/// A subtree and its root.
type Piece = (Range<u64>, TreeHash);

fn pieces(path: Vec<Range<u64>>, proof: &[TreeHash]) -> Result<Vec<Piece>, ProofError> {
    // `zip` would silently drop surplus hashes or subtrees.
    if path.len() != proof.len() {
        return Err(ProofError::Length { expected: path.len(), got: proof.len() });
    }
    Ok(path.into_iter().zip(proof.iter().copied()).collect())
}

fn verify_cover(head: &TreeHead, mut pieces: Vec<Piece>) -> Result<(), ProofError> {
    // `assemble` consumes the pieces from left to right.
    pieces.sort_by_key(|(subtree, _)| subtree.start);
    let mut unused = &pieces[..];
    let root = assemble(&(0..head.size), &mut unused);
    // The root would prove nothing about a piece that is left over.
    if root == Some(head.root) && unused.is_empty() { Ok(()) } else { Err(ProofError::Root) }
}

/// Computes a subtree's root from the first pieces, and consumes them.
fn assemble(subtree: &Range<u64>, pieces: &mut &[Piece]) -> Option<TreeHash> {
    let ((first, root), rest) = pieces.split_first()?;
    if first == subtree {
        *pieces = rest;
        return Some(*root);
    }
    // A leaf without a piece ends the recursion, which is at most 64 levels deep.
    let (left, right) = children(subtree)?;
    Some(node_hash(&assemble(&left, pieces)?, &assemble(&right, pieces)?))
}
