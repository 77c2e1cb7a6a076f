//! What the intact files of the backup folder contain.

use super::folder::Stamp;
use quorate_board::{SignedPosting, lasting::Lasting};
use quorate_crypto::PublicKey;
use quorate_recovery::{
    Acknowledged, Agreement, Paper, Piece, SealPart, ShareId, VersionId, epoch_id, identifier,
};
use quorate_types::{
    EpochPublic, Fingerprint, Format, Hash, NodeIndex, RosterChain, Signed, SignedOrder,
    VerifiedEpoch, authority::Holds, order::order_hash,
};
use std::collections::{BTreeMap, BTreeSet, HashMap, HashSet};

/// One frame of the state.
#[derive(Clone, Debug)]
pub(crate) enum Entry {
    Chain(RosterChain),
    Seal(SealPart),
    Order(SignedOrder),
    Record(Box<VerifiedEpoch>),
    Paper(Paper),
    Posting(Lasting),
    /// A freeze, thaw or veto that ends by itself.
    Unconfirmed(SignedPosting),
    /// A page, with its verified signer.
    Acknowledged(PublicKey, Acknowledged),
}

impl Entry {
    pub(crate) fn record(epoch: &VerifiedEpoch) -> Self {
        Self::Record(Box::new(epoch.clone()))
    }

    /// Returns a hash that leaves out signatures, or a node could fill the folder with variants.
    pub(super) fn id(&self, fingerprint: &Fingerprint) -> Hash {
        match self {
            Self::Chain(chain) => identifier(chain),
            Self::Seal(part) => identifier(part),
            Self::Order(order) => order_hash(fingerprint, &order.0.body),
            Self::Record(epoch) => epoch_id(epoch.public()),
            Self::Paper(paper) => paper.hash().unwrap_or_else(|_| identifier(paper)),
            Self::Unconfirmed(posting) => posting.hash(),
            Self::Acknowledged(_, page) => identifier(page),
            Self::Posting(posting) => {
                let mut bare = posting.clone();
                bare.signed.0 = Signed::unsigned(posting.signed.0.body.clone());
                identifier(&bare)
            }
        }
    }

    pub(super) fn to_frame(&self) -> Vec<u8> {
        match self {
            Self::Chain(chain) => chain.to_bytes(),
            Self::Seal(part) => part.to_bytes(),
            Self::Order(order) => order.to_bytes(),
            Self::Record(epoch) => epoch.record().to_bytes(),
            Self::Paper(paper) => paper.to_bytes(),
            Self::Posting(posting) => posting.to_bytes(),
            Self::Unconfirmed(posting) => posting.to_bytes(),
            Self::Acknowledged(_, page) => page.to_bytes(),
        }
    }
}

/// The content of the folder. It can be rebuilt from the files at any time.
#[derive(Debug, Default)]
pub(crate) struct Index {
    /// Every file that was read or written.
    pub(super) files: BTreeMap<String, Stamp>,
    /// Those of them that count as absent.
    pub(super) damaged: BTreeSet<String>,
    entries: HashSet<Hash>,
    /// The orders and rules about which a recovery needs the nodes' word, as they were added.
    to_prove: Vec<Hash>,
    acknowledged: BTreeMap<PublicKey, Stated>,
    /// The epochs that have a record here, by [`epoch_id`].
    epochs: HashMap<Hash, Epoch>,
    /// Their identifiers, for each version.
    versions: HashMap<VersionId, Vec<Hash>>,
}

/// What one node has acknowledged in the folder.
#[derive(Debug, Default)]
struct Stated {
    holds: HashMap<Hash, Holds>,
    /// The hashes among the first `seen` of [`Index::to_prove`] that it may not hold whole.
    open: BTreeSet<Hash>,
    seen: usize,
}

#[derive(Debug)]
struct Epoch {
    public: EpochPublic,
    q: usize,
    /// The members that have dealt their share, by the hash of the generation.
    dealers: BTreeMap<Hash, Agreement>,
}

impl Index {
    /// Returns whether the state has the entry with this identifier, such as an order's hash.
    pub(crate) fn has(&self, id: &Hash) -> bool {
        self.entries.contains(id)
    }

    /// Returns whether a generation has `q` shares of one epoch, and the folder the version's birth.
    ///
    /// A version that a recovery has lost can be created again, so a caller names the public key if it
    /// knows it.
    ///
    /// An RSA key comes back with the very pieces that were dealt, so their epoch must have the newest
    /// committee. The dealers of a hybrid key must [agree](Agreement).
    pub(crate) fn is_backed(
        &self,
        version: &VersionId,
        public_key: Option<&[u8; 32]>,
        generation: &Hash,
    ) -> bool {
        let is_dealt = |e: &Epoch| {
            let committee = &e.public.committee;
            e.dealers.get(generation).is_some_and(|dealt| {
                dealt.dealers().len() >= e.q
                    && dealt.count(committee) >= Agreement::needed(committee)
            })
        };
        let has_newest_members = |dealt: &Epoch| {
            let own = |e: &&Epoch| e.public.public_key() == dealt.public.public_key();
            let newest = || self.epochs_of(version).filter(own).max_by_key(|e| e.public.epoch);
            dealt.public.rsa_public_key().is_none()
                || newest().is_some_and(|e| e.public.committee == dealt.public.committee)
        };
        let births = self.epochs_of(version).filter(|epoch| epoch.public.parent.is_none());
        let mut keys = births.map(|birth| birth.public.public_key());
        keys.any(|key| {
            public_key.is_none_or(|wanted| wanted == key)
                && self
                    .epochs_of(version)
                    .any(|e| e.public.public_key() == key && is_dealt(e) && has_newest_members(e))
        })
    }

