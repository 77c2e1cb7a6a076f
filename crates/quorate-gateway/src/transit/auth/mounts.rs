//! The file of logins: the paths at which Kubernetes, JSON web tokens and certificates count, and
//! whom each of their roles admits.

use super::{
    review::Reviewer,
    terms::{DURATION, Terms, read_duration},
    token::{Method, Origin},
};
use crate::{
    base::{SecretFile, StartError, check_caller_name},
    transit::route::check_mount,
};
use futures_util::future::join_all;
use quorate_issuer::{Condition, KeyCache, Verifier, Web, require_owner};
use quorate_sdk::{Millis, file};
use serde::Deserialize;
use serde_json::{Value, json};
use std::{
    collections::BTreeMap,
    path::{Path, PathBuf},
};

/// The logins by their path below `auth/`.
#[derive(Default)]
pub(super) struct Mounts(BTreeMap<String, Mount>);

/// A login with its roles.
pub(super) struct Mount {
    pub(super) method: Method,
    pub(super) proof: Proof,
    pub(super) roles: Vec<Role>,
}

/// The party that vouches for a caller.
pub(super) enum Proof {
    /// The signer of its JSON web token.
    Signature(Verifier),
    /// A Kubernetes API server.
    Review(Reviewer),
    /// The door's TLS.
    Certificate,
}

/// The conditions of a login, and the terms of its tokens.
pub(super) struct Role {
    pub(super) name: String,
    pub(super) terms: Terms,
    pub(super) audience: Option<String>,
    /// The service accounts or names of certificates.
    subjects: Option<Condition>,
    pub(super) claims: Vec<Condition>,
    /// The claim that names the holder of a JSON web token.
    pub(super) name_claim: String,
}

impl Mounts {
    /// Follows the file, which has no secret. Paths in it are relative to its folder.
    pub(super) fn open(path: &Path, is_mutual: bool) -> Result<SecretFile<Self>, StartError> {
        let cache = KeyCache::default();
        SecretFile::follow(path, move |path| {
            let text = file::read_text(path, MAX_FILE).map_err(StartError::config)?;
            let dir = path.parent().unwrap_or(Path::new(""));
            Self::parse(&text, dir, &cache, is_mutual).map_err(|error| {
                StartError::config(format!("{}: {}", path.display(), error.trim()))
            })
        })
    }

    fn parse(text: &str, dir: &Path, cache: &KeyCache, is_mutual: bool) -> Result<Self, String> {
        let file: File = toml::from_str(text).map_err(|error| error.to_string())?;
        let mut mounts = BTreeMap::new();
        for entry in file.login {
            let path =
                check_mount(entry.path.as_deref().unwrap_or(entry.method.as_str()))?.to_owned();
            let mount =
                entry.check(dir, cache, is_mutual).map_err(|e| format!("login {path}: {e}"))?;
            if path.len() > MAX_PATH
                || path.split('/').next() == Some("token")
                || mounts.insert(path.clone(), mount).is_some()
            {
                return Err(format!("the path {path} is taken, or over {MAX_PATH} characters"));
            }
        }
        Ok(Self(mounts))
    }

    pub(super) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    pub(super) fn get(&self, path: &str) -> Option<&Mount> {
        self.0.get(path)
    }

    /// Returns whether the role of an earlier login exists, and lists its subject.
    pub(super) fn still_admits(&self, origin: &Origin) -> bool {
        let mount = self.get(&origin.path).filter(|mount| mount.method == origin.method);
        let mut roles = mount.into_iter().flat_map(|mount| &mount.roles);
        roles.any(|role| role.name == origin.name && role.lists(&origin.subject))
    }

    /// Fetches the providers' keys if they are old, so that a withdrawn key stops counting.
    pub(super) async fn refresh_keys(&self, now: Millis) {
        let mut refreshes = Vec::new();
        for mount in self.0.values() {
            if let Proof::Signature(verifier) = &mount.proof {
                refreshes.push(verifier.refresh(now));
            }
        }
        join_all(refreshes).await;
    }
}

