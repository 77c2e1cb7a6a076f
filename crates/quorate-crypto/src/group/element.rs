//! The group of a shared polynomial, which the suite selects at run time.
//!
//! ristretto255 and edwards25519 have the same prime order ℓ and thus the same scalars. P-256 and
//! secp256k1 each have their own.

use super::{
    DecodeError, GroupPoint, GroupScalar, PointBytes, decode_point, encode_point, with_points,
};
use crate::{
    curve::{Curve, CurvePoint},
    secret::SecretScalar,
};
use curve25519_dalek::{
    edwards::{CompressedEdwardsY, EdwardsPoint, SubgroupPoint},
    ristretto::RistrettoPoint,
    traits::IsIdentity,
};
use group::{GroupEncoding, cofactor::CofactorGroup};
use std::fmt;

/// The group in which a polynomial is committed.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub enum Group {
    /// ristretto255 (RFC 9496), for decryption and derivation.
    Ristretto255,
    /// The subgroup of prime order of edwards25519, for Ed25519 signatures.
    Edwards25519,
    /// NIST P-256, for ECDSA.
    P256,
    /// secp256k1, for ECDSA.
    Secp256k1,
}

impl Group {
    /// Returns the curve, if this is a group of ECDSA.
    #[must_use]
    pub const fn curve(self) -> Option<Curve> {
        match self {
            Self::Ristretto255 | Self::Edwards25519 => None,
            Self::P256 => Some(Curve::P256),
            Self::Secp256k1 => Some(Curve::Secp256k1),
        }
    }

    /// Decodes a point of this group. Only canonical encodings of points of prime order are
    /// accepted, so not the identity either.
    ///
    /// # Errors
    /// [`DecodeError`] with the reason. No point of P-256 or secp256k1 fits 32 bytes:
    /// [`CurvePoint::from_sec1`] decodes those.
    pub fn decode(self, bytes: &PointBytes) -> Result<Element, DecodeError> {
        match self {
            Self::Ristretto255 => decode_point(bytes).map(Element::Ristretto),
            Self::Edwards25519 => decode_edwards(bytes).map(Element::Edwards),
            // A point on these curves has 33 bytes, so no 32 bytes encode one.
            Self::P256 | Self::Secp256k1 => Err(DecodeError::Point),
        }
    }

    /// Returns `k·B` in constant time. The result is the identity, which every verifier refuses, if
    /// `k` is zero or no scalar of this group.
    #[must_use]
    pub fn mul_base(self, k: &SecretScalar) -> Element {
        with_points!(self, P => {
            GroupScalar::from_secret(k).map(P::times_generator).unwrap_or_default().to_element()
        })
    }

    /// Returns the additional last part of a dealing's transcript over this group, if it has one.
    ///
    /// The transcripts over ristretto255 are older and have none. They stay distinct, because every
    /// part of a hash is preceded by its length.
    pub(crate) const fn binding(self) -> Option<&'static [u8]> {
        match self {
            Self::Ristretto255 => None,
            Self::Edwards25519 => Some(b"edwards25519"),
            Self::P256 => Some(b"P-256"),
            Self::Secp256k1 => Some(b"secp256k1"),
        }
    }
}

impl fmt::Display for Group {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Ristretto255 => "ristretto255",
            Self::Edwards25519 => "edwards25519",
            Self::P256 => "P-256",
            Self::Secp256k1 => "secp256k1",
        })
    }
}

/// A public element of any group. Elements of different groups are never equal.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Element {
    /// A point of ristretto255.
    Ristretto(RistrettoPoint),
    /// A point of the subgroup of prime order of edwards25519. The type excludes torsion.
    Edwards(SubgroupPoint),
    /// A point of P-256.
    P256(p256::ProjectivePoint),
    /// A point of secp256k1.
    Secp256k1(k256::ProjectivePoint),
}

impl Element {
    /// Returns the group of the element.
    #[must_use]
    pub const fn group(&self) -> Group {
        match self {
            Self::Ristretto(_) => Group::Ristretto255,
            Self::Edwards(_) => Group::Edwards25519,
            Self::P256(_) => Group::P256,
            Self::Secp256k1(_) => Group::Secp256k1,
        }
    }

    /// Returns the 32 bytes that stand for the element in transcripts, orders and pins: its canonical
    /// encoding, or [`CurvePoint::digest`] on P-256 and secp256k1.
    #[must_use]
    pub fn encode(&self) -> PointBytes {
        match self {
            Self::Ristretto(point) => encode_point(point),
            Self::Edwards(point) => EdwardsPoint::from(*point).compress().0,
            Self::P256(point) => Curve::P256.digest(&point.to_bytes()),
            Self::Secp256k1(point) => Curve::Secp256k1.digest(&point.to_bytes()),
        }
    }

    /// Returns the canonical encoding: 32 bytes, or a compressed point of 33 on P-256 and secp256k1.
    #[must_use]
    pub fn to_bytes(&self) -> Vec<u8> {
        match self {
            Self::Ristretto(_) | Self::Edwards(_) => self.encode().to_vec(),
            Self::P256(point) => point.to_bytes().to_vec(),
            Self::Secp256k1(point) => point.to_bytes().to_vec(),
        }
    }

