//! The creation of keys under a mandate, and the changes of their states.

use super::{
    call::{Call, KeyRequest, NamedKey, done, reply},
    error::KmsError,
    key_id::Uuid,
    keys, policy,
    spec::{SYMMETRIC_DEFAULT, Spec},
    tags::{self, AwsTag},
};
use crate::base::{Backend, Created, Failure, FailureKind};
use axum::response::Response;
use quorate_host::sync::lock;
use quorate_sdk::{
    KeyName, Millis, Operation, Purpose, Suite,
    types::{
        Disabled, SetAccess, SetKeyState, authority::proof::Claim, key_state::MAX_DESCRIPTION,
    },
};
use serde::Deserialize;
use serde_json::json;
use std::sync::Mutex;

/// A change of a key's state. It gets the time of its order, and may refuse.
pub(super) type Edit<'a> = &'a (dyn Fn(&mut SetKeyState, Millis) -> Result<(), KmsError> + Sync);

/// Applies a change to the state that the nodes hold, and again if another order comes first.
pub(super) async fn revise(
    backend: &Backend,
    name: &str,
    claim: Claim,
    edit: Edit<'_>,
) -> Result<SetKeyState, KmsError> {
    let refusal = Mutex::new(None);
    let attempt = |state: &mut SetKeyState, now: Millis| {
        let mut edited = state.clone();
        let result = edit(&mut edited, now).and_then(|()| tags::check_count(&edited));
        if result.is_ok() {
            *state = edited;
        }
        *lock(&refusal) = result.err();
    };
    let revised = backend.revise_key(name, claim, &attempt).await;
    let refusal = lock(&refusal).take();
    refusal.map_or_else(|| Ok(revised?), Err)
}

/// Returns a key that this door may change.
pub(super) async fn managed_key(call: &Call, id: &str) -> Result<NamedKey, KmsError> {
    let named = call.own_key(id).await?;
    // The client's mandates, and even this prefix, can have the keys of other doors too.
    let is_own = |stem: String| named.name().strip_prefix(&stem).and_then(Uuid::parse).is_some();
    if call.directory.key_stem().is_some_and(is_own) && is_mandated(call, &named).await? {
        log_change(call, named.name());
        return Ok(named);
    }
    let text = format!(
        "key {} was not made by CreateKey under this --key-prefix: change it with `quorate key`",
        named.name()
    );
    Err(KmsError::new(FailureKind::Denied, text))
}

async fn is_mandated(call: &Call, named: &NamedKey) -> Result<bool, KmsError> {
    // Operators may have added later versions.
    let first = call.backend.key_version(named.name(), 1).await?;
    Ok(first.verified().order().warrant().is_some())
}

/// Logs who asks for a change. Orders carry no claims, so the nodes know only the gateway.
pub(super) fn log_change(call: &Call, key: &str) {
    let (operation, credential) = (call.operation.name(), call.credential.as_str());
    tracing::info!(operation, credential, key, "a caller asks to change a key");
}

/// Changes a key, unless it awaits its deletion.
pub(super) async fn change(
    call: &Call,
    named: &NamedKey,
    claim: Claim,
    edit: Edit<'_>,
) -> Result<SetKeyState, KmsError> {
    let edit = |state: &mut SetKeyState, now: Millis| {
        named.require_kept(state)?;
        edit(state, now)
    };
    revise(&call.backend, named.name(), claim, &edit).await
}

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct CreateRequest {
    description: Option<String>,
    key_usage: Option<String>,
    key_spec: Option<String>,
    customer_master_key_spec: Option<String>,
    origin: Option<String>,
    multi_region: Option<bool>,
    tags: Option<Vec<AwsTag>>,
    policy: Option<String>,
}

pub(super) async fn create(call: &Call) -> Result<Response, KmsError> {
    let request: CreateRequest = call.parameters()?;
    let (spec, suite) = request.spec()?;
    let edit = |state: &mut SetKeyState, _: Millis| -> Result<(), KmsError> {
        set_description(state, request.description.as_deref().unwrap_or_default())?;
        if spec.purpose == Purpose::Derive {
            tags::set(state, tags::SPEC, Some(spec.name))?;
        }
        if let Some(text) = &request.policy {
            policy::store(state, text, &call.prefix)?;
        }
        tags::put_all(state, request.tags.as_deref().unwrap_or_default())
    };
    let stem = call.directory.key_stem().ok_or_else(|| call.operation.needs_mandate())?;
    let name = format!("{stem}{}", Uuid::draw(&stem));
    // A trial, so that a refused parameter leaves no key behind.
    let initial = SetKeyState::initial(KeyName::new(name.as_str()).map_err(KmsError::invalid)?);
    let mut state = initial.clone();
    edit(&mut state, Millis(0))?;
    log_change(call, &name);
    let Created::New(key) = call.backend.create_key(&name, spec.purpose, suite).await? else {
        // AWS's libraries repeat the call, which then draws another id.
        return Err(KmsError::new(FailureKind::Unavailable, "the new key's id is taken"));
    };
    // A crash here leaves a bare key, whose id no caller has received. ListKeys shows it.
    if state != initial {
        state = revise(&call.backend, &name, Claim::Gives, &edit).await.inspect_err(|_| {
            tracing::warn!(key = name, "a new key lacks its settings and is unused: delete it");
        })?;
    }
    if suite.curve().is_some() {
        grant_digests(call, &name).await?;
    }
    keys::metadata(call, &call.named(key), &state).await
}

