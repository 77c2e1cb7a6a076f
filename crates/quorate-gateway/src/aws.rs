//! The parts that both AWS protocols use: credentials and request signatures.

pub(crate) mod credentials;
#[cfg(any(test, feature = "fuzzing"))]
pub(crate) mod fuzz;
pub(crate) mod new_credential;
mod replay;
pub(crate) mod sigv4;

pub(crate) use replay::{RepeatWindow, used_signature};

use crate::base::{self, Backend, Door, Failure, FailureKind, Peer, SecretFile, StartError};
use axum::body::Body;
use credentials::Credentials;
use http::request::Parts;
use quorate_host::sync;
use quorate_sdk::{Key, KeyName};
use replay::{Arrival, CallId, Replays};
use sigv4::{Authorization, Rejection};
use std::{
    path::Path,
    sync::{Arc, Mutex},
    time::{Instant, SystemTime},
};
use zeroize::Zeroizing;

/// Authenticates the requests to one AWS service against a file of credentials.
pub(crate) struct Authenticator {
    service: &'static str,
    credentials: Arc<SecretFile<Credentials>>,
    replays: Mutex<Replays>,
}

/// A request with a valid signature.
pub(crate) struct SignedRequest {
    /// The name of the credential that signed it.
    pub(crate) credential: String,
    /// The region in the signature's scope. The caller chooses it freely.
    pub(crate) region: String,
    pub(crate) body: Zeroizing<Vec<u8>>,
    pub(crate) signature: [u8; 32],
    /// Whether the signature has arrived before.
    pub(crate) is_repeat: bool,
}

impl Authenticator {
    pub(crate) fn open(
        door: &Door,
        service: &'static str,
        credentials: &Path,
        window: &RepeatWindow,
    ) -> Result<Self, StartError> {
        let credentials = Arc::new(SecretFile::open(credentials, Credentials::parse)?);
        if credentials.current().is_empty() {
            tracing::warn!(service, "the file has no credential, so every request will be refused");
        }
        let watched = Arc::clone(&credentials);
        door.watch_files("credentials", move || watched.reload_fails());
        Ok(Self { service, credentials, replays: Mutex::new(Replays::new(window)) })
    }

    /// Reads the body of a request and verifies the signature. `E` is the protocol's error.
    pub(crate) async fn authenticate<E>(&self, head: &Parts, body: Body) -> Result<SignedRequest, E>
    where
        E: From<Rejection> + From<Failure>,
    {
        let authorization = Authorization::parse(head, self.service, SystemTime::now())?;
        let credentials = self.credentials.current();
        let credential =
            credentials.by_id(authorization.access_key_id).ok_or(Rejection::UnknownAccessKey)?;
        // The body is read only now, so that a stranger cannot make the gateway buffer one.
        let body = base::read_body(body, MAX_BODY).await?;
        authorization.verify(&credential.secret, &body)?;
        base::name_caller(format!("credential {}", credential.name));
        let arrival = Arrival {
            credential: authorization.access_key_id,
            signature: authorization.signature,
            signed_at: authorization.signed_at,
            sender: head.extensions.get::<Peer>(),
            id: self.call_id(head, &authorization),
        };
        // Only verified signatures are recorded, so a stranger cannot fill this memory.
        let mut replays = sync::lock(&self.replays);
        let is_repeat = replays.admit(&arrival, SystemTime::now(), Instant::now())?;
        Ok(SignedRequest {
            credential: credential.name.clone(),
            region: authorization.region.to_owned(),
            body,
            signature: authorization.signature,
            is_repeat,
        })
    }

    fn call_id<'a>(&self, head: &'a Parts, authorization: &Authorization<'_>) -> CallId<'a> {
        // The body of every XKS request has a `kmsRequestId`.
        if self.service == XKS_SERVICE {
            return CallId::SignedCall;
        }
        // AWS's libraries draw an id for each call, and count its attempts in a second header.
        if authorization.covers(INVOCATION_ID) {
            return CallId::SignedAttempt;
        }
        match (head.headers.get(INVOCATION_ID), head.headers.get("amz-sdk-request")) {
            (Some(id), Some(attempt)) => CallId::UnsignedAttempt(id.as_bytes(), attempt.as_bytes()),
            _ => CallId::Missing,
        }
    }
}

/// Returns the newest version of a key, by its name or an alias.
pub(crate) async fn find_key(backend: &Backend, name: &str) -> Result<Key, Failure> {
    // AWS permits ids that are not valid names here. To its clients such a key does not exist.
    name.parse::<KeyName>().map_err(|error| Failure::new(FailureKind::NotFound, error))?;
    backend.key(name).await
}

/// The service in the scope of an XKS request's signature.
pub(crate) const XKS_SERVICE: &str = "kms-xks-proxy";
const INVOCATION_ID: &str = "amz-sdk-invocation-id";
/// The largest body in bytes. The largest that AWS sends has about 22 KiB.
const MAX_BODY: usize = 128 * 1024;
