//! Finds the committees in which a node serves, to which it has dealt or is dealing, or which it
//! knows from orders alone.

use crate::{
    lifecycle::states,
    local::Local,
    records::{self, Read, RecordError, Scan, tag},
    sync::lock,
};
use quorate_ceremony::Standing;
use quorate_store::{Store, Tree};
use quorate_types::{
    ChainId, Committee, Format, KeyName, KeyVersion, Roster, Terms,
    authority::query::{Committees, MAX_COMMITTEES},
};
use std::{
    collections::{BTreeSet, HashSet},
    sync::{
        Mutex,
        atomic::{AtomicU64, Ordering},
    },
};

/// The committees of all keys, which take a reading of every record.
#[derive(Default)]
pub(crate) struct CommitteeCache {
    /// Counts changes. It is outside the lock, so that no ceremony waits for a reading.
    changes: AtomicU64,
    /// The committees, with the count from before their reading began.
    latest: Mutex<Option<(u64, Option<Known>)>>,
}

#[derive(Clone)]
struct Known {
    /// From the node's own records.
    own: Vec<Committee>,
    /// From orders alone. If none of their members answers, nobody else names them.
    foreign: HashSet<Committee>,
}

impl CommitteeCache {
    /// Must follow each commit that changes the committees, the chain or the state of a key.
    pub(crate) fn forget(&self) {
        self.changes.fetch_add(1, Ordering::SeqCst);
    }

    /// Returns the distinct committees that are asked for; `None` if they are too many.
    pub(crate) fn get(&self, local: &Local, asked: &Committees) -> Read<Option<Vec<Committee>>> {
        let store = &*local.store;
        let known = match asked {
            Committees::None => return Ok(Some(Vec::new())),
            Committees::Key(name) => {
                let prefix = records::versions_prefix(tag::EPOCHS, name);
                Known::read(local, prefix, [Ok(name.clone())])?
            }
            Committees::All => {
                let mut latest = lock(&self.latest);
                let changes = self.changes.load(Ordering::SeqCst);
                if latest.as_ref().is_none_or(|(at, _)| *at != changes) {
                    let names = records::key_names_after(store, "");
                    *latest = Some((changes, Known::read(local, vec![tag::EPOCHS], names)?));
                }
                latest.as_ref().and_then(|(_, known)| known.clone())
            }
        };
        let named = known.map(|known| known.named(local.cluster().roster()));
        Ok(named.filter(|named| named.len() <= MAX_COMMITTEES))
    }
}

impl Known {
    fn read(
        local: &Local,
        prefix: Vec<u8>,
        names: impl IntoIterator<Item = Read<KeyName>>,
    ) -> Read<Option<Self>> {
        let Some(own) = read(&*local.store, prefix)? else { return Ok(None) };
        let mut foreign = HashSet::new();
        for name in names {
            foreign.extend(ordered_elsewhere(local, &name?)?);
            if foreign.len() > MAX_COMMITTEES {
                return Ok(None);
            }
        }
        Ok(Some(Self { own, foreign }))
    }

    /// A foreign committee may never have had a key. So it counts only with the members that are in
    /// the roster, and only if those are a quorum.
    fn named(self, roster: &Roster) -> Vec<Committee> {
        let present = self.foreign.iter().filter_map(|committee| {
            let members = committee.members().iter().copied();
            let members = members.filter(|m| roster.node_by_identity(&m.identity).is_some());
            Committee::new(members.collect(), committee.threshold().get()).ok()
        });
        present.chain(self.own).collect::<HashSet<_>>().into_iter().collect()
    }
}

/// Returns the committees that orders give to the versions of a key in which the node has no part.
/// Deleted versions are left out, since their committees follow no new roster.
fn ordered_elsewhere(local: &Local, name: &KeyName) -> Read<Vec<Committee>> {
    let (store, mut committees) = (&*local.store, Vec::new());
    let state = states::held(store, name)?.map(|held| held.state);
    if state.as_ref().is_some_and(|state| state.deletion.is_some()) {
        return Ok(committees);
    }
    let deleted = state.map(|state| state.version_deletions()).unwrap_or_default();
    let mut placed: BTreeSet<KeyVersion> = deleted.into_keys().collect();
    let mut next = records::head_order(store, &ChainId::Key(name.clone()))?;
    let mut newest = 1;
    while let Some(order) = next.as_ref().map(records::parse_order).transpose()? {
        if let Some(terms) = Terms::stated(&order.action) {
            let is_member =
                terms.committee.members().iter().any(|m| m.identity == local.me.identity);
            newest = newest.max(terms.newest.get());
            for version in (terms.version.get()..=terms.newest.get()).filter_map(KeyVersion::new) {
                let standing = records::version_key(tag::EPOCHS, name, version);
                let has_part = store.get(Tree::Records, &standing)?.is_some();
                // A member without a part shows that a move may not have taken place.
                if (has_part || !is_member) && placed.insert(version) && !has_part {
                    committees.push(seats_alone(terms.committee.clone()));
                }
            }
        }
        if (1..=newest).filter_map(KeyVersion::new).all(|version| placed.contains(&version)) {
            break;
        }
        next = records::order(store, &order.predecessor)?;
    }
    Ok(committees)
}

/// Reads the committees of the key versions whose record keys begin with `prefix`.
fn read(store: &dyn Store, prefix: Vec<u8>) -> Read<Option<Vec<Committee>>> {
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
