//! Says what a new version of a key changes for callers who name no version.

use quorate_types::{Action, CreateKey, KeyVersion, Purpose};
use std::collections::{BTreeMap, BTreeSet};

/// Returns the terms of the further versions that an order creates, now or on a schedule.
pub(crate) fn further_version(action: &Action) -> Option<&CreateKey> {
    let create = match action {
        // Zero rotations encode the end of a schedule.
        Action::RotateKey(rotate) => (rotate.times > 0).then_some(&rotate.create),
        other => other.create_key(),
    };
    create.filter(|create| create.version > KeyVersion::FIRST)
}

/// Returns one warning for each kind of key among these further versions.
pub(crate) fn warnings<'a>(versions: impl IntoIterator<Item = &'a CreateKey>) -> Vec<String> {
    let mut keys: BTreeMap<Effect, BTreeSet<&str>> = BTreeMap::new();
    for create in versions {
        keys.entry(Effect::new(create)).or_default().insert(create.name.as_str());
    }
    let warning = |(effect, names): (Effect, BTreeSet<&str>)| {
        format!("after a rotation of {}, {}", Vec::from_iter(names).join(", "), effect.text())
    };
    keys.into_iter().map(warning).collect()
}

/// What a caller gets from the newest version, in place of the one that it has used so far.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Effect {
    OtherSecrets,
    FailedRawUnwrap,
    FailedRsaDecryption,
    OtherPublicKey,
    /// Ciphertexts name their version, so only senders are affected.
    StaleSenders,
}

impl Effect {
    fn new(create: &CreateKey) -> Self {
        match create.purpose {
            Purpose::Derive => Self::OtherSecrets,
            Purpose::Wrap => Self::FailedRawUnwrap,
            Purpose::Decrypt if create.scheme().is_rsa_oaep() => Self::FailedRsaDecryption,
            Purpose::Decrypt => Self::StaleSenders,
            Purpose::Sign => Self::OtherPublicKey,
        }
    }

    fn text(self) -> &'static str {
        match self {
            Self::OtherSecrets => {
                "callers who name no version derive DIFFERENT SECRETS from the same inputs, without \
                 an error. MACs and convergent ciphertexts change too, so searches by them miss. To \
                 keep its results, a caller names their version, as with `derive --key-version N`"
            }
            Self::FailedRawUnwrap => {
                "callers who name no version encrypt under the new one, and an SDK's raw `unwrap` of \
                 earlier data fails unless it names the version that wrapped it. Other ciphertexts \
                 name their version: keep it enabled until they are re-encrypted"
            }
            Self::FailedRsaDecryption => {
                "callers who name no version get a new public key, and fail to decrypt what was \
                 encrypted to an older one. An RSA ciphertext does not name its version, so a caller \
                 must, as with `decrypt --key-version N`"
            }
            Self::OtherPublicKey => {
                "callers who name no version sign under a new public key (with versions published \
                 ahead: one rotation later). `quorate verify` and the SDKs then reject earlier \
                 signatures unless the caller names their version, as with `verify --key-version N`"
            }
            Self::StaleSenders => {
                "callers who name no version encrypt to the new one, but age recipients and offline \
                 senders keep to the version that they know. Keep that enabled until the senders are \
                 updated and its ciphertexts are re-encrypted"
            }
        }
    }
}
