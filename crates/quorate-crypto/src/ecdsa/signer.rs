//! A node's share of one epoch of a key, and the start of attempts with it.

use super::{
    Attempt, AttemptError, Letter, Pairs,
    greeting::Greeting,
    letter::{Handshake, Route, SECOND_ENGINE},
    v1::{CurveEngine, Engine},
};
use crate::{
    curve::{Curve, CurvePoint, CurveSecret},
    dealing::hedged,
    hash::{Label, hash32},
    index::{MAX_COMMITTEE, ShareIndex, Threshold},
    secret::SecretBytes,
    sign::{IdentityKey, PublicKey},
};
use rand_core::CryptoRng;
use std::{fmt, sync::Arc};

/// The result that an attempt is to produce.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[non_exhaustive]
pub enum Task {
    /// This many presignatures, 1 to [`max_batch`].
    Presign(usize),
    /// A partial for this digest, which is fixed before any nonce is drawn.
    Sign([u8; 32]),
}

impl Task {
    pub(super) const fn count(self) -> usize {
        match self {
            Self::Presign(count) => count,
            Self::Sign(_) => 1,
        }
    }

    /// Returns 8 or 32 bytes, so the two kinds never have the same encoding.
    fn encode(self) -> Vec<u8> {
        match self {
            Self::Presign(count) => (count as u64).to_be_bytes().to_vec(),
            Self::Sign(digest) => digest.to_vec(),
        }
    }
}

/// Returns the most presignatures that one attempt of so many signers draws.
#[must_use]
pub fn max_batch(signers: usize) -> usize {
    // Each presignature needs multiplications with every peer, so more peers mean fewer.
    (BATCH_MULTIPLICATIONS / signers.saturating_sub(1).max(1)).clamp(1, MAX_BATCH)
}

/// A node's share of one epoch of a key, with the set-up of its pairs. It is kept in memory only.
///
/// Clones and attempts refer to the same secrets, and the last of them wipes these.
#[derive(Clone)]
pub struct Signer {
    identity: Arc<IdentityKey>,
    fingerprint: [u8; 32],
    epoch: [u8; 32],
    threshold: Threshold,
    index: ShareIndex,
    pub(super) key: CurvePoint,
    pub(super) share: Arc<SecretBytes<32>>,
    pub(super) pairs: Pairs,
    pub(super) first_engine: Arc<dyn Engine>,
    pub(super) allows_first_engine: bool,
    /// False only where tests play an earlier release.
    has_second_engine: bool,
}

impl Signer {
    /// Returns a signer without pairs. The bytes of `epoch` identify the key, its version and its
    /// epoch, and are the same on all members.
    #[must_use]
    pub fn new(
        identity: &IdentityKey,
        fingerprint: &[u8; 32],
        epoch: &[u8],
        key: &CurvePoint,
        threshold: Threshold,
        index: ShareIndex,
        share: &CurveSecret,
    ) -> Self {
        // The uncompressed point also tells the curves apart.
        let epoch = hash32(Label::ECDSA_EPOCH, &[fingerprint, epoch, &key.to_uncompressed()]);
        let engine: Arc<dyn Engine> = match key.curve() {
            Curve::P256 => Arc::new(CurveEngine::<p256::NistP256>::new(epoch, key, index, share)),
            Curve::Secp256k1 => {
                Arc::new(CurveEngine::<k256::Secp256k1>::new(epoch, key, index, share))
            }
        };
        Self {
            identity: Arc::new(identity.clone()),
            fingerprint: *fingerprint,
            epoch,
            threshold,
            index,
            key: *key,
            share: Arc::new(SecretBytes::new(*share.to_bytes())),
            pairs: Pairs::new(identity, fingerprint, index),
            first_engine: engine,
            allows_first_engine: true,
            has_second_engine: true,
        }
    }

    /// Has this signer use the pairs of its node. Not a stable interface.
    #[doc(hidden)]
    #[must_use]
    pub fn with_pairs(self, pairs: &Pairs) -> Self {
        Self { pairs: pairs.clone(), ..self }
    }

    /// Sets whether this signer signs with those that state the first engine. Not a stable interface.
    #[doc(hidden)]
    #[must_use]
    pub fn allowing_first_engine(self, allows_first_engine: bool) -> Self {
        Self { allows_first_engine, ..self }
    }

    /// Begins an attempt, and returns its first letters. It takes some milliseconds for each peer
    /// without a pair, and never waits for a set-up.
    ///
    /// All signers pass the same `id` and `task`, and the same members of the committee with their
    /// identities, in any order.
    ///
    /// # Errors
    /// [`AttemptError::Signers`], [`AttemptError::Batch`].
    pub fn begin(
        &self,
        id: &[u8],
        signers: &[(ShareIndex, PublicKey)],
        task: Task,
        rng: &mut impl CryptoRng,
    ) -> Result<(Attempt, Vec<Letter>), AttemptError> {
        // A carrier that predicts the ephemeral keys could read and forge this node's letters.
        let indices = signers.iter().flat_map(|(index, _)| index.get().to_be_bytes());
        let (indices, work) = (indices.collect::<Vec<u8>>(), task.encode());
        let occasion: [&[u8]; 5] = [self.share.expose(), &self.epoch, id, &indices, &work];
        let mut coins = hedged(&self.identity, &occasion, rng);
        self.begin_unhedged(id, signers, task, &mut coins)
    }

