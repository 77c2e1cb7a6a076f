//! The state of keys as orders set it: disabled, tagged, aliased, pending deletion, destroyed.

use super::{
    due::{self, Arrival, Due},
    target::Target,
    versions,
};
use crate::{
    local::Local,
    records::{self, Read, RecordError, get, named, tag, values},
};
use quorate_ceremony::{Request, Subject, VersionState, fault};
use quorate_rpc::{Fault, FaultKind};
use quorate_store::{Batch, Store, Tree};
use quorate_types::{
    Action, ChainId, CodecError, Demands, Destroyed, Format, Hash, KeyName, KeyVersion, Order,
    Part, Reader, RefusalReason, Revised, SetKeyState, SignedOrder, VerifiedOrder, Writer,
};

/// The current state of a key, with the order that set it.
pub(crate) struct StateOrder {
    pub(crate) hash: Hash,
    pub(crate) state: SetKeyState,
    pub(crate) signed: SignedOrder,
}

const TOMBSTONES: [u8; 2] = [tag::TOMBSTONE, tag::VERSION_TOMBSTONE];

/// The permanent record of a destroyed key or version. That is unusable from the first commit of
/// this record; `done` is set once all secrets are erased.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Tombstone {
    pub(crate) destroyed: Destroyed,
    pub(crate) done: bool,
}

impl Part for Tombstone {
    fn write(&self, w: &mut Writer) {
        self.destroyed.write(w);
        w.bool(self.done);
    }
    fn read(r: &mut Reader<'_>) -> Result<Self, CodecError> {
        Ok(Self { destroyed: Part::read(r)?, done: r.bool("done")? })
    }
}

impl Format for Tombstone {
    const KIND: &'static str = "QTMB";
}

/// Returns the current state of a key, if an order has set one.
pub(crate) fn held(store: &dyn Store, name: &KeyName) -> Read<Option<StateOrder>> {
    let damaged = || RecordError::Damaged("state of a key");
    let Some(bytes) = store.get(Tree::Orders, &named(tag::KEY_STATE, name))? else {
        return Ok(None);
    };
    // The record holds only the order's hash. The state is read from the order itself.
    let hash = Hash(bytes[..].try_into().map_err(|_| damaged())?);
    let signed = records::order(store, &hash)?.ok_or_else(damaged)?;
    match Order::from_bytes(&signed.0.body).map_err(|_| damaged())?.action {
        Action::SetKeyState(state) => Ok(Some(StateOrder { hash, state, signed })),
        _ => Err(damaged()),
    }
}

/// Returns the tombstone of a key that was destroyed here.
pub(crate) fn tombstone(store: &dyn Store, name: &KeyName) -> Read<Option<Tombstone>> {
    get(store, Tree::Orders, &named(tag::TOMBSTONE, name), "tombstone")
}

/// Returns the tombstone of exactly this target.
pub(crate) fn tombstone_of(store: &dyn Store, target: &Target) -> Read<Option<Tombstone>> {
    get(store, Tree::Orders, &target.place(TOMBSTONES), "tombstone")
}

/// Returns whether a version was destroyed here, alone or with its key.
pub(crate) fn is_destroyed(store: &dyn Store, name: &KeyName, version: KeyVersion) -> Read<bool> {
    Ok(destruction(store, name, version)?.is_some())
}

/// Refuses a version that was destroyed here, alone or with its key.
pub(crate) fn refuse_destroyed(
    local: &Local,
    name: &KeyName,
    version: KeyVersion,
) -> Result<(), Fault> {
    destruction(&*local.store, name, version).map_err(|e| e.fault(local))?.map_or(Ok(()), Err)
}

fn destruction(store: &dyn Store, name: &KeyName, version: KeyVersion) -> Read<Option<Fault>> {
    if tombstone(store, name)?.is_some() {
        return Ok(Some(gone(name)));
    }
    Ok(tombstone_of(store, &Target::version(name, version))?.map(|_| versions::gone(name, version)))
}

/// Returns the reason for which a key version refuses every use, if there is one.
pub(crate) fn refuses(
    store: &dyn Store,
    name: &KeyName,
    version: KeyVersion,
) -> Read<Option<RefusalReason>> {
    if is_destroyed(store, name, version)? {
        return Ok(Some(RefusalReason::Destroyed));
    }
    let state = allowed(store, name)?;
    let disabled = state.disabled.has(version).then_some(RefusalReason::Disabled);
    // A pending deletion is the more urgent reason to report.
    let deletion = state.deletion.or_else(|| Target::version(name, version).stated(&state));
    Ok(deletion.map(|_| RefusalReason::PendingDeletion).or(disabled))
}

