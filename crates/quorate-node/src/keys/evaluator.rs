//! The one place where a share is used.

use quorate_crypto::{
    EncodedPoint, IdentityKey, SecretScalar,
    dleq::Proof,
    ecdsa::PARTIAL_LEN,
    export::ExportError,
    frost::{self, KeyShare, NoncePair, SHARE_LEN, SignError, SigningSet},
    tdh2::{self, Verified},
    voprf::{self, BlindedElement},
    wrap::{self, WrapPoint},
};
use quorate_host::cores::spread;
use quorate_types::{SealedShare, ShareScope};
use rand::rngs::SysRng;
use rand_core::{CryptoRng, UnwrapErr};

/// The items of a request, checked as the key's purpose demands. The types prevent an item that was
/// checked for one purpose from being evaluated for another.
pub enum Items {
    /// Ciphertexts with valid proofs.
    Decrypt(Vec<Verified>),
    /// Points other than the identity. A blinded element allows no further check.
    Derive(Vec<BlindedElement>),
    /// Points that this node has hashed from clear nonces.
    Wrap(Vec<WrapPoint>),
}

/// Uses a share on checked items.
///
/// A program that embeds a node can supply its own implementation, as the demo does for its lying
/// node. The `quorate-node` program always uses [`Honest`].
pub trait Evaluator: Send + Sync {
    /// Returns one partial for each item, in the same order. The share is already divided if the
    /// client has asked for that ([`tdh2::Divisor`]).
    fn partials(&self, share: &SecretScalar, items: &Items) -> Vec<[u8; 32]>;

    /// Consumes the nonce pairs, and returns one signature share for each pair and its set.
    fn sign(
        &self,
        key: &KeyShare,
        pairs: Vec<NoncePair>,
        sets: &[SigningSet],
    ) -> Vec<Result<[u8; SHARE_LEN], SignError>> {
        pairs.into_iter().zip(sets).map(|(pair, set)| frost::sign(pair, set, key)).collect()
    }

    /// Returns the share of an ECDSA signature to send, given the one that the node has computed.
    fn ecdsa_share(&self, share: [u8; PARTIAL_LEN]) -> [u8; PARTIAL_LEN] {
        share
    }

    /// Returns the partial of an RSA signature to send, given the one that the node has computed.
    fn rsa_partial(&self, partial: Vec<u8>) -> Vec<u8> {
        partial
    }

    /// Returns the words of a hybrid key's seat to send, given those that the node has computed.
    fn seat_words(&self, words: Vec<[u8; 32]>) -> Vec<[u8; 32]> {
        words
    }

    /// Seals the share to the recipient of an export, and signs the result.
    ///
    /// # Errors
    /// [`ExportError`].
    fn seal(
        &self,
        scope: ShareScope,
        share: &SecretScalar,
        identity: &IdentityKey,
    ) -> Result<SealedShare, ExportError> {
        SealedShare::seal(scope, share, identity, &mut UnwrapErr(SysRng))
    }
}

/// The evaluator that follows the protocol.
#[derive(Clone, Copy, Debug, Default)]
pub struct Honest;

impl Evaluator for Honest {
    fn partials(&self, share: &SecretScalar, items: &Items) -> Vec<[u8; 32]> {
        match items {
            Items::Decrypt(verified) => match &verified[..] {
                [single] => vec![tdh2::partial(share, single)],
                many => spread(many, |_, part| tdh2::partial_batch(share, part)),
            },
            Items::Derive(elements) => spread(elements, |_, part| voprf::evaluate(share, part)),
            Items::Wrap(points) => spread(points, |_, part| wrap::partials(share, part)),
        }
    }
}

impl Items {
    pub(crate) fn len(&self) -> usize {
        match self {
            Self::Decrypt(verified) => verified.len(),
            Self::Derive(elements) => elements.len(),
            Self::Wrap(points) => points.len(),
        }
    }

    /// Returns the items of several requests as one list; `None` if their purposes differ.
    pub(crate) fn concat(lists: &[&Self]) -> Option<Self> {
        let mut all = match lists.first()? {
            Self::Decrypt(_) => Self::Decrypt(Vec::new()),
            Self::Derive(_) => Self::Derive(Vec::new()),
            Self::Wrap(_) => Self::Wrap(Vec::new()),
        };
        for items in lists {
            match (&mut all, items) {
                (Self::Decrypt(all), Self::Decrypt(more)) => all.extend_from_slice(more),
                (Self::Derive(all), Self::Derive(more)) => all.extend_from_slice(more),
                (Self::Wrap(all), Self::Wrap(more)) => all.extend_from_slice(more),
                _ => return None,
            }
        }
        Some(all)
    }

    /// Returns the points for a joint proof. Ciphertexts need a proof only after a failure, and get
    /// their own.
    pub(crate) fn joint_points(&self) -> Option<Vec<EncodedPoint>> {
        match self {
            Self::Decrypt(_) => None,
            Self::Derive(elements) => Some(elements.iter().map(BlindedElement::encoded).collect()),
            Self::Wrap(points) => Some(points.iter().map(WrapPoint::encoded).collect()),
        }
    }

    /// Proves that `partials` were computed with the share; `None` if they are not a valid batch.
    ///
    /// The proof binds `context`, except for blinded elements. Their proof follows RFC 9497, and
    /// binds only the node's verifying key of this epoch and each pair of points.
    pub(crate) fn prove(
        &self,
        context: &[u8],
        share: &SecretScalar,
        share_public: &EncodedPoint,
        partials: &[[u8; 32]],
        rng: &mut impl CryptoRng,
    ) -> Option<Proof> {
        match self {
            Self::Decrypt(verified) => {
                tdh2::prove_partials(context, share, share_public, verified, partials, rng).ok()
            }
            Self::Derive(elements) => {
                voprf::prove(share, share_public, elements, partials, rng).ok()
            }
            Self::Wrap(points) => {
                wrap::prove(context, share, share_public, points, partials, rng).ok()
            }
        }
    }
}
