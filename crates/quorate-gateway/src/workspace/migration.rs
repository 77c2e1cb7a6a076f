//! Moving documents here from another key service.
//!
//! Google sends each wrapped key to `rewrap`. The door has the old service unwrap it, with a token
//! that the quorum signs and that the old service verifies under `certs`.

use super::{
    Service,
    access::AccessFile,
    calls::{Call, context},
    denied,
    request::{Document, MAX_KEY},
    route::ServiceUrl,
};
use crate::{
    base::{
        Failure, FailureKind,
        json::{self, Blob},
        json_response,
    },
    timing::{MIGRATION_TOKEN_LIFE, OLD_SERVER_TIMEOUT, now},
};
use axum::response::Response;
use http::StatusCode;
use quorate_issuer::WebTarget;
use quorate_sdk::{Client, Key, jws::Object};
use serde::Deserialize;
use serde_json::{Value, json};
use std::path::Path;
use zeroize::Zeroizing;

/// A key service from which documents may move here.
pub(super) struct OldService {
    pub(super) url: ServiceUrl,
    privileged_unwrap: WebTarget,
}

/// Returns the listed service that a request names. The door calls no other URL.
pub(super) fn old_service<'a>(
    access: &'a AccessFile,
    url: &str,
) -> Result<&'a OldService, Failure> {
    let listed = access.old_services.iter().find(|service| service.url.is(url));
    listed.ok_or_else(|| denied(format!("the key service {url:.200} is not in `migrate_from`")))
}

impl OldService {
    pub(super) fn new(url: &str, ca_file: Option<&Path>) -> Result<Self, String> {
        let url = ServiceUrl::parse(url)?;
        let target = WebTarget::new(&format!("{url}/privilegedunwrap"), ca_file);
        let privileged_unwrap = target.map_err(|error| format!("{url}: {error}"))?;
        Ok(Self { url, privileged_unwrap })
    }

    /// Returns the key in the call's `wrapped_key`, and its document with the old perimeter.
    pub(super) async fn unwrap(
        &self,
        call: &Call<'_>,
        client: &Client,
        document: &Document,
    ) -> Result<(Blob, Document), Failure> {
        #[derive(Deserialize)]
        struct Unwrapped {
            key: Blob,
            /// Not in Google's reference, but some services send it.
            perimeter_id: Option<String>,
        }
        let wrapped_key = call.fields.wrapped_key()?;
        let request = json!({
            "authentication": self.token(call.service, client, document).await?,
            "reason": call.fields.reason(),
            "resource_name": document.name(),
            "wrapped_key": wrapped_key,
        });
        let body = self.post(request.to_string()).await?;
        let unwrapped = json::parse(&body).ok().and_then(|Unwrapped { key, perimeter_id }| {
            let perimeter = perimeter_id.as_deref().unwrap_or(document.perimeter());
            let document = Document::new(document.name(), perimeter).ok()?;
            (1..=MAX_KEY).contains(&key.len()).then_some((key, document))
        });
        unwrapped
            .ok_or_else(|| self.failure(FailureKind::Unavailable, "its answer has no valid key"))
    }

    /// Returns a token that is good for one document at this service.
    async fn token(
        &self,
        service: &Service,
        client: &Client,
        document: &Document,
    ) -> Result<String, Failure> {
        let (backend, issued) = (service.door.backend(), now().0 / 1000);
        let claims = json!({
            "iss": service.url.to_string(),
            "aud": AUDIENCE,
            "iat": issued,
            "exp": issued + MIGRATION_TOKEN_LIFE.as_secs(),
            "kacls_url": self.url.to_string(),
            "resource_name": document.name(),
        });
        let (claims, context) = (claims.to_string(), context(document)?);
        let header = Object::from_iter([("typ".to_owned(), "JWT".into())]);
        let attempt = || async {
            let key = backend.signer(migration_key(service).await?).await?;
            Ok::<_, Failure>(client.sign_jws(&key, &header, claims.as_bytes(), &context).await?)
        };
        backend.looking_again(attempt).await
    }

    async fn post(&self, request: String) -> Result<Zeroizing<Vec<u8>>, Failure> {
        let headers = [("content-type", "application/json")];
        let response = self.privileged_unwrap.post(&headers, request, OLD_SERVER_TIMEOUT).await;
        let response =
            response.map_err(|e| self.failure(FailureKind::Unavailable, &e.to_string()))?;
        let (status, body) = (response.status, Zeroizing::new(response.body));
        let kind = match status {
            200 => return Ok(body),
            429 => FailureKind::Throttled,
            400..500 => FailureKind::Denied,
            _ => FailureKind::Unavailable,
        };
        let error: Value = serde_json::from_slice(&body).unwrap_or_default();
        let message = error["message"].as_str().unwrap_or_default();
        Err(self.failure(kind, &format!("it answers with status {status}: {message:.300}")))
    }

    fn failure(&self, kind: FailureKind, reason: &str) -> Failure {
        Failure::new(kind, format!("the key service {} does not unwrap: {reason}", self.url))
    }
}

/// Returns the public keys of this service's tokens. Anybody may ask, so they come from the cache.
pub(super) async fn certs(service: &Service) -> Result<Response, Failure> {
    let backend = service.door.backend();
    let mut keys = Vec::new();
    for version in backend.whole_versions(&migration_key(service).await?).await?.iter().rev() {
        if backend.may_use_public_key(version).await? {
            keys.push(version.verifying_key()?.to_jwk());
        }
    }
    Ok(json_response(StatusCode::OK, &json!({ "keys": keys })))
}

async fn migration_key(service: &Service) -> Result<Key, Failure> {
    let absent = || Failure::new(FailureKind::NotFound, "this service has no --migration-key");
    service.door.backend().key(service.migration_key.as_deref().ok_or_else(absent)?).await
}

/// The `aud` of the tokens that key services show each other.
pub(super) const AUDIENCE: &str = "kacls-migration";
