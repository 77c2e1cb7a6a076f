//! Proofs that many pairs of points share one discrete logarithm (Chaum–Pedersen, batched).
//!
//! The statement is: there is one `k` with `P = k·B`, and `D_i = k·C_i` for every pair `(C_i,
//! D_i)`. As in RFC 9497 §2.2.1, the pairs are first folded into one pair of *composites* `M = Σ
//! w_i·C_i` and `Z = Σ w_i·D_i`, with weights hashed from the whole statement. A proof for one pair
//! is a batch of one.
//!
//! The transcript is Quorate's own ([`crate::hash`]) and not that of RFC 9497. Answers of a VOPRF
//! have the RFC's proof ([`crate::voprf`]).

pub mod joint;

use crate::{
    group::{EncodedPoint, PointBytes, decode_scalar, encode_point},
    hash::{Label, hash, hash_to_scalar},
    secret::{SecretBytes, SecretScalar},
};
use curve25519_dalek::{
    constants::RISTRETTO_BASEPOINT_COMPRESSED, ristretto::RistrettoPoint, scalar::Scalar,
    traits::VartimeMultiscalarMul,
};
use rand_core::CryptoRng;

/// The largest batch. It bounds the work that a single proof can demand.
pub const MAX_BATCH: usize = 1024;

/// The length of an encoded proof: challenge ‖ response.
pub const PROOF_LEN: usize = 64;

/// The reason for which a statement cannot be proved, or a proof is invalid.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum DleqError {
    /// The peer's fault: challenge or response is not reduced mod ℓ.
    #[error("a proof is two canonical scalars")]
    Encoding,
    /// The peer's fault: the public value, an input or an output is the identity.
    #[error("no point of a proof may be the identity")]
    Identity,
    /// The peer's fault: the pairs do not have the logarithm of the public value, or the proof was
    /// made for another context.
    #[error("the proof does not hold for this statement and context")]
    Mismatch,
    /// The caller's fault: no pair, too many pairs, or different numbers of inputs and outputs.
    #[error("a batch has 1 to {MAX_BATCH} inputs and as many outputs, got {inputs} and {outputs}")]
    Length {
        /// The number of inputs.
        inputs: usize,
        /// The number of outputs.
        outputs: usize,
    },
}

/// A proof of equal discrete logarithms, with the challenge `c` and the response `s`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Proof {
    pub(crate) challenge: Scalar,
    pub(crate) response: Scalar,
}

impl Proof {
    /// Returns the encoding `c ‖ s`.
    #[must_use]
    pub fn to_bytes(&self) -> [u8; PROOF_LEN] {
        let mut out = [0; PROOF_LEN];
        out[..32].copy_from_slice(self.challenge.as_bytes());
        out[32..].copy_from_slice(self.response.as_bytes());
        out
    }

    /// Decodes a proof strictly, so that each proof has one encoding.
    ///
    /// # Errors
    /// [`DleqError::Encoding`].
    pub fn from_bytes(bytes: &[u8; PROOF_LEN]) -> Result<Self, DleqError> {
        let mut challenge = [0; 32];
        challenge.copy_from_slice(&bytes[..32]);
        let mut response = [0; 32];
        response.copy_from_slice(&bytes[32..]);
        Ok(Self {
            challenge: decode_scalar(&challenge).map_err(|_| DleqError::Encoding)?,
            response: decode_scalar(&response).map_err(|_| DleqError::Encoding)?,
        })
    }
}

/// Proves that `public = secret·B` and `outputs[i] = secret·inputs[i]`.
///
/// This function encodes every point. [`prove_encoded`] is faster if the encodings are known.
///
/// # Errors
/// [`DleqError::Length`], [`DleqError::Identity`]. A false statement gives no error, but a proof
/// that does not verify.
pub fn prove(
    context: &[u8],
    secret: &SecretScalar,
    public: &RistrettoPoint,
    inputs: &[RistrettoPoint],
    outputs: &[RistrettoPoint],
    rng: &mut impl CryptoRng,
) -> Result<Proof, DleqError> {
    // Refuse an oversized batch before paying for the encoding of its points.
    check_lengths(inputs.len(), outputs.len())?;
    prove_encoded(
        context,
        secret,
        &encode(public)?,
        &encode_all(inputs)?,
        &encode_all(outputs)?,
        rng,
    )
}

