//! The file `keys`: one key for each epoch, outside sled, so that an epoch can be erased.
//!
//! ```text
//! "QSKY" ‖ version u16 ‖ node u16 ‖ cluster 32 ‖ generation u64
//!   ‖ root key, sealed under the KEK 72 ‖ check 32
//!   ‖ length u32 ‖ block, sealed under the root key:
//!       for each epoch: length u16 ‖ epoch ‖ epoch key 32
//! then for each epoch added since:
//!   length u16 ‖ epoch ‖ epoch key, sealed under the root key 72
//! ```
//!
//! A new key is appended and synced *before* the batch that seals under it. An erasure rewrites the
//! whole file under a fresh root key *after* the batch that removes the epoch's records. So a crash
//! may leave unused keys, which the next start drops, but never a record without its key.
//!
//! Each erasure seals all keys again, and a node may hold very many. One block makes that cheaper
//! than a sealed value for each key.

use quorate_crypto::{SecretBytes, hash::Label, xchacha};
use std::{
    collections::BTreeMap,
    path::{Path, PathBuf},
};
use subtle::ConstantTimeEq;
use zeroize::Zeroizing;

use crate::{
    EpochId, StoreError,
    disk::{Disk, DiskFile, open_existing, read_small},
    layout::{CHECK_LEN, Reader, check, checked},
    seal::{self, Owner, SEAL_OVERHEAD, aad},
};

/// The open key file, its root key, and the key of each epoch.
pub(crate) struct Keyring {
    owner: Owner,
    file: DiskFile,
    kek: SecretBytes<32>,
    root: SecretBytes<32>,
    generation: u64,
    keys: BTreeMap<EpochId, SecretBytes<32>>,
    /// Entries and bytes in the file; an erased epoch's entry counts until the rewrite.
    entries: u32,
    length: u64,
    /// Whether the file ends in a torn append.
    torn: bool,
}

impl Keyring {
    /// Bytes in front of the block's length.
    pub(crate) const HEADER: usize = 4 + 2 + 2 + 32 + 8 + SEALED_KEY + CHECK_LEN;

    pub(crate) fn path(dir: &Path) -> PathBuf {
        dir.join("keys")
    }

    /// Makes the file, without any epoch.
    pub(crate) fn create(
        disk: &Disk,
        dir: &Path,
        owner: Owner,
        kek: SecretBytes<32>,
    ) -> Result<Self, StoreError> {
        let root = seal::random();
        let generation = 1;
        let keys = BTreeMap::new();
        let bytes = encode(&owner, &kek, &root, generation, &keys);
        let file = disk.replace(&Self::path(dir), &bytes)?;
        let length = bytes.len() as u64;
        Ok(Self { owner, file, kek, root, generation, keys, entries: 0, length, torn: false })
    }

    /// Opens the file. `kek_kind` names the kind of KEK in the error for a wrong one.
    pub(crate) fn open(
        dir: &Path,
        owner: Owner,
        kek: SecretBytes<32>,
        kek_kind: &'static str,
    ) -> Result<Self, StoreError> {
        Self::from_file(open_existing(&Self::path(dir))?, owner, kek, kek_kind)
    }

    /// Reads a key file that is open already.
    pub(crate) fn from_file(
        file: DiskFile,
        owner: Owner,
        kek: SecretBytes<32>,
        kek_kind: &'static str,
    ) -> Result<Self, StoreError> {
        let path = file.path.clone();
        let bytes = Zeroizing::new(read_small(&file, MAX_FILE)?);
        let broken = |what: &str| StoreError::corrupt(&path, what);
        let (header, epochs) =
            bytes.split_at_checked(Self::HEADER).ok_or_else(|| broken("its header is cut"))?;
        let header = checked(header).ok_or_else(|| broken("its header's check does not match"))?;
        // Another version may have another layout, which must not be reported as corruption.
        if let Some(got) = version(header)
            && got != VERSION
        {
            return Err(StoreError::OtherFormat { path, expected: VERSION, got });
        }
        let (generation, wrapped) =
            decode_header(header, &owner).ok_or_else(|| broken("its header does not parse"))?;
        // The checksum passed, so a failure here means a wrong KEK and not a damaged file.
        let root = seal::open(&kek, &root_aad(&owner, generation), wrapped)
            .and_then(secret)
            .ok_or_else(|| StoreError::WrongKek { path: path.clone(), source_name: kek_kind })?;
        let (keys, count, torn) = decode_epochs(&owner, &root, generation, epochs);
        let length = bytes.len() as u64;
        Ok(Self { owner, file, kek, root, generation, keys, entries: count, length, torn })
    }

