//! Envelopes for small secrets at rest, such as identity keys and key-encryption keys. They are
//! sealed under a passphrase (Argon2id, RFC 9106) or under 32 raw bytes.
//!
//! ```text
//! envelope = "QENV" ‖ version (u16 = 1) ‖ method (0 key, 1 passphrase)
//!          ‖ [method 1: memory KiB (u32) ‖ passes (u32) ‖ lanes (u32) ‖ salt (16)]
//!          ‖ nonce (24) ‖ commitment (32) ‖ XChaCha20-Poly1305 ciphertext and tag
//! ikm      = the raw key, or Argon2id(passphrase, salt, 32 bytes)
//! key ‖ commitment = H(envelope/key, method, ikm, nonce)
//! aad      = everything before the ciphertext ‖ context
//! ```
//!
//! # Security
//! The header contains the cost, so that it can rise over the years. A file that was sealed too
//! cheaply, or changed to exhaust the reader's memory, is refused before any work is done: the
//! reader states its own floor, and [`Cost::CEILING`] is the upper limit for all. The commitment
//! makes the AEAD key-committing, so a file opens under one passphrase only.

mod cost;

pub use cost::{Cost, CostError};

use crate::{
    SecretBytes,
    hash::{Label, hash},
};
use chacha20poly1305::{
    XChaCha20Poly1305,
    aead::{Aead, KeyInit, Payload},
};
use rand_core::CryptoRng;
use subtle::ConstantTimeEq;
use zeroize::Zeroizing;

/// The largest secret that an envelope can hold.
pub const MAX_SECRET: usize = 64 * 1024;

const MAGIC: &[u8; 4] = b"QENV";
const VERSION: [u8; 2] = 1_u16.to_be_bytes();
const METHOD_KEY: u8 = 0;
const METHOD_PASSPHRASE: u8 = 1;
const SALT_LEN: usize = 16;
const NONCE_LEN: usize = 24;
const TAG_LEN: usize = 16;

/// The reason for which a secret is not sealed or opened.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum EnvelopeError {
    /// The bytes are not an envelope, or one of another version.
    #[error("not an envelope of format version 1")]
    Format,
    /// The envelope was sealed by the other method.
    #[error("the envelope is sealed under a {found}, not under a {asked}")]
    Method {
        /// The method in the envelope.
        found: &'static str,
        /// The method that the caller uses.
        asked: &'static str,
    },
    /// The cost in the envelope is outside the limits.
    #[error(transparent)]
    Cost(#[from] CostError),
    /// The passphrase, key or context is wrong, or the envelope was changed.
    #[error("the envelope does not open: wrong passphrase or key, or it was changed or moved")]
    Open,
    /// The caller's fault: the secret is longer than [`MAX_SECRET`].
    #[error("at most {MAX_SECRET} bytes are sealed in an envelope, got {got}")]
    Length {
        /// The length of the secret.
        got: usize,
    },
}

/// Seals `secret` under a passphrase. `context` states what the secret is, and is needed again to
/// open it.
///
/// # Errors
/// [`EnvelopeError::Length`], [`EnvelopeError::Cost`].
pub fn seal_with_passphrase(
    passphrase: &[u8],
    context: &[u8],
    secret: &[u8],
    cost: &Cost,
    rng: &mut impl CryptoRng,
) -> Result<Vec<u8>, EnvelopeError> {
    // With a fresh salt, each guess at a passphrase tests only one envelope.
    let mut salt = [0; SALT_LEN];
    rng.fill_bytes(&mut salt);
    let ikm = cost.derive(passphrase, &salt)?;
    let mut header = prefix(METHOD_PASSPHRASE);
    header.extend_from_slice(&cost.to_bytes());
    header.extend_from_slice(&salt);
    seal(header, METHOD_PASSPHRASE, &ikm, context, secret, rng)
}

/// Opens an envelope of [`seal_with_passphrase`], unless its cost is below `floor`. For passphrases
/// that people type, that is [`Cost::FLOOR`].
///
/// # Errors
/// [`EnvelopeError`]. A cost outside the limits is refused before any work is done.
pub fn open_with_passphrase(
    passphrase: &[u8],
    context: &[u8],
    envelope: &[u8],
    floor: &Cost,
) -> Result<Zeroizing<Vec<u8>>, EnvelopeError> {
    let after_method = after_prefix(envelope, METHOD_PASSPHRASE)?;
    let (cost, after_cost) = after_method.split_first_chunk().ok_or(EnvelopeError::Format)?;
    let (salt, body) = after_cost.split_first_chunk::<SALT_LEN>().ok_or(EnvelopeError::Format)?;
    // The header is not authenticated yet, so its cost is bounded before Argon2 runs.
    check_body(body.len())?;
    let cost = Cost::from_bytes(cost, floor)?;
    let ikm = cost.derive(passphrase, salt)?;
    open(envelope, body.len(), METHOD_PASSPHRASE, &ikm, context)
}

/// Seals `secret` under a raw key, which may seal any number of secrets.
///
/// # Errors
/// [`EnvelopeError::Length`].
pub fn seal_with_key(
    key: &SecretBytes<32>,
    context: &[u8],
    secret: &[u8],
    rng: &mut impl CryptoRng,
) -> Result<Vec<u8>, EnvelopeError> {
    seal(prefix(METHOD_KEY), METHOD_KEY, key, context, secret, rng)
}

