//! Reverts the orders that a change of rosters voids: those under the losing side of a fork, and
//! those of former operators.

use crate::{
    access,
    lifecycle::{due::Arrival, states},
    local::Local,
    orders::Orders,
    records::{self, ClientStatus, Read, RecordError, Scan, tag},
};
use quorate_crypto::PublicKey;
use quorate_store::{Batch, Store, Tree};
use quorate_types::{
    Action, ChainId, Cluster, Format, Hash, KeyName, KeyRecord, Millis, Order, Revised,
    SignedOrder, StateRank, VerifiedOrder, order::order_hash,
};
use std::collections::{BTreeMap, BTreeSet};

/// Returns the keys that were created or reshared under rosters that `next` lacks. Discarding those
/// rosters would invalidate the certificates, and so lose the keys.
pub(crate) fn proven_under_fallen(store: &dyn Store, next: &Cluster) -> Read<BTreeSet<KeyName>> {
    let mut keys = BTreeSet::new();
    let births = Scan::new(store, Tree::Records, tag::BIRTH);
    for stored in births.chain(Scan::new(store, Tree::Records, tag::NEWEST)) {
        let record = KeyRecord::from_bytes(&stored?.1);
        let record = record.map_err(|_| RecordError::Damaged("key record"))?;
        let name = &record.certificate.public.key;
        // A destroyed key keeps its records, but has nothing left to lose.
        let is_destroyed = states::is_destroyed(store, name, record.certificate.public.version)?;
        if !is_destroyed && !records::is_under(next, &records::parse_order(&record.order)?) {
            keys.insert(name.clone());
        }
    }
    Ok(keys)
}

/// Durably reverts the orders that fall under the chain `next`. Returns older orders that must be
/// applied again.
pub(crate) fn take_back(
    orders: &Orders,
    next: &Cluster,
    falls: impl Fn(&Hash, &Order) -> bool,
) -> Read<Vec<SignedOrder>> {
    let local = &*orders.local;
    let sorted = sort(local, next, falls)?;
    let mut steps = Steps::new(orders);
    let chains = sorted.fallen.values().filter_map(|fallen| fallen.order.chain());
    // Cut each chain once, however many of its orders are discarded.
    for chain in chains.collect::<BTreeSet<ChainId>>() {
        steps.add(|batch| cut(&*local.store, batch, &chain, &sorted.fallen))?;
    }
    restate(local, &mut steps, &sorted)?;
    let again = undecide(&mut steps, &sorted)?;
    // Unlist the orders last. After a crash before this point, the next attempt still finds them
    // and repeats the work.
    for (hash, fallen) in &sorted.fallen {
        steps.add(|batch| forget(&*local.store, batch, hash, fallen, &sorted.known))?;
    }
    steps.commit()?;
    tracing::warn!(orders = sorted.fallen.len(), "reverted orders that the rosters have voided");
    Ok(again)
}

/// A batch that commits itself when it grows large.
pub(crate) struct Steps<'a> {
    orders: &'a Orders,
    batch: Batch,
}

impl<'a> Steps<'a> {
    pub(crate) fn new(orders: &'a Orders) -> Self {
        Self { orders, batch: Batch::new() }
    }

    pub(crate) fn add(&mut self, change: impl FnOnce(Batch) -> Read<Batch>) -> Read<()> {
        self.batch = change(std::mem::take(&mut self.batch))?;
        if self.batch.len() >= COMMIT_AT { self.commit() } else { Ok(()) }
    }

    pub(crate) fn commit(&mut self) -> Read<()> {
        if !self.batch.is_empty() {
            self.orders.local.store.commit(std::mem::take(&mut self.batch))?;
            self.orders.digests.forget();
        }
        Ok(())
    }
}

/// The batch length that triggers a commit. The store accepts 4,096 changes and 16 MiB at once;
/// the state of one key adds about 40 changes, and a record up to 15 KiB.
const COMMIT_AT: usize = 1024;

/// An order under a discarded roster.
struct Fallen {
    /// An order that has lost a fork and then won it is listed twice.
    sequences: Vec<u64>,
    order: Order,
}

