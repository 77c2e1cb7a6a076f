//! The kinds of keys, by their `KeySpec`.

use super::{error::KmsError, tags};
use crate::base::{FailureKind, RSA_ONLY_SIGNS, RsaPadding, Salt, rsa_creation_refusal};
use quorate_sdk::{
    Key, Purpose, Suite,
    rsa::{Hash, OaepHash},
    types::SetKeyState,
};

pub(super) struct Spec {
    pub(super) name: &'static str,
    pub(super) purpose: Purpose,
    kind: Kind,
}

#[derive(Clone, Copy)]
enum Kind {
    /// A key that this door creates, with its only algorithm.
    Suite(Suite, &'static str),
    Rsa {
        bits: usize,
    },
}

impl Spec {
    /// Returns the spec that CreateKey names, and the suite of its keys. `usage` is its `KeyUsage`.
    pub(super) fn for_creation(
        name: &str,
        usage: Option<&str>,
    ) -> Result<(&'static Self, Suite), KmsError> {
        match SPECS.iter().find(|spec| spec.name == name) {
            Some(spec @ Self { kind: Kind::Suite(suite, _), .. }) => Ok((spec, *suite)),
            Some(Self { kind: Kind::Rsa { bits }, .. }) => {
                let reason = if usage == Some("ENCRYPT_DECRYPT") {
                    rsa_creation_refusal("NAME", &format!("rsa-oaep-{bits}"))
                } else {
                    let reason = rsa_creation_refusal("NAME", &format!("rsa-{bits}"));
                    format!("{reason}; {RSA_ONLY_SIGNS}")
                };
                Err(KmsError::unsupported(&format!("CreateKey with KeySpec {name}"), &reason))
            }
            None => {
                let creatable = SPECS.iter().filter(|spec| matches!(spec.kind, Kind::Suite(..)));
                let names: Vec<_> = creatable.map(|spec| spec.name).collect();
                let families = ["RSA_", "ECC_", "SM2", "ML_"];
                if name.len() <= 32 && families.iter().any(|family| name.starts_with(family)) {
                    let feature = format!("KeySpec {}", name.escape_default());
                    let cure = format!("use {}", names.join(", "));
                    return Err(KmsError::unsupported(&feature, &cure));
                }
                Err(KmsError::not_among("KeySpec", name, &names))
            }
        }
    }

    /// Returns the spec of a key. Only a key that derives needs its state, which names its hash.
    pub(super) fn from_key(
        key: &Key,
        state: Option<&SetKeyState>,
    ) -> Result<&'static Self, KmsError> {
        let (purpose, suite) = (key.public().purpose, key.public().suite);
        if let Some(bits) = key.rsa_public_key().map(|public| public.bits()) {
            let fits = |spec: &&Self| {
                spec.purpose == purpose
                    && matches!(spec.kind, Kind::Rsa { bits: own } if own == bits)
            };
            return SPECS.iter().find(fits).ok_or_else(|| {
                let text = format!(
                    "key {} is RSA of {bits} bits, for which AWS has no KeySpec: use another \
                     gateway, or a key of 2048, 3072 or 4096 bits",
                    key.name()
                );
                KmsError::new(FailureKind::WrongPurpose, text)
            });
        }
        let tagged = state.and_then(|state| tags::get(state, tags::SPEC));
        let fits = |spec: &&Self| match purpose {
            Purpose::Decrypt | Purpose::Wrap => spec.purpose == Purpose::Wrap,
            Purpose::Sign => matches!(spec.kind, Kind::Suite(own, _) if own == suite),
            Purpose::Derive => spec.purpose == purpose && spec.name == tagged.unwrap_or("HMAC_256"),
        };
        SPECS.iter().find(fits).ok_or_else(|| {
            let text = format!("the tag {} of key {} names no HMAC spec", tags::SPEC, key.name());
            KmsError::new(FailureKind::WrongPurpose, text)
        })
    }

