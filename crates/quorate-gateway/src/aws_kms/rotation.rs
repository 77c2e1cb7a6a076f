//! The rotation of encryption keys, on demand and by a schedule in the key's state.
//!
//! Holders of a mandate cannot give standing orders, so the gateways run the schedules. A key is due
//! while its newest version is older than its last scheduled date. That needs no memory at a gateway.

use super::{
    call::{Call, KeyRequest, NamedKey, done, reply},
    directory::{Directory, END},
    error::KmsError,
    key_id,
    keys::{Listing, created, seconds},
    lifecycle::{change, managed_key, revise},
    tags,
};
use crate::{
    base::{Backend, Door, FailureKind},
    timing::{ROTATION_CHECK, ROTATION_RETRY},
};
use axum::response::Response;
use quorate_sdk::{
    Key, KeySummary, KeyVersion, Millis,
    types::{SetKeyState, authority::proof::Claim},
};
use serde::Deserialize;
use serde_json::json;
use std::{collections::BTreeMap, sync::Arc, time::SystemTime};

/// Rotations at every multiple of `days` after `since`. Its tag has both numbers.
#[derive(Clone, Copy)]
struct Schedule {
    days: u64,
    since: Millis,
}

impl Schedule {
    fn parse(tag: &str) -> Option<Self> {
        let (days, since) = tag.split_once('@')?;
        let days = days.parse::<u64>().ok().filter(|days| PERIODS.contains(days))?;
        Some(Self { days, since: Millis(since.parse().ok()?) })
    }

    fn from_state(state: &SetKeyState) -> Option<Self> {
        Self::parse(tags::get(state, SCHEDULE)?)
    }

    /// Returns the first scheduled date after a version's creation.
    fn next(self, newest: &Key) -> Millis {
        let period = self.days * Millis::DAY;
        let passed = created(newest).0.saturating_sub(self.since.0) / period;
        self.since.plus(passed.saturating_add(1).saturating_mul(period))
    }

    fn is_due(self, newest: &Key) -> bool {
        SystemTime::UNIX_EPOCH.elapsed().unwrap_or_default().as_millis()
            >= u128::from(self.next(newest).0)
    }
}

pub(super) async fn rotate(call: &Call) -> Result<Response, KmsError> {
    let named = managed_key(call, &call.parameters::<KeyRequest>()?.key_id).await?;
    require_rotatable(&named, &call.state(&named).await?)?;
    call.backend.rotate_key(named.name(), None).await?;
    Ok(reply(&json!({ "KeyId": named.id })))
}

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct EnableRequest {
    key_id: String,
    rotation_period_in_days: Option<u64>,
}

pub(super) async fn enable(call: &Call) -> Result<Response, KmsError> {
    let request: EnableRequest = call.parameters()?;
    let days = request.rotation_period_in_days.unwrap_or(365);
    if !PERIODS.contains(&days) {
        return Err(KmsError::invalid("RotationPeriodInDays must be 90 to 2560"));
    }
    let named = managed_key(call, &request.key_id).await?;
    let edit = |state: &mut SetKeyState, now: Millis| -> Result<(), KmsError> {
        require_rotatable(&named, state)?;
        // Repeating the call must not postpone the rotation.
        let since = Schedule::from_state(state).map_or(now, |schedule| schedule.since);
        tags::set(state, SCHEDULE, Some(format!("{days}@{}", since.0).as_str()))
    };
    change(call, &named, Claim::Gives, &edit).await?;
    Ok(done())
}

pub(super) async fn disable(call: &Call) -> Result<Response, KmsError> {
    let named = managed_key(call, &call.parameters::<KeyRequest>()?.key_id).await?;
    let edit = |state: &mut SetKeyState, _: Millis| -> Result<(), KmsError> {
        require_active(&named, state)?;
        tags::set(state, SCHEDULE, None)
    };
    change(call, &named, Claim::Gives, &edit).await?;
    Ok(done())
}

fn require_rotatable(named: &NamedKey, state: &SetKeyState) -> Result<(), KmsError> {
    if key_id::is_versioned(&named.key) {
        let reason = "as at AWS, only encryption keys rotate; create a key and move the alias";
        return Err(KmsError::unsupported("The rotation of this key", reason));
    }
    require_active(named, state)
}

fn require_active(named: &NamedKey, state: &SetKeyState) -> Result<(), KmsError> {
    named.require_kept(state)?;
    if state.disabled.includes(named.key.version()) {
        return Err(KmsError::new(FailureKind::Disabled, format!("{} is disabled.", named.arn())));
    }
    Ok(())
}

pub(super) async fn status(call: &Call) -> Result<Response, KmsError> {
    let named = call.own_key(&call.parameters::<KeyRequest>()?.key_id).await?;
    let state = call.state(&named).await?;
    // As at AWS, a pending deletion suspends the schedule.
    let schedule = Schedule::from_state(&state).filter(|_| state.deletion.is_none());
    let mut answer = json!({ "KeyId": named.id, "KeyRotationEnabled": schedule.is_some() });
    if let Some(schedule) = schedule {
        let newest = call.backend.fresh_key(named.name()).await?;
        answer["RotationPeriodInDays"] = json!(schedule.days);
        answer["NextRotationDate"] = json!(seconds(schedule.next(&newest)));
    }
    Ok(reply(&answer))
}

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct ListRequest {
    key_id: String,
    include_key_material: Option<String>,
}

