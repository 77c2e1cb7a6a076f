//! The combination of verified dealings into a new sharing.

use super::verified::VerifiedDealing;
use crate::{
    group::{Group, GroupScalar, with_points, with_scalars},
    index::ShareIndex,
    secret::SecretScalar,
    sharing::{CombineError, Commitments, SumError, lagrange},
};
use zeroize::Zeroizing;

/// The weights of the dealings in a bundle.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Weights {
    /// All weights are 1, when a key is created or imported: `Σ f_d`.
    Sum,
    /// The weights of a reshare: `Σ λ_d·f_d`, with `λ` over the dealers of the bundle.
    LagrangeAtZero,
}

/// The reason for which dealings cannot be combined.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum CombineDealingsError {
    /// Peers' fault, all together ([`SumError::Cancels`]), or dealings with different thresholds.
    #[error(transparent)]
    Sum(#[from] SumError),
    /// The caller's fault: no dealer, a repeated dealer, or more dealers than a committee can have.
    #[error("the dealers: {0}")]
    Dealers(#[from] CombineError),
    /// The caller's fault: the dealings were verified for different ceremonies.
    #[error("the dealings belong to different ceremonies")]
    Ceremonies,
}

/// Returns the new public polynomial. In a reshare the caller compares its constant with the public
/// key.
///
/// # Errors
/// [`CombineDealingsError`].
pub fn combine_public(
    dealings: &[VerifiedDealing],
    weights: Weights,
) -> Result<Commitments, CombineDealingsError> {
    // The dealings of two attempts do not belong to one polynomial.
    if dealings.windows(2).any(|w| w[0].ctx() != w[1].ctx()) {
        return Err(CombineDealingsError::Ceremonies);
    }
    let dealers: Vec<ShareIndex> = dealings.iter().map(VerifiedDealing::dealer).collect();
    let summands: Vec<_> = dealings.iter().map(VerifiedDealing::commitments).collect();
    // Without dealings, the weights are refused in any group.
    let group = summands.first().map_or(Group::Ristretto255, |first| first.group());
    // C'_k = Σ w_d·C_{d,k}
    Ok(with_points!(group, P => Commitments::sum::<P>(&weights.over(&dealers)?, &summands))?)
}

/// Returns a receiver's new share from the opened values, each given with its dealer. The caller
/// checks it against the result of [`combine_public`].
///
/// # Errors
/// [`CombineDealingsError::Dealers`]; [`SumError::Mismatch`] for values of different fields.
pub fn combine_share(
    values: &[(ShareIndex, SecretScalar)],
    weights: Weights,
) -> Result<SecretScalar, CombineDealingsError> {
    let field = values.first().map_or(Group::Ristretto255, |(_, first)| first.field());
    with_scalars!(field, S => weighted_share::<S>(values, weights))
}

fn weighted_share<S: GroupScalar>(
    values: &[(ShareIndex, SecretScalar)],
    weights: Weights,
) -> Result<SecretScalar, CombineDealingsError> {
    let dealers: Vec<ShareIndex> = values.iter().map(|(dealer, _)| *dealer).collect();
    let weights = weights.over::<S>(&dealers)?;
    // s'_j = Σ w_d·f_d(j)
    let mut sum = Zeroizing::new(S::ZERO);
    for (weight, (_, value)) in weights.into_iter().zip(values) {
        *sum += weight * S::from_secret(value).ok_or(SumError::Mismatch)?;
    }
    Ok(sum.to_secret())
}

impl Weights {
    /// Returns the weight of each dealer.
    fn over<S: GroupScalar>(self, dealers: &[ShareIndex]) -> Result<Vec<S>, CombineError> {
        // Computed in both cases, because it also refuses repeated dealers.
        let lambda = lagrange(dealers)?;
        Ok(match self {
            // The new key is the sum of the dealers' constants.
            Self::Sum => vec![S::ONE; dealers.len()],
            // Each constant is an old share, so interpolating them keeps the key.
            Self::LagrangeAtZero => lambda,
        })
    }
}
