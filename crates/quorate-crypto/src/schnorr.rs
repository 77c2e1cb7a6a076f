//! Proofs of knowledge of a discrete logarithm (Schnorr), bound to a label and parts.
//!
//! Notation: `P = k·B`; `R = r·B`; `c = H(label, parts…, P, R)`; `s = r + c·k`. The proof is `c ‖
//! s`, and a verifier recomputes `R = s·B − c·P`. The caller's parts must bind the group.

use crate::{
    group::{DecodeError, Element, Group, GroupPoint, GroupScalar, PointBytes, with_points},
    hash::Label,
    secret::{SecretBytes, SecretScalar},
};
use rand_core::CryptoRng;
use zeroize::Zeroizing;

/// The length of an encoded proof: challenge ‖ response.
pub const PROOF_LEN: usize = 64;

/// The proof is not valid for this point, label and parts, or is not two canonical scalars. Its
/// maker is always at fault.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[error("the proof of knowledge does not hold for this point and context")]
pub struct SchnorrError;

/// A proof of knowledge, not yet verified.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct KnowledgeProof(pub [u8; PROOF_LEN]);

impl KnowledgeProof {
    pub(crate) fn new<S: GroupScalar>(c: &S, s: &S) -> Self {
        let mut bytes = [0; PROOF_LEN];
        bytes[..32].copy_from_slice(&c.encode());
        bytes[32..].copy_from_slice(&s.encode());
        Self(bytes)
    }

    /// Returns `c` and `s`.
    pub(crate) fn scalars<S: GroupScalar>(&self) -> Result<(S, S), SchnorrError> {
        // Only reduced scalars decode, or adding the order would give a second valid proof.
        let c = self.0.first_chunk().and_then(S::decode);
        let s = self.0.last_chunk().and_then(S::decode);
        c.zip(s).ok_or(SchnorrError)
    }
}

/// Proves knowledge of the logarithm of `secret·B` in `group`.
///
/// # Security
/// Constant time. The nonce is hashed from fresh randomness, the secret and the statement. So a
/// random generator that repeats or is biased does not by itself give two statements the same
/// nonce.
///
/// # Errors
/// [`DecodeError::Identity`] if the secret is zero or no scalar of the group.
pub fn prove(
    group: Group,
    label: Label,
    parts: &[&[u8]],
    secret: &SecretScalar,
    rng: &mut impl CryptoRng,
) -> Result<KnowledgeProof, DecodeError> {
    prove_encoded(group, label, parts, secret, &group.mul_base(secret).encode(), rng)
}

/// Does [`prove`] for a caller that has computed the encoding of `secret·B`.
pub(crate) fn prove_encoded(
    group: Group,
    label: Label,
    parts: &[&[u8]],
    secret: &SecretScalar,
    public: &PointBytes,
    rng: &mut impl CryptoRng,
) -> Result<KnowledgeProof, DecodeError> {
    let fresh = SecretBytes::<32>::random(rng);
    with_points!(group, P => prove_in::<P>(label, parts, secret, public, &fresh))
}

fn prove_in<P: GroupPoint>(
    label: Label,
    parts: &[&[u8]],
    secret: &SecretScalar,
    public: &PointBytes,
    fresh: &SecretBytes<32>,
) -> Result<KnowledgeProof, DecodeError> {
    // No verifier would decode the public point of zero.
    let k = P::Scalar::from_secret(secret).filter(|_| !secret.is_zero());
    let k = k.ok_or(DecodeError::Identity)?;
    // r = H(schnorr/nonce, fresh, k, label, parts…)
    let key = secret.to_bytes();
    let mut nonce_parts: Vec<&[u8]> = vec![fresh.expose(), &key[..], label.as_bytes()];
    nonce_parts.extend_from_slice(parts);
    let nonce = Zeroizing::new(P::Scalar::hashed(Label::SCHNORR_NONCE, &nonce_parts));

    // R = r·B; c = H(label, parts…, P, R); s = r + c·k
    let c = challenge(label, parts, public, P::times_generator(&nonce));
    Ok(KnowledgeProof::new(&c, &(*nonce + c * k)))
}