/// Returns the conditions under which nodes answer for a key.
pub(crate) fn demands(store: &dyn Store, name: &KeyName) -> Read<Demands> {
    Ok(allowed(store, name)?.demands())
}

fn allowed(store: &dyn Store, name: &KeyName) -> Read<SetKeyState> {
    let state = held(store, name)?.map(|held| held.state);
    values::allowed_state(store, state.unwrap_or_else(|| SetKeyState::initial(name.clone())))
}

/// Returns whether a key's state has two values, in which case nothing of the key is destroyed.
pub(crate) fn is_forked(store: &dyn Store, name: &KeyName) -> Read<bool> {
    Ok(!values::narrowing(store, &Revised::KeyState(name.clone()))?.is_empty())
}

/// Returns the key that an alias refers to.
pub(crate) fn alias(store: &dyn Store, alias: &KeyName) -> Read<Option<KeyName>> {
    let Some(bytes) = store.get(Tree::Orders, &named(tag::ALIAS, alias))? else { return Ok(None) };
    let name = std::str::from_utf8(&bytes).ok().and_then(|name| KeyName::new(name).ok());
    name.map(Some).ok_or(RecordError::Damaged("alias"))
}

/// Returns whether the key state in an order is already in effect. `Ok(false)` means that it may be
/// applied now.
pub(crate) fn is_applied(local: &Local, order: &VerifiedOrder) -> Result<bool, Fault> {
    let failed = |e: RecordError| e.fault(local);
    let store = &*local.store;
    let Some(state) = order.key_state() else {
        return named_freely(local, order).map(|()| false);
    };
    let name = &state.name;
    if tombstone(store, name).map_err(failed)?.is_some() {
        // Another deletion is already fulfilled, but a late cancellation must not appear to
        // succeed.
        return match state.deletion {
            Some(_) => Ok(true),
            None => Err(gone(name)),
        };
    }

    let held = held(store, name).map_err(failed)?;
    if let Some(held) = &held {
        // Compare the content instead of the hash: operators may have signed the same state twice.
        if held.state == *state {
            return Ok(true);
        }
        let new = state.revision;
        let old = held.state.revision;
        let next = old.saturating_add(1);
        // If two orders have the same revision, the first wins, unless it deletes a key that the
        // second keeps.
        if new == old && state.rank() <= held.state.rank() {
            let text = format!(
                "revision {old} of key {name} was ordered otherwise (order {}); order revision \
                 {next}",
                held.hash
            );
            return Err(Fault::new(FaultKind::AlreadyExists, text));
        }
        if new < old {
            let text = format!(
                "revision {new} of key {name} is superseded: {old} holds here; order revision {next}"
            );
            return Err(Fault::new(FaultKind::AlreadyExists, text));
        }
    }
    aliases_are_free(local, state)?;
    may_wait(local, order, state)?;
    versions::check(local, order, state, held.as_ref())?;
    Ok(false)
}

fn aliases_are_free(local: &Local, state: &SetKeyState) -> Result<(), Fault> {
    let failed = |e: RecordError| e.fault(local);
    for wanted in &state.aliases {
        let chain = ChainId::Key(wanted.clone());
        if records::head(&*local.store, &chain).map_err(failed)?.is_some() {
            let text = format!("{wanted} is the name of a key; choose another alias");
            return Err(Fault::new(FaultKind::AlreadyExists, text));
        }
        let holder = alias(&*local.store, wanted).map_err(failed)?;
        if let Some(other) = holder.filter(|name| *name != state.name) {
            // This may be temporary: an order that frees the alias may not have arrived yet.
            let text =
                format!("{wanted} is an alias of key {other}; remove it from that key first");
            return Err(Fault::new(FaultKind::FailedPrecondition, text));
        }
    }
    Ok(())
}

/// Refuses a deletion before the shortest waiting period, unless the key allows quick deletion.
fn may_wait(local: &Local, order: &VerifiedOrder, state: &SetKeyState) -> Result<(), Fault> {
    let quick = state.is_quick(order.order().issued_at);
    if !quick || allows_quick_deletion(&*local.store, &state.name).map_err(|e| e.fault(local))? {
        return Ok(());
    }
    Err(too_quick(&state.name))
}

pub(super) fn too_quick(name: &KeyName) -> Fault {
    Fault::invalid(format!(
        "key {name} was not made with the right to a quick deletion: it waits for 7 days at least"
    ))
}

/// Returns whether a key may be deleted without the shortest waiting time.
pub(crate) fn allows_quick_deletion(store: &dyn Store, name: &KeyName) -> Read<bool> {
    let orders = records::creations(store, name)?;
    // Every version must have the right, so that a rotation cannot give it to older ones.
    Ok(!orders.is_empty() && orders.iter().all(|create| create.rights.quick_deletion))
}

