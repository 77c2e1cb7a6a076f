//! A custodian's seed on paper, and the card with its public keys.

use crate::authored::{Authored, read_sealing_key};
use quorate_crypto::{
    IdentityKey, PublicKey, SecretBytes,
    hash::{Label, hash32},
    hybrid::{OpeningKey, SealingKey},
};
use quorate_types::{
    CodecError, Format, Jurisdiction, Part, PartyName, Reader, Writer, armor::Title, paper,
};
use rand_core::CryptoRng;
use std::fmt;
use zeroize::Zeroizing;

/// A custodian's only secret, for one generation. It is wiped on drop and never printed.
pub struct Seed(SecretBytes<32>);

impl Seed {
    /// Draws a seed.
    pub fn generate(rng: &mut impl CryptoRng) -> Self {
        Self(SecretBytes::random(rng))
    }

    /// Reads a seed from its lines, which have the form of an identity key's.
    ///
    /// # Errors
    /// [`CodecError`] with the line that is mistyped.
    pub fn from_paper<L: AsRef<str>>(lines: &[L]) -> Result<Self, CodecError> {
        Ok(Self(SecretBytes::new(*paper::read(lines)?.seed())))
    }

    /// Returns the lines to write down.
    #[must_use]
    pub fn to_paper(&self) -> Vec<Zeroizing<String>> {
        paper::write(&IdentityKey::from_seed(self.0.expose()))
    }

    /// Returns the key that signs the custodian's card, notes and parcels.
    #[must_use]
    pub fn signing_key(&self) -> IdentityKey {
        IdentityKey::from_seed(&self.derive(Label::CUSTODIAN_SIGN))
    }

    /// Returns the public key by which generations name the custodian.
    #[must_use]
    pub fn public(&self) -> PublicKey {
        self.signing_key().public()
    }

    /// Returns the key that opens what nodes have dealt to the custodian.
    #[must_use]
    pub fn opening_key(&self) -> OpeningKey {
        OpeningKey::from_seed(&self.derive(Label::CUSTODIAN_OPEN))
    }

    /// Signs the card that operators put into a backup order.
    #[must_use]
    pub fn card(&self, name: PartyName, jurisdiction: Jurisdiction) -> CustodianCard {
        let custodian = Custodian { name, jurisdiction, key: self.opening_key().public() };
        Authored::sign(custodian, &self.signing_key())
    }

    fn derive(&self, label: Label) -> Zeroizing<[u8; 32]> {
        Zeroizing::new(hash32(label, &[self.0.expose()]))
    }
}

impl fmt::Debug for Seed {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Seed([redacted])")
    }
}

/// A person who keeps a seed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Custodian {
    /// The name that operators know.
    pub name: PartyName,
    /// The country whose authorities can reach the person or the paper.
    pub jurisdiction: Jurisdiction,
    /// The key to which nodes seal.
    pub key: SealingKey,
}

impl Custodian {
    /// The title of a card in a text.
    pub const TITLE: Title = Title("QUORATE CUSTODIAN");
}

/// A custodian's own statement of its name and keys.
pub type CustodianCard = Authored<Custodian>;

impl Part for Custodian {
    fn write(&self, w: &mut Writer) {
        self.name.write(w);
        self.jurisdiction.write(w);
        w.raw(self.key.as_bytes());
    }
    fn read(r: &mut Reader<'_>) -> Result<Self, CodecError> {
        Ok(Self { name: Part::read(r)?, jurisdiction: Part::read(r)?, key: read_sealing_key(r)? })
    }
}

impl Format for Custodian {
    const KIND: &'static str = "QCUC";
}
