//! RSA signatures for SSH: PKCS#1 v1.5 over SHA-2 (RFC 8332).

use super::{Framed, Hash, OTHER_ALGORITHM, frame, unframe_any};
use crate::{
    formats::{FormatError, bad},
    key::verifying_key::rsa_ssh_blob,
};
use quorate_crypto::rsa::{self, Padding};

/// An algorithm with which an `ssh-rsa` key signs. The one of that name uses SHA-1, and is refused.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[non_exhaustive]
pub enum RsaAlgorithm {
    /// `rsa-sha2-256`.
    Sha256,
    /// `rsa-sha2-512`, with which files are signed.
    Sha512,
}

impl RsaAlgorithm {
    /// Returns the name that precedes a signature.
    #[must_use]
    pub const fn name(self) -> &'static str {
        match self {
            Self::Sha256 => "rsa-sha2-256",
            Self::Sha512 => "rsa-sha2-512",
        }
    }

    /// Returns what the key signs for SSH's data, such as that of [`message`](super::message).
    #[must_use]
    pub fn message(self, data: &[u8]) -> rsa::Message {
        let hash = match self {
            Self::Sha256 => rsa::Hash::Sha256,
            Self::Sha512 => rsa::Hash::Sha512,
        };
        rsa::Message::of(Padding::Pkcs1, hash, data)
    }
}

/// Formats the armoured file of a signature with [`RsaAlgorithm::Sha512`].
#[must_use]
pub fn rsa_signature(key: &rsa::PublicKey, namespace: &str, signature: &[u8]) -> String {
    frame(&rsa_ssh_blob(key), namespace, RsaAlgorithm::Sha512.name().as_bytes(), signature)
}

/// Parses a signature, and checks its key and namespace. Returns the file's hash last.
pub(super) fn read(
    text: &str,
    key: &rsa::PublicKey,
    namespace: &str,
) -> Result<(Vec<u8>, RsaAlgorithm, Hash), FormatError> {
    let Framed { algorithm, signature, hash } = unframe_any(text, &rsa_ssh_blob(key), namespace)?;
    Ok((signature, named(&algorithm)?, hash))
}

fn named(name: &[u8]) -> Result<RsaAlgorithm, FormatError> {
    if name == b"ssh-rsa" {
        return Err(bad("the SSH signature is over SHA-1 (ssh-rsa): sign with rsa-sha2-512"));
    }
    let mut known = [RsaAlgorithm::Sha256, RsaAlgorithm::Sha512].into_iter();
    known.find(|known| known.name().as_bytes() == name).ok_or_else(|| bad(OTHER_ALGORITHM))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ssh_signature_over_sha1_is_refused() {
        assert_eq!(named(b"rsa-sha2-256"), Ok(RsaAlgorithm::Sha256));
        assert_eq!(named(b"rsa-sha2-512"), Ok(RsaAlgorithm::Sha512));
        assert!(named(b"ssh-rsa").unwrap_err().0.contains("SHA-1"));
        assert_eq!(named(b"ssh-ed25519"), Err(bad(OTHER_ALGORITHM)));
    }
}