    /// Reads the file again by its path, as a start would, and checks that it has every key.
    pub(crate) fn compare_with_file(&self, dir: &Path) -> Result<(), StoreError> {
        let stored = Self::open(dir, self.owner, SecretBytes::new(*self.kek.expose()), "key")?;
        for (epoch, key) in &self.keys {
            if !stored.get(epoch).is_some_and(|found| found.expose()[..].ct_eq(key.expose()).into())
            {
                let problem = format!("it lacks the key of epoch {epoch}");
                return Err(StoreError::corrupt(Self::path(dir), problem));
            }
        }
        Ok(())
    }

    pub(crate) fn get(&self, epoch: &EpochId) -> Option<&SecretBytes<32>> {
        self.keys.get(epoch)
    }

    /// Makes a key for an epoch that has none. It is durable only after [`Keyring::append`].
    pub(crate) fn make(&mut self, epoch: EpochId) {
        self.keys.entry(epoch).or_insert_with(seal::random);
    }

    /// Drops an epoch's key from memory. The file keeps it until [`Keyring::rewrite`].
    pub(crate) fn forget(&mut self, epoch: &EpochId) {
        self.keys.remove(epoch);
    }

    /// Appends the keys of new epochs, durably.
    ///
    /// A crash before the sync leaves a torn tail, after it keys that no record uses; neither
    /// was acknowledged, and the next start drops both.
    pub(crate) fn append(&mut self, disk: &Disk, epochs: &[EpochId]) -> Result<(), StoreError> {
        let mut bytes = Vec::new();
        for epoch in epochs {
            // The same group of batches may have erased the epoch again.
            let Some(key) = self.keys.get(epoch) else { continue };
            let aad = epoch_aad(&self.owner, self.generation, self.entries, epoch);
            push_entry(&self.root, seal::random().expose(), &aad, epoch, key, &mut bytes);
            self.entries += 1;
        }
        if bytes.is_empty() {
            return Ok(());
        }
        // No torn bytes precede this offset, because the start rewrites a file that has any.
        disk.write_at(&self.file, self.length, &bytes)?;
        disk.sync(&self.file)?;
        self.length += bytes.len() as u64;
        Ok(())
    }

    /// Rewrites the file with the remaining keys, under a fresh root key.
    ///
    /// A crash before the rename leaves the old file, whose extra keys the next start drops.
    pub(crate) fn rewrite(&mut self, disk: &Disk) -> Result<(), StoreError> {
        #[cfg(test)]
        if disk.faults.rewrite_is_out() {
            return Ok(());
        }
        // The new root key opens none of the old file's blocks that remain on the medium.
        self.root = seal::random();
        // Every seal in the file binds the generation, so parts of two files cannot be combined.
        self.generation += 1;
        let bytes = encode(&self.owner, &self.kek, &self.root, self.generation, &self.keys);
        let fresh = disk.replace(&self.file.path, &bytes)?;
        // The old file stays open, since its descriptor is now the only way to overwrite it.
        let old = std::mem::replace(&mut self.file, fresh);
        self.entries = u32::try_from(self.keys.len()).unwrap_or(u32::MAX);
        self.length = bytes.len() as u64;
        self.torn = false;
        // The old file is unlinked now. On a medium that writes in place, this wipes the old root
        // key. On others it has no effect.
        disk.write_at(&old, 0, &[0; Self::HEADER])?;
        disk.sync(&old)
    }

