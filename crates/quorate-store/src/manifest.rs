//! The manifest: the node's signed summary of its store. Every commit writes it to sled and then,
//! after the barrier, to one of two alternating slots of the file `manifest`.
//!
//! ```text
//! "QSMF" ‖ version u16 ‖ node u16 ‖ cluster 32 ‖ sequence u64 ‖ hash of the previous manifest 32
//!   ‖ count u64 ‖ root 32 ‖ audit length u64 ‖ audit head 32 ‖ signature 64
//! slot:  manifest ‖ check 32, at offset 4096 × (sequence mod 2)
//! ```

use quorate_audit::Chain;
use quorate_crypto::{IdentityKey, PublicKey, Signature, hash::Label};
use std::path::{Path, PathBuf};

use crate::{
    StoreError,
    disk::{Disk, DiskFile, open_existing, read_small},
    layout::{CHECK_LEN, Reader, VERSION, check, checked, sha256},
    seal::Owner,
};

/// A manifest with its signed bytes.
#[derive(Clone, PartialEq, Eq)]
pub(crate) struct Manifest {
    pub(crate) sequence: u64,
    pub(crate) previous: [u8; 32],
    pub(crate) count: u64,
    pub(crate) root: [u8; 32],
    pub(crate) audit: Chain,
    bytes: Vec<u8>,
}

/// The content of the next manifest.
pub(crate) struct Claims {
    pub(crate) count: u64,
    pub(crate) root: [u8; 32],
    pub(crate) audit: Chain,
}

impl Manifest {
    /// Signs the manifest after `previous`. The first one has number 0 and names a hash of zeros.
    pub(crate) fn next(
        previous: Option<&Self>,
        claims: Claims,
        owner: &Owner,
        identity: &IdentityKey,
    ) -> Self {
        // The hash lets a start check that sled's manifest follows the one in the slots.
        let (sequence, before) = previous.map_or((0, [0; 32]), |p| (p.sequence + 1, p.hash()));
        let Claims { count, root, audit } = claims;
        let mut bytes = KIND.to_vec();
        bytes.extend_from_slice(&VERSION.to_be_bytes());
        bytes.extend_from_slice(&owner.node.get().to_be_bytes());
        bytes.extend_from_slice(&owner.cluster);
        bytes.extend_from_slice(&sequence.to_be_bytes());
        bytes.extend_from_slice(&before);
        bytes.extend_from_slice(&count.to_be_bytes());
        bytes.extend_from_slice(&root);
        bytes.extend_from_slice(&audit.length().to_be_bytes());
        bytes.extend_from_slice(audit.head());
        let signature = identity.sign(Label::SIG_MANIFEST, &owner.cluster, &bytes);
        bytes.extend_from_slice(&signature.0);
        Self { sequence, previous: before, count, root, audit, bytes }
    }

    /// Parses and verifies a manifest of this node.
    pub(crate) fn verify(bytes: &[u8], owner: &Owner, identity: &PublicKey) -> Option<Self> {
        let (body, signature) = bytes.split_last_chunk::<64>()?;
        // The signature comes first, so that only this node's own bytes are parsed.
        identity.verify(Label::SIG_MANIFEST, &owner.cluster, body, &Signature(*signature)).ok()?;
        let mut r = Reader::new(body);
        let is_expected = r.array()? == *KIND
            && r.u16()? == VERSION
            && r.u16()? == owner.node.get()
            && r.array()? == owner.cluster;
        let sequence = r.u64()?;
        let previous = r.array()?;
        let count = r.u64()?;
        let root = r.array()?;
        let audit = Chain::resume(r.u64()?, r.array()?);
        r.end()?;
        is_expected.then(|| Self { sequence, previous, count, root, audit, bytes: bytes.to_vec() })
    }

    pub(crate) fn bytes(&self) -> &[u8] {
        &self.bytes
    }

    pub(crate) fn hash(&self) -> [u8; 32] {
        sha256(Label::STORE_MANIFEST, &[&self.bytes])
    }
}

/// The file with the two slots.
pub(crate) struct Slots {
    file: DiskFile,
}

impl Slots {
    pub(crate) fn path(dir: &Path) -> PathBuf {
        dir.join("manifest")
    }

    pub(crate) fn create(disk: &Disk, dir: &Path) -> Result<Self, StoreError> {
        // The file has its final length from the start, so writing a slot never extends it.
        let file = disk.replace(&Self::path(dir), &[0; 2 * SLOT as usize])?;
        Ok(Self { file })
    }

    pub(crate) fn open(dir: &Path) -> Result<Self, StoreError> {
        Ok(Self { file: open_existing(&Self::path(dir))? })
    }

    /// Writes a manifest into its slot, durably. The other slot keeps the one before it.
    pub(crate) fn write(&self, disk: &Disk, manifest: &Manifest) -> Result<(), StoreError> {
        let mut slot = manifest.bytes().to_vec();
        slot.extend_from_slice(&check(manifest.bytes()));
        // Even and odd sequence numbers alternate, so a torn write damages only one slot.
        disk.write_at(&self.file, SLOT * (manifest.sequence % 2), &slot)?;
        disk.sync(&self.file)
    }

    /// Returns the newest valid manifest in the slots.
    pub(crate) fn newest(
        &self,
        owner: &Owner,
        identity: &PublicKey,
    ) -> Result<Manifest, StoreError> {
        let bytes = read_small(&self.file, 2 * SLOT)?;
        // Skip an invalid slot: a crash can tear the one that was being written.
        let manifests = (0..2).filter_map(|slot| read_slot(&bytes, slot, owner, identity));
        manifests.max_by_key(|m| m.sequence).ok_or_else(|| {
            StoreError::corrupt(&self.file.path, "neither slot holds a manifest of this node")
        })
    }

    /// Checks that sled's manifest is the newest one in the slots, or its successor. An older one
    /// means that sled has lost acknowledged writes.
    pub(crate) fn admit(&self, newest: &Manifest, sled: &Manifest) -> Result<(), StoreError> {
        let same = newest == sled;
        // A crash between sled's barrier and the slot's write leaves sled one ahead. That batch was
        // not acknowledged, but it is complete.
        let one_ahead =
            newest.sequence.checked_add(1) == Some(sled.sequence) && sled.previous == newest.hash();
        if same || one_ahead {
            return Ok(());
        }
        let problem = format!(
            "its newest manifest is number {}, the engine's is number {}, and does not continue it: records were lost or put back",
            newest.sequence, sled.sequence
        );
        Err(StoreError::corrupt(&self.file.path, problem))
    }
}

fn read_slot(bytes: &[u8], slot: usize, owner: &Owner, identity: &PublicKey) -> Option<Manifest> {
    let at = slot * SLOT as usize;
    let body = checked(bytes.get(at..at + LEN + CHECK_LEN)?)?;
    // The next write would overwrite a manifest in the wrong slot, and could tear the only copy.
    Manifest::verify(body, owner, identity).filter(|m| m.sequence % 2 == slot as u64)
}

const KIND: &[u8; 4] = b"QSMF";

/// The size of a slot in bytes: a page, so that one write cannot tear both slots.
const SLOT: u64 = 4096;

/// Bytes of a manifest.
const LEN: usize = 4 + 2 + 2 + 32 + 8 + 32 + 8 + 32 + 8 + 32 + 64;
