//! The encoding of a ciphertext in 240 bytes.

use crate::group::{DecodeError, PointBytes, ScalarBytes, decode_scalar};

/// The length of an encoded ciphertext.
pub const CIPHERTEXT_LEN: usize = 240;

/// The length of a wrapped payload key, 32 bytes and a tag of 16.
pub(super) const WRAPPED_LEN: usize = 48;

/// The reason for which a ciphertext is refused. Its maker is at fault, or a party that relayed it.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum CiphertextFault {
    /// The ciphertext does not have 240 bytes.
    #[error("a TDH2 ciphertext has {CIPHERTEXT_LEN} bytes, got {got}")]
    Length {
        /// The length of the bytes.
        got: usize,
    },
    /// A point or the scalar is not canonical, or a point is the identity.
    #[error("a field of the ciphertext is refused: {0}")]
    Decode(#[from] DecodeError),
    /// The proof is invalid. The ciphertext was changed, or made for another key, version, cluster
    /// or label.
    #[error("the ciphertext's proof fails: changed, or made for another key, cluster or context")]
    Proof,
}

/// A TDH2 ciphertext, which encapsulates a payload key. It is not verified yet.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Ciphertext {
    /// The point `U = r·B`.
    pub(super) u: PointBytes,
    /// The point `Ū = r·B2`.
    pub(super) u2: PointBytes,
    /// The point `W = s·B`.
    pub(super) w: PointBytes,
    /// The point `W̄ = s·B2`.
    pub(super) w2: PointBytes,
    /// The response `z = s + e·r`.
    pub(super) z: ScalarBytes,
    /// The commitment to the key that wraps the payload key.
    pub(super) commitment: [u8; 32],
    /// The payload key, encrypted with AES-256-GCM.
    pub(super) wrapped: [u8; WRAPPED_LEN],
}

impl Ciphertext {
    /// Reads `U ‖ Ū ‖ W ‖ W̄ ‖ z ‖ commitment ‖ wrapped`. It checks the length and that `z` is
    /// canonical; [`super::verify`] decodes the points.
    ///
    /// # Errors
    /// [`CiphertextFault::Length`], [`CiphertextFault::Decode`].
    pub fn from_bytes(bytes: &[u8]) -> Result<Self, CiphertextFault> {
        let length = CiphertextFault::Length { got: bytes.len() };
        let bytes: &[u8; CIPHERTEXT_LEN] = bytes.try_into().map_err(|_| length)?;
        let ciphertext = Self {
            u: field(bytes, 0),
            u2: field(bytes, 32),
            w: field(bytes, 64),
            w2: field(bytes, 96),
            z: field(bytes, 128),
            commitment: field(bytes, 160),
            wrapped: field(bytes, 192),
        };
        // The challenge does not cover z, so z + ℓ would be a second form of the ciphertext.
        decode_scalar(&ciphertext.z)?;
        Ok(ciphertext)
    }

    /// Returns the 240 bytes that [`Ciphertext::from_bytes`] reads.
    #[must_use]
    pub fn to_bytes(&self) -> [u8; CIPHERTEXT_LEN] {
        let mut out = [0; CIPHERTEXT_LEN];
        // All fields have fixed sizes, so they follow each other without lengths.
        let fields: [&[u8]; 7] =
            [&self.u, &self.u2, &self.w, &self.w2, &self.z, &self.commitment, &self.wrapped];
        let mut unfilled = &mut out[..];
        for field in fields {
            let (head, tail) = unfilled.split_at_mut(field.len());
            head.copy_from_slice(field);
            unfilled = tail;
        }
        out
    }
}

fn field<const N: usize>(bytes: &[u8; CIPHERTEXT_LEN], at: usize) -> [u8; N] {
    let mut out = [0; N];
    out.copy_from_slice(&bytes[at..at + N]);
    out
}
