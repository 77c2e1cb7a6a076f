//! Aliases. Holders of a mandate cannot set Quorate's own, so a marker key stands for each alias.
//!
//! The marker's state names the alias's key, and one order changes it. Nodes never release a name,
//! so a deleted alias keeps its marker, without a target, for the next CreateAlias.

use super::{
    call::{Call, NamedKey, check_length, done},
    directory::END,
    error::KmsError,
    key_id::KeyId,
    keys::{self, Listing},
    lifecycle::{log_change, revise},
    tags::{self, ALIAS, CREATED, TARGET, UPDATED},
};
use crate::{aws, base::FailureKind};
use axum::response::Response;
use quorate_sdk::{
    Key, KeySummary, Millis, Purpose,
    types::{SetKeyState, authority::proof::Claim},
};
use serde::Deserialize;
use serde_json::{Value, json};
use std::collections::BTreeMap;

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct Request {
    alias_name: String,
    target_key_id: Option<String>,
}

pub(super) async fn create(call: &Call) -> Result<Response, KmsError> {
    let request: Request = call.parameters()?;
    let (alias, marker) = request.names(call)?;
    let target = request.target(call).await?;
    let exists = || {
        let text = format!("An alias with the name {} already exists", call.prefix.alias(alias));
        KmsError::named("AlreadyExistsException", FailureKind::Invalid, text)
    };
    // `alias/NAME` also stands for an operators' key, whose callers must not be redirected.
    if is_operators(call, alias).await? {
        return Err(exists());
    }
    // A crash after this leaves a marker without a target, which is a deleted alias.
    call.backend.create_key(&marker, Purpose::Derive, Purpose::Derive.suite()).await?;
    let edit = |state: &mut SetKeyState, now: Millis| -> Result<(), KmsError> {
        if tags::get(state, TARGET).is_some() {
            return Err(exists());
        }
        set_date(state, CREATED, now)?;
        set_date(state, UPDATED, now)?;
        tags::set(state, ALIAS, Some(alias))?;
        tags::set(state, TARGET, Some(target.name()))
    };
    revise(&call.backend, &marker, Claim::Gives, &edit).await?;
    Ok(done())
}

pub(super) async fn update(call: &Call) -> Result<Response, KmsError> {
    let request: Request = call.parameters()?;
    let (alias, marker) = request.names(call)?;
    let target = request.target(call).await?;
    // As at AWS, the alias's callers must be able to go on with the same operations.
    let usage = |key: &Key| match key.public().purpose {
        Purpose::Decrypt if !key.scheme().is_rsa() => Purpose::Wrap,
        purpose => purpose,
    };
    let before = current_target(call, alias).await?;
    if let Ok(before) = call.backend.key(&before).await
        && usage(&before) != usage(&target.key)
    {
        let is_oaep = [&before, &target.key].iter().any(|key| key.scheme().is_rsa_oaep());
        let same = if is_oaep { "type and KeyUsage" } else { "KeyUsage" };
        let text = format!("an alias can only move to a key with the same {same}");
        return Err(KmsError::invalid(text));
    }
    retarget(call, alias, &marker, Some(target.name())).await
}

pub(super) async fn delete(call: &Call) -> Result<Response, KmsError> {
    let request: Request = call.parameters()?;
    let (alias, marker) = request.names(call)?;
    current_target(call, alias).await?;
    retarget(call, alias, &marker, None).await
}

async fn retarget(
    call: &Call,
    alias: &str,
    marker: &str,
    target: Option<&str>,
) -> Result<Response, KmsError> {
    let born = keys::created(&call.backend.key(marker).await?);
    let edit = |state: &mut SetKeyState, now: Millis| -> Result<(), KmsError> {
        let before = tags::get(state, TARGET).ok_or_else(|| not_found(call, alias))?;
        // SPIRE repeats its targets four times a day, which would use up a marker's orders in three
        // years. It takes an alias for abandoned after two weeks.
        let updated = tags::get(state, UPDATED).and_then(|date| date.parse::<u64>().ok());
        let is_recent = |date: u64| date.abs_diff(keys::seconds(now)) < Millis::DAY / 1000;
        if target == Some(before) && updated.is_some_and(is_recent) {
            return Ok(());
        }
        // Earlier releases stored no dates.
        if tags::get(state, CREATED).is_none() {
            set_date(state, CREATED, born)?;
        }
        set_date(state, UPDATED, now)?;
        tags::set(state, TARGET, target)
    };
    revise(&call.backend, marker, Claim::Gives, &edit).await?;
    Ok(done())
}

fn set_date(state: &mut SetKeyState, tag: &str, time: Millis) -> Result<(), KmsError> {
    tags::set(state, tag, Some(&keys::seconds(time).to_string()))
}

/// Returns the name of an alias's key, and refuses an alias that callers cannot change.
async fn current_target(call: &Call, alias: &str) -> Result<String, KmsError> {
    if let Some(target) = call.directory.target(alias, true).await? {
        return Ok(target);
    }
    if is_operators(call, alias).await? {
        let text = format!("operators have given the name {alias}: see `quorate key describe`");
        return Err(KmsError::new(FailureKind::Denied, text));
    }
    Err(not_found(call, alias))
}

async fn is_operators(call: &Call, alias: &str) -> Result<bool, KmsError> {
    match aws::find_key(&call.backend, alias).await {
        Ok(_) => Ok(true),
        // A key that the gateway cannot see has no callers here.
        Err(failure) if matches!(failure.kind, FailureKind::NotFound | FailureKind::Denied) => {
            Ok(false)
        }
        Err(failure) => Err(failure.into()),
    }
}

