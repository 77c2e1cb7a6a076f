//! A key's Transit settings. They are tags of its state, so all gateways read the same ones.

use crate::base::{Failure, FailureKind};
use quorate_sdk::{
    KeyVersion,
    types::{Disabled, SetKeyState, Tag, TagName, TagValue},
};
use std::str::FromStr;

/// The settings of a key, with its disabled versions. OpenBao calls this a policy.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Policy {
    /// The type that the key's creator has named.
    pub(super) key_type: Option<String>,
    pub(super) derived: bool,
    pub(super) convergent: bool,
    pub(super) deletion_allowed: bool,
    pub(super) min_decryption: u32,
    pub(super) min_encryption: u32,
    pub(super) min_available: u32,
    /// In seconds. Zero means never.
    pub(super) rotation_period: u32,
    pub(super) disabled: Disabled,
    pub(super) is_deleted: bool,
}

impl Default for Policy {
    fn default() -> Self {
        Self {
            key_type: None,
            derived: false,
            convergent: false,
            deletion_allowed: false,
            min_decryption: 1,
            min_encryption: 0,
            min_available: 0,
            rotation_period: 0,
            disabled: Disabled::Versions(Vec::new()),
            is_deleted: false,
        }
    }
}

impl Policy {
    pub(super) fn from_state(state: &SetKeyState) -> Self {
        let mut min_decryption: u32 = tag(state, MIN_DECRYPTION).unwrap_or(1).max(1);
        // Versions that `quorate key disable` has retired raise the minimum too.
        if let Disabled::Versions(versions) = &state.disabled {
            for version in versions {
                min_decryption =
                    min_decryption.saturating_add(u32::from(version.get() == min_decryption));
            }
        }
        let convergent = tag(state, CONVERGENT).unwrap_or(false);
        Self {
            key_type: tag(state, TYPE),
            derived: convergent || tag(state, DERIVED).unwrap_or(false),
            convergent,
            deletion_allowed: tag(state, DELETION_ALLOWED).unwrap_or(false),
            min_decryption,
            min_encryption: tag(state, MIN_ENCRYPTION).unwrap_or(0),
            min_available: tag(state, MIN_AVAILABLE).unwrap_or(0),
            rotation_period: tag(state, ROTATION_PERIOD).unwrap_or(0),
            disabled: state.disabled.clone(),
            is_deleted: state.deletion.is_some(),
        }
    }

    /// Writes everything but the deletion into a state. Other tags stay.
    pub(super) fn write(&self, state: &mut SetKeyState) -> Result<(), Failure> {
        set_tag(state, TYPE, self.key_type.clone().unwrap_or_default())?;
        set_tag(state, DERIVED, self.derived)?;
        set_tag(state, CONVERGENT, self.convergent)?;
        set_tag(state, DELETION_ALLOWED, self.deletion_allowed)?;
        set_tag(state, MIN_DECRYPTION, self.min_decryption)?;
        set_tag(state, MIN_ENCRYPTION, self.min_encryption)?;
        set_tag(state, MIN_AVAILABLE, self.min_available)?;
        set_tag(state, ROTATION_PERIOD, self.rotation_period)?;
        state.disabled = self.disabled.clone();
        Ok(())
    }

    /// Moves the minimum, and has the nodes refuse the versions below it.
    pub(super) fn set_min_decryption(&mut self, minimum: u32) {
        if let Disabled::Versions(versions) = &mut self.disabled {
            let kept = minimum.max(self.min_decryption);
            versions.retain(|version| version.get() >= kept);
            versions.extend((1..minimum).filter_map(KeyVersion::new));
            versions.sort_unstable();
        }
        self.min_decryption = minimum;
    }

    pub(super) fn is_soft_deleted(&self) -> bool {
        self.disabled == Disabled::All
    }

    /// Refuses a version that may no longer decrypt, verify or be published.
    pub(super) fn check_live(&self, version: KeyVersion) -> Result<(), Failure> {
        // Clients match on the first and the last text, which are OpenBao's.
        let reason = if self.is_soft_deleted() {
            "refusing to use soft-deleted key: it is disabled"
        } else if self.is_deleted {
            "the key is scheduled for deletion"
        } else if version.get() < self.min_decryption {
            "ciphertext or signature version is disallowed by policy (too old)"
        } else if self.disabled.includes(version) {
            "this version of the key is disabled"
        } else {
            return Ok(());
        };
        Err(Failure::new(FailureKind::Disabled, reason))
    }

    /// Refuses a version that may no longer encrypt, sign or compute a MAC.
    pub(super) fn check_writable(&self, version: KeyVersion) -> Result<(), Failure> {
        if version.get() < self.min_encryption {
            let reason = "requested version is less than the minimum encryption key version";
            return Err(Failure::new(FailureKind::Disabled, reason));
        }
        self.check_live(version)
    }

    /// Does [`Self::check_writable`] as if no version were disabled.
    pub(super) fn check_minimums(&self, version: KeyVersion) -> Result<(), Failure> {
        Self { disabled: Disabled::Versions(Vec::new()), ..self.clone() }.check_writable(version)
    }
}

/// Returns the value of a tag. A malformed one counts as missing.
pub(super) fn tag<T: FromStr>(state: &SetKeyState, name: &str) -> Option<T> {
    state.tags.iter().find(|tag| tag.name.as_str() == name)?.value.as_str().parse().ok()
}

/// Sets a tag. The type's default value removes it.
pub(super) fn set_tag<T: Default + PartialEq + ToString>(
    state: &mut SetKeyState,
    name: &str,
    value: T,
) -> Result<(), Failure> {
    state.tags.retain(|tag| tag.name.as_str() != name);
    if value != T::default() {
        let name = TagName::new(name).map_err(Failure::invalid)?;
        let value = TagValue::new(value.to_string()).map_err(Failure::invalid)?;
        state.tags.push(Tag { name, value });
        state.tags.sort_by(|a, b| a.name.cmp(&b.name));
    }
    Ok(())
}

// Clusters store these names, so they must never change.
pub(super) const TYPE: &str = "transit.type";
const DERIVED: &str = "transit.derived";
const CONVERGENT: &str = "transit.convergent_encryption";
const DELETION_ALLOWED: &str = "transit.deletion_allowed";
const MIN_DECRYPTION: &str = "transit.min_decryption_version";
const MIN_ENCRYPTION: &str = "transit.min_encryption_version";
const MIN_AVAILABLE: &str = "transit.min_available_version";
const ROTATION_PERIOD: &str = "transit.auto_rotate_period";

#[cfg(test)]
mod tests {
    use super::*;

    fn versions(numbers: &[u32]) -> Disabled {
        Disabled::Versions(numbers.iter().copied().filter_map(KeyVersion::new).collect())
    }

    #[test]
    fn minimum_leaves_later_disabled_versions_alone() {
        let mut state = SetKeyState::initial("a".parse().unwrap());
        state.disabled = versions(&[1, 2, 5]);
        let mut policy = Policy::from_state(&state);
        assert_eq!(policy.min_decryption, 3);
        policy.set_min_decryption(4);
        assert_eq!(policy.disabled, versions(&[1, 2, 3, 5]));
        policy.set_min_decryption(2);
        assert_eq!(policy.disabled, versions(&[1, 5]));
        policy.write(&mut state).unwrap();
        assert_eq!(Policy::from_state(&state), policy);
    }
}