    /// Whether the file holds anything but one whole entry for each of these epochs.
    pub(crate) fn has_leftovers<'a>(&self, live: impl Fn(&EpochId) -> bool + 'a) -> bool {
        self.torn || self.entries as usize != self.keys.len() || !self.keys.keys().all(live)
    }

    /// Forgets the keys of all other epochs.
    pub(crate) fn retain(&mut self, live: impl Fn(&EpochId) -> bool) {
        self.keys.retain(|epoch, _| live(epoch));
    }
}

fn encode(
    owner: &Owner,
    kek: &SecretBytes<32>,
    root: &SecretBytes<32>,
    generation: u64,
    keys: &BTreeMap<EpochId, SecretBytes<32>>,
) -> Vec<u8> {
    // The header names the owner, and has the root key sealed under the KEK.
    let mut out = KIND.to_vec();
    out.extend_from_slice(&VERSION.to_be_bytes());
    out.extend_from_slice(&owner.node.get().to_be_bytes());
    out.extend_from_slice(&owner.cluster);
    out.extend_from_slice(&generation.to_be_bytes());
    out.extend_from_slice(&seal::seal(kek, &root_aad(owner, generation), root.expose()));
    let check = check(&out);
    out.extend_from_slice(&check);
    debug_assert_eq!(out.len(), Keyring::HEADER);
    // Allocate the exact size, because a growing buffer leaves copies of keys behind.
    let length = keys.keys().map(|epoch| 2 + epoch.as_bytes().len() + KEY).sum();
    let mut block = Zeroizing::new(Vec::with_capacity(length));
    for (epoch, key) in keys {
        push_epoch(epoch, &mut block);
        block.extend_from_slice(key.expose());
    }
    debug_assert_eq!(block.len(), length);
    // One block follows, after its length: all epoch keys, sealed under the root key.
    let sealed = u32::try_from(length + SEAL_OVERHEAD).expect("a node holds far fewer epochs");
    out.reserve_exact(4 + length + SEAL_OVERHEAD);
    out.extend_from_slice(&sealed.to_be_bytes());
    let nonce = seal::random();
    let aad = block_aad(owner, generation);
    xchacha::seal(root.expose(), nonce.expose(), &aad, &block, &mut out);
    out
}

fn version(header: &[u8]) -> Option<u16> {
    let mut r = Reader::new(header);
    if r.array()? == *KIND { r.u16() } else { None }
}

fn decode_header<'a>(header: &'a [u8], owner: &Owner) -> Option<(u64, &'a [u8])> {
    let mut r = Reader::new(header);
    // A key file of another node or cluster is refused here, before any decryption.
    let is_expected = r.array()? == *KIND
        && r.u16()? == VERSION
        && r.u16()? == owner.node.get()
        && r.array()? == owner.cluster;
    let generation = r.u64()?;
    let wrapped = r.take(SEALED_KEY)?;
    r.end()?;
    is_expected.then_some((generation, wrapped))
}

fn push_entry(
    root: &SecretBytes<32>,
    nonce: &[u8; 24],
    aad: &[u8],
    epoch: &EpochId,
    key: &SecretBytes<32>,
    out: &mut Vec<u8>,
) {
    push_epoch(epoch, out);
    xchacha::seal(root.expose(), nonce, aad, key.expose(), out);
}

fn push_epoch(epoch: &EpochId, out: &mut Vec<u8>) {
    let len = u16::try_from(epoch.as_bytes().len()).expect("an epoch id has at most 96 bytes");
    out.extend_from_slice(&len.to_be_bytes());
    out.extend_from_slice(epoch.as_bytes());
}

