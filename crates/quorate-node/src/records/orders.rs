//! Records of orders: their bytes, their sequence, the heads of chains, and marks.

use super::{Read, RecordError, Scan, delete_cut, get, index, named, tag, tagged};
use quorate_store::{Batch, Record, Store, Tree};
use quorate_types::{
    ChainId, Cluster, Format, Hash, KeyName, Millis, Order, SignedOrder, VerifiedOrder,
    history::Topic,
};

/// An order by its hash.
pub(crate) fn order(store: &dyn Store, hash: &Hash) -> Read<Option<SignedOrder>> {
    get(store, Tree::Orders, &tagged(tag::ORDER, hash.as_bytes()), "order")
}

/// Decodes a stored order without verifying its signatures again.
pub(crate) fn parse_order(signed: &SignedOrder) -> Read<Order> {
    Order::from_bytes(&signed.0.body).map_err(|_| RecordError::Damaged("order"))
}

/// Verifies a stored order against the current roster chain.
pub(crate) fn verified(cluster: &Cluster, order: &SignedOrder) -> Read<VerifiedOrder> {
    VerifiedOrder::verify(cluster, order).map_err(|_| RecordError::Damaged("order"))
}

/// The hash of a chain's newest order.
pub(crate) fn head(store: &dyn Store, chain: &ChainId) -> Read<Option<Hash>> {
    get_hash(store, &head_key(chain))
}

/// A chain's newest order.
pub(crate) fn head_order(store: &dyn Store, chain: &ChainId) -> Read<Option<SignedOrder>> {
    match head(store, chain)? {
        Some(hash) => order(store, &hash),
        None => Ok(None),
    }
}

/// Returns at most `limit` orders that follow the sequence number `after`, with their numbers.
pub(crate) fn orders(store: &dyn Store, after: u64, limit: usize) -> Read<Vec<(u64, SignedOrder)>> {
    let after = tagged(tag::SEQUENCE, &after.to_be_bytes());
    let page = store.scan(Tree::Orders, &[tag::SEQUENCE], Some(&after), limit)?;
    page.iter().map(|record| listed_order(store, record)).collect()
}

/// Iterates over all listed orders with their sequence numbers, oldest first.
pub(crate) fn all_orders(store: &dyn Store) -> impl Iterator<Item = Read<(u64, SignedOrder)>> {
    Scan::new(store, Tree::Orders, tag::SEQUENCE).map(move |record| listed_order(store, &record?))
}

fn listed_order(store: &dyn Store, (key, hash): &Record) -> Read<(u64, SignedOrder)> {
    let hash = Hash(hash[..].try_into().map_err(|_| DAMAGED_SEQUENCE)?);
    Ok((sequence_number(key)?, order(store, &hash)?.ok_or(DAMAGED_SEQUENCE)?))
}

fn sequence_number(key: &[u8]) -> Read<u64> {
    let number = key.get(1..).and_then(|bytes| bytes.try_into().ok());
    number.map(u64::from_be_bytes).ok_or(DAMAGED_SEQUENCE)
}

/// The sequence number of the newest order; 0 if there is none.
pub(crate) fn last_sequence(store: &dyn Store) -> Read<u64> {
    // The store scans only forwards. The last number is the least one that no record follows.
    let (mut low, mut high) = (0_u64, u64::MAX);
    while low < high {
        let middle = low.midpoint(high);
        let after = tagged(tag::SEQUENCE, &middle.to_be_bytes());
        match store.scan(Tree::Orders, &[tag::SEQUENCE], Some(&after), 1)?.first() {
            Some((key, _)) => low = sequence_number(key)?,
            None => high = middle,
        }
    }
    Ok(low)
}

/// Iterates over the numbers and hashes of the orders that follow the sequence number `after`.
pub(crate) fn order_hashes(
    store: &dyn Store,
    after: u64,
) -> impl Iterator<Item = Read<(u64, Hash)>> {
    let after = tagged(tag::SEQUENCE, &after.to_be_bytes());
    Scan::new(store, Tree::Orders, tag::SEQUENCE).after(after).map(|record| {
        let (key, hash) = record?;
        Ok((sequence_number(&key)?, Hash(hash[..].try_into().map_err(|_| DAMAGED_SEQUENCE)?)))
    })
}

/// Returns the latest time at which any order was issued.
pub(crate) fn newest_issue(store: &dyn Store) -> Read<Millis> {
    let Some(newest) = index::positions(store, &Topic::All, None, 1)?.pop() else {
        return Ok(Millis::default());
    };
    Ok(parse_order(&order(store, &newest.hash())?.ok_or(DAMAGED_SEQUENCE)?)?.issued_at)
}