/// The stored orders, sorted by how the end of the fork affects them.
#[derive(Default)]
struct Sorted {
    /// The latest time in any order or roster. A correct clock never shows an earlier one.
    newest: Millis,
    fallen: BTreeMap<Hash, Fallen>,
    /// Clients that the remaining orders have added.
    known: BTreeSet<PublicKey>,
    /// The remaining order with the highest revision for each key state, access and group.
    revised: BTreeMap<Revised, (StateRank, SignedOrder)>,
    /// Remaining orders that were cut from their chains, or that resolved forks.
    of_forks: BTreeMap<Hash, ForkOrder>,
}

/// An order that stays, and whose fork may be open again.
struct ForkOrder {
    sequences: Vec<u64>,
    order: Order,
    signed: SignedOrder,
}

fn sort(local: &Local, next: &Cluster, falls: impl Fn(&Hash, &Order) -> bool) -> Read<Sorted> {
    let newest = next.roster().written_at;
    let mut sorted = Sorted { newest, ..Sorted::default() };
    for listed in records::all_orders(&*local.store) {
        let (sequence, signed) = listed?;
        let order = records::parse_order(&signed)?;
        let hash = order_hash(local.fingerprint(), &signed.0.body);
        sorted.newest = sorted.newest.max(order.issued_at);
        // Orders that stay and are involved in forks are set aside.
        if falls(&hash, &order) {
            let entry = Fallen { sequences: Vec::new(), order };
            sorted.fallen.entry(hash).or_insert(entry).sequences.push(sequence);
        } else if records::is_cut(&*local.store, &hash)?
            || matches!(order.action, Action::ResolveFork(_))
        {
            let entry = ForkOrder { sequences: Vec::new(), order, signed };
            sorted.of_forks.entry(hash).or_insert(entry).sequences.push(sequence);
        } else {
            sorted.keep(order.action, signed);
        }
    }
    Ok(sorted)
}

impl Sorted {
    fn keep(&mut self, action: Action, signed: SignedOrder) {
        if let Some((subject, revision)) = action.revises() {
            let rank = match &action {
                Action::SetKeyState(state) => state.rank(),
                _ => StateRank { revision, keeps: true },
            };
            // If two orders have the same rank, the first one wins.
            if self.revised.get(&subject).is_none_or(|(known, _)| *known < rank) {
                self.revised.insert(subject, (rank, signed));
            }
        } else if let Action::AddClient { client, .. } = action {
            self.known.insert(client);
        }
    }
}

/// Cuts a chain back to the last order that stays.
fn cut(
    store: &dyn Store,
    batch: Batch,
    chain: &ChainId,
    fallen: &BTreeMap<Hash, Fallen>,
) -> Read<Batch> {
    let mut head = records::head(store, chain)?.unwrap_or_default();
    while let Some(link) = fallen.get(&head) {
        head = link.order.predecessor;
    }
    Ok(records::put_head(batch, chain, &head))
}

/// Restores the previous revision of each subject that a discarded order had set.
fn restate(local: &Local, steps: &mut Steps<'_>, sorted: &Sorted) -> Read<()> {
    let revised = sorted.fallen.values().filter_map(|fallen| fallen.order.action.revises());
    let subjects: BTreeSet<Revised> = revised.map(|(subject, _)| subject).collect();
    // Free all aliases first, since one may have moved from key to key.
    for subject in &subjects {
        if let Revised::KeyState(name) = subject {
            steps.add(|batch| states::free_aliases(&*local.store, batch, name))?;
        }
    }
    // `restate_one` reads the aliases from the store, so it must find them free there.
    steps.commit()?;
    let arrival = Arrival::again(sorted.newest, local.now().wall);
    for subject in &subjects {
        let before = sorted.revised.get(subject).map(|(_, signed)| signed);
        steps.add(|batch| restate_one(local, batch, subject, before, arrival))?;
    }
    Ok(())
}

