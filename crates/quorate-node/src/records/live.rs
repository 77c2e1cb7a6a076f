//! The index of [`Topic::Live`]: all orders but those that a later one has superseded.
//!
//! Every renewal adds a reshare for each key version, and an order for each schedule of versions. Each
//! of these has a *slot*, whose record names its newest order. The next one may take its place in the
//! index. No order is deleted, and nothing here changes when one is unlisted: see [`newest`].

use super::{Read, RecordError, head_key, index, parse_order, tag, tagged, versions_prefix};
use quorate_recovery::is_move;
use quorate_store::{Batch, Store, Tree};
use quorate_types::{
    Action, ChainId, Committee, Format, Hash, Order, Reshare, SignedOrder,
    history::{Position, Topic},
    schedule::is_same_place,
};

/// The orders as they will be after a commit, which can have many of one chain.
#[derive(Clone, Copy)]
struct View<'a> {
    store: &'a dyn Store,
    batch: &'a Batch,
}

/// The newest order of a slot that is listed and not cut.
struct Newest {
    order: Order,
    hash: Hash,
    sequence: u64,
    /// Whether it says nothing that its successor would not repeat or replace.
    is_routine: bool,
}

/// Indexes an order that is listed under `sequence`.
pub(super) fn put(
    store: &dyn Store,
    batch: Batch,
    (order, hash): (&Order, Hash),
    is_mandated: bool,
    sequence: u64,
) -> Batch {
    let add = |batch: Batch, order, hash, sequence: u64| {
        batch.put(Tree::Orders, entry(&Topic::Live, order, hash), sequence.to_be_bytes())
    };
    let Some(slot) = slot(&order.action) else { return add(batch, order, hash, sequence) };
    let view = View { store, batch: &batch };
    // An order that stays in the index only costs time, so an unreadable record supersedes nothing.
    let previous = view.newest(&slot).ok().flatten();
    // Plans tell when a version last changed its nodes or its threshold.
    let stays = match (&order.action, previous.as_ref().map(|old| &old.order.action)) {
        (Action::Reshare(to), Some(Action::Reshare(from))) => {
            is_same_place(&from.committee, &to.committee)
        }
        (Action::Reshare(to), _) => (view.first_committee(to, order.predecessor))
            .is_some_and(|first| is_same_place(&first, &to.committee)),
        _ => true,
    };
    let batch = match &previous {
        // A start indexes it again, and an earlier release may have listed it under a new number.
        Some(indexed) if indexed.sequence >= sequence => {
            let is_dropped = matches!(view.get(&entry(&Topic::Live, order, hash)), Ok(None));
            return if is_dropped { batch } else { add(batch, order, hash, sequence) };
        }
        Some(old) if old.is_routine && supersedes(order, &old.order) => {
            batch.delete(Tree::Orders, entry(&Topic::Live, &old.order, old.hash))
        }
        Some(old) => add(batch, &old.order, old.hash, old.sequence),
        None => batch,
    };
    let is_routine = stays && !is_mandated && !is_move(order);
    let record = [&hash.0[..], &[is_routine.into()]].concat();
    add(batch, order, hash, sequence).put(Tree::Orders, slot, record)
}

/// Returns the newest listed order of a slot. If a fork or a seal has cut the one that the record names,
/// that is an earlier one, which the index may have dropped.
pub(crate) fn newest(store: &dyn Store, slot: &[u8]) -> Read<Option<Hash>> {
    Ok(View { store, batch: &Batch::new() }.newest(slot)?.map(|newest| newest.hash))
}

/// Returns the key of the slot's record, if the action has a slot.
fn slot(action: &Action) -> Option<Vec<u8>> {
    let (name, version) = match action {
        Action::Reshare(to) => (&to.name, to.version.get()),
        Action::RotateKey(rotate) => (rotate.name(), 0),
        _ => return None,
    };
    Some([&versions_prefix(tag::SLOT, name)[..], &version.to_be_bytes()].concat())
}

/// Returns whether `next` replaces all that a routine order of its slot says.
fn supersedes(next: &Order, previous: &Order) -> bool {
    match (&next.action, &previous.action) {
        // A schedule also has the terms of the versions that it has created.
        (Action::RotateKey(next), Action::RotateKey(previous)) => {
            next.times > 0
                && next.create.version <= previous.create.version
                && next.last() >= previous.last()
                && previous.create.grants.iter().all(|grant| {
                    next.create.grant(&grant.client).is_some_and(|again| again.name == grant.name)
                })
        }
        // After a recovery, a version returns to the absences that the order before it allowed.
        _ => !is_move(next),
    }
}

fn entry(topic: &Topic, order: &Order, hash: Hash) -> Vec<u8> {
    index::entry_key(topic, Position::new(order.issued_at, hash))
}

impl View<'_> {
    fn newest(self, key: &[u8]) -> Read<Option<Newest>> {
        let Some(record) = self.get(key)? else { return Ok(None) };
        let (named, flag) = record.split_first_chunk().ok_or(DAMAGED)?;
        for earlier in self.chain(Hash(*named)) {
            let (order, hash) = earlier?;
            if slot(&order.action).is_some_and(|slot| slot == key)
                && let Some(number) = self.get(&entry(&Topic::All, &order, hash))?
                && self.get(&tagged(tag::SEQUENCE, &number))?.is_some_and(|listed| listed == hash.0)
                && self.get(&tagged(tag::CUT_ORDER, &hash.0))?.is_none()
            {
                let sequence = u64::from_be_bytes(number.try_into().map_err(|_| DAMAGED)?);
                let is_routine = hash.0 == *named && flag == [1];
                return Ok(Some(Newest { order, hash, sequence, is_routine }));
            }
        }
        Ok(None)
    }

    /// Returns the committee on which a version was created, by a schedule or in the key's own chain.
    fn first_committee(self, to: &Reshare, predecessor: Hash) -> Option<Committee> {
        let schedule = self.get(&head_key(&ChainId::Rotation(to.name.clone()))).ok()?;
        let ends = schedule.and_then(|head| head.try_into().ok()).map(Hash).into_iter();
        ends.chain([predecessor]).flat_map(|end| self.chain(end)).find_map(|earlier| {
            let (order, _) = earlier.ok()?;
            order.action.create_key_of(to.version).map(|create| create.committee.clone())
        })
    }

    /// Iterates over the stored orders of a chain, from this one backwards.
    fn chain(self, end: Hash) -> impl Iterator<Item = Read<(Order, Hash)>> {
        let mut next = Some(end);
        std::iter::from_fn(move || {
            let hash = next.take()?;
            let order = self.get(&tagged(tag::ORDER, &hash.0)).transpose()?.and_then(|bytes| {
                parse_order(&SignedOrder::from_bytes(&bytes).map_err(|_| DAMAGED)?)
            });
            next = order.as_ref().ok().map(|order| order.predecessor);
            Some(order.map(|order| (order, hash)))
        })
    }

    fn get(self, key: &[u8]) -> Read<Option<Vec<u8>>> {
        match self.batch.record(Tree::Orders, key) {
            Some(record) => Ok(record.map(<[u8]>::to_vec)),
            None => Ok(self.store.get(Tree::Orders, key)?.map(|record| record.to_vec())),
        }
    }
}

const DAMAGED: RecordError = RecordError::Damaged("slot of orders");