    pub(super) fn begin_unhedged(
        &self,
        id: &[u8],
        signers: &[(ShareIndex, PublicKey)],
        task: Task,
        rng: &mut impl CryptoRng,
    ) -> Result<(Attempt, Vec<Letter>), AttemptError> {
        let mut signers = signers.to_vec();
        // Sorting gives all signers the same plan, however their lists were ordered.
        signers.sort_unstable();
        let plan = self.plan(id, &signers, task)?;
        // The peers remain, and each gets a hello of its own.
        signers.remove(plan.position);
        // A vector that grows would leave copies of the ephemeral secrets behind.
        let mut handshakes = Vec::with_capacity(signers.len());
        let mut halves = Vec::new();
        let mut letters = Vec::new();
        for (peer, peer_identity) in signers {
            let mut fresh = [0; 32];
            rng.fill_bytes(&mut fresh);
            if self.has_second_engine {
                fresh[..SECOND_ENGINE.len()].copy_from_slice(SECOND_ENGINE);
            }
            let route = Route {
                fingerprint: self.fingerprint,
                attempt: plan.hash,
                own: self.index,
                peer,
                peer_identity,
            };
            let tag = self.first_engine.tag(peer, fresh);
            let (handshake, mut letter) = Handshake::begin(route, &self.identity, tag, rng);
            if self.has_second_engine {
                let half = self.pairs.half(peer, rng);
                letter.bytes.extend_from_slice(&half.offer);
                halves.push((peer, half));
            }
            handshakes.push(handshake);
            letters.push(letter);
        }
        let fresh = SecretBytes::random(rng);
        let greeting = Greeting { signer: self.clone(), handshakes, halves, fresh };
        Ok((Attempt::new(plan, greeting), letters))
    }

    /// Returns whether this side has a set-up with `peer`. The peer may have lost its side.
    #[must_use]
    pub fn is_paired(&self, peer: ShareIndex) -> bool {
        self.pairs.offer_hashes(peer).is_some() || self.first_engine.is_paired(peer)
    }

    fn plan(
        &self,
        id: &[u8],
        sorted: &[(ShareIndex, PublicKey)],
        task: Task,
    ) -> Result<Plan, AttemptError> {
        let signers: Vec<_> = sorted.iter().map(|(index, _)| *index).collect();
        // A strictly ascending list has no index twice.
        let distinct = signers.is_sorted_by(|a, b| a < b);
        if !distinct || signers.len() != self.threshold.as_usize() || signers.len() > MAX_COMMITTEE
        {
            return Err(AttemptError::Signers);
        }
        let own = (self.index, self.identity.public());
        // This node must be listed under both its index and its identity.
        let position = sorted.binary_search(&own).map_err(|_| AttemptError::Signers)?;
        let max = max_batch(signers.len());
        if !(1..=max).contains(&task.count()) {
            return Err(AttemptError::Batch { max, got: task.count() });
        }
        let mut members = Vec::new();
        for (index, identity) in sorted {
            members.extend_from_slice(&index.get().to_be_bytes());
            members.extend_from_slice(identity.as_bytes());
        }
        // Hellos are bound to this hash, so signers who disagree on any input cannot proceed.
        let hash = hash32(Label::ECDSA_ATTEMPT, &[&self.epoch, id, &members, &task.encode()]);
        Ok(Plan { hash, signers, position, task })
    }
}

impl fmt::Debug for Signer {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Signer({}, [redacted])", self.index)
    }
}

/// The checked parameters of an attempt.
#[derive(Clone)]
pub(super) struct Plan {
    /// The hash of everything on which the signers must agree.
    pub(super) hash: [u8; 32],
    /// All signers, ascending.
    pub(super) signers: Vec<ShareIndex>,
    /// The place of this node among them.
    pub(super) position: usize,
    pub(super) task: Task,
}

impl Plan {
    pub(super) fn own(&self) -> ShareIndex {
        self.signers[self.position]
    }

    /// Returns the other signers, ascending. Every list with an item for each peer has this order.
    pub(super) fn peers(&self) -> impl Iterator<Item = ShareIndex> {
        self.signers.iter().copied().filter(|signer| *signer != self.own())
    }
}

/// The multiplications that a signer answers in a batch.
const BATCH_MULTIPLICATIONS: usize = 16;
/// The multiplications that fit into one letter.
const MAX_BATCH: usize = 15;

#[cfg(test)]
impl Signer {
    /// Returns a signer that writes and reads the letters of earlier releases.
    pub(super) fn earlier(self) -> Self {
        Self { has_second_engine: false, ..self }
    }

    /// Returns a copy, perhaps with another share, that inherits only the first engine's pairs.
    pub(super) fn fork(&self, share: Option<&[u8; 32]>) -> Self {
        Self {
            share: Arc::new(SecretBytes::new(*share.unwrap_or(self.share.expose()))),
            pairs: Pairs::new(&self.identity, &self.fingerprint, self.index),
            first_engine: self.first_engine.fork(share),
            ..self.clone()
        }
    }
}
