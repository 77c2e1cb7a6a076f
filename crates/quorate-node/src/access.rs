//! Who may use which key.
//!
//! [`Access`] owns the known clients, the members of groups, and the counts of uses under limits.
//! Grants stay in the store. This file reads and writes them, and finds those that cover a request.

pub(crate) mod announced;
mod authentic;
pub(crate) mod clients;
mod denial;
pub(crate) mod freezes;
pub(crate) mod grantees;
pub(crate) mod groups;
pub(crate) mod mandates;
pub(crate) mod revisions;
pub(crate) mod usage;

pub(crate) use authentic::{Authentic, authenticate};
pub(crate) use denial::{Denial, bad_item};

use crate::{
    lifecycle::states,
    local::Local,
    records::{Read, RecordError, Scan, tag, tagged, values},
};
use clients::Clients;
use groups::{Groups, Vouched};
use quorate_rpc::Fault;
use quorate_store::{Batch, Store, Tree};
use quorate_types::{
    Action, Claims, Grantee, GroupName, KeyGrant, KeyName, Millis, Operation, RefusalReason,
    RequestHead, SetAccess, SetGroup, VerifiedOrder, Why, access::NotCovered,
};
use revisions::Newest;
use std::{collections::BTreeSet, sync::Arc};
use usage::Usage;

/// The parties that may use keys, and how much they have used.
pub(crate) struct Access {
    pub(crate) local: Arc<Local>,
    pub(crate) clients: Clients,
    pub(crate) groups: Groups,
    pub(crate) freezes: freezes::Frost,
    mandates: mandates::Index,
    usage: Usage,
}

impl Access {
    pub(crate) fn new(local: &Arc<Local>) -> Self {
        Self {
            local: Arc::clone(local),
            clients: Clients::default(),
            groups: Groups::default(),
            freezes: freezes::Frost::default(),
            mandates: mandates::Index::default(),
            usage: Usage::default(),
        }
    }
}

/// Returns the grants of a key, if an access order has set them.
pub(crate) fn held(store: &dyn Store, name: &KeyName) -> Read<Option<SetAccess>> {
    match revisions::newest(store, &access_key(name))? {
        Some(Newest { action: Action::SetAccess(access), .. }) => {
            values::allowed_access(store, access).map(Some)
        }
        Some(_) => Err(RecordError::Damaged("access to a key")),
        None => Ok(None),
    }
}

/// Returns a group, if an order has made it.
pub(crate) fn group(store: &dyn Store, name: &GroupName) -> Read<Option<SetGroup>> {
    match revisions::newest(store, &group_key(name))?.map(|newest| newest.action) {
        Some(Action::SetGroup(group)) => values::allowed_group(store, group).map(Some),
        Some(_) => Err(RecordError::Damaged("group")),
        None => Ok(None),
    }
}

/// Returns the newest revision of every group.
pub(crate) fn groups(store: &dyn Store) -> Read<Vec<SetGroup>> {
    let mut groups = Vec::new();
    for record in Scan::new(store, Tree::Orders, tag::GROUP) {
        match revisions::newest(store, &record?.0)?.map(|newest| newest.action) {
            Some(Action::SetGroup(group)) => groups.push(values::allowed_group(store, group)?),
            _ => return Err(RecordError::Damaged("group")),
        }
    }
    Ok(groups)
}

/// Returns whether the grants or the group in an order are already in effect. `Ok(false)` means
/// that the order may be applied now.
pub(crate) fn is_applied(local: &Local, order: &VerifiedOrder) -> Result<bool, Fault> {
    let action = &order.order().action;
    let store = &*local.store;
    let failed = |e: RecordError| e.fault(local);
    match action {
        Action::SetAccess(access) => {
            let name = &access.name;
            if states::tombstone(store, name).map_err(failed)?.is_some() {
                return Err(states::gone(name));
            }

            revisions::holds(local, &access_key(name), action, &format!("who may use key {name}"))
        }
        Action::SetGroup(group) => {
            let name = &group.name;
            revisions::holds(local, &group_key(name), action, &format!("group {name}"))
        }
        // `states::is_applied` compares the revisions of a key's state.
        Action::SetKeyState(_) => Ok(false),
        Action::CreateKey(_)
        | Action::AddClient { .. }
        | Action::RevokeClient { .. }
        | Action::Reshare(_)
        | Action::ImportKey(_)
        | Action::ExportKey(_)
        | Action::RotateKey(_)
        | Action::ResolveFork(_) => Ok(false),
    }
}