fn restate_one(
    local: &Local,
    batch: Batch,
    subject: &Revised,
    before: Option<&SignedOrder>,
    arrival: Arrival,
) -> Read<Batch> {
    let store = &*local.store;
    // The node still has the old roster chain, which verifies the orders that stay as well.
    let order = before.map(|signed| VerifiedOrder::verify(&local.cluster(), signed)).transpose();
    let order = order.map_err(|_| RecordError::Damaged("newest revision"))?;
    let set = order.as_ref().map(|order| (order, &order.order().action));
    Ok(match (subject, set) {
        // A destroyed key cannot be restored.
        (Revised::KeyState(name), _) if states::tombstone(store, name)?.is_some() => batch,
        (Revised::KeyState(key), Some((order, Action::SetKeyState(state)))) => {
            if let Some(deletion) = state.deletion {
                tracing::warn!(
                    %key, %deletion,
                    "the key waits for its deletion again, for a week at least: the order that \
                     came after that one was discarded. Cancel it again if the key is to stay"
                );
            }
            states::put(store, batch, order, state, arrival)?
        }
        // No earlier revision remains, so the state is removed.
        (Revised::KeyState(name), _) => states::take_back(store, batch, name)?,
        (Revised::Access(_), Some((order, Action::SetAccess(set)))) => {
            access::put(&*local.store, batch, order, set)?
        }
        (Revised::Access(name), _) => access::take_back(batch, name),
        (Revised::Group(_), Some((order, Action::SetGroup(group)))) => {
            access::put_group(batch, order, group)
        }
        (Revised::Group(name), _) => access::take_back_group(batch, name),
    })
}

/// Reopens the forks that discarded orders had resolved. Unlists and returns the orders that they
/// cut, and earlier resolutions of the same forks, so that these are applied again.
fn undecide(steps: &mut Steps<'_>, sorted: &Sorted) -> Read<Vec<SignedOrder>> {
    // Collect both sides of each fork whose resolution is discarded.
    let mut undecided = BTreeSet::new();
    for fallen in sorted.fallen.values() {
        if let Action::ResolveFork(fork) = &fallen.order.action {
            undecided.extend([fork.stays, fork.falls]);
        }
    }
    let is_open = |order: &Hash, entry: &ForkOrder| match &entry.order.action {
        Action::ResolveFork(fork) => {
            undecided.contains(&fork.stays) || undecided.contains(&fork.falls)
        }
        _ => follows_any(*order, &undecided, &sorted.of_forks),
    };
    let open = sorted.of_forks.iter().filter(|(hash, entry)| is_open(hash, entry));
    let mut again: Vec<&ForkOrder> = Vec::new();
    for (hash, entry) in open {
        steps.add(|batch| Ok(unlist(batch, hash, &entry.sequences)))?;
        again.push(entry);
    }
    // Apply them in their original sequence, so that each finds its predecessor.
    again.sort_by_key(|entry| entry.sequences.last().copied());
    Ok(again.into_iter().map(|entry| entry.signed.clone()).collect())
}

/// Returns whether an order that was cut is one of these, or was cut with one of them.
fn follows_any(order: Hash, wanted: &BTreeSet<Hash>, cut: &BTreeMap<Hash, ForkOrder>) -> bool {
    let mut at = order;
    while let Some(entry) = cut.get(&at) {
        if wanted.contains(&at) {
            return true;
        }
        at = entry.order.predecessor;
    }
    false
}

/// Cuts and unlists an order. A client that it revoked remains revoked, so that a stolen identity
/// cannot silently return.
fn forget(
    store: &dyn Store,
    mut batch: Batch,
    hash: &Hash,
    fallen: &Fallen,
    known: &BTreeSet<PublicKey>,
) -> Read<Batch> {
    // Remove a client that this order added, unless it is in `known` or revoked.
    if let Action::AddClient { client, .. } = &fallen.order.action
        && !known.contains(client)
        && records::client(store, client)? == Some(ClientStatus::Known)
    {
        batch = records::delete_client(batch, client);
    }
    Ok(unlist(batch, hash, &fallen.sequences))
}

fn unlist(batch: Batch, hash: &Hash, sequences: &[u64]) -> Batch {
    sequences.iter().copied().fold(records::put_cut(batch, hash), records::delete_listed)
}
