//! A member's consent to the destruction of a key or a version.
//!
//! A node destroys with `⌈(n + t)/2⌉` consents, and as many acknowledgements prove a cancellation. A
//! member signs one or the other, so no deletion has both.

use crate::{
    access::mandates,
    lifecycle::{due, states, target::Target, versions},
    local::Local,
    records::{self, Read, RecordError, named, tag, values, version_key},
};
use quorate_store::{Batch, Store, Tree};
use quorate_types::{
    Action, Hash, KeyName, Millis, NodeIndex, Order, Revised, SetKeyState, VerifiedOrder,
    authority::{Lineage, belief::stands_without_seal, lineage::is_marked, proof::Claim},
    order::ORDER_CLOCK_SLACK,
    version_deletion::question,
};
use std::collections::BTreeSet;

/// Stores that this node consents to a deletion, before its report says so. The caller holds the key.
pub(crate) fn give(store: &dyn Store, name: &KeyName, deletion: &Hash) -> Read<()> {
    let key = named(tag::CONSENT, name);
    if store.get(Tree::Orders, &key)?.is_none_or(|known| known[..] != deletion.0) {
        store.commit(Batch::new().put(Tree::Orders, key, &deletion.0[..]))?;
    }
    Ok(())
}

/// Consents to each version among the questions that this node has destroyed, or may destroy now.
/// Returns those questions once the consents are stored. The caller holds the key.
pub(crate) fn give_for_versions(
    local: &Local,
    state: &SetKeyState,
    questions: &[Hash],
) -> Read<Vec<Hash>> {
    let (store, name) = (&*local.store, &state.name);
    let asked = |version| {
        Some(question(local.fingerprint(), name, version))
            .filter(|q| questions.binary_search(q).is_ok())
    };
    let destroyed = versions::tombstones(store, name)?;
    let mut given: Vec<Hash> = destroyed.keys().copied().filter_map(asked).collect();
    // In a fork the other side may keep the version.
    if states::is_forked(store, name)? || !is_still_ordered(local, name)? {
        return Ok(given);
    }
    let latest = local.now().wall.plus(ORDER_CLOCK_SLACK);
    for (version, stated) in state.version_deletions() {
        let Some(question) = asked(version).filter(|_| !destroyed.contains_key(&version)) else {
            continue;
        };
        let own_time = due::scheduled(store, state, &Target::version(name, version))?;
        if own_time.is_some_and(|at| at <= latest) {
            let place = version_key(tag::VERSION_CONSENT, name, version);
            let time = stated.0.to_be_bytes();
            if store.get(Tree::Orders, &place)?.is_none_or(|known| known[..] != time) {
                store.commit(Batch::new().put(Tree::Orders, place, &time[..]))?;
            }
            given.push(question);
        }
    }
    Ok(given)
}

/// Returns whether a state drops or postpones the deletion of a version to which this node has
/// consented. A node that destroys a version counts its own consent.
fn keeps_a_version(store: &dyn Store, state: &SetKeyState, issued_at: Millis) -> Read<bool> {
    let read = |bytes: &[u8]| {
        let time = bytes.try_into().map_err(|_| RecordError::Damaged("consent"))?;
        Ok(Millis(u64::from_be_bytes(time)))
    };
    let mut consents = versions::each(store, tag::VERSION_CONSENT, &state.name, read)?;
    let destroyed = versions::tombstones(store, &state.name)?;
    consents.extend(destroyed.into_iter().map(|(version, done)| (version, done.destroyed.at)));
    let listed = state.version_deletions();
    let keeps = |(version, at): (_, &Millis)| {
        listed.get(version).is_none_or(|new| *new > issued_at.max(*at))
    };
    Ok(consents.iter().any(keeps))
}

/// Returns whether an order cancels or postpones a deletion after this node has consented to another.
/// The node obeys it, but must not help to prove it: a peer may be destroying the key.
pub(super) fn contradicts(store: &dyn Store, hash: &Hash, order: &Order) -> Read<bool> {
    let (Action::SetKeyState(state), Some(lineage)) = (&order.action, Lineage::from_order(order))
    else {
        return Ok(false);
    };
    // The consent may be to any earlier deletion, however many orders lie between.
    let consent = store.get(Tree::Orders, &named(tag::CONSENT, &state.name))?;
    Ok(lineage.effect.cancels
        && (consent.is_some_and(|deletion| deletion[..] != hash.0)
            || keeps_a_version(store, state, order.issued_at)?))
}

/// Returns whether a key's deletion is carried out already, or its authors still have their authority:
/// as operators, or as the holder of the key's mandate, whoever has signed that.
pub(crate) fn is_still_ordered(local: &Local, name: &KeyName) -> Read<bool> {
    let (store, cluster) = (&*local.store, local.cluster());
    let order =
        states::held(store, name)?.map(|held| VerifiedOrder::verify(&cluster, &held.signed));
    let stands = |order: &VerifiedOrder| {
        stands_without_seal(&cluster, order)
            || order.warrant().is_some_and(|w| mandates::has_same_holder(local, w.mandate()))
    };
    Ok(states::tombstone(store, name)?.is_some() || matches!(order, Some(Ok(o)) if stands(&o)))
}

/// Returns whether a deletion has the consents that it needs, given those of these peers.
pub(crate) fn suffices(local: &Local, target: &Target, peers: &BTreeSet<NodeIndex>) -> Read<bool> {
    let (store, name) = (&*local.store, &target.key);
    let Some(deletion) = values::read(store, &Revised::KeyState(name.clone()))?.base else {
        return Ok(false);
    };
    // A second order after the date of the first is how operators confirm that members are gone.
    let before = records::order(store, &deletion.order.predecessor)?;
    let before = before.as_ref().map(records::parse_order).transpose()?;
    let is_confirmed = before.is_some_and(|before| match before.action {
        Action::SetKeyState(state) => {
            state.deletion.is_some_and(|at| at <= deletion.order.issued_at)
        }
        _ => false,
    });
    let is_confirmed = match target.version {
        Some(version) => versions::ordered(store, name, version)?.is_some_and(|o| o.is_confirmed),
        None => is_confirmed,
    };
    // A removed node gets no reports.
    if local.removed() {
        return Ok(true);
    }
    let cluster = local.cluster();
    if !is_still_ordered(local, name)? {
        return Ok(false);
    }
    // Released commands order a deletion that outlasts missing members.
    if !is_marked(&deletion.order) && target.version.is_none() {
        return Ok(true);
    }
    let consents = peers.iter().copied().chain([local.index()]).collect();
    for birth in records::births(store, name)? {
        let version = birth.certificate.public.version;
        let is_gone = states::tombstone_of(store, &Target::version(name, version))?.is_some();
        if is_gone || target.version.is_some_and(|only| only != version) {
            continue;
        }
        let committee =
            records::newest(store, name, version)?.unwrap_or(birth).certificate.public.committee;
        let short = Claim::Cancels.shortfall(&committee, cluster.roster(), &consents);
        // Even then the silent members must be too few to have proven a cancellation among themselves.
        if short.is_some_and(|short| !is_confirmed || short.missing.len() >= short.needed) {
            return Ok(false);
        }
    }
    Ok(true)
}
