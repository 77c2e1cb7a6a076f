//! The RFC's proof that a batch was evaluated under one key (§2.2), bit for bit.

use super::{BlindedElement, rfc};
use crate::{
    EncodedPoint, SecretBytes, SecretScalar,
    dleq::{DleqError, MAX_BATCH, Proof},
    group::{PointBytes, encode_point},
    hash::{Label, hash_to_scalar},
};
use curve25519_dalek::{ristretto::RistrettoPoint, scalar::Scalar, traits::VartimeMultiscalarMul};
use rand_core::CryptoRng;

/// The reason for which a node's partials are refused.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum PartialFault {
    /// A partial is not a group element, or is the identity.
    #[error("partial {item} of the batch is no canonical point, or the identity")]
    Point {
        /// The position of the partial, counted from 0.
        item: usize,
    },
    /// The proof is not valid for all partials, or their number is wrong.
    #[error("the partials are not proved: {0}")]
    Proof(#[from] DleqError),
    /// The proof is valid, but the check element's partial does not fit the others. So the proof
    /// was forged.
    #[error("the partials do not fit the batch's check element")]
    Check,
}

/// Makes the proof: GenerateProof (§2.2.1) with `k = share`, `A = B`, `B = share_public`, `C =
/// elements`, `D = partials`.
///
/// The RFC draws `r` at random. Here it is hashed from fresh randomness, the share and the
/// statement, so that a random generator that repeats or is biased does not give two statements the
/// same nonce.
///
/// # Security
/// Constant time in the share and the nonce.
///
/// # Errors
/// [`PartialFault`] if the partials are not a valid batch. For wrong partials the result is a proof
/// that does not verify.
pub fn prove(
    share: &SecretScalar,
    share_public: &EncodedPoint,
    elements: &[BlindedElement],
    partials: &[PointBytes],
    rng: &mut impl CryptoRng,
) -> Result<Proof, PartialFault> {
    let fresh = SecretBytes::<32>::random(rng);
    let inputs: Vec<u8> = elements.iter().flat_map(|e| *e.bytes()).collect();
    let outputs = partials.concat();
    // r = H(voprf/nonce, fresh, k, Y_i, C, D)
    let r = SecretScalar::new(hash_to_scalar(
        Label::VOPRF_NONCE,
        &[fresh.expose(), &share.to_bytes()[..], share_public.bytes(), &inputs, &outputs],
    ));
    prove_with(share, share_public, elements, partials, &r)
}

/// Makes the proof with the given `r`, as the RFC describes it.
pub(super) fn prove_with(
    share: &SecretScalar,
    share_public: &EncodedPoint,
    elements: &[BlindedElement],
    partials: &[PointBytes],
    r: &SecretScalar,
) -> Result<Proof, PartialFault> {
    let outputs = decode(elements.len(), partials)?;
    let weights = weights(share_public, elements, &outputs);
    // ComputeCompositesFast: Z = k·M, in constant time.
    let m = composite(&weights, elements.iter().map(|e| e.0.point()));
    let z = m * share.expose();
    // t2 = r·A; t3 = r·M; c = HashToScalar(Bm, M, Z, t2, t3); s = r − c·k
    let challenge = challenge(share_public, &m, &z, &r.public(), &(m * r.expose()));
    let response = r.expose() - challenge * share.expose();
    Ok(Proof { challenge, response })
}

