//! Round two: a node signs a message for an exact set of signers, with one of its nonce pairs.

use super::{
    SHARE_LEN,
    border::{self, Barred, KeyPackage, SigningPackage, VerifyingKey},
    round1::{NonceCommitments, NoncePair},
    suite::{Point, Suite},
};
use crate::{
    index::{ShareIndex, Threshold},
    secret::SecretScalar,
    sharing::{Commitments, lagrange_at_zero},
};
use curve25519_dalek::{EdwardsPoint, Scalar, traits::VartimeMultiscalarMul};
use frost_core::{
    BindingFactorList, challenge, compute_binding_factor_list, round2::compute_signature_share,
};
use std::{collections::BTreeMap, fmt};

/// The reason for which a share cannot sign.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum KeyShareError {
    /// The caller's fault: the key is shared over another group.
    #[error("the key is shared over {0}, Ed25519 signatures are over edwards25519")]
    Group(crate::group::Group),
    /// The caller's fault: the share is not this node's in this epoch.
    #[error("the share does not lie on the committed polynomial at index {0}")]
    Share(ShareIndex),
    /// A bug in this crate: the share is valid, and `frost-core` refuses it.
    #[error("alarm: a verified share is refused by the signature scheme (a bug)")]
    Barred,
}

/// The reason for which a node does not sign. The nonce pair is consumed in any case.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum SignError {
    /// The client's fault: the set does not contain this node.
    #[error("the set of signers does not name node {0}")]
    NotSigner(ShareIndex),
    /// The client's fault: the set has other commitments for this node than those of the nonce
    /// pair.
    #[error("the set names other commitments of node {0} than those of its nonce pair")]
    OtherCommitments(ShareIndex),
    /// The client's fault: there are fewer signers than the threshold.
    #[error("{expected} signers are needed at least, the set has {got}")]
    TooFew {
        /// The threshold of the key.
        expected: u16,
        /// The number of signers in the set.
        got: usize,
    },
    /// The commitments give no group commitment. They may have been chosen so that `R` is the
    /// identity.
    #[error("the commitments of the set have no group commitment")]
    Degenerate,
}

/// A share that is ready to sign, checked against the commitments of the epoch. Wiped on drop.
pub struct KeyShare {
    index: ShareIndex,
    threshold: Threshold,
    package: KeyPackage,
}

impl KeyShare {
    /// Checks a share and prepares it for signing.
    ///
    /// # Errors
    /// [`KeyShareError`] with the reason.
    pub fn new(
        index: ShareIndex,
        share: &SecretScalar,
        threshold: Threshold,
        commitments: &Commitments,
    ) -> Result<Self, KeyShareError> {
        if commitments.group() != crate::group::Group::Edwards25519 {
            return Err(KeyShareError::Group(commitments.group()));
        }
        // A wrong share would spoil every signature of its set.
        if !commitments.verify_share(index, share) {
            return Err(KeyShareError::Share(index));
        }
        let package = key_package(index, share, threshold, commitments)
            .map_err(|Barred| KeyShareError::Barred)?;
        Ok(Self { index, threshold, package })
    }

    /// Returns the index of the share.
    #[must_use]
    pub const fn index(&self) -> ShareIndex {
        self.index
    }

    pub(super) const fn package(&self) -> &KeyPackage {
        &self.package
    }
}

/// Converts a share and its public values to the form that `frost-core` needs.
fn key_package(
    index: ShareIndex,
    share: &SecretScalar,
    threshold: Threshold,
    commitments: &Commitments,
) -> Result<KeyPackage, Barred> {
    Ok(KeyPackage::new(
        border::identifier(index)?,
        border::signing_share(share)?,
        border::verifying_share(&commitments.verifying_key(index))?,
        border::verifying_key(&commitments.constant())?,
        threshold.get(),
    ))
}

impl fmt::Debug for KeyShare {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "KeyShare({}, [redacted])", self.index)
    }
}

/// A message with the exact set of its signers and their commitments. A signature share depends on
/// nothing more besides the node's share.
#[derive(Clone)]
pub struct SigningSet {
    signers: BTreeMap<ShareIndex, NonceCommitments>,
    package: SigningPackage,
}

