//! Tiles: a tree cut into static files (C2SP tlog-tiles).

use std::ops::Range;

/// The hashes in a full tile, and the entries in a full bundle.
pub const TILE_WIDTH: u64 = 256;

/// Up to 256 consecutive hashes: of leaves at level 0, and above that of full tiles one level down.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Tile {
    /// An eighth of the hashes' height in the tree.
    pub level: u8,
    /// The position in the level, from 0.
    pub index: u64,
    /// The number of hashes. A tile with fewer than 256 is *partial*.
    pub width: u16,
}

impl Tile {
    /// Returns the tile as wide as a tree of `size` leaves has it; `None` if it would be empty.
    #[must_use]
    pub fn in_tree(level: u8, index: u64, size: u64) -> Option<Self> {
        // A hash at this level covers 256^level leaves, and only complete ones are in a tile.
        let hashes = size.checked_shr(8 * u32::from(level))?;
        // Level and index can come from a request, so no step may overflow.
        let width = hashes.checked_sub(index.checked_mul(TILE_WIDTH)?)?.min(TILE_WIDTH);
        (width > 0).then_some(Self { level, index, width: width as u16 })
    }

    /// Returns the tiles that a tree of `new` leaves has and one of `old` has not, level by level.
    pub fn added(old: u64, new: u64) -> impl Iterator<Item = Self> {
        let grown = (0..8).filter(move |level| old >> (8 * level) < new >> (8 * level));
        grown.flat_map(move |level| {
            // Begin with the first tile that was not full. One shift by 64 bits would overflow.
            (old >> (8 * level) >> 8..).map_while(move |index| Self::in_tree(level, index, new))
        })
    }

    /// Returns the partial tiles of a tree, from level 0 upwards.
    pub fn partials(size: u64) -> impl Iterator<Item = Self> {
        // A level has size / 256^level hashes. Its partial tile follows the full ones of 256.
        (0..8).filter_map(move |level| Self::in_tree(level, size >> (8 * level) >> 8, size))
    }

    /// Returns the leaves under each hash of a tile that [`Tile::in_tree`] has returned.
    #[must_use]
    pub fn subtrees(&self) -> Vec<Range<u64>> {
        // A tile spans 8 levels of the tree, so each hash covers 2^height leaves.
        let height = 8 * self.level;
        let first = self.index * TILE_WIDTH;
        (first..first + u64::from(self.width)).map(|n| n << height..(n + 1) << height).collect()
    }

    /// Returns the path of the hashes, such as `tile/0/x001/234.p/56`.
    #[must_use]
    pub fn path(&self) -> String {
        format!("tile/{}/{}", self.level, self.name())
    }

    /// Returns the path of the *bundle*: the entries under a tile of level 0.
    #[must_use]
    pub fn entries_path(&self) -> String {
        format!("tile/entries/{}", self.name())
    }

    fn name(&self) -> String {
        // Groups of three digits bound the files in a folder. All but the last begin with `x`.
        let mut name = format!("{:03}", self.index % 1000);
        let mut rest = self.index / 1000;
        while rest > 0 {
            name = format!("x{:03}/{name}", rest % 1000);
            rest /= 1000;
        }
        if u64::from(self.width) < TILE_WIDTH { format!("{name}.p/{}", self.width) } else { name }
    }
}

/// Splits a bundle into its entries, each of which follows its length in two bytes. Returns `None`
/// if the bytes end within an entry.
#[must_use]
pub fn split_bundle(mut bundle: &[u8]) -> Option<Vec<&[u8]>> {
    let mut entries = Vec::new();
    while !bundle.is_empty() {
        let (len, rest) = bundle.split_first_chunk()?;
        let (entry, rest) = rest.split_at_checked(u16::from_be_bytes(*len).into())?;
        entries.push(entry);
        bundle = rest;
    }
    Some(entries)
}

/// Encodes entries as a bundle; `None` if one has more than 65,535 bytes.
#[must_use]
pub fn join_bundle(entries: &[Vec<u8>]) -> Option<Vec<u8>> {
    let mut bundle = Vec::new();
    for entry in entries {
        bundle.extend(u16::try_from(entry.len()).ok()?.to_be_bytes());
        bundle.extend_from_slice(entry);
    }
    Some(bundle)
}
