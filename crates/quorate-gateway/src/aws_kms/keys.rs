//! Descriptions and listings of the keys that are granted to the gateway.

use super::{
    call::{Call, KeyRequest, check_range, reply},
    crypt::SYMMETRIC_DEFAULT,
    error::KmsError,
    sign,
};
use crate::base::{FailureKind, Scheme};
use axum::response::Response;
use quorate_client::{KeySummary, KeyVersion, Purpose};
use serde::Deserialize;
use serde_json::{Value, json};
use std::collections::BTreeMap;

pub(super) async fn describe(call: &Call) -> Result<Response, KmsError> {
    let request: KeyRequest = call.parameters()?;
    let named = call.key(&request.key_id).await?;
    let name = named.key.name().as_str();
    // AWS lists algorithms under a field whose name depends on the key's usage.
    let (spec, usage, algorithms_field, algorithm) = match named.key.public().purpose {
        Purpose::Decrypt | Purpose::Wrap => {
            (SYMMETRIC_DEFAULT, "ENCRYPT_DECRYPT", "EncryptionAlgorithms", SYMMETRIC_DEFAULT)
        }
        Purpose::Sign => {
            let scheme = Scheme::from_key(&named.key)?;
            (sign::key_spec(scheme), "SIGN_VERIFY", "SigningAlgorithms", sign::algorithm(scheme))
        }
        Purpose::Derive => {
            let text = format!("key {name} derives, and AWS KMS has no such kind of key");
            return Err(KmsError::new(FailureKind::NotFound, text));
        }
    };
    let state = call.client.key_state(name).await?.state;
    // AWS has one state for a key, so a pending deletion hides that it is disabled.
    let key_state = match state.deletion {
        Some(_) => "PendingDeletion",
        None if state.disabled.includes(named.key.version()) => "Disabled",
        None => "Enabled",
    };
    // A rotation changes neither the date of the creation nor the origin.
    let first = call.client.key_version(name, KeyVersion::FIRST).await?;
    let creation = first.verified().order();
    // Only the order for an import names a dealer: the owner of the key.
    let is_imported = creation.terms().is_some_and(|terms| terms.dealer.is_some());
    // AWS states dates in seconds. `CustomerMasterKeySpec` is the former name of `KeySpec`.
    let mut metadata = json!({
        "AWSAccountId": named.prefix.account(),
        "KeyId": name,
        "Arn": named.arn(),
        "CreationDate": creation.order().issued_at.0 / 1000,
        "Description": state.description,
        "Enabled": key_state == "Enabled",
        "KeyState": key_state,
        "KeyManager": "CUSTOMER",
        "Origin": if is_imported { "EXTERNAL" } else { "AWS_KMS" },
        "MultiRegion": false,
        "KeySpec": spec,
        "CustomerMasterKeySpec": spec,
        "KeyUsage": usage,
        algorithms_field: [algorithm],
    });
    if let Some(deletion) = state.deletion {
        metadata["DeletionDate"] = json!(deletion.0 / 1000);
    }
    Ok(reply(&json!({ "KeyMetadata": metadata })))
}

/// The parameters of a listing.
#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct Listing {
    key_id: Option<String>,
    limit: Option<usize>,
    /// The name of the page's first entry. Unlike a position, it stays valid when keys are added.
    marker: Option<String>,
}

pub(super) async fn list(call: &Call) -> Result<Response, KmsError> {
    let listing: Listing = call.parameters()?;
    let entries = visible_keys(call).await?.into_iter().map(|key| {
        let entry = json!({ "KeyId": key.name, "KeyArn": call.prefix.key(&key.name) });
        (key.name, entry)
    });
    listing.page("Keys", entries.collect())
}

pub(super) async fn list_aliases(call: &Call) -> Result<Response, KmsError> {
    let listing: Listing = call.parameters()?;
    let mut keys = visible_keys(call).await?;
    if let Some(id) = &listing.key_id {
        // The id can be an alias or an ARN, so resolve it to the key's name.
        let named = call.key(id).await?;
        keys.retain(|key| key.name == named.key.name().as_str());
    }
    let mut entries = BTreeMap::new();
    for key in keys {
        for alias in key.aliases {
            let entry = json!({
                "AliasName": format!("alias/{alias}"),
                "AliasArn": call.prefix.alias(&alias),
                "TargetKeyId": key.name,
            });
            entries.insert(alias, entry);
        }
    }
    listing.page("Aliases", entries)
}

pub(super) async fn list_tags(call: &Call) -> Result<Response, KmsError> {
    let listing: Listing = call.parameters()?;
    let named = call.key(listing.key_id.as_deref().unwrap_or_default()).await?;
    let state = call.client.key_state(named.key.name().as_str()).await?.state;
    let entries = state.tags.iter().map(|tag| {
        let entry = json!({ "TagKey": tag.name.as_str(), "TagValue": tag.value.as_str() });
        (tag.name.to_string(), entry)
    });
    listing.page("Tags", entries.collect())
}

/// Returns the keys that DescribeKey can describe.
async fn visible_keys(call: &Call) -> Result<Vec<KeySummary>, KmsError> {
    let mut keys = call.backend.keys().await?;
    keys.retain(|key| {
        key.purpose != Purpose::Derive.as_str()
            && key.state != "pending"
            && key.lifecycle != "destroyed"
    });
    Ok(keys)
}

impl Listing {
    fn page(self, field: &str, entries: BTreeMap<String, Value>) -> Result<Response, KmsError> {
        let limit = self.limit.unwrap_or(DEFAULT_PAGE);
        check_range("Limit", limit, MAX_PAGE)?;
        // A marker is the name of its page's first entry, so no state is kept between calls.
        let mut rest = entries.range(self.marker.unwrap_or_default()..);
        // `by_ref` leaves the iterator usable, to see below whether more entries follow.
        let page: Vec<_> = rest.by_ref().take(limit).map(|(_, entry)| entry).collect();
        Ok(reply(&match rest.next() {
            Some((next, _)) => json!({ field: page, "Truncated": true, "NextMarker": next }),
            None => json!({ field: page, "Truncated": false }),
        }))
    }
}

// The numbers of entries in a page of ListKeys at AWS.
const DEFAULT_PAGE: usize = 100;
const MAX_PAGE: usize = 1000;
