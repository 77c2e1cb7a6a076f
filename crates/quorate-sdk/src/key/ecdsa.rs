//! ECDSA with SHA-256 over P-256 and secp256k1: inputs, public keys and signatures.
//!
//! [`Client::sign_ecdsa`](crate::Client::sign_ecdsa) signs. [`VerifyingKey`](crate::VerifyingKey)
//! has the public key in the formats of other programs.

use crate::{
    error::Error,
    key::{
        Key,
        verifying_key::{mpint, ssh_strings},
    },
};
use quorate_types::Operation;

pub use quorate_crypto::{
    curve::{Curve, CurveError, CurvePoint as PublicKey},
    ecdsa::{Signature, SignatureError, digest, verify, verify_digest},
};

/// The data that nodes get for one signature. Verifiers cannot tell the two forms apart.
#[derive(Clone, Copy, Debug)]
#[non_exhaustive]
pub enum Input<'a> {
    /// A message of at most [`MAX_SIGN_MESSAGE`](crate::MAX_SIGN_MESSAGE) bytes, which nodes hash.
    Message(&'a [u8]),
    /// The hash of a message of any size. The grant must name `sign-digest`. This form is slower,
    /// because presignatures are unsafe for it.
    Digest(&'a [u8; 32]),
}

impl Input<'_> {
    /// Returns the digest that the signature covers.
    #[must_use]
    pub fn digest(&self) -> [u8; 32] {
        match self {
            Self::Message(message) => digest(message),
            Self::Digest(digest) => **digest,
        }
    }

    pub(crate) const fn operation(&self) -> Operation {
        match self {
            Self::Message(_) => Operation::Sign,
            Self::Digest(_) => Operation::SignDigest,
        }
    }

    /// Returns the bytes that travel to the nodes.
    pub(crate) const fn as_bytes(&self) -> &[u8] {
        match self {
            Self::Message(message) => message,
            Self::Digest(digest) => digest.as_slice(),
        }
    }
}

impl Key {
    /// Verifies an ECDSA signature of this key. Like OpenSSL, it accepts a high `s` too.
    ///
    /// # Errors
    /// [`Error::Signature`]; [`Error::WrongPurpose`] or [`Error::Invalid`] for another kind of key.
    pub fn verify_ecdsa(&self, message: &[u8], signature: &Signature) -> Result<(), Error> {
        self.verify_ecdsa_digest(&digest(message), signature)
    }

    /// Verifies like [`Key::verify_ecdsa`], for a digest that the caller has computed. Anybody can
    /// forge a signature for a digest that has no known message.
    ///
    /// # Errors
    /// The same as for [`Key::verify_ecdsa`].
    pub fn verify_ecdsa_digest(
        &self,
        digest: &[u8; 32],
        signature: &Signature,
    ) -> Result<(), Error> {
        verify_digest(&self.must_be_ecdsa()?, digest, signature).map_err(|e| self.mismatch(&e))?;
        self.check_verification()
    }

    /// Returns the public key, and refuses a key of another suite before any node is asked.
    pub(crate) fn must_be_ecdsa(&self) -> Result<PublicKey, Error> {
        self.must_allow(Operation::Sign)?;
        self.ecdsa_public_key().ok_or_else(|| self.signs_otherwise("ECDSA"))
    }
}

/// Encodes a signature as SSH does: `mpint r ‖ mpint s` (RFC 5656, §3.1.2).
#[must_use]
pub fn ssh_signature(signature: &Signature) -> Vec<u8> {
    let bytes = signature.to_bytes();
    ssh_strings(&[&mpint(&bytes[..32]), &mpint(&bytes[32..])])
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ssh_numbers_are_minimal_and_positive() {
        let mut bytes = [0; 64];
        bytes[31] = 0x80;
        bytes[63] = 0x7f;
        let encoded = ssh_signature(&Signature::from_bytes(&bytes).unwrap());
        assert_eq!(encoded, [0, 0, 0, 2, 0, 0x80, 0, 0, 0, 1, 0x7f]);
    }
}
