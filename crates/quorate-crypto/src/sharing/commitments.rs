//! Feldman commitments: the public counterpart of a dealer's polynomial.

use super::{feldman, words};
use crate::{
    group::{
        DecodeError, Element, EncodedPoint, Group, GroupPoint, GroupScalar, PointBytes, with_points,
    },
    index::{ShareIndex, Threshold},
    secret::SecretScalar,
};
use curve25519_dalek::{edwards::SubgroupPoint, ristretto::RistrettoPoint, scalar::Scalar};
use std::ops::Add;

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
    /// At least two points of one group.
    points: Vec<Element>,
    bytes: Vec<PointBytes>,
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
        Ok(Self { points: words::decode(group, t.as_usize(), bytes)?, bytes: bytes.to_vec() })
    }

    /// Commits to coefficients in constant time. The caller knows that there are at least two, and
    /// that none is zero.
    pub(super) fn from_nonzero(group: Group, coefficients: &[SecretScalar]) -> Self {
        Self::from_points(coefficients.iter().map(|a| group.mul_base(a)).collect())
    }

    /// Wraps at least two points, none of which is the identity.
    fn from_points(points: Vec<Element>) -> Self {
        Self { bytes: words::encode(&points), points }
    }

    /// Returns the group of the points.
    #[must_use]
    pub const fn group(&self) -> Group {
        self.points.as_slice()[0].group()
    }

    /// Returns the encoding, of [`Group::commitment_words`] words. The first one stands for `C_0`.
    #[must_use]
    pub fn bytes(&self) -> &[PointBytes] {
        &self.bytes
    }

    /// Returns the encoding in one piece, as transcripts hash it.
    #[must_use]
    pub fn concat(&self) -> Vec<u8> {
        self.bytes.concat()
    }

    /// Returns `t`, the number of commitments.
    #[must_use]
    pub fn threshold(&self) -> usize {
        self.points.len()
    }

    /// Returns `C_0`, the public key of the shared secret.
    #[must_use]
    pub fn constant(&self) -> Element {
        self.points[0]
    }

    /// Returns the 32 bytes that stand for `C_0` ([`Element::encode`]).
    #[must_use]
    pub fn constant_bytes(&self) -> &PointBytes {
        &self.bytes[0]
    }

    /// Returns `Y_i = Σ i^k·C_k`, the verifying key of share `i`. Variable time: the index is
    /// public.
    #[must_use]
    pub fn verifying_key(&self, index: ShareIndex) -> Element {
        with_points!(self.group(), P => horner(&self.typed::<P>(), index).to_element())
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
        with_points!(self.group(), P => feldman::verify_share(&self.typed::<P>(), index, share))
    }

    /// Returns `Σ w_d·C_d`, coefficient by coefficient, with public weights mod ℓ.
    ///
    /// # Errors
    /// [`SumError::Cancels`]; [`SumError::Mismatch`], also over P-256 and secp256k1.
    pub fn weighted_sum(summands: &[(Scalar, &Self)]) -> Result<Self, SumError> {
        let (weights, summands): (Vec<Scalar>, Vec<&Self>) = summands.iter().copied().unzip();
        match summands.first().map(|first| first.group()) {
            Some(Group::Ristretto255) => Self::sum::<RistrettoPoint>(&weights, &summands),
            Some(Group::Edwards25519) => Self::sum::<SubgroupPoint>(&weights, &summands),
            _ => Err(SumError::Mismatch),
        }
    }

    /// Returns `Σ w_d·C_d` in the group of `P`, with one public weight for each summand.
    pub(crate) fn sum<P: GroupPoint>(
        weights: &[P::Scalar],
        summands: &[&Self],
    ) -> Result<Self, SumError> {
        let t = summands.first().ok_or(SumError::Mismatch)?.threshold();
        let rows: Vec<Vec<P>> = summands.iter().map(|summand| summand.typed()).collect();
        // A summand of another group has no points here.
        if rows.iter().any(|row| row.len() != t) {
            return Err(SumError::Mismatch);
        }
        let sums = (0..t).map(|k| {
            let points: Vec<P> = rows.iter().map(|row| row[k]).collect();
            let sum =
                small_sum(weights, &points).unwrap_or_else(|| P::vartime_sum(weights, &points));
            // The identity would lower the degree, or be the public key.
            if sum == P::default() { Err(SumError::Cancels { k }) } else { Ok(sum.to_element()) }
        });
        sums.collect::<Result<_, _>>().map(Self::from_points)
    }

    /// Returns all points if they are of type `P`, and otherwise none.
    fn typed<P: GroupPoint>(&self) -> Vec<P> {
        self.points.iter().filter_map(P::from_element).collect()
    }
}

impl std::fmt::Debug for Commitments {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let [a, b, ..] = self.bytes[0];
        write!(f, "Commitments(t = {}, constant {a:02x}{b:02x}…)", self.threshold())
    }
}

/// Returns `Σ w·P` if all weights are small integers. They are in a genesis, and in a reshare whose
/// dealers have consecutive indices: 3, −3 and 1 for the first three.
fn small_sum<P: GroupPoint>(weights: &[P::Scalar], points: &[P]) -> Option<P> {
    weights.iter().zip(points).try_fold(P::default(), |sum, (weight, point)| {
        let (factor, point) = match small(weight) {
            Some(factor) => (factor, *point),
            // A negative weight is a scalar just below ℓ, and w·P = (−w)·(−P).
            None => (small(&-*weight)?, -*point),
        };
        Some(sum + vartime_mul_small(point, factor))
    })
}

/// Returns a scalar that is in the range of share indices.
fn small<S: GroupScalar>(scalar: &S) -> Option<ShareIndex> {
    // The fields differ in byte order, so the low bytes are at one of the two ends.
    let [a, b, .., y, z] = scalar.encode();
    let ends = [u16::from_le_bytes([a, b]), u16::from_be_bytes([y, z])];
    ShareIndex::new(ends.into_iter().find(|low| S::from(u64::from(*low)) == *scalar)?).ok()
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

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{
        group::{B, encode_point},
        sharing::Polynomial,
    };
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
            let e = SubgroupPoint::times_generator(&Scalar::ONE);
            assert_eq!(
                vartime_mul_small(e, index),
                SubgroupPoint::times_generator(&Scalar::from(i))
            );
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
            let commitments =
                Commitments::from_nonzero(group, &coefficients.map(SecretScalar::new));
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
