//! The authentication of callers (docs/gateways/transit-logins.md).
//!
//! A caller presents a token from the file, or one that the gateway has issued: after a `login`,
//! or as a child of another (`create`). An issued `token` carries its own terms. Only
//! renewals and revocations are stored, in the `ledger`, so a token names its store, and works at
//! every gateway with that store and the same files.

mod approle;
mod binding;
mod calls;
mod create;
mod ledger;
mod login;
mod mounts;
mod review;
mod rights;
mod terms;
mod token;
mod views;

use super::now;
use crate::{
    base::{
        Access, Door, Failure, FailureKind, SecretFile, StartError, Tokens, bearer_token,
        name_caller, parse_lines,
    },
    timing::{FILE_CHECK, LEDGER_SWEEP},
};
use approle::AppRole;
use http::HeaderMap;
use ledger::Ledger;
use mounts::Mounts;
use quorate_records::Store;
use quorate_sdk::Millis;
use std::{path::PathBuf, sync::Arc};
use token::{Kind, Method, Origin, Secret, Token};
use tokio::sync::Semaphore;

// The settings of tokens and logins. (clap would show a doc comment here as the door's help.)
#[derive(Debug, Default, clap::Args, serde::Deserialize)]
#[serde(default)]
pub(super) struct Credentials {
    /// A file with the tokens of callers, one a line: TOKEN, or NAME TOKEN
    #[arg(long, value_name = "FILE")]
    token_file: Option<PathBuf>,
    /// A file with the roles that may log in by AppRole, one a line: NAME ROLE_ID SECRET_ID
    #[arg(long, value_name = "FILE")]
    approle_file: Option<PathBuf>,
    /// A TOML file with logins by Kubernetes, JSON web token or certificate, and their roles
    #[arg(long, value_name = "FILE")]
    logins_file: Option<PathBuf>,
    /// A file with a random key, which authenticates the tokens of those logins
    #[arg(long, value_name = "FILE")]
    token_key_file: Option<PathBuf>,
    /// Without --store: the directory of renewals and revocations [default: transit-tokens in
    /// --state or the home]
    #[arg(long, value_name = "DIR")]
    token_dir: Option<PathBuf>,
    /// Let clients connect without a certificate too, and use a token or another login
    #[arg(long)]
    tls_client_optional: bool,
}

/// The credentials that the gateway accepts. Changes to their files need no restart.
pub(super) struct Authenticator {
    door: Door,
    tokens: Option<SecretFile<Tokens>>,
    roles: Option<SecretFile<Vec<AppRole>>>,
    mounts: Option<SecretFile<Mounts>>,
    /// The first one authenticates new tokens of `mounts`, and all are accepted.
    keys: Option<SecretFile<Vec<Secret>>>,
    ledger: Ledger,
    /// The free places for calls to an API server.
    reviews: Semaphore,
}

/// The holder of a valid token.
pub(super) struct Caller {
    origin: Origin,
    /// The token as it is presented, or nothing after a lookup by accessor.
    text: Secret,
    /// The secret that authenticates this token and its children.
    secret: Secret,
    /// An issued token with its present end; `None` for a token from the file.
    issued: Option<(Token, Millis)>,
}

impl Credentials {
    pub(super) fn access(&self) -> Access {
        if self.tls_client_optional {
            Access::CredentialsOrCertificate
        } else {
            Access::Credentials
        }
    }
}

impl Authenticator {
    /// Reads the files, and starts the work in the background. `is_mutual` tells whether the door
    /// asks for client certificates.
    pub(super) async fn open(
        door: &Door,
        settings: &Credentials,
        is_mutual: bool,
        store: Option<Store>,
    ) -> Result<Arc<Self>, StartError> {
        if settings.logins_file.is_some() != settings.token_key_file.is_some() {
            return Err(StartError::config(
                "give both --logins-file and --token-key-file; `openssl rand -hex 32` makes a key",
            ));
        }
        let roles = settings.approle_file.as_deref();
        let mounts = settings.logins_file.as_deref();
        let keys = settings.token_key_file.as_deref();
        let has_logins = roles.is_some() || mounts.is_some();
        let this = Arc::new(Self {
            door: door.clone(),
            tokens: settings.token_file.as_deref().map(Tokens::open).transpose()?,
            roles: roles.map(|path| SecretFile::open(path, approle::parse)).transpose()?,
            mounts: mounts.map(|path| Mounts::open(path, is_mutual)).transpose()?,
            keys: keys.map(|path| SecretFile::open(path, parse_keys)).transpose()?,
            ledger: Ledger::open(door, store, settings.token_dir.as_deref(), has_logins).await?,
            reviews: Semaphore::new(MAX_REVIEWS),
        });
        if settings.token_file.is_none() && !has_logins {
            let message = "transit needs --token-file or --approle-file, or --logins-file";
            return Err(StartError::config(message));
        }
        // Empty files are a mistake only at the start. Later they revoke the last credential.
        if this.tokens.iter().all(|file| file.current().is_empty())
            && this.roles.iter().all(|file| file.current().is_empty())
            && this.mounts.iter().all(|file| file.current().is_empty())
        {
            return Err(StartError::config("the files of transit contain no token and no role"));
        }
        this.start_upkeep();
        Ok(this)
    }

