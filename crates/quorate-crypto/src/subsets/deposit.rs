//! Splits a set's secret among custodians: Shamir's scheme for each contribution.
//!
//! There are no commitments, since a point would give the secret to a quantum computer. The
//! coefficients depend on no dealer, so all holders of a set give a custodian the same part.

use super::SetSecret;
use crate::{
    SecretScalar, ShareIndex, Threshold,
    hash::{Label, hash_to_scalar},
    sharing::lagrange_at_zero,
};
use curve25519_dalek::Scalar;
use zeroize::Zeroizing;

/// Returns the part of each custodian, which is as long as the secret.
///
/// # Security
/// The coefficients are hashed from the secret, the threshold and `scope`, which must fix the
/// custodians. Constant time in the secret.
#[must_use]
pub fn split(
    secret: &[u8],
    threshold: Threshold,
    custodians: &[ShareIndex],
    scope: &[u8],
) -> Vec<SetSecret> {
    let k = threshold.get();
    let part = |custodian: &ShareIndex| {
        let x = Scalar::from(custodian.get());
        let mut part = SetSecret::new(Vec::with_capacity(secret.len()));
        for (at, word) in (0_u16..).zip(secret.as_chunks().0) {
            let mut value = Zeroizing::new(Scalar::ZERO);
            for power in (1..k).rev() {
                let place = [k, at, power].map(u16::to_be_bytes);
                let parts: [&[u8]; 3] = [secret, place.as_flattened(), scope];
                *value = (*value + hash_to_scalar(Label::SUBSET_DEPOSIT, &parts)) * x;
            }
            *value += Scalar::from_bytes_mod_order(*word);
            part.extend_from_slice(value.as_bytes());
        }
        part
    };
    custodians.iter().map(part).collect()
}

/// Interpolates parts; `None` if they are malformed. A whole secret passes as the only part, under
/// any index. The caller [checks](super::Sharing::commits_to) the result.
#[must_use]
pub fn join(parts: &[(ShareIndex, SetSecret)]) -> Option<SetSecret> {
    let len = parts.first()?.1.len();
    if let [(_, whole)] = parts {
        return Some(whole.clone());
    }
    let indices: Vec<ShareIndex> = parts.iter().map(|(index, _)| *index).collect();
    let weights = lagrange_at_zero(&indices).ok()?;
    let mut secret = SetSecret::new(Vec::with_capacity(len));
    for at in 0..len / 32 {
        let mut sum = Zeroizing::new(Scalar::ZERO);
        for ((_, part), weight) in parts.iter().zip(&weights) {
            *sum += weight * SecretScalar::from_bytes(part.as_chunks().0.get(at)?)?.expose();
        }
        secret.extend_from_slice(sum.as_bytes());
    }
    Some(secret)
}
