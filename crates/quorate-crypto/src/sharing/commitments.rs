//! Feldman commitments: the public counterpart of a dealer's polynomial.

use super::feldman;
use crate::{
    group::{
        DecodeError, Element, EncodedPoint, Group, PointBytes, edwards_mul_base, encode_point,
    },
    index::{ShareIndex, Threshold},
    secret::SecretScalar,
};
use curve25519_dalek::{
    edwards::SubgroupPoint, ristretto::RistrettoPoint, scalar::Scalar,
    traits::VartimeMultiscalarMul,
};
use std::ops::{Add, Neg};

/// The reason for which points are not commitments to a polynomial of the expected degree.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum CommitmentsError {
    /// The number of points is wrong. More would raise the threshold, fewer would lower it.
    #[error("a threshold of {expected} has exactly {expected} commitments, got {got}")]
    Count {
        /// The expected number, the threshold.
        expected: usize,
        /// The number of points.
        got: usize,
    },
    /// A point is invalid.
    #[error("commitment {k}: {error}")]
    Point {
        /// The position of the coefficient, counted from 0.
        k: usize,
        /// The reason for which the point is invalid.
        error: DecodeError,
    },
}

/// The reason for which commitments have no sum.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum SumError {
    /// Peers' fault, all together: the summands of a coefficient cancel out. With an honest dealer
    /// among them this does not happen.
    #[error("coefficient {k} of the sum is the identity: the dealings cancel each other")]
    Cancels {
        /// The position of the coefficient, counted from 0.
        k: usize,
    },
    /// The caller's fault: no summands, or summands with different thresholds or groups.
    #[error("a sum needs one summand at least, and all of one threshold and group")]
    Mismatch,
}

/// The commitments `C_k = a_k·B` of one polynomial: exactly `t` canonical points of one group, none
/// of them the identity.
#[derive(Clone, PartialEq, Eq)]
pub struct Commitments {
    points: Points,
    bytes: Vec<PointBytes>,
}

/// At least two points of one group.
#[derive(Clone, PartialEq, Eq)]
enum Points {
    Ristretto(Vec<RistrettoPoint>),
    Edwards(Vec<SubgroupPoint>),
}

impl Commitments {
    /// Decodes the commitments of a polynomial with threshold `t` over `group`.
    ///
    /// # Errors
    /// [`CommitmentsError::Count`] for any number but `t`. [`CommitmentsError::Point`] for a
    /// non-canonical encoding, a point that is not of prime order, or the identity at any position:
    /// as the last commitment it would lower the threshold, as the first it would be no public key.
    pub fn from_bytes(
        group: Group,
        t: Threshold,
        bytes: &[PointBytes],
    ) -> Result<Self, CommitmentsError> {
        // The number of commitments is the real threshold, and shares verify under any number.
        if bytes.len() != t.as_usize() {
            return Err(CommitmentsError::Count { expected: t.as_usize(), got: bytes.len() });
        }
        let elements = bytes
            .iter()
            .enumerate()
            .map(|(k, b)| group.decode(b).map_err(|error| CommitmentsError::Point { k, error }))
            .collect::<Result<Vec<_>, _>>()?;
        // All elements were decoded in `group`, so the filters drop none.
        let points = match group {
            Group::Ristretto255 => {
                Points::Ristretto(elements.iter().filter_map(ristretto).collect())
            }
            Group::Edwards25519 => Points::Edwards(elements.iter().filter_map(edwards).collect()),
        };
        Ok(Self { points, bytes: bytes.to_vec() })
    }

