//! Counts the keys of each mandate: in memory, after one pass over the names under its prefix.
//!
//! A name counts for good once this node has signed it active or knows its birth. Before that it only
//! reserves its place for a while, so a creation that fails uses no quota.

use super::{Authority, Objection, rule};
use crate::{
    access::mandates,
    lifecycle::states,
    local::Local,
    records::{self, Read, RecordError, tag, versions_prefix},
    sync::lock,
    timing::QUOTA_RESERVATION_MILLIS,
};
use quorate_board::mandate::Ruling;
use quorate_ceremony::EpochHistory;
use quorate_store::{Store, Tree};
use quorate_types::{
    CreateKey, Format, Hash, KeyName, KeyRecord, KeyVersion, Millis, Order,
    mandate::{Mandate, Warrant},
    order::MAX_VERSIONS,
};
use std::{
    collections::{BTreeMap, BTreeSet, HashMap, hash_map::Entry},
    sync::Mutex,
    time::Duration,
};

/// The least time between two searches for destroyed keys, each of which reads all names.
const SWEEP_INTERVAL: Duration = Duration::from_secs(10);
/// The most names that a committee takes beyond its part. Nodes store failed creations too.
const SPARE_NAMES: usize = 1024;

/// The tally of each prefix.
#[derive(Default)]
pub(crate) struct Quotas(Mutex<HashMap<KeyName, Tally>>);

/// What a check counts if it passes.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Count {
    Nothing,
    /// The name, as ordered.
    Order,
    /// The name, as one whose ceremony this node joins.
    Ceremony,
    /// The name, as a key that this node signs active.
    Key,
}

struct Tally {
    posting: Hash,
    mandate: Mandate,
    seats: Vec<Names>,
    swept: Duration,
}

/// The names of one committee.
#[derive(Clone, Default)]
struct Names {
    /// Those that count for good. A node outside a name's committee learns of no birth, so there the
    /// order counts.
    keys: BTreeSet<KeyName>,
    /// The others that orders have taken.
    ordered: Reservations,
    /// Those of the others whose ceremony this node has joined. Peers' word can push `ordered` beyond
    /// the quota, and never this.
    joined: Reservations,
}

/// Names, each with the time at which its reservation began.
type Reservations = BTreeMap<KeyName, Millis>;

/// Counts a new name that peers have admitted.
pub(super) fn note_order(authority: &Authority, prefix: &KeyName, order: &Order) {
    let create = order.action.create_key().filter(|create| create.version == KeyVersion::FIRST);
    if let (Some(create), Some(tally)) = (create, lock(&authority.quotas.0).get_mut(prefix)) {
        let (name, is_member) = (&create.name, is_member(&authority.local, create));
        let names = tally.names(name);
        if !is_member {
            names.count(name);
        } else if !names.keys.contains(name) {
            names.ordered.insert(name.clone(), order.issued_at);
        }
    }
}

/// Counts a holder's key whose birth certificate the node has stored, perhaps after an absence.
pub(crate) fn note_birth(authority: &Authority, birth: &KeyRecord) {
    let (Some(warrant), name) = (Warrant::from_order(&birth.order), &birth.certificate.public.key)
    else {
        return;
    };
    if let Some(tally) = lock(&authority.quotas.0).get_mut(&warrant.mandate().prefix) {
        tally.names(name).count(name);
    }
}

/// Refuses a new key whose committee has used up its part.
pub(super) fn check(
    authority: &Authority,
    posting: Hash,
    mandate: &Mandate,
    create: &CreateKey,
    count: Count,
) -> Result<(), Objection> {
    let (local, name) = (&*authority.local, &create.name);
    // A holder can skip the ceremony of version 1, so any version can be a name's first.
    if create.version != KeyVersion::FIRST
        && (matches!(count, Count::Nothing | Count::Order)
            || records::newest_version(&*local.store, name)?.is_some())
    {
        return Ok(());
    }
    let part = mandate.part(mandate.seat_of(name));
    let refusal = with_tally(authority, posting, mandate, |tally| {
        let names = tally.names(name);
        if count == Count::Key || is_member(local, create) {
            return names.take(name, count, part, local.now().wall).err();
        }
        // Only members know which creations have failed.
        let count = if count == Count::Order { Count::Key } else { count };
        names.take(name, count, part + SPARE_NAMES, local.now().wall).err()
    })?;
    let (quota, prefix) = (mandate.quota, &mandate.prefix);
    let whose = if mandate.seats.len() > 1 { "this name's part of the" } else { "the" };
    let text = match refusal {
        None => return Ok(()),
        Some(Full::Keys) => format!(
            "{whose} quota of {quota} keys under {prefix} is used up; a deleted key counts until it \
             is destroyed, so ask operators for more"
        ),
        Some(Full::Names) => format!(
            "too many creations under {prefix} have failed; repeat or delete them, or ask operators \
             for a higher quota"
        ),
    };
    rule(Ruling::Quota, text)
}

/// Returns the number of keys that count against the quota of a mandate in force.
pub(crate) fn used(authority: &Authority, posting: Hash, mandate: &Mandate) -> Read<usize> {
    let now = authority.local.now().wall;
    let used = |names: &Names| names.keys.len() + running(&names.ordered, now);
    with_tally(authority, posting, mandate, |tally| tally.seats.iter().map(used).sum())
}

