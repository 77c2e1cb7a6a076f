//! The client's side of a batch: check element, verification and combination.

use super::{
    BlindError, BlindedElement, Blinding, MAX_INPUTS, OUTPUT_LEN, PartialFault, proof::verify,
};
use crate::{
    EncodedPoint, SecretBytes, SecretScalar, ShareIndex, Threshold,
    dleq::{DleqError, Proof, joint::Proved},
    group::PointBytes,
    sharing::{CombineError, combine_points},
    tdh2::Divisor,
};
use curve25519_dalek::{RistrettoPoint, scalar::Scalar, traits::MultiscalarMul};
use rand_core::CryptoRng;
use std::fmt;
use zeroize::Zeroizing;

/// The blinded inputs of one derivation. Secrets are wiped on drop.
pub struct Batch {
    blindings: Vec<Blinding>,
    /// The weights `ρ_j`, one for each input. A single input needs no check element and has none.
    weights: Zeroizing<Vec<Scalar>>,
    elements: Vec<BlindedElement>,
}

/// A node's partials, all proved to be `s_i·B_j`. Only a [`Batch`] makes them.
#[derive(Clone)]
pub struct VerifiedPartials(Zeroizing<Vec<RistrettoPoint>>);

impl Batch {
    /// Blinds 1 to [`MAX_INPUTS`] inputs, and adds the check element if there is more than one.
    ///
    /// # Errors
    /// [`BlindError`] with the reason.
    pub fn new<I: AsRef<[u8]>>(inputs: &[I], rng: &mut impl CryptoRng) -> Result<Self, BlindError> {
        if !(1..=MAX_INPUTS).contains(&inputs.len()) {
            return Err(BlindError::Count(inputs.len()));
        }
        // Each input gets its own blind, or nodes could see that two inputs are equal.
        // The vector must not grow, which would leave blinds in freed memory.
        let mut blindings = Vec::with_capacity(inputs.len());
        for input in inputs {
            blindings.push(Blinding::new(input.as_ref(), rng)?);
        }
        let mut weights = Zeroizing::new(Vec::with_capacity(inputs.len()));
        if inputs.len() > 1 {
            // A single input needs no check element, since its error has no other to cancel with.
            weights.extend(inputs.iter().map(|_| *SecretScalar::random(rng).expose()));
        }
        Self::from_blindings(blindings, weights)
    }

    /// Makes a batch of blinded inputs. The check element has these weights, if there are any.
    pub(super) fn from_blindings(
        blindings: Vec<Blinding>,
        weights: Zeroizing<Vec<Scalar>>,
    ) -> Result<Self, BlindError> {
        let mut elements: Vec<BlindedElement> = blindings.iter().map(|b| *b.element()).collect();
        if !weights.is_empty() {
            // B_check = Σ ρ_j·B_j
            let sum = weighted(&weights, elements.iter().map(|e| e.0.point()));
            // With random weights this happens only with negligible probability.
            let check = EncodedPoint::new(sum).map_err(|_| BlindError::Zero)?;
            elements.push(BlindedElement(check));
        }
        Ok(Self { blindings, weights, elements })
    }

    /// Returns the elements that the nodes evaluate, in this sequence.
    #[must_use]
    pub fn elements(&self) -> &[BlindedElement] {
        &self.elements
    }

    /// Verifies one node's partials of all elements under its `Y_i` of one epoch.
    ///
    /// # Security
    /// Besides the RFC's proof, the check element must fit: `D_check = Σ ρ_j·D_j`. An honest node
    /// satisfies both. To forge the proof, a node would need the `ρ_j`, which never leave the
    /// client. Constant time in the `ρ_j`.
    ///
    /// # Errors
    /// [`PartialFault`] if the node lies, or answers under another epoch or key.
    pub fn verify(
        &self,
        share_public: &EncodedPoint,
        partials: &[PointBytes],
        proof: &Proof,
    ) -> Result<VerifiedPartials, PartialFault> {
        let outputs = verify(share_public, &self.elements, partials, proof)?;
        self.checked(&outputs)
    }

    /// Accepts one node's partials that a joint proof has covered, in place of the RFC's proof.
    ///
    /// # Errors
    /// [`PartialFault`] if they are divided, or are those of other elements.
    pub fn accept(&self, proved: &Proved) -> Result<VerifiedPartials, PartialFault> {
        let is_own = proved.points.iter().eq(self.elements.iter().map(|element| &element.0));
        if !is_own || proved.divisor != Divisor::ONE {
            return Err(DleqError::Mismatch.into());
        }
        self.checked(&proved.partials)
    }

    /// Accepts partials with a valid proof, if the partial of the check element is the weighted sum
    /// of the others. A single input has no check element.
    pub(super) fn checked(
        &self,
        outputs: &[EncodedPoint],
    ) -> Result<VerifiedPartials, PartialFault> {
        // The check of the proof has compared the lengths, so `check` has one point or none.
        let (items, check) = outputs.split_at(self.blindings.len());
        for check in check {
            // D_check = Σ ρ_j·D_j
            let sum = weighted(&self.weights, items.iter().map(EncodedPoint::point));
            if sum != *check.point() {
                return Err(PartialFault::Check);
            }
        }
        // The check element's partial is dropped: it belongs to no input.
        let points = items.iter().map(|p| *p.point()).collect();
        Ok(VerifiedPartials(Zeroizing::new(points)))
    }

    /// Returns the outputs in the sequence of the inputs, from the verified partials of `t`
    /// distinct nodes of one epoch: `N_j = Σ λ_i·D_ij`, unblinded and hashed.
    ///
    /// # Errors
    /// [`CombineError`] for fewer nodes than `t`, and for a repeated one.
    pub fn finalize(
        &self,
        t: Threshold,
        nodes: &[(ShareIndex, VerifiedPartials)],
    ) -> Result<Vec<SecretBytes<OUTPUT_LEN>>, CombineError> {
        let mut outputs = Vec::with_capacity(self.blindings.len());
        for (j, blinding) in self.blindings.iter().enumerate() {
            // N_j = Σ λ_i·D_ij
            let points: Vec<_> =
                nodes.iter().filter_map(|(index, p)| Some((*index, *p.0.get(j)?))).collect();
            // N_j = x·r_j·H1(input_j), so removing the blind r_j leaves the same point each time.
            outputs.push(blinding.finalize(&combine_points(t, &points)?));
        }
        Ok(outputs)
    }
}

/// Returns `Σ ρ_j·P_j`, in constant time.
fn weighted<'a>(
    weights: &[Scalar],
    points: impl Iterator<Item = &'a RistrettoPoint>,
) -> RistrettoPoint {
    // The weights are secret: a node that learned them could pass the check with wrong partials.
    RistrettoPoint::multiscalar_mul(weights, points)
}

impl fmt::Debug for Batch {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Batch({} inputs, [redacted])", self.blindings.len())
    }
}

impl fmt::Debug for VerifiedPartials {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("VerifiedPartials([redacted])")
    }
}
