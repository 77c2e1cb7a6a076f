//! What two values of one subject both allow, and by that what an order gives and withdraws.

use super::Effect;
use crate::{
    orders::{
        access::{KeyGrant, Limits, MAX_REQUIRED, Required, SetAccess},
        action::Action,
        demands::Demands,
        group::{Issuer, SetGroup},
        key_state::{Disabled, SetKeyState},
    },
    requests::{
        claims::{MAX_CLAIMS, RequiredClaim},
        suite::Operation,
    },
};

/// Narrows `value` to what `other` allows too. Its revision, names and tags stay. An action about
/// another kind of subject changes nothing.
#[must_use]
pub fn meet(value: &Action, other: &Action) -> Action {
    let mut both = common(value, other);
    // A deletion stops all uses, also where it is not the base and so destroys nothing.
    if let (Action::SetKeyState(both), Action::SetKeyState(other)) = (&mut both, other)
        && both.deletion.is_none()
        && other.deletion.is_some()
    {
        both.disabled = Disabled::All;
    }
    both
}

/// Does [`meet`] without regard to deletions.
pub(super) fn common(value: &Action, other: &Action) -> Action {
    match (value, other) {
        (Action::SetAccess(a), Action::SetAccess(b)) => Action::SetAccess(access(a, b)),
        (Action::SetGroup(a), Action::SetGroup(b)) => Action::SetGroup(group(a, b)),
        (Action::SetKeyState(a), Action::SetKeyState(b)) => Action::SetKeyState(state(a, b)),
        // A new kind of value needs an arm above, or it would never count as giving or withdrawing.
        (
            Action::CreateKey(_)
            | Action::AddClient { .. }
            | Action::RevokeClient { .. }
            | Action::Reshare(_)
            | Action::SetKeyState(_)
            | Action::ImportKey(_)
            | Action::ExportKey(_)
            | Action::RotateKey(_)
            | Action::ResolveFork(_)
            | Action::SetAccess(_)
            | Action::SetGroup(_),
            _,
        ) => value.clone(),
    }
}

/// Returns the effect of replacing the value `before` by `after`.
#[must_use]
pub fn effect(before: &Action, after: &Action) -> Effect {
    let mut effect = Effect {
        gives: common(after, before) != *after,
        withdraws: common(before, after) != *before,
        cancels: false,
    };
    if let (Action::SetKeyState(before), Action::SetKeyState(after)) = (before, after) {
        // A deletion stops all uses at once. But it must expire like a grant, since it destroys.
        let (old, new) = (before.version_deletions(), after.version_deletions());
        let deletes = after.deletion.is_some() && after.deletion != before.deletion
            || new.iter().any(|(version, at)| old.get(version) != Some(at));
        effect.withdraws |= deletes;
        effect.gives |= deletes || after.aliases.iter().any(|a| !before.aliases.contains(a));
        effect.cancels = before.deletion.is_some() && after.deletion.is_none()
            || old.keys().any(|version| !new.contains_key(version));
    }
    effect
}

fn access(a: &SetAccess, b: &SetAccess) -> SetAccess {
    let narrowed = |own: &KeyGrant| grant(own, b.grants.iter().find(|g| g.to.matches(&own.to))?);
    SetAccess { grants: a.grants.iter().filter_map(narrowed).collect(), ..a.clone() }
}

/// Returns `None` if no single grant states what both allow.
fn grant(a: &KeyGrant, b: &KeyGrant) -> Option<KeyGrant> {
    // An empty list stands for every operation but the signing of digests.
    let allows = |list: &[Operation], operation: &Operation| {
        list.contains(operation) || list.is_empty() && *operation != Operation::SignDigest
    };
    let (listed, other) = if a.operations.is_empty() { (b, a) } else { (a, b) };
    let mut operations = listed.operations.clone();
    operations.retain(|operation| allows(&other.operations, operation));
    let mut required = a.required.clone();
    // A name with a value implies the name alone.
    let is_implied = |entry: &Required| {
        entry.value.is_none() && a.required.iter().any(|own| own.name == entry.name)
    };
    required.extend(b.required.iter().filter(|entry| !is_implied(entry)).cloned());
    required.sort();
    required.dedup();
    let claims = claims(&a.claims, &b.claims)?;
    let is_stated = (!operations.is_empty() || listed.operations.is_empty())
        && required.len() <= MAX_REQUIRED
        && claims.len() <= MAX_CLAIMS;
    let limits = Limits {
        per_minute: least(a.limits.per_minute, b.limits.per_minute),
        per_day: least(a.limits.per_day, b.limits.per_day),
    };
    let until = least(a.until, b.until);
    is_stated.then(|| KeyGrant { to: a.to.clone(), until, operations, required, limits, claims })
}

/// Requires the names of both lists, with the values that both accept; `None` if a name has none.
fn claims(a: &[RequiredClaim], b: &[RequiredClaim]) -> Option<Vec<RequiredClaim>> {
    let mut both = a.to_vec();
    for other in b {
        // A claim without values accepts any.
        match both.iter_mut().find(|own| own.name() == other.name()) {
            None => both.push(other.clone()),
            Some(_) if other.values().is_empty() => {}
            Some(own) if own.values().is_empty() => own.clone_from(other),
            Some(own) => {
                let shared = other.values().iter().filter(|value| own.values().contains(value));
                let shared: Vec<&str> = shared.map(String::as_str).collect();
                *own = RequiredClaim::new(other.name(), &shared).ok()?;
            }
        }
    }
    both.sort();
    Some(both)
}

/// Returns the lower of two bounds, where `None` is no bound.
fn least<T: Ord>(a: Option<T>, b: Option<T>) -> Option<T> {
    a.into_iter().chain(b).min()
}

fn group(a: &SetGroup, b: &SetGroup) -> SetGroup {
    let issuer = |own: &Issuer| {
        let other = b.issuers.iter().find(|issuer| issuer.key == own.key)?;
        Some(Issuer { longest: own.longest.min(other.longest), ..own.clone() })
    };
    SetGroup {
        members: a.members.iter().filter(|member| b.contains(&member.client)).cloned().collect(),
        issuers: a.issuers.iter().filter_map(issuer).collect(),
        ..a.clone()
    }
}

/// The deletion stays as it is: a node destroys nothing while a state has two values.
fn state(a: &SetKeyState, b: &SetKeyState) -> SetKeyState {
    let disabled = match (&a.disabled, &b.disabled) {
        (Disabled::Versions(a), Disabled::Versions(b)) => {
            let mut versions = [&a[..], b].concat();
            versions.sort();
            versions.dedup();
            Disabled::Versions(versions)
        }
        _ => Disabled::All,
    };
    let mut both = SetKeyState { disabled, ..a.clone() };
    let (own, other) = (a.demands(), b.demands());
    let demands = Demands {
        cosignatures: own.cosignatures.max(other.cosignatures),
        canaries: own.canaries || other.canaries,
        // Some version signs either way, so neither value is the narrower one.
        publish_ahead: own.publish_ahead,
        no_presignatures: own.no_presignatures || other.no_presignatures,
        no_first_engine: own.no_first_engine || other.no_first_engine,
    };
    if demands != own {
        both.set_demands(demands);
    }
    both
}
