//! Decides whether an order only restores access that this node has lately served.
//!
//! A grant to a group and a place in that group give access together. So neither returns quickly once
//! the other side has gained something new, which the two never gave at the same time.

use super::{allowed, groups::tenants, is_overtaken, wait_under};
use crate::{
    access,
    approvals::Rules,
    authority::values::grants_at_birth,
    cooling,
    local::Local,
    records::{
        self, ClientStatus, Read, RecordError,
        former::{self, Former, Side},
    },
};
use quorate_board::{
    Notice, Section, VerifiedPosting,
    cooling::{MAX_WAIT, subject},
    mandate::given,
    rollback::{self, entries, is_about_access, unanimous},
};
use quorate_rpc::Fault;
use quorate_store::{Batch, Store};
use quorate_types::{
    Action, Grantee, GroupName, KeyName, Millis, Order, Revised, VerifiedOrder,
    authority::meet::{effect, meet},
};
use std::collections::BTreeSet;

/// Returns the wait of an order that has all operators' signatures, if those shorten it.
pub(crate) fn wait(local: &Local, order: &Order) -> Result<Option<u64>, Fault> {
    let (waits, sheet) = (cooling::waits(local)?, local.sheet(Section::Cooling)?);
    let short = rollback::in_force(&sheet, |hash| cooling::has_passed(local, hash));
    if short.0.is_empty() || !is_about_access(&order.action) {
        return Ok(None);
    }
    let quick = wait_under(local, &rollback::shortened(&waits, &short), order)?;
    let is_shorter = quick < wait_under(local, &waits, order)?;
    Ok((is_shorter && restores(local, &order.action)?).then_some(quick))
}

/// Returns the short wait of an announcement, if it is that of a quick rollback.
pub(crate) fn wait_of(local: &Local, announced: &VerifiedPosting) -> Result<Option<u64>, Fault> {
    if announced.is_move() || !is_watched(local)? {
        return Ok(None);
    }
    unanimous(announced, &local.cluster()).map_or(Ok(None), |order| wait(local, &order))
}

/// Remembers what an order is about to withdraw, and, if it `applies`, to give.
///
/// This commits before the order does. After a crash in between, the stored value was still served at
/// that time, and a gain that never came only prevents a rollback.
pub(crate) fn note(local: &Local, order: &VerifiedOrder, applies: bool) -> Result<(), Fault> {
    let (store, failed) = (&*local.store, |e: RecordError| e.fault(local));
    let (stated, now) = (order.order(), local.now().wall);
    let Some((about, _)) = stated.action.revises() else { return Ok(()) };
    if !is_about_access(&stated.action) || !is_watched(local)? {
        return Ok(());
    }
    let (value, mut batch) = (served(store, &about).map_err(failed)?, None);
    if applies && !restores(local, &stated.action).unwrap_or(false) {
        for group in groups(&gains(&value, &stated.action)) {
            let so_far = batch.take().unwrap_or_else(Batch::new);
            batch = Some(former::put_gained(so_far, &group, side(&stated.action), now));
        }
    } else if applies {
        count_use(local, order)?;
    }
    // A node that joins or returns goes through old values, which ended long ago at its peers. A
    // holder reverses its own orders without a wait.
    if effect(&value, &stated.action).withdraws
        && order.warrant().is_none()
        && stated.roster_hash == local.cluster().roster_hash()
    {
        let mut values = former::values(store, &about, now).map_err(failed)?;
        values.push(Former { until: now.min(stated.expires_at), value });
        batch = Some(former::put_values(batch.unwrap_or_else(Batch::new), &about, values));
    }
    batch.map_or(Ok(()), |batch| store.commit(batch).map_err(|e| local.store_fault(&e)))
}

fn count_use(local: &Local, order: &VerifiedOrder) -> Result<(), Fault> {
    for held in local.sheet(Section::Waiting)?.0.values() {
        if subject(&held.posting) == order.hash() && wait_of(local, &held.posting)?.is_some() {
            local.metrics.rollbacks_applied.inc();
            tracing::warn!(order = %order.hash(), "a quick rollback takes effect");
            break;
        }
    }
    Ok(())
}

/// Returns whether the cluster has ever had a rule about rollbacks. Others keep no former values.
fn is_watched(local: &Local) -> Result<bool, Fault> {
    Ok(rollback::rules(&*local.sheet(Section::Cooling)?).next().is_some())
}

fn restores(local: &Local, action: &Action) -> Result<bool, Fault> {
    let Some((since, groups)) = withdrawal(local, action).map_err(|e| e.fault(local))? else {
        return Ok(false);
    };
    let other = if side(action) == Side::Members { Side::Grants } else { Side::Members };
    for group in &groups {
        if has_gained(local, group, other, since)? {
            return Ok(false);
        }
    }
    Ok(!may_evade_approvals(local, action, since)?)
}

/// Returns the earliest time at which one of an action's gains was withdrawn, and the groups that they
/// concern; `None` if it has no gain, or one that cannot be restored.
fn withdrawal(local: &Local, action: &Action) -> Read<Option<(Millis, BTreeSet<GroupName>)>> {
    let store = &*local.store;
    let Some((about, _)) = action.revises() else { return Ok(None) };
    let values = former::values(store, &about, local.now().wall)?;
    let (gains, mut times) = (gains(&served(store, &about)?, action), Vec::new());
    for gain in &gains {
        let covering = values.iter().filter(|former| !effect(&former.value, gain).gives);
        match covering.map(|former| former.until).max() {
            Some(until) if may_return(store, gain)? => times.push(until),
            _ => return Ok(None),
        }
    }
    Ok(times.into_iter().min().map(|since| (since, groups(&gains))))
}

