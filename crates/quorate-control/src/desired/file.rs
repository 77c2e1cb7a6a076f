//! The tables and settings of a cluster's file.

use super::{Mistake, Source, Word};
use quorate_types::KeyName;
use serde::{Deserialize, Deserializer, de::Error as _};
use std::{collections::BTreeMap, ops::Deref, path::Path};
use toml::Spanned;

/// The JSON Schema of the file, for editors.
pub const SCHEMA: &str = include_str!("cluster.schema.json");

/// What stands in place of a claim's list of values if every value is accepted.
pub(super) const ANY_VALUE: &str = "any";

/// The risks that a file can accept, by the subjects of `doctor`'s findings.
pub const RISKS: [&str; 10] = [
    "archive",
    "backup",
    "cooling-off",
    "coordinators",
    "identity-age",
    "kek",
    "operators",
    "refresh",
    "rehearsal",
    "spare-nodes",
];

/// Returns all that `[accept]` can name. [`RISKS`] keeps its released length.
pub fn risks() -> impl Iterator<Item = &'static str> + Clone {
    RISKS.into_iter().chain(["backup-copy", "quick-rollback"])
}

#[derive(Debug, Default, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct File {
    pub(super) cluster: Option<Word>,
    pub(super) authoritative: Option<bool>,
    pub(super) defaults: Defaults,
    pub(super) rules: Rules,
    pub(super) clients: BTreeMap<Word, Word>,
    pub(super) revoked: BTreeMap<Word, Word>,
    pub(super) groups: BTreeMap<Word, Group>,
    pub(super) keys: BTreeMap<Word, Key>,
    pub(super) mandates: BTreeMap<Word, Mandate>,
    pub(super) backup: Option<Spanned<Backup>>,
    pub accept: BTreeMap<Word, Word>,
}

#[derive(Debug, Default, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub(super) struct Defaults {
    pub(super) purpose: Option<Word>,
    pub(super) threshold: Option<u16>,
    pub(super) nodes: Option<List>,
    pub(super) allow_absent: Option<u16>,
    pub(super) danger_concentrated: bool,
    pub(super) acknowledge_fragile: bool,
}

#[derive(Debug, Default, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub(super) struct Rules {
    pub(super) refresh_every: Option<Word>,
    pub(super) cooling_off: Option<Word>,
    pub(super) quick_rollback: Option<Word>,
    pub(super) hybrid: Option<bool>,
    pub(super) own_nodes: Option<Spanned<Vec<Word>>>,
    pub(super) own_threshold: Option<Spanned<u16>>,
    pub(super) readers: Option<Spanned<Vec<Word>>>,
}

#[derive(Debug, Default, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub(super) struct Group {
    pub(super) members: Vec<Word>,
    pub(super) issuers: BTreeMap<Word, Issuer>,
}

#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct Issuer {
    pub(super) key: Word,
    pub(super) longest: Word,
}

#[derive(Debug, Default, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub(super) struct Key {
    pub(super) purpose: Option<Word>,
    pub(super) suite: Option<Word>,
    pub(super) hybrid: Option<bool>,
    pub(super) threshold: Option<u16>,
    pub(super) nodes: Option<List>,
    pub(super) allow_absent: Option<u16>,
    pub(super) exportable: Option<bool>,
    pub(super) quick_deletion: Option<bool>,
    pub(super) disabled: Option<bool>,
    pub(super) requires: Option<Vec<String>>,
    pub(super) rotate_every: Option<Word>,
    pub(super) cooling_off: Option<Word>,
    pub(super) quick_rollback: Option<Word>,
    pub(super) clients: Vec<Word>,
    pub(super) groups: Vec<Word>,
    pub(super) grants: Vec<Spanned<Grant>>,
    pub(super) approvals: Vec<Spanned<Approval>>,
}

#[derive(Debug, Default, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub(super) struct Grant {
    pub(super) client: Option<Word>,
    pub(super) group: Option<Word>,
    pub(super) operations: Option<List>,
    pub(super) until: Option<Word>,
    pub(super) context: Vec<Word>,
    pub(super) claims: BTreeMap<Word, toml::Value>,
    pub(super) per_minute: Option<std::num::NonZeroU32>,
    pub(super) per_day: Option<std::num::NonZeroU32>,
}

#[derive(Debug, Default, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub(super) struct Approval {
    pub(super) client: Option<Word>,
    pub(super) group: Option<Word>,
    pub(super) approvers: Vec<Word>,
    pub(super) needed: Option<std::num::NonZeroU8>,
}

#[derive(Debug, Default, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub(super) struct Mandate {
    pub(super) client: Option<Word>,
    pub(super) group: Option<Word>,
    pub(super) quota: Option<u32>,
    pub(super) suites: Option<List>,
    pub(super) threshold: Option<u16>,
    pub(super) committees: Option<List<List>>,
    pub(super) allow_absent: Option<u16>,
    pub(super) grant_within: Option<Word>,
    pub(super) until: Option<Word>,
    pub(super) quick_deletion: bool,
    pub(super) hybrid: Option<bool>,
    pub(super) danger_concentrated: Option<bool>,
    pub(super) acknowledge_fragile: Option<bool>,
}

#[derive(Debug, Default, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub(super) struct Backup {
    pub(super) off: bool,
    pub(super) threshold: Option<u16>,
    pub(super) keys: Option<Vec<Word>>,
    pub(super) lasts: Option<Word>,
    pub(super) danger_concentrated: bool,
    pub(super) acknowledge_fragile: bool,
    pub(super) custodians: BTreeMap<Word, Word>,
}

/// A setting that chooses among nodes, suites or operations, and whose omission stands for all of
/// them. It is never empty: whoever removes the last entry does not mean all.
#[derive(Debug)]
pub(super) struct List<T = Word>(Vec<T>);

impl<'de, T: Deserialize<'de>> Deserialize<'de> for List<T> {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let entries = Vec::deserialize(deserializer)?;
        if entries.is_empty() {
            return Err(D::Error::custom(
                "this list must not be empty: name at least one entry, or omit the setting for all",
            ));
        }
        Ok(Self(entries))
    }
}

impl<T> Deref for List<T> {
    type Target = [T];

    fn deref(&self) -> &[T] {
        &self.0
    }
}

impl File {
    /// Iterates over the valid names of the file's keys.
    pub fn key_names(&self) -> impl Iterator<Item = KeyName> {
        self.keys.keys().filter_map(|word| word.get_ref().parse().ok())
    }

    /// Parses a cluster's file, and checks the risks that it accepts.
    pub fn parse(path: &Path, text: String) -> Result<Source, Mistake> {
        let source = Source::<Self>::parse(path, text)?;
        source.check_risks(&source.content.accept)?;
        Ok(source)
    }
}

impl<T> Source<T> {
    /// Checks the table `[accept]`.
    pub fn check_risks(&self, accepted: &BTreeMap<Word, Word>) -> Result<(), Mistake> {
        for (risk, reason) in accepted {
            self.choose(risk, "risk", risks().map(|risk| (risk, ())))?;
            if reason.get_ref().trim().is_empty() {
                return Err(self.mistake(reason.span(), "a risk is accepted with a reason"));
            }
        }
        Ok(())
    }
}
