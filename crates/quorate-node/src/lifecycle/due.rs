//! The schedule of deletions at this node, and the days on which peers were asked about each.

use super::{
    states::{allows_quick_deletion, held},
    target::Target,
    versions,
};
use crate::{
    local::{Local, locks::Subject},
    records::{self, Read, RecordError, Scan, tag, tagged},
};
use quorate_rpc::Fault;
use quorate_store::{Batch, Store, Tree};
use quorate_types::{
    KeyName, Millis, SetKeyState, key_state::DELETION_WAIT, order::ORDER_CLOCK_SLACK,
};

/// The time at which a deletion is due, and what it destroys.
pub(crate) type Due = (Millis, Target);

const BY_TIME: [u8; 2] = [tag::DELETION_BY_TIME, tag::VERSION_DELETION_BY_TIME];
const BY_KEY: [u8; 2] = [tag::DELETION_BY_KEY, tag::VERSION_DELETION_BY_KEY];
const ASKED: [u8; 2] = [tag::DELETION_ASKED, tag::VERSION_DELETION_ASKED];

/// Returns the time at which this node destroys its shares. The shortest waiting period counts from
/// the order's arrival: otherwise someone could withhold an order until it is due, and leave no
/// time to cancel it.
pub(super) fn due_at(
    store: &dyn Store,
    name: &KeyName,
    stated: Millis,
    arrival: Arrival,
) -> Read<Millis> {
    Ok(match arrival {
        Arrival::Again(Some(now)) => stated.max(a_week_after(now)),
        // Postpone indefinitely. `correct` sets the time once peers have confirmed the clock.
        Arrival::Again(None) => Millis(u64::MAX),
        _ if allows_quick_deletion(store, name)? => stated,
        Arrival::At(now) => stated.max(a_week_after(now)),
        Arrival::ClockBehind => Millis(u64::MAX),
    })
}

/// The time at which a key state took effect at this node.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Arrival {
    /// The order arrived at this time by the node's clock.
    At(Millis),
    /// The order seems to have arrived before it was signed, so the clock is behind by an unknown
    /// amount.
    ClockBehind,
    /// The state was restored at this time, because a newer one was discarded; `None` if the clock
    /// is behind. The newer one may have cancelled a deletion, so operators get a week to cancel
    /// again, even for a key that allows quick deletion.
    Again(Option<Millis>),
}

impl Arrival {
    /// Classifies an order that arrives now.
    pub(crate) fn new(issued_at: Millis, now: Millis) -> Self {
        if issued_at > now.plus(ORDER_CLOCK_SLACK) { Self::ClockBehind } else { Self::At(now) }
    }

    /// Classifies a state that is restored now. `newest` is the latest time that operators have
    /// signed.
    pub(crate) fn again(newest: Millis, now: Millis) -> Self {
        Self::Again((newest <= now.plus(ORDER_CLOCK_SLACK)).then_some(now))
    }
}

fn a_week_after(now: Millis) -> Millis {
    // Subtract the slack, so that a promptly delivered order keeps the time that it states.
    now.plus(DELETION_WAIT.start() - ORDER_CLOCK_SLACK)
}

/// Returns the time at which this node will destroy a key, if a deletion is scheduled.
pub(crate) fn waiting(store: &dyn Store, name: &KeyName) -> Read<Option<Millis>> {
    time(store, &Target::key(name))
}

/// Does [`waiting`] for a key or a version.
pub(crate) fn time(store: &dyn Store, target: &Target) -> Read<Option<Millis>> {
    let Some(bytes) = store.get(Tree::Orders, &target.place(BY_KEY))? else {
        return Ok(None);
    };
    let bytes = <[u8; 8]>::try_from(&bytes[..]).map_err(|_| DAMAGED)?;
    Ok(Some(Millis(u64::from_be_bytes(bytes))))
}

/// Returns the time for which the deletion that a state orders is scheduled.
pub(crate) fn scheduled(
    store: &dyn Store,
    state: &SetKeyState,
    target: &Target,
) -> Read<Option<Millis>> {
    let Some(stated) = target.stated(state) else { return Ok(None) };
    let at = time(store, target)?;
    let Some(version) = target.version else { return Ok(at.or(Some(stated))) };
    // An earlier release may have applied orders meanwhile, and has not kept these records.
    let ordered = versions::ordered(store, &target.key, version)?;
    Ok(at.filter(|_| ordered.is_some_and(|ordered| ordered.at == stated)))
}