/// Verifies a proof that [`prove`] made for `public`.
///
/// # Errors
/// [`SchnorrError`].
pub fn verify(
    label: Label,
    parts: &[&[u8]],
    public: &Element,
    proof: &KnowledgeProof,
) -> Result<(), SchnorrError> {
    verify_encoded(label, parts, public, &public.encode(), proof)
}

/// Does [`verify`] for a caller that has the point's encoding, which saves an inversion.
pub(crate) fn verify_encoded(
    label: Label,
    parts: &[&[u8]],
    public: &Element,
    encoded: &PointBytes,
    proof: &KnowledgeProof,
) -> Result<(), SchnorrError> {
    with_points!(public.group(), P => {
        let public = P::from_element(public).ok_or(SchnorrError)?;
        let (c, s) = proof.scalars()?;
        // R = s·B − c·P
        let r = public.vartime_schnorr(&c, &s);
        // P is part of the challenge, so a prover cannot choose it after seeing c.
        if challenge(label, parts, encoded, r) == c { Ok(()) } else { Err(SchnorrError) }
    })
}

/// Returns `c = H(label, parts…, P, R)`.
fn challenge<P: GroupPoint>(label: Label, parts: &[&[u8]], public: &PointBytes, r: P) -> P::Scalar {
    let r = r.to_element().encode();
    let mut input = parts.to_vec();
    input.extend_from_slice(&[public, &r]);
    P::Scalar::hashed(label, &input)
}

#[cfg(test)]
mod tests {
    use super::*;

    const L: Label = Label::DEALING_POK;
    const GROUPS: [Group; 4] =
        [Group::Ristretto255, Group::Edwards25519, Group::P256, Group::Secp256k1];

    fn proof(group: Group) -> (Element, KnowledgeProof) {
        let rng = &mut rand::rng();
        let secret = SecretScalar::random_in(group, rng);
        let proof = prove(group, L, &[b"a", b"bc"], &secret, rng).unwrap();
        (group.mul_base(&secret), proof)
    }

    #[test]
    fn proof_binds_label_parts_and_point() {
        for group in GROUPS {
            let (p, proof) = proof(group);
            assert_eq!(verify(L, &[b"a", b"bc"], &p, &proof), Ok(()));
            // The proof must fail for the same bytes split differently, and for other bytes.
            for parts in
                [&[&b"ab"[..], b"c"][..], &[b"abc"], &[b"a", b"bc", b""], &[b"a", b"bd"], &[]]
            {
                assert_eq!(verify(L, parts, &p, &proof), Err(SchnorrError), "{parts:?}");
            }
            let other = Label::DEALING_EPHEMERAL;
            assert_eq!(verify(other, &[b"a", b"bc"], &p, &proof), Err(SchnorrError));
            let other = group.mul_base(&SecretScalar::random_in(group, &mut rand::rng()));
            assert_eq!(verify(L, &[b"a", b"bc"], &other, &proof), Err(SchnorrError));
        }
    }

    #[test]
    fn proof_fails_over_the_other_group() {
        let rng = &mut rand::rng();
        let secret = SecretScalar::random(rng);
        for (here, there) in [(0, 1), (1, 0)] {
            let proof = prove(GROUPS[here], L, &[b"a"], &secret, rng).unwrap();
            let public = GROUPS[there].mul_base(&secret);
            assert_eq!(verify(L, &[b"a"], &public, &proof), Err(SchnorrError));
        }
    }

    #[test]
    fn every_flipped_bit_of_a_proof_is_seen() {
        for group in GROUPS {
            let (p, proof) = proof(group);
            for bit in 0..8 * PROOF_LEN {
                let mut flipped = proof;
                flipped.0[bit / 8] ^= 1 << (bit % 8);
                assert_eq!(verify(L, &[b"a", b"bc"], &p, &flipped), Err(SchnorrError), "bit {bit}");
            }
        }
    }

    #[test]
    fn zero_has_no_proof() {
        for group in GROUPS {
            let zero = SecretScalar::from_bytes_in(group, &[0; 32]).unwrap();
            let refused = prove(group, L, &[], &zero, &mut rand::rng());
            assert_eq!(refused, Err(DecodeError::Identity));
        }
    }
}
