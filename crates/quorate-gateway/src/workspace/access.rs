//! The file that says whose tokens count, and for what.

use super::{
    migration::{AUDIENCE, OldService},
    route::ServiceUrl,
};
use crate::base::{Door, ProviderSettings, Providers, SecretFile, StartError};
use quorate_issuer::{Condition, KeyCache};
use quorate_sdk::file;
use serde::Deserialize;
use std::{
    collections::BTreeMap,
    path::{Path, PathBuf},
};

/// The checked content of the file. The default admits nobody.
#[derive(Default)]
pub(super) struct AccessFile {
    /// The signers of authorization tokens.
    pub(super) google: Providers,
    /// The signers of users' authentication tokens.
    pub(super) identity_providers: Providers,
    /// What each of these may vouch for, by its issuer.
    pub(super) scopes: BTreeMap<String, Scope>,
    /// The conditions on an authentication token, by `perimeter_id`.
    pub(super) perimeters: BTreeMap<String, Vec<Condition>>,
    /// The key services that may unwrap every key, to take the documents over.
    pub(super) new_services: Providers,
    pub(super) old_services: Vec<OldService>,
    /// False in the default, which stands for a file that has stayed invalid.
    pub(super) is_valid: bool,
}

/// The users of one identity provider. Without it, a partner's provider could name any employee.
pub(super) struct Scope {
    /// In lower case, like the administrators.
    domains: Vec<String>,
    pub(super) administrators: Vec<String>,
    pub(super) has_guests: bool,
    pub(super) conditions: Vec<Condition>,
}

impl AccessFile {
    /// Follows the file, which has no secret. Paths in it are relative to its folder.
    pub(super) fn open(
        door: &Door,
        path: &Path,
        has_migration_key: bool,
    ) -> Result<SecretFile<Self>, StartError> {
        let (door, cache) = (door.clone(), KeyCache::default());
        SecretFile::follow(path, move |path| {
            let text = file::read_text(path, MAX_FILE).map_err(StartError::config)?;
            let dir = path.parent().unwrap_or(Path::new(""));
            let file = toml::from_str::<File>(&text).map_err(|error| error.to_string());
            file.and_then(|file| file.check(&door, dir, &cache, has_migration_key)).map_err(
                |error| StartError::config(format!("{}: {}", path.display(), error.trim())),
            )
        })
    }
}

