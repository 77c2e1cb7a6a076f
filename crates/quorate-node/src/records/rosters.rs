//! Records of the roster chain.

use super::{Read, RecordError, Scan, tag, tagged};
use quorate_store::{Batch, Store, Tree};
use quorate_types::{Format, SignedRoster};

/// The roster chain, as far as it is in the store, in sequence.
pub(crate) fn rosters(store: &dyn Store) -> Read<Vec<SignedRoster>> {
    Scan::new(store, Tree::Orders, tag::ROSTER)
        .map(|record| {
            SignedRoster::from_bytes(&record?.1).map_err(|_| RecordError::Damaged("roster"))
        })
        .collect()
}

/// Stores a roster under its version.
pub(crate) fn put_roster(batch: Batch, version: u32, roster: &SignedRoster) -> Batch {
    batch.put(Tree::Orders, tagged(tag::ROSTER, &version.to_be_bytes()), roster.to_bytes())
}

/// Removes a discarded roster that no other replaces yet.
pub(crate) fn delete_roster(batch: Batch, version: u32) -> Batch {
    batch.delete(Tree::Orders, tagged(tag::ROSTER, &version.to_be_bytes()))
}
