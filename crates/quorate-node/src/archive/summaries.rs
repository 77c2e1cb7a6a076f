//! A summary of the uses in each archived bundle, by which a search skips most bundles unread.
//!
//! The file only saves work. A row that is missing or damaged is rebuilt from its bundle.
//!
//! ```text
//! for each tile: earliest u64 ‖ latest u64 ‖ legal u8 ‖ filter of keys 128 ‖ check 8
//! ```

use quorate_audit::leaf_hash;
use quorate_types::{
    KeyName, LegalProcess, Millis,
    uses::{LoggedUse, UseSelection},
};
use std::{
    fs::{self, File},
    os::unix::fs::{FileExt, OpenOptionsExt},
    path::Path,
};

/// The file of summaries; without one if it cannot be opened.
pub(super) struct Summaries(Option<File>);

/// The times and keys of a bundle's uses. A clock can jump, so times need not ascend with tiles.
pub(super) struct Summary {
    earliest: u64,
    latest: u64,
    has_legal: bool,
    /// A Bloom filter.
    keys: [u8; FILTER_BYTES],
}

impl Summaries {
    pub(super) fn open(path: &Path) -> Self {
        let _ = path.parent().map(fs::create_dir_all);
        let mut options = File::options();
        options.read(true).write(true).create(true).truncate(false).mode(0o600);
        Self(options.open(path).ok())
    }

    pub(super) fn get(&self, tile: u64) -> Option<Summary> {
        let mut row = [0; ROW_BYTES];
        self.0.as_ref()?.read_exact_at(&mut row, tile * ROW_BYTES as u64).ok()?;
        let (body, stored) = row.split_last_chunk()?;
        let (earliest, rest) = body.split_first_chunk()?;
        let (latest, rest) = rest.split_first_chunk()?;
        let (has_legal, keys) = rest.split_first()?;
        let summary = Summary {
            earliest: u64::from_be_bytes(*earliest),
            latest: u64::from_be_bytes(*latest),
            has_legal: *has_legal == 1,
            keys: keys.try_into().ok()?,
        };
        (*stored == check(tile, body)).then_some(summary)
    }

    /// Stores a summary if the disk allows it. All writers of a row write the same bytes.
    pub(super) fn put(&self, tile: u64, summary: &Summary) {
        let Summary { earliest, latest, has_legal, keys } = summary;
        let mut row = [earliest.to_be_bytes(), latest.to_be_bytes()].concat();
        row.push(u8::from(*has_legal));
        row.extend(keys);
        row.extend(check(tile, &row));
        let _ = self.0.as_ref().map(|file| file.write_all_at(&row, tile * ROW_BYTES as u64));
    }
}

impl Summary {
    pub(super) fn new(uses: impl Iterator<Item = LoggedUse>) -> Self {
        let mut summary =
            Self { earliest: u64::MAX, latest: 0, has_legal: false, keys: [0; FILTER_BYTES] };
        for logged in uses {
            summary.earliest = summary.earliest.min(logged.at.0);
            summary.latest = summary.latest.max(logged.at.0);
            summary.has_legal |=
                logged.request.is_some_and(|r| LegalProcess::from_claims(&r.claims).is_some());
            for bit in bits(&logged.key) {
                summary.keys[bit / 8] |= 1 << (bit % 8);
            }
        }
        summary
    }

    /// Returns whether the bundle can contain a use that this selection wants.
    pub(super) fn may_match(&self, selection: &UseSelection) -> bool {
        let has_key = |key| bits(key).iter().all(|bit| self.keys[bit / 8] & (1 << (bit % 8)) != 0);
        self.earliest <= self.latest
            && selection.since.is_none_or(|since| since.0 <= self.latest)
            && selection.until.is_none_or(|until| self.earliest < until.0)
            && (self.has_legal || !selection.legal)
            && selection.key.as_ref().is_none_or(has_key)
    }

    /// Returns the time of the newest use.
    pub(super) const fn latest(&self) -> Millis {
        Millis(self.latest)
    }
}

fn bits(key: &KeyName) -> [usize; 2] {
    let [a, b, c, d, ..] = leaf_hash(key.as_str().as_bytes());
    [[a, b], [c, d]].map(|bytes| usize::from(u16::from_be_bytes(bytes)) % (8 * FILTER_BYTES))
}

/// The check covers the layout's version and the tile, so that no other row passes for this one.
fn check(tile: u64, body: &[u8]) -> [u8; 8] {
    let hash = leaf_hash(&[b"QSAS\0\x01", &tile.to_be_bytes()[..], body].concat());
    std::array::from_fn(|at| hash[at])
}

/// With 256 different keys in a bundle, one search in six reads it in vain.
const FILTER_BYTES: usize = 128;
const ROW_BYTES: usize = 8 + 8 + 1 + FILTER_BYTES + 8;