/// Decodes the block and the entries, up to the first invalid one. Returns the keys, the number of
/// entries, and whether invalid bytes follow. The start checks that no live record lacks its key.
fn decode_epochs(
    owner: &Owner,
    root: &SecretBytes<32>,
    generation: u64,
    bytes: &[u8],
) -> (BTreeMap<EpochId, SecretBytes<32>>, u32, bool) {
    let mut r = Reader::new(bytes);
    let Some(mut keys) = open_block(&mut r, owner, root, generation) else {
        // This is not yet an error. The start refuses the store if a record needs a lost key.
        return (BTreeMap::new(), 0, true);
    };
    let mut count = u32::try_from(keys.len()).unwrap_or(u32::MAX);
    let mut rest = r.rest();
    while !rest.is_empty() {
        let mut r = Reader::new(rest);
        let Some((epoch, key)) = open_entry(&mut r, owner, root, generation, count) else {
            // This is usually a torn append, whose key no committed record uses.
            return (keys, count, true);
        };
        keys.insert(epoch, key);
        count += 1;
        rest = r.rest();
    }
    (keys, count, false)
}

fn open_block(
    r: &mut Reader<'_>,
    owner: &Owner,
    root: &SecretBytes<32>,
    generation: u64,
) -> Option<BTreeMap<EpochId, SecretBytes<32>>> {
    let length = usize::try_from(r.u32()?).ok()?;
    let plain = seal::open(root, &block_aad(owner, generation), r.take(length)?)?;
    decode_block(&plain)
}

fn open_entry(
    r: &mut Reader<'_>,
    owner: &Owner,
    root: &SecretBytes<32>,
    generation: u64,
    number: u32,
) -> Option<(EpochId, SecretBytes<32>)> {
    let len = usize::from(r.u16()?);
    let epoch = EpochId::new(r.take(len)?).ok()?;
    let sealed = r.take(SEALED_KEY)?;
    // The number binds the entry to its position, so entries cannot be reordered.
    let aad = epoch_aad(owner, generation, number, &epoch);
    Some((epoch, secret(seal::open(root, &aad, sealed)?)?))
}

fn decode_block(plain: &[u8]) -> Option<BTreeMap<EpochId, SecretBytes<32>>> {
    let mut keys = BTreeMap::new();
    let mut rest = plain;
    // Each entry is length (2 bytes) ‖ epoch id ‖ key (32).
    while !rest.is_empty() {
        let mut r = Reader::new(rest);
        let len = usize::from(r.u16()?);
        let epoch = EpochId::new(r.take(len)?).ok()?;
        keys.insert(epoch, SecretBytes::new(r.array()?));
        rest = r.rest();
    }
    Some(keys)
}

fn secret(bytes: Zeroizing<Vec<u8>>) -> Option<SecretBytes<32>> {
    bytes.first_chunk().filter(|_| bytes.len() == 32).map(|b| SecretBytes::new(*b))
}

fn root_aad(owner: &Owner, generation: u64) -> Vec<u8> {
    aad(Label::STORE_ROOT_KEY, owner, &[&generation.to_be_bytes()])
}

fn block_aad(owner: &Owner, generation: u64) -> Vec<u8> {
    aad(Label::STORE_EPOCHS, owner, &[&generation.to_be_bytes()])
}

fn epoch_aad(owner: &Owner, generation: u64, number: u32, epoch: &EpochId) -> Vec<u8> {
    let parts: [&[u8]; 3] = [&generation.to_be_bytes(), &number.to_be_bytes(), epoch.as_bytes()];
    aad(Label::STORE_EPOCH_KEY, owner, &parts)
}

const KIND: &[u8; 4] = b"QSKY";
/// The version of the key file's format.
const VERSION: u16 = 2;
const KEY: usize = 32;
const SEALED_KEY: usize = KEY + SEAL_OVERHEAD;
/// Five million epochs of the longest id. Only reading checks this, so it must lie beyond what a
/// node can reach: each erasure rewrites the whole file.
const MAX_FILE: u64 = 1 << 30;
