//! The options of `sign` and `verify`: how an input is hashed, and how a signature is written.

use super::{
    KeyRequest,
    catalog::{Catalog, Source},
    fields::{Bytes, Fields},
    tools::Algorithm,
    unsupported,
};
use crate::base::{Encoding, Failure, Input, RsaInput, RsaPadding, Salt, Scheme};
use base64::{
    engine::GeneralPurpose,
    prelude::{BASE64_STANDARD, BASE64_URL_SAFE_NO_PAD},
};
use quorate_sdk::{MAX_SIGN_MESSAGE, rsa::Hash};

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
    Rsa {
        padding: RsaPadding,
        hash: Hash,
        is_prehashed: bool,
    },
    /// PKCS#1 v1.5 of an input that names its own hash function.
    DigestInfo,
}

/// An input in the form that the nodes get.
pub(super) enum Prepared {
    Message(Bytes),
    Digest([u8; 32]),
    Rsa(RsaInput),
}

impl Options {
    pub(super) fn read(
        request: &KeyRequest<'_>,
        in_path: Option<Algorithm>,
        scheme: Scheme,
    ) -> Result<Self, Failure> {
        let fields = request.fields;
        // Only an ECDSA signature has an ASN.1 form, so elsewhere the option only selects the base64.
        let (encoding, base64) = match fields.text("marshaling_algorithm")? {
            None | Some("" | "asn1") => (Encoding::Der, &BASE64_STANDARD),
            Some("jws") => (Encoding::Raw, &BASE64_URL_SAFE_NO_PAD),
            Some(_) => return Err(Failure::invalid("invalid marshaling type: use asn1 or jws")),
        };
        let hashing = if scheme.is_rsa() {
            let in_path = in_path.map(Algorithm::name).or(request.ends_in_none.then_some("none"));
            Hashing::for_rsa(fields, in_path.map_or_else(|| hash_name(fields), Ok)?)?
        } else if !scheme.is_ecdsa() {
            // OpenBao ignores both `prehashed` and the hash function for such a key.
            Hashing::Ed25519
        } else if fields.flag("prehashed")? {
            Hashing::Prehashed
        } else {
            let algorithm = in_path.or(Algorithm::from_name(hash_name(fields)?));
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
            Hashing::Rsa { padding, hash, is_prehashed: false } => {
                Ok(Prepared::Rsa(RsaInput::from_message(padding, hash, &input)))
            }
            Hashing::Rsa { padding, hash, is_prehashed: true } => {
                RsaInput::from_digest(padding, hash, &input).map(Prepared::Rsa)
            }
            Hashing::DigestInfo => RsaInput::from_digest_info(&input).map(Prepared::Rsa),
        }
    }
}

impl Hashing {
    /// The defaults are OpenBao's: PSS with the longest salt.
    fn for_rsa(fields: Fields<'_>, hash_name: &str) -> Result<Self, Failure> {
        let salt = match fields.word("salt_length")?.as_deref() {
            // Go writes the two words as these numbers.
            None | Some("" | "0") => Salt::Auto,
            Some("-1") => Salt::Hash,
            Some(text) => Salt::parse(text)?,
        };
        let padding = match fields.text("signature_algorithm")? {
            None | Some("" | "pss") => RsaPadding::Pss(salt),
            Some("pkcs1v15") => RsaPadding::Pkcs1,
            Some(_) => return Err(Failure::invalid("signature_algorithm must be pss or pkcs1v15")),
        };
        let is_prehashed = fields.flag("prehashed")?;
        let hash = match hash_name {
            "sha2-256" => Hash::Sha256,
            "sha2-384" => Hash::Sha384,
            "sha2-512" => Hash::Sha512,
            "none" if is_prehashed && padding == RsaPadding::Pkcs1 => return Ok(Self::DigestInfo),
            "none" => {
                return Err(Failure::invalid(
                    "hash_algorithm=none requires both prehashed=true and \
                     signature_algorithm=pkcs1v15",
                ));
            }
            _ => return Err(unsupported("an RSA key signs with sha2-256, sha2-384 or sha2-512")),
        };
        Ok(Self::Rsa { padding, hash, is_prehashed })
    }
}

/// Unlike `hmac`, these routes take `algorithm` only as the field's former name.
fn hash_name(fields: Fields<'_>) -> Result<&str, Failure> {
    let names = [fields.text("hash_algorithm")?, fields.text("algorithm")?];
    Ok(names.into_iter().flatten().find(|name| !name.is_empty()).unwrap_or("sha2-256"))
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
            Self::Rsa(input) => Input::Rsa(input),
        }
    }
}

/// Returns the key's name in `NAME/none`, the path at which SPIRE has a digest signed.
pub(super) async fn key_name<'a>(
    catalog: &Catalog,
    mount: &str,
    path: &'a str,
    fields: Fields<'_>,
) -> &'a str {
    // Without `prehashed` the word names no algorithm, and so is the end of a key's name.
    let Some(name) = path.strip_suffix("/none").filter(|_| fields.is_set("prehashed")) else {
        return path;
    };
    // Ed25519 ignores `prehashed`, so the flag must not divert a request for a key `NAME/none`.
    let found = catalog.find(mount, name, Source::Cache).await.ok().flatten();
    let scheme = found.and_then(|entry| Scheme::from_key(&entry.key).ok());
    if scheme.is_some_and(|scheme| scheme != Scheme::Ed25519) { name } else { path }
}
