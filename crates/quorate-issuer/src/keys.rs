//! A provider's public keys: where they come from, and how long they are kept.

use crate::jwk::{Key, parse};
use jsonwebtoken::{DecodingKey, Header};
use quorate_host::sync;
use quorate_rpc::web::WebTarget;
use quorate_types::{Millis, text};
use serde::Deserialize;
use std::{
    fs::File,
    io::Read,
    path::{Path, PathBuf},
    sync::{Arc, Mutex},
    time::Duration,
};
use zeroize::Zeroizing;

/// The keys of one provider.
#[derive(Debug)]
pub(crate) struct KeySet {
    issuer: String,
    source: Source,
    /// The last keys that were fetched, and when.
    known: Mutex<Option<(Vec<Key>, Millis)>>,
    /// The time of the last attempt. It is locked during a fetch, so only one runs.
    attempted: tokio::sync::Mutex<Option<Millis>>,
}

/// The place of a key set.
#[derive(Debug, PartialEq, Eq)]
pub(crate) enum Source {
    File(PathBuf),
    Url(String, Web),
    /// The `jwks_uri` of OpenID Connect Discovery 1.0.
    Discovery(Web),
}

/// The files for calls to a provider. Each call reads them again, since platforms replace them.
#[derive(Debug, PartialEq, Eq)]
pub struct Web {
    ca_file: Option<PathBuf>,
    bearer_token_file: Option<PathBuf>,
}

/// The key sets that a file of settings has named, so that an edit of it drops no fetched key.
#[derive(Debug, Default)]
pub struct KeyCache(Mutex<Vec<Arc<KeySet>>>);

impl KeyCache {
    /// Returns the earlier set of the same issuer and source, or else keeps and returns this one.
    pub(crate) fn share(&self, new: Arc<KeySet>) -> Arc<KeySet> {
        // A file has just been read, so its earlier keys need not serve.
        if matches!(new.source, Source::File(_)) {
            return new;
        }
        let mut sets = sync::lock(&self.0);
        if let Some(set) =
            sets.iter().find(|set| set.issuer == new.issuer && set.source == new.source)
        {
            return Arc::clone(set);
        }
        if sets.len() >= MAX_CACHED {
            sets.retain(|set| Arc::strong_count(set) > 1);
        }
        sets.push(Arc::clone(&new));
        new
    }
}

impl KeySet {
    /// Checks the source as far as that needs no network.
    pub(crate) fn new(issuer: &str, source: Source) -> Result<Self, String> {
        match &source {
            Source::File(path) if parse(read_text(path)?.as_bytes())?.is_empty() => {
                return Err(format!("{} has no public key for signatures", path.display()));
            }
            Source::File(_) => {}
            Source::Url(url, web) => web.check(url)?,
            Source::Discovery(web) => web.check(issuer)?,
        }
        let (known, attempted) = Default::default();
        Ok(Self { issuer: issuer.to_owned(), source, known, attempted })
    }

    /// Returns the keys that may have signed a token, or `None` if the provider's keys are not known.
    pub(crate) async fn find(
        self: &Arc<Self>,
        header: &Header,
        now: Millis,
    ) -> Option<Vec<DecodingKey>> {
        if let Some(keys) = self.matching(header, now).filter(|keys| !keys.is_empty()) {
            return Some(keys);
        }
        self.find_anew(header, now).await
    }

    /// Like [`Self::find`], but first asks the provider for new keys, unless it was just asked.
    pub(crate) async fn find_anew(
        self: &Arc<Self>,
        header: &Header,
        now: Millis,
    ) -> Option<Vec<DecodingKey>> {
        // A task fetches, so a caller that leaves wastes no attempt.
        let this = Arc::clone(self);
        let _ = tokio::spawn(async move { this.fetch_unless_recent(now).await }).await;
        self.matching(header, now)
    }

    /// Fetches the keys if they are old, so that one which the provider has withdrawn stops counting.
    pub(crate) async fn refresh(&self, now: Millis) {
        let fetched = sync::lock(&self.known).as_ref().map(|(_, at)| *at);
        if !is_within(fetched, now, REFRESH_MILLIS) {
            self.fetch_unless_recent(now).await;
        }
    }

