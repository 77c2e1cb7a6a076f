//! Reads and writes the records in a node's store. [`tag`] has the layout.
//!
//! Functions that write only add to a batch, so that the caller decides which changes are atomic.

mod attempts;
mod buckets;
mod clients;
pub(crate) mod former;
pub(crate) mod index;
pub(crate) mod live;
mod orders;
mod permits;
mod rosters;
mod scan;
mod schedules;
mod seatings;
pub(crate) mod tag;
mod validity;
pub(crate) mod values;
mod versions;

pub(crate) use attempts::{
    attempt, attempts, erase_attempt, load_for_step, load_public, load_state, ordered_in_attempt,
    pieces_for_step, put_changes, readable_share, received_epoch, seed_for_step, share_with_pieces,
    stored_share,
};
pub(crate) use buckets::{FEW_BUCKETS, listed_in_buckets};
pub(crate) use clients::{ClientStatus, client, clients, delete_client, put_client};
pub(crate) use orders::{
    all_orders, delete_listed, delete_mark, head, head_key, head_order, key_names, key_names_after,
    last_sequence, marks, newest_issue, order, order_hashes, orders, parse_order, put_head,
    put_mark, put_order, verified,
};
pub(crate) use permits::{EarlyPermit, early_permit, put_early_permit};
pub(crate) use rosters::{delete_roster, put_roster, rosters};
pub(crate) use scan::Scan;
pub(crate) use schedules::newest_by_version;
pub(crate) use seatings::{put_seating, seating};
pub(crate) use validity::{
    count_held, delete_cut, held_key, is_cut, is_held, is_under, order_holds, put_cut,
};
pub(crate) use versions::{
    births, count_shareless, creations, current_committee, current_epoch, delete_epochs,
    delete_serving, epochs, greatest_threshold, is_signing, newest, newest_order, newest_version,
    record, served_epochs, serving_marks,
};

use quorate_store::{Store, StoreError, Tree};
use quorate_types::{Format, KeyName, KeyVersion};
use thiserror::Error;

/// An error in reading or writing a record.
#[derive(Debug, Error)]
pub(crate) enum RecordError {
    /// The store cannot be read or written.
    #[error(transparent)]
    Store(#[from] StoreError),
    /// The record is authentic but does not parse, which is a bug in this or an older release.
    #[error("alarm: the stored {0} does not parse")]
    Damaged(&'static str),
}

pub(crate) type Read<T> = Result<T, RecordError>;

/// Reads and decodes a record. `what` names it in the error.
pub(crate) fn get<F: Format>(
    store: &dyn Store,
    tree: Tree,
    key: &[u8],
    what: &'static str,
) -> Read<Option<F>> {
    let Some(bytes) = store.get(tree, key)? else { return Ok(None) };
    F::from_bytes(&bytes).map(Some).map_err(|_| RecordError::Damaged(what))
}

/// Builds the record key `tag ‖ key name`.
pub(crate) fn named(tag: u8, name: &KeyName) -> Vec<u8> {
    [&[tag], name.as_str().as_bytes()].concat()
}

/// Builds the record key `tag ‖ key name ‖ 0 ‖ version`.
pub(crate) fn version_key(tag: u8, name: &KeyName, version: KeyVersion) -> Vec<u8> {
    // No name contains a zero byte, so the records of `a` never mix with those of `ab`.
    [&[tag], name.as_str().as_bytes(), &[0], &version.get().to_be_bytes()].concat()
}

/// Builds the record key `tag ‖ key name ‖ 0 ‖ version ‖ number`.
fn attempt_key(tag: u8, name: &KeyName, version: KeyVersion, number: u64) -> Vec<u8> {
    [&version_key(tag, name, version)[..], &number.to_be_bytes()].concat()
}

pub(crate) fn tagged(tag: u8, rest: &[u8]) -> Vec<u8> {
    [&[tag], rest].concat()
}

/// Builds the prefix of the records of one version, or else of all.
pub(crate) fn prefix_of(tag: u8, name: &KeyName, only: Option<KeyVersion>) -> Vec<u8> {
    only.map_or_else(|| versions_prefix(tag, name), |version| version_key(tag, name, version))
}

/// Builds the prefix that the records of all versions of a key share.
pub(crate) fn versions_prefix(tag: u8, name: &KeyName) -> Vec<u8> {
    // No name contains a zero byte, so `pay` does not match the records of `payroll`.
    [&[tag], name.as_str().as_bytes(), &[0]].concat()
}