/// Verifies a proof that [`prove`] made.
///
/// # Errors
/// [`DleqError::Length`], [`DleqError::Identity`], [`DleqError::Mismatch`].
pub fn verify(
    context: &[u8],
    public: &RistrettoPoint,
    inputs: &[RistrettoPoint],
    outputs: &[RistrettoPoint],
    proof: &Proof,
) -> Result<(), DleqError> {
    check_lengths(inputs.len(), outputs.len())?;
    verify_encoded(context, &encode(public)?, &encode_all(inputs)?, &encode_all(outputs)?, proof)
}

/// Proves the same as [`prove`], for points with known encodings.
///
/// Notation: `k` is the secret and `P = k·B`; `M = Σ w_i·C_i`; `Z = k·M`, which equals `Σ w_i·D_i`;
/// `r` is the nonce; `A = r·B`, `Ā = r·M`; `c = H(seed, M, Z, A, Ā)`; `s = r − c·k`.
///
/// # Security
/// Constant time in `k` and `r`: only public weights and points go into variable-time
/// multiplications. The nonce is hashed from fresh randomness, the secret and the statement. So a
/// random generator that repeats or is biased does not by itself give two statements the same
/// nonce.
///
/// # Errors
/// [`DleqError::Length`].
pub fn prove_encoded(
    context: &[u8],
    secret: &SecretScalar,
    public: &EncodedPoint,
    inputs: &[EncodedPoint],
    outputs: &[EncodedPoint],
    rng: &mut impl CryptoRng,
) -> Result<Proof, DleqError> {
    prove_bytes(context, secret, public, inputs, &encodings(outputs), rng)
}

/// The prover only hashes the outputs and `public`, so it need not decode the former.
fn prove_bytes(
    context: &[u8],
    secret: &SecretScalar,
    public: &EncodedPoint,
    inputs: &[EncodedPoint],
    outputs: &[PointBytes],
    rng: &mut impl CryptoRng,
) -> Result<Proof, DleqError> {
    check_lengths(inputs.len(), outputs.len())?;
    let seed = statement_seed(context, public, inputs, outputs);
    // M = Σ w_i·C_i; Z = k·M, which saves the sum over the outputs
    let (m, m_bytes) = composite(&weights(&seed, inputs.len()), inputs);
    let z_bytes = match outputs {
        // The only weight is 1, so the caller has computed Z already.
        [single] => *single,
        _ => encode_point(&(m * secret.expose())),
    };

    let fresh = SecretBytes::<32>::random(rng);
    // r = H(dleq/nonce, fresh, k, seed)
    let nonce = SecretScalar::new(hash_to_scalar(
        Label::DLEQ_NONCE,
        &[fresh.expose(), &secret.to_bytes()[..], &seed],
    ));
    // A = r·B; Ā = r·M; c = H(seed, M, Z, A, Ā); s = r − c·k
    let challenge = challenge(&seed, &m_bytes, &z_bytes, &nonce.public(), &(m * nonce.expose()));
    let response = nonce.expose() - challenge * secret.expose();
    Ok(Proof { challenge, response })
}

/// Verifies the same as [`verify`], for points with known encodings.
///
/// `A = s·B + c·P`, `Ā = s·M + c·Z`. The proof is valid if `c = H(seed, M, Z, A, Ā)`.
///
/// # Errors
/// [`DleqError::Length`], [`DleqError::Mismatch`].
pub fn verify_encoded(
    context: &[u8],
    public: &EncodedPoint,
    inputs: &[EncodedPoint],
    outputs: &[EncodedPoint],
    proof: &Proof,
) -> Result<(), DleqError> {
    verify_scaled(context, (&Scalar::ONE, public), inputs, outputs, proof)
}

