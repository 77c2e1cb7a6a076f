//! An authenticated call: its parameters, its claims and the keys that it names.

use super::{
    Service,
    directory::{Directory, unknown},
    error::KmsError,
    key_id::{self, ArnPrefix, KeyId, Uuid},
    operation::Operation,
};
use crate::{
    aws::{self, SignedRequest},
    base::{Backend, Failure, FailureKind, Peer, json, json_response},
};
use axum::response::Response;
use http::StatusCode;
use quorate_sdk::{Candidates, Client, Key, KeyVersion, types::SetKeyState};
use serde::{Deserialize, Serialize, de::DeserializeOwned};
use std::sync::Arc;
use zeroize::Zeroizing;

pub(super) struct Call {
    pub(super) operation: Operation,
    pub(super) backend: Backend,
    pub(super) directory: Arc<Directory>,
    /// A client that states the call's claims.
    pub(super) client: Client,
    /// The prefix of ARNs in the answer, unless the caller sent one.
    pub(super) prefix: ArnPrefix,
    pub(super) credential: String,
    pub(super) is_dry_run: bool,
    body: Zeroizing<Vec<u8>>,
}

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct Options {
    dry_run: Option<bool>,
}

/// The parameters of an operation that only names a key.
#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
pub(super) struct KeyRequest {
    pub(super) key_id: String,
}

/// A key with the id and the prefix that the answer states.
pub(super) struct NamedKey {
    /// The version that the id names, or else the newest.
    pub(super) key: Key,
    pub(super) id: String,
    pub(super) prefix: ArnPrefix,
    /// Whether the caller has named this version, and so expects no other.
    pub(super) is_fixed: bool,
}

impl NamedKey {
    pub(super) fn name(&self) -> &str {
        self.key.name().as_str()
    }

    pub(super) fn arn(&self) -> String {
        self.prefix.key(&self.id)
    }

    /// Refuses a key that awaits its deletion. Terraform looks for these words.
    pub(super) fn require_kept(&self, state: &SetKeyState) -> Result<(), KmsError> {
        if state.deletion.is_some() {
            return Err(KmsError::deleted(format!("{} is pending deletion.", self.arn())));
        }
        Ok(())
    }
}

impl Call {
    pub(super) fn new(
        service: &Service,
        peer: &Peer,
        id: &str,
        operation: Operation,
        request: SignedRequest,
    ) -> Result<Self, KmsError> {
        operation.check_parameters(&request.body)?;
        let is_dry_run = json::parse::<Options>(&request.body)?.dry_run.unwrap_or(false);
        let claims = [
            ("aws.credential", request.credential.as_str()),
            ("aws.operation", operation.name()),
            ("aws.request-id", id),
        ];
        // A dry run really uses the key. The claim marks that use in the nodes' logs.
        let claims = claims.into_iter().chain(is_dry_run.then_some(("aws.dry-run", "true")));
        let client = service.door.client(peer, claims)?;
        Ok(Self {
            operation,
            backend: service.door.backend().clone(),
            directory: Arc::clone(&service.directory),
            client,
            prefix: service.directory.own(ArnPrefix::for_region(&request.region)),
            credential: request.credential,
            is_dry_run,
            body: request.body,
        })
    }

    pub(super) fn parameters<T: DeserializeOwned>(&self) -> Result<T, KmsError> {
        Ok(json::parse(&self.body)?)
    }

    /// Returns the key of a `KeyId` in any of its forms.
    pub(super) async fn key(&self, text: &str) -> Result<NamedKey, KmsError> {
        let id = KeyId::parse(text)?;
        let (key, is_fixed) = match self.find(&id).await {
            Err(failure) if failure.kind == FailureKind::NotFound => return Err(unknown(text)),
            found => found?,
        };
        self.directory.remember(key.name().as_str());
        let is_by_name = id.resource == key.name().as_str();
        let mut named = NamedKey { is_fixed, ..self.named(key) };
        let Some(sent) = id.prefix else { return Ok(named) };
        named.prefix = self.directory.own(sent.clone());
        if id.is_alias {
            return Ok(named);
        }
        // What was stored under an ARN must open, whatever the settings are today.
        let opens = matches!(self.operation, Operation::Decrypt | Operation::ReEncrypt);
        if named.prefix != sent && !is_by_name && Uuid::parse(id.resource).is_some() && !opens {
            let text = format!("the key has another account or region: {}", named.arn());
            return Err(KmsError::new(FailureKind::NotFound, text));
        }
        // The Encryption SDK compares the ARN of an answer with the one that it has sent.
        if !key_id::is_versioned(&named.key) {
            named.prefix = sent;
            if is_by_name || Uuid::parse(id.resource).is_some() {
                id.resource.clone_into(&mut named.id);
            }
        }
        Ok(named)
    }

