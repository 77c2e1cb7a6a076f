//! Key ids and ARNs. The form of the ids is our own; callers store them, so it must never change.
//!
//! An id is a UUID of version 4 whose last 12 bits are the key's version minus one. The other bits
//! are a hash of the key's name, so that all gateways agree on them. The name of a key that
//! CreateKey has made ends with its id, whose first 6 bytes are random. The other bytes are a hash
//! of these and of the name's beginning, so no key under another prefix can claim that id.

use super::error::KmsError;
use crate::base::FailureKind;
use quorate_sdk::{Key, KeySummary, KeyVersion, Purpose, types::Scheme};
use sha2::{Digest, Sha256};
use std::fmt;

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(super) struct Uuid(u128);

impl Uuid {
    /// Draws the id of a new key, whose name will be `stem` followed by the id.
    pub(super) fn draw(stem: &str) -> Self {
        Self(rand::random()).bound_to(stem)
    }

    /// Returns the id of a key's first version.
    pub(super) fn from_name(name: &str) -> Self {
        let parts = name.split_at_checked(name.len().saturating_sub(UUID_LENGTH));
        let own = parts.and_then(|(stem, id)| Self::parse(id).filter(|id| id.is_of(stem)));
        own.unwrap_or_else(|| Self::shaped(hash("name", name.as_bytes())))
    }

    /// Parses the form that [`fmt::Display`] writes.
    pub(super) fn parse(text: &str) -> Option<Self> {
        let id = Self(u128::from_str_radix(&text.replace('-', ""), 16).ok()?);
        (id.to_string() == text).then_some(id)
    }

    /// Returns whether [`Self::draw`] can have returned this id.
    pub(super) fn is_of(self, stem: &str) -> bool {
        self == self.bound_to(stem)
    }

    pub(super) fn with_version(self, version: KeyVersion) -> Self {
        Self((self.0 & !VERSION_BITS) | (u128::from(version.get() - 1) & VERSION_BITS))
    }

    pub(super) fn version(self) -> KeyVersion {
        KeyVersion::new((self.0 & VERSION_BITS) as u32 + 1).unwrap_or(KeyVersion::FIRST)
    }

    fn bound_to(self, stem: &str) -> Self {
        let random = self.0 & RANDOM_BITS;
        let check = hash("drawn", &[&random.to_be_bytes()[..], stem.as_bytes()].concat());
        Self::shaped(random | (check & !RANDOM_BITS))
    }

    /// Sets the version and the variant of RFC 9562. Terraform accepts no version above 5.
    fn shaped(bits: u128) -> Self {
        Self((bits & !((0xf << 76) | (0x3 << 62) | VERSION_BITS)) | (0x4 << 76) | (0x2 << 62))
    }
}

impl fmt::Display for Uuid {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let x = format!("{:032x}", self.0);
        write!(f, "{}-{}-{}-{}-{}", &x[..8], &x[8..12], &x[12..16], &x[16..20], &x[20..])
    }
}

/// Returns the first 128 bits of a labelled SHA-256.
pub(super) fn hash(label: &str, data: &[u8]) -> u128 {
    let digest =
        Sha256::new().chain_update(format!("quorate aws-kms {label}\0")).chain_update(data);
    digest.finalize().iter().take(16).fold(0, |bits, byte| (bits << 8) | u128::from(*byte))
}

/// Returns whether each version has an id of its own: a signature, a MAC or a ciphertext of RSA names
/// no version.
pub(super) fn is_versioned(key: &Key) -> bool {
    VERSIONED.contains(&key.public().purpose) || key.scheme().is_rsa()
}

/// The same as [`is_versioned`], for a key in a listing.
pub(super) fn is_listed_versioned(key: &KeySummary) -> bool {
    VERSIONED.iter().any(|purpose| purpose.as_str() == key.purpose)
        || key.suite.parse().is_ok_and(Scheme::is_rsa)
}