fn with_tally<T>(
    authority: &Authority,
    posting: Hash,
    mandate: &Mandate,
    work: impl FnOnce(&mut Tally) -> T,
) -> Read<T> {
    let local = &*authority.local;
    let mut tallies = lock(&authority.quotas.0);
    let tally = match tallies.entry(mandate.prefix.clone()) {
        Entry::Occupied(known) if known.get().posting == posting => known.into_mut(),
        entry => entry.insert_entry(Tally::read(local, posting, mandate)?).into_mut(),
    };
    // A successor that waits can lower it.
    tally.mandate.quota = mandate.quota;
    // Only a full quota needs the room that deletions have made, so a creation reads no other key.
    let now = local.now().steady;
    if tally.is_full() && now >= tally.swept + SWEEP_INTERVAL {
        tally.sweep(&*local.store, now)?;
    }
    Ok(work(tally))
}

impl Tally {
    fn read(local: &Local, posting: Hash, mandate: &Mandate) -> Read<Self> {
        let (store, seats) = (&*local.store, vec![Names::default(); mandate.seats.len()]);
        let mut tally =
            Self { posting, mandate: mandate.clone(), seats, swept: local.now().steady };
        for name in records::key_names_after(store, mandate.prefix.as_str()) {
            let name = name?;
            if !mandate.covers(&name) {
                break;
            }
            if states::tombstone(store, &name)?.is_none()
                && mandates::owns(store, &mandate.prefix, &name)?
            {
                tally.names(&name).read(local, &name)?;
            }
        }
        Ok(tally)
    }

    fn names(&mut self, name: &KeyName) -> &mut Names {
        &mut self.seats[self.mandate.seat_of(name)]
    }

    fn is_full(&self) -> bool {
        self.seats.iter().enumerate().any(|(seat, names)| {
            let others = names.ordered.len().max(names.joined.len());
            names.keys.len() + others >= self.mandate.part(seat)
        })
    }

    fn sweep(&mut self, store: &dyn Store, now: Duration) -> Read<()> {
        self.swept = now;
        for Names { keys, ordered, joined } in &mut self.seats {
            let mut destroyed = BTreeSet::new();
            for name in keys.iter().chain(ordered.keys()).chain(joined.keys()) {
                destroyed.extend(states::tombstone(store, name)?.map(|_| name.clone()));
            }
            keys.retain(|name| !destroyed.contains(name));
            ordered.retain(|name, _| !destroyed.contains(name));
            joined.retain(|name, _| !destroyed.contains(name));
        }
        Ok(())
    }
}

/// The limit that a name would exceed.
enum Full {
    Keys,
    Names,
}

impl Names {
    /// Adds a name as the store has it.
    fn read(&mut self, local: &Local, name: &KeyName) -> Read<()> {
        let store = &*local.store;
        let unborn = match records::newest_version(store, name)? {
            Some(_) => None,
            None => mandates::newest_creation(store, name, |_| true)?,
        };
        let unborn = unborn.as_ref().map(records::parse_order).transpose()?;
        let is_own = |order: &Order| order.action.create_key().is_some_and(|c| is_member(local, c));
        let Some(order) = unborn.filter(is_own) else {
            self.count(name);
            return Ok(());
        };
        self.ordered.insert(name.clone(), order.issued_at);
        let versions = versions_prefix(tag::EPOCHS, name);
        for (_, bytes) in store.scan(Tree::Records, &versions, None, MAX_VERSIONS as usize)? {
            let history: EpochHistory =
                Format::from_bytes(&bytes).map_err(|_| RecordError::Damaged("standing"))?;
            if history.active.is_some() {
                self.count(name);
                break;
            }
            self.joined.insert(name.clone(), order.issued_at);
        }
        Ok(())
    }

    fn count(&mut self, name: &KeyName) {
        self.ordered.remove(name);
        self.joined.remove(name);
        self.keys.insert(name.clone());
    }

    /// Counts a name if it fits into `part`.
    fn take(&mut self, name: &KeyName, count: Count, part: usize, now: Millis) -> Result<(), Full> {
        if self.keys.contains(name) {
            return Ok(());
        }
        let room = part.checked_sub(self.keys.len()).filter(|room| *room > 0).ok_or(Full::Keys)?;
        let others = match count {
            Count::Key => {
                self.count(name);
                return Ok(());
            }
            Count::Ceremony => &mut self.joined,
            Count::Order | Count::Nothing => &mut self.ordered,
        };
        let own = others.get(name);
        let is_reserved = own.is_some_and(|since| runs(*since, now));
        // The length spares most creations the count.
        if !is_reserved && others.len() >= room && running(others, now) >= room {
            return Err(Full::Keys);
        }
        if own.is_none() && others.len() >= room + SPARE_NAMES {
            return Err(Full::Names);
        }
        if count != Count::Nothing {
            others.insert(name.clone(), now);
        }
        Ok(())
    }
}

/// The index decides, since a member's successor gets the records of its keys.
fn is_member(local: &Local, create: &CreateKey) -> bool {
    create.committee.member(local.index()).is_some()
}

fn running(reservations: &Reservations, now: Millis) -> usize {
    reservations.values().filter(|since| runs(**since, now)).count()
}

fn runs(since: Millis, now: Millis) -> bool {
    // The distance counts in both directions, so a wrong clock reserves nothing for long.
    now.0.abs_diff(since.0) < QUOTA_RESERVATION_MILLIS
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn failed_creations_have_a_limit_of_their_own() {
        let (mut names, name) = (Names::default(), |n| KeyName::new(format!("shop/{n}")).unwrap());
        let mut order = |n: usize, turn: usize| {
            names.take(&name(n), Count::Order, 1, Millis(turn as u64 * QUOTA_RESERVATION_MILLIS))
        };
        assert!((0..=SPARE_NAMES).all(|n| order(n, n).is_ok()));
        assert!(matches!(order(9999, SPARE_NAMES), Err(Full::Keys)), "the last one still runs");
        assert!(matches!(order(9999, 9999), Err(Full::Names)));
        assert!(order(7, 9999).is_ok(), "a failed one can be repeated");
    }
}
