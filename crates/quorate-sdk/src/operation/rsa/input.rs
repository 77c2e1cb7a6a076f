//! What nodes raise to their pieces: a padded digest, or a ciphertext.

use quorate_crypto::rsa::{
    self, Ciphertext, Item, Partial, PublicKey, Root, Seats, ShareError, Sharing,
};
use quorate_types::{
    EpochName, Format, NodeIndex, Operation,
    rsa_signing::{OaepItem, RsaItem, short_digest},
};
use sha2::{Digest, Sha256};

/// A number whose root a quorum computes.
pub(super) trait Input: Clone + Send + Sync + 'static {
    const OPERATION: Operation;
    type Root: Send;

    /// Returns the item of a request.
    fn encode(&self, epoch: EpochName, signers: Vec<NodeIndex>) -> Vec<u8>;

    /// Returns the digest that approvers see.
    fn digest(&self) -> [u8; 32];

    /// Returns the verified root.
    fn root(&self, key: &PublicKey, partials: Vec<&Partial>) -> Result<Self::Root, ShareError>;

    /// Checks the proof of one seat among the signers.
    fn verify(
        &self,
        sharing: &Sharing,
        signers: Seats,
        seat: usize,
        partial: &Partial,
    ) -> Result<(), ShareError>;
}

impl Input for Item {
    const OPERATION: Operation = Operation::SignDigest;
    type Root = Vec<u8>;

    fn encode(&self, epoch: EpochName, signers: Vec<NodeIndex>) -> Vec<u8> {
        RsaItem::new(epoch, signers, self.clone()).to_bytes()
    }

    fn digest(&self) -> [u8; 32] {
        short_digest(self.message())
    }

    fn root(&self, key: &PublicKey, partials: Vec<&Partial>) -> Result<Vec<u8>, ShareError> {
        rsa::combine(key, self, partials)
    }

    fn verify(
        &self,
        sharing: &Sharing,
        signers: Seats,
        seat: usize,
        partial: &Partial,
    ) -> Result<(), ShareError> {
        sharing.verify_partial(signers, seat, self, partial)
    }
}

impl Input for Ciphertext {
    const OPERATION: Operation = Operation::Decrypt;
    type Root = Root;

    fn encode(&self, epoch: EpochName, signers: Vec<NodeIndex>) -> Vec<u8> {
        OaepItem::new(epoch, signers, self.as_bytes().to_vec()).to_bytes()
    }

    fn digest(&self) -> [u8; 32] {
        Sha256::digest(self.as_bytes()).into()
    }

    fn root(&self, key: &PublicKey, partials: Vec<&Partial>) -> Result<Root, ShareError> {
        self.combine(key, partials)
    }

    fn verify(
        &self,
        sharing: &Sharing,
        signers: Seats,
        seat: usize,
        partial: &Partial,
    ) -> Result<(), ShareError> {
        sharing.verify_decryption(signers, seat, self, partial)
    }
}