/// Verifies a proof for the public value `P = factor·public`. `context` must bind the factor.
fn verify_scaled(
    context: &[u8],
    (factor, public): (&Scalar, &EncodedPoint),
    inputs: &[EncodedPoint],
    outputs: &[EncodedPoint],
    proof: &Proof,
) -> Result<(), DleqError> {
    check_lengths(inputs.len(), outputs.len())?;
    // Each weight depends on all pairs, so a prover cannot choose errors that cancel.
    let seed = statement_seed(context, public, inputs, &encodings(outputs));
    let w = weights(&seed, inputs.len());
    // M = Σ w_i·C_i; Z = Σ w_i·D_i
    let (m, m_bytes) = composite(&w, inputs);
    let (z, z_bytes) = composite(&w, outputs);

    let Proof { challenge: c, response: s } = proof;
    // A = s·B + c·P; Ā = s·M + c·Z
    let a = RistrettoPoint::vartime_double_scalar_mul_basepoint(&(c * factor), public.point(), s);
    let a_bar = RistrettoPoint::vartime_multiscalar_mul([s, c], [m, z]);
    // The proof omits A and Ā. Only the prover's own values hash back to c.
    if challenge(&seed, &m_bytes, &z_bytes, &a, &a_bar) == *c {
        Ok(())
    } else {
        Err(DleqError::Mismatch)
    }
}

/// Hashes the whole statement: context, bases, public value and every pair.
fn statement_seed(
    context: &[u8],
    public: &EncodedPoint,
    inputs: &[EncodedPoint],
    outputs: &[PointBytes],
) -> [u8; 64] {
    hash(
        Label::DLEQ_SEED,
        &[
            context,
            RISTRETTO_BASEPOINT_COMPRESSED.as_bytes(),
            public.bytes(),
            // Every encoding has 32 bytes, so the concatenation is unambiguous.
            encodings(inputs).as_flattened(),
            outputs.as_flattened(),
        ],
    )
}

/// Returns the weights: `w_0 = 1`, and for `i > 0` the first 16 bytes of `H(seed, i)` as a
/// little-endian integer.
///
/// These weights depend on the pairs, so a batch with a wrong pair folds to a true statement with
/// probability 2⁻¹²⁸ (small-exponent test). One weight may be fixed, which gives a batch of one the
/// costs of a plain proof.
fn weights(seed: &[u8; 64], n: usize) -> Vec<Scalar> {
    std::iter::once(Scalar::ONE).chain((1..).map(|i| weight(seed, i))).take(n).collect()
}

fn weight(seed: &[u8; 64], i: u32) -> Scalar {
    let wide = hash(Label::DLEQ_WEIGHT, &[seed, &i.to_be_bytes()]);
    let mut low = [0; 32];
    low[..16].copy_from_slice(&wide[..16]);
    // 128 bits are below ℓ, so nothing is reduced and the weight stays uniform.
    Scalar::from_bytes_mod_order(low)
}

/// Returns the weighted sum of the points, and its encoding.
fn composite(weights: &[Scalar], points: &[EncodedPoint]) -> (RistrettoPoint, PointBytes) {
    match points {
        // The only weight is 1.
        [single] => (*single.point(), *single.bytes()),
        many => {
            let sum =
                RistrettoPoint::vartime_multiscalar_mul(weights, many.iter().map(|p| p.point()));
            (sum, encode_point(&sum))
        }
    }
}

fn challenge(
    seed: &[u8; 64],
    m: &PointBytes,
    z: &PointBytes,
    a: &RistrettoPoint,
    a_bar: &RistrettoPoint,
) -> Scalar {
    let [a, a_bar] = [a, a_bar].map(encode_point);
    hash_to_scalar(Label::DLEQ_CHALLENGE, &[seed, m, z, &a, &a_bar])
}

fn encodings(points: &[EncodedPoint]) -> Vec<PointBytes> {
    points.iter().map(|point| *point.bytes()).collect()
}

fn check_lengths(inputs: usize, outputs: usize) -> Result<(), DleqError> {
    // An empty batch would prove nothing about any output.
    if inputs == outputs && (1..=MAX_BATCH).contains(&inputs) {
        Ok(())
    } else {
        Err(DleqError::Length { inputs, outputs })
    }
}

fn encode(point: &RistrettoPoint) -> Result<EncodedPoint, DleqError> {
    EncodedPoint::new(*point).map_err(|_| DleqError::Identity)
}

fn encode_all(points: &[RistrettoPoint]) -> Result<Vec<EncodedPoint>, DleqError> {
    points.iter().map(encode).collect()
}
