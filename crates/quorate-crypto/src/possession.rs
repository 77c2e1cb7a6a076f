//! One proof of knowledge for many shares: the batch Schnorr scheme of Gennaro, Leigh, Sundaram and
//! Yerazunis (ASIACRYPT 2004), made non-interactive by Fiat–Shamir.
//!
//! Notation: `Y_j = x_j·B` for `j = 1…m`; `R = r·B`; `c = H(group, context, Y_1…Y_m, R)`;
//! `s = r + Σ c^j·x_j`. The proof is `c ‖ s`, and a verifier recomputes `R = s·B − Σ c^j·Y_j`.

use crate::{
    group::{Element, Group, PointBytes, decode_scalar},
    hash::{Label, hash, hash_to_scalar},
    schnorr::{KnowledgeProof, PROOF_LEN, SchnorrError},
    secret::{SecretBytes, SecretScalar},
};
use curve25519_dalek::{
    EdwardsPoint, RistrettoPoint, Scalar, constants::ED25519_BASEPOINT_POINT,
    traits::VartimeMultiscalarMul,
};
use rand_core::CryptoRng;
use std::iter::{once, successors};
use zeroize::Zeroizing;

/// Proves knowledge of all `shares`. `context` must contain the verifier's fresh challenge.
///
/// # Security
/// Constant time. The proof is no oracle: a share multiplies only the generator, and the verifier
/// chooses neither `c` nor `R`. The nonce depends on the shares and on the statement, so a random
/// generator that repeats does not give two statements the same nonce.
pub fn prove(
    group: Group,
    context: &[u8],
    shares: &[&SecretScalar],
    rng: &mut impl CryptoRng,
) -> KnowledgeProof {
    let publics: Vec<Element> = shares.iter().map(|share| group.mul_base(share)).collect();
    let statement = statement(group, context, &publics);
    // The exact capacity keeps a growing buffer from leaving copies behind.
    let mut secrets = Zeroizing::new(Vec::with_capacity(32 * shares.len()));
    shares.iter().for_each(|share| secrets.extend_from_slice(&share.to_bytes()[..]));
    // r = H(possession/nonce, fresh, x_1…x_m, statement)
    let fresh = SecretBytes::<32>::random(rng);
    let parts: [&[u8]; 3] = [fresh.expose(), &secrets, &statement];
    let r = SecretScalar::new(hash_to_scalar(Label::POSSESSION_NONCE, &parts));

    // R = r·B; c = H(statement, R)
    let c = challenge(&statement, &group.mul_base(&r).encode());
    // s = r + Σ c^j·x_j
    let s = powers(c).zip(shares).fold(*r.expose(), |sum, (power, x)| sum + power * x.expose());
    let mut proof = [0; PROOF_LEN];
    proof[..32].copy_from_slice(c.as_bytes());
    proof[32..].copy_from_slice(s.as_bytes());
    KnowledgeProof(proof)
}

/// Verifies a proof against the verifying keys of the shares, in the prover's sequence.
///
/// # Errors
/// [`SchnorrError`], also if a verifying key belongs to the other group.
pub fn verify(
    group: Group,
    context: &[u8],
    publics: &[Element],
    proof: &KnowledgeProof,
) -> Result<(), SchnorrError> {
    let scalar = |half: Option<&[u8; 32]>| decode_scalar(half?).ok();
    let c = scalar(proof.0.first_chunk()).ok_or(SchnorrError)?;
    let s = scalar(proof.0.last_chunk()).ok_or(SchnorrError)?;
    // R = s·B − Σ c^j·Y_j
    let weights: Vec<Scalar> = once(s).chain(powers(c).take(publics.len()).map(|p| -p)).collect();
    let r = vartime_combination(group, &weights, publics).ok_or(SchnorrError)?;
    // c depends on every Y_j, so a prover cannot choose one key to cancel the others.
    let holds = challenge(&statement(group, context, publics), &r) == c;
    holds.then_some(()).ok_or(SchnorrError)
}

/// Returns the weighted sum of the generator and the points; `None` if the groups differ.
fn vartime_combination(group: Group, weights: &[Scalar], points: &[Element]) -> Option<PointBytes> {
    match group {
        Group::Ristretto255 => {
            // A point of the other group becomes `None`, which makes the whole sum `None`.
            let points = points.iter().map(|point| point.ristretto().copied());
            let points = once(Some(crate::group::B)).chain(points);
            Some(RistrettoPoint::optional_multiscalar_mul(weights, points)?.compress().0)
        }
        Group::Edwards25519 => {
            let points = points.iter().map(|point| match point {
                Element::Edwards(point) => Some(EdwardsPoint::from(*point)),
                Element::Ristretto(_) => None,
            });
            let points = once(Some(ED25519_BASEPOINT_POINT)).chain(points);
            Some(EdwardsPoint::optional_multiscalar_mul(weights, points)?.compress().0)
        }
    }
}

/// Returns `c, c², c³, …`. With equal weights, the sum of the shares would suffice for a proof.
fn powers(c: Scalar) -> impl Iterator<Item = Scalar> {
    successors(Some(c), move |power| Some(power * c))
}

fn statement(group: Group, context: &[u8], publics: &[Element]) -> [u8; 64] {
    let points: Vec<u8> = publics.iter().flat_map(Element::encode).collect();
    hash(Label::POSSESSION_STATEMENT, &[group.binding().unwrap_or_default(), context, &points])
}

fn challenge(statement: &[u8; 64], r: &PointBytes) -> Scalar {
    hash_to_scalar(Label::POSSESSION_CHALLENGE, &[statement, r])
}

#[cfg(test)]
mod tests {
    use super::*;

    const GROUPS: [Group; 2] = [Group::Ristretto255, Group::Edwards25519];

    #[test]
    fn possession_binds_every_share_and_the_challenge() {
        let shares = [(); 4].map(|()| SecretScalar::random(&mut rand::rng()));
        for (group, other) in GROUPS.into_iter().zip(GROUPS.into_iter().rev()) {
            let publics = shares.each_ref().map(|share| group.mul_base(share));
            let proof = prove(group, b"today", &shares.each_ref(), &mut rand::rng());
            assert_eq!(verify(group, b"today", &publics, &proof), Ok(()));
            assert!(verify(group, b"tomorrow", &publics, &proof).is_err());
            assert!(verify(group, b"today", &publics[..3], &proof).is_err());
            assert!(verify(other, b"today", &publics, &proof).is_err());
            for lost in 0..4 {
                let mut held = shares.each_ref();
                held[lost] = &shares[(lost + 1) % 4];
                let proof = prove(group, b"today", &held, &mut rand::rng());
                assert!(verify(group, b"today", &publics, &proof).is_err());
            }
        }
    }

    #[test]
    fn sum_of_shares_proves_no_possession() {
        let [x, y, r] = [(); 3].map(|()| SecretScalar::random(&mut rand::rng()));
        for group in GROUPS {
            let publics = [group.mul_base(&x), group.mul_base(&y)];
            let c = challenge(&statement(group, b"", &publics), &group.mul_base(&r).encode());
            let holds = |s: Scalar| {
                let proof = [c.to_bytes(), s.to_bytes()].concat().try_into().unwrap();
                verify(group, b"", &publics, &KnowledgeProof(proof)).is_ok()
            };
            assert!(holds(r.expose() + c * x.expose() + c * c * y.expose()));
            assert!(!holds(r.expose() + c * (x.expose() + y.expose())));
        }
    }
}