/// Refuses a chained order if its key is destroyed, or if the name is another key's alias.
fn named_freely(local: &Local, order: &VerifiedOrder) -> Result<(), Fault> {
    let chain = order.order().chain();
    let Some(name) = chain.as_ref().and_then(ChainId::key) else { return Ok(()) };
    let failed = |e: RecordError| e.fault(local);
    if tombstone(&*local.store, name).map_err(failed)?.is_some() {
        return Err(gone(name));
    }
    match alias(&*local.store, name).map_err(failed)? {
        Some(other) => Err(Fault::new(FaultKind::AlreadyExists, taken(name, &other))),
        None => Ok(()),
    }
}

/// Returns a fault code and message if a tombstone or an alias blocks a ceremony step.
pub(crate) fn holds_back(
    store: &dyn Store,
    subject: &Subject,
    request: &Request,
    state: &VersionState,
) -> Read<Option<(u16, String)>> {
    let name = &subject.key;
    // A survey only reads. Other steps could store secrets of a destroyed key again.
    if !matches!(request, Request::Survey(_))
        && let Some(gone) = destruction(store, name, subject.version)?
    {
        return Ok(Some((fault::DESTROYED, gone.message)));
    }
    // The first step of a new key carries its order, which `named_freely` has not checked.
    if matches!(request, Request::Prepare(_))
        && state.head.is_none()
        && let Some(other) = alias(store, name)?
    {
        return Ok(Some((fault::NAME_TAKEN, taken(name, &other))));
    }
    Ok(None)
}

pub(crate) fn gone(name: &KeyName) -> Fault {
    let text = format!(
        "key {name} was deleted, and this node has destroyed what it held of it: nothing brings \
         it back, and no other key gets its name"
    );
    Fault::new(FaultKind::AlreadyExists, text)
}

fn taken(name: &KeyName, other: &KeyName) -> String {
    format!("{name} is an alias of key {other}; choose another name, or take the alias away first")
}

/// Replaces the state of a key, including its aliases and its scheduled deletion.
pub(crate) fn put(
    store: &dyn Store,
    mut batch: Batch,
    order: &VerifiedOrder,
    state: &SetKeyState,
    arrival: Arrival,
) -> Read<Batch> {
    let name = &state.name;
    let old = held(store, name)?.map(|held| held.state);
    // Later changes in a batch win, so an alias in both states is deleted here and put back below.
    batch = free_aliases(store, batch, name)?;
    for alias in &state.aliases {
        batch = batch.put(Tree::Orders, named(tag::ALIAS, alias), name.as_str().as_bytes());
    }
    batch = due::put(store, batch, old.as_ref(), state, arrival)?;
    batch = versions::put(store, batch, name, Some((order, arrival)))?;
    let hash = order.hash().as_bytes().to_vec();
    Ok(batch.put(Tree::Orders, named(tag::KEY_STATE, name), hash))
}

/// Removes the state of a key, as if no order had set one.
pub(crate) fn take_back(store: &dyn Store, mut batch: Batch, name: &KeyName) -> Read<Batch> {
    let Some(StateOrder { state, .. }) = held(store, name)? else { return Ok(batch) };
    batch = free_aliases(store, batch, name)?;
    if let Some(at) = due::waiting(store, name)?.or(state.deletion) {
        batch = due::forget(batch, at, &Target::key(name));
    }
    batch = versions::put(store, batch, name, None)?;
    Ok(batch.delete(Tree::Orders, named(tag::KEY_STATE, name)))
}

/// Stores a tombstone, and removes the deletion from the schedule once it is done.
pub(crate) fn put_tombstone(batch: Batch, tombstone: &Tombstone, (at, target): &Due) -> Batch {
    let batch = batch.put(Tree::Orders, target.place(TOMBSTONES), tombstone.to_bytes());
    if tombstone.done { versions::forget(batch, *at, target) } else { batch }
}

/// Frees the aliases that still refer to a key.
pub(crate) fn free_aliases(store: &dyn Store, mut batch: Batch, name: &KeyName) -> Read<Batch> {
    let Some(StateOrder { state, .. }) = held(store, name)? else { return Ok(batch) };
    for wanted in &state.aliases {
        // While a roster fork is reverted, the alias may already belong to another key.
        if alias(store, wanted)?.as_ref() == Some(name) {
            batch = delete_alias(batch, wanted);
        }
    }
    Ok(batch)
}

/// Frees an alias for other keys.
pub(crate) fn delete_alias(batch: Batch, alias: &KeyName) -> Batch {
    batch.delete(Tree::Orders, named(tag::ALIAS, alias))
}
