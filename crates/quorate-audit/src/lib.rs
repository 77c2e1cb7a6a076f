//! A tamper-evident log over opaque leaves: pure, no I/O.
//!
//! Others see a log as the Merkle tree of RFC 6962. Its owner signs a [`TreeHead`] as a
//! [`LogCheckpoint`] in a [`Note`], proves the leaves under it ([`verify_inclusion`],
//! [`verify_consistency`]), and publishes it as [`Tile`]s.
//!
//! On its owner's disk the same leaves form a [`Chain`]. A [`Frame`] is a stored batch of leaves
//! with the chain's head after it, so one write and one flush append a batch.
//!
//! A head proves that the log has exactly these leaves, in this order. It does not prove that no
//! longer log exists. Only a party that stores a later head can detect a cut tail: the store's
//! manifest, a peer or a witness.

mod chain;
mod checkpoint;
mod frame;
mod note;
mod proof;
mod tile;
mod tree;

pub use chain::{AuditError, Chain, MAX_BATCH_BYTES, MAX_BATCH_LEAVES, MAX_LEAF, check_batch};
pub use checkpoint::LogCheckpoint;
pub use frame::{Frame, FrameError, HEADER_LEN, MAX_FRAME, finds_frame, verify};
pub use note::{MAX_NOTE, Note, NoteError, NoteSignature, VerifierKey};
pub use proof::{
    ProofError, batch_path, consistency_path, inclusion_path, tile_path, verify_batch,
    verify_consistency, verify_inclusion, verify_tile,
};
pub use tile::{TILE_WIDTH, Tile, join_bundle, split_bundle};
pub use tree::{Frontier, TreeHash, TreeHead, children, leaf_hash, node_hash, tree_root};
