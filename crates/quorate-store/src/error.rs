//! The errors of a store, grouped by the party that can fix them.

use std::path::PathBuf;

use crate::{
    EpochId, Tree,
    batch::{MAX_BATCH_BYTES, MAX_CHANGES, MAX_EPOCH_ID, MAX_KEY, MAX_VALUE},
};

/// The reason why a store call failed, or a store did not open.
#[derive(Debug, Clone, thiserror::Error)]
pub enum StoreError {
    // The caller's fault: nothing was written.
    /// A record's key is empty or too long.
    #[error("a key in {tree} must have 1 to {MAX_KEY} bytes, got {got}")]
    KeyLength {
        /// The tree of the record.
        tree: Tree,
        /// The key's length in bytes.
        got: usize,
    },
    /// A record's value is too long.
    #[error("a record in {tree} must have at most {MAX_VALUE} bytes, got {got}")]
    ValueLength {
        /// The tree of the record.
        tree: Tree,
        /// The value's length in bytes.
        got: usize,
    },
    /// An epoch id is empty or too long.
    #[error("an epoch id must have 1 to {MAX_EPOCH_ID} bytes, got {got}")]
    EpochIdLength {
        /// The id's length in bytes.
        got: usize,
    },
    /// A batch has too many changes.
    #[error("a batch must have at most {MAX_CHANGES} changes, got {got}: split the step")]
    BatchLength {
        /// The number of changes.
        got: usize,
    },
    /// A batch is too large.
    #[error("a batch must have at most {MAX_BATCH_BYTES} bytes, got {got}: split the step")]
    BatchBytes {
        /// The bytes of its keys and values.
        got: usize,
    },
    /// A batch that seals under an epoch that it has just erased.
    #[error("a batch must not seal under epoch {epoch} after erasing it")]
    SealsErased {
        /// The epoch that the batch erases.
        epoch: EpochId,
    },
    /// An audit append exceeds a limit.
    #[error("audit: {0}")]
    Leaf(quorate_audit::AuditError),

    // The operator must act: nothing was written.
    /// The disk has too little free space.
    #[error(
        "the disk is full: {free} bytes are free, a write needs {hard} to be left: make room, nothing was lost"
    )]
    Full {
        /// Bytes that are free.
        free: u64,
        /// Bytes that must be left.
        hard: u64,
    },
    /// The directory is missing or empty though the node is known.
    #[error(
        "there is no store at {path}, but this node has an identity: a node never starts over by itself; put the directory back, or repair the node from its peers: quorate cluster replace NODE --invite"
    )]
    Missing {
        /// The directory of the store.
        path: PathBuf,
    },
    /// The directory holds something already.
    #[error(
        "a store is only made in a new or empty directory, and {path} is not empty: open it, or name another"
    )]
    NotEmpty {
        /// The directory of the store.
        path: PathBuf,
    },
    /// Another process holds the store.
    #[error("the store at {path} is in use by another process: stop that process first")]
    InUse {
        /// The directory of the store.
        path: PathBuf,
    },
    /// The store belongs to another node.
    #[error(
        "the store at {path} belongs to node {got}, this is node {expected}: check the configured store directory"
    )]
    OtherNode {
        /// The directory of the store.
        path: PathBuf,
        /// The index of this node.
        expected: u16,
        /// The index in the store.
        got: u16,
    },
    /// The store belongs to another cluster.
    #[error(
        "the store at {path} belongs to another cluster (fingerprint {got}…, expected {expected}…): check the configured store directory and roster"
    )]
    OtherCluster {
        /// The directory of the store.
        path: PathBuf,
        /// First bytes of this cluster's fingerprint, hex.
        expected: String,
        /// First bytes of the store's, hex.
        got: String,
    },
    /// The store has this node's index, but another identity key.
    #[error(
        "the store at {path} was made under another identity key ({got}…, this is {expected}…): check identity.key and the store directory"
    )]
    OtherIdentity {
        /// The directory of the store.
        path: PathBuf,
        /// First bytes of this identity key, hex.
        expected: String,
        /// First bytes of the store's, hex.
        got: String,
    },
    /// The store has an unsupported format version.
    #[error(
        "the store at {path} has format {got}, this program reads format {expected}: use the release that wrote it"
    )]
    OtherFormat {
        /// The directory, or the file in it.
        path: PathBuf,
        /// The version that this program reads.
        expected: u16,
        /// The version in the store.
        got: u16,
    },
    /// The key-encryption key does not open the key file.
    #[error(
        "the key-encryption key does not open {path}: it is intact, but sealed under another {source_name}: give the right one"
    )]
    WrongKek {
        /// The path of the key file.
        path: PathBuf,
        /// The kind of KEK: `key` or `passphrase`.
        source_name: &'static str,
    },
    /// The store was made with the other kind of key-encryption key.
    #[error("the store at {path} was made with a {expected}, but a {got} was given")]
    KekKind {
        /// The directory of the store.
        path: PathBuf,
        /// The kind that the store needs.
        expected: &'static str,
        /// The kind that was given.
        got: &'static str,
    },
    /// The KEK's file cannot be used.
    #[error("the key-encryption key file {path}: {rule}")]
    KekFile {
        /// The path of the file.
        path: PathBuf,
        /// The rule that the file breaks.
        rule: String,
    },

    // The disk's fault.
    /// The data on disk differs from the data that was written.
    #[error(
        "{path}: {what}: the store is corrupt and this node must not start; keep the directory, and repair the node from its peers: quorate cluster replace NODE --invite"
    )]
    Corrupt {
        /// The file (or the engine's directory).
        path: PathBuf,
        /// The damage, and the affected record.
        what: String,
    },
    /// The disk could not be read.
    #[error("{path}: cannot {action}: {error}")]
    Io {
        /// The path of the file.
        path: PathBuf,
        /// The operation that failed.
        action: &'static str,
        /// The operating system's message.
        error: String,
    },
    /// A write, sync or rename failed, now or before: this process must not touch the store again.
    #[error(
        "a write to the store failed ({cause}): the state of the disk is unknown until a restart; this process must end"
    )]
    Poisoned {
        /// The message of the first failure.
        cause: String,
    },
}

impl StoreError {
    /// The exit code for this error: 65 corrupt, 70 poisoned, 74 unreadable disk, 75 full disk or
    /// store in use, 78 misuse or wrong configuration.
    #[must_use]
    pub fn exit_code(&self) -> i32 {
        match self {
            Self::Corrupt { .. } => 65,
            Self::Poisoned { .. } => 70,
            Self::Io { .. } => 74,
            Self::Full { .. } | Self::InUse { .. } => i32::from(quorate_host::TRY_AGAIN),
            _ => 78,
        }
    }

    /// Whether the same call may succeed later without a restart.
    #[must_use]
    pub fn is_full(&self) -> bool {
        matches!(self, Self::Full { .. })
    }

    /// Reports a foreign file that the store cannot ignore. The store itself is not damaged.
    pub(crate) fn in_the_way(path: PathBuf, advice: &str) -> Self {
        Self::Io { path, action: "ignore it", error: advice.to_owned() }
    }

    pub(crate) fn corrupt(path: impl Into<PathBuf>, what: impl Into<String>) -> Self {
        Self::Corrupt { path: path.into(), what: what.into() }
    }
}