/// Returns whether a deletion that this state orders is scheduled for exactly that time.
pub(crate) fn is_due(store: &dyn Store, state: &SetKeyState, (at, target): &Due) -> Read<bool> {
    Ok(scheduled(store, state, target)? == Some(*at))
}

/// Replaces the scheduled deletion of a key according to its new state.
pub(crate) fn put(
    store: &dyn Store,
    mut batch: Batch,
    old: Option<&SetKeyState>,
    state: &SetKeyState,
    arrival: Arrival,
) -> Read<Batch> {
    let (name, target) = (&state.name, &Target::key(&state.name));
    // Without a time of its own in the store, a deletion is listed under the stated one.
    if let Some(at) = waiting(store, name)?.or(old.and_then(|old| old.deletion)) {
        // This also resets the days of asking, so a new deletion needs full agreement again.
        batch = forget(batch, at, target);
    }
    match state.deletion {
        Some(stated) => Ok(put_time(batch, due_at(store, name, stated, arrival)?, target)),
        None => Ok(batch),
    }
}

pub(super) fn put_time(batch: Batch, at: Millis, target: &Target) -> Batch {
    let batch = batch.put(Tree::Orders, due_key(at, target), Vec::new());
    batch.put(Tree::Orders, target.place(BY_KEY), at.0.to_be_bytes().to_vec())
}

/// Returns at most `limit` due deletions that follow `after`.
pub(crate) fn page(
    store: &dyn Store,
    now: Millis,
    after: Option<&Due>,
    limit: usize,
) -> Read<Vec<Due>> {
    let after = after.map(|(at, target)| due_key(*at, target));
    let mut deletions = Vec::new();
    for tag in BY_TIME {
        let after = after.as_ref().map(|after| tagged(tag, &after[1..]));
        for (key, _) in store.scan(Tree::Orders, &[tag], after.as_deref(), limit)? {
            let due = read(&key).ok_or(DAMAGED)?;
            // The records are sorted by time, so no later one is due either.
            if due.0 > now {
                break;
            }
            deletions.push(due);
        }
    }
    deletions.sort();
    deletions.truncate(limit);
    Ok(deletions)
}

fn read(key: &[u8]) -> Option<Due> {
    // tag ‖ time (8 bytes) ‖ target. The time is big-endian, so a scan finds the earliest first.
    let (at, target) = key.get(1..)?.split_first_chunk::<8>()?;
    Some((Millis(u64::from_be_bytes(*at)), Target::read(target)?))
}

/// Removes one entry from the schedule.
pub(crate) fn delete(batch: Batch, at: Millis, target: &Target) -> Batch {
    batch.delete(Tree::Orders, due_key(at, target))
}

/// Removes the time of a scheduled deletion, and the days of asking.
pub(crate) fn forget(batch: Batch, at: Millis, target: &Target) -> Batch {
    let batch = delete(batch, at, target).delete(Tree::Orders, target.place(BY_KEY));
    batch.delete(Tree::Orders, target.place(ASKED))
}

/// Returns at most [`MAX_PUT_OFF`] deletions that are postponed too far. With a correct clock, a
/// deletion is due at its stated time or within a week.
pub(crate) fn put_off(store: &dyn Store, now: Millis) -> Read<Vec<Due>> {
    let latest = a_week_after(now);
    let scan = |tag: u8| {
        Scan::new(store, Tree::Orders, tag).after(tagged(tag, &latest.plus(1).0.to_be_bytes()))
    };
    let mut found = Vec::new();
    for record in BY_TIME.into_iter().flat_map(scan) {
        let due = read(&record?.0).ok_or(DAMAGED)?;
        // A time beyond the week is correct if the order itself states it.
        if brought_forward(store, &due, latest)?.is_some() {
            found.push(due);
        }
        if found.len() >= MAX_PUT_OFF {
            break;
        }
    }
    Ok(found)
}

/// Deletions that are brought forward at once; the others follow with the next comparison.
const MAX_PUT_OFF: usize = 16 * 1024;

/// The earlier time at which a key is to be destroyed, if there is one.
fn brought_forward(store: &dyn Store, due: &Due, latest: Millis) -> Read<Option<Millis>> {
    let (at, target) = due;
    let Some(state) = held(store, &target.key)?.map(|held| held.state) else { return Ok(None) };
    // A correction never moves a deletion before the time that operators have signed.
    let corrected = target.stated(&state).map_or(*at, |stated| stated.max(latest));
    Ok((corrected < *at && is_due(store, &state, due)?).then_some(corrected))
}

