//! Round one: a node draws a nonce pair and commits to it, before it knows the message.

use super::{
    border::{Rng06, SigningCommitments, SigningNonces, hedged},
    round2::KeyShare,
    suite::Point,
};
use frost_core::round1::NonceCommitment;
use rand_core::CryptoRng;
use std::fmt;

/// The length of the commitments to a nonce pair: hiding ‖ binding.
pub const COMMITMENTS_LEN: usize = 64;

/// The bytes are not nonce commitments. The peer is at fault.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[error(
    "nonce commitments are two canonical edwards25519 points of prime order, neither the identity"
)]
pub struct CommitmentsFault;

/// The secret nonces for one signature share. [`super::sign`] consumes them. They cannot be cloned
/// or encoded, are wiped on drop, and are never printed.
pub struct NoncePair(Box<SigningNonces>);

/// A node's public commitments `(D_i, E_i)` to a nonce pair.
#[derive(Clone, Copy, PartialEq, Eq)]
pub struct NonceCommitments {
    points: SigningCommitments,
    bytes: [u8; COMMITMENTS_LEN],
}

/// Draws a nonce pair (§5.1). `unique` must never repeat for one share.
///
/// # Security
/// Each nonce is `H3(H32(frost/nonce., 32 fresh bytes, unique, count) ‖ share)`. So a weak
/// generator reveals nothing, and one that repeats itself does not repeat a pair as long as
/// `unique` differs. A copy of a running process has the same nonces in memory, so a process must
/// never be restored.
pub fn commit(
    key: &KeyShare,
    unique: &[u8],
    rng: &mut impl CryptoRng,
) -> (NoncePair, NonceCommitments) {
    commit_by_rfc(key, &mut hedged(unique, rng))
}

/// Draws a nonce pair with the RFC's randomness.
pub(super) fn commit_by_rfc(
    key: &KeyShare,
    rng: &mut impl CryptoRng,
) -> (NoncePair, NonceCommitments) {
    // In a box, the nonces leave no copies behind when the pair is moved.
    let nonces = Box::new(SigningNonces::new(key.package().signing_share(), &mut Rng06(rng)));
    let commitments = NonceCommitments::from_points(*nonces.commitments());
    (NoncePair(nonces), commitments)
}

impl NoncePair {
    /// Returns the public commitments to the pair.
    #[must_use]
    pub fn commitments(&self) -> NonceCommitments {
        NonceCommitments::from_points(*self.0.commitments())
    }

    pub(super) fn expose(&self) -> &SigningNonces {
        &self.0
    }

    /// Returns the nonces of a test vector.
    #[cfg(test)]
    pub(super) fn from_nonces(nonces: SigningNonces) -> Self {
        Self(Box::new(nonces))
    }
}

impl fmt::Debug for NoncePair {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("NoncePair([redacted])")
    }
}

impl NonceCommitments {
    fn from_points(points: SigningCommitments) -> Self {
        let mut bytes = [0; COMMITMENTS_LEN];
        // Only a nonce of zero would have no encoding (probability 2⁻²⁵²). Its bytes would stay
        // zeros, which no reader decodes.
        let (halves, _) = bytes.as_chunks_mut::<32>();
        for (half, point) in halves.iter_mut().zip([points.hiding(), points.binding()]) {
            if let Ok(encoded) = point.serialize()
                && encoded.len() == half.len()
            {
                half.copy_from_slice(&encoded);
            }
        }
        Self { points, bytes }
    }

    /// Decodes commitments strictly: each pair has one encoding.
    ///
    /// # Errors
    /// [`CommitmentsFault`] for an invalid point.
    pub fn from_bytes(bytes: &[u8; COMMITMENTS_LEN]) -> Result<Self, CommitmentsFault> {
        let (hiding, binding) = bytes.split_at(COMMITMENTS_LEN / 2);
        // DeserializeElement refuses the identity and points outside the prime-order subgroup
        // (§6.1).
        let points = SigningCommitments::new(
            NonceCommitment::deserialize(hiding).map_err(|_| CommitmentsFault)?,
            NonceCommitment::deserialize(binding).map_err(|_| CommitmentsFault)?,
        );
        Ok(Self { points, bytes: *bytes })
    }

    /// Decodes like [`Self::from_bytes`], with the same verdict. Right [hints](Self::hints) save the
    /// checks of prime order, and wrong ones are ignored. Hints are Quorate's own, not RFC 9591's.
    ///
    /// # Errors
    /// [`CommitmentsFault`] for an invalid point.
    pub fn from_hinted(
        bytes: &[u8; COMMITMENTS_LEN],
        hints: Option<&[u8; COMMITMENTS_LEN]>,
    ) -> Result<Self, CommitmentsFault> {
        let halves = |pair: &[u8; COMMITMENTS_LEN]| [0, 1].map(|at| pair.as_chunks().0[at]);
        let Some(points) = hints.and_then(|hints| Point::from_hints(halves(bytes), halves(hints)))
        else {
            return Self::from_bytes(bytes);
        };
        let [hiding, binding] = points.map(NonceCommitment::new);
        Ok(Self { points: SigningCommitments::new(hiding, binding), bytes: *bytes })
    }

    /// Returns the encodings of `D_i/8` and `E_i/8`, if this process has drawn the pair or was given
    /// them. Anybody can compute them from the commitments, so they reveal nothing.
    #[must_use]
    pub fn hints(&self) -> Option<[u8; COMMITMENTS_LEN]> {
        let hints = [self.points.hiding().value().hint?.0, self.points.binding().value().hint?.0];
        hints.as_flattened().try_into().ok()
    }

    /// Returns the encoding: hiding ‖ binding.
    #[must_use]
    pub const fn to_bytes(&self) -> &[u8; COMMITMENTS_LEN] {
        &self.bytes
    }

    pub(super) const fn points(&self) -> &SigningCommitments {
        &self.points
    }
}

impl fmt::Debug for NonceCommitments {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "NonceCommitments({:02x}{:02x}…)", self.bytes[0], self.bytes[1])
    }
}
