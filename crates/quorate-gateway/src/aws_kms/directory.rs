//! The door's settings about names, and the way from an id or an alias to a key's name.

use super::{
    error::KmsError,
    key_id::{self, ArnPrefix, UUID_LENGTH, Uuid},
    tags,
};
use crate::{
    aws,
    base::{Backend, Failure, FailureKind, StartError},
};
use quorate_host::sync::lock;
use quorate_sdk::{Key, KeyName, KeySummary, KeyVersion};
use std::{
    collections::{HashMap, HashSet},
    sync::Mutex,
    time::Instant,
};

/// The settings that make ids and ARNs.
#[derive(Debug, clap::Args, serde::Deserialize)]
pub(super) struct Naming {
    /// Create and manage keys and aliases under this prefix of the client's mandate
    #[arg(long, value_name = "PREFIX")]
    key_prefix: Option<String>,
    /// The account in ARNs, 12 digits [default: the caller's, or 000000000000]
    #[arg(long, value_name = "ID")]
    account: Option<String>,
    /// The region in ARNs [default: the caller's]
    #[arg(long, value_name = "REGION")]
    region: Option<String>,
    /// Report UUIDs in place of names for the encryption keys that operators made
    #[arg(long)]
    #[serde(default)]
    uuid_key_ids: bool,
}

pub(super) struct Directory {
    naming: Naming,
    backend: Backend,
    /// The names of the ids that are hashes. An entry proves itself, so listings need no trust.
    names: Mutex<HashMap<Uuid, String>>,
    /// The start of the last complete search for such names.
    searched: tokio::sync::Mutex<Option<Instant>>,
    /// The aliases that are operators' names, and need no look-up of a marker.
    unmarked: Mutex<HashSet<String>>,
}

impl Directory {
    pub(super) fn new(naming: Naming, backend: Backend) -> Result<Self, StartError> {
        let is_account = |id: &String| id.len() == 12 && id.bytes().all(|b| b.is_ascii_digit());
        let is_region = |region: &String| {
            let is_allowed = |b: u8| b.is_ascii_lowercase() || b.is_ascii_digit() || b == b'-';
            (1..=32).contains(&region.len()) && region.bytes().all(is_allowed)
        };
        let is_prefix = |prefix: &String| {
            prefix.len() <= MAX_PREFIX
                && prefix.ends_with(['/', '-', '.', '_'])
                && KeyName::new(prefix.as_str()).is_ok()
        };
        if !naming.account.iter().all(is_account) {
            return Err(StartError::config("--account must have 12 digits"));
        }
        if !naming.region.iter().all(is_region) {
            return Err(StartError::config("--region must look like eu-west-1"));
        }
        if !naming.key_prefix.iter().all(is_prefix) {
            return Err(StartError::config(format!(
                "--key-prefix must be a mandate's prefix of at most {MAX_PREFIX} characters, \
                 such as shop/"
            )));
        }
        let (names, searched, unmarked) = Default::default();
        Ok(Self { naming, backend, names, searched, unmarked })
    }

    pub(super) fn key_prefix(&self) -> Option<&str> {
        self.naming.key_prefix.as_deref()
    }

    /// Returns the beginning of the names that CreateKey gives.
    pub(super) fn key_stem(&self) -> Option<String> {
        Some(format!("{}{KEYS}", self.key_prefix()?))
    }

    /// Returns the beginning of the names of the keys that stand for aliases.
    pub(super) fn marker_stem(&self) -> Option<String> {
        Some(format!("{}alias/", self.key_prefix()?))
    }

    /// Returns the name of an alias's marker. It is a hash, since an alias can be too long for a name.
    pub(super) fn marker(&self, alias: &str) -> Option<String> {
        Some(format!("{}{:032x}", self.marker_stem()?, key_id::hash("alias", alias.as_bytes())))
    }

    pub(super) fn is_marker(&self, name: &str) -> bool {
        self.marker_stem().is_some_and(|stem| name.starts_with(&stem))
    }

    /// Returns a caller's prefix with the configured account and region.
    pub(super) fn own(&self, mut prefix: ArnPrefix) -> ArnPrefix {
        prefix.account = self.naming.account.clone().unwrap_or(prefix.account);
        prefix.region = self.naming.region.clone().unwrap_or(prefix.region);
        prefix
    }

    /// Returns the id that answers state for a key, or for a version that has an id of its own.
    pub(super) fn id(&self, name: &str, version: Option<KeyVersion>) -> String {
        let id = Uuid::from_name(name);
        if let Some(version) = version {
            return id.with_version(version).to_string();
        }
        let is_drawn = name.ends_with(&id.to_string());
        // Stored messages of the Encryption SDK contain `key/NAME`, which callers compare.
        let has_uuid = is_drawn || (self.naming.uuid_key_ids && Uuid::parse(name).is_none());
        if has_uuid { id.to_string() } else { name.to_owned() }
    }

