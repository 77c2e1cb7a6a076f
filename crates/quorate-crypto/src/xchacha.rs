//! XChaCha20-Poly1305 in the form `nonce ‖ ciphertext ‖ tag`.
//!
//! The cipher's crate is generic, and takes the optimisation level of the crate that calls it. These
//! functions are not, so that a store is fast in debug builds too.

use chacha20poly1305::{
    KeyInit, XChaCha20Poly1305, XNonce,
    aead::{Aead, AeadInOut, Payload},
};
use zeroize::Zeroizing;

/// Appends a sealed value to `out`. The nonce must be random.
pub fn seal(key: &[u8; 32], nonce: &[u8; 24], aad: &[u8], plain: &[u8], out: &mut Vec<u8>) {
    out.extend_from_slice(nonce);
    let begin = out.len();
    // Encryption in place overwrites this copy of the plaintext.
    out.extend_from_slice(plain);
    let tag = XChaCha20Poly1305::new(key.into())
        .encrypt_inout_detached(&XNonce::from(*nonce), aad, (&mut out[begin..]).into())
        .expect("a value is shorter than the 256 GiB that the cipher allows");
    out.extend_from_slice(&tag);
}

/// The plaintext, or `None` if key, associated data or bytes are not those that were sealed.
#[must_use]
pub fn open(key: &[u8; 32], aad: &[u8], sealed: &[u8]) -> Option<Zeroizing<Vec<u8>>> {
    let (nonce, body) = sealed.split_first_chunk::<24>()?;
    let cipher = XChaCha20Poly1305::new(key.into());
    cipher.decrypt(&XNonce::from(*nonce), Payload { msg: body, aad }).ok().map(Zeroizing::new)
}
