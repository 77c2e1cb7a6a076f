//! The ciphersuite FROST(Ed25519, SHA-512) of RFC 9591, §6.1, on this crate's curve arithmetic.
//!
//! `frost-ed25519` has the same suite, and tests hold this one against it. That crate multiplies the
//! generator without a table, encodes each point anew for every hash, and treats public points in
//! constant time, which together cost a third of a signature.

use curve25519_dalek::{
    EdwardsPoint, Scalar,
    constants::{ED25519_BASEPOINT_COMPRESSED, ED25519_BASEPOINT_POINT},
    edwards::CompressedEdwardsY,
    traits::{Identity, IsIdentity},
};
use frost_core::{Ciphersuite, Field, FieldError, Group, GroupError};
use sha2::{Digest, Sha512};
use std::{
    ops::{Add, Mul, Sub},
    sync::LazyLock,
};
use zeroize::Zeroizing;

const CONTEXT: &str = "FROST-ED25519-SHA512-v1";

/// The suite, its group and its field.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Suite;

/// The scalar `1/8`.
static EIGHTH: LazyLock<Scalar> = LazyLock::new(|| Scalar::from(8_u8).invert());

/// A point of the subgroup of prime order, with its encoding and its hint if those are known.
#[derive(Clone, Copy)]
pub(super) struct Point {
    pub(super) value: EdwardsPoint,
    encoding: Option<CompressedEdwardsY>,
    /// The encoding of a point whose eightfold this one is.
    pub(super) hint: Option<CompressedEdwardsY>,
}

impl Point {
    /// Returns what [`Group::deserialize`] would for both encodings, if the hints prove that.
    ///
    /// The curve has order `8ℓ`, so `8·H` has no torsion, whatever point `H` is. It is encoded here
    /// and compared with the given bytes, which are therefore canonical.
    pub(super) fn from_hints(bytes: [[u8; 32]; 2], hints: [[u8; 32]; 2]) -> Option<[Self; 2]> {
        let hints = hints.map(CompressedEdwardsY);
        let values = [hints[0].decompress()?, hints[1].decompress()?].map(|h| h.mul_by_cofactor());
        let encodings = EdwardsPoint::compress_batch(&values);
        if encodings.map(|encoding| encoding.0) != bytes || values.iter().any(|v| v.is_identity()) {
            return None;
        }
        Some([0, 1].map(|at| Self {
            value: values[at],
            encoding: Some(encodings[at]),
            hint: Some(hints[at]),
        }))
    }
}

impl From<EdwardsPoint> for Point {
    fn from(value: EdwardsPoint) -> Self {
        Self { value, encoding: None, hint: None }
    }
}

impl PartialEq for Point {
    fn eq(&self, other: &Self) -> bool {
        self.value == other.value
    }
}

impl Eq for Point {}

impl Add for Point {
    type Output = Self;

    fn add(self, other: Self) -> Self {
        (self.value + other.value).into()
    }
}

impl Sub for Point {
    type Output = Self;

    fn sub(self, other: Self) -> Self {
        (self.value - other.value).into()
    }
}

impl Mul<Scalar> for Point {
    type Output = Self;

    /// Takes constant time in the factor, which may be a nonce.
    fn mul(self, factor: Scalar) -> Self {
        let factor = Zeroizing::new(factor);
        if self.encoding != Some(ED25519_BASEPOINT_COMPRESSED) {
            return (self.value * *factor).into();
        }
        // Such a product is a commitment, which is sent and hashed.
        // Its hint (d/8)·B comes first, since three doublings then give d·B.
        let hint = EdwardsPoint::mul_base(&Zeroizing::new(*factor * *EIGHTH));
        let value = hint.mul_by_cofactor();
        let [encoding, hint] = EdwardsPoint::compress_batch(&[value, hint]).map(Some);
        Self { value, encoding, hint }
    }
}

impl Field for Suite {
    type Scalar = Scalar;
    type Serialization = [u8; 32];

    fn zero() -> Scalar {
        Scalar::ZERO
    }

    fn one() -> Scalar {
        Scalar::ONE
    }

    fn invert(scalar: &Scalar) -> Result<Scalar, FieldError> {
        (*scalar != Scalar::ZERO).then(|| scalar.invert()).ok_or(FieldError::InvalidZeroScalar)
    }

    fn random<R: rand_core_06::RngCore + rand_core_06::CryptoRng>(rng: &mut R) -> Scalar {
        let mut wide = Zeroizing::new([0; 64]);
        rng.fill_bytes(&mut *wide);
        Scalar::from_bytes_mod_order_wide(&wide)
    }

    fn serialize(scalar: &Scalar) -> [u8; 32] {
        scalar.to_bytes()
    }

    fn little_endian_serialize(scalar: &Scalar) -> [u8; 32] {
        scalar.to_bytes()
    }

    fn deserialize(bytes: &[u8; 32]) -> Result<Scalar, FieldError> {
        Option::from(Scalar::from_canonical_bytes(*bytes)).ok_or(FieldError::MalformedScalar)
    }
}

impl Group for Suite {
    type Field = Self;
    type Element = Point;
    type Serialization = [u8; 32];

    fn cofactor() -> Scalar {
        // No `Point` has torsion.
        Scalar::ONE
    }

    fn identity() -> Point {
        EdwardsPoint::identity().into()
    }

    fn generator() -> Point {
        Point { encoding: Some(ED25519_BASEPOINT_COMPRESSED), ..ED25519_BASEPOINT_POINT.into() }
    }

    fn serialize(point: &Point) -> Result<[u8; 32], GroupError> {
        if point.value.is_identity() {
            return Err(GroupError::InvalidIdentityElement);
        }
        Ok(point.encoding.unwrap_or_else(|| point.value.compress()).0)
    }

