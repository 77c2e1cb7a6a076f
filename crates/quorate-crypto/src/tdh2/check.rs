//! The check of a ciphertext that every node makes before it uses its share.

use super::{Binding, Ciphertext, CiphertextFault};
use crate::{
    EncodedPoint,
    group::{B, B2, decode_point, decode_scalar},
    hash::{Label, hash},
};
use curve25519_dalek::{
    ristretto::{RistrettoPoint, VartimeRistrettoPrecomputation},
    scalar::Scalar,
    traits::{IsIdentity, VartimeMultiscalarMul, VartimePrecomputedMultiscalarMul},
};
use rand_core::CryptoRng;
use std::sync::LazyLock;

/// A ciphertext whose proof is valid. Only the checks of this module make one, and only this
/// type can be evaluated. The share must be of the key in the binding.
#[derive(Clone, Debug)]
pub struct Verified {
    pub(super) u: EncodedPoint,
}

/// The first invalid item of a batch.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[error("item {item} of the batch: {fault}")]
pub struct BatchFault {
    /// The position of the item, counted from 0.
    pub item: usize,
    /// The reason for which the item is invalid.
    pub fault: CiphertextFault,
}

/// Checks `z·B = W + e·U` and `z·B2 = W̄ + e·Ū`. All inputs are public, so the time may vary.
///
/// # Errors
/// [`CiphertextFault::Decode`], [`CiphertextFault::Proof`].
pub fn verify(
    binding: &Binding<'_>,
    label: &[u8],
    header: &[u8],
    ciphertext: &Ciphertext,
) -> Result<Verified, CiphertextFault> {
    Statement::decode(binding, label, header, ciphertext)?.check()
}

/// Checks many ciphertexts under one binding and label with a single multiscalar multiplication:
///
/// `Σ p_i (z_i·B − W_i − e_i·U_i) + q_i (z_i·B2 − W̄_i − e_i·Ū_i) = 0`
///
/// The independent 128-bit weights `p_i`, `q_i` come from `H(tdh2/weights, fresh randomness, e_1,
/// z_1, …)`. Each `e_i` is a hash over every other byte of item `i` and its header.
///
/// # Security
/// A batch with an invalid item passes with probability 2⁻¹²⁸, because the makers of the items do
/// not know the weights. If the check fails, the items are checked one by one.
///
/// # Errors
/// [`BatchFault`] with the first invalid item.
pub fn verify_batch(
    binding: &Binding<'_>,
    label: &[u8],
    items: &[(&[u8], Ciphertext)],
    rng: &mut impl CryptoRng,
) -> Result<Vec<Verified>, BatchFault> {
    Unverified::decode(binding, label, items)?.verify(rng)
}

/// Checks the ciphertexts of several requests, under any bindings and labels, with the one sum of
/// [`verify_batch`]. Returns a result for each request: an invalid item fails only its own.
pub fn verify_together(
    requests: Vec<Unverified>,
    rng: &mut impl CryptoRng,
) -> Vec<Result<Vec<Verified>, BatchFault>> {
    // Key and label enter the equations only through `e`, so they may differ within the sum.
    let statements: Vec<&Statement> = requests.iter().flat_map(|request| &request.0).collect();
    if requests.len() > 1 && all_hold(&statements, rng) {
        return requests.into_iter().map(|request| Ok(request.accept())).collect();
    }
    // Check each request by itself, so that one client's bad item does not fail the others.
    requests.into_iter().map(|request| request.verify(rng)).collect()
}

/// The decoded ciphertexts of one request, whose proofs wait for [`verify_together`].
pub struct Unverified(Vec<Statement>);

impl Unverified {
    /// Decodes ciphertexts, each with its header.
    ///
    /// # Errors
    /// [`BatchFault`] with the first item that does not decode.
    pub fn decode(
        binding: &Binding<'_>,
        label: &[u8],
        items: &[(&[u8], Ciphertext)],
    ) -> Result<Self, BatchFault> {
        let statements = items.iter().enumerate().map(|(item, (header, ciphertext))| {
            let statement = Statement::decode(binding, label, header, ciphertext);
            statement.map_err(|fault| BatchFault { item, fault })
        });
        statements.collect::<Result<_, _>>().map(Self)
    }

    fn verify(self, rng: &mut impl CryptoRng) -> Result<Vec<Verified>, BatchFault> {
        // Even a single ciphertext gains, since its two equations share their doublings.
        if all_hold(&self.0.iter().collect::<Vec<_>>(), rng) {
            return Ok(self.accept());
        }
        // A failed sum does not show which item is invalid.
        (self.0.into_iter().enumerate())
            .map(|(item, s)| s.check().map_err(|fault| BatchFault { item, fault }))
            .collect()
    }

