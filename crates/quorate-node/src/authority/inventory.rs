//! Lists, page by page, the orders and epochs that a seal must have for this node to keep them, or those
//! that a snapshot needs.

use crate::{
    local::Local,
    records::{self, Read, RecordError, index, is_held, live, tag},
};
use quorate_store::{Record, Store, Tree};
use quorate_types::{
    Action, Format, Hash, KeyRecord,
    authority::{
        belief::lineup,
        query::{Entry, EpochEntry, Inventory, LIVE_CURSOR, MAX_ENTRIES},
    },
    history::{Position, Topic},
};

/// The records that an inventory reads, in its sequence.
const SOURCES: [(Tree, u8); 6] = [
    (Tree::Orders, tag::SEQUENCE),
    (Tree::Orders, tag::HELD),
    (Tree::Records, tag::BIRTH),
    (Tree::Records, tag::NEWEST),
    (Tree::Records, tag::HELD_BIRTH),
    (Tree::Records, tag::HELD_NEWEST),
];

/// The records that follow the live orders in a snapshot's inventory.
const AFTER_LIVE: [(Tree, u8); 3] =
    [(Tree::Orders, tag::SLOT), (Tree::Records, tag::BIRTH), (Tree::Records, tag::NEWEST)];

/// Returns the page after a cursor, which is the number of a source and a place in it.
pub(crate) fn page(local: &Local, cursor: &[u8]) -> Read<Inventory> {
    let (first, mut after) = cursor.split_first().map_or((0, None), |(at, key)| (*at, Some(key)));
    let mut entries = Vec::new();
    let mut room = MAX_ENTRIES;
    if first == LIVE_CURSOR {
        let after = after.take().and_then(Position::from_slice);
        let positions = index::positions(&*local.store, &Topic::Live, after, room)?;
        for hash in positions.iter().map(Position::hash) {
            entries.extend((!records::is_cut(&*local.store, &hash)?).then(|| listed(hash)));
        }
        room -= positions.len();
        if let Some(last) = positions.last().filter(|_| room == 0) {
            return Ok(Inventory { entries, next: records::tagged(first, &last.to_vec()) });
        }
    }
    let (lowest, sources) =
        if first < LIVE_CURSOR { (0, &SOURCES[..]) } else { (LIVE_CURSOR + 1, &AFTER_LIVE[..]) };
    for (at, &(tree, tag)) in (lowest..).zip(sources).filter(|(at, _)| *at >= first) {
        let records = local.store.scan(tree, &[tag], after.take(), room)?;
        for record in &records {
            entries.extend(match tree {
                // The reader fetches an order that is live again, and that the index has dropped.
                Tree::Orders if tag == tag::SLOT => {
                    live::newest(&*local.store, &record.0)?.map(listed)
                }
                Tree::Orders => order_entry(local, record)?,
                _ => Some(epoch_entry(&*local.store, &record.1)?),
            });
        }
        room -= records.len();
        if let Some((key, _)) = records.last().filter(|_| room == 0) {
            return Ok(Inventory { entries, next: records::tagged(at, key) });
        }
    }
    Ok(Inventory { entries, next: Vec::new() })
}

/// Returns the encoded subjects that an order narrows. The inventory omits such an order, and its
/// announcement expires, so a reader would not know for which values to ask.
pub(super) fn narrowed(store: &dyn Store) -> Read<Vec<Vec<u8>>> {
    let records = store.scan(Tree::Orders, &[tag::NARROWING], None, MAX_ENTRIES)?;
    Ok(records.iter().map(|(key, _)| key[1..].to_vec()).collect())
}

const fn listed(hash: Hash) -> Entry {
    Entry { hash, is_held: false, epoch: None }
}

fn order_entry(local: &Local, (key, value): &Record) -> Read<Option<Entry>> {
    let store = &*local.store;
    let is_aside = key[0] == tag::HELD;
    let hash = if is_aside { &key[1..] } else { &value[..] };
    let hash = Hash(hash.try_into().map_err(|_| RecordError::Damaged("order sequence"))?);
    // A held entry without an order is an epoch, which comes with its record.
    let Some(signed) = records::order(store, &hash)? else { return Ok(None) };
    let order = records::parse_order(&signed)?;
    let is_needed = match (&order.action, order.chain()) {
        _ if is_aside => is_held(store, &hash)?,
        // The head of a chain proves the earlier refreshes, which are most of all orders.
        (Action::Reshare(reshare), Some(chain)) => {
            reshare.repeat.is_some_and(|repeat| repeat.until >= local.now().wall)
                || records::head(store, &chain)? == Some(hash)
        }
        _ => true,
    };
    let is_listed = is_aside || !records::is_cut(store, &hash)?;
    Ok((is_needed && is_listed).then_some(Entry { hash, is_held: is_aside, epoch: None }))
}

fn epoch_entry(store: &dyn Store, record: &[u8]) -> Read<Entry> {
    let record = KeyRecord::from_bytes(record).map_err(|_| RecordError::Damaged("key record"))?;
    let hash = record.certificate.hash();
    let public = record.certificate.public;
    let (lineup, threshold) = (lineup(&public), public.committee.threshold().get());
    let epoch = EpochEntry { key: public.key, version: public.version, lineup, threshold };
    Ok(Entry { hash, is_held: is_held(store, &hash)?, epoch: Some(epoch) })
}
