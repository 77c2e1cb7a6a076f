//! A berth: a new node's card, with the key to which dealers seal.

use crate::{
    authored::{Authored, identifier, read_sealing_key},
    remains::Remains,
};
use quorate_crypto::{
    hash::{Label, hash32},
    hybrid::SealingKey,
};
use quorate_types::{Cluster, CodecError, Format, Hash, NodeEntry, Part, Reader, Writer};

/// A node that waits for a recovery.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Berth {
    /// Its entry in the new roster.
    pub entry: NodeEntry,
    /// Its receiving key. That is random, not derived from the identity, and erased after the recovery.
    /// So a later thief of the identity cannot open the parcels.
    pub key: SealingKey,
}

impl Berth {
    /// Returns the hash of the berth alone. People compare one of [`super::Plan::codes`].
    #[must_use]
    pub fn code(&self) -> Hash {
        identifier(self)
    }
}

/// A berth, signed by its identity.
pub type SignedBerth = Authored<Berth>;

impl Part for Berth {
    fn write(&self, w: &mut Writer) {
        self.entry.write(w);
        w.raw(self.key.as_bytes());
    }
    fn read(r: &mut Reader<'_>) -> Result<Self, CodecError> {
        Ok(Self { entry: Part::read(r)?, key: read_sealing_key(r)? })
    }
}

impl Format for Berth {
    const KIND: &'static str = "QBTH";
}

/// Returns the berths whose identities were never in the chain, by index.
pub(super) fn new_ones(cluster: &Cluster, remains: &Remains) -> Vec<Berth> {
    let is_new = |signed: &SignedBerth| {
        let identity = signed.author();
        signed.body().entry.identity == *identity && cluster.entry_of(identity).is_none()
    };
    let mut berths: Vec<Berth> =
        remains.all().filter(is_new).map(|signed| signed.body().clone()).collect();
    berths.sort_by_key(|berth| berth.entry.index);
    berths
}

pub(super) fn digest(berths: &[Berth]) -> Hash {
    let berths: Vec<Vec<u8>> = berths.iter().map(Format::to_bytes).collect();
    Hash(hash32(Label::RECOVERY_HASH, &berths.iter().map(Vec::as_slice).collect::<Vec<_>>()))
}
