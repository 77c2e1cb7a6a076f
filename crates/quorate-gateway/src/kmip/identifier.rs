//! The identifier of a derived key: `q1-VERSION-BITS-RANDOM-CHECK`.
//!
//! It holds all that the derivation needs, so a client's keys outlast the gateway's store. Any input
//! derives *some* key. The check keeps a mistyped identifier, another owner, or another Quorate key
//! of the same name from yielding a wrong one unnoticed. It is public, and authenticates nothing.

use quorate_sdk::KeyVersion;
use sha2::{Digest, Sha256};

/// The start of every such identifier, with the version of the format.
pub(super) const PREFIX: &str = "q1-";
/// The lengths of AES keys in bits; 512 is a pair for XTS.
pub(super) const LENGTHS: [usize; 4] = [128, 192, 256, 512];

/// The fields of an identifier, without its check.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct DerivedId {
    /// The version of the Quorate key.
    pub(super) version: KeyVersion,
    pub(super) bits: usize,
    pub(super) random: u128,
}

impl DerivedId {
    /// Reads the fields. The text is genuine only if [`DerivedId::to_text`] reproduces it.
    pub(super) fn parse(text: &str) -> Option<Self> {
        let mut fields = text.strip_prefix(PREFIX)?.split('-');
        Some(Self {
            version: KeyVersion::new(fields.next()?.parse().ok()?)?,
            bits: fields.next()?.parse().ok().filter(|bits| LENGTHS.contains(bits))?,
            random: u128::from_str_radix(fields.next()?, 16).ok()?,
        })
    }

    pub(super) fn to_text(self, public_key: &[u8; 32], owner: &str) -> String {
        let fields = format!("{PREFIX}{}-{}-{:032x}-", self.version, self.bits, self.random);
        // The fields end at their fourth hyphen, so the parts need no lengths.
        let parts = [LABEL, public_key, fields.as_bytes(), owner.as_bytes()];
        let check = hex::encode(&Sha256::digest(parts.concat())[..8]);
        fields + &check
    }
}

const LABEL: &[u8] = b"quorate/v1/kmip-id";
