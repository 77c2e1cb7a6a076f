//! One proof for a node's partials of several requests under one share.
//!
//! It is the batched proof of the parent module over the points of all requests, in their order. Two
//! things are Quorate's own: that one proof spans requests, and that it covers
//! [divided](Divisor) partials.
//!
//! ```text
//! statement: there is one k with Y_i/Δ = k·B, and V_j = k·P_j for every point P_j
//! verify:    A = s·B + (c/Δ)·Y_i, so that nobody computes Y_i/Δ
//! ```
//!
//! # Security
//! The transcript binds `Y_i`, `Δ` and every pair. `Δ` is invertible, so the statement holds exactly
//! if each `Δ·V_j` is the plain partial `s_i·P_j`. The weights depend on the pairs of all requests,
//! so errors in different requests cancel no more often than errors within one.

use super::{DleqError, Proof, check_lengths, prove_bytes, verify_scaled};
use crate::{
    EncodedPoint, SecretScalar,
    group::PointBytes,
    hash::{Label, hash32},
    tdh2::Divisor,
};
use rand_core::CryptoRng;

/// The partials of one request, which a joint proof has covered. Only [`verify`] makes them.
pub struct Proved {
    pub(crate) divisor: Divisor,
    pub(crate) points: Vec<EncodedPoint>,
    pub(crate) partials: Vec<EncodedPoint>,
}

impl Drop for Proved {
    fn drop(&mut self) {
        self.partials.iter_mut().for_each(EncodedPoint::wipe);
    }
}

/// Proves that each partial is `share / divisor` times its point. `context` binds the epoch, the
/// node and the requests.
///
/// # Errors
/// [`DleqError::Length`]. For wrong partials the result is a proof that does not verify.
pub fn prove(
    context: &[u8],
    (share, share_public): (&SecretScalar, &EncodedPoint),
    divisor: Divisor,
    (points, partials): (&[EncodedPoint], &[PointBytes]),
    rng: &mut impl CryptoRng,
) -> Result<Proof, DleqError> {
    let (context, divided) = (with_divisor(context, divisor), divisor.divide(share));
    prove_bytes(&context, &divided, share_public, points, partials, rng)
}

/// Verifies a proof of [`prove`] for the points and partials of each request, in order.
///
/// # Errors
/// [`DleqError`] if the node lies about any of the requests.
pub fn verify(
    context: &[u8],
    share_public: &EncodedPoint,
    divisor: Divisor,
    requests: &[(&[EncodedPoint], &[PointBytes])],
    proof: &Proof,
) -> Result<Vec<Proved>, DleqError> {
    let mut proved = Vec::with_capacity(requests.len());
    for (points, partials) in requests {
        // A right total is not enough: one request could then get the partials of its neighbour.
        check_lengths(points.len(), partials.len())?;
        let partials = partials.iter().map(EncodedPoint::decode).collect::<Result<_, _>>();
        let partials = partials.map_err(|_| DleqError::Mismatch)?;
        proved.push(Proved { divisor, points: points.to_vec(), partials });
    }
    let points: Vec<_> = proved.iter().flat_map(|request| &request.points).copied().collect();
    let partials: Vec<_> = proved.iter().flat_map(|request| &request.partials).copied().collect();
    let context = with_divisor(context, divisor);
    verify_scaled(&context, (&divisor.inverse(), share_public), &points, &partials, proof)?;
    Ok(proved)
}

