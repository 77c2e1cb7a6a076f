//! The narrow trait that keeps the storage engine replaceable.

use quorate_audit::{TreeHash, TreeHead};
use std::{ops::Range, slice};
use zeroize::Zeroizing;

use crate::{Batch, Extractor, Found, LogError, Search, StoreError, Tree, log_query};

/// A key and its value, as a scan returns them.
pub type Record = (Vec<u8>, Zeroizing<Vec<u8>>);

/// The longest audit entry, in bytes.
pub const MAX_LEAF: usize = quorate_audit::MAX_LEAF;

/// A node's durable storage. Every method blocks, so call it on a blocking thread.
///
/// After any failed write or sync the store is *poisoned*: each later call returns
/// [`StoreError::Poisoned`], and the process must end with exit code 70.
pub trait Store: Send + Sync {
    /// Applies a batch atomically, and returns once it is durable. Batches are totally ordered, and
    /// readers see only durable changes.
    ///
    /// # Errors
    /// An exceeded limit, a full disk, or a poisoned store.
    fn commit(&self, batch: Batch) -> Result<(), StoreError>;

    /// Reads a record, and unseals it if it is sealed.
    ///
    /// # Errors
    /// A corrupt or poisoned store.
    fn get(&self, tree: Tree, key: &[u8]) -> Result<Option<Zeroizing<Vec<u8>>>, StoreError>;

    /// Reads up to `limit` records whose keys begin with `prefix` and follow `after`, in key order.
    ///
    /// # Errors
    /// A corrupt or poisoned store.
    fn scan(
        &self,
        tree: Tree,
        prefix: &[u8],
        after: Option<&[u8]>,
        limit: usize,
    ) -> Result<Vec<Record>, StoreError>;

    /// Appends consecutive entries to the audit log, and returns the first one's index once they
    /// are durable. Concurrent callers share one sync.
    ///
    /// # Errors
    /// An entry above [`MAX_LEAF`], a full disk, or a poisoned store.
    fn audit_append_many(&self, leaves: Vec<Vec<u8>>) -> Result<u64, StoreError>;

    /// Appends one entry to the audit log; see [`Store::audit_append_many`].
    ///
    /// # Errors
    /// The same as [`Store::audit_append_many`].
    fn audit_append(&self, leaf: Vec<u8>) -> Result<u64, StoreError> {
        self.audit_append_many(vec![leaf])
    }

    /// Reads up to `limit` durable audit entries with their indices, starting at `from`, or at
    /// [`Store::audit_first`] if that is later.
    ///
    /// # Errors
    /// A corrupt or poisoned store.
    fn audit_read(&self, from: u64, limit: usize) -> Result<Vec<(u64, Vec<u8>)>, StoreError>;

    /// Length and head of the durable audit log.
    fn audit_head(&self) -> (u64, [u8; 32]);

    /// The first audit entry that the store still has. Earlier ones were archived and removed.
    fn audit_first(&self) -> u64 {
        0
    }

    /// Returns the size and root of the Merkle tree over all durable audit entries.
    ///
    /// # Errors
    /// A corrupt or poisoned store.
    fn audit_tree(&self) -> Result<TreeHead, LogError> {
        self.audit_tree_at(self.audit_head().0)
    }

    /// Returns the head that the tree had with `size` entries.
    ///
    /// # Errors
    /// [`LogError`].
    fn audit_tree_at(&self, size: u64) -> Result<TreeHead, LogError> {
        Ok(TreeHead { size, root: self.audit_subtrees(slice::from_ref(&(0..size)))?[0] })
    }

    /// Returns the root over each range of audit entries. For a path such as
    /// [`quorate_audit::inclusion_path`], that is the proof. By default it reads all those entries.
    ///
    /// # Errors
    /// [`LogError`].
    fn audit_subtrees(&self, subtrees: &[Range<u64>]) -> Result<Vec<TreeHash>, LogError> {
        subtrees.iter().map(|subtree| log_query::hash_entries(self, subtree)).collect()
    }

    /// Searches the durable audit entries by key and time. By default it reads each of them.
    ///
    /// # Errors
    /// [`LogError`].
    fn audit_search(&self, search: &Search, extract: Extractor) -> Result<Found, LogError> {
        log_query::search_entries(self, search, extract)
    }

    /// The sequence number and hash of the newest durable manifest. Peers store them, to detect an
    /// old disk image when this node restarts.
    fn manifest_head(&self) -> (u64, [u8; 32]);

    /// Rereads all records and their keys from the medium, past every cache, and checks that they
    /// are those that [`Store::get`] returns. Calls must not overlap. A store in memory has nothing
    /// to check.
    ///
    /// # Errors
    /// The error with which a start would refuse the store. [`StoreError::Full`],
    /// [`StoreError::Io`] and [`StoreError::Poisoned`] mean that the check itself failed.
    fn verify_medium(&self) -> Result<(), StoreError> {
        Ok(())
    }

    /// Rewrites the records and their keys on the medium from those that [`Store::get`] returns,
    /// after [`Store::verify_medium`] has found damage. Calls of the two must not overlap. Reads and
    /// commits wait meanwhile.
    ///
    /// # Errors
    /// A record is damaged in memory too or is not there, the audit log is damaged, or the disk has
    /// no room for a copy. The store goes on as before, unless it is poisoned.
    fn mend_medium(&self) -> Result<(), StoreError> {
        Ok(())
    }

    /// Whether a write has failed: the process must end.
    fn poisoned(&self) -> bool;

    /// Returns the disk's free space and its thresholds.
    fn space(&self) -> Space;
}

/// A disk's free space and its thresholds, in bytes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Space {
    /// The space available to this process.
    pub free: u64,
    /// Below this no ceremony should start.
    pub soft: u64,
    /// Below this the store refuses every write.
    pub hard: u64,
}

impl Space {
    /// Whether there is room for a ceremony.
    #[must_use]
    pub fn allows_ceremonies(&self) -> bool {
        self.free >= self.soft
    }

    /// Whether there is room for any write.
    #[must_use]
    pub fn allows_writes(&self) -> bool {
        self.free >= self.hard
    }
}
