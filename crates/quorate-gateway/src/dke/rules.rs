//! The file that states the served keys, and who may decrypt with each.

use super::user::{NameClaim, User};
use crate::base::{Failure, FailureKind, StartError};
use quorate_sdk::{KeyName, KeyVersion, file};
use serde::Deserialize;
use std::{collections::BTreeMap, path::Path};

/// The served keys, by their name in URLs. Empty only while the file stays invalid.
#[derive(Default)]
pub(super) struct Rules(BTreeMap<String, ServedKey>);

/// A key of the cluster, with its rules.
pub(super) struct ServedKey {
    pub(super) key: KeyName,
    pub(super) cache_days: u16,
    /// The ids under which another service has served versions of the key, in lower case.
    former_ids: BTreeMap<String, KeyVersion>,
    allow: Vec<Rule>,
}

/// Those of one tenant who may decrypt. Each tenant's administrators choose its roles, groups and
/// mail addresses, so a rule never spans tenants.
#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Rule {
    /// `None` only if the door has one issuer.
    issuer: Option<String>,
    #[serde(default)]
    users: Vec<String>,
    /// The claim that `users` lists. Without it, `upn` and `oid` count, which Entra verifies.
    user_claim: Option<NameClaim>,
    #[serde(default)]
    roles: Vec<String>,
    #[serde(default)]
    groups: Vec<String>,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct RulesFile {
    keys: BTreeMap<String, KeySection>,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct KeySection {
    key: Option<String>,
    cache_days: Option<u16>,
    #[serde(default)]
    former_ids: BTreeMap<String, u32>,
    allow: Vec<Rule>,
}

impl Rules {
    /// Reads the file of a door that accepts these issuers.
    pub(super) fn read(path: &Path, issuers: &[String]) -> Result<Self, StartError> {
        let text = file::read_text(path, MAX_FILE).map_err(StartError::config)?;
        Self::parse(&text, issuers)
            .map_err(|error| StartError::config(format!("{}: {}", path.display(), error.trim())))
    }

    fn parse(text: &str, issuers: &[String]) -> Result<Self, String> {
        let RulesFile { keys } = toml::from_str(text).map_err(|error| error.to_string())?;
        if keys.is_empty() {
            return Err("state a key to serve in a section [keys.NAME]".into());
        }
        let served = keys.into_iter().map(|(name, section)| {
            let key = ServedKey::new(&name, section, issuers);
            key.map_err(|error| format!("[keys.{name}]: {error}")).map(|key| (name, key))
        });
        served.collect::<Result<_, _>>().map(Self)
    }

    pub(super) fn key_names(&self) -> impl Iterator<Item = &KeyName> {
        self.0.values().map(|served| &served.key)
    }

    pub(super) fn find(&self, name: &str) -> Result<&ServedKey, Failure> {
        if self.0.is_empty() {
            let message = "--rules-file is missing or invalid, so no key is served";
            return Err(Failure::new(FailureKind::Unavailable, message));
        }
        self.0.get(name).ok_or_else(|| {
            let message = format!("no key is served as {name:.128}; names are case-sensitive");
            Failure::new(FailureKind::NotFound, message)
        })
    }
}

impl ServedKey {
    fn new(name: &str, section: KeySection, issuers: &[String]) -> Result<Self, String> {
        let KeySection { key, cache_days, former_ids: stated_ids, allow } = section;
        if !is_segment(name) {
            return Err(format!("a name in URLs has {SEGMENT}; set `key` for another key name"));
        }
        let key = key.as_deref().unwrap_or(name).parse::<KeyName>();
        let mut former_ids = BTreeMap::new();
        for (id, number) in stated_ids {
            let version = KeyVersion::new(number).filter(|_| is_segment(&id));
            let version = version
                .ok_or_else(|| format!("former id {id}: it has {SEGMENT}, and a version from 1"))?;
            if former_ids.insert(id.to_ascii_lowercase(), version).is_some() {
                return Err(format!("former id {id} stands twice"));
            }
        }
        allow.iter().try_for_each(|rule| rule.check(issuers))?;
        Ok(Self {
            key: key.map_err(|error| error.to_string())?,
            cache_days: cache_days.unwrap_or(CACHE_DAYS),
            former_ids,
            allow,
        })
    }

    pub(super) fn former_version(&self, id: &str) -> Option<KeyVersion> {
        self.former_ids.get(&id.to_ascii_lowercase()).copied()
    }

    /// Refuses a user whom no rule admits. Returns the user's claims, with the role and the group
    /// that the rules list.
    pub(super) fn admit(&self, user: &User) -> Result<Vec<(&'static str, String)>, Failure> {
        let is_of_tenant =
            |rule: &&Rule| rule.issuer.as_ref().is_none_or(|own| *own == user.issuer);
        let rules = || self.allow.iter().filter(is_of_tenant);
        let lists = |rule: &Rule, claim| rule.users.iter().any(|name| user.is_named(name, claim));
        let listing = || rules().filter(|rule| lists(rule, rule.user_claim));
        let is_listed = listing().next().is_some();
        let role = rules().flat_map(|rule| &rule.roles).find(|role| user.roles.contains(role));
        let group = rules().flat_map(|rule| &rule.groups).find(|group| user.groups.contains(group));
        if is_listed || role.is_some() || group.is_some() {
            let trusts_email = listing().any(|rule| rule.user_claim == Some(NameClaim::Email));
            let mut claims = user.claims(trusts_email);
            claims.extend(role.map(|role| ("dke.role", role.clone())));
            claims.extend(group.map(|group| ("dke.group", group.clone())));
            return Ok(claims);
        }
        let mut message = format!("no rule of key {} admits this user of this tenant", self.key);
        if rules().any(|rule| rule.user_claim.is_none() && lists(rule, Some(NameClaim::Email))) {
            message += "; only the token's `email` is listed, which Entra does not verify: list the \
                        user's `upn` or `oid`, or give the rule user_claim = \"email\"";
        }
        if user.lacks_groups && rules().any(|rule| !rule.groups.is_empty()) {
            message += "; the user has too many groups for a token: let Entra send only those \
                        assigned to the application, or use roles";
        }
        Err(Failure::new(FailureKind::Denied, message))
    }
}

impl Rule {
    fn check(&self, issuers: &[String]) -> Result<(), String> {
        match &self.issuer {
            Some(issuer) if !issuers.contains(issuer) => {
                return Err(format!("{issuer} is no --issuer of the door; mind the final slash"));
            }
            None if issuers.len() > 1 => {
                return Err("the door has several issuers, so each rule needs `issuer`".into());
            }
            _ => {}
        }
        // Such an entry would admit nobody, without a sign of the mistake.
        let is_mistyped = |entry: &&String| {
            entry.is_empty() || entry.trim() != entry.as_str() || entry.contains(['*', ','])
        };
        match self.users.iter().chain(&self.roles).chain(&self.groups).find(is_mistyped) {
            Some(entry) => {
                Err(format!("{entry:?} is empty, has * or a comma, or has spaces at an end"))
            }
            None => Ok(()),
        }
    }
}

/// Returns whether a text can be part of a path without escapes.
fn is_segment(text: &str) -> bool {
    text.starts_with(|first: char| first.is_ascii_alphanumeric())
        && text.len() <= 128
        && text.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"._-".contains(&byte))
}

const SEGMENT: &str = "1 to 128 letters, digits and . _ -, beginning with a letter or digit";
/// Days for which Office may keep a public key, and so goes on encrypting to it after a rotation.
const CACHE_DAYS: u16 = 1;
/// Bytes of the file: room for about 100,000 users.
const MAX_FILE: u64 = 4 * 1024 * 1024;
