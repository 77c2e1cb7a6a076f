//! The check of one provider's tokens, for programs that have rules of their own.

use crate::{
    keys::{KeyCache, KeySet, Source, Web},
    token::{self, Refusal},
};
use quorate_types::Millis;
use serde_json::Value;
use std::{path::PathBuf, sync::Arc};

/// A signer of tokens, with its public keys.
#[derive(Debug)]
pub struct Verifier {
    issuer: String,
    keys: Arc<KeySet>,
}

impl Verifier {
    /// Takes the keys from the file, the URL, or else by discovery. No provider is contacted yet.
    pub fn new(
        issuer: String,
        keys_file: Option<PathBuf>,
        keys_url: Option<String>,
        web: Web,
    ) -> Result<Self, String> {
        let keys = Arc::new(KeySet::new(&issuer, Source::new(keys_file, keys_url, web)?)?);
        Ok(Self { issuer, keys })
    }

    /// Shares the fetched keys with earlier verifiers of the same issuer and source.
    #[must_use]
    pub fn with_cache(self, cache: &KeyCache) -> Self {
        Self { keys: cache.share(self.keys), ..self }
    }

    /// Returns the `iss` of the provider's tokens.
    pub fn issuer(&self) -> &str {
        &self.issuer
    }

    /// Returns the `iss` that a token states. It proves nothing, and only selects a verifier.
    pub fn stated_issuer(token: &str) -> Result<String, Refusal> {
        token::read(token)?.1["iss"].as_str().map(str::to_owned).ok_or(Refusal::Malformed)
    }

    /// Returns the `aud` that a token states, as JSON. It proves nothing, and only explains a refusal.
    pub fn stated_audience(token: &str) -> String {
        token::read(token).map(|(_, claims)| claims["aud"].to_string()).unwrap_or_default()
    }

    /// Returns the claims of a token that is signed for this audience, and valid at `now`.
    pub async fn verify(&self, token: &str, audience: &str, now: Millis) -> Result<Value, Refusal> {
        self.verify_any(token, &[audience], now).await
    }

    /// Like [`Self::verify`], for any one of several audiences.
    pub async fn verify_any(
        &self,
        token: &str,
        audiences: &[impl AsRef<str>],
        now: Millis,
    ) -> Result<Value, Refusal> {
        let (header, claims) = token::read(token)?;
        if claims["iss"] != self.issuer {
            return Err(Refusal::Provider);
        }
        token::verify_signature(&self.keys, token, &header, now).await?;
        token::check_audience(&claims, |stated| {
            audiences.iter().any(|ours| ours.as_ref() == stated)
        })?;
        token::expiry(&claims, now)?;
        Ok(claims)
    }

    /// Fetches the keys if they are old. Call it every few seconds.
    pub async fn refresh(&self, now: Millis) {
        self.keys.refresh(now).await;
    }
}
