//! Whatever is left of a cluster, from any source and not yet verified.

use crate::{
    authored::Authored,
    parcel::ShareId,
    volume::{self, Damage, Volume},
};
use quorate_crypto::PublicKey;
use quorate_types::{
    Cluster, CodecError, Fingerprint, Format, Millis, Part, Reader, RosterChain, Writer,
    authority::Seal,
};
use std::{collections::BTreeSet, sync::Arc};

/// The most shares on one page of an inventory.
pub const MAX_LISTED: usize = 4096;

/// A set of frames. Each proves itself or is ignored, so sources can be mixed freely. Copies and
/// selections share the bytes.
///
/// A [`crate::Survey`] reads these formats: `RosterChain`, [`SealPart`], `SignedOrder`, `KeyRecord`,
/// `EpochPublic`, [`crate::Paper`], [`crate::Parcel`], [`crate::Acknowledged`] and [`SignedInventory`].
#[derive(Clone, Debug, Default)]
pub struct Remains(pub(crate) BTreeSet<Arc<[u8]>>);

impl Remains {
    /// Adds a value.
    pub fn add(&mut self, value: &impl Format) {
        self.0.insert(value.to_bytes().into());
    }

    /// Adds the canonical bytes of a value.
    pub fn add_frame(&mut self, frame: Vec<u8>) {
        self.0.insert(frame.into());
    }

    /// Adds the intact frames of a volume, and returns its damage.
    pub fn add_volume(&mut self, bytes: &[u8]) -> Option<Damage> {
        let (frames, damage) = volume::read(bytes);
        self.0.extend(frames.into_iter().map(Arc::from));
        damage
    }

    /// Adds the parts of a seal that are at hand.
    pub fn add_seal(&mut self, seal: &Seal) {
        SealPart::from_seal(seal).for_each(|part| self.add(&part));
    }

    /// Adds everything from another collection.
    pub fn append(&mut self, mut other: Self) {
        self.0.append(&mut other.0);
    }

    /// Removes all values of one format.
    pub fn remove<F: Format>(&mut self) {
        self.0.retain(|frame| !frame.starts_with(F::KIND.as_bytes()));
    }

    /// Iterates over the values of one format that decode.
    pub fn all<F: Format>(&self) -> impl Iterator<Item = F> + '_ {
        let kind = F::KIND.as_bytes();
        let frames = self.0.range(Arc::from(kind)..).take_while(|frame| frame.starts_with(kind));
        frames.filter_map(|frame| F::from_bytes(frame).ok())
    }

    /// Returns the valid roster chains, longest first. They may belong to different clusters.
    #[must_use]
    pub fn chains(&self) -> Vec<Cluster> {
        let chains = self.all::<RosterChain>().map(|chain| Cluster::from_genesis(&chain.0));
        let mut chains: Vec<Cluster> = chains.flatten().collect();
        chains.sort_by_key(|chain| std::cmp::Reverse(chain.roster().version));
        chains
    }

    /// Returns the longest chain that continues `known`.
    #[must_use]
    pub fn newest_chain(&self, known: &Cluster) -> Cluster {
        self.chains().iter().fold(known.clone(), |known, other| {
            known.extended(other.chain()).ok().flatten().unwrap_or(known)
        })
    }

    /// Collects the parts of a chain's newest seal.
    #[must_use]
    pub fn seal(&self, cluster: &Cluster) -> Seal {
        let mut seal = cluster.seal();
        let nonce = seal.nonce();
        // Frames are sorted, so the summary comes first.
        for part in self.all::<SealPart>().filter(|part| part.nonce == nonce) {
            seal.add(part.part, &part.content).ok();
        }
        seal
    }

    /// Returns everything as one volume.
    #[must_use]
    pub fn to_volume(&self) -> Vec<u8> {
        let mut volume = Volume::default();
        self.0.iter().for_each(|frame| volume.push_frame(frame));
        volume.finish()
    }
}

/// A part of a seal.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SealPart {
    /// The nonce of the roster that carries the seal.
    pub nonce: [u8; 32],
    /// The number of the part.
    pub part: u32,
    /// Its bytes.
    pub content: Vec<u8>,
}

impl SealPart {
    /// Iterates over the parts of a seal that are at hand, summary first.
    pub fn from_seal(seal: &Seal) -> impl Iterator<Item = Self> + '_ {
        (0..seal.parts())
            .filter_map(|part| Some(Self { nonce: seal.nonce(), part, content: seal.part(part)? }))
    }
}

impl Part for SealPart {
    fn write(&self, w: &mut Writer) {
        w.raw(&self.nonce);
        w.u32(self.part);
        w.bytes(&self.content);
    }
    fn read(r: &mut Reader<'_>) -> Result<Self, CodecError> {
        let (nonce, part) = (r.array("nonce")?, r.u32("part")?);
        Ok(Self { nonce, part, content: r.bytes(1 << 20, "part of a seal")?.to_vec() })
    }
}

impl Format for SealPart {
    const KIND: &'static str = "QSLF";
}

/// One state of a node's disk.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
#[non_exhaustive]
pub struct Disk {
    /// The node's identity.
    pub identity: PublicKey,
    /// The length of its audit log.
    pub log_length: u64,
    /// The time of the newest entry; zero if it cannot be read.
    pub logged_at: Millis,
}

/// A page of the shares that a disk holds, by its node's word. It only predicts what can be saved.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Inventory {
    /// The cluster.
    pub fingerprint: Fingerprint,
    /// The length of the disk's audit log.
    pub log_length: u64,
    /// The time of the newest entry; zero if it cannot be read.
    pub logged_at: Millis,
    /// At most [`MAX_LISTED`] shares that match their commitments.
    pub shares: Vec<ShareId>,
}

/// A page of an inventory, signed by the disk's identity.
pub type SignedInventory = Authored<Inventory>;

impl Part for Inventory {
    fn write(&self, w: &mut Writer) {
        self.fingerprint.write(w);
        w.u64(self.log_length);
        self.logged_at.write(w);
        w.list(&self.shares);
    }
    fn read(r: &mut Reader<'_>) -> Result<Self, CodecError> {
        Ok(Self {
            fingerprint: Part::read(r)?,
            log_length: r.u64("length of the log")?,
            logged_at: Part::read(r)?,
            shares: r.list(MAX_LISTED, "shares")?,
        })
    }
}

impl Format for Inventory {
    const KIND: &'static str = "QDSK";
}