/// Lets the holder sign digests, as every ECDSA key of AWS does. A new key's grant omits that.
async fn grant_digests(call: &Call, name: &str) -> Result<(), Failure> {
    let edit = |access: &mut SetAccess| {
        for grant in access.grants.iter_mut().filter(|grant| grant.operations.is_empty()) {
            grant.operations = vec![Operation::Sign, Operation::SignDigest];
        }
    };
    call.backend.client().mandated().revise_access(name, Claim::Gives, &edit).await?;
    Ok(())
}

impl CreateRequest {
    fn spec(&self) -> Result<(&'static Spec, Suite), KmsError> {
        if self.multi_region == Some(true) {
            return Err(KmsError::unsupported("MultiRegion", "every gateway serves the same keys"));
        }
        if self.origin.as_deref().is_some_and(|origin| origin != "AWS_KMS") {
            let reason = "only AWS_KMS is; operators import keys, with `quorate key import`";
            return Err(KmsError::unsupported("This Origin", reason));
        }
        let usage = self.key_usage.as_deref();
        let (spec, suite) = match (&self.key_spec, &self.customer_master_key_spec) {
            (Some(one), Some(other)) if one != other => {
                return Err(KmsError::invalid("KeySpec and CustomerMasterKeySpec differ"));
            }
            (Some(name), _) | (_, Some(name)) => Spec::for_creation(name, usage)?,
            (None, None) => Spec::for_creation(SYMMETRIC_DEFAULT, usage)?,
        };
        match (usage.unwrap_or("ENCRYPT_DECRYPT"), spec.usage().0) {
            (usage, own) if usage == own => Ok((spec, suite)),
            ("KEY_AGREEMENT", _) => {
                Err(KmsError::unsupported("KeyUsage KEY_AGREEMENT", "keys on curves only sign"))
            }
            (_, own) => {
                Err(KmsError::invalid(format!("KeySpec {} needs KeyUsage {own}", spec.name)))
            }
        }
    }
}

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct DescribeRequest {
    key_id: String,
    description: String,
}

pub(super) async fn describe(call: &Call) -> Result<Response, KmsError> {
    let request: DescribeRequest = call.parameters()?;
    let named = managed_key(call, &request.key_id).await?;
    change(call, &named, Claim::Gives, &|state, _| set_description(state, &request.description))
        .await?;
    Ok(done())
}

fn set_description(state: &mut SetKeyState, text: &str) -> Result<(), KmsError> {
    if text.len() > MAX_DESCRIPTION || text.chars().any(char::is_control) {
        return Err(KmsError::invalid(format!(
            "Description has at most {MAX_DESCRIPTION} bytes, and no control characters"
        )));
    }
    text.clone_into(&mut state.description);
    Ok(())
}

pub(super) async fn enable(call: &Call) -> Result<Response, KmsError> {
    let named = managed_key(call, &call.parameters::<KeyRequest>()?.key_id).await?;
    let edit = |state: &mut SetKeyState, _: Millis| -> Result<(), KmsError> {
        let mut retired = match &state.disabled {
            Disabled::Versions(versions) => versions.clone(),
            Disabled::All => Vec::new(),
        };
        retired.retain(|version| *version != named.key.version());
        state.disabled = Disabled::Versions(retired);
        Ok(())
    };
    change(call, &named, Claim::Gives, &edit).await?;
    Ok(done())
}

pub(super) async fn disable(call: &Call) -> Result<Response, KmsError> {
    let named = managed_key(call, &call.parameters::<KeyRequest>()?.key_id).await?;
    let edit = |state: &mut SetKeyState, _: Millis| -> Result<(), KmsError> {
        state.disabled = Disabled::All;
        Ok(())
    };
    change(call, &named, Claim::Withdraws, &edit).await?;
    Ok(done())
}

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct DeletionRequest {
    key_id: String,
    pending_window_in_days: Option<u64>,
}

pub(super) async fn schedule_deletion(call: &Call) -> Result<Response, KmsError> {
    let request: DeletionRequest = call.parameters()?;
    let days = request.pending_window_in_days.unwrap_or(30);
    if !(7..=30).contains(&days) {
        return Err(KmsError::invalid("PendingWindowInDays must be 7 to 30"));
    }
    let named = managed_key(call, &request.key_id).await?;
    let edit = |state: &mut SetKeyState, now: Millis| -> Result<(), KmsError> {
        state.deletion = Some(now.plus(days * Millis::DAY));
        Ok(())
    };
    let state = change(call, &named, Claim::Withdraws, &edit).await?;
    Ok(reply(&json!({
        "KeyId": named.arn(),
        "DeletionDate": state.deletion.map(keys::seconds),
        "KeyState": "PendingDeletion",
        "PendingWindowInDays": days,
    })))
}

pub(super) async fn cancel_deletion(call: &Call) -> Result<Response, KmsError> {
    let named = managed_key(call, &call.parameters::<KeyRequest>()?.key_id).await?;
    let edit = |state: &mut SetKeyState, _: Millis| -> Result<(), KmsError> {
        if state.deletion.take().is_none() {
            return Err(KmsError::deleted(format!("{} is not pending deletion.", named.arn())));
        }
        // As at AWS, the key stays out of use until EnableKey.
        state.disabled = Disabled::All;
        Ok(())
    };
    revise(&call.backend, named.name(), Claim::Cancels, &edit).await?;
    Ok(reply(&json!({ "KeyId": named.arn() })))
}