    fn start_upkeep(self: &Arc<Self>) {
        let this = Arc::clone(self);
        self.door.watch_files("credentials", move || {
            this.tokens.as_ref().is_some_and(SecretFile::reload_fails)
                || this.roles.as_ref().is_some_and(SecretFile::reload_fails)
                || this.mounts.as_ref().is_some_and(SecretFile::reload_fails)
                || this.keys.as_ref().is_some_and(SecretFile::reload_fails)
        });
        let this = Arc::clone(self);
        self.door.spawn(async move {
            while let Some(mounts) = this.mounts.as_ref().map(SecretFile::current) {
                mounts.refresh_keys(now()).await;
                tokio::time::sleep(FILE_CHECK).await;
            }
        });
        let this = Arc::clone(self);
        self.door.spawn(async move {
            // The other replicas need them also if no token comes here.
            while this.ledger.adopt_former(now()).await.is_err() {
                tokio::time::sleep(FILE_CHECK).await;
            }
            loop {
                tokio::time::sleep(LEDGER_SWEEP).await;
                if let Err(error) = this.ledger.sweep(now()).await {
                    tracing::warn!(%error, "cannot remove the records of ended tokens");
                }
            }
        });
    }

    /// Returns the caller whose valid token the headers contain. A refusal is counted and logged.
    async fn admit(&self, headers: &HeaderMap, operation: &str) -> Result<Caller, Failure> {
        let presented = presented_token(headers).unwrap_or_default();
        let result = async {
            let caller = self.identify(presented, Kind::Token)?;
            // The name is authentic even if the token has ended.
            name_caller(caller.origin.to_string());
            self.check_life(caller).await
        };
        result.await.map_err(|mut failure| {
            let logged = Failure::new(failure.kind, format!("{operation}: {failure}"));
            self.door.refuse("auth", &logged);
            if failure.kind == FailureKind::Unauthenticated {
                // Clients match on these words. Vault Agent logs in again after "invalid token".
                failure.message = match token::is_issued(presented) {
                    true => format!("permission denied: invalid token: {failure}"),
                    false => "permission denied".into(),
                };
            }
            failure
        })
    }

    /// Counts and logs a request that a web page has caused.
    pub(super) fn refuse_browser(&self) -> Failure {
        let reason = "web pages may not use this door: send no header Origin or Sec-Fetch-Site";
        self.door.refuse("auth", &unauthenticated(reason));
        unauthenticated("permission denied")
    }

    /// Verifies a token or an accessor, but not that it is still alive.
    fn identify(&self, text: &str, kind: Kind) -> Result<Caller, Failure> {
        let tokens = self.tokens.as_ref().map(SecretFile::current).unwrap_or_default();
        if let Some(listed) = tokens.find(text).filter(|_| kind == Kind::Token) {
            let origin = Origin::new(Method::Token, &listed.name);
            let secret = listed.secret.clone();
            return Ok(Caller { origin, text: secret.clone(), secret, issued: None });
        }
        let roles = self.roles.as_ref().map(SecretFile::current).unwrap_or_default();
        let secrets = |origin: &Origin| match origin.method {
            Method::Token => tokens.named(&origin.name).map(|token| token.secret.clone()).collect(),
            Method::AppRole => approle::secrets(&roles, &origin.name),
            _ if self.mounts.as_ref().is_some_and(|file| file.current().still_admits(origin)) => {
                self.keys.as_ref().map(|file| file.current().to_vec()).unwrap_or_default()
            }
            _ => Vec::new(),
        };
        let found = match kind {
            Kind::Token => approle::read_first_format(&roles, text),
            Kind::Accessor => None,
        };
        let Some((token, secret)) = found.or_else(|| Token::read(text, kind, secrets)) else {
            return Err(unauthenticated(match text {
                "" => "the request has no token: set VAULT_TOKEN, or log in",
                _ if token::is_issued(text) => {
                    "its role, secret or parent is not in this gateway's files: log in again"
                }
                _ => "the token is not in --token-file, and the gateway has not issued it",
            }));
        };
        let text = Secret::new(if kind == Kind::Token { text.into() } else { String::new() });
        let (origin, end) = (token.origin.clone(), token.first_end());
        Ok(Caller { origin, text, secret, issued: Some((token, end)) })
    }

    /// Refuses a token that has ended, and otherwise brings its end up to date.
    async fn check_life(&self, mut caller: Caller) -> Result<Caller, Failure> {
        if let Some((token, end)) = &mut caller.issued {
            *end = self.ledger.end(token, now()).await?;
        }
        Ok(caller)
    }
}

impl Caller {
    /// Returns the claims that name this caller to the nodes.
    pub(super) fn claims(&self) -> Vec<(&'static str, &str)> {
        let Origin { method, name, path, subject } = &self.origin;
        match method {
            Method::Token => vec![("transit.token", name.as_str())],
            Method::AppRole => vec![("transit.role", name.as_str())],
            _ => vec![
                ("transit.role", name.as_str()),
                ("transit.login", path.as_str()),
                ("transit.subject", subject.as_str()),
            ],
        }
    }
}

fn presented_token(headers: &HeaderMap) -> Option<&str> {
    match headers.get("x-vault-token").filter(|token| !token.is_empty()) {
        Some(token) => token.to_str().ok(),
        None => bearer_token(headers),
    }
}

fn parse_keys(text: &str) -> Result<Vec<Secret>, String> {
    let keys = parse_lines(text, |words| match *words {
        [key] if key.len() >= MIN_KEY => Ok(Secret::new(key.into())),
        _ => Err("expected a key of at least 32 random characters"),
    })?;
    if keys.is_empty() { Err("the file contains no key".into()) } else { Ok(keys) }
}

fn unauthenticated(reason: impl std::fmt::Display) -> Failure {
    Failure::new(FailureKind::Unauthenticated, reason)
}

/// The fewest characters of a key. Whoever has a token can test guesses of it offline.
const MIN_KEY: usize = 32;
/// Calls to an API server at a time. Strangers can cause them, and must not flood it.
const MAX_REVIEWS: usize = 32;