    /// Commits to coefficients in constant time. The caller knows that there are at least two, and
    /// that none is zero.
    pub(super) fn from_nonzero<'a>(
        group: Group,
        coefficients: impl Iterator<Item = &'a Scalar>,
    ) -> Self {
        Self::from_points(match group {
            Group::Ristretto255 => {
                Points::Ristretto(coefficients.map(RistrettoPoint::mul_base).collect())
            }
            Group::Edwards25519 => Points::Edwards(coefficients.map(edwards_mul_base).collect()),
        })
    }

    /// Wraps at least two points, none of which is the identity.
    fn from_points(points: Points) -> Self {
        let bytes = match &points {
            Points::Ristretto(points) => points.iter().map(encode_point).collect(),
            Points::Edwards(points) => {
                points.iter().map(|p| Element::Edwards(*p).encode()).collect()
            }
        };
        Self { points, bytes }
    }

    /// Returns the group of the points.
    #[must_use]
    pub const fn group(&self) -> Group {
        match self.points {
            Points::Ristretto(_) => Group::Ristretto255,
            Points::Edwards(_) => Group::Edwards25519,
        }
    }

    /// Returns the encodings, `C_0` first.
    #[must_use]
    pub fn bytes(&self) -> &[PointBytes] {
        &self.bytes
    }

    /// Returns `C_0 ‖ … ‖ C_{t−1}`, as transcripts hash it.
    #[must_use]
    pub fn concat(&self) -> Vec<u8> {
        self.bytes.concat()
    }

    /// Returns `t`, the number of commitments.
    #[must_use]
    pub fn threshold(&self) -> usize {
        self.bytes.len()
    }

    /// Returns `C_0`, the public key of the shared secret.
    #[must_use]
    pub fn constant(&self) -> Element {
        match &self.points {
            Points::Ristretto(points) => Element::Ristretto(points[0]),
            Points::Edwards(points) => Element::Edwards(points[0]),
        }
    }

    /// Returns the encoding of `C_0`.
    #[must_use]
    pub fn constant_bytes(&self) -> &PointBytes {
        &self.bytes[0]
    }

    /// Returns `Y_i = Σ i^k·C_k`, the verifying key of share `i`. Variable time: the index is
    /// public.
    #[must_use]
    pub fn verifying_key(&self, index: ShareIndex) -> Element {
        match &self.points {
            Points::Ristretto(points) => Element::Ristretto(horner(points, index)),
            Points::Edwards(points) => Element::Edwards(horner(points, index)),
        }
    }

    /// The earlier name of [`Self::verifying_key`].
    #[doc(hidden)]
    #[must_use]
    pub fn at(&self, index: ShareIndex) -> Element {
        self.verifying_key(index)
    }

    /// Returns the verifying key of a share over ristretto255 with its encoding.
    ///
    /// # Errors
    /// [`DecodeError::Point`] over another group. [`DecodeError::Identity`] if the index is a root
    /// of the polynomial, which a dealer can arrange that sees the other dealings before its own.
    pub fn ristretto_at(&self, index: ShareIndex) -> Result<EncodedPoint, DecodeError> {
        EncodedPoint::new(*self.verifying_key(index).ristretto().ok_or(DecodeError::Point)?)
    }

    /// Returns whether `share` is `f(index)`, in constant time for the share.
    #[must_use]
    pub fn verify_share(&self, index: ShareIndex, share: &SecretScalar) -> bool {
        let expected = self.verifying_key(index);
        // vsss-rs refuses a share of zero, and all releases must judge a complaint alike.
        !expected.is_identity() && self.group().mul_base(share) == expected
    }

    /// Checks a share like [`Self::verify_share`], with vsss-rs and `t + 1` multiplications.
    pub(super) fn verify_share_slowly(&self, index: ShareIndex, share: &SecretScalar) -> bool {
        match &self.points {
            Points::Ristretto(points) => feldman::verify_share(points, index, share),
            Points::Edwards(points) => feldman::verify_share(points, index, share),
        }
    }

    /// Returns `Σ w_d·C_d`, coefficient by coefficient, with public weights.
    ///
    /// # Errors
    /// [`SumError::Mismatch`], [`SumError::Cancels`].
    pub fn weighted_sum(summands: &[(Scalar, &Self)]) -> Result<Self, SumError> {
        let first = summands.first().ok_or(SumError::Mismatch)?.1;
        let group = first.group();
        let t = first.threshold();
        // `coefficient_sum` relies on this: it indexes every summand and skips the other group.
        if summands.iter().any(|(_, c)| c.threshold() != t || c.group() != group) {
            return Err(SumError::Mismatch);
        }
        let sums = (0..t)
            .map(|k| coefficient_sum(group, k, summands))
            .collect::<Result<Vec<Element>, _>>()?;
        Ok(Self::from_points(match group {
            Group::Ristretto255 => Points::Ristretto(sums.iter().filter_map(ristretto).collect()),
            Group::Edwards25519 => Points::Edwards(sums.iter().filter_map(edwards).collect()),
        }))
    }
}