/// Brings forward deletions that were postponed too far because the clock was wrong when their
/// order arrived.
///
/// Call this only after peers have confirmed the clock. A clock that is behind would shorten the
/// week in which a deletion can be cancelled.
pub(crate) fn correct(local: &Local) -> Result<(), Fault> {
    let store = &*local.store;
    let failed = |e: RecordError| e.fault(local);
    let now = local.now().wall;
    let put_off = put_off(store, now).map_err(failed)?;
    if put_off.is_empty() {
        return Ok(());
    }
    // All clocks of the cluster can be behind together, so also compare with signed times.
    let newest = records::newest_issue(store).map_err(failed)?;
    if newest.max(local.cluster().roster().written_at) > now.plus(ORDER_CLOCK_SLACK) {
        tracing::warn!("this machine's clock is behind the newest order or roster: set it right");
        return Ok(());
    }
    for due in &put_off {
        let (at, target) = due;
        let _held = local.locks.hold([Subject::Key(target.key.clone())].into());
        // Check again under the lock: an order may have changed the key's state.
        let corrected = brought_forward(store, due, a_week_after(now)).map_err(failed)?;
        if let Some(corrected) = corrected {
            let batch = put_time(forget(Batch::new(), *at, target), corrected, target);
            store.commit(batch).map_err(|e| local.store_fault(&e))?;
        }
    }
    Ok(())
}

/// The period for which peers have been asked about a deletion.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Asked {
    /// Days on which this node was up and asked, after the first.
    pub(crate) days: u32,
    /// The time at which the last day was counted, by the node's clock.
    last: Millis,
}

/// Returns the period for which peers have been asked; `None` before the first failed inquiry.
pub(crate) fn asked(store: &dyn Store, target: &Target) -> Read<Option<Asked>> {
    let Some(bytes) = store.get(Tree::Orders, &target.place(ASKED))? else {
        return Ok(None);
    };
    decode_asked(&bytes).map(Some).ok_or(DAMAGED)
}

fn decode_asked(bytes: &[u8]) -> Option<Asked> {
    let (days, last) = bytes.split_first_chunk::<4>()?;
    let last = Millis(u64::from_be_bytes(last.try_into().ok()?));
    Some(Asked { days: u32::from_be_bytes(*days), last })
}

/// Records an inquiry without agreement. It counts days with an inquiry instead of elapsed time,
/// because a node asks nobody while it is down or while its clock jumps.
pub(crate) fn ask_again(
    store: &dyn Store,
    batch: Batch,
    target: &Target,
    now: Millis,
) -> Read<(Batch, Asked)> {
    let next = match asked(store, target)? {
        // One day at most is counted, however far the clock has moved.
        Some(asked) if now >= asked.last.plus(Millis::DAY) => {
            Asked { days: asked.days.saturating_add(1), last: now }
        }
        Some(asked) if now >= asked.last => return Ok((batch, asked)),
        // The clock was ahead. Restart the current day, or counting would stall until that time.
        Some(asked) => Asked { last: now, ..asked },
        None => Asked { days: 0, last: now },
    };
    let value = [&next.days.to_be_bytes()[..], &next.last.0.to_be_bytes()].concat();
    Ok((batch.put(Tree::Orders, target.place(ASKED), value), next))
}

const DAMAGED: RecordError = RecordError::Damaged("time of a deletion");

fn due_key(at: Millis, target: &Target) -> Vec<u8> {
    // Big-endian time comes first, so a scan returns deletions in the order they fall due.
    let place = target.place(BY_TIME);
    [&place[..1], &at.0.to_be_bytes(), &place[1..]].concat()
}

#[cfg(test)]
mod tests {
    use super::*;
    use quorate_store::MemStore;

    /// Nodes keep this record across upgrades.
    #[test]
    fn asked_record_keeps_its_bytes() {
        let (store, name) = (MemStore::default(), Target::key(&"payroll".parse().unwrap()));
        let days = [0, 1, 2].map(|day| Millis(1_760_000_000_000 + day * Millis::DAY));
        for now in days {
            let (batch, _) = ask_again(&store, Batch::new(), &name, now).unwrap();
            store.commit(batch).unwrap();
        }
        let stored = store.get(Tree::Orders, b"npayroll").unwrap().unwrap();
        let hex: String = stored.iter().map(|byte| format!("{byte:02x}")).collect();
        assert_eq!(hex, "0000000200000199d2797800");
        assert_eq!(asked(&store, &name).unwrap(), Some(Asked { days: 2, last: days[2] }));
    }
}
