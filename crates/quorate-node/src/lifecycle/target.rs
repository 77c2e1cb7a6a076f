//! What a deletion destroys, and the keys of its records.

use crate::records::{named, version_key};
use quorate_types::{KeyName, KeyVersion, Millis, SetKeyState};
use std::fmt;

/// A whole key, or one of its versions. Targets sort like the keys of their records.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Target {
    pub(crate) key: KeyName,
    pub(crate) version: Option<KeyVersion>,
}

impl Target {
    pub(crate) fn key(name: &KeyName) -> Self {
        Self { key: name.clone(), version: None }
    }

    pub(crate) fn version(name: &KeyName, version: KeyVersion) -> Self {
        Self { key: name.clone(), version: Some(version) }
    }

    /// Returns the time of the deletion that a state orders for this target.
    pub(crate) fn stated(&self, state: &SetKeyState) -> Option<Millis> {
        match self.version {
            Some(version) => state.version_deletions().get(&version).copied(),
            None => state.deletion,
        }
    }

    /// Builds the key of a record. Versions have tags of their own, which earlier releases never read.
    pub(crate) fn place(&self, [of_key, of_version]: [u8; 2]) -> Vec<u8> {
        match self.version {
            Some(version) => version_key(of_version, &self.key, version),
            None => named(of_key, &self.key),
        }
    }

    /// Reads what follows the tag in [`Self::place`].
    pub(crate) fn read(bytes: &[u8]) -> Option<Self> {
        let (name, rest) =
            bytes.split_at(bytes.iter().position(|b| *b == 0).unwrap_or(bytes.len()));
        let version = match rest {
            [] => None,
            [_, number @ ..] => Some(KeyVersion::new(u32::from_be_bytes(number.try_into().ok()?))?),
        };
        Some(Self { key: KeyName::new(std::str::from_utf8(name).ok()?).ok()?, version })
    }
}

impl fmt::Display for Target {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}", self.key)?;
        self.version.map_or(Ok(()), |version| write!(f, " version {version}"))
    }
}
