//! Finds the committees in which a node serves, or to which it has dealt or is dealing.

use super::ordered::{Gaps, Ordered};
use crate::{
    local::Local,
    records::{self, Read, RecordError, Scan, tag},
    sync::lock,
};
use quorate_ceremony::Standing;
use quorate_store::{Store, Tree};
use quorate_types::{
    ChainId, Committee, Format, Hash, KeyName, Terms,
    authority::query::{Committees, MAX_COMMITTEES},
};
use std::{
    collections::HashSet,
    sync::{
        Mutex,
        atomic::{AtomicU64, Ordering},
    },
};

/// The most committees that a node collects from orders, so that it answers in time.
const MAX_READ: usize = 16 * MAX_COMMITTEES;

/// The most members of the ordered committees of all keys, since 128 nodes share one response. Those of
/// one key are never summarised: a summary can prove a withdrawal, but no grant or cancellation.
const MAX_LISTED: usize = 1024;

type Named = Option<Vec<Committee>>;

/// The committees of all keys, which take a reading of every record.
#[derive(Default)]
pub(crate) struct CommitteeCache {
    /// Counts changes. It is outside the lock, so that no ceremony waits for a reading.
    changes: AtomicU64,
    /// The committees, with the count and the roster from before their reading began.
    latest: Mutex<Option<((u64, Hash), Named)>>,
}

impl CommitteeCache {
    /// Must follow each commit that changes the committees of a key, or orders one.
    pub(crate) fn forget(&self) {
        self.changes.fetch_add(1, Ordering::SeqCst);
    }

    /// Returns the distinct committees that are asked for beside these orders; `None` if they are too many.
    pub(crate) fn get(&self, local: &Local, asked: &Committees, orders: &[Hash]) -> Read<Named> {
        let (store, cluster) = (&*local.store, local.cluster());
        match asked {
            Committees::None => Ok(Some(Vec::new())),
            Committees::Key(name) => {
                let own = read(store, records::versions_prefix(tag::EPOCHS, name))?;
                with_ordered(local, own, Gaps::of(store, orders)?, usize::MAX, [Ok(name.clone())])
            }
            Committees::All => {
                let mut latest = lock(&self.latest);
                let state = (self.changes.load(Ordering::SeqCst), cluster.roster_hash());
                if let Some((_, known)) = latest.as_ref().filter(|(at, _)| *at == state) {
                    return Ok(known.clone());
                }
                let names = records::key_names_after(store, "");
                let all = with_ordered(
                    local,
                    read(store, vec![tag::EPOCHS])?,
                    Gaps::All,
                    MAX_LISTED,
                    names,
                )?;
                Ok(latest.insert((state, all)).1.clone())
            }
        }
    }
}

/// Adds what the orders of these keys say to the node's own committees.
fn with_ordered(
    local: &Local,
    own: Named,
    gaps: Gaps,
    max_listed: usize,
    names: impl IntoIterator<Item = Read<KeyName>>,
) -> Read<Named> {
    let Some(own) = own else { return Ok(None) };
    let cluster = local.cluster();
    let mut ordered =
        Ordered { local, roster: cluster.roster(), gaps, own: &own, found: HashSet::new() };
    for name in names {
        ordered.add_key(&name?)?;
        if ordered.found.len() > MAX_READ {
            return Ok(None);
        }
    }
    let all = ordered.finish(max_listed).map(|ordered| [own, ordered].concat());
    Ok(all.filter(|all| all.len() <= MAX_COMMITTEES))
}

/// Reads the committees of the key versions whose record keys begin with `prefix`.
fn read(store: &dyn Store, prefix: Vec<u8>) -> Read<Named> {
    let mut committees = HashSet::new();
    for record in Scan::new(store, Tree::Records, tag::EPOCHS).after(prefix.clone()) {
        let (key, bytes) = record?;
        if !key.starts_with(&prefix) {
            break;
        }
        let epochs = Standing::from_bytes(&bytes).map_err(|_| RecordError::Damaged("standing"))?;
        // A dealer that has erased its share may be the only node to answer that knows where it went.
        committees.extend(records::current_committee(store, &key)?.map(seats_alone));
        if has_dealt(&epochs) {
            committees.extend(ordered_committee(store, &key)?.map(seats_alone));
        }
        if committees.len() > MAX_COMMITTEES {
            return Ok(None);
        }
    }
    Ok(Some(committees.into_iter().collect()))
}

/// Drops a committee's layer. With it each RSA or moved hybrid key would count as a committee of its own, and
/// earlier programs could not read the answer.
fn seats_alone(committee: Committee) -> Committee {
    committee.without_layer()
}

/// Returns whether the node takes part in an epoch that may still come into force.
pub(crate) fn has_dealt(epochs: &Standing) -> bool {
    let in_force = epochs.in_force.map_or(0, |epoch| epoch.number);
    epochs.live.iter().any(|live| live.dealt && live.number > in_force)
}

/// Returns the committee in the newest order about the key that a record's key names.
fn ordered_committee(store: &dyn Store, key: &[u8]) -> Read<Option<Committee>> {
    // tag ‖ key name ‖ 0 ‖ version
    let name = key[1..].split(|byte| *byte == 0).next().and_then(|name| str::from_utf8(name).ok());
    let name = name.and_then(|name| KeyName::new(name).ok());
    let chain = ChainId::Key(name.ok_or(RecordError::Damaged("key name"))?);
    let order =
        records::head_order(store, &chain)?.as_ref().map(records::parse_order).transpose()?;
    Ok(order.and_then(|order| Some(Terms::stated(&order.action)?.committee.clone())))
}