/// Opens an envelope of [`seal_with_key`].
///
/// # Errors
/// [`EnvelopeError`] with the reason.
pub fn open_with_key(
    key: &SecretBytes<32>,
    context: &[u8],
    envelope: &[u8],
) -> Result<Zeroizing<Vec<u8>>, EnvelopeError> {
    let body = after_prefix(envelope, METHOD_KEY)?;
    check_body(body.len())?;
    open(envelope, body.len(), METHOD_KEY, key, context)
}

fn seal(
    mut out: Vec<u8>,
    method: u8,
    ikm: &SecretBytes<32>,
    context: &[u8],
    secret: &[u8],
    rng: &mut impl CryptoRng,
) -> Result<Vec<u8>, EnvelopeError> {
    // `check_body` would refuse the envelope, so the secret could never be read again.
    if secret.len() > MAX_SECRET {
        return Err(EnvelopeError::Length { got: secret.len() });
    }
    // Random nonces of 192 bits do not repeat, so a key needs no counter.
    let mut nonce = [0; NONCE_LEN];
    rng.fill_bytes(&mut nonce);
    let (cipher, commitment) = keys(method, ikm, &nonce);
    out.extend_from_slice(&nonce);
    out.extend_from_slice(&commitment);
    // The seal covers the header too, so an envelope with a changed header does not open.
    let aad = [&out[..], context].concat();
    let sealed = cipher
        .encrypt(&nonce.into(), Payload { msg: secret, aad: &aad })
        .expect("64 KiB is below the limit of XChaCha20-Poly1305");
    out.extend_from_slice(&sealed);
    Ok(out)
}

/// Opens the last `body` bytes of the envelope: nonce, commitment and ciphertext. The header
/// precedes them.
fn open(
    envelope: &[u8],
    body: usize,
    method: u8,
    ikm: &SecretBytes<32>,
    context: &[u8],
) -> Result<Zeroizing<Vec<u8>>, EnvelopeError> {
    // The callers pass the length of a suffix of `envelope`, so this cannot underflow.
    let body = &envelope[envelope.len() - body..];
    let (nonce, committed) = body.split_first_chunk::<NONCE_LEN>().ok_or(EnvelopeError::Format)?;
    let (commitment, sealed) = committed.split_first_chunk::<32>().ok_or(EnvelopeError::Format)?;
    let (cipher, expected) = keys(method, ikm, nonce);
    // The commitment decides first: without it one file could open under two keys.
    if !bool::from(expected.ct_eq(commitment)) {
        // The same error as for a wrong tag, so that it does not show which check failed.
        return Err(EnvelopeError::Open);
    }
    let aad = [&envelope[..envelope.len() - sealed.len()], context].concat();
    cipher
        .decrypt(nonce.into(), Payload { msg: sealed, aad: &aad })
        .map(Zeroizing::new)
        .map_err(|_| EnvelopeError::Open)
}

/// Returns the cipher and the commitment to its key.
fn keys(method: u8, ikm: &SecretBytes<32>, nonce: &[u8]) -> (XChaCha20Poly1305, [u8; 32]) {
    // The nonce is part of the hash, so a raw key can seal any number of secrets.
    let wide = Zeroizing::new(hash(Label::ENVELOPE, &[&[method], ikm.expose(), nonce]));
    let key: Zeroizing<[u8; 32]> = Zeroizing::new(std::array::from_fn(|i| wide[i]));
    // The halves of the hash are independent, so the public one reveals nothing about the key.
    (XChaCha20Poly1305::new((&*key).into()), std::array::from_fn(|i| wide[32 + i]))
}

fn prefix(method: u8) -> Vec<u8> {
    [&MAGIC[..], &VERSION, &[method]].concat()
}

/// Returns the bytes after the prefix, if the envelope was sealed by the method that the caller
/// `asked` for.
fn after_prefix(envelope: &[u8], asked: u8) -> Result<&[u8], EnvelopeError> {
    let after_magic = envelope.strip_prefix(MAGIC).ok_or(EnvelopeError::Format)?;
    let after_version = after_magic.strip_prefix(&VERSION).ok_or(EnvelopeError::Format)?;
    match after_version.split_first() {
        Some((&found, after_method)) if found == asked => Ok(after_method),
        // A valid envelope of the other method is a user's mix-up, not a damaged file.
        Some((&found @ (METHOD_KEY | METHOD_PASSPHRASE), _)) => {
            Err(EnvelopeError::Method { found: method_name(found), asked: method_name(asked) })
        }
        _ => Err(EnvelopeError::Format),
    }
}

fn method_name(method: u8) -> &'static str {
    if method == METHOD_KEY { "key" } else { "passphrase" }
}

/// Refuses a body of impossible length, before any work is done for it.
fn check_body(len: usize) -> Result<(), EnvelopeError> {
    let least = NONCE_LEN + 32 + TAG_LEN;
    if (least..=least + MAX_SECRET).contains(&len) { Ok(()) } else { Err(EnvelopeError::Format) }
}

#[cfg(test)]
mod tests;