impl std::fmt::Debug for Commitments {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let [a, b, ..] = self.bytes[0];
        write!(f, "Commitments(t = {}, constant {a:02x}{b:02x}…)", self.threshold())
    }
}

/// Returns coefficient `k` of the sum. All summands are of this group.
fn coefficient_sum(
    group: Group,
    k: usize,
    summands: &[(Scalar, &Commitments)],
) -> Result<Element, SumError> {
    let weights: Vec<Scalar> = summands.iter().map(|(w, _)| *w).collect();
    let sum = match group {
        Group::Ristretto255 => {
            let points = summands.iter().filter_map(|(_, c)| match &c.points {
                Points::Ristretto(points) => Some(points[k]),
                Points::Edwards(_) => None,
            });
            // dalek needs an iterator of known length.
            let points: Vec<RistrettoPoint> = points.collect();
            let general = || RistrettoPoint::vartime_multiscalar_mul(&weights, &points);
            Element::Ristretto(small_sum(&weights, &points).unwrap_or_else(general))
        }
        Group::Edwards25519 => {
            let points = summands.iter().filter_map(|(_, c)| match &c.points {
                Points::Edwards(points) => Some(points[k]),
                Points::Ristretto(_) => None,
            });
            let points: Vec<SubgroupPoint> = points.collect();
            // Term by term, because only this keeps the type that excludes torsion.
            let general = || weights.iter().zip(&points).map(|(w, p)| p * w).sum();
            Element::Edwards(small_sum(&weights, &points).unwrap_or_else(general))
        }
    };
    // The identity would lower the degree, or be the public key.
    if sum.is_identity() { Err(SumError::Cancels { k }) } else { Ok(sum) }
}

/// Returns `Σ w·P` if all weights are small integers. They are in a genesis, and in a reshare whose
/// dealers have consecutive indices: 3, −3 and 1 for the first three.
fn small_sum<P>(weights: &[Scalar], points: &[P]) -> Option<P>
where
    P: Copy + Default + Add<Output = P> + Neg<Output = P>,
{
    weights.iter().zip(points).try_fold(P::default(), |sum, (weight, point)| {
        let (factor, point) = match small(weight) {
            Some(factor) => (factor, *point),
            // A negative weight is a scalar just below ℓ, and w·P = (−w)·(−P).
            None => (small(&-weight)?, -*point),
        };
        Some(sum + vartime_mul_small(point, factor))
    })
}

/// Returns a scalar that is in the range of share indices.
fn small(scalar: &Scalar) -> Option<ShareIndex> {
    let [low, high, rest @ ..] = scalar.to_bytes();
    ShareIndex::new(u16::from_le_bytes([low, high])).ok().filter(|_| rest == [0; 30])
}

/// Evaluates the polynomial with these coefficients at `index` by Horner's rule.
fn horner<P>(points: &[P], index: ShareIndex) -> P
where
    P: Copy + Default + Add<Output = P>,
{
    // The default value of each group is its identity.
    points.iter().rev().fold(P::default(), |acc, c| vartime_mul_small(acc, index) + *c)
}

/// Returns `index·point` by doubling and adding: 16 bits instead of 253.
fn vartime_mul_small<P: Copy + Add<Output = P>>(point: P, index: ShareIndex) -> P {
    let bits = index.get();
    let mut acc = point; // the leading one bit
    for i in (0..bits.ilog2()).rev() {
        acc = acc + acc;
        // This branch depends only on the index, which is public.
        if bits >> i & 1 == 1 {
            acc = acc + point;
        }
    }
    acc
}

