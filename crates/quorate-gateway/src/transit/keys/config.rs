//! `config`, `trim`, and the two kinds of deletion. Rules and most texts are OpenBao's.

use super::description::describe;
use crate::{
    base::{Failure, FailureKind},
    transit::{KeyRequest, fields::Fields, policy::Policy, reply::Reply, unsupported},
};
use quorate_sdk::{KeyVersion, types::Disabled};

/// Changes the settings of a key with this newest version, or refuses.
type Edit<'a> = &'a (dyn Fn(&mut Policy, u32) -> Result<(), Failure> + Sync);

pub(in crate::transit) async fn configure(request: &KeyRequest<'_>) -> Result<Reply, Failure> {
    let fields = request.fields;
    refuse_options(fields)?;
    let edit = |policy: &mut Policy, latest: u32| {
        let before = policy.clone();
        // Zero is an earlier name of the first version.
        let decryption = fields.number("min_decryption_version")?.map(|version| version.max(1));
        let encryption = fields.number("min_encryption_version")?;
        if let Some(version) = decryption.filter(|version| *version != policy.min_decryption) {
            require(version <= latest, "min decryption version is above the latest key version")?;
            policy.set_min_decryption(version);
        }
        policy.min_encryption = encryption.unwrap_or(policy.min_encryption);
        policy.rotation_period = rotation_period(fields)?.unwrap_or(policy.rotation_period);
        if fields.has("deletion_allowed") {
            policy.deletion_allowed = fields.flag("deletion_allowed")?;
        }
        if *policy == before { Ok(()) } else { check_minimums(policy, latest) }
    };
    change(request, &edit).await
}

pub(in crate::transit) async fn trim(request: &KeyRequest<'_>) -> Result<Reply, Failure> {
    let minimum = request.fields.number("min_available_version")?;
    let minimum = minimum.ok_or_else(|| Failure::invalid("missing min_available_version"))?;
    let edit = |policy: &mut Policy, latest: u32| {
        require(
            minimum >= policy.min_available,
            "minimum available version cannot be decremented",
        )?;
        require(minimum > 0, "minimum available version should be positive")?;
        require(
            policy.min_encryption > 0,
            "minimum available version cannot be set when minimum encryption version is not set",
        )?;
        policy.min_available = minimum;
        check_minimums(policy, latest)
    };
    let mut reply = change(request, &edit).await?;
    reply
        .warn("the trimmed versions stay disabled; only operators can have their shares destroyed");
    Ok(reply)
}

/// Disables all versions of a key, or enables those from its minimum.
pub(in crate::transit) async fn soft_delete(
    request: &KeyRequest<'_>,
    restore: bool,
) -> Result<Reply, Failure> {
    let edit = |policy: &mut Policy, latest: u32| {
        if !restore {
            policy.disabled = Disabled::All;
        } else if policy.is_soft_deleted() {
            let retired = (1..policy.min_decryption.min(latest)).filter_map(KeyVersion::new);
            policy.disabled = Disabled::Versions(retired.collect());
        }
        Ok(())
    };
    change(request, &edit).await
}

pub(in crate::transit) async fn delete(request: &KeyRequest<'_>) -> Result<Reply, Failure> {
    let entry = request.existing().await?;
    if !entry.is_managed {
        return Err(unsupported(
            "deletion is not allowed for this key: only operators can delete it",
        ));
    }
    request.manager.clone()?;
    request.catalog.delete(entry.key.name().as_str()).await?;
    Ok(Reply::no_content())
}

async fn change(request: &KeyRequest<'_>, edit: Edit<'_>) -> Result<Reply, Failure> {
    let mut entry = request.existing().await?;
    let latest = entry.key.version().get();
    let mut wanted = entry.policy.clone();
    edit(&mut wanted, latest)?;
    // Tools write the whole configuration after each read, which needs no authority.
    let is_unchanged = wanted == entry.policy;
    let result = if !entry.is_managed {
        Err(unsupported("only operators can change this key, with `quorate key`"))
    } else if let Err(failure) = &request.manager {
        Err(failure.clone())
    } else {
        // Also if nothing changes: this may repeat a request that too few nodes have confirmed.
        let edit = |policy: &mut Policy| edit(policy, latest);
        request.catalog.configure(entry.key.name().as_str(), &edit).await
    };
    match result {
        Ok(policy) => entry.policy = policy,
        Err(Failure { kind: FailureKind::Unsupported | FailureKind::Denied, .. })
            if is_unchanged => {}
        Err(failure) => return Err(failure),
    }
    describe(request, &entry).await
}

fn check_minimums(policy: &Policy, latest: u32) -> Result<(), Failure> {
    let Policy { min_available, min_decryption, min_encryption, .. } = *policy;
    require(min_encryption <= latest, "min encryption version is above the latest key version")?;
    require(
        min_encryption == 0 || min_encryption >= min_decryption,
        "min encryption version must be greater than or equal to min decryption version",
    )?;
    require(
        min_available <= min_encryption.min(min_decryption),
        "min available version cannot be greater than min encryption or min decryption version",
    )
}

/// Returns `auto_rotate_period` in seconds.
pub(super) fn rotation_period(fields: Fields<'_>) -> Result<Option<u32>, Failure> {
    let period = fields.seconds("auto_rotate_period")?;
    require(
        !matches!(period, Some(1..3600)),
        "auto rotate period must be 0 to disable or at least an hour",
    )?;
    Ok(period)
}

/// Refuses the options that need the key itself, or a key elsewhere.
pub(super) fn refuse_options(fields: Fields<'_>) -> Result<(), Failure> {
    match UNSUPPORTED_OPTIONS.iter().find(|option| fields.is_set(option)) {
        Some(option) => Err(unsupported(format!(
            "{option} is not supported: a key exists only as shares on the nodes"
        ))),
        None => Ok(()),
    }
}

fn require(holds: bool, rule: &str) -> Result<(), Failure> {
    if holds { Ok(()) } else { Err(Failure::invalid(rule)) }
}

const UNSUPPORTED_OPTIONS: [&str; 5] = [
    "exportable",
    "allow_plaintext_backup",
    "external_key_ref",
    "managed_key_name",
    "managed_key_id",
];
