//! The deletions of single versions that a key's state lists.
//!
//! Every later state repeats the list. So a version's wait counts from the arrival of its time, and
//! other changes of the state leave it alone.

use super::{
    due::{self, Arrival},
    states::{self, StateOrder, Tombstone},
    target::Target,
};
use crate::{
    local::Local,
    records::{self, Read, RecordError, tag, version_key, versions_prefix},
};
use quorate_rpc::{Fault, FaultKind};
use quorate_store::{Batch, Store, Tree};
use quorate_types::{
    Action, ChainId, Format, KeyName, KeyVersion, Millis, SetKeyState, Terms, VerifiedOrder,
    authority::{lineage::is_marked, meet::effect, proof::stated_effect},
    key_state::DELETION_WAIT,
    order::MAX_VERSIONS,
    version_deletion::{DestroyedVersion, VersionReceipt},
};
use std::collections::BTreeMap;

const DAMAGED: RecordError = RecordError::Damaged("deletion of a version");

/// The deletion for which a version is on this node's schedule.
#[derive(Clone, Copy)]
pub(crate) struct Ordered {
    /// The time that operators have stated.
    pub(crate) at: Millis,
    /// Whether they stated it after an earlier time had come, which confirms that members are gone.
    pub(crate) is_confirmed: bool,
    /// Whether a recovery's hold has stated it, which begins the wait anew.
    pub(crate) is_recovered: bool,
}

impl Ordered {
    fn read(bytes: &[u8]) -> Read<Self> {
        let (at, rest) = bytes.split_first_chunk().ok_or(DAMAGED)?;
        let at = Millis(u64::from_be_bytes(*at));
        Ok(Self { at, is_confirmed: rest == [1], is_recovered: rest == [2] })
    }
}

pub(crate) fn ordered(
    store: &dyn Store,
    name: &KeyName,
    version: KeyVersion,
) -> Read<Option<Ordered>> {
    let bytes = store.get(Tree::Orders, &version_key(tag::VERSION_DELETION, name, version))?;
    bytes.map(|bytes| Ordered::read(&bytes)).transpose()
}

/// Reads the record that each version of a key has under a tag.
pub(crate) fn each<T>(
    store: &dyn Store,
    tag: u8,
    name: &KeyName,
    read: impl Fn(&[u8]) -> Read<T>,
) -> Read<BTreeMap<KeyVersion, T>> {
    let found =
        store.scan(Tree::Orders, &versions_prefix(tag, name), None, MAX_VERSIONS as usize)?;
    let version = |place: &[u8]| Target::read(place.get(1..)?)?.version;
    found.iter().map(|(place, bytes)| Ok((version(place).ok_or(DAMAGED)?, read(bytes)?))).collect()
}

/// Returns the tombstones of the versions that were destroyed one by one.
pub(crate) fn tombstones(
    store: &dyn Store,
    name: &KeyName,
) -> Read<BTreeMap<KeyVersion, Tombstone>> {
    let read = |bytes: &[u8]| Tombstone::from_bytes(bytes).map_err(|_| DAMAGED);
    each(store, tag::VERSION_TOMBSTONE, name, read)
}

/// Signs a receipt for these versions, each with its tombstone; `None` for none.
pub(crate) fn receipt(
    local: &Local,
    name: &KeyName,
    tombstones: impl IntoIterator<Item = (KeyVersion, Tombstone)>,
) -> Option<VersionReceipt> {
    let versions = tombstones.into_iter().map(|(version, Tombstone { destroyed, .. })| {
        DestroyedVersion { version, order: destroyed.order, at: destroyed.at }
    });
    let versions = Some(Vec::from_iter(versions)).filter(|versions| !versions.is_empty())?;
    let (node, fingerprint) = (local.index(), local.fingerprint());
    Some(VersionReceipt::sign(name.clone(), versions, node, fingerprint, &local.identity))
}

/// Refuses a state that enables a deleted version, keeps a destroyed one, or deletes one wrongly.
pub(super) fn check(
    local: &Local,
    order: &VerifiedOrder,
    state: &SetKeyState,
    held: Option<&StateOrder>,
) -> Result<(), Fault> {
    let (store, name) = (&*local.store, &state.name);
    let failed = |e: RecordError| e.fault(local);
    let new = state.version_deletions();
    // Nodes of an earlier release would serve it.
    if let Some(version) = new.keys().find(|version| !state.disabled.includes(**version)) {
        return Err(Fault::invalid(format!(
            "version {version} of key {name} is listed for deletion, so it stays disabled; cancel \
             the deletion first"
        )));
    }
    // Only the next order shows what has changed, and a node that refused later ones would never
    // follow the key again. The wait and the tombstones hold without these checks.
    let is_next = order.order().predecessor == held.map(|held| held.hash).unwrap_or_default();
    if !is_next || !is_marked(order.order()) || states::is_forked(store, name).map_err(failed)? {
        return Ok(());
    }
    let old = held.map(|held| held.state.version_deletions()).unwrap_or_default();
    if old != new && understates(order, state, held) {
        return Err(Fault::invalid(format!(
            "the order changes which versions of key {name} are deleted, and does not state that; \
             use `key schedule-deletion --version` or `key cancel-deletion --version` of a current \
             release"
        )));
    }
    for version in old.keys().filter(|version| !new.contains_key(version)) {
        states::refuse_destroyed(local, name, *version)?;
    }
    let earliest = order.order().issued_at.plus(*DELETION_WAIT.start());
    for (version, at) in new.iter().filter(|(v, at)| old.get(v).is_none_or(|old| *at < old)) {
        if newest_ordered(store, name).map_err(failed)?.is_some_and(|last| version.get() >= last) {
            return Err(Fault::invalid(format!(
                "key {name} has no version after {version}: rotate it first, or delete the whole key"
            )));
        }
        if *at < earliest && !states::allows_quick_deletion(store, name).map_err(failed)? {
            return Err(states::too_quick(name));
        }
    }
    Ok(())
}

