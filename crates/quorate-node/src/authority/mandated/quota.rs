//! Counts the keys of each mandate: in memory, after one pass over the names under its prefix.

use super::{Authority, Objection, rule};
use crate::{
    access::mandates,
    lifecycle::states,
    records::{self, Read, tag, versions_prefix},
    sync::lock,
};
use quorate_board::mandate::Ruling;
use quorate_store::{Store, Tree};
use quorate_types::{
    CreateKey, Hash, KeyName, KeyVersion,
    mandate::{Mandate, Warrant},
};
use std::{
    collections::{BTreeSet, HashMap, hash_map::Entry},
    sync::Mutex,
    time::Duration,
};

/// The least time between two searches for destroyed keys, each of which reads all names.
const SWEEP_INTERVAL: Duration = Duration::from_secs(10);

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
    Share,
}

struct Tally {
    posting: Hash,
    mandate: Mandate,
    /// For each committee, the names that orders have taken.
    ordered: Vec<BTreeSet<KeyName>>,
    /// For each committee, the names whose first ceremony this node has joined. Peers' word can push
    /// `ordered` beyond the quota, and never this.
    joined: Vec<BTreeSet<KeyName>>,
    swept: Duration,
}

impl Quotas {
    /// Counts a key that peers have admitted.
    pub(super) fn note(&self, prefix: &KeyName, create: Option<&CreateKey>) {
        let create = create.filter(|create| create.version == KeyVersion::FIRST);
        if let (Some(create), Some(tally)) = (create, lock(&self.0).get_mut(prefix)) {
            tally.ordered[tally.mandate.seat_of(&create.name)].insert(create.name.clone());
        }
    }
}

/// Refuses a new key whose committee has used up its part.
pub(super) fn check(
    authority: &Authority,
    warrant: &Warrant,
    mandate: &Mandate,
    create: &CreateKey,
    count: Count,
) -> Result<(), Objection> {
    let name = &create.name;
    // A holder can skip the ceremony of version 1, so any version can be a name's first.
    if create.version != KeyVersion::FIRST
        && (count != Count::Share
            || records::newest_version(&*authority.local.store, name)?.is_some())
    {
        return Ok(());
    }
    let seat = mandate.seat_of(name);
    let fits = with_tally(authority, warrant.posting_hash(), mandate, |tally| {
        let names = if count == Count::Share { &mut tally.joined } else { &mut tally.ordered };
        let fits = names[seat].len() < mandate.part(seat) || names[seat].contains(name);
        if fits && count != Count::Nothing {
            names[seat].insert(name.clone());
        }
        fits
    })?;
    if fits {
        return Ok(());
    }
    let (quota, prefix) = (mandate.quota, &mandate.prefix);
    let whose = if mandate.seats.len() > 1 { "this name's part of the" } else { "the" };
    let text = format!(
        "{whose} quota of {quota} keys under {prefix} is used up; a deleted key counts until it \
         is destroyed, so ask operators for more"
    );
    rule(Ruling::Quota, text)
}

/// Returns the number of keys that count against the quota of a mandate in force.
pub(crate) fn used(authority: &Authority, posting: Hash, mandate: &Mandate) -> Read<usize> {
    with_tally(authority, posting, mandate, |tally| tally.ordered.iter().map(BTreeSet::len).sum())
}

fn with_tally<T>(
    authority: &Authority,
    posting: Hash,
    mandate: &Mandate,
    work: impl FnOnce(&mut Tally) -> T,
) -> Read<T> {
    let (store, now) = (&*authority.local.store, authority.local.now().steady);
    let mut tallies = lock(&authority.quotas.0);
    let tally = match tallies.entry(mandate.prefix.clone()) {
        Entry::Occupied(known) if known.get().posting == posting => known.into_mut(),
        entry => entry.insert_entry(Tally::read(store, posting, mandate, now)?).into_mut(),
    };
    // A successor that waits can lower it.
    tally.mandate.quota = mandate.quota;
    // Only a full quota needs the room that deletions have made, so a creation reads no other key.
    if tally.is_full() && now >= tally.swept + SWEEP_INTERVAL {
        tally.sweep(store, now)?;
    }
    Ok(work(tally))
}

impl Tally {
    fn read(store: &dyn Store, posting: Hash, mandate: &Mandate, now: Duration) -> Read<Self> {
        let empty = vec![BTreeSet::new(); mandate.seats.len()];
        let (mut ordered, mut joined) = (empty.clone(), empty);
        for name in records::key_names_after(store, mandate.prefix.as_str()) {
            let name = name?;
            if !mandate.covers(&name) {
                break;
            }
            if states::tombstone(store, &name)?.is_some()
                || !mandates::owns(store, &mandate.prefix, &name)?
            {
                continue;
            }
            let seat = mandate.seat_of(&name);
            let epochs = versions_prefix(tag::EPOCHS, &name);
            if !store.scan(Tree::Records, &epochs, None, 1)?.is_empty() {
                joined[seat].insert(name.clone());
            }
            ordered[seat].insert(name);
        }
        Ok(Self { posting, mandate: mandate.clone(), ordered, joined, swept: now })
    }

    fn is_full(&self) -> bool {
        let mut seats = self.ordered.iter().enumerate().chain(self.joined.iter().enumerate());
        seats.any(|(seat, names)| names.len() >= self.mandate.part(seat))
    }

    fn sweep(&mut self, store: &dyn Store, now: Duration) -> Read<()> {
        self.swept = now;
        for names in self.ordered.iter_mut().chain(&mut self.joined) {
            let mut destroyed = BTreeSet::new();
            for name in names.iter() {
                destroyed.extend(states::tombstone(store, name)?.map(|_| name.clone()));
            }
            names.retain(|name| !destroyed.contains(name));
        }
        Ok(())
    }
}
