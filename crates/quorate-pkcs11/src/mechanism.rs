//! The mechanisms, and how each turns an application's data into the gateway's input.

use cryptoki_sys::*;
use sha2::{Digest, Sha224, Sha256, Sha384, Sha512};

use crate::{
    failure::{Failure, Result},
    gateway::Algorithm,
};

pub(crate) const ECDSA: &[CK_MECHANISM_TYPE] =
    &[CKM_ECDSA, CKM_ECDSA_SHA224, CKM_ECDSA_SHA256, CKM_ECDSA_SHA384, CKM_ECDSA_SHA512];
pub(crate) const EDDSA: &[CK_MECHANISM_TYPE] = &[CKM_EDDSA];

/// Returns the mechanisms that work with a key.
pub(crate) fn allowed(algorithm: Algorithm) -> &'static [CK_MECHANISM_TYPE] {
    if algorithm == Algorithm::Ed25519 { EDDSA } else { ECDSA }
}

/// What the gateway signs or verifies.
#[derive(Debug, PartialEq)]
pub(crate) enum Input {
    Message(Vec<u8>),
    Digest([u8; 32]),
}

/// A mechanism with the data that it has received so far.
#[derive(Clone)]
pub(crate) enum Mechanism {
    Eddsa(Vec<u8>),
    /// ECDSA of a digest that the application has computed.
    Prehashed(Vec<u8>),
    /// ECDSA with SHA-256, while the message is short enough for the nodes to hash it.
    ShortSha256(Vec<u8>),
    Sha224(Sha224),
    Sha256(Sha256),
    Sha384(Sha384),
    Sha512(Sha512),
}

impl Mechanism {
    pub(crate) fn new(kind: CK_MECHANISM_TYPE, algorithm: Algorithm) -> Result<Self> {
        let mechanism = match kind {
            CKM_EDDSA => Self::Eddsa(Vec::new()),
            // With plain CKM_ECDSA, the application has hashed the data itself.
            CKM_ECDSA => Self::Prehashed(Vec::new()),
            CKM_ECDSA_SHA224 => Self::Sha224(Sha224::new()),
            CKM_ECDSA_SHA256 => Self::ShortSha256(Vec::new()),
            CKM_ECDSA_SHA384 => Self::Sha384(Sha384::new()),
            CKM_ECDSA_SHA512 => Self::Sha512(Sha512::new()),
            _ => {
                let reason = format!("expected a mechanism for ECDSA or EdDSA, got {kind:#x}");
                return Err(Failure::new(CKR_MECHANISM_INVALID, reason));
            }
        };
        // A known mechanism with the wrong kind of key has an error code of its own.
        if !allowed(algorithm).contains(&kind) {
            let reason = "CKM_EDDSA is for Ed25519 keys, and the other mechanisms for ECDSA keys";
            return Err(Failure::new(CKR_KEY_TYPE_INCONSISTENT, reason));
        }
        Ok(mechanism)
    }

    pub(crate) fn update(&mut self, part: &[u8]) -> Result<()> {
        match self {
            Self::Eddsa(message) => append(message, part, MAX_MESSAGE)?,
            Self::Prehashed(digest) => append(digest, part, MAX_DIGEST)?,
            Self::ShortSha256(message) => {
                // A longer message travels as its digest, which nodes sign if the grant allows it.
                if append(message, part, MAX_MESSAGE).is_err() {
                    *self = Self::Sha256(Sha256::new_with_prefix(message).chain_update(part));
                }
            }
            Self::Sha224(hash) => hash.update(part),
            Self::Sha256(hash) => hash.update(part),
            Self::Sha384(hash) => hash.update(part),
            Self::Sha512(hash) => hash.update(part),
        }
        Ok(())
    }

    pub(crate) fn finish(self) -> Result<Input> {
        match self {
            // These go to the nodes whole. All others become digests, which need `sign-digest`.
            Self::Eddsa(message) | Self::ShortSha256(message) => Ok(Input::Message(message)),
            Self::Prehashed(digest) => fit(&digest),
            Self::Sha224(hash) => fit(&hash.finalize()),
            Self::Sha256(hash) => fit(&hash.finalize()),
            Self::Sha384(hash) => fit(&hash.finalize()),
            Self::Sha512(hash) => fit(&hash.finalize()),
        }
    }
}

fn append(data: &mut Vec<u8>, part: &[u8], limit: usize) -> Result<()> {
    let length = data.len().saturating_add(part.len());
    if length > limit {
        let reason = format!("this mechanism takes at most {limit} bytes, got {length}");
        return Err(Failure::new(CKR_DATA_LEN_RANGE, reason));
    }
    data.extend_from_slice(part);
    Ok(())
}

/// Returns the number that ECDSA signs: the leftmost 256 bits of a digest, or all of a shorter one.
fn fit(digest: &[u8]) -> Result<Input> {
    if digest.is_empty() {
        return Err(Failure::new(CKR_DATA_LEN_RANGE, "the digest is empty"));
    }
    let mut number = [0; 32];
    // Copy from the right, so that a short digest gets leading zeros and keeps its value.
    for (target, byte) in number.iter_mut().rev().zip(digest.iter().take(32).rev()) {
        *target = *byte;
    }
    Ok(Input::Digest(number))
}

/// Bytes in a message that nodes accept.
const MAX_MESSAGE: usize = 64 << 10;
/// Bytes in a digest for `CKM_ECDSA`: the standard's 1,024 bits.
const MAX_DIGEST: usize = 128;

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_long_messages_become_digests() {
        let message = vec![7; MAX_MESSAGE + 1];
        let mut mechanism = Mechanism::new(CKM_ECDSA_SHA256, Algorithm::P256).unwrap();
        mechanism.update(&message[1..]).unwrap();
        assert_eq!(mechanism.clone().finish().unwrap(), Input::Message(message[1..].to_vec()));
        mechanism.update(&[7]).unwrap();
        assert_eq!(mechanism.finish().unwrap(), Input::Digest(Sha256::digest(&message).into()));
    }
}