    /// Returns the key of an operation that takes no alias, because an alias can move.
    pub(super) async fn own_key(&self, text: &str) -> Result<NamedKey, KmsError> {
        if KeyId::parse(text)?.is_alias {
            let id = text.escape_default();
            let text =
                format!("Invalid keyId {id}: this operation takes a key's id or ARN, no alias");
            return Err(KmsError::new(FailureKind::NotFound, text));
        }
        self.key(text).await
    }

    pub(super) fn named(&self, key: Key) -> NamedKey {
        NamedKey { id: self.id(&key), key, prefix: self.prefix.clone(), is_fixed: false }
    }

    pub(super) fn id(&self, key: &Key) -> String {
        self.directory.id(key.name().as_str(), key_id::is_versioned(key).then(|| key.version()))
    }

    /// Returns a key, and whether the id names this version of it.
    async fn find(&self, id: &KeyId<'_>) -> Result<(Key, bool), Failure> {
        let missing = || Failure::new(FailureKind::NotFound, "no such key");
        let key = match id.uuid() {
            Some(uuid) => self.directory.by_id(uuid).await?,
            None if id.is_alias => {
                let is_fresh = self.operation == Operation::DescribeKey;
                self.directory.by_alias(id.resource, is_fresh).await?
            }
            None => aws::find_key(&self.backend, id.resource).await?,
        };
        let name = key.name().as_str();
        if self.directory.is_marker(name) {
            return Err(missing());
        }
        // A UUID can also be an operators' name or alias, which has no version.
        let is_id = |uuid: &Uuid| uuid.with_version(KeyVersion::FIRST) == Uuid::from_name(name);
        match id.uuid().filter(is_id).map(Uuid::version) {
            Some(version) if key_id::is_versioned(&key) => {
                Ok((self.backend.key_version(name, version.get()).await?, true))
            }
            Some(version) if version != KeyVersion::FIRST => Err(missing()),
            _ => Ok((key, false)),
        }
    }

    /// Asks the cluster for a key's state. As at AWS, a destroyed key does not exist.
    pub(super) async fn state(&self, named: &NamedKey) -> Result<SetKeyState, KmsError> {
        let reported = self.client.key_state(named.name()).await?;
        if reported.is_destroyed() {
            let text = format!("{} has been deleted", named.arn());
            return Err(KmsError::new(FailureKind::NotFound, text));
        }
        Ok(reported.state)
    }

    /// Returns the version that an id names, or else the enabled ones from the newest down. Nodes log
    /// and count each try as a use.
    pub(super) async fn versions_to_try(&self, named: &NamedKey) -> Result<Candidates, KmsError> {
        if named.is_fixed {
            return Ok(named.key.clone().into());
        }
        Ok(self.backend.versions_to_try(named.key.clone()).await?)
    }

    /// Refuses a disabled key. Operations with a public key ask no node that could refuse them.
    pub(super) async fn require_enabled(&self, key: &Key) -> Result<(), KmsError> {
        if self.backend.may_use_public_key(key).await? {
            return Ok(());
        }
        let name = key.name();
        // The refusal is certain. AWS has separate exceptions for its two causes.
        if self.backend.last_state(key).await?.deletion.is_some() {
            return Err(KmsError::deleted(format!("key {name} is pending deletion")));
        }
        let text = format!("version {} of key {name} is disabled", key.version());
        Err(KmsError::new(FailureKind::Disabled, text))
    }
}

/// Checks a number against the limit that AWS documents for it.
pub(super) fn check_range(what: &str, value: usize, max: usize) -> Result<(), KmsError> {
    if !(1..=max).contains(&value) {
        return Err(KmsError::invalid(format!("{what} must be 1 to {max}, got {value}")));
    }
    Ok(())
}

/// Checks the length of a parameter, and refuses it in the words of AWS.
pub(super) fn check_length(parameter: &str, length: usize, max: usize) -> Result<(), KmsError> {
    let rule = match length {
        0 => "have length greater than or equal to 1".to_owned(),
        _ if length > max => format!("have length less than or equal to {max}"),
        _ => return Ok(()),
    };
    Err(KmsError::constraint(parameter, None, &rule))
}

pub(super) fn reply(body: &impl Serialize) -> Response {
    json_response(StatusCode::OK, body)
}

/// Returns the answer of an operation without results.
pub(super) fn done() -> Response {
    reply(&serde_json::json!({}))
}
