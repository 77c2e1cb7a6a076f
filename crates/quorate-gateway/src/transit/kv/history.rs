//! The record of a secret with versions. Time is an argument.

use crate::{
    base::{Failure, FailureKind},
    transit::reply::timestamp,
};
use base64::{Engine, prelude::BASE64_STANDARD};
use quorate_records::MAX_RECORD;
use quorate_sdk::Millis;
use serde::{Deserialize, Serialize};
use serde_json::{Map, Value, json};
use std::collections::BTreeMap;

/// All that is kept of a secret. Only the values are encrypted.
#[derive(Serialize, Deserialize)]
pub(super) struct History {
    format: u32,
    created: u64,
    updated: u64,
    pub(super) current: u32,
    /// Zero until the versions have reached their limit.
    oldest: u32,
    pub(super) max_versions: u32,
    pub(super) cas_required: bool,
    pub(super) custom_metadata: Option<BTreeMap<String, String>>,
    pub(super) versions: BTreeMap<u32, Version>,
}

#[derive(Serialize, Deserialize)]
pub(super) struct Version {
    created: u64,
    pub(super) deleted: Option<u64>,
    /// `None` once the version is destroyed.
    pub(super) ciphertext: Option<Ciphertext>,
}

#[derive(Clone, Serialize, Deserialize)]
#[serde(into = "String", try_from = "String")]
pub(super) struct Ciphertext(pub(super) Vec<u8>);

impl History {
    pub(super) fn new(now: Millis) -> Self {
        Self {
            format: FORMAT,
            created: now.0,
            updated: now.0,
            current: 0,
            oldest: 0,
            max_versions: 0,
            cas_required: false,
            custom_metadata: None,
            versions: BTreeMap::new(),
        }
    }

    pub(super) fn parse(value: &[u8]) -> Result<Self, Failure> {
        let history = serde_json::from_slice(value).ok().filter(|it: &Self| it.format == FORMAT);
        let reason = "the secret's record is damaged, or from a later release";
        history.ok_or_else(|| Failure::new(FailureKind::Internal, reason))
    }

    pub(super) fn to_bytes(&self) -> Vec<u8> {
        serde_json::to_vec(self).expect("its keys are text and numbers")
    }

    /// Adds a version, and drops those beyond the larger of the two limits, as Vault does.
    pub(super) fn add(
        &mut self,
        ciphertext: Vec<u8>,
        mounts_limit: u32,
        now: Millis,
    ) -> Result<(), Failure> {
        self.current =
            self.current.checked_add(1).ok_or_else(|| Failure::invalid("no version is left"))?;
        self.updated = now.0;
        let version =
            Version { created: now.0, deleted: None, ciphertext: Some(Ciphertext(ciphertext)) };
        self.versions.insert(self.current, version);
        let limit = Some(self.max_versions.max(mounts_limit)).filter(|limit| *limit > 0);
        if let Some(last) = self.current.checked_sub(limit.unwrap_or(DEFAULT_VERSIONS)) {
            self.oldest = self.oldest.max(last + 1);
            self.versions = self.versions.split_off(&self.oldest);
        }
        if self.to_bytes().len() > MAX_HISTORY {
            let reason = format!(
                "a secret's versions have at most {MAX_HISTORY} bytes: destroy some, or lower max_versions"
            );
            return Err(Failure::new(FailureKind::TooLarge, reason));
        }
        Ok(())
    }

    /// Returns the ciphertext of a version that is neither deleted nor destroyed.
    pub(super) fn readable(&self, number: u32) -> Option<&[u8]> {
        let version = self.versions.get(&number).filter(|version| version.deleted.is_none())?;
        Some(&version.ciphertext.as_ref()?.0)
    }

    /// Returns what a read or a write says about a version.
    pub(super) fn describe_version(&self, number: u32) -> Option<Value> {
        let mut described = self.versions.get(&number)?.describe();
        described["version"] = number.into();
        described["custom_metadata"] = json!(self.custom_metadata);
        Some(described)
    }

    pub(super) fn describe(&self) -> Value {
        let versions: Map<String, Value> = self
            .versions
            .iter()
            .map(|(number, version)| (number.to_string(), version.describe()))
            .collect();
        json!({
            "created_time": timestamp(Millis(self.created)), "updated_time": timestamp(Millis(self.updated)),
            "current_version": self.current, "oldest_version": self.oldest,
            "max_versions": self.max_versions, "cas_required": self.cas_required,
            "delete_version_after": "0s", "custom_metadata": self.custom_metadata, "versions": versions,
        })
    }
}

impl Version {
    fn describe(&self) -> Value {
        json!({
            "created_time": timestamp(Millis(self.created)),
            "deletion_time": self.deleted.map(|at| timestamp(Millis(at))).unwrap_or_default(),
            "destroyed": self.ciphertext.is_none(),
        })
    }
}

impl From<Ciphertext> for String {
    fn from(ciphertext: Ciphertext) -> Self {
        BASE64_STANDARD.encode(ciphertext.0)
    }
}

impl TryFrom<String> for Ciphertext {
    type Error = base64::DecodeError;

    fn try_from(text: String) -> Result<Self, Self::Error> {
        BASE64_STANDARD.decode(text).map(Self)
    }
}

const FORMAT: u32 = 1;
/// The versions that Vault keeps unless a limit is set.
const DEFAULT_VERSIONS: u32 = 10;
/// Bytes of a record after a write. The rest is room for deletion times and metadata.
const MAX_HISTORY: usize = MAX_RECORD / 2;

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn stored_format_is_pinned() {
        let stored = r#"{"format":1,"created":5,"updated":7,"current":3,"oldest":2,"max_versions":0,"cas_required":false,"custom_metadata":null,"versions":{"2":{"created":6,"deleted":null,"ciphertext":"Bg=="},"3":{"created":7,"deleted":null,"ciphertext":"Bw=="}}}"#;
        let mut history = History::new(Millis(5));
        (5..8).for_each(|at| history.add(vec![at], 2, Millis(at.into())).unwrap());
        assert_eq!(String::from_utf8(history.to_bytes()).unwrap(), stored);
        assert_eq!(History::parse(stored.as_bytes()).unwrap().readable(2), Some(&[6][..]));
    }
}
