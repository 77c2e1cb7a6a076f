//! Ordinary ECDSA signatures: their encodings and their verification.

use crate::curve::{Curve, CurvePoint};
use k256::ecdsa::{RecoveryId, signature::hazmat::PrehashVerifier};
use sha2::{Digest, Sha256};

/// The reason for which a signature is refused.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum SignatureError {
    /// The bytes do not encode two numbers in the range of a signature.
    #[error("not an ECDSA signature in the expected encoding (strict DER, or 64 bytes of r and s)")]
    Encoding,
    /// The signature is not valid for this key and message.
    #[error("the signature does not verify")]
    Mismatch,
}

/// An ECDSA signature `(r, s)` on either curve, not yet verified.
// secp256k1 has the larger order, so its type can hold the signatures of both curves.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Signature(k256::ecdsa::Signature);

impl Signature {
    /// Decodes the 64 bytes `r ‖ s`, the form of JWS and PKCS#11.
    ///
    /// # Errors
    /// [`SignatureError::Encoding`].
    pub fn from_bytes(bytes: &[u8]) -> Result<Self, SignatureError> {
        k256::ecdsa::Signature::from_slice(bytes).map(Self).map_err(|_| SignatureError::Encoding)
    }

    /// Decodes strict DER, the form of X.509 and OpenSSL.
    ///
    /// # Errors
    /// [`SignatureError::Encoding`].
    pub fn from_der(bytes: &[u8]) -> Result<Self, SignatureError> {
        k256::ecdsa::Signature::from_der(bytes).map(Self).map_err(|_| SignatureError::Encoding)
    }

    /// Returns `r ‖ s`, both big-endian.
    #[must_use]
    pub fn to_bytes(&self) -> [u8; 64] {
        self.0.to_bytes().into()
    }

    /// Returns the DER encoding, at most 72 bytes.
    #[must_use]
    pub fn to_der(&self) -> Vec<u8> {
        self.0.to_der().as_bytes().to_vec()
    }

    /// Returns the number, 0 to 3, with which wallets recover `key` from this signature. Bit 0 is
    /// the parity of the nonce point's `y`, and bit 1 is set if its `x` exceeds the group order.
    ///
    /// # Errors
    /// [`SignatureError::Mismatch`].
    pub fn recovery_id(&self, key: &CurvePoint, digest: &[u8; 32]) -> Result<u8, SignatureError> {
        (0..=RecoveryId::MAX)
            .find(|id| self.recovers(key, digest, *id).unwrap_or(false))
            .ok_or(SignatureError::Mismatch)
    }

    fn recovers(&self, key: &CurvePoint, digest: &[u8; 32], id: u8) -> Checked<bool> {
        let id = RecoveryId::try_from(id)?;
        let key_bytes = key.to_compressed();
        Ok(match key.curve() {
            Curve::P256 => {
                p256::ecdsa::VerifyingKey::recover_from_prehash(digest, &self.on_p256()?, id)?
                    == p256::ecdsa::VerifyingKey::from_sec1_bytes(&key_bytes)?
            }
            Curve::Secp256k1 => {
                k256::ecdsa::VerifyingKey::recover_from_prehash(digest, &self.0, id)?
                    == k256::ecdsa::VerifyingKey::from_sec1_bytes(&key_bytes)?
            }
        })
    }

    fn check(&self, key: &CurvePoint, digest: &[u8; 32]) -> Checked<()> {
        let key_bytes = key.to_compressed();
        match key.curve() {
            Curve::P256 => p256::ecdsa::VerifyingKey::from_sec1_bytes(&key_bytes)?
                .verify_prehash(digest, &self.on_p256()?),
            // k256 refuses a high s as Bitcoin does, but the standard and OpenSSL make and accept it.
            Curve::Secp256k1 => k256::ecdsa::VerifyingKey::from_sec1_bytes(&key_bytes)?
                .verify_prehash(digest, &self.0.normalize_s()),
        }
    }

    fn on_p256(&self) -> Checked<p256::ecdsa::Signature> {
        p256::ecdsa::Signature::from_slice(&self.to_bytes())
    }
}

type Checked<T> = Result<T, k256::ecdsa::Error>;

/// Returns the SHA-256 digest that a signature of `message` covers.
#[must_use]
pub fn digest(message: &[u8]) -> [u8; 32] {
    Sha256::digest(message).into()
}

/// Verifies a signature of a message. Both a low and a high `s` are valid.
///
/// # Errors
/// [`SignatureError::Mismatch`].
pub fn verify(
    key: &CurvePoint,
    message: &[u8],
    signature: &Signature,
) -> Result<(), SignatureError> {
    verify_digest(key, &digest(message), signature)
}

/// Verifies a signature of a digest. Both a low and a high `s` are valid.
///
/// # Security
/// The verifier must have computed the digest. Anybody can make a signature for a digest of their
/// own making.
///
/// # Errors
/// [`SignatureError::Mismatch`].
pub fn verify_digest(
    key: &CurvePoint,
    digest: &[u8; 32],
    signature: &Signature,
) -> Result<(), SignatureError> {
    signature.check(key, digest).map_err(|_| SignatureError::Mismatch)
}
