//! Keys on the curves of ECDSA, with the encodings that other programs use for them.

use crate::{
    group::Group,
    hash::{Label, hash32},
    secret::SecretBytes,
};
use elliptic_curve::sec1::ToSec1Point;
use rand_core::CryptoRng;
use std::fmt;
use zeroize::Zeroizing;

/// The length of a compressed point: the parity of `y`, then `x`.
pub const COMPRESSED_LEN: usize = 33;

/// The content bytes of the object identifier `id-ecPublicKey` (RFC 5480).
pub const EC_PUBLIC_KEY_OID: &[u8] = &[0x2a, 0x86, 0x48, 0xce, 0x3d, 0x02, 0x01];

/// A curve of ECDSA. Each has prime order, so every point but the identity generates it.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
#[non_exhaustive]
pub enum Curve {
    /// NIST P-256, also called secp256r1 and prime256v1.
    P256,
    /// secp256k1 of SEC 2.
    Secp256k1,
}

impl Curve {
    /// All curves.
    pub const ALL: [Self; 2] = [Self::P256, Self::Secp256k1];

    /// Returns the curve's name, as in a JSON Web Key.
    #[must_use]
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::P256 => "P-256",
            Self::Secp256k1 => "secp256k1",
        }
    }

    /// Returns the content bytes of the curve's object identifier.
    #[must_use]
    pub const fn oid(self) -> &'static [u8] {
        match self {
            // 1.2.840.10045.3.1.7
            Self::P256 => &[0x2a, 0x86, 0x48, 0xce, 0x3d, 0x03, 0x01, 0x07],
            // 1.3.132.0.10
            Self::Secp256k1 => &[0x2b, 0x81, 0x04, 0x00, 0x0a],
        }
    }

    /// Returns the group over which keys on this curve are shared.
    #[must_use]
    pub const fn group(self) -> Group {
        match self {
            Self::P256 => Group::P256,
            Self::Secp256k1 => Group::Secp256k1,
        }
    }

    /// Returns the `AlgorithmIdentifier` of a key on this curve (RFC 5480, §2.1).
    fn algorithm(self) -> Vec<u8> {
        der(SEQUENCE, &[&der(OID, &[EC_PUBLIC_KEY_OID]), &der(OID, &[self.oid()])])
    }

    /// Returns the `SubjectPublicKeyInfo` of an encoded point.
    fn spki(self, point: &[u8]) -> Vec<u8> {
        // A bit string begins with the number of its unused bits.
        der(SEQUENCE, &[&self.algorithm(), &der(BIT_STRING, &[&[0], point])])
    }

    /// Returns the hash that stands for a compressed point in a field of 32 bytes.
    pub(crate) fn digest(self, compressed: &[u8]) -> [u8; 32] {
        hash32(Label::CURVE_POINT, &[self.as_str().as_bytes(), compressed])
    }
}

impl fmt::Display for Curve {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.as_str())
    }
}

/// The reason for which bytes are not a public key.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum CurveError {
    /// The bytes do not encode a point of the curve, or encode the identity.
    #[error("not a compressed or uncompressed point of {0}")]
    Point(Curve),
    /// The bytes are malformed, or name another algorithm or curve.
    #[error("not a SubjectPublicKeyInfo that names the curve P-256 or secp256k1")]
    Spki,
}

/// A point of a curve other than the identity: a public key, or the verifying key of a share.
#[derive(Clone, Copy, PartialEq, Eq, Hash)]
pub struct CurvePoint {
    curve: Curve,
    uncompressed: [u8; 65],
}

impl CurvePoint {
    /// Decodes a compressed or uncompressed point (SEC 1, §2.3.4).
    ///
    /// # Errors
    /// [`CurveError::Point`].
    pub fn from_sec1(curve: Curve, bytes: &[u8]) -> Result<Self, CurveError> {
        let invalid = CurveError::Point(curve);
        // The libraries also accept a "compact" form with tag 5, which SEC 1 does not have.
        if !matches!(bytes.first(), Some(2..=4)) {
            return Err(invalid);
        }
        // Parsing checks that the point is on the curve. It is then kept uncompressed.
        let point = match curve {
            Curve::P256 => p256::PublicKey::from_sec1_bytes(bytes).map(|p| p.to_sec1_point(false)),
            Curve::Secp256k1 => {
                k256::PublicKey::from_sec1_bytes(bytes).map(|p| p.to_sec1_point(false))
            }
        };
        let uncompressed =
            point.map_err(|_| invalid)?.as_bytes().try_into().map_err(|_| invalid)?;
        Ok(Self { curve, uncompressed })
    }

    /// Decodes a `SubjectPublicKeyInfo` with a named curve (RFC 5480).
    ///
    /// # Errors
    /// [`CurveError`].
    pub fn from_spki_der(bytes: &[u8]) -> Result<Self, CurveError> {
        // DER is canonical and the point comes last, so encoding it again checks all other bytes.
        for length in [65, COMPRESSED_LEN] {
            let point = &bytes[bytes.len().saturating_sub(length)..];
            if let Some(curve) = Curve::ALL.into_iter().find(|curve| curve.spki(point) == bytes) {
                return Self::from_sec1(curve, point);
            }
        }
        Err(CurveError::Spki)
    }

    /// Returns the curve of the point.
    #[must_use]
    pub const fn curve(&self) -> Curve {
        self.curve
    }

