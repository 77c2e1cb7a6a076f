//! Parcels: one dealer's dealings of many shares, for receivers that are not present.
//!
//! Each *piece* is a Feldman sharing of one value: a node's share, or what a custodian holds of one.
//! Anybody can check its first commitment. Only a receiver can check its own sealed value.

mod agreement;
mod dealer;
mod depot;
mod layer;
mod receiver;

pub use agreement::Agreement;
pub use dealer::Share;
pub(crate) use dealer::{Address, Destination, Value, deal};
pub(crate) use depot::{Depot, layer_weight, may_return, same_seats};
pub(crate) use layer::SetDigests;
pub use layer::{SealedNumber, SetDealing};
pub(crate) use receiver::Opener;

use crate::authored::Authored;
use quorate_crypto::{
    MAX_COMMITTEE, PublicKey, ShareIndex, Threshold,
    group::Group,
    hash::{Label, hash32},
    hybrid::{CAPSULE_LEN, SEALED_LEN},
    rsa::deposit::MAX_SETS_OF_SEAT,
    sharing::Commitments,
};
use quorate_types::{
    Cluster, CodecError, EpochPublic, Fingerprint, Format, Hash, KeyName, KeyVersion, Millis,
    NodeIndex, Part, Reader, Suite, Writer, codec::ascending, roster::MAX_NODES,
};

/// The most pieces of a parcel.
pub const MAX_PIECES: usize = 1024;
/// The bit of a piece's suite which says that the secrets of a layer follow.
const LAYERED: u8 = 0x80;

/// Returns the hash that identifies an epoch by all its public values, as its certificate's does.
#[must_use]
pub fn epoch_id(public: &EpochPublic) -> Hash {
    Hash(hash32(Label::CERTIFICATE_HASH, &[public.fingerprint.as_bytes(), &public.to_bytes()]))
}

/// Names one member's share of one epoch.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct ShareId {
    /// The key.
    pub key: KeyName,
    /// Its version.
    pub version: KeyVersion,
    /// The [`epoch_id`].
    pub epoch: Hash,
    /// The member of that epoch's committee.
    pub member: NodeIndex,
}

impl Part for ShareId {
    fn write(&self, w: &mut Writer) {
        self.key.write(w);
        self.version.write(w);
        self.epoch.write(w);
        self.member.write(w);
    }
    fn read(r: &mut Reader<'_>) -> Result<Self, CodecError> {
        Ok(Self {
            key: Part::read(r)?,
            version: Part::read(r)?,
            epoch: Part::read(r)?,
            member: Part::read(r)?,
        })
    }
}

/// What every capsule of a parcel binds, so that it opens for no other cluster, occasion or dealer.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Header {
    /// The cluster.
    pub fingerprint: Fingerprint,
    /// The version of the dealer's newest roster.
    pub roster_version: u32,
    /// The hash of that roster. A custodian deals only under a chain that has it.
    pub roster_hash: Hash,
    /// The hash of the generation in a backup, and of the decree in a recovery.
    pub occasion: Hash,
    /// A node's identity, or a custodian's signing key.
    pub dealer: PublicKey,
    /// For a custodian: the hash of its generation, and its index there.
    pub custodian: Option<(Hash, ShareIndex)>,
    /// The time, by the dealer's clock.
    pub at: Millis,
}

impl Header {
    pub(crate) fn new(
        cluster: &Cluster,
        occasion: Hash,
        dealer: PublicKey,
        custodian: Option<(Hash, ShareIndex)>,
        at: Millis,
    ) -> Self {
        let (roster_version, roster_hash) = (cluster.roster().version, cluster.roster_hash());
        let fingerprint = *cluster.fingerprint();
        Self { fingerprint, roster_version, roster_hash, occasion, dealer, custodian, at }
    }

    /// Returns HPKE's `info` for one receiver.
    pub(crate) fn info(&self, receiver: ShareIndex) -> Vec<u8> {
        let mut w = Writer::new();
        self.write(&mut w);
        receiver.write(&mut w);
        w.finish()
    }
}

impl Part for Header {
    fn write(&self, w: &mut Writer) {
        self.fingerprint.write(w);
        w.u32(self.roster_version);
        self.roster_hash.write(w);
        self.occasion.write(w);
        self.dealer.write(w);
        w.bool(self.custodian.is_some());
        if let Some((generation, index)) = &self.custodian {
            generation.write(w);
            index.write(w);
        }
        self.at.write(w);
    }
    fn read(r: &mut Reader<'_>) -> Result<Self, CodecError> {
        Ok(Self {
            fingerprint: Part::read(r)?,
            roster_version: r.u32("roster version")?,
            roster_hash: Part::read(r)?,
            occasion: Part::read(r)?,
            dealer: Part::read(r)?,
            custodian: match r.bool("custodian")? {
                true => Some((Part::read(r)?, Part::read(r)?)),
                false => None,
            },
            at: Part::read(r)?,
        })
    }
}