/// Verifies a proof against the node's `Y_i` in the same epoch, and returns the decoded partials:
/// VerifyProof (§2.2.2).
///
/// # Security
/// For a batch this alone is not enough. Clients call [`super::Batch::verify`].
///
/// # Errors
/// [`PartialFault`] if the node lies, or answers under another epoch or key.
pub fn verify(
    share_public: &EncodedPoint,
    elements: &[BlindedElement],
    partials: &[PointBytes],
    proof: &Proof,
) -> Result<Vec<EncodedPoint>, PartialFault> {
    let outputs = decode(elements.len(), partials)?;
    let weights = weights(share_public, elements, &outputs);
    // ComputeComposites: M = Σ d_i·C_i; Z = Σ d_i·D_i
    let m = composite(&weights, elements.iter().map(|e| e.0.point()));
    let z = composite(&weights, outputs.iter().map(EncodedPoint::point));
    let Proof { challenge: c, response: s } = proof;
    // t2 = s·A + c·B, t3 = s·M + c·Z
    let t2 = RistrettoPoint::vartime_double_scalar_mul_basepoint(c, share_public.point(), s);
    let t3 = RistrettoPoint::vartime_multiscalar_mul([s, c], [m, z]);
    if challenge(share_public, &m, &z, &t2, &t3) == *c {
        Ok(outputs)
    } else {
        Err(DleqError::Mismatch.into())
    }
}

/// Returns the weights `d_i` of ComputeComposites.
fn weights(
    share_public: &EncodedPoint,
    elements: &[BlindedElement],
    outputs: &[EncodedPoint],
) -> Vec<Scalar> {
    let bm = share_public.bytes();
    // seed = Hash(I2OSP(len(Bm), 2) ‖ Bm ‖ I2OSP(len(seedDST), 2) ‖ seedDST)
    let seed = rfc::hash(&[&rfc::len(bm), bm, &rfc::len(rfc::SEED), rfc::SEED]);
    // The RFC numbers the pairs in two bytes. `decode` has limited them to `MAX_BATCH`.
    (0..)
        .zip(elements.iter().zip(outputs))
        .map(|(i, (c, d))| weight(&seed, i, c.bytes(), d.bytes()))
        .collect()
}

/// Returns the weight `d_i` of the pair `(Ci, Di)`.
fn weight(seed: &[u8; 64], i: u16, c: &PointBytes, d: &PointBytes) -> Scalar {
    // compositeTranscript = len ‖ seed ‖ I2OSP(i, 2) ‖ len ‖ Ci ‖ len ‖ Di ‖ "Composite"
    rfc::hash_to_scalar(&[
        &rfc::len(seed),
        seed,
        &i.to_be_bytes(),
        &rfc::len(c),
        c,
        &rfc::len(d),
        d,
        b"Composite",
    ])
}

/// Returns `Σ d_i·P_i` over public points with hashed weights.
fn composite<'a>(
    weights: &[Scalar],
    points: impl Iterator<Item = &'a RistrettoPoint>,
) -> RistrettoPoint {
    RistrettoPoint::vartime_multiscalar_mul(weights, points)
}

/// Returns `c = HashToScalar(len ‖ Bm ‖ len ‖ a0 ‖ len ‖ a1 ‖ len ‖ a2 ‖ len ‖ a3 ‖ "Challenge")`.
fn challenge(
    share_public: &EncodedPoint,
    m: &RistrettoPoint,
    z: &RistrettoPoint,
    t2: &RistrettoPoint,
    t3: &RistrettoPoint,
) -> Scalar {
    let bm = share_public.bytes();
    let [a0, a1, a2, a3] = [m, z, t2, t3].map(encode_point);
    let n = rfc::len(bm); // all five are encoded points of one length
    rfc::hash_to_scalar(&[&n, bm, &n, &a0, &n, &a1, &n, &a2, &n, &a3, b"Challenge"])
}

fn decode(inputs: usize, partials: &[PointBytes]) -> Result<Vec<EncodedPoint>, PartialFault> {
    let outputs = partials.len();
    // `weights` zips both lists, which would silently skip an element without a partial.
    if inputs != outputs || !(1..=MAX_BATCH).contains(&inputs) {
        return Err(DleqError::Length { inputs, outputs }.into());
    }
    partials
        .iter()
        .enumerate()
        .map(|(item, p)| EncodedPoint::decode(p).map_err(|_| PartialFault::Point { item }))
        .collect()
}
