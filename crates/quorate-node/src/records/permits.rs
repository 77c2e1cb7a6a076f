//! The last permit for an early refresh of each key version.

use super::{Read, get, tag, version_key};
use quorate_store::{Batch, Store, Tree};
use quorate_types::{
    CodecError, EpochName, Format, KeyName, KeyVersion, Millis, Part, Reader, Writer,
};

/// A node's permit to refresh one epoch before its schedule is due.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct EarlyPermit {
    /// The epoch of which a member lacks its share.
    pub(crate) epoch: EpochName,
    /// The time at which the node last saw the evidence.
    pub(crate) at: Millis,
}

pub(crate) fn early_permit(
    store: &dyn Store,
    name: &KeyName,
    version: KeyVersion,
) -> Read<Option<EarlyPermit>> {
    get(store, Tree::Records, &version_key(tag::EARLY_PERMIT, name, version), "permit")
}

pub(crate) fn put_early_permit(
    batch: Batch,
    name: &KeyName,
    version: KeyVersion,
    permit: &EarlyPermit,
) -> Batch {
    batch.put(Tree::Records, version_key(tag::EARLY_PERMIT, name, version), permit.to_bytes())
}

impl Part for EarlyPermit {
    fn write(&self, w: &mut Writer) {
        self.epoch.write(w);
        self.at.write(w);
    }
    fn read(r: &mut Reader<'_>) -> Result<Self, CodecError> {
        Ok(Self { epoch: Part::read(r)?, at: Part::read(r)? })
    }
}

impl Format for EarlyPermit {
    const KIND: &'static str = "QSEP";
}

#[cfg(test)]
mod tests {
    use super::*;
    use quorate_types::Hash;

    #[test]
    fn a_permit_has_its_pinned_bytes() {
        let epoch = EpochName { number: 2, bundle: Hash([0xb0; 32]) };
        let permit = EarlyPermit { epoch, at: Millis(3) };
        let pinned: [&[u8]; 4] =
            [b"QSEP\0\x01", &2u64.to_be_bytes(), &[0xb0; 32], &3u64.to_be_bytes()];
        assert_eq!(permit.to_bytes(), pinned.concat());
        assert_eq!(EarlyPermit::from_bytes(&pinned.concat()), Ok(permit));
    }
}