/// Bytes for one receiver: a capsule, or a sealed value.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Addressed<const N: usize> {
    /// The receiver's share index.
    pub receiver: ShareIndex,
    /// The bytes.
    pub bytes: [u8; N],
}

impl<const N: usize> Part for Addressed<N> {
    fn write(&self, w: &mut Writer) {
        self.receiver.write(w);
        w.raw(&self.bytes);
    }
    fn read(r: &mut Reader<'_>) -> Result<Self, CodecError> {
        Ok(Self { receiver: Part::read(r)?, bytes: r.array("sealed bytes")? })
    }
}

pub(crate) fn addressed_to<const N: usize>(
    list: &[Addressed<N>],
    receiver: ShareIndex,
) -> Option<&[u8; N]> {
    list.iter().find(|entry| entry.receiver == receiver).map(|entry| &entry.bytes)
}

/// The sharing of one value.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Piece {
    /// The share that the value is, or is a custodian's part of.
    pub share: ShareId,
    /// The key's suite, which decides the group.
    pub suite: Suite,
    /// The commitments to the polynomial.
    pub commitments: Vec<[u8; 32]>,
    /// The polynomial's value for each receiver, ascending.
    pub values: Vec<Addressed<SEALED_LEN>>,
    /// For an RSA or hybrid key, the secret of each of the member's sets. Empty for other keys.
    pub layer: Vec<SetDealing>,
}

impl Piece {
    /// Decodes the commitments; `None` unless they are those of this threshold.
    #[must_use]
    pub fn decode(&self, threshold: Threshold) -> Option<Commitments> {
        Commitments::from_bytes(self.suite.group(), threshold, &self.commitments).ok()
    }
}

impl Part for Piece {
    fn write(&self, w: &mut Writer) {
        self.share.write(w);
        w.u8(self.suite.code() | if self.layer.is_empty() { 0 } else { LAYERED });
        w.list(&self.commitments);
        w.list(&self.values);
        if !self.layer.is_empty() {
            w.list(&self.layer);
        }
    }
    fn read(r: &mut Reader<'_>) -> Result<Self, CodecError> {
        let (share, code) = (Part::read(r)?, r.u8("suite")?);
        let suite = Part::read(&mut Reader::new(&[code & !LAYERED]))?;
        let commitments = read_commitments(r)?;
        let values: Vec<Addressed<SEALED_LEN>> = r.list(MAX_COMMITTEE, "sealed values")?;
        ascending(&values, "sealed values", |value| value.receiver)?;
        let is_layered = code & LAYERED != 0;
        let layer = if is_layered { r.list(MAX_SETS_OF_SEAT, "sets")? } else { Vec::new() };
        if is_layered && layer.is_empty() {
            return Err(CodecError::invalid("sets", "a piece with a layer has at least one"));
        }
        Ok(Self { share, suite, commitments, values, layer })
    }
}

pub(crate) fn read_commitments(r: &mut Reader<'_>) -> Result<Vec<[u8; 32]>, CodecError> {
    // No group takes more words than P-256.
    r.list(Group::P256.commitment_words(MAX_COMMITTEE), "commitments")
}

/// Returns what the key of a sealed value binds. The commitments determine the value.
pub(crate) fn binding(share: &ShareId, suite: Suite, commitments: &[[u8; 32]]) -> Vec<u8> {
    let mut w = Writer::new();
    share.write(&mut w);
    suite.write(&mut w);
    w.list(commitments);
    w.finish()
}

/// The content of a parcel.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Contents {
    /// The cluster, the occasion and the dealer.
    pub header: Header,
    /// One capsule for each receiver, ascending.
    pub capsules: Vec<Addressed<CAPSULE_LEN>>,
    /// The sharings.
    pub pieces: Vec<Piece>,
}

/// Pieces with their dealer's signature, which makes a wrong one evidence.
pub type Parcel = Authored<Contents>;

impl Parcel {
    /// Returns whether the header's dealer has signed the parcel, for this cluster.
    #[must_use]
    pub fn belongs_to(&self, cluster: &Cluster) -> bool {
        let header = &self.body().header;
        header.fingerprint == *cluster.fingerprint() && header.dealer == *self.author()
    }
}

impl Part for Contents {
    fn write(&self, w: &mut Writer) {
        self.header.write(w);
        w.list(&self.capsules);
        w.list(&self.pieces);
    }
    fn read(r: &mut Reader<'_>) -> Result<Self, CodecError> {
        let header = Part::read(r)?;
        let capsules: Vec<Addressed<CAPSULE_LEN>> = r.list(MAX_NODES, "capsules")?;
        ascending(&capsules, "capsules", |capsule| capsule.receiver)?;
        Ok(Self { header, capsules, pieces: r.list(MAX_PIECES, "pieces")? })
    }
}

impl Format for Contents {
    const KIND: &'static str = "QPCL";
}
