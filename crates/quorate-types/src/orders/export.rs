//! Exports: the order that hands a key to a recipient outside the cluster, and the shares that
//! nodes seal for that recipient.

use crate::{
    encoding::codec::{CodecError, Format, Part, Reader, Writer},
    ids::{EpochName, Fingerprint, Hash, KeyName, KeyVersion, NodeIndex},
    orders::order::{OrderError, broken_rule},
};
use quorate_crypto::{
    IdentityKey, PublicKey, RecipientKey, SecretScalar, Signature,
    export::{self, ExportError, SEALED_LEN},
    group::Group,
    hash::Label,
};
use rand_core::CryptoRng;

/// The most export orders that a node accepts for one key version.
pub const MAX_EXPORTS: usize = 64;

/// The action that opens or closes the export of one key version.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ExportKey {
    /// The name of the key.
    pub name: KeyName,
    /// The version of the key.
    pub version: KeyVersion,
    /// The step to take: open or close.
    pub step: ExportStep,
}

/// The step that an export order asks for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ExportStep {
    /// Opens an export. Until the order expires or another one closes the export, every node seals
    /// its share to the recipient, and takes part in no new epoch of the key version.
    Open {
        /// The recipient's X25519 public key. The owner of its secret half can reconstruct the key.
        recipient: [u8; 32],
        /// Confirms that the export may begin at once, so that no other operator has time to object.
        /// Without it, a node opens the export only after the key's cooling-off time.
        danger_no_cooling_off: bool,
    },
    /// Closes an export before its order expires. Shares that were sealed before stay readable for
    /// the recipient.
    Close {
        /// The hash of the order that opened the export.
        order: Hash,
    },
}

impl ExportKey {
    /// Returns the recipient, if the order opens an export.
    #[must_use]
    pub fn recipient(&self) -> Option<&[u8; 32]> {
        match &self.step {
            ExportStep::Open { recipient, .. } => Some(recipient),
            ExportStep::Close { .. } => None,
        }
    }

    pub(crate) fn check(&self, predecessor: &Hash) -> Result<(), OrderError> {
        // The export order belongs to no chain. Its predecessor shows which state the signers knew.
        if *predecessor == Hash::default() {
            return broken_rule(
                "an export names the newest order of the key's chain that its signers saw",
            );
        }
        match &self.step {
            // With such a key anyone could compute the shared secret and open the shares.
            ExportStep::Open { recipient, .. } if !export::is_recipient(recipient) => broken_rule(
                "the recipient's X25519 key is of small order: make one with `quorate key export-keygen`",
            ),
            _ => Ok(()),
        }
    }
}

impl Part for ExportKey {
    fn write(&self, w: &mut Writer) {
        self.name.write(w);
        self.version.write(w);
        match &self.step {
            ExportStep::Open { recipient, danger_no_cooling_off } => {
                w.u8(1);
                w.raw(recipient);
                w.bool(*danger_no_cooling_off);
            }
            ExportStep::Close { order } => {
                w.u8(2);
                order.write(w);
            }
        }
    }
    fn read(r: &mut Reader<'_>) -> Result<Self, CodecError> {
        let name = Part::read(r)?;
        let version = Part::read(r)?;
        let step = match r.u8("export")? {
            1 => ExportStep::Open {
                recipient: r.array("recipient")?,
                danger_no_cooling_off: r.bool("danger_no_cooling_off")?,
            },
            2 => ExportStep::Close { order: Part::read(r)? },
            other => {
                return Err(CodecError::invalid("export", format!("{other} is not known here")));
            }
        };
        Ok(Self { name, version, step })
    }
}

/// The identification of a sealed share. The seal and the node's signature bind it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ShareScope {
    /// The fingerprint of the cluster.
    pub fingerprint: Fingerprint,
    /// The name of the key.
    pub key: KeyName,
    /// The version of the key.
    pub version: KeyVersion,
    /// The epoch of the share. Shares of different epochs cannot be combined.
    pub epoch: EpochName,
    /// The node that holds the share.
    pub node: NodeIndex,
    /// The hash of the export order.
    pub order: Hash,
    /// The X25519 public key of the recipient, from the order.
    pub recipient: [u8; 32],
}

