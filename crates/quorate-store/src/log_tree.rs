//! The part of the audit log's Merkle tree that is in memory, and the records that restore it.
//!
//! Memory has the root of every full tile and all hashes above them, 25 MB for 100 million entries,
//! and the leaf hashes of the newest segment. They come only from verified entries and from *tree
//! records*, which the signed manifest covers. So no derived file can change a root.
//!
//! A segment's tree records are committed with its closing record. Together they list the roots of
//! the tiles that the segment completes, and then the leaf hashes of the tile that it leaves open.
//!
//! ```text
//! 00 74 ‖ first index u64 ‖ part u32
//! version u8 ‖ up to 96 hashes ‖ check 8
//! ```

use quorate_audit::{TILE_WIDTH, TreeHash, leaf_hash, node_hash, tree_root};
use std::{collections::BTreeMap, ops::Range, path::Path};

use crate::{
    StoreError,
    closed::Closing,
    layout::Reader,
    record::{self, ARCHIVED_KEY, CLOSING_PREFIX, TREE_PREFIX},
};

/// The upper levels and the newest leaves of the tree.
#[derive(Default)]
pub(crate) struct LogTree {
    /// Level `n` has the roots of the perfect subtrees of `2^n` tiles.
    levels: Vec<Vec<TreeHash>>,
    /// The leaf hashes from the tile `first_recent` on.
    recent: Vec<TreeHash>,
    first_recent: u64,
}

impl LogTree {
    pub(crate) fn append(&mut self, leaves: &[Vec<u8>]) {
        for leaf in leaves {
            self.recent.push(leaf_hash(leaf));
            // `recent` begins at a tile's start, so this length means that a tile is full.
            if self.recent.len().is_multiple_of(WIDTH) {
                self.push_tile(tree_root(&self.recent[self.recent.len() - WIDTH..]));
            }
        }
    }

    fn push_tile(&mut self, mut root: TreeHash) {
        for level in &mut self.levels {
            level.push(root);
            // As in binary addition, two subtrees of one level carry into the next.
            if !level.len().is_multiple_of(2) {
                return;
            }
            root = node_hash(&level[level.len() - 2], &root);
        }
        // The carry has passed the top, so the tree grows by a level.
        self.levels.push(vec![root]);
    }

    /// Ends a segment. Returns the leaf hashes of the tiles that it completed, which leave memory.
    pub(crate) fn close(&mut self) -> Vec<TreeHash> {
        // The hashes of an incomplete last tile stay, for the next segment to continue.
        let tiles = self.recent.len() / WIDTH;
        self.first_recent += tiles as u64;
        self.recent.drain(..tiles * WIDTH).collect()
    }

    /// The leaf hashes after the last full tile.
    pub(crate) fn open_tile(&self) -> &[TreeHash] {
        self.recent.as_chunks::<WIDTH>().1
    }

    /// Continues with the hashes in the records of a segment after which the log has `size` entries.
    /// Returns `false`, and changes nothing, if their number does not fit.
    pub(crate) fn restore(&mut self, hashes: &[TreeHash], size: u64) -> bool {
        let tiles = (size / TILE_WIDTH).saturating_sub(self.first_recent);
        if hashes.len() as u64 != tiles + size % TILE_WIDTH {
            return false;
        }
        let (roots, open_tile) = hashes.split_at(tiles as usize);
        roots.iter().for_each(|root| self.push_tile(*root));
        // The open tile is replaced: its former hashes are in a full tile now, or listed again.
        self.recent = open_tile.to_vec();
        self.first_recent += tiles;
        true
    }

    /// The root of a perfect subtree of at least one tile; `None` for any other range.
    pub(crate) fn upper(&self, subtree: &Range<u64>) -> Option<TreeHash> {
        let leaves = subtree.end - subtree.start;
        if !leaves.is_power_of_two() || !subtree.start.is_multiple_of(leaves) {
            return None;
        }
        // A range below a tile gives 0 here, which has no logarithm.
        let level = self.levels.get((leaves / TILE_WIDTH).checked_ilog2()? as usize)?;
        level.get((subtree.start / leaves) as usize).copied()
    }

    /// The leaf hashes of a tile, if they are in memory.
    pub(crate) fn recent_tile(&self, tile: u64) -> Option<&[TreeHash]> {
        self.recent.chunks(WIDTH).nth(tile.checked_sub(self.first_recent)? as usize)
    }

    /// Encodes the tree records of the segment with these entries, as sled keys and values.
    pub(crate) fn records(
        &self,
        entries: Range<u64>,
        open_tile: &[TreeHash],
    ) -> Vec<(Vec<u8>, Vec<u8>)> {
        // Both ends round down: a tile belongs to the segment that completes it.
        let tiles = (entries.start / TILE_WIDTH) as usize..(entries.end / TILE_WIDTH) as usize;
        let roots = self.levels.first().map_or(&[][..], |roots| &roots[tiles]);
        let hashes = [roots, open_tile].concat();
        let encode = |(part, hashes): (u32, &[TreeHash])| {
            let key = [TREE_PREFIX, &entries.start.to_be_bytes(), &part.to_be_bytes()].concat();
            record::with_check(key, [&[VERSION], hashes.as_flattened()].concat())
        };
        (0..).zip(hashes.chunks(HASHES_IN_RECORD)).map(encode).collect()
    }
}

/// The records about the audit log that a start finds in sled.
#[derive(Default)]
pub(crate) struct LogRecords {
    /// Closing records, in the log's order.
    pub(crate) closings: Vec<Closing>,
    /// The hashes in each segment's tree records, by its first index.
    pub(crate) trees: BTreeMap<u64, Vec<TreeHash>>,
    /// The first entry that was not removed after archiving.
    pub(crate) first: u64,
}

impl LogRecords {
    /// Takes a physical record if it is about the log. Records must come in the order of their keys.
    pub(crate) fn add(&mut self, dir: &Path, key: &[u8], value: &[u8]) -> Result<(), StoreError> {
        let changed = || StoreError::corrupt(dir, format!("{} was changed", record::describe(key)));
        let body = || match record::decode_piece(value).and_then(<[u8]>::split_first) {
            Some((&VERSION, body)) => Ok(body),
            Some((&got, _)) => Err(StoreError::OtherFormat {
                path: dir.to_owned(),
                expected: VERSION.into(),
                got: got.into(),
            }),
            None => Err(changed()),
        };
        if key.starts_with(CLOSING_PREFIX) {
            self.closings.push(Closing::decode(dir, key, value)?);
        } else if let Some(position) = key.strip_prefix(TREE_PREFIX) {
            let first = Reader::new(position).u64().ok_or_else(changed)?;
            // The part's number ends the key, so the parts arrive in their sequence.
            self.trees.entry(first).or_default().extend_from_slice(body()?.as_chunks().0);
        } else if key == ARCHIVED_KEY {
            // This record has the index of the first entry that is still on this disk.
            self.first = Reader::new(body()?).u64().ok_or_else(changed)?;
        }
        Ok(())
    }
}

/// Encodes the record that permits the absence of the segments before entry `first`.
pub(crate) fn archived_record(first: u64) -> (Vec<u8>, Vec<u8>) {
    record::with_check(ARCHIVED_KEY.to_vec(), [&[VERSION][..], &first.to_be_bytes()].concat())
}

const VERSION: u8 = 1;
const WIDTH: usize = TILE_WIDTH as usize;

/// Keeps a record below [`record::MAX_PHYSICAL`].
const HASHES_IN_RECORD: usize = 96;