/// Returns at most `limit` key names that follow `after`, in order.
pub(crate) fn key_names(store: &dyn Store, after: &str, limit: usize) -> Read<Vec<KeyName>> {
    key_names_after(store, after).take(limit).collect()
}

/// Iterates over the key names that follow `after`, in order.
pub(crate) fn key_names_after(
    store: &dyn Store,
    after: &str,
) -> impl Iterator<Item = Read<KeyName>> {
    // Every key has a chain, even before its ceremony and after its destruction.
    let heads = Scan::new(store, Tree::Orders, tag::KEY_HEAD);
    heads.after(tagged(tag::KEY_HEAD, after.as_bytes())).map(|record| {
        let (key, _) = record?;
        let name = std::str::from_utf8(&key[1..]).ok().and_then(|text| KeyName::new(text).ok());
        name.ok_or(RecordError::Damaged("key name"))
    })
}

/// Stores and lists an order, and makes it the head of its chain if it has one.
pub(crate) fn put_order(
    store: &dyn Store,
    batch: Batch,
    order: &VerifiedOrder,
    sequence: u64,
) -> Batch {
    let hash = order.hash();
    let bytes = order.signed().to_bytes();
    // The order may have lost a fork earlier, and is part of its chain again now.
    let batch = delete_cut(batch, &hash);
    let batch = batch.put(Tree::Orders, tagged(tag::ORDER, hash.as_bytes()), bytes).put(
        Tree::Orders,
        tagged(tag::SEQUENCE, &sequence.to_be_bytes()),
        hash.as_bytes().to_vec(),
    );
    let batch = index::put(store, batch, order.signed(), (order.order(), hash), sequence);
    match order.order().chain() {
        Some(chain) => batch.put(Tree::Orders, head_key(&chain), hash.as_bytes().to_vec()),
        None => batch,
    }
}

/// Sets the head of a chain; zeros make the chain empty.
pub(crate) fn put_head(batch: Batch, chain: &ChainId, head: &Hash) -> Batch {
    if *head == Hash::default() {
        return batch.delete(Tree::Orders, head_key(chain));
    }
    batch.put(Tree::Orders, head_key(chain), head.as_bytes().to_vec())
}

/// Removes an order from the list. It can still be read by its hash.
pub(crate) fn delete_listed(batch: Batch, sequence: u64) -> Batch {
    batch.delete(Tree::Orders, tagged(tag::SEQUENCE, &sequence.to_be_bytes()))
}

/// All marked orders, each with the log's length when it was applied.
pub(crate) fn marks(store: &dyn Store) -> Read<Vec<(Hash, u64)>> {
    Scan::new(store, Tree::Orders, tag::UNLOGGED)
        .map(|record| {
            let (key, length) = record?;
            // The record's key is the tag (1 byte) ‖ the order's hash.
            let order = key.get(1..).and_then(|k| k.try_into().ok()).map(Hash);
            let length = length[..].try_into().ok().map(u64::from_be_bytes);
            order.zip(length).ok_or(RecordError::Damaged("mark of an order"))
        })
        .collect()
}

/// Marks an applied order until it is logged; `length` is the log's.
pub(crate) fn put_mark(batch: Batch, order: &Hash, length: u64) -> Batch {
    batch.put(Tree::Orders, tagged(tag::UNLOGGED, order.as_bytes()), length.to_be_bytes().to_vec())
}

/// Takes an order's mark away.
pub(crate) fn delete_mark(batch: Batch, order: &Hash) -> Batch {
    batch.delete(Tree::Orders, tagged(tag::UNLOGGED, order.as_bytes()))
}

pub(crate) fn head_key(chain: &ChainId) -> Vec<u8> {
    match chain {
        ChainId::Policy => vec![tag::POLICY_HEAD],
        ChainId::Key(name) => named(tag::KEY_HEAD, name),
        ChainId::Rotation(name) => named(tag::ROTATION_HEAD, name),
    }
}

fn get_hash(store: &dyn Store, key: &[u8]) -> Read<Option<Hash>> {
    let Some(bytes) = store.get(Tree::Orders, key)? else { return Ok(None) };
    let hash = <[u8; 32]>::try_from(&bytes[..]).map_err(|_| RecordError::Damaged("order hash"))?;
    Ok(Some(Hash(hash)))
}

const DAMAGED_SEQUENCE: RecordError = RecordError::Damaged("order sequence");