    /// Returns the members that have dealt their share of an epoch to a generation.
    pub(crate) fn dealers(&self, epoch: &Hash, generation: &Hash) -> BTreeSet<NodeIndex> {
        let dealers = self.epochs.get(epoch).and_then(|epoch| epoch.dealers.get(generation));
        dealers.map(Agreement::dealers).cloned().unwrap_or_default()
    }

    /// Returns whether only some members have dealt this epoch of a hybrid version. Each further one
    /// confirms the others' parts.
    pub(crate) fn lacks_members(
        &self,
        version: &VersionId,
        number: u64,
        generation: &Hash,
    ) -> bool {
        self.epochs_of(version).any(|Epoch { public, dealers, .. }| {
            let is_partial = |dealt: &Agreement| dealt.dealers().len() < public.committee.size();
            public.epoch.number == number
                && public.scheme().is_hybrid()
                && dealers.get(generation).is_some_and(is_partial)
        })
    }

    /// Returns whether members of a hybrid version have dealt different parts of one secret.
    pub(crate) fn is_disputed(&self, version: &VersionId, generation: &Hash) -> bool {
        self.epochs_of(version)
            .filter_map(|e| e.dealers.get(generation))
            .any(Agreement::is_disputed)
    }

    /// Returns whether an epoch has another committee than the newest before it: the birth, or a
    /// later one in the folder.
    pub(crate) fn lacks_committee(&self, birth: &EpochPublic, public: &EpochPublic) -> bool {
        let version = (public.key.clone(), public.version);
        let known = self.epochs_of(&version).map(|epoch| &epoch.public);
        let own = known.filter(|known| known.public_key() == public.public_key());
        let newest = own.max_by_key(|known| known.epoch).unwrap_or(birth);
        newest.epoch < public.epoch && newest.committee != public.committee
    }

    /// Returns the orders and rules that a node has not acknowledged whole.
    pub(crate) fn unacknowledged(&mut self, node: &PublicKey) -> Vec<Hash> {
        let Stated { holds, open, seen } = self.acknowledged.entry(*node).or_default();
        open.extend(&self.to_prove[*seen..]);
        *seen = self.to_prove.len();
        open.retain(|hash| holds.get(hash) != Some(&Holds::Whole));
        open.iter().copied().collect()
    }

    /// Returns the hashes of which a node's page states more than the folder has.
    pub(crate) fn news(&self, node: &PublicKey, page: &Acknowledged) -> Vec<Hash> {
        let known = |hash: &Hash| self.acknowledged.get(node)?.holds.get(hash).copied();
        let news = page.entries().filter(|(hash, holds)| *holds > known(hash).unwrap_or(Holds::No));
        news.map(|(hash, _)| hash).collect()
    }

    pub(super) fn epoch(&self, id: &Hash) -> Option<&EpochPublic> {
        self.epochs.get(id).map(|epoch| &epoch.public)
    }

    pub(super) fn is_intact(&self, name: &str) -> bool {
        self.files.contains_key(name) && !self.damaged.contains(name)
    }

    pub(super) fn add_file(&mut self, name: String, stamp: Stamp) {
        self.damaged.remove(&name);
        self.files.insert(name, stamp);
    }

    pub(super) fn add_entry(&mut self, id: Hash, entry: &Entry) {
        if !self.entries.insert(id) {
            return;
        }
        match entry {
            Entry::Record(epoch) => self.add_epoch(id, epoch),
            Entry::Order(_) => self.to_prove.push(id),
            Entry::Posting(posting) => self.to_prove.push(posting.signed.hash()),
            Entry::Acknowledged(node, page) => {
                let stated = &mut self.acknowledged.entry(*node).or_default().holds;
                for (hash, holds) in page.entries() {
                    stated
                        .entry(hash)
                        .and_modify(|known| *known = holds.max(*known))
                        .or_insert(holds);
                }
            }
            Entry::Chain(_) | Entry::Seal(_) | Entry::Paper(_) | Entry::Unconfirmed(_) => {}
        }
    }

    fn add_epoch(&mut self, id: Hash, epoch: &VerifiedEpoch) {
        let (public, q) = (epoch.public().clone(), epoch.terms().q.into());
        self.versions.entry((public.key.clone(), public.version)).or_default().push(id);
        self.epochs.insert(id, Epoch { public, q, dealers: BTreeMap::new() });
    }

    /// Counts shares whose pieces have passed the check.
    pub(super) fn add_shares(&mut self, generation: Hash, shares: &[ShareId], pieces: &[Piece]) {
        for piece in pieces.iter().filter(|piece| shares.contains(&piece.share)) {
            if let Some(epoch) = self.epochs.get_mut(&piece.share.epoch) {
                epoch.dealers.entry(generation).or_default().add(&epoch.public.committee, piece);
            }
        }
    }

    fn epochs_of(&self, version: &VersionId) -> impl Iterator<Item = &Epoch> + use<'_> {
        self.versions.get(version).into_iter().flatten().filter_map(|id| self.epochs.get(id))
    }
}
