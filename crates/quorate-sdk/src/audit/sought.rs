//! The things that a search of the logs looks for, and their recognition in files.

mod ciphertexts;
mod signed;
#[cfg(test)]
mod tests;

use crate::{key::verifying_key::ssh_strings, operation::wrap::MAX_WRAP};
use base64::{Engine as _, engine::general_purpose::STANDARD};
use blake2::Blake2b512;
use quorate_crypto::rsa::{self, Hash};
use quorate_types::{
    CiphertextHeader, Operation,
    ciphertext::{NONCE_BYTES, Sealed},
    digests::ItemDigest,
    text,
};
use sha2::{Digest, Sha256, Sha384, Sha512};
use std::io::{self, Read};

/// The most bytes of a file that are searched for ciphertexts and signed documents.
pub const MAX_SEARCHED: u64 = 256 << 20;

/// A ciphertext or a message whose uses [`Client::find_uses`](crate::Client::find_uses) looks for.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct Sought {
    /// The kind of thing, for people: `ciphertext`, `certificate`, `whole file` and so on.
    pub what: &'static str,
    /// The line of the text in which it begins.
    pub line: Option<usize>,
    /// The header, if it is a ciphertext.
    pub header: Option<CiphertextHeader>,
    /// The digests under which nodes would have logged it.
    pub digests: Vec<(Operation, ItemDigest)>,
    /// The reason for which these digests may miss a use, with what to do about it.
    pub obstacle: Option<&'static str>,
}

impl Sought {
    /// The name of a file's own bytes, as opposed to what it contains.
    pub const WHOLE_FILE: &'static str = "whole file";

    /// Describes a message that may have been signed as it is, or by its SHA-256.
    #[must_use]
    pub fn from_message(message: &[u8]) -> Self {
        Self::signed("message", message)
    }

    /// Describes a binary ciphertext or wrapped data key. `None` if it has no valid head.
    #[must_use]
    pub fn from_ciphertext(ciphertext: &[u8]) -> Option<Self> {
        let (head, length) = Sealed::split(ciphertext).ok()?;
        let digest = match &head {
            Sealed::Encrypted(_) => (Operation::Decrypt, ItemDigest::new(&ciphertext[..length])),
            Sealed::Wrapped(head) => (Operation::Wrap, ItemDigest::new(&head.nonce)),
        };
        Some(Self { header: Some(head.header().clone()), ..Self::new("ciphertext", vec![digest]) })
    }

    /// Describes an item of any operation by its digest.
    #[must_use]
    pub fn from_digest(digest: ItemDigest) -> Self {
        let operations = [Operation::Decrypt, Operation::Wrap, Operation::Sign];
        Self::new("digest", operations.map(|operation| (operation, digest)).into())
    }

    /// Describes a file of any size as a message, without looking inside: signed as it is, for
    /// minisign, or for SSH in one of these namespaces.
    ///
    /// # Errors
    /// Fails on a read error.
    pub fn from_whole_file(mut file: impl Read, namespaces: &[String]) -> io::Result<Self> {
        let (mut sha256, mut sha512, mut blake) = (Sha256::new(), Sha512::new(), Blake2b512::new());
        let mut sha384 = Sha384::new();
        crate::formats::absorb(&mut file, |bytes| {
            sha384.update(bytes);
            sha256.update(bytes);
            sha512.update(bytes);
            blake.update(bytes);
        })?;
        let (sha256, sha512): ([u8; 32], _) = (sha256.finalize().into(), sha512.finalize());
        let mut digests =
            vec![ItemDigest::from_sha256(&sha256), ItemDigest::new(&blake.finalize())];
        digests.extend([logged(&sha384.finalize()), logged(&sha512)]);
        for namespace in namespaces {
            for (name, hash) in [(b"sha512", &sha512[..]), (b"sha256", &sha256[..])] {
                let fields = ssh_strings(&[namespace.as_bytes(), b"", name, hash]);
                let message = [signed::SSHSIG, &fields].concat();
                digests.extend([ItemDigest::new(&message), logged(&Sha512::digest(&message))]);
            }
        }
        Ok(Self::new(Self::WHOLE_FILE, digests.into_iter().map(|d| (Operation::Sign, d)).collect()))
    }

