//! One proof of knowledge for many shares: the batch Schnorr scheme of Gennaro, Leigh, Sundaram and
//! Yerazunis (ASIACRYPT 2004), made non-interactive by Fiat–Shamir.
//!
//! Notation: `Y_j = x_j·B` for `j = 1…m`; `R = r·B`; `c = H(group, context, Y_1…Y_m, R)`;
//! `s = r + Σ c^j·x_j`. The proof is `c ‖ s`, and a verifier recomputes `R = s·B − Σ c^j·Y_j`.

use crate::{
    group::{Element, Group, GroupPoint, GroupScalar, PointBytes, with_points},
    hash::{Label, hash},
    schnorr::{KnowledgeProof, SchnorrError},
    secret::{SecretBytes, SecretScalar},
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
    with_points!(group, P => respond::<P>(&statement, &parts, shares))
}

fn respond<P: GroupPoint>(
    statement: &[u8; 64],
    nonce_parts: &[&[u8]],
    shares: &[&SecretScalar],
) -> KnowledgeProof {
    let r = Zeroizing::new(P::Scalar::hashed(Label::POSSESSION_NONCE, nonce_parts));
    let c: P::Scalar = challenge(statement, &P::times_generator(&r).to_element().encode());
    // A share of another field is missing from the statement too, so its proof fails.
    let shares = shares.iter().filter_map(|share| P::Scalar::from_secret(share));
    // s = r + Σ c^j·x_j
    let s = powers(c).zip(shares).fold(*r, |sum, (power, x)| sum + power * x);
    KnowledgeProof::new(&c, &s)
}

/// Verifies a proof against the verifying keys of the shares, in the prover's sequence.
///
/// # Errors
/// [`SchnorrError`], also if a verifying key belongs to another group.
pub fn verify(
    group: Group,
    context: &[u8],
    publics: &[Element],
    proof: &KnowledgeProof,
) -> Result<(), SchnorrError> {
    with_points!(group, P => verify_in::<P>(&statement(group, context, publics), publics, proof))
}

fn verify_in<P: GroupPoint>(
    statement: &[u8; 64],
    publics: &[Element],
    proof: &KnowledgeProof,
) -> Result<(), SchnorrError> {
    let (c, s) = proof.scalars::<P::Scalar>()?;
    let points = once(Some(P::generator())).chain(publics.iter().map(P::from_element));
    let points: Vec<P> = points.collect::<Option<_>>().ok_or(SchnorrError)?;
    // R = s·B − Σ c^j·Y_j
    let weights: Vec<_> = once(s).chain(powers(c).take(publics.len()).map(|p| -p)).collect();
    let r = P::vartime_sum(&weights, &points).to_element().encode();
    (challenge::<P::Scalar>(statement, &r) == c).then_some(()).ok_or(SchnorrError)
}

/// Returns `c, c², c³, …`. With equal weights, the sum of the shares would suffice for a proof.
fn powers<S: GroupScalar>(c: S) -> impl Iterator<Item = S> {
    successors(Some(c), move |power| Some(*power * c))
}

fn statement(group: Group, context: &[u8], publics: &[Element]) -> [u8; 64] {
    let points: Vec<u8> = publics.iter().flat_map(Element::encode).collect();
    hash(Label::POSSESSION_STATEMENT, &[group.binding().unwrap_or_default(), context, &points])
}

fn challenge<S: GroupScalar>(statement: &[u8; 64], r: &PointBytes) -> S {
    S::hashed(Label::POSSESSION_CHALLENGE, &[statement, r])
}

#[cfg(test)]
mod tests {
    use super::*;
    use curve25519_dalek::Scalar;

    const GROUPS: [Group; 2] = [Group::Ristretto255, Group::Edwards25519];

    #[test]
    fn possession_binds_every_share_and_the_challenge() {
        let groups = [Group::Ristretto255, Group::P256, Group::Secp256k1, Group::Edwards25519];
        for (group, other) in groups.into_iter().zip(groups.into_iter().rev()) {
            let shares = [(); 4].map(|()| SecretScalar::random_in(group, &mut rand::rng()));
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
            let c: Scalar =
                challenge(&statement(group, b"", &publics), &group.mul_base(&r).encode());
            let holds = |s: Scalar| {
                let proof = [c.to_bytes(), s.to_bytes()].concat().try_into().unwrap();
                verify(group, b"", &publics, &KnowledgeProof(proof)).is_ok()
            };
            assert!(holds(r.expose() + c * x.expose() + c * c * y.expose()));
            assert!(!holds(r.expose() + c * (x.expose() + y.expose())));
        }
    }
}
