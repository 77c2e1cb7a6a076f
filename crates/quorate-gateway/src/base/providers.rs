//! The signers of the JSON web tokens that a door accepts.

use super::{Door, Failure, FailureKind, StartError};
use crate::timing::{FILE_CHECK, now};
use futures_util::future::join_all;
use quorate_issuer::{KeyCache, Refusal, Verifier, Web};
use serde::Deserialize;
use serde_json::Value;
use std::{
    path::{Path, PathBuf},
    sync::{Arc, Weak},
};

/// A provider as the settings state it. Without a file or a URL, discovery finds its keys.
#[derive(Clone, Debug, Default, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct ProviderSettings {
    /// The `iss` of its tokens, exactly.
    pub(crate) issuer: String,
    /// A token's `aud` must name one of these.
    pub(crate) audiences: Vec<String>,
    pub(crate) keys_file: Option<PathBuf>,
    pub(crate) keys_url: Option<String>,
    /// The authorities of its HTTPS server, in place of the system's.
    pub(crate) ca_file: Option<PathBuf>,
}

/// The providers of one kind of token. Cheap to clone.
#[derive(Clone, Default)]
pub(crate) struct Providers(Arc<[Provider]>);

struct Provider {
    verifier: Verifier,
    audiences: Vec<String>,
}

impl Providers {
    /// Checks the settings, whose paths are relative to `dir`. The keys are fetched in the
    /// background while the list is in use, so a provider that is down does not prevent the start.
    pub(crate) fn open(
        door: &Door,
        dir: &Path,
        settings: impl IntoIterator<Item = ProviderSettings>,
        cache: &KeyCache,
    ) -> Result<Self, StartError> {
        let mut list: Vec<Provider> = Vec::new();
        for entry in settings {
            let issuer = entry.issuer.clone();
            let refuse = |error: &str| StartError::config(format!("provider {issuer}: {error}"));
            if list.iter().any(|other| other.verifier.issuer() == issuer) {
                return Err(refuse("it stands twice; give all its audiences in one place"));
            }
            list.push(Provider::new(entry, dir, cache).map_err(|error| refuse(&error))?);
        }
        let providers = Self(list.into());
        door.spawn(refresh(Arc::downgrade(&providers.0)));
        Ok(providers)
    }

    /// Returns whether the token states one of these issuers. Only [`Self::verify`] proves it.
    pub(crate) fn is_named_by(&self, token: &str) -> bool {
        Verifier::stated_issuer(token).is_ok_and(|issuer| self.find(&issuer).is_some())
    }

    /// Returns the claims of a token that a provider has signed for us, and that is valid now.
    ///
    /// A bad token is `Unauthenticated`, and a provider whose keys are unknown is `Unavailable`.
    /// Of the token, a message quotes at most a refused `iss` or `aud`, which administrators cannot see.
    pub(crate) async fn verify(&self, token: &str) -> Result<Value, Failure> {
        let issuer = Verifier::stated_issuer(token).map_err(explain)?;
        let provider = self.find(&issuer).ok_or_else(|| self.unknown(&issuer))?;
        provider.verifier.verify_any(token, &provider.audiences, now()).await.map_err(|refusal| {
            match refusal {
                Refusal::Audience => quoting(explain(refusal), &Verifier::stated_audience(token)),
                _ => explain(refusal),
            }
        })
    }

    fn find(&self, issuer: &str) -> Option<&Provider> {
        self.0.iter().find(|provider| provider.verifier.issuer() == issuer)
    }

    fn unknown(&self, issuer: &str) -> Failure {
        let bare = issuer.trim_end_matches('/');
        let is_near = self.find(bare).or_else(|| self.find(&format!("{bare}/"))).is_some();
        quoting(explain(if is_near { Refusal::Slash } else { Refusal::Provider }), issuer)
    }
}

impl Provider {
    fn new(settings: ProviderSettings, dir: &Path, cache: &KeyCache) -> Result<Self, String> {
        let ProviderSettings { issuer, audiences, keys_file, keys_url, ca_file } = settings;
        if issuer.is_empty() || issuer.trim() != issuer {
            return Err("the issuer is empty, or begins or ends with white space".into());
        }
        // Otherwise every service that a user shows a token to could present it here.
        if audiences.is_empty() || audiences.iter().any(String::is_empty) {
            return Err("give the audience for which it issues tokens".into());
        }
        let keys_file = keys_file.map(|path| dir.join(path));
        let web = Web::new(dir, ca_file, None);
        let verifier = Verifier::new(issuer, keys_file, keys_url, web)?.with_cache(cache);
        Ok(Self { verifier, audiences })
    }
}

/// Fetches keys that are old, so that a withdrawn key stops counting.
async fn refresh(list: Weak<[Provider]>) {
    while let Some(list) = list.upgrade() {
        join_all(list.iter().map(|provider| provider.verifier.refresh(now()))).await;
        tokio::time::sleep(FILE_CHECK).await;
    }
}

/// Adds a claim's value in ASCII, so that a letter which only looks right stands out.
fn quoting(mut failure: Failure, value: &str) -> Failure {
    let is_plain = |c: char| c.is_ascii_graphic() && !matches!(c, '"' | '\\');
    let shown = value.trim_matches('"').chars().take(MAX_QUOTED);
    let shown: String = shown.map(|c| if is_plain(c) { c } else { '?' }).collect();
    failure.message += &format!(", got {shown}");
    failure
}

/// Rewords the refusals that speak of the issuer's rules.
fn explain(refusal: Refusal) -> Failure {
    let reason = match refusal {
        Refusal::NoKeys => {
            let reason =
                "the gateway cannot fetch the keys of the token's provider; its log says why";
            return Failure::new(FailureKind::Unavailable, reason);
        }
        Refusal::Provider => "the token's `iss` is no provider in the door's settings",
        Refusal::Slash => "the token's `iss` and the door's settings differ by a final slash",
        Refusal::Audience => "the token's `aud` is no audience in the door's settings",
        other => return Failure::new(FailureKind::Unauthenticated, other),
    };
    Failure::new(FailureKind::Unauthenticated, reason)
}

/// Characters of a claim in a message.
const MAX_QUOTED: usize = 200;