fn not_found(call: &Call, alias: &str) -> KmsError {
    let text = format!("Alias {} is not found.", call.prefix.alias(alias));
    KmsError::new(FailureKind::NotFound, text)
}

impl Request {
    /// Returns the alias without `alias/`, and its marker. The refusals have the words of AWS.
    fn names(&self, call: &Call) -> Result<(&str, String), KmsError> {
        let name = self.alias_name.as_str();
        check_length("aliasName", name.len(), 256)?;
        if !name.bytes().all(|b| b.is_ascii_alphanumeric() || b":/_-".contains(&b)) {
            let rule = "satisfy regular expression pattern: ^[a-zA-Z0-9:/_-]+$";
            return Err(KmsError::constraint("aliasName", Some(name), rule));
        }
        let alias = name.strip_prefix("alias/").filter(|alias| !alias.is_empty());
        let alias = alias.ok_or_else(|| KmsError::invalid("Invalid identifier"))?;
        if alias.contains(':') {
            return Err(KmsError::invalid(format!(
                "{name} contains invalid characters for an alias"
            )));
        }
        if alias.starts_with("aws/") {
            let text = "The specified alias name is not valid.";
            return Err(KmsError::named("InvalidAliasNameException", FailureKind::Invalid, text));
        }
        let marker = call.directory.marker(alias).ok_or_else(|| call.operation.needs_mandate())?;
        log_change(call, name);
        Ok((alias, marker))
    }

    async fn target(&self, call: &Call) -> Result<NamedKey, KmsError> {
        let id = self.target_key_id.as_deref();
        let id = id.ok_or_else(|| KmsError::invalid("TargetKeyId is missing"))?;
        if KeyId::parse(id)?.is_alias {
            return Err(KmsError::invalid("Aliases must refer to keys. Not aliases"));
        }
        let named = call.key(id).await?;
        named.require_kept(&call.state(&named).await?)?;
        // An alias follows its key's rotations, so it cannot keep to an earlier version.
        if named.is_fixed && call.backend.key(named.name()).await?.version() > named.key.version() {
            return Err(KmsError::invalid("an alias cannot refer to a superseded version"));
        }
        Ok(named)
    }
}

/// Lists operators' aliases by their names, and then callers' by [`END`] and their markers' names.
pub(super) async fn list(call: &Call) -> Result<Response, KmsError> {
    let listing: Listing = call.parameters()?;
    let only = match &listing.key_id {
        Some(id) => Some(call.key(id).await?),
        None => None,
    };
    let mut entries = BTreeMap::new();
    let later_page = listing.marker().strip_prefix(END);
    if let Some(named) = &only {
        for alias in call.state(named).await?.aliases {
            entries.insert(alias.to_string(), entry(call, alias.as_str(), &call.id(&named.key)));
        }
    } else if later_page.is_none() {
        let keys = call.directory.operators_keys().await?;
        for key in keys.iter().filter(|key| keys::exists(key)) {
            let id = keys::listed_id(call, key);
            entries
                .extend(key.aliases.iter().map(|alias| (alias.clone(), entry(call, alias, &id))));
        }
    }
    let Some(stem) = call.directory.marker_stem() else { return listing.page("Aliases", entries) };
    let from = Listing::name_marker(later_page.unwrap_or_default())?.max(stem.as_str());
    let is_wanted = |marker: &KeySummary| {
        let is_only = |target: &str| only.as_ref().is_none_or(|named| named.name() == target);
        keys::exists(marker) && listed_tag(marker, TARGET).is_some_and(is_only)
    };
    let end = format!("{stem}{END}");
    for marker in call.directory.list(from, &end, listing.limit()? + 1, &is_wanted).await? {
        let (Some(alias), Some(target)) = (listed_tag(&marker, ALIAS), listed_tag(&marker, TARGET))
        else {
            continue;
        };
        let mut entry = entry(call, alias, &target_id(call, target).await?);
        // A date is never guessed: SPIRE deletes the keys of aliases that look old.
        for (field, tag) in [("CreationDate", CREATED), ("LastUpdatedDate", UPDATED)] {
            if let Some(date) = listed_tag(&marker, tag).and_then(|date| date.parse::<u64>().ok()) {
                entry[field] = date.into();
            }
        }
        entries.insert(format!("{END}{}", marker.name), entry);
    }
    listing.page("Aliases", entries)
}

/// Returns the id of an alias's key. The key's pin spares a listing most look-ups.
async fn target_id(call: &Call, name: &str) -> Result<String, KmsError> {
    let key = match call.client.pinned_key(name)? {
        Some(key) => Ok(key),
        None => call.backend.key(name).await,
    };
    match key {
        Ok(key) => Ok(call.id(&key)),
        // The alias has outlived its key or its grant, and its owner must see it to delete it.
        Err(failure) if failure.kind != FailureKind::Unavailable => {
            Ok(call.directory.id(name, None))
        }
        Err(failure) => Err(failure.into()),
    }
}

fn listed_tag<'a>(key: &'a KeySummary, name: &str) -> Option<&'a str> {
    key.tags.iter().find(|(own, _)| own == name).map(|(_, value)| value.as_str())
}

fn entry(call: &Call, alias: &str, id: &str) -> Value {
    json!({
        "AliasName": format!("alias/{alias}"),
        "AliasArn": call.prefix.alias(alias),
        "TargetKeyId": id,
    })
}
