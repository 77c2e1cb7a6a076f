//! Finds the mandate in force over a name, its holders, and the keys that are its own.

use super::Access;
use crate::{
    local::{Local, board::Derived},
    records::{self, Read},
};
use quorate_board::{
    Held, Section,
    mandate::{self, Mandates},
};
use quorate_crypto::PublicKey;
use quorate_rpc::Fault;
use quorate_store::Store;
use quorate_types::{
    ChainId, Grantee, GroupName, Hash, KeyName, KeyVersion, SignedOrder,
    mandate::{Mandate, Warrant},
};
use std::{collections::BTreeSet, sync::Arc};

/// The index of the board's mandates.
pub(crate) type Index = Derived<Mandates>;

/// A mandate with the hash of its posting.
pub(crate) type InForce = (Hash, Mandate);

/// Returns the mandate in force over a name.
pub(crate) fn over(access: &Access, name: &KeyName) -> Result<Option<InForce>, Fault> {
    index(access)?.map_or(Ok(None), |index| in_force(access, index.over(name)))
}

/// Returns the mandate in force for a prefix.
pub(crate) fn of_prefix(access: &Access, prefix: &KeyName) -> Result<Option<InForce>, Fault> {
    index(access)?.map_or(Ok(None), |index| in_force(access, index.of_prefix(prefix)))
}

/// Returns whether a posting is a mandate that has taken effect, even if a later one has replaced it.
pub(crate) fn has_acted(access: &Access, held: &Held) -> Result<bool, Fault> {
    let Some((given, index)) = mandate::given(held).zip(index(access)?) else { return Ok(false) };
    let (list, hash) = (index.of_prefix(&given.prefix), held.posting.hash());
    let Some(at) = list.iter().position(|h| h.posting.hash() == hash) else { return Ok(false) };
    Ok(in_force(access, &list[..=at])?.is_some_and(|(last, _)| last == hash))
}

/// Returns the mandates that wait to replace the one in force.
pub(crate) fn successors(
    access: &Access,
    prefix: &KeyName,
    in_force: Hash,
) -> Result<Vec<Mandate>, Fault> {
    let Some(index) = index(access)? else { return Ok(Vec::new()) };
    let later = index.of_prefix(prefix).iter().skip_while(|h| h.posting.hash() != in_force).skip(1);
    let open = later.filter(|h| !crate::cooling::has_met_veto(&access.local, &h.posting.hash()));
    Ok(open.filter_map(mandate::given).cloned().collect())
}

/// Returns whether the mandate in force for a prefix has the holder of an earlier one; false in doubt.
pub(crate) fn has_same_holder(local: &Local, earlier: &Mandate) -> bool {
    let Ok(sheet) = local.sheet(Section::Mandates) else { return false };
    let (index, is_due) = (Mandates::new(&sheet), crate::cooling::due_check(local, None));
    let found = mandate::in_force(index.of_prefix(&earlier.prefix), local.now().wall, is_due);
    matches!(found, Ok(Some((_, mandate))) if mandate.holder.matches(&earlier.holder))
}

fn index(access: &Access) -> Result<Option<Arc<Mandates>>, Fault> {
    access.mandates.get(&access.local, Section::Mandates, Mandates::new)
}

fn in_force(access: &Access, list: &[Held]) -> Result<Option<InForce>, Fault> {
    let local = &*access.local;
    let is_due = crate::cooling::due_check(local, None);
    let found = mandate::in_force(list, local.now().wall, is_due)?;
    Ok(found.map(|(held, mandate)| (held.posting.hash(), mandate.clone())))
}

/// Returns whether a client holds a mandate. `vouched` are the groups of its issuers' statements.
pub(crate) fn holds(
    access: &Access,
    mandate: &Mandate,
    client: &PublicKey,
    vouched: &[GroupName],
) -> bool {
    match &mandate.holder {
        Grantee::Client { client: holder, .. } => holder == client,
        Grantee::Group(group) => is_member(access, group, client, vouched),
    }
}

/// Returns the prefixes whose mandate in force a client holds.
pub(crate) fn held_by(
    access: &Access,
    client: &PublicKey,
    vouched: &[GroupName],
) -> Result<BTreeSet<KeyName>, Fault> {
    let sheet = access.local.sheet(Section::Mandates)?;
    let is_held = |mandate: &Mandate| holds(access, mandate, client, vouched);
    let mut prefixes = BTreeSet::new();
    for given in sheet.0.values().filter_map(mandate::given).filter(|given| is_held(given)) {
        if of_prefix(access, &given.prefix)?.is_some_and(|(_, in_force)| is_held(&in_force)) {
            prefixes.insert(given.prefix.clone());
        }
    }
    Ok(prefixes)
}

/// Returns whether a client holds a mandate, or belongs to the group that can get its keys.
pub(crate) fn is_tenant(
    access: &Access,
    mandate: &Mandate,
    client: &PublicKey,
    vouched: &[GroupName],
) -> bool {
    holds(access, mandate, client, vouched)
        || mandate.grant_within.iter().any(|group| is_member(access, group, client, vouched))
}

fn is_member(access: &Access, group: &GroupName, client: &PublicKey, of: &[GroupName]) -> bool {
    access.groups.has(group, client) || of.contains(group)
}

/// Returns whether a holder has made a key under this prefix, by this mandate or an earlier one.
pub(crate) fn owns(store: &dyn Store, prefix: &KeyName, name: &KeyName) -> Read<bool> {
    // A later order for the first version changes nothing, so the birth decides if there is one.
    let founding = match records::record(store, name, KeyVersion::FIRST)? {
        Some(birth) => Some(birth.order),
        None => newest_creation(store, name, |version| version == KeyVersion::FIRST)?,
    };
    let warrant = founding.as_ref().and_then(Warrant::from_order);
    Ok(warrant.is_some_and(|warrant| warrant.mandate().prefix == *prefix))
}

/// Returns the newest order of a key's chain that creates or imports a wanted version.
pub(crate) fn newest_creation(
    store: &dyn Store,
    name: &KeyName,
    is_wanted: impl Fn(KeyVersion) -> bool,
) -> Read<Option<SignedOrder>> {
    let mut next = records::head_order(store, &ChainId::Key(name.clone()))?;
    while let Some(signed) = next {
        let order = records::parse_order(&signed)?;
        if order.action.create_key().is_some_and(|create| is_wanted(create.version)) {
            return Ok(Some(signed));
        }
        next = records::order(store, &order.predecessor)?;
    }
    Ok(None)
}