/// Neither a revoked client nor an issuer returns quickly.
fn may_return(store: &dyn Store, gain: &Action) -> Read<bool> {
    let client = match gain {
        Action::SetAccess(access) => match access.grants.first().map(|grant| &grant.to) {
            Some(Grantee::Client { client, .. }) => Some(client),
            _ => return Ok(true),
        },
        Action::SetGroup(group) => group.members.first().map(|member| &member.client),
        _ => None,
    };
    let Some(client) = client else { return Ok(false) };
    Ok(records::client(store, client)? != Some(ClientStatus::Revoked))
}

/// Returns whether one side of a group has gained something new since a time, or is about to.
fn has_gained(local: &Local, group: &GroupName, own: Side, since: Millis) -> Result<bool, Fault> {
    let (store, failed) = (&*local.store, |e: RecordError| e.fault(local));
    let (mandates, tenant) = (local.sheet(Section::Mandates)?, Grantee::Group(group.clone()));
    // Under a mandate a group gains keys at any time.
    let confirmed = mandates.0.values().filter(|held| held.confirmed.is_some());
    let is_tenant = confirmed.filter_map(given).flat_map(tenants).any(|other| other == tenant);
    if former::gained(store, group, own).map_err(failed)? >= Some(since)
        || (own == Side::Grants && is_tenant)
    {
        return Ok(true);
    }
    let waiting = local.sheet(Section::Waiting)?;
    let open = waiting
        .live(local.now().wall)
        .filter(|held| !cooling::has_met_veto(local, &held.posting.hash()));
    for order in open.filter_map(|held| held.posting.order()) {
        let action = &order.action;
        let Some((about, _)) = action.revises().filter(|_| side(action) == own) else { continue };
        if groups(&gains(&served(store, &about).map_err(failed)?, action)).contains(group)
            && !is_overtaken(local, order).map_err(failed)?
            && withdrawal(local, action).map_err(failed)?.is_none()
        {
            return Ok(true);
        }
    }
    Ok(false)
}

/// Returns whether restored access might need fewer approvals than it did: a rule was replaced since,
/// or it binds a group, which the client may have left.
fn may_evade_approvals(local: &Local, action: &Action, since: Millis) -> Result<bool, Fault> {
    let sheet = local.sheet(Section::Approvers)?;
    let replacing = sheet.0.values().filter_map(|held| match held.posting.notice() {
        Notice::ApprovalRule(rule) if !rule.replaces.is_empty() => Some((held, rule)),
        _ => None,
    });
    // A replacement acts only after its cooling-off, whose end the node has not stored.
    let recent =
        replacing.filter(|(held, _)| held.confirmed.is_some_and(|at| at.plus(MAX_WAIT) >= since));
    let mut keys: BTreeSet<KeyName> = recent.map(|(_, rule)| rule.key.clone()).collect();
    let rules = Rules::new(&sheet);
    let own = if let Action::SetGroup(group) = action { Some(&group.name) } else { None };
    for key in rules.keys() {
        for (_, rule) in rules.in_force(local, key)?.iter() {
            match &rule.grantee {
                Some(Grantee::Group(bound)) if Some(bound) == own => return Ok(true),
                Some(Grantee::Group(_)) => _ = keys.insert(key.clone()),
                _ => {}
            }
        }
    }
    let Some(own) = own.cloned().map(Grantee::Group) else {
        return Ok(action.key().is_some_and(|key| keys.contains(key)));
    };
    for key in &keys {
        let grants = access::held(&*local.store, key).map_err(|e| e.fault(local))?;
        if grants.is_some_and(|access| access.grants.iter().any(|grant| grant.to == own)) {
            return Ok(true);
        }
    }
    Ok(false)
}

/// Returns what a subject allows. Until a key's first order about access, that is what all its versions
/// grant, since such an order opens them all.
fn served(store: &dyn Store, about: &Revised) -> Read<Action> {
    let value = allowed(store, about)?;
    let (Revised::Access(name), Some((_, 0))) = (about, value.revises()) else { return Ok(value) };
    let versions = grants_at_birth(store, name)?.into_iter().map(Action::SetAccess);
    Ok(versions.fold(value, |all, version| meet(&all, &version)))
}

fn gains(served: &Action, action: &Action) -> Vec<Action> {
    entries(action).into_iter().filter(|entry| effect(served, entry).gives).collect()
}

/// Returns the groups that gain a grant, a member or an issuer.
fn groups(gains: &[Action]) -> BTreeSet<GroupName> {
    let groups = gains.iter().filter_map(|gain| match gain {
        Action::SetAccess(access) => match &access.grants.first()?.to {
            Grantee::Group(name) => Some(name.clone()),
            Grantee::Client { .. } => None,
        },
        Action::SetGroup(group) => Some(group.name.clone()),
        _ => None,
    });
    groups.collect()
}

fn side(action: &Action) -> Side {
    if matches!(action, Action::SetGroup(_)) { Side::Members } else { Side::Grants }
}
