//! Feldman's secret sharing over ristretto255, edwards25519, P-256 or secp256k1.
//!
//! A sharing of `x` with threshold `t` is a polynomial `f` of degree `t − 1` with `f(0) = x`;
//! holder `i` has `f(i)`. Public are the commitments `C_k = a_k·B` for `k < t`. The verifying key
//! of a holder is `Y_i = Σ i^k·C_k`.
//!
//! The crate vsss-rs evaluates, checks and combines. Only the module `feldman` uses it, behind
//! types that exclude the inputs that vsss-rs accepts wrongly: indices are never 0
//! ([`ShareIndex`]), lists of them have no duplicates, there are exactly `t` commitments
//! ([`Commitments::from_bytes`]), and a combined secret is compared with the public key
//! ([`reconstruct`]).

mod commitments;
mod feldman;
mod polynomial;
mod words;

pub use commitments::{Commitments, CommitmentsError, SumError};
pub use polynomial::{Polynomial, PolynomialError};

use crate::{
    group::{Element, GroupPoint, GroupScalar, with_points, with_scalars},
    index::{MAX_COMMITTEE, ShareIndex, Threshold},
    memo::Verdicts,
    secret::SecretScalar,
};
use curve25519_dalek::{ristretto::RistrettoPoint, scalar::Scalar, traits::VartimeMultiscalarMul};
use group::ff::BatchInverter;

/// The encoded Lagrange coefficients of recent quorums. An inversion costs a third of a partial.
static COEFFICIENTS: Verdicts<Vec<[u8; 32]>> = Verdicts::new(256);

/// The reason for which indices have no Lagrange coefficients, or shares cannot be combined.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum CombineError {
    /// Peers' fault: these shares are not on the committed polynomial.
    #[error("shares {0:?} do not match the commitments: leave them out")]
    WrongShares(Vec<ShareIndex>),
    /// The caller's fault: fewer distinct shares than the threshold.
    #[error("a combination needs {expected} shares, got {got}")]
    TooFew {
        /// The threshold of the key.
        expected: usize,
        /// The number of given shares.
        got: usize,
    },
    /// The caller's fault: more shares than a committee can have.
    #[error("a combination has at most {MAX_COMMITTEE} shares, got {0}")]
    TooMany(usize),
    /// The caller's fault: two shares have the same index.
    #[error("share index {0} appears twice")]
    Duplicate(ShareIndex),
    /// A bug in this crate: every share was verified, but the result is not the committed secret.
    #[error("alarm: verified shares combine to another secret (a bug in the interpolation)")]
    Mismatch,
}

/// Returns the Lagrange coefficients at 0, `λ_i = Π_{j≠i} x_j / (x_j − x_i)`, in the sequence of
/// the indices.
///
/// The coefficients are numbers mod ℓ. The indices are public. All coefficients share one inversion.
///
/// # Errors
/// [`CombineError::TooFew`] for an empty list, [`CombineError::TooMany`],
/// [`CombineError::Duplicate`].
pub fn lagrange_at_zero(indices: &[ShareIndex]) -> Result<Vec<Scalar>, CombineError> {
    lagrange(indices)
}

/// Returns the coefficients of [`lagrange_at_zero`] in any field.
pub(crate) fn lagrange<S: GroupScalar>(indices: &[ShareIndex]) -> Result<Vec<S>, CombineError> {
    let quorum: Vec<u8> = indices.iter().flat_map(|index| index.get().to_be_bytes()).collect();
    // The same indices have other coefficients in another field.
    let encoded = COEFFICIENTS.check(&[S::MODULUS.as_bytes(), &quorum], || {
        Ok(compute_lagrange(indices)?.iter().map(S::encode).collect())
    })?;
    encoded.iter().map(|bytes| S::decode(bytes).ok_or(CombineError::Mismatch)).collect()
}

fn compute_lagrange<S: GroupScalar>(indices: &[ShareIndex]) -> Result<Vec<S>, CombineError> {
    // A repeated index would make a denominator zero.
    check_distinct(indices.iter().copied(), 1)?;
    let x: Vec<S> = indices.iter().map(|i| S::from(u64::from(i.get()))).collect();
    // Collect all denominators, so that they share one inversion.
    let mut inverse: Vec<S> =
        (0..x.len()).map(|i| except(&x, i).map(|x_j| *x_j - x[i]).product()).collect();
    BatchInverter::invert_with_external_scratch(&mut inverse, &mut vec![S::ONE; x.len()]);
    // λ_i = Π_{j≠i} x_j · (Π_{j≠i} (x_j − x_i))⁻¹
    Ok(inverse.iter().enumerate().map(|(i, inv)| except(&x, i).product::<S>() * inv).collect())
}

