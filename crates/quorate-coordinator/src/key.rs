//! Reads what the nodes hold about keys: their records, states and lists.

mod agreement;
pub(crate) mod census;
mod exports;
mod list;
pub(crate) mod living;
mod pages;
pub mod records;
pub(crate) mod state;
mod survey;
mod visible;

use crate::{nodes::Nodes, readers::Readers};
use records::Records;
use std::sync::Arc;
use visible::Bookmarks;

/// The keys that the nodes hold.
#[derive(Debug)]
pub(crate) struct KeyDirectory {
    nodes: Arc<Nodes>,
    readers: Arc<Readers>,
    pub(crate) records: Records,
    /// The positions at which clients' lists of keys have paused.
    bookmarks: Bookmarks,
}

impl KeyDirectory {
    pub(crate) fn new(nodes: Arc<Nodes>, readers: Arc<Readers>, records: Records) -> Self {
        Self { nodes, readers, records, bookmarks: Bookmarks::default() }
    }
}