pub(super) async fn list(call: &Call) -> Result<Response, KmsError> {
    let (request, listing): (ListRequest, Listing) = (call.parameters()?, call.parameters()?);
    let lists_all = match request.include_key_material.as_deref() {
        None => false,
        Some(choice) if MATERIAL.contains(&choice) => choice == MATERIAL[0],
        Some(other) => return Err(KmsError::not_among("IncludeKeyMaterial", other, &MATERIAL)),
    };
    let named = call.own_key(&request.key_id).await?;
    let state = call.state(&named).await?;
    // The key behind a version's own id never rotates.
    if key_id::is_versioned(&named.key) {
        return listing.page("Rotations", BTreeMap::new());
    }
    let newest = call.backend.fresh_key(named.name()).await?;
    let mut entries = BTreeMap::new();
    for key in call.client.versions(&newest).await? {
        let is_current = key.version() == newest.version();
        let mut entry = json!({
            "KeyId": named.id,
            "KeyMaterialId": hex::encode(key.verified().order().hash().as_bytes()),
            "KeyMaterialState": if is_current { "CURRENT" } else { "NON_CURRENT" },
        });
        if key.version() != KeyVersion::FIRST {
            let is_automatic = automatic(&state).any(|version| version == key.version().get());
            entry["RotationDate"] = json!(seconds(created(&key)));
            entry["RotationType"] = json!(if is_automatic { "AUTOMATIC" } else { "ON_DEMAND" });
        } else if !lists_all {
            continue;
        }
        entries.insert(format!("{:04}", key.version().get()), entry);
    }
    listing.page("Rotations", entries)
}

/// Returns the versions that a schedule has made, the newest first.
fn automatic(state: &SetKeyState) -> impl Iterator<Item = u32> {
    tags::get(state, AUTOMATIC).unwrap_or_default().split(',').filter_map(|text| text.parse().ok())
}

/// Rotates the keys that are due, until the gateway stops.
pub(super) async fn run_schedules(door: Door, directory: Arc<Directory>) {
    loop {
        let result = door.observe("AutomaticRotation", rotate_due(&door, &directory)).await;
        tokio::time::sleep(if result.is_ok() { ROTATION_CHECK } else { ROTATION_RETRY }).await;
    }
}

async fn rotate_due(door: &Door, directory: &Directory) -> Result<(), KmsError> {
    let prefix = directory.key_prefix().unwrap_or_default();
    let (mut from, end, mut result) = (prefix.to_owned(), format!("{prefix}{END}"), Ok(()));
    loop {
        let keys = directory.list(&from, &end, SWEEP_PAGE + 1, &|_| true).await?;
        for listed in keys.iter().take(SWEEP_PAGE) {
            // One key's failure must not keep the others from their rotation.
            if let Err(error) = rotate_if_due(door.backend(), listed).await {
                tracing::warn!(key = listed.name, %error, "cannot rotate a key by its schedule");
                result = Err(error);
            }
        }
        match keys.get(SWEEP_PAGE) {
            Some(next) if next.name > from => from.clone_from(&next.name),
            _ => return result,
        }
    }
}

async fn rotate_if_due(backend: &Backend, listed: &KeySummary) -> Result<(), KmsError> {
    let (name, client) = (listed.name.as_str(), backend.client());
    let tag = listed.tags.iter().find(|(tag, _)| tag == SCHEDULE);
    let hint = tag.and_then(|(_, value)| Schedule::parse(value));
    let (Some(hint), Some(version)) = (hint, KeyVersion::new(listed.version)) else {
        return Ok(());
    };
    // The version's pin answers, so a key that is not due costs no request.
    if !listed.lifecycle.is_empty() || !hint.is_due(&client.version_record(name, version).await?) {
        return Ok(());
    }
    let (newest, state) = (client.key_record(name).await?, client.key_state(name).await?.state);
    if !Schedule::from_state(&state).is_some_and(|schedule| schedule.is_due(&newest))
        || state.deletion.is_some()
        || state.disabled.includes(newest.version())
        || key_id::is_versioned(&newest)
    {
        return Ok(());
    }
    // The note comes first: after a crash the key is still due, and gets this very version.
    let next = newest.version().get() + 1;
    let note = |state: &mut SetKeyState, _: Millis| -> Result<(), KmsError> {
        let earlier = automatic(state).filter(|version| *version != next);
        let versions = [next].into_iter().chain(earlier).take(MAX_NOTED);
        let text = versions.map(|version| version.to_string()).collect::<Vec<_>>().join(",");
        tags::set(state, AUTOMATIC, Some(text.as_str()))
    };
    revise(backend, name, Claim::Gives, &note).await?;
    // Another gateway may have been faster. If it is still at work, both get its version.
    if client.key_record(name).await?.version() == newest.version() {
        let version = backend.rotate_key(name, None).await?.version().get();
        tracing::info!(key = name, version, "rotated a key by its schedule");
    }
    Ok(())
}

const SCHEDULE: &str = "aws-kms:rotation";
const AUTOMATIC: &str = "aws-kms:automatic-versions";
/// The versions that fit that tag: twelve years at the shortest period.
const MAX_NOTED: usize = 50;
/// The periods that AWS permits, in days.
const PERIODS: std::ops::RangeInclusive<u64> = 90..=2560;
const MATERIAL: [&str; 2] = ["ALL_KEY_MATERIAL", "ROTATIONS_ONLY"];
/// The keys in memory at a time while schedules are checked.
const SWEEP_PAGE: usize = 2000;