/// Returns all values except the one at position `i`.
fn except<S>(x: &[S], i: usize) -> impl Iterator<Item = &S> {
    x.iter().enumerate().filter(move |(j, _)| *j != i).map(|(_, x_j)| x_j)
}

/// Returns `Σ λ_i·P_i` over the first `t` of at least `t` points with distinct indices.
///
/// The caller has verified the points as partials: this function cannot detect a wrong one. It
/// replaces vsss-rs' `combine`, which inverts and multiplies once for each point, because every
/// request needs it. Property tests compare its result with the known secret, and its coefficients
/// with the slow model.
///
/// # Security
/// The running time depends on the indices only. The points may be secret, as in a key
/// encapsulation.
///
/// # Errors
/// [`CombineError::TooFew`], [`CombineError::TooMany`], [`CombineError::Duplicate`].
pub fn combine_points(
    t: Threshold,
    points: &[(ShareIndex, RistrettoPoint)],
) -> Result<RistrettoPoint, CombineError> {
    check_distinct(points.iter().map(|(i, _)| *i), t.as_usize())?;
    // More points would only cost time.
    let used = &points[..t.as_usize()];
    let lambda = lagrange_at_zero(&used.iter().map(|(i, _)| *i).collect::<Vec<_>>())?;
    Ok(RistrettoPoint::vartime_multiscalar_mul(lambda, used.iter().map(|(_, p)| p)))
}

/// Returns `Σ λ_i·P_i` over all of these public points, in any group. The result is `None` without
/// points, for a repeated index, and for points of different groups.
#[must_use]
pub fn interpolate(points: &[(ShareIndex, Element)]) -> Option<Element> {
    let indices: Vec<ShareIndex> = points.iter().map(|(index, _)| *index).collect();
    // The macro binds `P` to the point type of the first element's group.
    with_points!(points.first()?.1.group(), P => {
        let points: Option<Vec<P>> = points.iter().map(|(_, p)| P::from_element(p)).collect();
        Some(P::vartime_sum(&lagrange(&indices).ok()?, &points?).to_element())
    })
}

/// Returns the commitments to `Σ λ_i·f_i`, for polynomials `f_i` that each deal the share of holder
/// `i`. The result is `None` for a repeated index, for different groups or thresholds, and if a
/// coefficient cancels out.
#[must_use]
pub fn interpolate_commitments(dealt: &[(ShareIndex, &Commitments)]) -> Option<Commitments> {
    let (indices, summands): (Vec<ShareIndex>, Vec<&Commitments>) = dealt.iter().copied().unzip();
    with_points!(summands.first()?.group(), P => {
        Commitments::sum::<P>(&lagrange(&indices).ok()?, &summands).ok()
    })
}

/// Reconstructs the shared secret from at least `t` shares. Only exports need this.
///
/// Every share is checked against the commitments, and the result against their constant, because
/// vsss-rs silently combines too few shares to a wrong secret.
///
/// # Errors
/// [`CombineError`]. It lists wrong shares, so that the caller can leave them out.
pub fn reconstruct(
    commitments: &Commitments,
    shares: &[(ShareIndex, SecretScalar)],
) -> Result<SecretScalar, CombineError> {
    let t = commitments.threshold();
    // Checked first: with too few shares the result would be another secret.
    check_distinct(shares.iter().map(|(i, _)| *i), t)?;
    // All wrong shares are collected, so that the error names every liar.
    let wrong: Vec<ShareIndex> = shares
        .iter()
        .filter(|(i, share)| !commitments.verify_share_slowly(*i, share))
        .map(|(i, _)| *i)
        .collect();
    if !wrong.is_empty() {
        return Err(CombineError::WrongShares(wrong));
    }
    // All shares are valid, so any t of them give the secret.
    let secret = with_scalars!(commitments.group(), S => feldman::combine::<S>(&shares[..t]))
        .ok_or(CombineError::Mismatch)?;
    // x·B = C_0. The shares are verified, so only a faulty interpolation fails this.
    if commitments.group().mul_base(&secret) == commitments.constant() {
        Ok(secret)
    } else {
        Err(CombineError::Mismatch)
    }
}

