//! Signed bytes: what operators sign together, and the signatures of nodes in certificates.

use crate::{
    encoding::codec::{CodecError, Part, Reader, Writer, ascending},
    ids::{Fingerprint, NodeIndex},
};
use quorate_crypto::{IdentityKey, PublicKey, Signature, hash::Label};

/// The largest signed body, in bytes. A roster with many nodes needs this much.
pub const MAX_BODY: usize = 64 * 1024;

/// The most signatures that a body can have.
pub const MAX_SIGNATURES: usize = 64;

/// A signature with the key that made it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Signer {
    /// The public key of the signer.
    pub key: PublicKey,
    /// The signature over `label ‖ fingerprint ‖ body`.
    pub signature: Signature,
}

impl Part for Signer {
    fn write(&self, w: &mut Writer) {
        self.key.write(w);
        self.signature.write(w);
    }
    fn read(r: &mut Reader<'_>) -> Result<Self, CodecError> {
        Ok(Self { key: Part::read(r)?, signature: Part::read(r)? })
    }
}

/// A body with its signatures, one for each signer, sorted by key. Nothing is verified yet.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Signed {
    /// The canonical bytes that were signed.
    pub body: Vec<u8>,
    signers: Vec<Signer>,
}

impl Signed {
    /// Returns a body without signatures.
    #[must_use]
    pub fn unsigned(body: Vec<u8>) -> Self {
        Self { body, signers: Vec::new() }
    }

    /// Signs the body, and replaces an earlier signature by the same key.
    pub fn sign(&mut self, key: &IdentityKey, label: Label, fingerprint: &Fingerprint) {
        let signature = key.sign(label, fingerprint.as_bytes(), &self.body);
        self.add(Signer { key: key.public(), signature });
    }

    /// Adds a signature made elsewhere, and replaces an earlier one by the same key.
    pub fn add(&mut self, signer: Signer) {
        // Keep the list sorted, as its encoding requires.
        match self.signers.binary_search_by_key(&signer.key, |s| s.key) {
            Ok(at) => self.signers[at] = signer,
            Err(at) => self.signers.insert(at, signer),
        }
    }

    /// Returns the signatures, sorted by key.
    #[must_use]
    pub fn signers(&self) -> &[Signer] {
        &self.signers
    }

    /// Returns the unverified signature under this key.
    pub(crate) fn signature_by(&self, key: &PublicKey) -> Option<Signature> {
        self.signers.iter().find(|signer| signer.key == *key).map(|signer| signer.signature)
    }

    /// Returns the signers who are `allowed` and whose signature over the body is valid. Each
    /// signature is verified strictly and separately. To count operators, use
    /// [`Roster::operator_signers`](crate::Roster::operator_signers), which demands their SSH keys too.
    pub fn valid<'a>(
        &'a self,
        label: Label,
        fingerprint: &'a Fingerprint,
        allowed: impl Fn(&PublicKey) -> bool + 'a,
    ) -> impl Iterator<Item = PublicKey> + 'a {
        self.signers
            .iter()
            // First the cheap test: signatures by strangers are not verified.
            .filter(move |s| allowed(&s.key))
            .filter(move |s| {
                s.key.verify(label, fingerprint.as_bytes(), &self.body, &s.signature).is_ok()
            })
            .map(|s| s.key)
    }
}

impl Part for Signed {
    fn write(&self, w: &mut Writer) {
        w.bytes(&self.body);
        w.list(&self.signers);
    }
    fn read(r: &mut Reader<'_>) -> Result<Self, CodecError> {
        // The body stays undecoded, so signatures are checked over exactly the received bytes.
        let body = r.bytes(MAX_BODY, "signed body")?.to_vec();
        let signers: Vec<Signer> = r.list(MAX_SIGNATURES, "signatures")?;
        // One signature for each key, so that no signer counts twice towards a quorum.
        ascending(&signers, "signatures", |s| s.key)?;
        Ok(Self { body, signers })
    }
}

/// A node's signature in a certificate. The committee lists the key for the index.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct NodeSignature {
    /// The index of the signing node.
    pub node: NodeIndex,
    /// The signature over the epoch ([`crate::EpochPublic::sign_receipt`]).
    pub signature: Signature,
}

impl Part for NodeSignature {
    fn write(&self, w: &mut Writer) {
        self.node.write(w);
        self.signature.write(w);
    }
    fn read(r: &mut Reader<'_>) -> Result<Self, CodecError> {
        Ok(Self { node: Part::read(r)?, signature: Part::read(r)? })
    }
}