    pub(super) fn algorithms(&self) -> Vec<&'static str> {
        match self.kind {
            Kind::Suite(_, algorithm) => vec![algorithm],
            Kind::Rsa { .. } if self.purpose == Purpose::Decrypt => {
                OAEP_ALGORITHMS.iter().map(|(name, _)| *name).collect()
            }
            Kind::Rsa { .. } => RSA_ALGORITHMS.iter().map(|(name, ..)| *name).collect(),
        }
    }

    /// Returns its `KeyUsage`, and the field under which AWS lists the algorithms of that usage.
    pub(super) fn usage(&self) -> (&'static str, &'static str) {
        match self.purpose {
            Purpose::Decrypt | Purpose::Wrap => ("ENCRYPT_DECRYPT", "EncryptionAlgorithms"),
            Purpose::Sign => ("SIGN_VERIFY", "SigningAlgorithms"),
            Purpose::Derive => ("GENERATE_VERIFY_MAC", "MacAlgorithms"),
        }
    }
}

const fn spec(name: &'static str, algorithm: &'static str, purpose: Purpose, suite: Suite) -> Spec {
    Spec { name, purpose, kind: Kind::Suite(suite, algorithm) }
}

const fn rsa(name: &'static str, purpose: Purpose, bits: usize) -> Spec {
    Spec { name, purpose, kind: Kind::Rsa { bits } }
}

/// The algorithms of an RSA key that signs. At AWS, the salt of PSS is as long as the digest.
pub(super) const RSA_ALGORITHMS: [(&str, RsaPadding, Hash); 6] = [
    ("RSASSA_PKCS1_V1_5_SHA_256", RsaPadding::Pkcs1, Hash::Sha256),
    ("RSASSA_PKCS1_V1_5_SHA_384", RsaPadding::Pkcs1, Hash::Sha384),
    ("RSASSA_PKCS1_V1_5_SHA_512", RsaPadding::Pkcs1, Hash::Sha512),
    ("RSASSA_PSS_SHA_256", RsaPadding::Pss(Salt::Hash), Hash::Sha256),
    ("RSASSA_PSS_SHA_384", RsaPadding::Pss(Salt::Hash), Hash::Sha384),
    ("RSASSA_PSS_SHA_512", RsaPadding::Pss(Salt::Hash), Hash::Sha512),
];

/// The algorithms of an RSA key that decrypts. At AWS, MGF1 has the same hash.
pub(super) const OAEP_ALGORITHMS: [(&str, OaepHash); 2] =
    [("RSAES_OAEP_SHA_1", OaepHash::Sha1), ("RSAES_OAEP_SHA_256", OaepHash::Sha256)];

/// The symmetric algorithm. Its ciphertexts are opaque, so it fits both suites that encrypt.
pub(super) const SYMMETRIC_DEFAULT: &str = "SYMMETRIC_DEFAULT";

static SPECS: [Spec; 14] = [
    spec(SYMMETRIC_DEFAULT, SYMMETRIC_DEFAULT, Purpose::Wrap, Suite::VoprfRistretto255),
    spec("ECC_NIST_EDWARDS25519", "ED25519_SHA_512", Purpose::Sign, Suite::FrostEd25519),
    spec("ECC_NIST_P256", "ECDSA_SHA_256", Purpose::Sign, Suite::EcdsaP256),
    spec("ECC_SECG_P256K1", "ECDSA_SHA_256", Purpose::Sign, Suite::EcdsaSecp256k1),
    rsa("RSA_2048", Purpose::Sign, 2048),
    rsa("RSA_3072", Purpose::Sign, 3072),
    rsa("RSA_4096", Purpose::Sign, 4096),
    rsa("RSA_2048", Purpose::Decrypt, 2048),
    rsa("RSA_3072", Purpose::Decrypt, 3072),
    rsa("RSA_4096", Purpose::Decrypt, 4096),
    spec("HMAC_224", "HMAC_SHA_224", Purpose::Derive, Suite::VoprfRistretto255),
    spec("HMAC_256", "HMAC_SHA_256", Purpose::Derive, Suite::VoprfRistretto255),
    spec("HMAC_384", "HMAC_SHA_384", Purpose::Derive, Suite::VoprfRistretto255),
    spec("HMAC_512", "HMAC_SHA_512", Purpose::Derive, Suite::VoprfRistretto255),
];