    /// Returns the point, if it is one of P-256 or secp256k1 and not the identity.
    #[must_use]
    pub fn curve_point(&self) -> Option<CurvePoint> {
        CurvePoint::from_sec1(self.group().curve()?, &self.to_bytes()).ok()
    }

    /// Returns the point, if it is one of ristretto255.
    #[must_use]
    pub const fn ristretto(&self) -> Option<&RistrettoPoint> {
        match self {
            Self::Ristretto(point) => Some(point),
            _ => None,
        }
    }

    /// Returns whether the element is the identity, which no public value may be.
    #[must_use]
    pub fn is_identity(&self) -> bool {
        *self == with_points!(self.group(), P => P::default().to_element())
    }
}

impl From<CurvePoint> for Element {
    fn from(point: CurvePoint) -> Self {
        let bytes = point.to_uncompressed();
        let element = match point.curve() {
            Curve::P256 => {
                p256::PublicKey::from_sec1_bytes(&bytes).map(|key| Self::P256(key.to_projective()))
            }
            Curve::Secp256k1 => k256::PublicKey::from_sec1_bytes(&bytes)
                .map(|key| Self::Secp256k1(key.to_projective())),
        };
        element.expect("the point was validated when it was decoded")
    }
}

impl From<RistrettoPoint> for Element {
    fn from(point: RistrettoPoint) -> Self {
        Self::Ristretto(point)
    }
}

impl fmt::Debug for Element {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let [a, b, ..] = self.encode();
        write!(f, "Element({}, {a:02x}{b:02x}…)", self.group())
    }
}

/// Decodes a point of edwards25519 more strictly than dalek.
///
/// `decompress` accepts a `y` of `p` or more, a zero `x` with its sign bit set, and points with a
/// component of small order.
fn decode_edwards(bytes: &PointBytes) -> Result<SubgroupPoint, DecodeError> {
    let point = CompressedEdwardsY(*bytes).decompress().ok_or(DecodeError::Edwards)?;
    // Only the canonical encoding survives the round trip.
    if point.compress().0 != *bytes {
        return Err(DecodeError::Edwards);
    }
    // The identity lies in the subgroup, but its logarithm is known to everybody.
    if IsIdentity::is_identity(&point) {
        return Err(DecodeError::Identity);
    }
    // The curve has cofactor 8, and the proofs hold only in its prime-order subgroup.
    Option::from(point.into_subgroup()).ok_or(DecodeError::Torsion)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::group::B;
    use curve25519_dalek::{
        Scalar,
        constants::{ED25519_BASEPOINT_POINT, EIGHT_TORSION},
    };

    const ED: Group = Group::Edwards25519;

    /// Tries all eight points of small order, alone and added to a valid point.
    #[test]
    fn no_point_with_torsion_decodes() {
        for (i, torsion) in EIGHT_TORSION.iter().enumerate() {
            let expected = if i == 0 { DecodeError::Identity } else { DecodeError::Torsion };
            assert_eq!(ED.decode(&torsion.compress().0), Err(expected), "torsion point {i}");
            let mixed = (ED25519_BASEPOINT_POINT + torsion).compress().0;
            assert_eq!(ED.decode(&mixed).is_ok(), i == 0, "B and torsion point {i}");
        }
    }

    /// Tries the 19 encodings of a `y` of at least `p` with either sign (some are points), and a
    /// zero `x` with its sign bit set.
    #[test]
    fn no_non_canonical_edwards_point_decodes() {
        let mut points = 0;
        for low in 0xed..=0xff_u8 {
            for sign in [0x7f, 0xff] {
                let mut bytes = [0xff; 32];
                (bytes[0], bytes[31]) = (low, sign);
                points += usize::from(CompressedEdwardsY(bytes).decompress().is_some());
                assert_eq!(ED.decode(&bytes), Err(DecodeError::Edwards), "{low:02x} {sign:02x}");
            }
        }
        assert!(points > 0, "dalek itself takes some of them");
        for y in [1, -1_i8] {
            let mut bytes = if y == 1 { [0; 32] } else { [0xff; 32] };
            (bytes[0], bytes[31]) = if y == 1 { (1, 0x80) } else { (0xec, 0xff) };
            assert_eq!(ED.decode(&bytes), Err(DecodeError::Edwards), "x = -0, y = {y}");
        }
    }

    #[test]
    fn elements_of_two_groups_are_never_equal() {
        let one = SecretScalar::new(Scalar::ONE);
        let (r, e) = (Group::Ristretto255.mul_base(&one), ED.mul_base(&one));
        assert_eq!(r, Element::Ristretto(B));
        assert_eq!(e.encode(), ED25519_BASEPOINT_POINT.compress().0);
        assert_ne!(r, e);
        assert_eq!(ED.decode(&e.encode()), Ok(e));
        assert_eq!((r.group(), e.group()), (Group::Ristretto255, ED));
        assert!(ED.mul_base(&SecretScalar::new(Scalar::ZERO)).is_identity());
    }
}