fn ristretto(element: &Element) -> Option<RistrettoPoint> {
    element.ristretto().copied()
}

fn edwards(element: &Element) -> Option<SubgroupPoint> {
    match element {
        Element::Edwards(point) => Some(*point),
        Element::Ristretto(_) => None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{group::B, sharing::Polynomial};
    use curve25519_dalek::constants::{ED25519_BASEPOINT_POINT, EIGHT_TORSION};

    const GROUPS: [Group; 2] = [Group::Ristretto255, Group::Edwards25519];

    fn commitments(group: Group, t: u16) -> Commitments {
        let rng = &mut rand::rng();
        let t = Threshold::new(t, 64).unwrap();
        Polynomial::random(t, &SecretScalar::random(rng), rng).unwrap().commit(group)
    }

    /// More commitments would raise the threshold, and fewer would lower it.
    #[test]
    fn any_other_number_of_commitments_is_refused() {
        let t = Threshold::new(3, 5).unwrap();
        for group in GROUPS {
            let bytes = commitments(group, 5).bytes().to_vec();
            for got in [0, 1, 2, 4, 5] {
                let error = CommitmentsError::Count { expected: 3, got };
                assert_eq!(Commitments::from_bytes(group, t, &bytes[..got]), Err(error));
            }
            assert!(Commitments::from_bytes(group, t, &bytes[..3]).is_ok());
        }
    }

    /// Torsion needs no test here: ristretto255 has prime order, and its decoder returns no point
    /// outside the group.
    #[test]
    fn identity_and_noncanonical_points_are_refused_everywhere() {
        let t = Threshold::new(3, 5).unwrap();
        let good = commitments(Group::Ristretto255, 3).bytes().to_vec();
        let mut negative = encode_point(&B);
        negative[0] ^= 1;
        let mut above_p = [0xff; 32];
        above_p[0] = 0xee;
        above_p[31] = 0x7f; // p + 1, which is 1 when reduced
        for (bad, error) in [
            ([0; 32], DecodeError::Identity),
            (negative, DecodeError::Point),
            (above_p, DecodeError::Point),
            ([0xff; 32], DecodeError::Point),
        ] {
            for k in 0..3 {
                let mut bytes = good.clone();
                bytes[k] = bad;
                let got = Commitments::from_bytes(Group::Ristretto255, t, &bytes);
                assert_eq!(got, Err(CommitmentsError::Point { k, error }));
            }
        }
    }

    /// Points of edwards25519 can have torsion. With a component of small order in `C_1`, every
    /// share whose index is a multiple of 8 would still verify.
    #[test]
    fn edwards_points_with_torsion_are_refused_everywhere() {
        let t = Threshold::new(3, 5).unwrap();
        let good = commitments(Group::Edwards25519, 3).bytes().to_vec();
        let mut above_p = [0xff; 32];
        (above_p[0], above_p[31]) = (0xee, 0x7f); // p + 1, which is the identity when reduced
        let small = |i: usize| EIGHT_TORSION[i].compress().0;
        let mixed = |i: usize| (ED25519_BASEPOINT_POINT + EIGHT_TORSION[i]).compress().0;
        let mut bad = vec![(small(0), DecodeError::Identity), (above_p, DecodeError::Edwards)];
        for i in 1..8 {
            bad.extend([(small(i), DecodeError::Torsion), (mixed(i), DecodeError::Torsion)]);
        }
        for (point, error) in bad {
            for k in 0..3 {
                let mut bytes = good.clone();
                bytes[k] = point;
                let got = Commitments::from_bytes(Group::Edwards25519, t, &bytes);
                assert_eq!(got, Err(CommitmentsError::Point { k, error }));
            }
        }
    }

    /// Commitments over one group are invalid over the other, even if their bytes decode there.
    #[test]
    fn commitments_of_two_groups_do_not_mix() {
        let (r, e) = (commitments(GROUPS[0], 3), commitments(GROUPS[1], 3));
        let mixed = Commitments::weighted_sum(&[(Scalar::ONE, &r), (Scalar::ONE, &e)]);
        assert_eq!(mixed, Err(SumError::Mismatch));
        assert_eq!(e.ristretto_at(ShareIndex::new(1).unwrap()), Err(DecodeError::Point));

        let rng = &mut rand::rng();
        let t = Threshold::new(3, 5).unwrap();
        let f = Polynomial::random(t, &SecretScalar::random(rng), rng).unwrap();
        let one = ShareIndex::new(1).unwrap();
        for (here, there) in [(GROUPS[0], GROUPS[1]), (GROUPS[1], GROUPS[0])] {
            let offered = f.commit(here);
            let taken = Commitments::from_bytes(there, t, offered.bytes());
            let verifies = taken.is_ok_and(|c| c.verify_share(one, &f.evaluate(one)));
            assert!(!verifies, "{here} offered as {there}");
        }
    }

    #[test]
    fn shares_verify_only_at_their_own_index() {
        let rng = &mut rand::rng();
        let t = Threshold::new(3, 64).unwrap();
        let f = Polynomial::random(t, &SecretScalar::random(rng), rng).unwrap();
        for group in GROUPS {
            let c = f.commit(group);
            for i in [1, 2, 8, 16, 24, 65535] {
                let index = ShareIndex::new(i).unwrap();
                let share = f.evaluate(index);
                assert!(c.verify_share(index, &share));
                assert_eq!(c.at(index), group.mul_base(&share));
                assert!(!c.verify_share(ShareIndex::new(7).unwrap(), &share));
            }
        }
    }

    #[test]
    fn small_multiples_agree_with_the_group() {
        for i in [1, 2, 3, 255, 256, 0x8000, 65535] {
            let index = ShareIndex::new(i).unwrap();
            assert_eq!(vartime_mul_small(B, index), Scalar::from(i) * B);
            let e = edwards_mul_base(&Scalar::ONE);
            assert_eq!(vartime_mul_small(e, index), edwards_mul_base(&Scalar::from(i)));
        }
    }

    #[test]
    fn a_sum_that_cancels_is_refused() {
        for group in GROUPS {
            let a = commitments(group, 3);
            let cancels = Commitments::weighted_sum(&[(Scalar::ONE, &a), (-Scalar::ONE, &a)]);
            assert_eq!(cancels, Err(SumError::Cancels { k: 0 }));
            let b = commitments(group, 2);
            let mixed = Commitments::weighted_sum(&[(Scalar::ONE, &a), (Scalar::ONE, &b)]);
            assert_eq!(mixed, Err(SumError::Mismatch));
            assert_eq!(Commitments::weighted_sum(&[]), Err(SumError::Mismatch));
            assert_eq!(Commitments::weighted_sum(&[(Scalar::ONE, &a)]), Ok(a));
        }
    }

    #[test]
    fn share_checks_agree_even_on_zero() {
        // f(x) = x − 2
        let coefficients = [-Scalar::from(2_u8), Scalar::ONE];
        for group in GROUPS {
            let commitments = Commitments::from_nonzero(group, coefficients.iter());
            for (index, value, valid) in
                [(2, 0_u8, false), (3, 1, true), (3, 0, false), (4, 1, false)]
            {
                let index = ShareIndex::new(index).unwrap();
                let share = SecretScalar::new(value.into());
                assert_eq!(commitments.verify_share(index, &share), valid);
                assert_eq!(commitments.verify_share_slowly(index, &share), valid);
            }
        }
    }

    #[test]
    fn small_weights_sum_like_large_ones() {
        let weights = [Scalar::from(65_535_u32), -Scalar::from(3_u8)];
        assert_eq!(small_sum(&weights, &[B, B + B]), Some(Scalar::from(65_529_u32) * B));
        assert_eq!(small_sum(&[Scalar::ONE, Scalar::from(65_537_u32)], &[B, B]), None);
    }
}
