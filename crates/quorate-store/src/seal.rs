//! Sealing at rest: XChaCha20-Poly1305 with random nonces.

use quorate_crypto::{SecretBytes, ShareIndex, hash::Label, xchacha};
use rand::rngs::SysRng;
use rand_core::UnwrapErr;
use zeroize::Zeroizing;

use crate::{EpochId, Tree};

/// Bytes that sealing adds: nonce and tag.
pub(crate) const SEAL_OVERHEAD: usize = 24 + 16;

/// The owner of a store. All associated data names it, so sealed data opens in no other store.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) struct Owner {
    pub(crate) node: ShareIndex,
    pub(crate) cluster: [u8; 32],
}

/// Returns `nonce ‖ ciphertext ‖ tag`. The nonce has 192 random bits, so it does not repeat.
pub(crate) fn seal(key: &SecretBytes<32>, aad: &[u8], plain: &[u8]) -> Vec<u8> {
    let mut out = Vec::with_capacity(plain.len() + SEAL_OVERHEAD);
    xchacha::seal(key.expose(), random::<24>().expose(), aad, plain, &mut out);
    out
}

/// The plaintext, or `None` if key, associated data or bytes are not those that were sealed.
pub(crate) fn open(key: &SecretBytes<32>, aad: &[u8], sealed: &[u8]) -> Option<Zeroizing<Vec<u8>>> {
    xchacha::open(key.expose(), aad, sealed)
}

/// Fresh random bytes; a broken generator ends the process rather than give weak ones.
pub(crate) fn random<const N: usize>() -> SecretBytes<N> {
    SecretBytes::random(&mut UnwrapErr(SysRng))
}

/// The associated data of a sealed record: its owner, tree, key, epoch and manifest number.
pub(crate) fn record_aad(
    owner: &Owner,
    tree: Tree,
    key: &[u8],
    epoch: &EpochId,
    sequence: u64,
) -> Vec<u8> {
    let parts: [&[u8]; 4] = [&[tree as u8], key, epoch.as_bytes(), &sequence.to_be_bytes()];
    aad(Label::STORE_SEALED, owner, &parts)
}

/// Builds associated data from a label, the owner, and length-prefixed parts.
pub(crate) fn aad(label: Label, owner: &Owner, parts: &[&[u8]]) -> Vec<u8> {
    let length: usize = parts.iter().map(|part| 8 + part.len()).sum();
    let mut out = Vec::with_capacity(label.as_bytes().len() + 34 + length);
    out.extend_from_slice(label.as_bytes());
    out.extend_from_slice(&owner.node.get().to_be_bytes());
    out.extend_from_slice(&owner.cluster);
    for part in parts {
        // Without the lengths, bytes could move from one part to the next unnoticed.
        out.extend_from_slice(&(part.len() as u64).to_be_bytes());
        out.extend_from_slice(part);
    }
    out
}