impl Scope {
    /// Returns whether an address in lower case has one of the domains.
    pub(super) fn has_domain_of(&self, email: &str) -> bool {
        let domain = email.rsplit_once('@').map(|(_, domain)| domain);
        self.domains.iter().any(|known| Some(known.as_str()) == domain)
    }
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct File {
    identity_provider: Vec<ProviderEntry>,
    google: Option<Vec<ProviderSettings>>,
    #[serde(default)]
    perimeters: BTreeMap<String, toml::Table>,
    #[serde(default)]
    migrate_from: Vec<ServiceEntry>,
    #[serde(default)]
    migrate_to: Vec<ServiceEntry>,
}

impl File {
    fn check(
        self,
        door: &Door,
        dir: &Path,
        cache: &KeyCache,
        has_migration_key: bool,
    ) -> Result<AccessFile, String> {
        if !self.migrate_from.is_empty() && !has_migration_key {
            return Err("migrate_from needs --migration-key".into());
        }
        let google = self.google.unwrap_or_else(|| GOOGLE.map(google_provider).into());
        let (mut users, mut scopes) = (Vec::new(), BTreeMap::new());
        for entry in self.identity_provider {
            let issuer = entry.issuer.clone();
            let checked = check_independence(&issuer, &google).and_then(|()| entry.check());
            let (settings, scope) =
                checked.map_err(|error| format!("provider {issuer}: {error}"))?;
            users.push(settings);
            scopes.insert(issuer, scope);
        }
        let mut perimeters = BTreeMap::new();
        for (id, claims) in self.perimeters {
            // Each provider chooses its own groups, so a partner's could name any of ours.
            if scopes.len() > 1 && !claims.is_empty() && !claims.contains_key("iss") {
                return Err(format!(
                    "perimeter {id}: with several providers, state whose claims count in `iss`"
                ));
            }
            let checked = conditions(claims).map_err(|error| format!("perimeter {id}: {error}"))?;
            perimeters.insert(id, checked);
        }
        let old = |entry: ServiceEntry| {
            OldService::new(&entry.url, entry.ca_file.map(|path| dir.join(path)).as_deref())
        };
        let old_services = self.migrate_from.into_iter().map(old).collect::<Result<_, _>>()?;
        let new_services = self.migrate_to.into_iter().map(ServiceEntry::into_provider);
        let new_services = new_services.collect::<Result<_, _>>()?;
        let open =
            |list: Vec<_>| Providers::open(door, dir, list, cache).map_err(|e| e.to_string());
        Ok(AccessFile {
            identity_providers: open(users)?,
            new_services: open(new_services)?,
            google: open(google)?,
            scopes,
            perimeters,
            old_services,
            is_valid: true,
        })
    }
}

/// Keeps Google's token from passing as both tokens, and warns if Google can sign both anyway.
fn check_independence(issuer: &str, google: &[ProviderSettings]) -> Result<(), String> {
    if google.iter().any(|signer| signer.issuer == issuer) || issuer.ends_with(GOOGLE_SIGNER) {
        return Err("a signer of authorization tokens cannot be an identity provider".into());
    }
    let host = issuer.trim_start_matches("https://").split('/').next().unwrap_or_default();
    if [".google.com", ".googleapis.com"].iter().any(|domain| host.ends_with(domain)) {
        tracing::warn!(
            provider = issuer,
            "Google is an identity provider too, so it can sign both tokens and open every document"
        );
    }
    Ok(())
}

fn google_provider(name: &str) -> ProviderSettings {
    let issuer = format!("{name}{GOOGLE_SIGNER}");
    ProviderSettings {
        keys_url: Some(format!("https://www.googleapis.com/service_accounts/v1/jwk/{issuer}")),
        audiences: vec!["cse-authorization".into()],
        issuer,
        ..ProviderSettings::default()
    }
}

fn conditions(claims: toml::Table) -> Result<Vec<Condition>, String> {
    claims.into_iter().map(|(claim, value)| Condition::new(claim, value)).collect()
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct ProviderEntry {
    issuer: String,
    audiences: Vec<String>,
    keys_file: Option<PathBuf>,
    keys_url: Option<String>,
    ca_file: Option<PathBuf>,
    #[serde(default)]
    domains: Vec<String>,
    #[serde(default)]
    administrators: Vec<String>,
    #[serde(default)]
    guests: bool,
    #[serde(default)]
    claims: toml::Table,
}

impl ProviderEntry {
    fn check(self) -> Result<(ProviderSettings, Scope), String> {
        let lower = |list: Vec<String>| list.iter().map(|text| text.to_ascii_lowercase()).collect();
        let scope = Scope {
            domains: lower(self.domains),
            administrators: lower(self.administrators),
            has_guests: self.guests,
            conditions: conditions(self.claims)?,
        };
        let is_odd = |domain: &String| domain.is_empty() || domain.contains(['@', '*', ' ']);
        if (scope.domains.is_empty() && !scope.has_guests) || scope.domains.iter().any(is_odd) {
            return Err("give the domains of its users' addresses, such as example.com".into());
        }
        if let Some(stranger) = scope.administrators.iter().find(|at| !scope.has_domain_of(at)) {
            return Err(format!("the administrator {stranger} has none of its domains"));
        }
        let Self { issuer, audiences, keys_file, keys_url, ca_file, .. } = self;
        Ok((ProviderSettings { issuer, audiences, keys_file, keys_url, ca_file }, scope))
    }
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct ServiceEntry {
    url: String,
    ca_file: Option<PathBuf>,
}

impl ServiceEntry {
    fn into_provider(self) -> Result<ProviderSettings, String> {
        Ok(ProviderSettings {
            keys_url: Some(format!("{}/certs", ServiceUrl::parse(&self.url)?)),
            audiences: vec![AUDIENCE.into()],
            issuer: self.url,
            keys_file: None,
            ca_file: self.ca_file,
        })
    }
}

/// Google's signers for Drive and its editors, Meet, Calendar and migrations.
const GOOGLE: [&str; 4] = [
    "gsuitecse-tokenissuer-drive",
    "gsuitecse-tokenissuer-meet",
    "gsuitecse-tokenissuer-calendar",
    "apps-security-cse-kaclscommunication",
];
const GOOGLE_SIGNER: &str = "@system.gserviceaccount.com";
/// Bytes of the file.
const MAX_FILE: u64 = 1024 * 1024;