    /// Returns `02 ‖ x` for an even `y`, and `03 ‖ x` for an odd one.
    #[must_use]
    pub fn to_compressed(&self) -> [u8; COMPRESSED_LEN] {
        // Byte 64 is the lowest of `y`. Fill all with the tag, and then put `x` after the first.
        let mut bytes = [2 | (self.uncompressed[64] & 1); COMPRESSED_LEN];
        bytes[1..].copy_from_slice(&self.uncompressed[1..COMPRESSED_LEN]);
        bytes
    }

    /// Returns `04 ‖ x ‖ y`.
    #[must_use]
    pub const fn to_uncompressed(&self) -> [u8; 65] {
        self.uncompressed
    }

    /// Returns the `SubjectPublicKeyInfo` with the named curve and the uncompressed point.
    #[must_use]
    pub fn to_spki_der(&self) -> Vec<u8> {
        self.curve.spki(&self.uncompressed)
    }

    /// Returns the hash of curve and point, which stands for a public key in orders and pins.
    #[must_use]
    pub fn digest(&self) -> [u8; 32] {
        self.curve.digest(&self.to_compressed())
    }
}

impl fmt::Debug for CurvePoint {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let [_, a, b, ..] = self.uncompressed;
        write!(f, "CurvePoint({}, {a:02x}{b:02x}…)", self.curve)
    }
}

/// A private key or a share on a curve: a number above zero and below the curve's order. It is
/// wiped on drop and never printed.
#[derive(Clone)]
pub struct CurveSecret {
    curve: Curve,
    bytes: SecretBytes<32>,
}

impl CurveSecret {
    /// Decodes a big-endian number. Returns `None` for zero, and from the curve's order on.
    #[must_use]
    pub fn from_bytes(curve: Curve, bytes: &[u8; 32]) -> Option<Self> {
        let in_range = match curve {
            Curve::P256 => p256::SecretKey::from_slice(bytes).is_ok(),
            Curve::Secp256k1 => k256::SecretKey::from_slice(bytes).is_ok(),
        };
        in_range.then(|| Self { curve, bytes: SecretBytes::new(*bytes) })
    }

    /// Draws a uniform secret.
    pub fn random(curve: Curve, rng: &mut impl CryptoRng) -> Self {
        // Rejection has no bias. At most one draw in 2³² is repeated.
        loop {
            if let Some(secret) = Self::from_bytes(curve, SecretBytes::random(rng).expose()) {
                return secret;
            }
        }
    }

    /// Returns the curve of the secret.
    #[must_use]
    pub const fn curve(&self) -> Curve {
        self.curve
    }

    /// Returns the big-endian number, wiped on drop.
    #[must_use]
    pub fn to_bytes(&self) -> Zeroizing<[u8; 32]> {
        Zeroizing::new(*self.bytes.expose())
    }

    /// Returns the secret times the generator, in constant time.
    #[must_use]
    pub fn public(&self) -> CurvePoint {
        let bytes = self.bytes.expose();
        // `false` selects the uncompressed form of SEC 1: 04 ‖ x ‖ y.
        let point =
            match self.curve {
                Curve::P256 => p256::SecretKey::from_slice(bytes)
                    .map(|key| key.public_key().to_sec1_point(false)),
                Curve::Secp256k1 => k256::SecretKey::from_slice(bytes)
                    .map(|key| key.public_key().to_sec1_point(false)),
            };
        let point = point.expect("the constructor has checked the range");
        let uncompressed = point.as_bytes().try_into().expect("only the identity is shorter");
        CurvePoint { curve: self.curve, uncompressed }
    }

    /// Returns the key as PKCS#8 (RFC 5208 and RFC 5915), byte for byte as OpenSSL writes it.
    #[must_use]
    pub fn to_pkcs8_der(&self) -> Zeroizing<Vec<u8>> {
        let public = der(PUBLIC_KEY, &[&der(BIT_STRING, &[&[0], &self.public().uncompressed])]);
        // Zeros stand in for the secret until the end, so that no inner buffer ever holds it.
        let key = der(SEQUENCE, &[&[INTEGER, 1, 1], &der(OCTET_STRING, &[&[0; 32]]), &public]);
        let key = der(OCTET_STRING, &[&key]);
        let mut out = der(SEQUENCE, &[&[INTEGER, 1, 0], &self.curve.algorithm(), &key]);
        let end = out.len() - public.len();
        out[end - 32..end].copy_from_slice(self.bytes.expose());
        Zeroizing::new(out)
    }
}

impl fmt::Debug for CurveSecret {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("CurveSecret([redacted])")
    }
}

/// Encodes one DER element from the parts of its content.
fn der(tag: u8, parts: &[&[u8]]) -> Vec<u8> {
    let content = parts.concat();
    let length = u8::try_from(content.len()).expect("an encoded key has less than 256 bytes");
    // From 128 on, DER uses the long form, in which 0x81 announces one byte of length.
    let head: &[u8] = if length < 0x80 { &[tag, length] } else { &[tag, 0x81, length] };
    [head, &content].concat()
}

const INTEGER: u8 = 0x02;
const BIT_STRING: u8 = 0x03;
const OCTET_STRING: u8 = 0x04;
const OID: u8 = 0x06;
const SEQUENCE: u8 = 0x30;
/// The field `[1] publicKey` of an `ECPrivateKey`.
const PUBLIC_KEY: u8 = 0xa1;