/// The part of an ARN before the resource: `arn:partition:kms:region:account`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct ArnPrefix {
    partition: String,
    pub(super) region: String,
    pub(super) account: String,
}

impl ArnPrefix {
    pub(super) fn for_region(region: &str) -> Self {
        Self { partition: "aws".into(), region: region.into(), account: "000000000000".into() }
    }

    pub(super) fn key(&self, id: &str) -> String {
        self.arn("key", id)
    }

    pub(super) fn alias(&self, name: &str) -> String {
        self.arn("alias", name)
    }

    /// Returns the principal that stands for the whole account.
    pub(super) fn root(&self) -> String {
        format!("arn:{}:iam::{}:root", self.partition, self.account)
    }

    fn arn(&self, kind: &str, resource: &str) -> String {
        format!("arn:{}:kms:{}:{}:{kind}/{resource}", self.partition, self.region, self.account)
    }
}

/// A `KeyId` parameter: an id, a name, `alias/NAME`, or the ARN of any of them.
pub(super) struct KeyId<'a> {
    pub(super) prefix: Option<ArnPrefix>,
    pub(super) is_alias: bool,
    pub(super) resource: &'a str,
}

impl<'a> KeyId<'a> {
    pub(super) fn parse(id: &'a str) -> Result<Self, KmsError> {
        if !(1..=2048).contains(&id.len()) {
            return Err(KmsError::invalid("KeyId must have 1 to 2048 characters"));
        }
        if !id.starts_with("arn:") {
            let alias = id.strip_prefix("alias/");
            let resource = alias.unwrap_or(id);
            return Ok(Self { prefix: None, is_alias: alias.is_some(), resource });
        }
        if let ["arn", partition, "kms", region, account, resource] =
            id.split(':').collect::<Vec<_>>()[..]
            && let Some((kind @ ("key" | "alias"), resource)) = resource.split_once('/')
        {
            let [partition, region, account] = [partition, region, account].map(str::to_owned);
            let prefix = Some(ArnPrefix { partition, region, account });
            return Ok(Self { prefix, is_alias: kind == "alias", resource });
        }
        let text = "an ARN must look like arn:aws:kms:REGION:ACCOUNT:key/NAME";
        Err(KmsError::named("InvalidArnException", FailureKind::Invalid, text))
    }

    pub(super) fn uuid(&self) -> Option<Uuid> {
        Uuid::parse(self.resource).filter(|_| !self.is_alias)
    }
}

const VERSIONED: [Purpose; 2] = [Purpose::Sign, Purpose::Derive];
pub(super) const UUID_LENGTH: usize = 36;
const VERSION_BITS: u128 = 0xfff;
const RANDOM_BITS: u128 = u128::MAX << 80;

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::{prelude::*, test_runner::RngSeed};

    #[test]
    fn arns_of_other_things_are_refused() {
        for id in ["", "arn:", "arn:aws:s3:r:1:key/a", "arn:aws:kms:r:key/a", "arn:aws:kms:r:1:a"] {
            assert!(KeyId::parse(id).is_err(), "{id}");
        }
    }

    #[test]
    fn no_other_prefix_can_claim_an_id() {
        let id = Uuid::draw("a/key/");
        assert_eq!(Uuid::from_name(&format!("a/key/{id}")), id);
        assert_ne!(Uuid::from_name(&format!("b/key/{id}")), id);
    }

    proptest! {
        #![proptest_config(ProptestConfig { rng_seed: RngSeed::Fixed(7), ..ProptestConfig::default() })]

        #[test]
        fn an_accepted_arn_is_repeated_exactly(id in "arn:aws:kms(:[a1é/]{0,3}){1,3}:key/[a:/é]{0,3}") {
            if let Ok(parsed) = KeyId::parse(&id) {
                prop_assert_eq!(&parsed.prefix.unwrap().key(parsed.resource), &id);
            }
        }
    }
}
