//! The two calls: reading a public key, and decrypting.

use super::{
    Service,
    key_id::{key_id, stated_version},
    rules::ServedKey,
    site::Target,
    user::User,
};
use crate::{
    base::{Backend, Failure, FailureKind, Peer, json, json_response, name_caller, read_body},
    microsoft::{Encoding, Input, MAX_BODY, OaepKey, RSA_OAEP_256},
};
use axum::{body::Body, response::Response};
use base64::engine::general_purpose::STANDARD;
use http::StatusCode;
use quorate_sdk::types::order::MAX_VERSIONS;
use serde_json::json;
use time::{Duration, OffsetDateTime};

/// Returns the newest version's public key, to anybody.
pub(super) async fn public_key(service: &Service, name: &str) -> Result<Response, Failure> {
    let (backend, rules) = (service.door.backend(), service.rules.current());
    let served = rules.find(name)?;
    let lookup = || async {
        let newest = OaepKey::find(backend, &served.key, None).await?;
        // Office would encrypt documents that nobody can open.
        backend.require_enabled(&newest.key).await?;
        Ok::<_, Failure>(newest)
    };
    let newest = backend.looking_again(lookup).await?;
    let exponent = newest.public.exponent();
    // This is no JWK: `n` is padded Base64, `e` a number, and `alg` not what the key does.
    let mut body = json!({ "key": {
        "kty": "RSA",
        "n": BASE64.encode(newest.public.modulus()),
        "e": exponent.iter().fold(0_u64, |value, byte| (value << 8) | u64::from(*byte)),
        "alg": "RS256",
        "kid": service.site.key_url(Target { name, id: &key_id(&newest) }),
    }});
    if served.cache_days > 0 {
        body["cache"] = json!({ "exp": time_in(served.cache_days) });
    }
    Ok(json_response(StatusCode::OK, &body))
}

/// Checks the token, the rules and the body, in this order, and then asks the quorum.
pub(super) async fn decrypt(
    service: &Service,
    peer: &Peer,
    token: Option<&str>,
    target: Target<'_>,
    body: Body,
) -> Result<Response, Failure> {
    let no_token = || Failure::new(FailureKind::Unauthenticated, "the request has no bearer token");
    let user = User::from_claims(&service.providers.verify(token.ok_or_else(no_token)?).await?)?;
    name_caller(format!("user {}", user.name(false)));
    let (backend, rules) = (service.door.backend(), service.rules.current());
    let served = rules.find(target.name)?;
    let claims = served.admit(&user)?;
    let client = service.door.client(peer, claims.iter().map(|(name, value)| (*name, &**value)))?;
    let input: Input = json::parse(&read_body(body, MAX_BODY).await?)?;
    let (oaep, ciphertext) = (input.padding(&[RSA_OAEP_256])?, input.value(&BASE64)?);
    let attempt = || async {
        find_version(backend, served, target.id).await?.decrypt(&client, &oaep, &ciphertext).await
    };
    Ok(BASE64.respond(&backend.looking_again(attempt).await?))
}

async fn find_version(backend: &Backend, served: &ServedKey, id: &str) -> Result<OaepKey, Failure> {
    if let Some(version) = served.former_version(id) {
        return OaepKey::find(backend, &served.key, Some(version)).await;
    }
    let unknown = || {
        let message = format!(
            "key {} has no version with the id {id:.128}; list another service's ids in former_ids",
            served.key
        );
        Failure::new(FailureKind::NotFound, message)
    };
    // A foreign GUID states a version in the millions, which is not worth a lookup.
    let version = stated_version(id).filter(|version| version.get() <= MAX_VERSIONS);
    let found = OaepKey::find(backend, &served.key, Some(version.ok_or_else(unknown)?)).await?;
    if key_id(&found).eq_ignore_ascii_case(id) { Ok(found) } else { Err(unknown()) }
}

/// Returns a future time as the reference server writes it: in UTC, without a zone.
fn time_in(days: u16) -> String {
    let time = OffsetDateTime::now_utc().saturating_add(Duration::days(days.into()));
    let (hour, minute, second) = time.to_hms();
    format!("{}T{hour:02}:{minute:02}:{second:02}", time.date())
}

const BASE64: Encoding = Encoding { engine: STANDARD, name: "Base64 with padding" };