impl SigningSet {
    /// Returns the set for a message. RFC 9591 demands unique signers in ascending sequence, as in
    /// the map.
    #[must_use]
    pub fn new(message: &[u8], signers: BTreeMap<ShareIndex, NonceCommitments>) -> Self {
        // The filter drops no signer: only 0 has no identifier, and no index is 0.
        let points = signers
            .iter()
            .filter_map(|(i, c)| Some((border::identifier(*i).ok()?, *c.points())))
            .collect();
        Self { package: SigningPackage::new(points, message), signers }
    }

    /// Returns the signers in ascending sequence.
    pub fn signers(&self) -> impl ExactSizeIterator<Item = ShareIndex> {
        self.signers.keys().copied()
    }

    /// Returns the commitments of a signer.
    #[must_use]
    pub fn commitments(&self, index: ShareIndex) -> Option<&NonceCommitments> {
        self.signers.get(&index)
    }

    /// Returns the message to sign.
    #[must_use]
    pub fn message(&self) -> &[u8] {
        self.package.message()
    }

    pub(super) const fn package(&self) -> &SigningPackage {
        &self.package
    }

    /// Returns the binding factors `ρ_i` and `R = Σ D_i + ρ_i·E_i` (§4.4, §4.5).
    ///
    /// `frost-core` has this sum too, but its generic algorithm takes twice as long.
    pub(super) fn bind(&self, key: &VerifyingKey) -> Option<(BindingFactorList<Suite>, Point)> {
        // This fails for a commitment that is the identity.
        let factors = compute_binding_factor_list(&self.package, key, &[]).ok()?;
        let signers = self.package.signing_commitments();
        let weights = signers.keys().map(|signer| {
            let bytes = factors.get(signer)?.serialize().try_into().ok()?;
            Scalar::from_canonical_bytes(bytes).into_option()
        });
        let weights: Vec<Scalar> = weights.collect::<Option<_>>()?;
        let hiding: EdwardsPoint = signers.values().map(|pair| pair.hiding().value().value).sum();
        let binding = signers.values().map(|pair| pair.binding().value().value);
        let point = hiding + EdwardsPoint::vartime_multiscalar_mul(weights, binding);
        Some((factors, point.into()))
    }
}

impl fmt::Debug for SigningSet {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "SigningSet({} bytes by {:?})", self.message().len(), self.signers.keys())
    }
}

/// Returns the signature share `z_i = d + ρ_i·e + λ_i·s_i·c` (§5.2). It consumes the nonce pair,
/// even on errors.
///
/// # Security
/// The compiler ensures that a nonce pair signs only once. Constant time in share and nonces.
///
/// # Errors
/// [`SignError`] with the reason.
#[expect(clippy::needless_pass_by_value, reason = "a nonce pair serves once")]
pub fn sign(
    nonces: NoncePair,
    set: &SigningSet,
    key: &KeyShare,
) -> Result<[u8; SHARE_LEN], SignError> {
    // RFC 9591, §5.2: a signer must find its identifier and its commitments in the list.
    let commitments = set.commitments(key.index).ok_or(SignError::NotSigner(key.index))?;
    // With other commitments the binding factors would differ from those of the other signers.
    if commitments.points() != nonces.expose().commitments() {
        return Err(SignError::OtherCommitments(key.index));
    }
    // Fewer shares than the threshold give no valid signature.
    if set.signers.len() < key.threshold.as_usize() {
        let expected = key.threshold.get();
        return Err(SignError::TooFew { expected, got: set.signers.len() });
    }
    share(&nonces, set, key).ok_or(SignError::Degenerate)
}

/// Takes the steps of `frost_core::round2::sign` that follow its checks.
fn share(nonces: &NoncePair, set: &SigningSet, key: &KeyShare) -> Option<[u8; SHARE_LEN]> {
    let KeyShare { index, package: key, .. } = key;
    let (factors, point) = set.bind(key.verifying_key())?;
    let factor = factors.get(key.identifier())?.clone();
    // `frost-core` would invert for each signature. These coefficients are cached.
    let signers: Vec<ShareIndex> = set.signers().collect();
    let lambda = lagrange_at_zero(&signers).ok()?[signers.binary_search(index).ok()?];
    // This fails if `R` is the identity.
    let challenge = challenge(&point, key.verifying_key(), set.message()).ok()?;
    let share = compute_signature_share(nonces.expose(), factor, lambda, key, challenge);
    share.serialize().try_into().ok()
}
