//! Says what a new version of a key changes for parties that do not follow it.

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

/// Returns one warning for each effect that these further versions have.
pub(crate) fn warnings<'a>(versions: impl IntoIterator<Item = &'a CreateKey>) -> Vec<String> {
    let mut keys: BTreeMap<Effect, BTreeSet<&str>> = BTreeMap::new();
    for create in versions {
        if let Some(effect) = Effect::new(create) {
            keys.entry(effect).or_default().insert(create.name.as_str());
        }
    }
    let warning = |(effect, names): (Effect, BTreeSet<&str>)| {
        format!("after a rotation of {}, {}", Vec::from_iter(names).join(", "), effect.text())
    };
    keys.into_iter().map(warning).collect()
}

/// What a new version changes outside Quorate's own clients.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Effect {
    OtherMacs,
    OtherPublicKey,
    StaleSenders,
}

impl Effect {
    fn new(create: &CreateKey) -> Option<Self> {
        match create.purpose {
            Purpose::Derive => Some(Self::OtherMacs),
            Purpose::Wrap => None,
            Purpose::Decrypt => Some(Self::StaleSenders),
            Purpose::Sign => Some(Self::OtherPublicKey),
        }
    }

    fn text(self) -> &'static str {
        match self {
            Self::OtherMacs => {
                "callers who ask for the newest version derive different secrets. So do the MACs and \
                 convergent ciphertexts of the Transit and AWS KMS gateways, and searches by them \
                 miss unless the caller names the earlier version"
            }
            Self::OtherPublicKey => {
                "callers who name no version sign under a new public key (with versions published \
                 ahead: one rotation later). Verifiers with their own copy of the key need the new one"
            }
            Self::StaleSenders => {
                "callers who name no version encrypt to the new one, but age recipients and offline \
                 senders keep to the version that they know. Keep that enabled until the senders are \
                 updated and its ciphertexts are re-encrypted"
            }
        }
    }
}