/// Checks that there are `min` to [`MAX_COMMITTEE`] indices without duplicates.
fn check_distinct(
    indices: impl ExactSizeIterator<Item = ShareIndex>,
    min: usize,
) -> Result<(), CombineError> {
    let count = indices.len();
    // Interpolation takes quadratic time in the number of indices.
    if count > MAX_COMMITTEE {
        return Err(CombineError::TooMany(count));
    }
    let mut sorted: Vec<ShareIndex> = indices.collect();
    sorted.sort_unstable();
    match sorted.windows(2).find(|w| w[0] == w[1]) {
        Some(pair) => Err(CombineError::Duplicate(pair[0])),
        None if count < min => Err(CombineError::TooFew { expected: min, got: count }),
        None => Ok(()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::group::Group;

    fn index(i: u16) -> ShareIndex {
        ShareIndex::new(i).unwrap()
    }

    const R: Group = Group::Ristretto255;

    fn sharing(t: u16, n: u16) -> (SecretScalar, Commitments, Vec<(ShareIndex, SecretScalar)>) {
        let rng = &mut rand::rng();
        let secret = SecretScalar::random(rng);
        let t = Threshold::new(t, usize::from(n)).unwrap();
        let f = Polynomial::random(t, &secret, rng).unwrap();
        let shares = (1..=n).map(|i| (index(i), f.evaluate(index(i)))).collect();
        (secret, f.commit(R), shares)
    }

    #[test]
    fn any_t_shares_reconstruct() {
        let (secret, commitments, shares) = sharing(3, 5);
        for pick in [[0, 1, 2], [4, 0, 2], [3, 4, 1]] {
            let some: Vec<_> = pick.iter().map(|i| shares[*i].clone()).collect();
            let got = reconstruct(&commitments, &some).unwrap();
            assert_eq!(got.to_bytes(), secret.to_bytes());
        }
        assert!(reconstruct(&commitments, &shares).is_ok(), "more than t are fine");
    }

    #[test]
    fn wrong_shares_are_named() {
        let (_, commitments, mut shares) = sharing(3, 5);
        for i in [1, 4] {
            shares[i].1 = SecretScalar::new(shares[i].1.expose() + Scalar::ONE);
        }
        let error = reconstruct(&commitments, &shares).unwrap_err();
        assert_eq!(error, CombineError::WrongShares(vec![index(2), index(5)]));
    }

    #[test]
    fn duplicate_indices_do_not_count_twice() {
        let (_, commitments, shares) = sharing(3, 5);
        let twice = [shares[0].clone(), shares[0].clone(), shares[1].clone()];
        let error = reconstruct(&commitments, &twice).unwrap_err();
        assert_eq!(error, CombineError::Duplicate(index(1)));

        let t = Threshold::new(3, 5).unwrap();
        let points: Vec<_> = twice.iter().map(|(i, s)| (*i, s.public())).collect();
        assert_eq!(combine_points(t, &points), Err(CombineError::Duplicate(index(1))));
        let indices = [index(1), index(2), index(1)];
        assert_eq!(lagrange_at_zero(&indices), Err(CombineError::Duplicate(index(1))));
    }

    #[test]
    fn too_few_and_too_many_are_refused() {
        let (_, commitments, shares) = sharing(3, 5);
        let few = CombineError::TooFew { expected: 3, got: 2 };
        assert_eq!(reconstruct(&commitments, &shares[..2]).unwrap_err(), few);
        let t = Threshold::new(3, 5).unwrap();
        let points: Vec<_> = shares[..2].iter().map(|(i, s)| (*i, s.public())).collect();
        assert_eq!(combine_points(t, &points), Err(few));
        assert_eq!(lagrange_at_zero(&[]), Err(CombineError::TooFew { expected: 1, got: 0 }));
        let many: Vec<_> = (1..=MAX_COMMITTEE as u16 + 1).map(index).collect();
        assert_eq!(lagrange_at_zero(&many), Err(CombineError::TooMany(MAX_COMMITTEE + 1)));
    }

    /// Interpolation over shares from two epochs of one key does not give the key.
    #[test]
    fn shares_of_two_sharings_do_not_mix() {
        let rng = &mut rand::rng();
        let secret = SecretScalar::random(rng);
        let t = Threshold::new(2, 3).unwrap();
        let old = Polynomial::random(t, &secret, rng).unwrap();
        let new = Polynomial::random(t, &secret, rng).unwrap();
        let mixed = [(index(1), old.evaluate(index(1))), (index(2), new.evaluate(index(2)))];
        let error = reconstruct(&new.commit(R), &mixed).unwrap_err();
        assert_eq!(error, CombineError::WrongShares(vec![index(1)]));
        let points: Vec<_> = mixed.iter().map(|(i, s)| (*i, s.public())).collect();
        assert_ne!(combine_points(t, &points), Ok(secret.public()));
    }
}