    fn matching(&self, header: &Header, now: Millis) -> Option<Vec<DecodingKey>> {
        let known = sync::lock(&self.known);
        let (keys, _) = known.as_ref().filter(|(_, at)| is_within(Some(*at), now, KEEP_MILLIS))?;
        let fits = |key: &&Key| {
            (header.kid.is_none() || key.id == header.kid)
                && key.key.family() == header.alg.family()
                && key.algorithm.is_none_or(|algorithm| algorithm == header.alg)
        };
        Some(keys.iter().filter(fits).take(MAX_CANDIDATES).map(|key| key.key.clone()).collect())
    }

    async fn fetch_unless_recent(&self, now: Millis) {
        let mut attempted = self.attempted.lock().await;
        // Anybody can send unknown key ids, and must not make the issuer flood the provider.
        if is_within(*attempted, now, PAUSE_MILLIS) {
            return;
        }
        *attempted = Some(now);
        let provider = &self.issuer;
        match self.fetch().await {
            Ok(keys) => {
                let count = keys.len();
                let before = sync::lock(&self.known).replace((keys, now));
                if before.is_none_or(|(keys, _)| keys.len() != count) {
                    tracing::info!(provider, keys = count, "fetched a provider's keys");
                }
            }
            // The earlier keys stay, so an outage of the provider stops no workload.
            Err(error) => tracing::warn!(provider, error, "cannot fetch a provider's keys"),
        }
    }

    async fn fetch(&self) -> Result<Vec<Key>, String> {
        match &self.source {
            Source::File(path) => parse(read_text(path)?.as_bytes()),
            Source::Url(url, web) => parse(&web.get(&web.target(url)?, true).await?),
            Source::Discovery(web) => parse(&self.discover(web).await?),
        }
    }

    async fn discover(&self, web: &Web) -> Result<Vec<u8>, String> {
        #[derive(Deserialize)]
        struct Document {
            issuer: String,
            jwks_uri: String,
        }
        let base = self.issuer.trim_end_matches('/');
        let provider = web.target(&format!("{base}/.well-known/openid-configuration"))?;
        let document: Document = serde_json::from_slice(&web.get(&provider, true).await?)
            .map_err(|_| "the discovery document lacks `issuer` or `jwks_uri`")?;
        if document.issuer != self.issuer {
            let other = text::one_line(&document.issuer);
            return Err(format!("the discovery document is that of the issuer {other}"));
        }
        if base.starts_with("https:") && !document.jwks_uri.starts_with("https:") {
            return Err("the discovery document's `jwks_uri` does not use https".into());
        }
        let keys = web.target(&document.jwks_uri)?;
        // The bearer token goes only to a server that the rules name.
        let is_named = keys.to_string() == provider.to_string();
        web.get(&keys, is_named).await.map_err(|error| match web.bearer_token_file {
            Some(_) if !is_named => format!("{error}; set keys_url to send it the bearer token"),
            _ => error,
        })
    }
}

impl Source {
    /// Chooses the source from a provider's settings.
    pub(crate) fn new(
        file: Option<PathBuf>,
        url: Option<String>,
        web: Web,
    ) -> Result<Self, String> {
        let uses_web = url.is_some() || web.ca_file.is_some() || web.bearer_token_file.is_some();
        match (file, url) {
            (Some(_), _) if uses_web => {
                Err("keys_file excludes keys_url, ca_file and bearer_token_file".into())
            }
            (Some(path), _) => Ok(Self::File(path)),
            (None, Some(url)) => Ok(Self::Url(url, web)),
            (None, None) => Ok(Self::Discovery(web)),
        }
    }
}

impl Web {
    /// Names the files, relative to `dir`.
    pub fn new(dir: &Path, ca_file: Option<PathBuf>, bearer_token_file: Option<PathBuf>) -> Self {
        Self {
            ca_file: ca_file.map(|path| dir.join(path)),
            bearer_token_file: bearer_token_file.map(|path| dir.join(path)),
        }
    }

