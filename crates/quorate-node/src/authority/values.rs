//! Merges orders into the values of subjects, which [`records::values`] stores.

use crate::records::{
    self, Read,
    values::{put_narrowing, read, stored},
};
use quorate_store::{Batch, Store};
use quorate_types::{
    Action, Hash, KeyName, Revised, SetAccess, SetGroup, SetKeyState, VerifiedOrder,
    authority::{
        Lineage, Link, Value,
        proof::Admission,
        verdict::{self, Standing, Verdict},
    },
};
use std::cell::RefCell;

/// Adds to a batch the orders that still narrow a value once `order` is its base.
pub(crate) fn put_base(store: &dyn Store, batch: Batch, order: &VerifiedOrder) -> Read<Batch> {
    let Some((subject, _)) = order.order().action.revises() else { return Ok(batch) };
    let (value, _) = judge(store, &subject, &link(order), Standing::new(Admission::Whole))?;
    Ok(put_narrowing(batch, &subject, &value.narrowing))
}

/// Adds to a batch that the withdrawals of a value's base outlast the base's removal.
pub(crate) fn put_withdrawals(store: &dyn Store, batch: Batch, subject: &Revised) -> Read<Batch> {
    let Value { base, mut narrowing } = read(store, subject)?;
    // After a crash, the same base is put aside a second time.
    let base = base.filter(|base| !narrowing.contains(base));
    narrowing.extend(base);
    Ok(put_narrowing(batch, subject, &narrowing))
}

/// Lets the withdrawals act again that a held order had replaced.
pub(crate) fn restore_replaced(store: &dyn Store, held: &Hash) -> Read<()> {
    let Some(held) = stored(store, &held.0)? else { return Ok(()) };
    let Some((subject, _)) = held.order.action.revises() else { return Ok(()) };
    let merges = Lineage::from_order(&held.order).map(|lineage| lineage.merges).unwrap_or_default();
    for start in merges.iter().map(|prefix| &prefix[..]).chain([&held.order.predecessor.0[..]]) {
        let is_about = |link: &Link| link.order.action.revises().is_some_and(|(s, _)| s == subject);
        let Some(parent) = stored(store, start)?.filter(is_about) else { continue };
        // A held parent has its own turn, and only its ancestors are believed.
        if records::is_held(store, &parent.hash)? {
            continue;
        }
        let standing = Standing::new(Admission::Withdrawals);
        if let (value, Verdict::Narrows { .. }) = judge(store, &subject, &parent, standing)? {
            store.commit(put_narrowing(Batch::new(), &subject, &value.narrowing))?;
        }
    }
    Ok(())
}

/// Calls [`verdict::judge`] with the stored value and orders.
pub(crate) fn judge(
    store: &dyn Store,
    subject: &Revised,
    order: &Link,
    standing: Standing,
) -> Read<(Value, Verdict)> {
    let (before, initial) = (read(store, subject)?, initial(store, subject)?);
    // A failed read must not pass for an ancestor that is missing.
    let failure = RefCell::new(None);
    let lookup = |start: &[u8]| stored(store, start).map_err(|e| failure.replace(Some(e))).ok()?;
    let judged = verdict::judge(&before, order, standing, &initial, &lookup);
    failure.into_inner().map_or(Ok(judged), Err)
}

/// Returns a subject's value before its first order. For access that is what any version grants.
pub(super) fn initial(store: &dyn Store, subject: &Revised) -> Read<Action> {
    Ok(match subject {
        Revised::KeyState(name) => Action::SetKeyState(SetKeyState::initial(name.clone())),
        Revised::Group(name) => Action::SetGroup(SetGroup::initial(name.clone())),
        Revised::Access(name) => {
            let mut access = SetAccess { name: name.clone(), revision: 0, grants: Vec::new() };
            let versions = grants_at_birth(store, name)?;
            versions.into_iter().flat_map(|granted| granted.grants).for_each(|g| access.put(g));
            Action::SetAccess(access)
        }
    })
}

/// Returns the grants with which each version of a key was created.
pub(super) fn grants_at_birth(store: &dyn Store, name: &KeyName) -> Read<Vec<SetAccess>> {
    let mut versions = Vec::new();
    for birth in records::births(store, name)? {
        let order = records::parse_order(&birth.order)?;
        let create = order.action.create_key_of(birth.certificate.public.version);
        versions.extend(create.map(|create| SetAccess::initial(&create, order.issued_at)));
    }
    Ok(versions)
}

pub(crate) fn link(order: &VerifiedOrder) -> Link {
    Link { hash: order.hash(), order: order.order().clone() }
}