/// Replaces the grants of a key.
pub(crate) fn put(
    store: &dyn Store,
    batch: Batch,
    order: &VerifiedOrder,
    access: &SetAccess,
) -> Read<Batch> {
    let batch = batch.put(Tree::Orders, access_key(&access.name), order.hash().as_bytes().to_vec());
    let has_limits = access.grants.iter().any(|grant| grant.limits.any());
    // The mark shares this commit, so no restart finds a limit without a point to count from.
    if has_limits { usage::begin(store, batch) } else { Ok(batch) }
}

/// Replaces the members and issuers of a group.
pub(crate) fn put_group(batch: Batch, order: &VerifiedOrder, group: &SetGroup) -> Batch {
    batch.put(Tree::Orders, group_key(&group.name), order.hash().as_bytes().to_vec())
}

/// Removes the access order of a key, so that the grants of its creating orders apply again.
pub(crate) fn take_back(batch: Batch, name: &KeyName) -> Batch {
    batch.delete(Tree::Orders, access_key(name))
}

/// Removes a group, as if no order had created it.
pub(crate) fn take_back_group(batch: Batch, name: &GroupName) -> Batch {
    batch.delete(Tree::Orders, group_key(name))
}

/// Returns the newest access order of a key, and the newest order of each group that it names.
pub(crate) fn show(store: &dyn Store, name: &KeyName) -> Read<Vec<Newest>> {
    let Some(access) = revisions::newest(store, &access_key(name))? else { return Ok(Vec::new()) };
    // A set, so that each group's order is returned once.
    let named: BTreeSet<GroupName> = match &access.action {
        Action::SetAccess(access) => access.grants.iter().filter_map(group_of).cloned().collect(),
        _ => BTreeSet::new(),
    };
    let mut orders = vec![access];
    for name in named {
        orders.extend(revisions::newest(store, &group_key(&name))?);
    }
    Ok(orders)
}

fn group_of(grant: &KeyGrant) -> Option<&GroupName> {
    match &grant.to {
        Grantee::Group(name) => Some(name),
        Grantee::Client { .. } => None,
    }
}

/// Returns the grants of a key to a client, directly or through its groups.
pub(crate) fn grants<'a>(
    access: &Access,
    list: &'a SetAccess,
    head: &RequestHead,
    vouched: &[Vouched],
) -> Vec<&'a KeyGrant> {
    let is_in = |name: &GroupName| {
        access.groups.has(name, &head.client) || vouched.iter().any(|v| v.group == *name)
    };
    list.grants_for(head.client).filter(|grant| group_of(grant).is_none_or(&is_in)).collect()
}

/// Checks a grant like [`KeyGrant::covers`]. A key with a layer signs nothing but digests, so there
/// the permission to sign is enough.
pub(crate) fn covers<'a>(
    grant: &'a KeyGrant,
    head: &RequestHead,
    claims: &Claims,
    has_layer: bool,
    now: Millis,
) -> Result<(), NotCovered<'a>> {
    match grant.covers(head.operation, &head.context, claims, now) {
        Err(NotCovered::Operation) if has_layer && head.operation == Operation::SignDigest => {
            grant.covers(Operation::Sign, &head.context, claims, now)
        }
        other => other,
    }
}

/// Returns the grants that cover a request, or a refusal if none does.
pub(crate) fn covering<'a>(
    grants: &[&'a KeyGrant],
    head: &RequestHead,
    claims: &Claims,
    has_layer: bool,
    local: &Local,
) -> Result<Vec<&'a KeyGrant>, Denial> {
    let mut found = Vec::new();
    let mut denial = None;
    for grant in grants {
        match covers(grant, head, claims, has_layer, local.now().wall) {
            Ok(()) => found.push(*grant),
            // The unmet condition of a valid grant helps the client more than another grant's
            // expiry.
            Err(NotCovered::Ended) => {
                denial = denial.or(Some(Denial::from(RefusalReason::GrantExpired)))
            }
            Err(NotCovered::Operation) => denial = Some(unmet(Why::Operation)),
            Err(NotCovered::Required(entry)) => denial = Some(unmet(Why::Required(entry.clone()))),
            Err(NotCovered::Claim(claim)) => denial = Some(unmet(Why::Claim(claim.clone()))),
        }
    }
    if found.is_empty() {
        return Err(denial.unwrap_or_else(|| RefusalReason::NotGranted.into()));
    }
    // Prefer grants without limits, which can never refuse.
    found.sort_by_key(|grant| grant.limits.any());
    Ok(found)
}

/// Refuses for an unmet condition. Clients that do not read the detail see "not granted".
fn unmet(why: Why) -> Denial {
    Denial { why: Some(why), ..RefusalReason::NotGranted.into() }
}

fn access_key(name: &KeyName) -> Vec<u8> {
    tagged(tag::ACCESS, name.as_str().as_bytes())
}

fn group_key(name: &GroupName) -> Vec<u8> {
    tagged(tag::GROUP, name.as_str().as_bytes())
}
