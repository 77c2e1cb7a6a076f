//! The options of `sign` and `verify`: how an input is hashed, and how a signature is written.

use super::{
    fields::{Bytes, Fields},
    tools::Algorithm,
    unsupported,
};
use crate::base::{Backend, Encoding, Failure, Scheme};
use base64::{
    engine::GeneralPurpose,
    prelude::{BASE64_STANDARD, BASE64_URL_SAFE_NO_PAD},
};
use quorate_client::{MAX_SIGN_MESSAGE, ecdsa::Input};

/// The options of a request. As in OpenBao, they apply to all items of a batch.
#[derive(Clone, Copy)]
pub(super) struct Options {
    pub(super) encoding: Encoding,
    pub(super) base64: &'static GeneralPurpose,
    hashing: Hashing,
}

#[derive(Clone, Copy)]
enum Hashing {
    /// The scheme fixes its hash function.
    Ed25519,
    With(Algorithm),
    Prehashed,
}

/// An input in the form that the nodes get.
pub(super) enum Prepared {
    Message(Bytes),
    Digest([u8; 32]),
}

impl Options {
    pub(super) fn read(
        fields: Fields<'_>,
        in_path: Option<Algorithm>,
        scheme: Scheme,
    ) -> Result<Self, Failure> {
        // An Ed25519 signature has no ASN.1 form, so there the option only selects the base64.
        let (encoding, base64) = match fields.text("marshaling_algorithm")? {
            None | Some("" | "asn1") => (Encoding::Der, &BASE64_STANDARD),
            Some("jws") => (Encoding::Raw, &BASE64_URL_SAFE_NO_PAD),
            Some(_) => return Err(Failure::invalid("invalid marshaling type: use asn1 or jws")),
        };
        let hashing = if !scheme.is_ecdsa() {
            // OpenBao ignores both `prehashed` and the hash function for such a key.
            Hashing::Ed25519
        } else if fields.flag("prehashed")? {
            Hashing::Prehashed
        } else {
            // Unlike `hmac`, these routes take `algorithm` only as the field's former name.
            let names = [fields.text("hash_algorithm")?, fields.text("algorithm")?];
            let in_body = names.into_iter().flatten().find(|name| !name.is_empty());
            let algorithm =
                in_path.or(in_body.map_or(Some(Algorithm::Sha256), Algorithm::from_name));
            Hashing::With(algorithm.ok_or_else(|| unsupported(Algorithm::UNSUPPORTED))?)
        };
        Ok(Self { encoding, base64, hashing })
    }

    pub(super) fn prepare(self, input: Bytes) -> Result<Prepared, Failure> {
        match self.hashing {
            Hashing::Ed25519 => Ok(Prepared::Message(input)),
            // Nodes hash what they can themselves. That is faster, and needs no grant for digests.
            Hashing::With(Algorithm::Sha256) if input.len() <= MAX_SIGN_MESSAGE => {
                Ok(Prepared::Message(input))
            }
            Hashing::With(algorithm) => Prepared::from_hash(&algorithm.digest(&input)),
            Hashing::Prehashed => Prepared::from_hash(&input),
        }
    }
}

impl Prepared {
    fn from_hash(hash: &[u8]) -> Result<Self, Failure> {
        // Of a message that is sent by mistake, the signature would cover only the beginning.
        if !matches!(hash.len(), 28 | 32 | 48 | 64) {
            let reason =
                format!("a prehashed input has 28, 32, 48 or 64 bytes, got {}", hash.len());
            return Err(Failure::invalid(reason));
        }
        // ECDSA reads the leftmost 256 bits as a number, so a shorter hash gets leading zeros.
        let length = hash.len().min(32);
        let mut digest = [0; 32];
        digest[32 - length..].copy_from_slice(&hash[..length]);
        Ok(Self::Digest(digest))
    }

    pub(super) fn as_input(&self) -> Input<'_> {
        match self {
            Self::Message(message) => Input::Message(message),
            Self::Digest(digest) => Input::Digest(digest),
        }
    }
}

/// Returns the key's name in `NAME/none`, the path at which SPIRE has a digest signed.
pub(super) async fn key_name<'a>(backend: &Backend, path: &'a str, fields: Fields<'_>) -> &'a str {
    // Without `prehashed` the word names no algorithm, and so is the end of a key's name.
    let Some(name) = path.strip_suffix("/none").filter(|_| fields.is_set("prehashed")) else {
        return path;
    };
    // Ed25519 ignores `prehashed`, so the flag must not divert a request for a key `NAME/none`.
    let is_ecdsa = backend.key(name).await.is_ok_and(|key| key.public().suite.curve().is_some());
    if is_ecdsa { name } else { path }
}