    /// Posts JSON, and returns status and body. Without a file of its own it presents `bearer`.
    pub async fn post(
        &self,
        url: &str,
        bearer: &str,
        body: String,
    ) -> Result<(u16, Vec<u8>), String> {
        let own = self.bearer_token_file.as_deref().map(read_text).transpose()?;
        let bearer = own.as_ref().map_or(bearer, |token| token.trim());
        let bearer = Zeroizing::new(["Bearer ", bearer].concat());
        let headers = [("authorization", bearer.as_str()), ("content-type", "application/json")];
        let target = self.target(url)?;
        let response = target.post(&headers, body, 2 * CALL_TIMEOUT).await;
        let response = response.map_err(|error| format!("{target}: {error}"))?;
        Ok((response.status, response.body))
    }

    /// Returns whether calls present a token from a file.
    pub fn has_bearer_token(&self) -> bool {
        self.bearer_token_file.is_some()
    }

    /// Checks the URL and the files, as far as that needs no network.
    pub fn check(&self, url: &str) -> Result<(), String> {
        self.target(url)?;
        self.bearer_token_file.as_deref().map(read_text).transpose().map(drop)
    }

    fn target(&self, url: &str) -> Result<WebTarget, String> {
        let target = WebTarget::new(url, self.ca_file.as_deref()).map_err(|e| e.to_string())?;
        if !target.is_protected() {
            return Err(format!("keys from {target} could be replaced on their way: use https"));
        }
        // No call to a provider changes anything there, not even a token's review.
        Ok(target.with_retries())
    }

    async fn get(&self, target: &WebTarget, with_token: bool) -> Result<Vec<u8>, String> {
        let file = self.bearer_token_file.as_deref().filter(|_| with_token);
        let token = file.map(read_text).transpose()?;
        let bearer = token.map(|token| Zeroizing::new(["Bearer ", token.trim()].concat()));
        let headers: Vec<_> = bearer.iter().map(|text| ("authorization", text.as_str())).collect();
        match target.get_truncating(&headers, CALL_TIMEOUT, MAX_FILE + 1).await {
            Ok(response) if response.status != 200 => {
                Err(format!("{target} answers with status {}", response.status))
            }
            Ok(response) if response.body.len() > MAX_FILE => {
                Err(format!("{target} sends more than 1 MiB"))
            }
            Ok(response) => Ok(response.body),
            Err(error) => Err(format!("{target}: {error}")),
        }
    }
}

/// Returns whether `then` is less than `span` away, also after the clock was set back.
fn is_within(then: Option<Millis>, now: Millis, span: u64) -> bool {
    then.is_some_and(|then| then.0.abs_diff(now.0) < span)
}

/// Reads a text file of at most [`MAX_FILE`] bytes, in any encoding that editors use.
pub(crate) fn read_text(path: &Path) -> Result<Zeroizing<String>, String> {
    let mut bytes = Zeroizing::new(Vec::with_capacity(16 * 1024));
    let text = File::open(path)
        .and_then(|file| file.take(MAX_FILE as u64 + 1).read_to_end(&mut bytes))
        .and_then(|length| match length {
            0..=MAX_FILE => Ok(text::decode(&bytes)?),
            _ => Err(std::io::Error::other("the file is larger than 1 MiB")),
        });
    text.map(Zeroizing::new).map_err(|error| format!("{}: {error}", path.display()))
}

/// The size limit of rules, bearer tokens, key sets and discovery documents, in bytes.
const MAX_FILE: usize = 1024 * 1024;
/// The number of key sets at which a cache drops those that nothing uses.
const MAX_CACHED: usize = 256;
/// The most keys that are tried for a token without a key id, which bounds a stranger's cost.
const MAX_CANDIDATES: usize = 8;
/// The time limit for one call to a provider, with its retries. Two must fit into a workload's wait.
const CALL_TIMEOUT: Duration = Duration::from_secs(3);
/// The least time between two fetches.
pub(crate) const PAUSE_MILLIS: u64 = 10_000;
/// The age at which keys are fetched again.
pub(crate) const REFRESH_MILLIS: u64 = 5 * 60_000;
/// The age at which keys stop counting, or whoever blocks the provider could keep a stolen key valid.
pub(crate) const KEEP_MILLIS: u64 = Millis::DAY;
