//! The cache of keys that are ready for use, verified and decoded once.

use crate::sync::lock;
use quorate_crypto::{
    EncodedPoint, SecretScalar, Threshold,
    curve::CurveSecret,
    frost::KeyShare,
    group::Group,
    kem,
    layer::LayerSecret,
    rsa::{Pieces, Sharing},
    sharing::Commitments,
    subsets::{SeatSecret, SetKeys},
};
use quorate_types::{
    CreateKey, Demands, EpochPublic, KeyName, KeyVersion, NodeIndex, Operation, RefusalReason,
    SetAccess,
};
use std::{
    collections::BTreeMap,
    sync::{Arc, Mutex},
};

/// The most epochs whose shares answer one request: the current one, and the highest ones
/// above it.
pub(crate) const MAX_SERVED: usize = 4;

/// A key version with everything that a request needs.
pub(crate) struct ReadyKey {
    create: CreateKey,
    access: SetAccess,
    shares: Vec<Share>,
    refuses: Option<RefusalReason>,
    signs: bool,
    demands: Demands,
}

/// A served epoch's share with its public values.
pub(crate) struct Share {
    pub(crate) public: EpochPublic,
    /// The node's share `s_i`.
    pub(crate) secret: SecretScalar,
    pub(crate) kind: ShareKind,
    /// The node's seat, if the key is hybrid.
    pub(crate) seat: Option<Seat>,
}

/// The keys of a seat, which are the same in every epoch.
pub(crate) struct Seat {
    pub(crate) number: usize,
    pub(crate) sets: SetKeys,
    /// The ML-KEM key, if the key decrypts and the seat's creator has published this one.
    pub(crate) key: Option<kem::SecretKey>,
}

impl Seat {
    fn new(public: &EpochPublic, node: NodeIndex, secret: &SeatSecret) -> Option<Self> {
        let (sharing, number) = public.hybrid_sharing().zip(public.committee.seat(node))?;
        secret.is_of(&sharing, number).then_some(())?;
        let key = sharing.seat_keys().get(number).and_then(|published| {
            let key = Some(secret.seat_key()).filter(|key| key.public() == published);
            if key.is_none() {
                let (name, version) = (&public.key, public.version);
                tracing::warn!(key = %name, %version, "this node's seat cannot decrypt, since its \
                    creator has published a wrong key; rotate the key, and re-encrypt");
            }
            key
        });
        Some(Self { number, sets: SetKeys::new(secret), key })
    }
}

/// The decoded values that a share needs, which depend on its suite's group.
pub(crate) enum ShareKind {
    /// For partials over ristretto255.
    Ristretto {
        /// The public key `Y`.
        key: EncodedPoint,
        /// The node's verifying key `Y_i = s_i·B`.
        own: EncodedPoint,
    },
    /// For Ed25519 signature shares.
    Edwards(KeyShare),
    /// For ECDSA.
    Curve {
        /// The node's share.
        secret: CurveSecret,
        /// The source of the public key and of each signer's verifying key.
        commitments: Commitments,
    },
    /// For RSA. The carrier's share is not decoded, so it cannot be used.
    Rsa {
        /// The offset, and the commitments to all pieces.
        sharing: Sharing,
        /// The node's pieces of the private exponent.
        pieces: Pieces,
    },
}

/// The public values do not match the share, or are not valid points.
#[derive(Debug)]
pub(crate) struct BadShare;

impl Share {
    /// Decodes the public values for the share of `node`.
    pub(crate) fn new(
        public: EpochPublic,
        node: NodeIndex,
        secret: SecretScalar,
        layer: Option<LayerSecret>,
    ) -> Result<Self, BadShare> {
        let own = || Seat::new(&public, node, layer.as_ref()?.hybrid()?);
        let seat = public.scheme().is_hybrid().then(|| own().ok_or(BadShare)).transpose()?;
        let kind = match public.suite.group() {
            _ if public.scheme().is_rsa() => {
                let Some(LayerSecret::Rsa(pieces)) = layer else { return Err(BadShare) };
                // The ceremony has checked each piece, and their record is sealed.
                let pieces =
                    Some(pieces).filter(|own| public.committee.seat(node) == Some(own.seat()));
                let (sharing, pieces) = public.rsa_sharing().zip(pieces).ok_or(BadShare)?;
                ShareKind::Rsa { sharing, pieces }
            }
            Group::Ristretto255 => ShareKind::Ristretto {
                key: EncodedPoint::decode(public.public_key()).map_err(|_| BadShare)?,
                own: EncodedPoint::new(secret.public()).map_err(|_| BadShare)?,
            },
            Group::Edwards25519 => {
                let commitments = public.decode_commitments().map_err(|_| BadShare)?;
                let threshold = public.committee.threshold();
                let key = KeyShare::new(node, &secret, threshold, &commitments);
                ShareKind::Edwards(key.map_err(|_| BadShare)?)
            }
            Group::P256 | Group::Secp256k1 => {
                let commitments = public.decode_commitments().map_err(|_| BadShare)?;
                // The stored share must lie on the polynomial that the epoch commits to.
                let verified_secret =
                    secret.curve_secret().filter(|_| commitments.verify_share(node, &secret));
                ShareKind::Curve { secret: verified_secret.ok_or(BadShare)?, commitments }
            }
        };
        Ok(Self { public, secret, kind, seat })
    }
}

impl ReadyKey {
    /// Combines the order that created a version, its grants and its shares.
    pub(crate) fn new(create: CreateKey, access: SetAccess, shares: Vec<Share>) -> Self {
        Self { create, access, shares, refuses: None, signs: true, demands: Demands::default() }
    }

