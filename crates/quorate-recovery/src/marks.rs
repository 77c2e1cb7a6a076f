//! Entries of a seal that stand for no order and no epoch.
//!
//! Operators sign a seal and every node keeps it, while earlier releases ignore entries that they never
//! look up. Each mark begins with its kind.

use quorate_crypto::hash::{Label, hash32};
use quorate_types::{Hash, KeyName};

const LOST_NAME: &[u8] = b"QLOSTKEY";
pub(crate) const PLAN_BASIS: &[u8] = b"QPLANSRC";

/// Returns the entry that reserves the name of a key which a recovery could not save.
#[must_use]
pub fn lost_name(name: &KeyName) -> Hash {
    mark(LOST_NAME, name.as_str().as_bytes())
}

/// Returns whether an entry reserves some name. Each later seal repeats it.
#[must_use]
pub fn is_lost_name(entry: &Hash) -> bool {
    entry.0.starts_with(LOST_NAME)
}

pub(crate) fn mark(kind: &[u8], content: &[u8]) -> Hash {
    let mut entry = hash32(Label::RECOVERY_HASH, &[kind, content]);
    entry[..kind.len()].copy_from_slice(kind);
    Hash(entry)
}