/// Returns whether an order does more than its lineage states, on which the guards of consents and
/// forks rely. A program of an earlier release takes the list for a tag, and states no effect of it.
fn understates(order: &VerifiedOrder, state: &SetKeyState, held: Option<&StateOrder>) -> bool {
    let before = held.map_or_else(|| SetKeyState::initial(state.name.clone()), |h| h.state.clone());
    let actual = effect(&Action::SetKeyState(before), &order.order().action);
    let stated = stated_effect(order.order());
    actual.gives && !stated.gives
        || actual.withdraws && !stated.withdraws
        || actual.cancels && !stated.cancels
}

/// Returns the highest version that orders allow. A node outside the committee knows no more.
fn newest_ordered(store: &dyn Store, name: &KeyName) -> Read<Option<u32>> {
    let mut newest = None;
    for chain in [ChainId::Key(name.clone()), ChainId::Rotation(name.clone())] {
        let Some(signed) = records::head_order(store, &chain)? else { continue };
        newest = newest.max(match &records::parse_order(&signed)?.action {
            Action::RotateKey(rotate) => Some(rotate.last()),
            action => Terms::from_action(action).map(|terms| terms.newest.get()),
        });
    }
    Ok(newest)
}

pub(super) fn gone(name: &KeyName, version: KeyVersion) -> Fault {
    let text = format!(
        "version {version} of key {name} was deleted, and this node has destroyed what it held of \
         it: nothing brings it back"
    );
    Fault::new(FaultKind::AlreadyExists, text)
}

/// Brings the schedule in line with the state that an order sets, or with no state.
pub(super) fn put(
    store: &dyn Store,
    mut batch: Batch,
    name: &KeyName,
    new: Option<(&VerifiedOrder, Arrival)>,
) -> Read<Batch> {
    let state = new.and_then(|(order, _)| order.key_state());
    let mut listed = state.map(SetKeyState::version_deletions).unwrap_or_default();
    let mut known = each(store, tag::VERSION_DELETION, name, Ordered::read)?;
    // A destruction that has begun stays on the schedule until it is done.
    for version in tombstones(store, name)?.keys() {
        listed.remove(version);
        known.remove(version);
    }
    // Operators may have revived a version, and need the week to cancel its deletion.
    let is_hold = new.is_some_and(|(order, _)| quorate_recovery::is_hold(order.order()));
    for (version, before) in &known {
        if !is_hold && listed.get(version) == Some(&before.at) {
            listed.remove(version);
        } else if let Some(at) = due::time(store, &Target::version(name, *version))? {
            batch = forget(batch, at, &Target::version(name, *version));
        }
    }
    let Some((order, mut arrival)) = new else { return Ok(batch) };
    if let (true, Arrival::At(now)) = (is_hold, arrival) {
        arrival = Arrival::Again(Some(now));
    }
    let issued_at = order.order().issued_at;
    for (version, at) in listed {
        let is_confirmed = known.get(&version).is_some_and(|before| before.at <= issued_at);
        // A time in the past has only made room in the tag.
        let is_confirmed = is_confirmed && at >= issued_at;
        // A hold confirms nothing, and earlier releases read a 2 like a 0.
        let origin = if is_hold { 2 } else { u8::from(is_confirmed) };
        let value = [&at.0.to_be_bytes()[..], &[origin]].concat();
        batch = batch.put(Tree::Orders, version_key(tag::VERSION_DELETION, name, version), value);
        let due = due::due_at(store, name, at, arrival)?;
        batch = due::put_time(batch, due, &Target::version(name, version));
    }
    Ok(batch)
}

/// Removes all records of a scheduled deletion, with the time that was ordered for a version.
pub(crate) fn forget(batch: Batch, at: Millis, target: &Target) -> Batch {
    let place = target.version.map(|v| version_key(tag::VERSION_DELETION, &target.key, v));
    let batch = due::forget(batch, at, target);
    place.into_iter().fold(batch, |batch, place| batch.delete(Tree::Orders, place))
}