    /// Returns the ciphertexts in a file, or else its certificates, tokens and signatures. The
    /// [whole file](Self::from_whole_file) follows, unless it is a file of ciphertexts.
    ///
    /// # Errors
    /// Fails on a read error.
    pub fn from_file(mut file: impl Read, namespaces: &[String]) -> io::Result<Vec<Self>> {
        let mut bytes = Vec::new();
        (&mut file).take(MAX_SEARCHED + 1).read_to_end(&mut bytes)?;
        if let Some(ciphertext) = Self::from_ciphertext(&bytes) {
            return Ok(vec![ciphertext]);
        }
        let is_cut = bytes.len() as u64 > MAX_SEARCHED;
        let text = as_text(&bytes);
        let mut found = ciphertexts::find(text.as_ref().map_or(&bytes[..], String::as_bytes));
        // An archive may contain a ciphertext, and be signed itself.
        let is_sealed = !found.is_empty() && (text.is_some() || bytes.starts_with(b"age-"));
        if is_cut && (text.is_some() || !found.is_empty()) {
            found.push(Self::unusable("rest", "only 256 MiB are searched: split the file"));
        }
        if is_sealed {
            return Ok(found);
        }
        let decoded = text.as_deref().and_then(base64);
        let binary = decoded.as_deref().or(text.is_none().then_some(&bytes[..]));
        found.extend(binary.and_then(signed::der));
        found.extend(text.as_deref().map(signed::find).unwrap_or_default());
        let mut whole = Self::from_whole_file(bytes.as_slice().chain(file), namespaces)?;
        if let Some(binary) = binary.filter(|_| found.is_empty()) {
            whole.add_bare_forms(binary);
        }
        found.push(whole);
        Ok(found)
    }

    /// Returns the namespace that an armoured SSH signature states.
    #[must_use]
    pub fn ssh_namespace(signature: &str) -> Option<String> {
        signed::ssh_namespace(signature)
    }

    /// Adds what short binary data without a header can be.
    fn add_bare_forms(&mut self, bytes: &[u8]) {
        if let Ok(hash) = <&[u8; 32]>::try_from(bytes) {
            self.digests.push((Operation::Sign, ItemDigest::from_sha256(hash)));
        }
        // The result of `Client::wrap` begins with its nonce, which XKS keeps apart as the IV.
        if (NONCE_BYTES..=2 * NONCE_BYTES + MAX_WRAP).contains(&bytes.len()) {
            self.digests.push((Operation::Wrap, ItemDigest::new(&bytes[..NONCE_BYTES])));
        }
        // An RSA ciphertext is a bare number, as long as its key.
        if (rsa::MIN_BITS / 8..=rsa::MAX_BITS / 8).contains(&bytes.len()) {
            self.digests.push((Operation::Decrypt, ItemDigest::new(bytes)));
        }
        // These are the raw, recoverable and DER forms of a signature.
        let is_der = matches!(bytes, [0x30, length @ 0..=70, 2, ..] if usize::from(*length) + 2 == bytes.len());
        if matches!(bytes.len(), 64 | 65) || is_der {
            self.obstacle = Some(signed::DETACHED);
        }
    }

    fn new(what: &'static str, digests: Vec<(Operation, ItemDigest)>) -> Self {
        Self { what, line: None, header: None, digests, obstacle: None }
    }

    fn signed(what: &'static str, message: &[u8]) -> Self {
        Self::new(what, vec![(Operation::Sign, ItemDigest::new(message))])
    }

    fn signed_over(what: &'static str, hash: Hash, message: &[u8]) -> Self {
        Self::new(what, vec![(Operation::Sign, logged(&hash.digest(message)))])
    }

    fn unusable(what: &'static str, obstacle: &'static str) -> Self {
        Self { obstacle: Some(obstacle), ..Self::new(what, Vec::new()) }
    }
}

/// Returns what nodes log of a signed digest of SHA-256, or of the longer ones that RSA takes.
fn logged(digest: &[u8]) -> ItemDigest {
    ItemDigest::from_sha256(&std::array::from_fn(|at| digest[at]))
}

/// Decodes a text in UTF-8 or UTF-16.
fn as_text(bytes: &[u8]) -> Option<String> {
    // Random bytes can pass for UTF-16, but then yield hardly any ASCII.
    let is_mostly_ascii = |text: &str| 2 * text.bytes().filter(u8::is_ascii).count() > text.len();
    let text = text::decode(bytes).ok().filter(|text| !text.contains('\0'))?;
    (str::from_utf8(bytes).is_ok() || is_mostly_ascii(&text)).then_some(text)
}

/// Decodes base64 that white space may interrupt.
fn base64(text: &str) -> Option<Vec<u8>> {
    STANDARD.decode(text.split_ascii_whitespace().collect::<String>()).ok()
}

/// Returns the line, the label and the content of each PEM block; `None` for a damaged content.
fn pem_blocks(text: &str) -> impl Iterator<Item = (usize, &str, Option<Vec<u8>>)> {
    let mut parts = text.split("-----BEGIN ");
    let mut next = 1 + parts.next().map_or(0, |before| before.matches('\n').count());
    parts.filter_map(move |part| {
        let line = next;
        next += part.matches('\n').count();
        let (label, rest) = part.split_once("-----")?;
        // In a JSON string the line ends are escaped.
        let body = rest.split_once("-----END ").map(|(body, _)| body.replace("\\n", "\n"));
        Some((line, label, body.as_deref().and_then(base64)))
    })
}