impl Role {
    /// Returns whether the role lists a service account or a certificate's name, if it has a list.
    pub(super) fn lists(&self, subject: &str) -> bool {
        let holds = |list: &Condition| list.holds(&json!({ list.claim.as_str(): subject }));
        self.subjects.as_ref().is_none_or(holds)
    }
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct File {
    #[serde(default)]
    login: Vec<MountEntry>,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct MountEntry {
    method: Method,
    path: Option<String>,
    api_server: Option<String>,
    issuer: Option<String>,
    keys_url: Option<String>,
    keys_file: Option<PathBuf>,
    ca_file: Option<PathBuf>,
    bearer_token_file: Option<PathBuf>,
    #[serde(default)]
    role: Vec<RoleEntry>,
}

impl MountEntry {
    fn check(self, dir: &Path, cache: &KeyCache, is_mutual: bool) -> Result<Mount, String> {
        let Self { method, api_server, issuer, keys_url, keys_file, .. } = self;
        let has_keys = keys_url.is_some() || keys_file.is_some();
        let has_files = self.ca_file.is_some() || self.bearer_token_file.is_some();
        let web = Web::new(dir, self.ca_file, self.bearer_token_file);
        let proof = match (method, api_server, issuer.clone()) {
            (Method::Kubernetes, Some(url), None) if !has_keys => {
                Proof::Review(Reviewer::new(&url, web)?)
            }
            (Method::Kubernetes | Method::Jwt, None, Some(issuer)) => {
                let keys_file = keys_file.map(|path| dir.join(path));
                Proof::Signature(Verifier::new(issuer, keys_file, keys_url, web)?.with_cache(cache))
            }
            (Method::Cert, None, None) if is_mutual && !has_keys && !has_files => {
                Proof::Certificate
            }
            _ => return Err(usage(method).into()),
        };
        let mut roles: Vec<Role> = Vec::new();
        for entry in self.role {
            let name = entry.name.clone();
            if roles.iter().any(|role| role.name == name) {
                return Err(format!("role {name} stands twice"));
            }
            let role = entry.check(method, issuer.as_deref());
            roles.push(role.map_err(|error| format!("role {name}: {error}"))?);
        }
        Ok(Mount { method, proof, roles })
    }
}

fn usage(method: Method) -> &'static str {
    match method {
        Method::Kubernetes => "give either api_server, or issuer with the source of its keys",
        Method::Jwt => "give issuer, and no api_server",
        Method::Cert => "give only roles, and --tls-client-ca or --tls-client-cert to the door",
        Method::Token | Method::AppRole => "this method has --token-file or --approle-file",
    }
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct RoleEntry {
    name: String,
    audience: Option<String>,
    service_accounts: Option<Vec<String>>,
    names: Option<Vec<String>>,
    #[serde(default)]
    claims: BTreeMap<String, toml::Value>,
    name_claim: Option<String>,
    #[serde(default)]
    ttl: Value,
    #[serde(default)]
    max_ttl: Value,
    #[serde(default)]
    period: Value,
}

impl RoleEntry {
    fn check(self, method: Method, issuer: Option<&str>) -> Result<Role, String> {
        let has_claims = !self.claims.is_empty() || self.name_claim.is_some();
        let subjects = match (method, self.service_accounts, self.names) {
            // Without the slash, `shop*` would admit the namespace `shop-evil`.
            (Method::Kubernetes, Some(accounts), None)
                if !has_claims && accounts.iter().all(|account| account.contains('/')) =>
            {
                Some(Condition::new("service_accounts".into(), accounts.into())?)
            }
            (Method::Kubernetes, ..) => {
                return Err(
                    "give service_accounts as NAMESPACE/NAME, and no names or claims".into()
                );
            }
            (Method::Cert, None, Some(names)) if !has_claims && self.audience.is_none() => {
                Some(Condition::new("names".into(), names.into())?)
            }
            (Method::Cert, ..) => return Err("give names, and no other condition".into()),
            (_, None, None) => None,
            _ => return Err("give claims, and no service_accounts or names".into()),
        };
        // Otherwise every service that a caller shows a token to could log in with it.
        if issuer.is_some() && self.audience.is_none() {
            return Err("give the audience for which callers request their tokens".into());
        }
        let claims = self.claims.into_iter().map(|(claim, value)| Condition::new(claim, value));
        let claims: Vec<_> = claims.collect::<Result<_, _>>()?;
        if method == Method::Jwt {
            require_owner(issuer.unwrap_or_default(), &claims)?;
        }
        let seconds = |value: &Value| read_duration(value).ok_or(DURATION);
        let (ttl, max_ttl) = (seconds(&self.ttl)?, seconds(&self.max_ttl)?);
        Ok(Role {
            name: check_caller_name(&self.name)?,
            terms: Terms::from_role(ttl, max_ttl, seconds(&self.period)?)?,
            audience: self.audience,
            subjects,
            claims,
            name_claim: self.name_claim.unwrap_or_else(|| "sub".into()),
        })
    }
}

/// Bytes of the file.
const MAX_FILE: u64 = 1024 * 1024;
/// Characters of a login's path, which its tokens carry.
pub(super) const MAX_PATH: usize = 128;

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn roles_that_admit_too_many_are_refused() {
        let review = "method = 'kubernetes'\napi_server = 'http://127.0.0.1:1'";
        let jwt = "method = 'jwt'\nissuer = 'http://127.0.0.1:1'";
        for (login, role, expected) in [
            (review, "", "NAMESPACE/NAME"),
            (review, "service_accounts = ['shop*']", "NAMESPACE/NAME"),
            (review, "service_accounts = ['a/b']\nclaims = { a = 'b' }", "no names or claims"),
            (review, "service_accounts = ['a/b']\nttl = 'soon'", "a duration is"),
            (review, "bound_cidrs = []", "unknown field"),
            (jwt, "claims = { sub = 'a' }", "audience"),
            (jwt, "audience = 'a'", "needs a condition"),
            ("method = 'kubernetes'\napi_server = 'http://192.0.2.1'", "", "use https"),
            ("method = 'cert'", "names = ['a']", "--tls-client-ca"),
        ] {
            let text = format!("[[login]]\n{login}\n[[login.role]]\nname = 'web'\n{role}");
            let error =
                Mounts::parse(&text, Path::new(""), &KeyCache::default(), false).err().unwrap();
            assert!(error.contains(expected), "{error}");
        }
    }
}
