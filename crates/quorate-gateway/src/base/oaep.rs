//! Tells RSA-OAEP keys from the other keys that decrypt.
//!
//! Both have the purpose `decrypt`. But an RSA-OAEP ciphertext is a bare number: it names no key and
//! no version, and binds no context. So a door must never take one kind for the other.

use super::{Failure, FailureKind};
use quorate_sdk::{Key, VerifyingKey, rsa::PublicKey};

/// Returns the public key of an RSA-OAEP key, and refuses every other key.
pub(crate) fn oaep_public_key(key: &Key) -> Result<PublicKey, Failure> {
    key.oaep_public_key().map_err(|error| Failure::new(FailureKind::WrongPurpose, error))
}

/// Returns the public key that a door shows in PEM or DER: that of a key that signs, or of RSA-OAEP.
pub(crate) fn shown_public_key(key: &Key) -> Result<VerifyingKey, Failure> {
    match key.rsa_public_key() {
        Some(public) => Ok(VerifyingKey::Rsa(public)),
        None => Ok(key.verifying_key()?),
    }
}

/// Refuses an RSA-OAEP key where a door writes Quorate's own ciphertexts.
pub(crate) fn refuse_oaep(key: &Key) -> Result<(), Failure> {
    if !key.scheme().is_rsa_oaep() {
        return Ok(());
    }
    let reason = format!(
        "key {} is an RSA-OAEP key, whose ciphertexts bind no context: use a key with the purpose wrap",
        key.name()
    );
    Err(Failure::new(FailureKind::WrongPurpose, reason))
}