    fn accept(self) -> Vec<Verified> {
        self.0.into_iter().map(|s| s.verified).collect()
    }
}

/// The decoded fields of a ciphertext, not checked yet.
struct Statement {
    verified: Verified,
    u2: RistrettoPoint,
    w: RistrettoPoint,
    w2: RistrettoPoint,
    e: Scalar,
    z: Scalar,
}

impl Statement {
    fn decode(
        binding: &Binding<'_>,
        label: &[u8],
        header: &[u8],
        c: &Ciphertext,
    ) -> Result<Self, CiphertextFault> {
        Ok(Self {
            verified: Verified { u: EncodedPoint::decode(&c.u)? },
            u2: decode_point(&c.u2)?,
            w: decode_point(&c.w)?,
            w2: decode_point(&c.w2)?,
            // A ciphertext carries W and W̄ instead of e, which makes the check linear and so
            // allows batches.
            e: binding.challenge(label, header, c),
            z: decode_scalar(&c.z)?,
        })
    }

    /// Checks both equations separately, without weights and randomness.
    fn check(self) -> Result<Verified, CiphertextFault> {
        let e = -self.e;
        // W = z·B − e·U and W̄ = z·B2 − e·Ū
        let w = RistrettoPoint::vartime_double_scalar_mul_basepoint(
            &e,
            self.verified.u.point(),
            &self.z,
        );
        let w2 = B2_WINDOWS.vartime_mixed_multiscalar_mul([self.z], [e], [self.u2]);
        // Together the equations prove that U and Ū have the same logarithm r. A client that shifts
        // another sender's U does not know r, and cannot make the proof.
        if w == self.w && w2 == self.w2 { Ok(self.verified) } else { Err(CiphertextFault::Proof) }
    }
}

/// Returns whether the weighted sum over all statements is the identity.
fn all_hold(statements: &[&Statement], rng: &mut impl CryptoRng) -> bool {
    let seed = weight_seed(statements, rng);
    let mut on_b = Scalar::ZERO;
    let mut on_b2 = Scalar::ZERO;
    let mut scalars = Vec::with_capacity(4 * statements.len() + 2);
    let mut points = Vec::with_capacity(4 * statements.len() + 2);
    for (i, s) in statements.iter().enumerate() {
        // Separate weights keep an error in one equation from cancelling one in the other.
        let (p, q) = weights(&seed, i as u64);
        // Σ p_i·z_i and Σ q_i·z_i, the coefficients of B and B2
        on_b += p * s.z;
        on_b2 += q * s.z;
        // The sum is negated, so that the weights on W and W̄ have only 128 bits.
        scalars.extend([p, p * s.e, q, q * s.e]);
        points.extend([s.w, *s.verified.u.point(), s.w2, s.u2]);
    }
    // All items share the two generators, so each needs only one term.
    scalars.extend([-on_b, -on_b2]);
    points.extend([B, *B2]);
    RistrettoPoint::vartime_multiscalar_mul(&scalars, &points).is_identity()
}

/// Returns a seed for the weights, from fresh randomness and all statements.
fn weight_seed(statements: &[&Statement], rng: &mut impl CryptoRng) -> [u8; 64] {
    let mut fresh = [0; 32];
    rng.fill_bytes(&mut fresh);
    // Hashing the statements keeps the check sound even if the generator is predictable.
    let scalars: Vec<[u8; 32]> =
        statements.iter().flat_map(|s| [s.e.to_bytes(), s.z.to_bytes()]).collect();
    let parts: Vec<&[u8]> =
        std::iter::once(&fresh[..]).chain(scalars.iter().map(|b| &b[..])).collect();
    hash(Label::TDH2_WEIGHTS, &parts)
}

/// Returns two independent 128-bit weights for item `i`.
fn weights(seed: &[u8; 64], i: u64) -> (Scalar, Scalar) {
    let wide = hash(Label::TDH2_WEIGHTS, &[seed, &i.to_be_bytes()]);
    // The weights are bytes 0..16 and 16..32 of the hash.
    let [p, q] = [0, 16].map(|at| {
        let mut low = [0; 16];
        low.copy_from_slice(&wide[at..at + 16]);
        Scalar::from(u128::from_le_bytes(low))
    });
    (p, q)
}

/// The odd multiples of `B2` for variable-time multiplication.
static B2_WINDOWS: LazyLock<VartimeRistrettoPrecomputation> =
    LazyLock::new(|| VartimeRistrettoPrecomputation::new([*B2]));
