//! The identity of a node's log, and its signed checkpoints in binary form.

use crate::Nonce;
use quorate_audit::{LogCheckpoint, Note, TreeHead, VerifierKey};
use quorate_crypto::{
    IdentityKey, PublicKey, Signature,
    hash::{Label, hash32},
};
use quorate_types::{Cluster, CodecError, Fingerprint, NodeEntry, NodeIndex, Part, Reader, Writer};

/// The log of one node identity. A replacement under the same index has another log.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct NodeLog {
    /// The cluster of the node.
    pub cluster: Fingerprint,
    /// The node's index.
    pub node: NodeIndex,
    /// The key with which the node signs its checkpoints and cosigns those of others.
    pub identity: PublicKey,
}

impl NodeLog {
    /// Returns the log of a roster's node.
    #[must_use]
    pub fn new(cluster: &Fingerprint, entry: &NodeEntry) -> Self {
        Self { cluster: *cluster, node: entry.index, identity: entry.identity }
    }

    /// Returns the log of the node that has this index in the newest roster.
    #[must_use]
    pub fn find(cluster: &Cluster, node: NodeIndex) -> Option<Self> {
        cluster.roster().node(node).map(|entry| Self::new(cluster.fingerprint(), entry))
    }

    /// Returns the logs of all nodes of the newest roster.
    #[must_use]
    pub fn all(cluster: &Cluster) -> Vec<Self> {
        cluster.roster().nodes.iter().map(|entry| Self::new(cluster.fingerprint(), entry)).collect()
    }

    /// Returns the key that verifies the log's checkpoints. Its name is their origin.
    #[must_use]
    pub fn key(&self) -> VerifierKey {
        VerifierKey::for_node(self.cluster.as_bytes(), self.node.get(), self.identity.as_bytes())
    }

    /// Returns the key that verifies this node's cosignatures of other logs.
    #[must_use]
    pub fn witness_key(&self) -> VerifierKey {
        VerifierKey::new(self.key().name(), VerifierKey::COSIGNATURE, *self.identity.as_bytes())
            .expect("an origin is a valid name")
    }

    /// Returns the text of the log's checkpoint at `tree`.
    #[must_use]
    pub fn text(&self, tree: TreeHead) -> String {
        LogCheckpoint::new(self.key().name(), tree).text()
    }
}

/// A log checkpoint with its node's signature. The origin follows from the [`NodeLog`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct SignedHead {
    /// The size and root of the log.
    pub tree: TreeHead,
    signature: Signature,
}

impl SignedHead {
    /// Signs a checkpoint. All entries under it must be durable, or a crash would fork the log.
    #[must_use]
    pub fn sign(log: &NodeLog, tree: TreeHead, identity: &IdentityKey) -> Self {
        let signature = identity.sign_note(&log.text(tree)).expect("the text is a checkpoint");
        Self { tree, signature }
    }

    /// Returns whether the node of `log` has signed this checkpoint.
    #[must_use]
    pub fn is_signed(&self, log: &NodeLog) -> bool {
        log.key().verify_bytes(log.text(self.tree).as_bytes(), &self.signature.0).is_ok()
    }

    /// Returns the checkpoint as a signed note, which other verifiers read.
    #[must_use]
    pub fn note(&self, log: &NodeLog) -> Note {
        let mut note = Note::new(log.text(self.tree)).expect("a checkpoint is a valid text");
        note.add(log.key().signature(self.signature.0.to_vec()));
        note
    }

    /// Returns a nonce that nobody could know before the node had signed this checkpoint.
    #[must_use]
    pub fn later_nonce(&self) -> Nonce {
        // The root would not do: a coordinator that knows the next entry can predict it.
        hash32(Label::COSIGN_NONCE, &[b"signature", &self.signature.0])
    }
}

impl Part for SignedHead {
    fn write(&self, w: &mut Writer) {
        write_tree(w, &self.tree);
        self.signature.write(w);
    }
    fn read(r: &mut Reader<'_>) -> Result<Self, CodecError> {
        Ok(Self { tree: read_tree(r)?, signature: Part::read(r)? })
    }
}

pub(crate) fn write_tree(w: &mut Writer, tree: &TreeHead) {
    w.u64(tree.size);
    w.raw(&tree.root);
}

pub(crate) fn read_tree(r: &mut Reader<'_>) -> Result<TreeHead, CodecError> {
    Ok(TreeHead { size: r.u64("log size")?, root: r.array("log root")? })
}

/// The most hashes in a proof about a tree whose size has 64 bits.
pub(crate) const MAX_PROOF: usize = 65;
