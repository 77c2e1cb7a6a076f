//! The store of gateways and authorities (docs/gateways/store.md): named records, in a folder or in
//! PostgreSQL.
//!
//! A record's name is that of its file in a folder. The record `head` identifies the store, and is
//! read with every other, so that a missing store never looks like a missing record. A `marker`
//! outside the store remembers that head. Nothing here is a stable interface.

mod copy;
mod database;
mod error;
mod folder;
mod head;
mod location;
mod marker;
mod record;
mod store;
#[cfg(test)]
mod tests;
mod timing;

#[doc(hidden)]
pub use {
    copy::{Copied, Needs, copy, examine},
    error::Error,
    head::{HEAD, Lineage, StoreKey},
    location::Location,
    marker::other_places,
    record::{Change, Kind, MAX_RECORD, Record},
    store::{Hold, Missing, Store, Turn},
};
