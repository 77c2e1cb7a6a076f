//! What a caller chooses about an RSA signature, and the doors' refusals of all else with RSA.

use crate::base::{Failure, FailureKind};
use quorate_sdk::{
    Key,
    rsa::{Hash, Message, Padding, PublicKey},
};

/// A padding, before a key's size has settled the length of its salt.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum RsaPadding {
    Pkcs1,
    Pss(Salt),
}

/// The length of the salt of PSS.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Salt {
    /// The longest that fits in a signature, and any in a verification.
    Auto,
    /// That of the digest.
    Hash,
    Bytes(u16),
}

impl Salt {
    pub(crate) fn parse(text: &str) -> Result<Self, Failure> {
        match text {
            "auto" => Ok(Self::Auto),
            "hash" => Ok(Self::Hash),
            _ => text.parse().map(Self::Bytes).map_err(|_| {
                Failure::invalid("salt_length must be auto, hash or a number of bytes that fits")
            }),
        }
    }
}

/// A digest, with the names of its hash function and of its padding.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct RsaInput {
    padding: RsaPadding,
    hash: Hash,
    digest: Vec<u8>,
}

impl RsaInput {
    pub(crate) fn from_message(padding: RsaPadding, hash: Hash, message: &[u8]) -> Self {
        Self { padding, hash, digest: hash.digest(message) }
    }

    pub(crate) fn from_digest(
        padding: RsaPadding,
        hash: Hash,
        digest: &[u8],
    ) -> Result<Self, Failure> {
        Message::new(Padding::Pkcs1, hash, digest).map_err(Failure::invalid)?;
        Ok(Self { padding, hash, digest: digest.to_vec() })
    }

    /// Parses the `DigestInfo` of PKCS#1 v1.5, which has a single form in DER.
    pub(crate) fn from_digest_info(info: &[u8]) -> Result<Self, Failure> {
        const SHA2: &[u8] = b"\x30\x0d\x06\x09\x60\x86\x48\x01\x65\x03\x04\x02";
        let parse = |(hash, arc): (Hash, u8)| {
            let size = hash.size() as u8;
            let prefix = [&[0x30, 17 + size][..], SHA2, &[arc, 0x05, 0, 0x04, size]].concat();
            Self::from_digest(RsaPadding::Pkcs1, hash, info.strip_prefix(&prefix[..])?).ok()
        };
        let known = [(Hash::Sha256, 1), (Hash::Sha384, 2), (Hash::Sha512, 3)];
        known.into_iter().find_map(parse).ok_or_else(|| {
            Failure::invalid(
                "nodes sign no raw data: send a DigestInfo of SHA-256, SHA-384 or SHA-512",
            )
        })
    }

    pub(super) fn to_message(&self, key: &PublicKey) -> Result<Message, Failure> {
        let padding = match self.padding {
            RsaPadding::Pkcs1 => Padding::Pkcs1,
            RsaPadding::Pss(Salt::Auto) => Padding::pss_longest(key, self.hash),
            RsaPadding::Pss(Salt::Hash) => Padding::pss(self.hash),
            RsaPadding::Pss(Salt::Bytes(salt_len)) => Padding::Pss { salt_len },
        };
        let message = Message::new(padding, self.hash, &self.digest).map_err(Failure::invalid)?;
        message.fits(key).map_err(Failure::invalid)?;
        Ok(message)
    }

    pub(super) fn verify(&self, key: &PublicKey, signature: &[u8]) -> Result<(), Failure> {
        let verdict = match self.padding {
            RsaPadding::Pss(Salt::Auto) => {
                key.verify_pss_any_salt(self.hash, &self.digest, signature)
            }
            _ => key.verify(&self.to_message(key)?, signature),
        };
        verdict.map_err(|error| Failure::new(FailureKind::BadSignature, error))
    }
}

/// Returns the public key if a key is of RSA, and refuses one that decrypts. Whoever may decrypt
/// with such a key can compute its signatures, so none of them may verify.
pub(super) fn signing_key(key: &Key) -> Result<Option<PublicKey>, Failure> {
    if key.scheme().is_rsa_oaep() {
        let text = format!("key {} cannot sign: {RSA_ONLY_DECRYPTS}", key.name());
        return Err(Failure::new(FailureKind::WrongPurpose, text));
    }
    Ok(key.rsa_public_key())
}

/// Returns why a door makes no RSA key, and the cure. `suite` is a name such as `rsa-2048` or
/// `rsa-oaep-2048`.
pub(crate) fn rsa_creation_refusal(name: &str, suite: &str) -> String {
    let purpose = if suite.starts_with("rsa-oaep-") { "decrypt" } else { "sign" };
    format!(
        "a gateway makes no RSA key, since it would see all of it: ask an operator for \
         `quorate key create {name} --purpose {purpose} --suite {suite}`, or for `quorate key import`"
    )
}

/// The reason to refuse an encryption or a decryption with an RSA key that signs, and the cure.
pub(crate) const RSA_ONLY_SIGNS: &str = "RSA keys only sign: encrypt with a symmetric key, \
    or with one that an operator makes for OAEP by `quorate key create NAME --suite rsa-oaep-2048`";
/// The reason to refuse a signature with an RSA-OAEP key, and the cure.
pub(crate) const RSA_ONLY_DECRYPTS: &str = "an RSA-OAEP key only decrypts: ask an operator for \
    `quorate key create NAME --purpose sign --suite rsa-2048`";

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn digest_info_must_be_exact() {
        let prefix = hex::decode("3051300d060960864801650304020305000440").unwrap();
        let info = [prefix.clone(), Hash::Sha512.digest(b"hello")].concat();
        let expected = RsaInput::from_message(RsaPadding::Pkcs1, Hash::Sha512, b"hello");
        assert_eq!(RsaInput::from_digest_info(&info).unwrap(), expected);
        let longer = [&info[..], &[0]].concat();
        for data in [&longer[..], &info[..info.len() - 1], &info[prefix.len()..], &[]] {
            assert!(RsaInput::from_digest_info(data).is_err());
        }
        for index in 0..prefix.len() {
            let mut damaged = info.clone();
            damaged[index] ^= 1;
            assert!(RsaInput::from_digest_info(&damaged).is_err());
        }
    }
}
