//! An authenticated call: its parameters, its claims and the keys that it names.

use super::{
    error::KmsError,
    key_id::{self, ArnPrefix},
    operation::Operation,
};
use crate::{
    aws::{self, SignedRequest, json},
    base::{Backend, Door, FailureKind, Peer, json_response},
};
use axum::response::Response;
use http::StatusCode;
use quorate_client::{Client, Key};
use serde::{
    Deserialize, Serialize,
    de::{DeserializeOwned, IgnoredAny},
};
use zeroize::Zeroizing;

pub(super) struct Call {
    pub(super) backend: Backend,
    /// A client that states the call's claims.
    pub(super) client: Client,
    /// The prefix of ARNs in the answer, unless the caller sent one.
    pub(super) prefix: ArnPrefix,
    pub(super) is_dry_run: bool,
    body: Zeroizing<Vec<u8>>,
}

/// The parameters that several operations have.
#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct Options {
    dry_run: Option<bool>,
    dry_run_modifiers: Option<IgnoredAny>,
    recipient: Option<IgnoredAny>,
    custom_key_store_id: Option<IgnoredAny>,
}

/// The parameters of an operation that only names a key.
#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
pub(super) struct KeyRequest {
    pub(super) key_id: String,
}

/// The newest version of a key, with the prefix of its ARN for this caller.
pub(super) struct NamedKey {
    pub(super) key: Key,
    pub(super) prefix: ArnPrefix,
}

impl NamedKey {
    pub(super) fn arn(&self) -> String {
        self.prefix.key(self.key.name().as_str())
    }
}

impl Call {
    pub(super) fn new(
        door: &Door,
        peer: &Peer,
        id: &str,
        operation: Operation,
        request: SignedRequest,
    ) -> Result<Self, KmsError> {
        let options: Options = json::parse(&request.body)?;
        options.check()?;
        let is_dry_run = options.dry_run.unwrap_or(false);
        let claims = [
            ("aws.credential", request.credential.as_str()),
            ("aws.operation", operation.name()),
            ("aws.request-id", id),
        ];
        // A dry run really uses the key. The claim marks that use in the nodes' logs.
        let claims = claims.into_iter().chain(is_dry_run.then_some(("aws.dry-run", "true")));
        Ok(Self {
            backend: door.backend().clone(),
            client: door.client(peer, claims)?,
            prefix: ArnPrefix::for_region(&request.region),
            is_dry_run,
            body: request.body,
        })
    }

    pub(super) fn parameters<T: DeserializeOwned>(&self) -> Result<T, KmsError> {
        Ok(json::parse(&self.body)?)
    }

    pub(super) async fn key(&self, id: &str) -> Result<NamedKey, KmsError> {
        let (prefix, name) = key_id::parse(id)?;
        let key = aws::find_key(&self.backend, name).await?;
        Ok(NamedKey { key, prefix: prefix.unwrap_or_else(|| self.prefix.clone()) })
    }

    /// Refuses a disabled key. Operations with a public key ask no node that could refuse them.
    pub(super) async fn require_enabled(&self, key: &Key) -> Result<(), KmsError> {
        if self.backend.may_use_public_key(key).await? {
            return Ok(());
        }
        let name = key.name();
        // The refusal is certain. AWS has separate exceptions for its two causes.
        if self.client.key_state(name.as_str()).await?.state.deletion.is_some() {
            return Err(KmsError::deleted(format!("key {name} is pending deletion")));
        }
        let text = format!("version {} of key {name} is disabled", key.version());
        Err(KmsError::new(FailureKind::Disabled, text))
    }
}

impl Options {
    /// Refuses parameters that cannot be ignored without misleading the caller.
    fn check(&self) -> Result<(), KmsError> {
        // The caller expects a result that only its enclave can read, and would get a plaintext.
        if self.recipient.is_some() {
            return Err(KmsError::unsupported("Recipient", "the gateway verifies no attestation"));
        }
        if self.dry_run_modifiers.is_some() {
            return Err(KmsError::unsupported("DryRunModifiers", "nodes need the whole request"));
        }
        if self.custom_key_store_id.is_some() {
            return Err(KmsError::unsupported("CustomKeyStoreId", "the gateway has no key stores"));
        }
        Ok(())
    }
}

/// Checks a length or a number against the limit that AWS documents for it.
pub(super) fn check_range(what: &str, value: usize, max: usize) -> Result<(), KmsError> {
    if !(1..=max).contains(&value) {
        return Err(KmsError::invalid(format!("{what} must be 1 to {max}, got {value}")));
    }
    Ok(())
}

pub(super) fn reply(body: &impl Serialize) -> Response {
    json_response(StatusCode::OK, body)
}
