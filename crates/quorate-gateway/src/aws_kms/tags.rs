//! Callers' tags, and the door's own settings, which are tags of the key too.
//!
//! AWS permits tags that Quorate does not, such as an empty value or a name with a space. Such a tag
//! is stored under a hash of its name, with the JSON array `[name, value]` as its value.

use super::{
    call::{Call, done},
    error::KmsError,
    key_id,
    keys::Listing,
    lifecycle::{change, managed_key},
};
use crate::base::FailureKind;
use axum::response::Response;
use quorate_sdk::types::{
    SetKeyState, Tag, TagName, TagValue, authority::proof::Claim, key_state::MAX_TAGS,
};
use serde::Deserialize;
use serde_json::json;
use std::fmt::Display;

/// The `KeySpec` of a key that derives.
pub(super) const SPEC: &str = "aws-kms:spec";
/// On a marker: the name of its alias, and that of the alias's key.
pub(super) const ALIAS: &str = "aws-kms:alias";
pub(super) const TARGET: &str = "aws-kms:target";
/// On a marker: the times of its alias's creation and last update, in seconds since 1970.
pub(super) const CREATED: &str = "aws-kms:created";
pub(super) const UPDATED: &str = "aws-kms:updated";

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
pub(super) struct AwsTag {
    tag_key: String,
    tag_value: String,
}

pub(super) async fn list(call: &Call) -> Result<Response, KmsError> {
    let listing: Listing = call.parameters()?;
    let named = call.key(listing.key_id.as_deref().unwrap_or_default()).await?;
    let state = call.state(&named).await?;
    let entries = state.tags.iter().filter_map(decode).map(|(name, value)| {
        let entry = json!({ "TagKey": name, "TagValue": value });
        (name, entry)
    });
    listing.page("Tags", entries.collect())
}

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct TagRequest {
    key_id: String,
    tags: Vec<AwsTag>,
}

pub(super) async fn add(call: &Call) -> Result<Response, KmsError> {
    let request: TagRequest = call.parameters()?;
    let named = managed_key(call, &request.key_id).await?;
    change(call, &named, Claim::Gives, &|state, _| put_all(state, &request.tags)).await?;
    Ok(done())
}

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct UntagRequest {
    key_id: String,
    tag_keys: Vec<String>,
}

pub(super) async fn remove(call: &Call) -> Result<Response, KmsError> {
    let request: UntagRequest = call.parameters()?;
    let named = managed_key(call, &request.key_id).await?;
    let names = &request.tag_keys;
    change(call, &named, Claim::Gives, &|state, _| {
        names.iter().try_for_each(|name| clear(state, name))
    })
    .await?;
    Ok(done())
}

/// Adds or replaces callers' tags.
pub(super) fn put_all(state: &mut SetKeyState, tags: &[AwsTag]) -> Result<(), KmsError> {
    for AwsTag { tag_key: name, tag_value: value } in tags {
        clear(state, name)?;
        if TagName::new(name.as_str()).is_ok() && TagValue::new(value.as_str()).is_ok() {
            set(state, name, Some(value.as_str()))?;
        } else {
            set(state, &escaped(name), Some(json!([name, value]).to_string().as_str()))?;
        }
        // The other places are kept for the settings of the door and of operators.
        if state.tags.iter().filter_map(decode).count() > MAX_CALLERS_TAGS {
            return Err(KmsError::limit(format!("a key has at most {MAX_CALLERS_TAGS} tags")));
        }
    }
    Ok(())
}

/// Removes a caller's tag in both its forms.
fn clear(state: &mut SetKeyState, name: &str) -> Result<(), KmsError> {
    if !(1..=128).contains(&name.chars().count()) {
        return Err(KmsError::invalid("TagKey must have 1 to 128 characters"));
    }
    if let Some(start) = RESERVED.iter().find(|start| name.starts_with(**start)) {
        return Err(refused(format!("a TagKey that begins with {start} is reserved")));
    }
    let escaped = escaped(name);
    state.tags.retain(|tag| tag.name.as_str() != name && tag.name.as_str() != escaped);
    Ok(())
}

/// Returns a tag as callers see it, unless it is a setting of the door.
fn decode(tag: &Tag) -> Option<(String, String)> {
    let (name, value) = (tag.name.as_str(), tag.value.as_str());
    if name.starts_with(ESCAPED) {
        return serde_json::from_str(value).ok();
    }
    (!name.starts_with(OWN)).then(|| (name.to_owned(), value.to_owned()))
}

fn escaped(name: &str) -> String {
    format!("{ESCAPED}{:032x}", key_id::hash("tag", name.as_bytes()))
}

pub(super) fn get<'a>(state: &'a SetKeyState, name: &str) -> Option<&'a str> {
    state.tags.iter().find(|tag| tag.name.as_str() == name).map(|tag| tag.value.as_str())
}

/// Sets a stored tag, or removes it if there is no value.
pub(super) fn set(
    state: &mut SetKeyState,
    name: &str,
    value: Option<&str>,
) -> Result<(), KmsError> {
    state.tags.retain(|tag| tag.name.as_str() != name);
    let Some(value) = value else { return Ok(()) };
    let value = TagValue::new(value).map_err(|_| {
        refused(
            "a TagValue has at most 256 bytes, or 249 together with a TagKey that is not 1 to 64 \
             of a-z A-Z 0-9 . _ - / :",
        )
    })?;
    state.tags.push(Tag { name: TagName::new(name).map_err(refused)?, value });
    state.tags.sort_by(|a, b| a.name.cmp(&b.name));
    Ok(())
}

pub(super) fn check_count(state: &SetKeyState) -> Result<(), KmsError> {
    if state.tags.len() > MAX_TAGS {
        return Err(KmsError::limit("the key has no room for this setting: remove a tag"));
    }
    Ok(())
}

fn refused(reason: impl Display) -> KmsError {
    KmsError::named("TagException", FailureKind::Invalid, reason)
}

const OWN: &str = "aws-kms:";
const ESCAPED: &str = "aws-kms:tag:";
/// The tags of AWS, of this door, of the XKS proxy, and operators' demands.
const RESERVED: [&str; 4] = ["aws:", OWN, "xks:", "quorate:"];
const MAX_CALLERS_TAGS: usize = 25;