fn with_divisor(context: &[u8], divisor: Divisor) -> [u8; 32] {
    hash32(Label::DLEQ_JOINT, &[context, &divisor.get().to_be_bytes()])
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{
        dleq::verify_encoded,
        group::{B, encode_point, times_batch},
        voprf::{Batch, PartialFault},
    };

    /// A node's share with an answer to some points.
    struct Node {
        share: SecretScalar,
        public: EncodedPoint,
    }

    impl Node {
        fn new() -> Self {
            let share = SecretScalar::random(&mut rand::rng());
            Self { public: EncodedPoint::new(share.public()).unwrap(), share }
        }

        fn partials(&self, divisor: Divisor, points: &[EncodedPoint]) -> Vec<PointBytes> {
            times_batch(&divisor.divide(&self.share), points.iter().map(EncodedPoint::point))
        }

        fn prove(&self, divisor: Divisor, pairs: (&[EncodedPoint], &[PointBytes])) -> Proof {
            prove(b"c", (&self.share, &self.public), divisor, pairs, &mut rand::rng()).unwrap()
        }
    }

    fn points(count: usize) -> Vec<EncodedPoint> {
        (0..count).map(|_| Node::new().public).collect()
    }

    #[test]
    fn proof_binds_context_share_divisor_and_order() {
        let (node, divisor, points) = (Node::new(), Divisor::new(48), points(3));
        let partials = node.partials(divisor, &points);
        let proof = node.prove(divisor, (&points, &partials));
        let requests = [(&points[..1], &partials[..1]), (&points[1..], &partials[1..])];
        let proved = verify(b"c", &node.public, divisor, &requests, &proof).unwrap();
        let plain = node.partials(Divisor::ONE, &points);
        assert_eq!(divisor.restore(proved[1].partials[1].bytes()), Some(plain[2]));
        let swapped = [requests[1], requests[0]];
        for wrong in [
            verify(b"d", &node.public, divisor, &requests, &proof),
            verify(b"c", &Node::new().public, divisor, &requests, &proof),
            verify(b"c", &node.public, Divisor::ONE, &requests, &proof),
            verify(b"c", &node.public, divisor, &swapped, &proof),
            verify(b"c", &node.public, divisor, &requests[..1], &proof),
        ] {
            assert_eq!(wrong.err(), Some(DleqError::Mismatch));
        }
    }

    #[test]
    fn errors_of_two_requests_do_not_cancel() {
        let (node, points) = (Node::new(), points(2));
        let honest = node.partials(Divisor::ONE, &points);
        let decoded = |at: usize| *EncodedPoint::decode(&honest[at]).unwrap().point();
        let partials = [encode_point(&(decoded(0) + B)), encode_point(&(decoded(1) - B))];
        let proof = node.prove(Divisor::ONE, (&points, &partials));
        let requests = [(&points[..1], &partials[..1]), (&points[1..], &partials[1..])];
        let verdict = verify(b"c", &node.public, Divisor::ONE, &requests, &proof);
        assert_eq!(verdict.err(), Some(DleqError::Mismatch));
    }

    #[test]
    fn partials_cannot_move_to_a_neighbour() {
        let (node, points) = (Node::new(), points(3));
        let partials = node.partials(Divisor::ONE, &points);
        let proof = node.prove(Divisor::ONE, (&points, &partials));
        let shifted = [(&points[..1], &partials[..2]), (&points[1..], &partials[2..])];
        let verdict = verify(b"c", &node.public, Divisor::ONE, &shifted, &proof);
        assert_eq!(verdict.err(), Some(DleqError::Length { inputs: 1, outputs: 2 }));
    }

    #[test]
    fn joint_proof_is_no_ordinary_one() {
        let (node, points) = (Node::new(), points(1));
        let partials = node.partials(Divisor::ONE, &points);
        let proof = node.prove(Divisor::ONE, (&points, &partials));
        let outputs = [EncodedPoint::decode(&partials[0]).unwrap()];
        let verdict = verify_encoded(b"c", &node.public, &points, &outputs, &proof);
        assert_eq!(verdict, Err(DleqError::Mismatch));
    }

    /// A derivation combines plain partials, so divided ones would give another secret.
    #[test]
    fn derivation_takes_only_its_own_plain_partials() {
        let node = Node::new();
        let [batch, other] = [b"a", b"b"].map(|i| Batch::new(&[i], &mut rand::rng()).unwrap());
        let proved = |batch: &Batch, divisor| {
            let points = [batch.elements()[0].encoded()];
            let partials = node.partials(divisor, &points);
            let proof = node.prove(divisor, (&points, &partials));
            verify(b"c", &node.public, divisor, &[(&points, &partials)], &proof).unwrap().remove(0)
        };
        assert!(batch.accept(&proved(&batch, Divisor::ONE)).is_ok());
        for wrong in [proved(&batch, Divisor::new(48)), proved(&other, Divisor::ONE)] {
            assert_eq!(batch.accept(&wrong).err(), Some(PartialFault::Proof(DleqError::Mismatch)));
        }
    }
}
