//! Descriptions and listings of the keys that are granted to the gateway.

use super::{
    call::{Call, KeyRequest, NamedKey, check_range, reply},
    directory::END,
    error::KmsError,
    key_id,
    spec::Spec,
    tags,
};
use crate::base::FailureKind;
use axum::response::Response;
use quorate_sdk::{Key, KeyName, KeySummary, KeyVersion, Millis, types::SetKeyState};
use serde::Deserialize;
use serde_json::{Value, json};
use std::collections::BTreeMap;

pub(super) async fn describe(call: &Call) -> Result<Response, KmsError> {
    let request: KeyRequest = call.parameters()?;
    let named = call.key(&request.key_id).await?;
    metadata(call, &named, &call.state(&named).await?).await
}

/// Returns the answer of DescribeKey and CreateKey.
pub(super) async fn metadata(
    call: &Call,
    named: &NamedKey,
    state: &SetKeyState,
) -> Result<Response, KmsError> {
    let spec = Spec::from_key(&named.key, Some(state))?;
    let (usage, algorithms_field) = spec.usage();
    // AWS has one state for a key, so a pending deletion hides that it is disabled.
    let key_state = match state.deletion {
        Some(_) => "PendingDeletion",
        None if state.disabled.includes(named.key.version()) => "Disabled",
        None => "Enabled",
    };
    // A rotation changes neither the date of the creation nor the origin behind an id.
    let first = if key_id::is_versioned(&named.key) {
        named.key.clone()
    } else {
        call.client.version_record(named.name(), KeyVersion::FIRST).await?
    };
    // Only the order for an import names a dealer: the owner of the key.
    let is_imported = first.verified().order().terms().is_some_and(|terms| terms.dealer.is_some());
    // `CustomerMasterKeySpec` is the former name of `KeySpec`.
    let mut metadata = json!({
        "AWSAccountId": named.prefix.account,
        "KeyId": named.id,
        "Arn": named.arn(),
        "CreationDate": seconds(created(&first)),
        "Description": state.description,
        "Enabled": key_state == "Enabled",
        "KeyState": key_state,
        "KeyManager": "CUSTOMER",
        "Origin": if is_imported { "EXTERNAL" } else { "AWS_KMS" },
        "MultiRegion": false,
        "KeySpec": spec.name,
        "CustomerMasterKeySpec": spec.name,
        "KeyUsage": usage,
        algorithms_field: spec.algorithms(),
    });
    if let Some(deletion) = state.deletion {
        metadata["DeletionDate"] = json!(seconds(deletion));
    }
    Ok(reply(&json!({ "KeyMetadata": metadata })))
}

/// Returns the time at which a version was ordered.
pub(super) fn created(key: &Key) -> Millis {
    key.verified().order().order().issued_at
}

/// Returns a date as AWS states it.
pub(super) fn seconds(time: Millis) -> u64 {
    time.0 / 1000
}

/// The parameters of a listing.
#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
pub(super) struct Listing {
    pub(super) key_id: Option<String>,
    limit: Option<usize>,
    /// The name of the page's first entry. Unlike a position, it stays valid when keys are added.
    marker: Option<String>,
    resource_owners: Option<Vec<String>>,
}

pub(super) async fn list(call: &Call) -> Result<Response, KmsError> {
    let listing: Listing = call.parameters()?;
    let owners = listing.resource_owners.as_deref().unwrap_or_default();
    if let Some(other) = owners.iter().find(|owner| !OWNERS.contains(&owner.as_str())) {
        return Err(KmsError::not_among("ResourceOwners", other, &OWNERS));
    }
    // No other account shares keys with this one.
    if !owners.is_empty() && !owners.iter().any(|owner| owner == OWNERS[0]) {
        return listing.page("Keys", BTreeMap::new());
    }
    let is_visible = |key: &KeySummary| {
        exists(key)
            && !call.directory.is_marker(&key.name)
            && !key.tags.iter().any(|(name, _)| name == tags::ALIAS)
    };
    let from = Listing::name_marker(listing.marker())?;
    let keys = call.directory.list(from, END, listing.limit()? + 1, &is_visible).await?;
    let entries = keys.iter().map(|key| {
        let id = listed_id(call, key);
        (key.name.clone(), json!({ "KeyArn": call.prefix.key(&id), "KeyId": id }))
    });
    listing.page("Keys", entries.collect())
}

pub(super) fn exists(key: &KeySummary) -> bool {
    key.is_created() && key.lifecycle != "destroyed"
}

/// Returns the id of a listed key's newest version.
pub(super) fn listed_id(call: &Call, key: &KeySummary) -> String {
    let version = KeyVersion::new(key.version).unwrap_or(KeyVersion::FIRST);
    call.directory.id(&key.name, key_id::is_listed_versioned(key).then_some(version))
}

impl Listing {
    pub(super) fn limit(&self) -> Result<usize, KmsError> {
        let limit = self.limit.unwrap_or(DEFAULT_PAGE);
        check_range("Limit", limit, MAX_PAGE).map(|()| limit)
    }

    pub(super) fn marker(&self) -> &str {
        self.marker.as_deref().unwrap_or_default()
    }

    /// Refuses a marker that should be a key's name, and is none.
    pub(super) fn name_marker(name: &str) -> Result<&str, KmsError> {
        if name.is_empty() || KeyName::new(name).is_ok() {
            return Ok(name);
        }
        let text = "Marker must be the NextMarker of an earlier answer";
        Err(KmsError::named("InvalidMarkerException", FailureKind::Invalid, text))
    }

    pub(super) fn page(
        &self,
        field: &str,
        entries: BTreeMap<String, Value>,
    ) -> Result<Response, KmsError> {
        // A marker is the name of its page's first entry, so no state is kept between calls.
        let mut rest = entries.range(self.marker().to_owned()..);
        // `by_ref` leaves the iterator usable, to see below whether more entries follow.
        let page: Vec<_> = rest.by_ref().take(self.limit()?).map(|(_, entry)| entry).collect();
        Ok(reply(&match rest.next() {
            Some((next, _)) => json!({ field: page, "Truncated": true, "NextMarker": next }),
            None => json!({ field: page, "Truncated": false }),
        }))
    }
}

const OWNERS: [&str; 2] = ["SELF", "OTHER_ACCOUNTS_VIA_RAM"];
// The numbers of entries in a page of ListKeys at AWS.
const DEFAULT_PAGE: usize = 100;
const MAX_PAGE: usize = 1000;