    fn deserialize(bytes: &[u8; 32]) -> Result<Point, GroupError> {
        let encoding = CompressedEdwardsY(*bytes);
        let value = encoding.decompress().ok_or(GroupError::MalformedElement)?;
        if value.is_identity() {
            return Err(GroupError::InvalidIdentityElement);
        }
        // ℓ·P = (ℓ − 1)·P + P vanishes only without torsion. Every point with a second encoding has
        // torsion or is the identity (ePrint 2020/1244), so the bytes are canonical too.
        let (last, none) = (-Scalar::ONE, Scalar::ZERO);
        if EdwardsPoint::vartime_double_scalar_mul_basepoint(&last, &value, &none) != -value {
            return Err(GroupError::InvalidNonPrimeOrderElement);
        }
        Ok(Point { value, encoding: Some(encoding), hint: None })
    }
}

impl Ciphersuite for Suite {
    const ID: &'static str = CONTEXT;

    type Group = Self;
    type HashOutput = [u8; 64];
    type SignatureSerialization = [u8; 64];

    fn H1(input: &[u8]) -> Scalar {
        Scalar::from_bytes_mod_order_wide(&tagged(b"rho", input))
    }

    /// Has no tag, so that it is Ed25519's challenge.
    fn H2(input: &[u8]) -> Scalar {
        Scalar::from_bytes_mod_order_wide(&Sha512::digest(input).into())
    }

    fn H3(input: &[u8]) -> Scalar {
        Scalar::from_bytes_mod_order_wide(&Zeroizing::new(tagged(b"nonce", input)))
    }

    fn H4(input: &[u8]) -> [u8; 64] {
        tagged(b"msg", input)
    }

    fn H5(input: &[u8]) -> [u8; 64] {
        tagged(b"com", input)
    }
}

fn tagged(tag: &[u8], input: &[u8]) -> [u8; 64] {
    Sha512::new_with_prefix(CONTEXT).chain_update(tag).chain_update(input).finalize().into()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::frost::{
        border::Rng06,
        sign,
        tests::{Shared, index},
    };
    use curve25519_dalek::constants::EIGHT_TORSION;
    use frost_ed25519::{self as theirs, Ed25519Group, round1::NonceCommitment};
    use rand::{Rng, SeedableRng, rngs::StdRng};

    #[test]
    fn points_decode_as_in_frost_ed25519() {
        let rng = &mut StdRng::seed_from_u64(1);
        let point = EdwardsPoint::mul_base(&<Suite as Field>::random(&mut Rng06(rng)));
        let points = EIGHT_TORSION.iter().flat_map(|torsion| [*torsion, point + torsion]);
        let mut cases: Vec<[u8; 32]> = points.map(|point| point.compress().0).collect();
        // Every `y` of at least `p`, and the neighbours of 0 and `p`.
        for (fill, low) in (0..32).map(|low| (0, low)).chain((0xe0..=0xff).map(|low| (0xff, low))) {
            for high in [fill & 0x7f, fill | 0x80] {
                let mut bytes = [fill; 32];
                (bytes[0], bytes[31]) = (low, high);
                cases.push(bytes);
            }
        }
        cases.resize_with(1000, || {
            let mut bytes = [0; 32];
            rng.fill_bytes(&mut bytes);
            bytes
        });
        let mut accepted = 0;
        for bytes in cases {
            let ours = <Suite as Group>::deserialize(&bytes).map(|point| point.value.compress().0);
            assert_eq!(ours, Ed25519Group::deserialize(&bytes).map(|_| bytes));
            accepted += usize::from(ours.is_ok());
        }
        assert!(accepted > 20, "{accepted}");
    }

    #[test]
    fn zero_has_no_inverse_and_the_identity_no_encoding() {
        assert_eq!(<Suite as Field>::invert(&Scalar::ZERO), Err(FieldError::InvalidZeroScalar));
        let identity = <Suite as Group>::identity();
        assert_eq!(<Suite as Group>::serialize(&identity), Err(GroupError::InvalidIdentityElement));
    }

    #[test]
    fn signature_shares_are_those_of_frost_ed25519() {
        let (shared, message) = (Shared::of(3, &[1, 2, 5, 9, 300]), b"message");
        for who in [&[1, 2, 5][..], &[2, 9, 300], &[1, 2, 5, 9, 300]] {
            let (pairs, set) = shared.set(message, who);
            let id = |i: u16| theirs::Identifier::try_from(i).unwrap();
            let commitments = who.iter().map(|i| {
                let halves = set.commitments(index(*i)).unwrap().to_bytes().split_at(32);
                let [d, e] = [halves.0, halves.1].map(|b| NonceCommitment::deserialize(b).unwrap());
                (id(*i), theirs::round1::SigningCommitments::new(d, e))
            });
            let package = theirs::SigningPackage::new(commitments.collect(), message);
            for (i, pair) in pairs {
                let share = shared.secrets[&index(i)].to_bytes();
                let share = theirs::keys::SigningShare::deserialize(&share[..]).unwrap();
                let public = theirs::VerifyingKey::deserialize(shared.commitments.constant_bytes());
                let key =
                    theirs::keys::KeyPackage::new(id(i), share, share.into(), public.unwrap(), 3);
                let [d, e] = [pair.expose().hiding(), pair.expose().binding()]
                    .map(|n| frost_core::round1::Nonce::deserialize(&n.serialize()).unwrap());
                let nonces = theirs::round1::SigningNonces::from_nonces(d, e);
                let expected = theirs::round2::sign(&package, &nonces, &key).unwrap();
                assert_eq!(sign(pair, &set, &shared.key(i)).unwrap()[..], expected.serialize());
            }
        }
    }
}