    /// Sets the reason for which the key refuses every use.
    pub(crate) fn refusing(self, refuses: Option<RefusalReason>) -> Self {
        Self { refuses, ..self }
    }

    /// Sets the conditions under which the node answers for the key.
    pub(crate) fn demanding(self, demands: Demands) -> Self {
        Self { demands, ..self }
    }

    pub(crate) fn demands(&self) -> Demands {
        self.demands
    }

    /// Sets whether this is the version that signs.
    pub(crate) fn signing(self, signs: bool) -> Self {
        Self { signs, ..self }
    }

    /// Refuses signing if another version signs. Other operations continue, because a node can
    /// neither distinguish wrapping from unwrapping nor see the purpose of a derived secret.
    pub(crate) fn refuses_to(&self, operation: Operation) -> Option<RefusalReason> {
        let signs =
            matches!(operation, Operation::Sign | Operation::SignCommit | Operation::SignDigest);
        (signs && !self.signs).then_some(RefusalReason::OlderVersion)
    }

    /// Returns the reason for which the key refuses every use, if operators have ordered that.
    pub(crate) fn refuses(&self) -> Option<RefusalReason> {
        self.refuses
    }

    pub(crate) fn create(&self) -> &CreateKey {
        &self.create
    }

    /// Returns whether the key is the carrier of an RSA key, which works in its place.
    pub(crate) fn is_rsa(&self) -> bool {
        self.create.scheme().is_rsa()
    }

    /// Returns whether the key's purpose has this operation. A carrier's own share is never used.
    pub(crate) fn allows(&self, operation: Operation) -> bool {
        let is_for_pieces = matches!(operation, Operation::SignDigest | Operation::Decrypt);
        self.create.purpose.allows(operation) && (is_for_pieces || !self.is_rsa())
    }

    pub(crate) fn is_ecdsa(&self) -> bool {
        self.create.suite.curve().is_some()
    }

    /// Returns the grants of the key.
    pub(crate) fn access(&self) -> &SetAccess {
        &self.access
    }

    /// The greatest threshold of an epoch that is served, or that of the order.
    pub(crate) fn threshold(&self) -> Option<Threshold> {
        // Quarantine uses this value, and a request is answered with the shares of all these
        // epochs.
        let served = self.shares.iter().map(|share| share.public.committee.threshold()).max();
        served.or_else(|| Some(self.create().committee.threshold()))
    }

    /// The share of the current epoch.
    pub(crate) fn share(&self) -> Option<&Share> {
        self.shares.first()
    }

    /// The shares of all epochs that are served, the current one first.
    pub(crate) fn shares(&self) -> &[Share] {
        &self.shares
    }
}

type Id = (KeyName, KeyVersion);

/// The most recently used keys. Shares are wiped when their entry is dropped.
pub(crate) struct KeyCache {
    max: usize,
    entries: Mutex<Entries>,
}

#[derive(Default)]
struct Entries {
    /// Each key with the number of its last use.
    keys: BTreeMap<Id, (Arc<ReadyKey>, u64)>,
    by_use: BTreeMap<u64, Id>,
    uses: u64,
    /// The number of invalidations so far.
    generation: u64,
}

impl KeyCache {
    pub(crate) fn new(max: usize) -> Self {
        Self { max: max.max(1), entries: Mutex::default() }
    }

    /// The key from memory, or from `load`, which gives `None` for a key that is not known.
    pub(crate) fn get<E>(
        &self,
        name: &KeyName,
        version: KeyVersion,
        load: impl FnOnce() -> Result<Option<ReadyKey>, E>,
    ) -> Result<Option<Arc<ReadyKey>>, E> {
        let id = (name.clone(), version);
        let generation = {
            let mut entries = lock(&self.entries);
            if let Some(key) = entries.touch(&id) {
                return Ok(Some(key));
            }
            entries.generation
        };
        // Load without the lock, so that a slow disk does not delay requests for cached keys.
        let Some(key) = load()?.map(Arc::new) else { return Ok(None) };
        let mut entries = lock(&self.entries);
        // After an invalidation during the load, the key may be stale and must not be cached.
        if entries.generation == generation && entries.touch(&id).is_none() {
            if entries.keys.len() >= self.max
                && let Some((_, oldest)) = entries.by_use.pop_first()
            {
                entries.keys.remove(&oldest);
            }
            let used = entries.uses;
            entries.by_use.insert(used, id.clone());
            entries.keys.insert(id, (Arc::clone(&key), used));
        }
        Ok(Some(key))
    }

    /// Forgets all versions of a key: a ceremony or an order has changed it.
    pub(crate) fn forget(&self, name: &KeyName) {
        let entries = &mut *lock(&self.entries);
        // A load that is under way sees the new generation, and does not cache its result.
        entries.generation += 1;
        let own = entries.keys.range((name.clone(), KeyVersion::FIRST)..);
        let own =
            own.take_while(|(id, _)| id.0 == *name).map(|(id, (_, used))| (id.clone(), *used));
        for (id, used) in own.collect::<Vec<_>>() {
            entries.keys.remove(&id);
            entries.by_use.remove(&used);
        }
    }

    /// Forgets all versions of all keys.
    pub(crate) fn forget_all(&self) {
        let mut entries = lock(&self.entries);
        *entries = Entries { generation: entries.generation + 1, ..Entries::default() };
    }
}

impl Entries {
    /// Counts a use, and returns the key if it is cached.
    fn touch(&mut self, id: &Id) -> Option<Arc<ReadyKey>> {
        self.uses += 1;
        let (key, used) = self.keys.get_mut(id)?;
        let id = self.by_use.remove(used)?;
        *used = self.uses;
        self.by_use.insert(self.uses, id);
        Some(Arc::clone(key))
    }
}
