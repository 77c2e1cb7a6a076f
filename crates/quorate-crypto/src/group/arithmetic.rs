//! The arithmetic that sharing needs, with one interface for all groups.
//!
//! Public types select their group at run time. [`with_points`] and [`with_scalars`] turn that choice
//! into a type, so that each algorithm is written once and no type parameter leaves the crate.

use super::Element;
use crate::{
    hash::{Label, hash},
    secret::{AnyScalar, SecretScalar},
};
use curve25519_dalek::{
    EdwardsPoint, RistrettoPoint, Scalar, edwards::SubgroupPoint, traits::VartimeMultiscalarMul,
};
use elliptic_curve::ops::LinearCombination;
use group::{
    cofactor::CofactorGroup,
    ff::{FromUniformBytes, PrimeField},
    prime::PrimeGroup,
};
use zeroize::{Zeroize, Zeroizing};

/// Evaluates an expression in which the given name is the type of a group's points.
macro_rules! with_points {
    ($group:expr, $point:ident => $body:expr) => {
        match $group {
            $crate::group::Group::Ristretto255 => {
                type $point = curve25519_dalek::RistrettoPoint;
                $body
            }
            $crate::group::Group::Edwards25519 => {
                type $point = curve25519_dalek::edwards::SubgroupPoint;
                $body
            }
            $crate::group::Group::P256 => {
                type $point = p256::ProjectivePoint;
                $body
            }
            $crate::group::Group::Secp256k1 => {
                type $point = k256::ProjectivePoint;
                $body
            }
        }
    };
}

/// Evaluates an expression in which the given name is the type of a group's scalars.
macro_rules! with_scalars {
    ($group:expr, $scalar:ident => $body:expr) => {
        $crate::group::with_points!($group, Point => {
            type $scalar = <Point as ::group::Group>::Scalar;
            $body
        })
    };
}

pub(crate) use {with_points, with_scalars};

/// A scalar of one group. All operations take constant time.
pub(crate) trait GroupScalar: PrimeField + FromUniformBytes<64> + Zeroize {
    /// Returns the value of a secret, or `None` if it belongs to another field.
    fn from_secret(secret: &SecretScalar) -> Option<&Self>;

    /// Copies the value into a secret. The caller wipes its own copy.
    fn to_secret(&self) -> SecretScalar;

    /// Decodes a reduced scalar: little-endian mod ℓ, and big-endian on the curves of ECDSA.
    fn decode(bytes: &[u8; 32]) -> Option<Self> {
        let mut repr = Self::Repr::default();
        repr.as_mut().copy_from_slice(bytes);
        let scalar = Self::from_repr(repr);
        // The bytes can be a share, so wipe this copy.
        repr.as_mut().zeroize();
        scalar.into()
    }

    /// Returns the bytes that [`Self::decode`] reads.
    fn encode(&self) -> [u8; 32] {
        let mut bytes = [0; 32];
        bytes.copy_from_slice(self.to_repr().as_ref());
        bytes
    }

    /// Returns `H(label, parts…)`, reduced. With 512 bits, that leaves no measurable bias.
    fn hashed(label: Label, parts: &[&[u8]]) -> Self {
        Self::from_uniform_bytes(&Zeroizing::new(hash(label, parts)))
    }
}

/// A point of one group of prime order. The default value is the identity.
pub(crate) trait GroupPoint: PrimeGroup<Scalar: GroupScalar> + Default {
    /// Returns the point of an element, or `None` if it belongs to another group.
    fn from_element(element: &Element) -> Option<Self>;

    fn to_element(self) -> Element;

    /// Returns `k·B` from precomputed multiples, in constant time.
    fn times_generator(k: &Self::Scalar) -> Self;

    /// Returns `Σ w·P` for lists of the same length.
    fn vartime_sum(weights: &[Self::Scalar], points: &[Self]) -> Self;

    /// Returns `s·B − c·P` for this `P`, as the verifier of a Schnorr proof needs it.
    fn vartime_schnorr(self, c: &Self::Scalar, s: &Self::Scalar) -> Self;
}

macro_rules! group_scalar {
    ($scalar:ty, $variant:ident) => {
        impl GroupScalar for $scalar {
            fn from_secret(secret: &SecretScalar) -> Option<&Self> {
                if let AnyScalar::$variant(scalar) = &secret.0 { Some(scalar) } else { None }
            }

            fn to_secret(&self) -> SecretScalar {
                SecretScalar(AnyScalar::$variant(*self))
            }
        }
    };
}

group_scalar!(Scalar, Curve25519);
group_scalar!(p256::Scalar, P256);
group_scalar!(k256::Scalar, Secp256k1);

impl GroupPoint for RistrettoPoint {
    fn from_element(element: &Element) -> Option<Self> {
        element.ristretto().copied()
    }

    fn to_element(self) -> Element {
        Element::Ristretto(self)
    }

    fn times_generator(k: &Scalar) -> Self {
        Self::mul_base(k)
    }

    fn vartime_sum(weights: &[Scalar], points: &[Self]) -> Self {
        Self::vartime_multiscalar_mul(weights, points)
    }

    fn vartime_schnorr(self, c: &Scalar, s: &Scalar) -> Self {
        Self::vartime_double_scalar_mul_basepoint(&-c, &self, s)
    }
}

/// dalek has its fast algorithms only for points of the whole curve. Computing `8·(k/8)·P` gives the
/// type without torsion for three doublings, where a test would cost a whole multiplication.
impl GroupPoint for SubgroupPoint {
    fn from_element(element: &Element) -> Option<Self> {
        if let Element::Edwards(point) = element { Some(*point) } else { None }
    }

    fn to_element(self) -> Element {
        Element::Edwards(self)
    }

    fn times_generator(k: &Scalar) -> Self {
        EdwardsPoint::mul_base(&Zeroizing::new(eighth(k))).clear_cofactor()
    }

    fn vartime_sum(weights: &[Scalar], points: &[Self]) -> Self {
        let points = points.iter().map(|point| EdwardsPoint::from(*point));
        EdwardsPoint::vartime_multiscalar_mul(weights.iter().map(eighth), points).clear_cofactor()
    }

    fn vartime_schnorr(self, c: &Scalar, s: &Scalar) -> Self {
        EdwardsPoint::vartime_double_scalar_mul_basepoint(&-eighth(c), &self.into(), &eighth(s))
            .clear_cofactor()
    }
}

fn eighth(k: &Scalar) -> Scalar {
    k.div_by_2().div_by_2().div_by_2()
}

macro_rules! curve_point {
    ($point:ty, $variant:ident) => {
        impl GroupPoint for $point {
            fn from_element(element: &Element) -> Option<Self> {
                if let Element::$variant(point) = element { Some(*point) } else { None }
            }

            fn to_element(self) -> Element {
                Element::$variant(self)
            }

            fn times_generator(k: &Self::Scalar) -> Self {
                <Self as group::Group>::mul_by_generator(k)
            }

            fn vartime_sum(weights: &[Self::Scalar], points: &[Self]) -> Self {
                let terms: Vec<_> = points.iter().copied().zip(weights.iter().copied()).collect();
                Self::lincomb_vartime(&terms[..])
            }

            fn vartime_schnorr(self, c: &Self::Scalar, s: &Self::Scalar) -> Self {
                Self::vartime_sum(&[*s, -*c], &[Self::GENERATOR, self])
            }
        }
    };
}

curve_point!(p256::ProjectivePoint, P256);
curve_point!(k256::ProjectivePoint, Secp256k1);