    /// Returns the newest version of the key that has an id.
    pub(super) async fn by_id(&self, id: Uuid) -> Result<Key, Failure> {
        let (first, asked) = (id.with_version(KeyVersion::FIRST), Instant::now());
        let drawn = self.key_stem().filter(|stem| first.is_of(stem));
        let known = || lock(&self.names).get(&first).cloned();
        if let Some(name) = drawn.map(|stem| format!("{stem}{first}")).or_else(known) {
            return self.backend.key(&name).await;
        }
        // Operators can give a key a UUID as its name, such as the one that it had at AWS.
        let missing = match self.backend.key(&id.to_string()).await {
            Err(failure) if failure.kind == FailureKind::NotFound => failure,
            found => return found,
        };
        // One search at a time, which serves all callers that have waited for it to begin.
        let mut searched = self.searched.lock().await;
        if known().is_none() && searched.is_none_or(|start| start < asked) {
            let start = Instant::now();
            self.operators_keys().await?.iter().for_each(|key| self.remember(&key.name));
            *searched = Some(start);
        }
        drop(searched);
        let name = known().ok_or(missing)?;
        self.backend.key(&name).await
    }

    /// Spares a key's id the search.
    pub(super) fn remember(&self, name: &str) {
        let id = Uuid::from_name(name);
        let mut names = lock(&self.names);
        if names.len() < MAX_LISTED {
            names.entry(id).or_insert_with(|| name.to_owned());
        }
    }

    /// Returns the newest version of the key that `alias/NAME` stands for.
    pub(super) async fn by_alias(&self, alias: &str, is_fresh: bool) -> Result<Key, Failure> {
        let is_unmarked = lock(&self.unmarked).contains(alias);
        if !is_unmarked && let Some(target) = self.target(alias, is_fresh).await? {
            return self.backend.key(&target).await;
        }
        let found = aws::find_key(&self.backend, alias).await;
        let mut unmarked = lock(&self.unmarked);
        // CreateAlias refuses a name that operators use, so no marker can appear while it lasts.
        if found.is_ok() && unmarked.len() < MAX_LISTED {
            unmarked.insert(alias.to_owned());
        } else if found.as_ref().is_err_and(|failure| failure.kind == FailureKind::NotFound) {
            unmarked.remove(alias);
        }
        found
    }

    /// Returns the name of the key at which an alias's marker points.
    pub(super) async fn target(
        &self,
        alias: &str,
        is_fresh: bool,
    ) -> Result<Option<String>, Failure> {
        let Some(marker) = self.marker(alias) else { return Ok(None) };
        match self.backend.key(&marker).await {
            Ok(_) => {}
            Err(failure) if failure.kind == FailureKind::NotFound => return Ok(None),
            // In an outage an operators' key with a pin still encrypts. The marker has no pin.
            Err(_) if self.backend.client().pinned_key(alias).is_ok_and(|pin| pin.is_some()) => {
                return Ok(None);
            }
            Err(failure) => return Err(failure),
        }
        // Another gateway may have just created the alias, so only a cached target counts.
        if !is_fresh
            && let Ok(state) = self.backend.state(&marker).await
            && let Some(target) = tags::get(&state, tags::TARGET)
        {
            return Ok(Some(target.to_owned()));
        }
        let state = self.backend.fresh_state(&marker).await?;
        Ok(tags::get(&state, tags::TARGET).map(str::to_owned))
    }

    /// Lists the granted keys, without reading those that callers have created.
    pub(super) async fn operators_keys(&self) -> Result<Vec<KeySummary>, Failure> {
        let (mut keys, mut from) = (Vec::new(), String::new());
        for stem in [self.marker_stem(), self.key_stem()].into_iter().flatten() {
            keys.extend(self.list(&from, &stem, usize::MAX, &|_| true).await?);
            from = format!("{stem}{END}");
        }
        keys.extend(self.list(&from, END, usize::MAX, &|_| true).await?);
        Ok(keys)
    }

    /// Lists up to `count` wanted keys with names in `from..to`. The list is a coordinator's word.
    pub(super) async fn list(
        &self,
        from: &str,
        to: &str,
        count: usize,
        is_wanted: &(dyn Fn(&KeySummary) -> bool + Sync),
    ) -> Result<Vec<KeySummary>, Failure> {
        self.backend.keys_between(from, to, count, is_wanted).await
    }
}

/// Returns the error of AWS for a `KeyId` that stands for no key.
pub(super) fn unknown(id: &str) -> KmsError {
    KmsError::new(FailureKind::NotFound, format!("Invalid keyId {}", id.escape_default()))
}

/// Sorts after every character of a name.
pub(super) const END: &str = "~";
const KEYS: &str = "key/";
const MAX_PREFIX: usize = KeyName::MAX - KEYS.len() - UUID_LENGTH;
/// The most keys that one call reads, and whose ids are remembered.
const MAX_LISTED: usize = 200_000;
