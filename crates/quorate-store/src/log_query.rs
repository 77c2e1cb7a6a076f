//! Questions to the audit log, and the plain way to answer them: by reading its entries.

use quorate_audit::{ProofError, TreeHash, leaf_hash, tree_root};
use std::ops::Range;

use crate::{Store, StoreError};

/// The reason why the audit log cannot answer a question.
#[derive(Debug, Clone, thiserror::Error)]
#[non_exhaustive]
pub enum LogError {
    /// The question is about entries that the log does not have yet.
    #[error(transparent)]
    Range(#[from] ProofError),
    /// The answer needs data that only the archive has.
    #[error("the entries before {first} are archived")]
    Archived {
        /// The first entry that the store still has.
        first: u64,
    },
    /// The store is corrupt, unreadable or poisoned.
    #[error(transparent)]
    Store(#[from] StoreError),
}

/// Returns a leaf's time and the key that it is about. The store keeps the results on disk, so all
/// searches of one store must use the same function.
pub type Extractor = fn(&[u8]) -> (u64, Option<String>);

/// A search of the audit log. The default matches every entry.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Search {
    /// The key that entries must be about.
    pub key: Option<String>,
    /// The times that entries may have. Times need not ascend with indices.
    pub times: Range<u64>,
    /// The indices that entries may have.
    pub indices: Range<u64>,
    /// Whether the search begins at the end of `indices`.
    pub newest_first: bool,
    /// The search stops once it has this many entries, and at least one.
    pub limit: usize,
    /// The search stops once its entries have this many bytes.
    pub max_bytes: usize,
}

/// The result of a search, which may have stopped early to bound its work.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Found {
    /// All matching entries in `covered` from `first` on, by ascending index.
    pub entries: Vec<(u64, Vec<u8>)>,
    /// The part of the indices that is done. The next search takes the rest.
    pub covered: Range<u64>,
    /// The first entry that the store still has.
    pub first: u64,
}

impl Default for Search {
    fn default() -> Self {
        Self {
            key: None,
            times: 0..u64::MAX,
            indices: 0..u64::MAX,
            newest_first: false,
            limit: usize::MAX,
            max_bytes: usize::MAX,
        }
    }
}

/// A search under way.
pub(crate) struct Page<'a> {
    pub(crate) search: &'a Search,
    pub(crate) extract: Extractor,
    /// The indices that remain to be searched.
    pub(crate) left: Range<u64>,
    entries: Vec<(u64, Vec<u8>)>,
    bytes: usize,
    first: u64,
}

impl<'a> Page<'a> {
    /// Begins a search in a log that has the entries `held`.
    pub(crate) fn new(search: &'a Search, extract: Extractor, held: Range<u64>) -> Self {
        let left = search.indices.start.max(held.start)..search.indices.end.min(held.end);
        Self { search, extract, left, entries: Vec::new(), bytes: 0, first: held.start }
    }

    /// The index to look at next; `None` once the page is full or nothing is left.
    pub(crate) fn next_index(&self) -> Option<u64> {
        // Even with a limit of 0 a page takes one entry, so that its reader advances.
        let is_full = self.entries.len() >= self.search.limit.max(1)
            || self.bytes >= self.search.max_bytes.max(1);
        if is_full || self.left.is_empty() {
            return None;
        }
        Some(if self.search.newest_first { self.left.end - 1 } else { self.left.start })
    }

    /// Takes an entry if it matches, and moves past it.
    pub(crate) fn offer(&mut self, index: u64, leaf: Vec<u8>) {
        let (time, key) = (self.extract)(&leaf);
        let has_key = self.search.key.is_none() || self.search.key == key;
        if has_key && self.search.times.contains(&time) {
            self.bytes += leaf.len();
            self.entries.push((index, leaf));
        }
        self.skip(index..index + 1);
    }

    /// Moves past these entries.
    pub(crate) fn skip(&mut self, entries: Range<u64>) {
        if self.search.newest_first {
            self.left.end = entries.start;
        } else {
            self.left.start = entries.end;
        }
    }

    pub(crate) fn finish(mut self) -> Found {
        let mut covered = self.search.indices.clone();
        match (self.left.is_empty(), self.search.newest_first) {
            // With nothing left, the whole request is done, including indices that the log lacks.
            (true, _) => {}
            (false, true) => covered.start = self.left.end,
            (false, false) => covered.end = self.left.start,
        }
        self.entries.sort_by_key(|(index, _)| *index);
        Found { entries: self.entries, covered, first: self.first }
    }
}

/// Searches without an index.
pub(crate) fn search_entries(
    store: &(impl Store + ?Sized),
    search: &Search,
    extract: Extractor,
) -> Result<Found, LogError> {
    let mut page = Page::new(search, extract, store.audit_first()..store.audit_head().0);
    while let Some(index) = page.next_index() {
        let Some((_, leaf)) = store.audit_read(index, 1)?.pop() else { break };
        page.offer(index, leaf);
    }
    Ok(page.finish())
}

/// Computes the root of a subtree without stored hashes.
pub(crate) fn hash_entries(
    store: &(impl Store + ?Sized),
    subtree: &Range<u64>,
) -> Result<TreeHash, LogError> {
    check_within(subtree, store.audit_head().0)?;
    let count = usize::try_from(subtree.end - subtree.start).unwrap_or(usize::MAX);
    let leaves = store.audit_read(subtree.start, count)?;
    Ok(tree_root(&leaves.iter().map(|(_, leaf)| leaf_hash(leaf)).collect::<Vec<_>>()))
}

pub(crate) fn check_within(subtree: &Range<u64>, size: u64) -> Result<(), ProofError> {
    if subtree.start > subtree.end {
        return Err(ProofError::Order);
    }
    if subtree.end > size {
        return Err(ProofError::Outside { position: subtree.end, size });
    }
    Ok(())
}
