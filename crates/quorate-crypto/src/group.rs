//! The group ristretto255 with strict decoding and the second generator. [`Group`] selects the
//! group of a shared polynomial, which may also be edwards25519, P-256 or secp256k1.

mod arithmetic;
mod element;

pub(crate) use arithmetic::{GroupPoint, GroupScalar, with_points, with_scalars};
pub use element::{Element, Group};

use crate::{hash::Label, secret::SecretScalar};
use curve25519_dalek::{
    constants::RISTRETTO_BASEPOINT_POINT,
    ristretto::{CompressedRistretto, RistrettoBasepointTable, RistrettoPoint},
    scalar::Scalar,
    traits::IsIdentity,
};
use sha2::Sha512;
use std::{fmt, sync::LazyLock};
use zeroize::Zeroizing;

/// The canonical encoding of a ristretto255 or edwards25519 point.
pub type PointBytes = [u8; 32];

/// The canonical encoding of a scalar: little-endian and below ℓ.
pub type ScalarBytes = [u8; 32];

/// The reason for which bytes are not a group element or a scalar.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum DecodeError {
    /// The bytes are not the canonical encoding of a point of ristretto255, P-256 or secp256k1.
    #[error("not a canonical point of its group")]
    Point,
    /// The bytes are not the canonical encoding of an edwards25519 point.
    #[error("not a canonical edwards25519 point")]
    Edwards,
    /// The point is outside the subgroup of prime order of edwards25519.
    #[error("a point with a component of small order, which no public value may have")]
    Torsion,
    /// The point is the identity, which no public value may be.
    #[error("the identity point, which no public value may be")]
    Identity,
    /// The scalar is not reduced mod ℓ.
    #[error("not a canonical scalar (must be below the group order)")]
    Scalar,
}

/// The generator `B` of ristretto255.
pub const B: RistrettoPoint = RISTRETTO_BASEPOINT_POINT;

/// The second generator `B2`. It is hashed to the group, so its logarithm `log_B B2` is unknown to
/// all.
pub static B2: LazyLock<RistrettoPoint> =
    LazyLock::new(|| RistrettoPoint::hash_from_bytes::<Sha512>(Label::SECOND_GENERATOR.as_bytes()));

/// The multiples of `B2` for constant-time multiplication.
pub static B2_TABLE: LazyLock<RistrettoBasepointTable> =
    LazyLock::new(|| RistrettoBasepointTable::create(&B2));

/// Decodes a point. Non-canonical encodings and the identity are refused.
///
/// # Errors
/// [`DecodeError::Point`], [`DecodeError::Identity`].
pub fn decode_point(bytes: &PointBytes) -> Result<RistrettoPoint, DecodeError> {
    let point = CompressedRistretto(*bytes).decompress().ok_or(DecodeError::Point)?;
    // Every multiple of the identity is the identity, so it would hide nothing as a key and prove
    // nothing as a base.
    if point.is_identity() { Err(DecodeError::Identity) } else { Ok(point) }
}

/// Decodes a public scalar. Scalars that are not reduced mod ℓ are refused.
///
/// # Errors
/// [`DecodeError::Scalar`].
pub fn decode_scalar(bytes: &ScalarBytes) -> Result<Scalar, DecodeError> {
    Option::from(Scalar::from_canonical_bytes(*bytes)).ok_or(DecodeError::Scalar)
}

/// Returns the canonical encoding of a point.
#[must_use]
pub fn encode_point(point: &RistrettoPoint) -> PointBytes {
    point.compress().0
}

/// Multiplies many points by a secret, in constant time for the secret, and encodes the results.
///
/// dalek's batch encoding doubles each point, and all points share one field inversion. So each
/// point is first multiplied by half of the secret.
pub(crate) fn times_batch<'a>(
    secret: &SecretScalar,
    points: impl Iterator<Item = &'a RistrettoPoint>,
) -> Vec<PointBytes> {
    // 2·((x/2)·P) = x·P
    let half = SecretScalar::new(secret.expose().div_by_2());
    let halves: Zeroizing<Vec<RistrettoPoint>> =
        Zeroizing::new(points.map(|p| half.expose() * p).collect());
    RistrettoPoint::double_and_compress_batch(halves.iter()).into_iter().map(|c| c.0).collect()
}

/// A public point with its encoding, so that transcripts need not encode it again (3.5 µs each). It
/// is never the identity, and both parts always agree.
#[derive(Clone, Copy, PartialEq, Eq)]
pub struct EncodedPoint {
    point: RistrettoPoint,
    bytes: PointBytes,
}

impl EncodedPoint {
    /// Erases a secret point that is about to be dropped.
    pub(crate) fn wipe(&mut self) {
        zeroize::Zeroize::zeroize(&mut self.point);
        zeroize::Zeroize::zeroize(&mut self.bytes);
    }

    /// Encodes a point that is not the identity.
    ///
    /// # Errors
    /// [`DecodeError::Identity`].
    pub fn new(point: RistrettoPoint) -> Result<Self, DecodeError> {
        if point.is_identity() {
            return Err(DecodeError::Identity);
        }
        Ok(Self { point, bytes: encode_point(&point) })
    }

    /// Decodes a point as [`decode_point`] does.
    ///
    /// # Errors
    /// [`DecodeError::Point`], [`DecodeError::Identity`].
    pub fn decode(bytes: &PointBytes) -> Result<Self, DecodeError> {
        // Only canonical encodings decode, so the input already is the point's encoding.
        Ok(Self { point: decode_point(bytes)?, bytes: *bytes })
    }

    /// Returns the point without its encoding.
    #[must_use]
    pub const fn point(&self) -> &RistrettoPoint {
        &self.point
    }

    /// Returns the canonical encoding.
    #[must_use]
    pub const fn bytes(&self) -> &PointBytes {
        &self.bytes
    }
}

impl fmt::Debug for EncodedPoint {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "EncodedPoint({:02x}{:02x}…)", self.bytes[0], self.bytes[1])
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_identity_and_non_canonical_bytes_are_refused() {
        assert_eq!(decode_point(&[0; 32]), Err(DecodeError::Identity));
        assert_eq!(decode_point(&[0xff; 32]), Err(DecodeError::Point));
        let mut negative = encode_point(&B);
        negative[0] ^= 1; // odd s is the negative, non-canonical root
        assert_eq!(decode_point(&negative), Err(DecodeError::Point));
        assert_eq!(decode_point(&encode_point(&B)), Ok(B));
    }

    #[test]
    fn the_group_order_is_no_scalar() {
        let order = hex::decode("edd3f55c1a631258d69cf7a2def9de1400000000000000000000000000000010")
            .unwrap();
        assert_eq!(decode_scalar(&order.try_into().unwrap()), Err(DecodeError::Scalar));
        assert_eq!(decode_scalar(&[0; 32]), Ok(Scalar::ZERO));
    }
}