impl Part for ShareScope {
    fn write(&self, w: &mut Writer) {
        self.fingerprint.write(w);
        self.key.write(w);
        self.version.write(w);
        self.epoch.write(w);
        self.node.write(w);
        self.order.write(w);
        w.raw(&self.recipient);
    }
    fn read(r: &mut Reader<'_>) -> Result<Self, CodecError> {
        Ok(Self {
            fingerprint: Part::read(r)?,
            key: Part::read(r)?,
            version: Part::read(r)?,
            epoch: Part::read(r)?,
            node: Part::read(r)?,
            order: Part::read(r)?,
            recipient: r.array("recipient")?,
        })
    }
}

impl ShareScope {
    /// Returns the bytes that the seal binds, HPKE's `info`.
    fn info(&self) -> Vec<u8> {
        let mut w = Writer::new();
        self.write(&mut w);
        w.finish()
    }
}

/// A node's share, encrypted to the recipient of an export.
///
/// The node makes it once and keeps it, so that repeated requests get the same bytes.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SealedShare {
    /// The identification of the share.
    pub scope: ShareScope,
    /// The encapsulated key of HPKE.
    pub encapsulated: [u8; 32],
    /// The share, encrypted to the recipient.
    pub sealed: [u8; SEALED_LEN],
    /// The node's signature over all these fields. It makes a wrong share evidence against the
    /// node.
    pub signature: Signature,
}

impl SealedShare {
    /// Seals and signs a share.
    ///
    /// # Errors
    /// [`ExportError`].
    pub fn seal(
        scope: ShareScope,
        share: &SecretScalar,
        identity: &IdentityKey,
        rng: &mut impl CryptoRng,
    ) -> Result<Self, ExportError> {
        let (encapsulated, sealed) = export::seal(&scope.recipient, share, &scope.info(), rng)?;
        // The signature also covers the encrypted bytes, so the recipient can prove a wrong share
        // to others.
        let mut sealed_share = Self { scope, encapsulated, sealed, signature: Signature([0; 64]) };
        let fingerprint = sealed_share.scope.fingerprint;
        sealed_share.signature =
            identity.sign(Label::SIG_EXPORT, fingerprint.as_bytes(), &sealed_share.body());
        Ok(sealed_share)
    }

    /// Returns whether the node has signed this sealed share. Only the recipient can check the
    /// share inside.
    #[must_use]
    pub fn verifies(&self, identity: &PublicKey) -> bool {
        let fingerprint = self.scope.fingerprint.as_bytes();
        identity.verify(Label::SIG_EXPORT, fingerprint, &self.body(), &self.signature).is_ok()
    }

    /// Decrypts a share mod ℓ. The caller still has to compare it with the epoch's commitments.
    ///
    /// # Errors
    /// [`ExportError`].
    pub fn open(&self, recipient: &RecipientKey) -> Result<SecretScalar, ExportError> {
        self.open_in(Group::Ristretto255, recipient)
    }

    /// Decrypts the share of a key over `group`, which the caller still has to verify.
    ///
    /// # Errors
    /// [`ExportError`].
    pub fn open_in(
        &self,
        group: Group,
        recipient: &RecipientKey,
    ) -> Result<SecretScalar, ExportError> {
        // The scope is HPKE's `info`, so a share relabelled for another node or epoch does not
        // open.
        recipient.open_in(group, &self.encapsulated, &self.sealed, &self.scope.info())
    }

    fn body(&self) -> Vec<u8> {
        let mut w = Writer::new();
        self.write_body(&mut w);
        w.finish()
    }

    fn write_body(&self, w: &mut Writer) {
        self.scope.write(w);
        w.raw(&self.encapsulated);
        w.raw(&self.sealed);
    }
}

impl Part for SealedShare {
    fn write(&self, w: &mut Writer) {
        self.write_body(w);
        self.signature.write(w);
    }
    fn read(r: &mut Reader<'_>) -> Result<Self, CodecError> {
        Ok(Self {
            scope: Part::read(r)?,
            encapsulated: r.array("encapsulated key")?,
            sealed: r.array("sealed share")?,
            signature: Part::read(r)?,
        })
    }
}

impl Format for SealedShare {
    const KIND: &'static str = "QXSH";
}
