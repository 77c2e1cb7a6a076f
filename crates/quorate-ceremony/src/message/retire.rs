//! Step 5. Enough members serve the epoch, so every node stores its record and erases superseded
//! shares. The record of a genesis is the birth certificate. That of a reshare is the retire
//! certificate of all lower epochs.

use super::statement;
use quorate_crypto::{IdentityKey, PublicKey, Signature, hash::Label};
use quorate_types::{CodecError, EpochPublic, Format, KeyRecord, NodeIndex, Part, Reader, Writer};

/// Asks a node to make an epoch current.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RetireRequest {
    /// Order, certificate and at least `q` active signatures.
    pub record: KeyRecord,
    /// In a reshare: the birth certificate, for a node without history.
    pub birth: Option<KeyRecord>,
}

impl Part for RetireRequest {
    fn write(&self, w: &mut Writer) {
        self.record.write(w);
        w.option(self.birth.as_ref());
    }
    fn read(r: &mut Reader<'_>) -> Result<Self, CodecError> {
        Ok(Self { record: Part::read(r)?, birth: r.option("birth certificate")? })
    }
}

impl Format for RetireRequest {
    const KIND: &'static str = "QC5R";
    const VERSION: u16 = 2;
}

/// A node's signed report that it has stored the record and erased superseded shares.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RetireAnswer {
    /// The node that reports.
    pub node: NodeIndex,
    /// Whether the node holds a share of the epoch and serves it.
    pub serving: bool,
    /// The node's signature over these fields and the epoch.
    pub signature: Signature,
}

impl RetireAnswer {
    /// Signs a report about this epoch.
    #[must_use]
    pub fn sign(
        public: &EpochPublic,
        node: NodeIndex,
        serving: bool,
        identity: &IdentityKey,
    ) -> Self {
        let bytes = signed_bytes(public, node, serving);
        let signature = identity.sign(Label::SIG_ERASED, public.fingerprint.as_bytes(), &bytes);
        Self { node, serving, signature }
    }

    /// Returns whether it is `identity`'s report about this epoch.
    #[must_use]
    pub fn verifies(&self, public: &EpochPublic, identity: &PublicKey) -> bool {
        let bytes = signed_bytes(public, self.node, self.serving);
        identity
            .verify(Label::SIG_ERASED, public.fingerprint.as_bytes(), &bytes, &self.signature)
            .is_ok()
    }
}

fn signed_bytes(public: &EpochPublic, node: NodeIndex, serving: bool) -> Vec<u8> {
    let mut bytes = statement(&[&public.key, &public.version, &public.epoch, &node]);
    // The flag is signed, so a relay cannot hide that a member lacks its share.
    bytes.push(u8::from(serving));
    bytes
}

impl Part for RetireAnswer {
    fn write(&self, w: &mut Writer) {
        self.node.write(w);
        w.bool(self.serving);
        self.signature.write(w);
    }
    fn read(r: &mut Reader<'_>) -> Result<Self, CodecError> {
        Ok(Self { node: Part::read(r)?, serving: r.bool("serving")?, signature: Part::read(r)? })
    }
}

impl Format for RetireAnswer {
    const KIND: &'static str = "QC5A";
}
