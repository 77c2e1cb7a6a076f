//! The id of a key's version. Documents store it, so its form must never change.
//!
//! The protocol wants a GUID. This one is a UUID of version 8 (RFC 9562): the key's version as a
//! big-endian `u32`, then the first 12 bytes of the SHA-256 of its modulus, less the six bits that
//! mark the UUID. So every replica computes the same id, and another key of that name has another.

use crate::microsoft::OaepKey;
use quorate_sdk::KeyVersion;
use sha2::{Digest, Sha256};

/// Returns the id of a version, in lower case.
pub(super) fn key_id(found: &OaepKey) -> String {
    let mut digest = Sha256::digest(found.public.modulus());
    digest[2] = (digest[2] & 0x0f) | 0x80;
    digest[4] = (digest[4] & 0x3f) | 0x80;
    let groups = [0..2, 2..4, 4..6, 6..12].map(|range| hex::encode(&digest[range]));
    format!("{:08x}-{}", found.key.version().get(), groups.join("-"))
}

/// Returns the version that an id states. Only a comparison with [`key_id`] confirms it.
pub(super) fn stated_version(id: &str) -> Option<KeyVersion> {
    let (number, _) = id.split_once('-')?;
    KeyVersion::new(u32::from_str_radix(number, 16).ok()?)
}
