//! The parts that both of Microsoft's protocols use: RSA-OAEP keys by name and version, a value with
//! its algorithm, and the body of an error.
//!
//! Decryption with such a key is the raw private operation, so each door serves only the keys that
//! its settings state.

use crate::base::{
    Backend, Door, Failure, FailureKind, json_response, log_liars, oaep_public_key, refuse_alias,
};
use axum::response::{IntoResponse, Response};
use base64::{Engine, engine::GeneralPurpose};
use http::StatusCode;
use quorate_sdk::{
    Client, EncryptionContext, Key, KeyName, KeyVersion,
    rsa::{Oaep, OaepHash, PublicKey},
};
use serde::{Deserialize, Deserializer, Serialize};
use serde_json::json;
use zeroize::Zeroizing;

/// One version of a key that decrypts with RSA-OAEP.
pub(crate) struct OaepKey {
    pub(crate) key: Key,
    pub(crate) public: PublicKey,
}

impl OaepKey {
    /// Returns a version, or else the newest one. Only its first use asks the cluster.
    pub(crate) async fn find(
        backend: &Backend,
        name: &KeyName,
        version: Option<KeyVersion>,
    ) -> Result<Self, Failure> {
        let key = backend.key_version(name.as_str(), version.map_or(0, KeyVersion::get)).await?;
        // Microsoft stores the identifier for good, so it must never lead to another key.
        let key = refuse_alias(name.as_str(), key)?;
        Ok(Self { public: oaep_public_key(&key)?, key })
    }

    /// Asks the quorum. Every bad ciphertext has the same failure.
    pub(crate) async fn decrypt(
        &self,
        client: &Client,
        oaep: &Oaep,
        ciphertext: &[u8],
    ) -> Result<Zeroizing<Vec<u8>>, Failure> {
        // RSA-OAEP binds no context. The claim `gateway` names the door.
        let context = EncryptionContext::default();
        let (plaintext, report) =
            client.decrypt_oaep_with_report(&self.key, oaep, ciphertext, &context).await?;
        log_liars(&report);
        Ok(plaintext)
    }
}

/// Looks a stated key up before its first request, and warns if it is unusable. The start goes on,
/// because the cluster may be away.
pub(crate) fn prepare_key(door: &Door, name: KeyName) {
    let backend = door.backend().clone();
    door.spawn(async move {
        let lookups = async {
            let newest = OaepKey::find(&backend, &name, None).await?;
            // This pins the older versions. If it fails, their first use fetches them.
            let _ = backend.client().versions(&newest.key).await;
            backend.require_enabled(&newest.key).await
        };
        if let Err(Failure { message: error, .. }) = lookups.await {
            tracing::warn!(key = name.as_str(), error, "cannot use a configured key");
        }
    });
}

/// The body of a request that wraps, unwraps or decrypts.
#[derive(Deserialize)]
pub(crate) struct Input {
    alg: String,
    #[serde(deserialize_with = "wiped")]
    value: Zeroizing<String>,
}

/// An algorithm with its name in RFC 7518, section 4.3.
pub(crate) type Algorithm = (&'static str, OaepHash);

impl Input {
    /// Returns the padding, if the algorithm is one of those offered.
    pub(crate) fn padding(&self, offered: &[Algorithm]) -> Result<Oaep, Failure> {
        let found = offered.iter().find(|(name, _)| *name == self.alg);
        found.map(|(_, hash)| Oaep::new(*hash)).ok_or_else(|| {
            let names: Vec<_> = offered.iter().map(|(name, _)| *name).collect();
            let names = names.join(" or ");
            Failure::invalid(format!("unsupported algorithm: the key is RSA, so use {names}"))
        })
    }

    pub(crate) fn value(&self, encoding: &Encoding) -> Result<Zeroizing<Vec<u8>>, Failure> {
        // Decode into the wiped buffer, so that a partial result is wiped as well.
        let mut bytes = Zeroizing::new(Vec::new());
        match encoding.engine.decode_vec(&*self.value, &mut bytes) {
            Ok(()) => Ok(bytes),
            Err(_) => Err(Failure::invalid(format!("the value must be {}", encoding.name))),
        }
    }
}

fn wiped<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Zeroizing<String>, D::Error> {
    String::deserialize(deserializer).map(Zeroizing::new)
}

/// A protocol's variant of Base64.
pub(crate) struct Encoding {
    pub(crate) engine: GeneralPurpose,
    pub(crate) name: &'static str,
}

impl Encoding {
    pub(crate) fn encode(&self, bytes: &[u8]) -> String {
        self.engine.encode(bytes)
    }

    /// Builds the response to an [`Input`].
    pub(crate) fn respond(&self, bytes: &[u8]) -> Response {
        #[derive(Serialize)]
        struct Output<'a> {
            value: &'a str,
        }
        json_response(StatusCode::OK, &Output { value: &Zeroizing::new(self.encode(bytes)) })
    }
}

/// Builds Azure's `ProxyError`, with the codes of its troubleshooting guide. Double Key Encryption
/// defines statuses but no body, and takes this one.
pub(crate) fn error_response(failure: &Failure) -> Response {
    use FailureKind as Kind;
    let (status, code) = match failure.kind {
        Kind::Invalid
        | Kind::TooLarge
        | Kind::Unsupported
        | Kind::BadCiphertext
        | Kind::BadSignature => (StatusCode::BAD_REQUEST, "BadRequest"),
        Kind::Unauthenticated => (StatusCode::UNAUTHORIZED, "Unauthorized"),
        Kind::Denied | Kind::WrongPurpose => (StatusCode::FORBIDDEN, "Forbidden"),
        Kind::Disabled => (StatusCode::FORBIDDEN, "KeyDisabled"),
        Kind::NotFound => (StatusCode::NOT_FOUND, "KeyNotFound"),
        Kind::Throttled => (StatusCode::TOO_MANY_REQUESTS, "Throttled"),
        Kind::Internal => (StatusCode::INTERNAL_SERVER_ERROR, "InternalServerError"),
        Kind::Verification => (StatusCode::BAD_GATEWAY, "BadGateway"),
        Kind::Unavailable => (StatusCode::SERVICE_UNAVAILABLE, "ServiceUnavailable"),
    };
    let body = json!({ "code": code, "message": failure.message });
    (failure.retry_header(), json_response(status, &body)).into_response()
}

pub(crate) const RSA_OAEP: Algorithm = ("RSA-OAEP", OaepHash::Sha1);
pub(crate) const RSA_OAEP_256: Algorithm = ("RSA-OAEP-256", OaepHash::Sha256);
/// The largest body in bytes. One with a ciphertext of 4,096 bits has about 1 KiB.
pub(crate) const MAX_BODY: usize = 16 * 1024;
