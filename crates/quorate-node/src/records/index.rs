//! The index of orders by topic, and of RSA imports by their modulus.
//!
//! An order's entry states the sequence number under which it was listed, and counts only while the
//! list agrees. So unlisting an order needs no change here, and an earlier release may do it too.

use super::{Read, RecordError, get, live, order, order_hashes, parse_order, tag, tagged};
use quorate_store::{Batch, Store, Tree};
use quorate_types::{
    Action, Committee, CreateKey, Hash, KeyRecord, Order, SignedOrder,
    history::{Position, Topic},
    mandate::is_mandated,
};

/// Indexes an order that the same batch lists under `sequence`.
pub(super) fn put(
    store: &dyn Store,
    batch: Batch,
    signed: &SignedOrder,
    (order, hash): (&Order, Hash),
    sequence: u64,
) -> Batch {
    let batch = live::put(store, batch, (order, hash), is_mandated(&signed.0.body), sequence);
    let position = Position::new(order.issued_at, hash);
    let number = sequence.to_be_bytes();
    let imported = match &order.action {
        Action::ImportKey(import) => modulus_prefix(tag::BY_MODULUS, &import.create.committee),
        _ => None,
    };
    let topics = Topic::indexing(&order.action);
    let batch = topics.iter().map(topic_prefix).chain(imported).fold(batch, |batch, prefix| {
        batch.put(Tree::Orders, [prefix, position.to_vec()].concat(), number)
    });
    // Concurrent commits can leave a lower mark. The next start then repeats a few entries.
    batch.put(Tree::Orders, [tag::INDEXED], [&number[..], &hash.0].concat())
}

/// Indexes the orders that an earlier release has listed. Must precede every other change of the
/// list, which would move the mark beyond them. After a crash it continues at its last commit.
pub(crate) fn complete(store: &dyn Store) -> Read<()> {
    let mut batch = Batch::new();
    let mut count = 0_u64;
    for listed in order_hashes(store, indexed_until(store)?) {
        let (sequence, hash) = listed?;
        let signed = order(store, &hash)?.ok_or(RecordError::Damaged("order sequence"))?;
        batch = put(store, batch, &signed, (&parse_order(&signed)?, hash), sequence);
        count += 1;
        if batch.len() >= COMMIT_AT {
            store.commit(std::mem::take(&mut batch))?;
        }
    }
    if !batch.is_empty() {
        store.commit(batch)?;
    }
    if count > 0 {
        tracing::info!(orders = count, "indexed orders");
    }
    Ok(())
}

/// Returns the sequence number up to which every listed order is indexed.
fn indexed_until(store: &dyn Store) -> Read<u64> {
    let Some(mark) = store.get(Tree::Orders, &[tag::INDEXED])? else { return Ok(0) };
    let (number, hash) = mark.split_first_chunk::<8>().ok_or(DAMAGED)?;
    // Once the marked order is unlisted, a later process may use lower numbers again.
    Ok(if lists(store, number, hash)? { u64::from_be_bytes(*number) } else { 0 })
}

/// Returns the first `limit` positions after `after` of the listed orders of an indexed topic.
pub(crate) fn positions(
    store: &dyn Store,
    topic: &Topic,
    after: Option<Position>,
    limit: usize,
) -> Read<Vec<Position>> {
    under(store, &topic_prefix(topic), after, limit)
}

/// Indexes the record of an RSA version, which the same batch stores at `place`.
pub(super) fn put_version(batch: Batch, place: &[u8], record: &KeyRecord) -> Batch {
    match modulus_prefix(tag::RSA_VERSION, &record.certificate.public.committee) {
        Some(prefix) => batch.put(Tree::Records, [&prefix, &place[1..]].concat(), []),
        None => batch,
    }
}

/// Returns the orders that may import the RSA modulus of `create`. After a recovery, some are only
/// in the records of their versions.
pub(crate) fn imports(store: &dyn Store, create: &CreateKey) -> Read<Vec<SignedOrder>> {
    let prefixes =
        [tag::BY_MODULUS, tag::RSA_VERSION].map(|tag| modulus_prefix(tag, &create.committee));
    let [Some(listed), Some(born)] = prefixes else { return Ok(Vec::new()) };
    let mut found = Vec::new();
    for position in under(store, &listed, None, MAX_IMPORTS)? {
        found.extend(order(store, &position.hash())?);
    }
    for (entry, _) in store.scan(Tree::Records, &born, None, MAX_IMPORTS)? {
        let place = tagged(tag::BIRTH, &entry[born.len()..]);
        let birth: Option<KeyRecord> = get(store, Tree::Records, &place, "key record")?;
        found.extend(birth.map(|birth| birth.order));
    }
    Ok(found)
}

fn under(
    store: &dyn Store,
    prefix: &[u8],
    after: Option<Position>,
    limit: usize,
) -> Read<Vec<Position>> {
    let mut cursor = after.map(|after| [prefix, &after.to_vec()].concat());
    let mut found = Vec::new();
    while found.len() < limit {
        let page = store.scan(Tree::Orders, prefix, cursor.as_deref(), limit - found.len())?;
        let Some((last, _)) = page.last() else { break };
        cursor = Some(last.clone());
        for (key, number) in &page {
            let position = Position::from_slice(&key[prefix.len()..]).ok_or(DAMAGED)?;
            if lists(store, number, &position.hash().0)? {
                found.push(position);
            }
        }
    }
    Ok(found)
}

/// Returns the position of a stored order, if it is listed.
pub(crate) fn position(store: &dyn Store, hash: Hash) -> Read<Option<Position>> {
    let Some(signed) = order(store, &hash)? else { return Ok(None) };
    let position = Position::new(parse_order(&signed)?.issued_at, hash);
    Ok(sequence(store, position)?.map(|_| position))
}

/// Returns the number under which an order is listed.
pub(crate) fn sequence(store: &dyn Store, position: Position) -> Read<Option<u64>> {
    let Some(number) = store.get(Tree::Orders, &entry_key(&Topic::All, position))? else {
        return Ok(None);
    };
    let number: [u8; 8] = number[..].try_into().map_err(|_| DAMAGED)?;
    Ok(lists(store, &number, &position.hash().0)?.then_some(u64::from_be_bytes(number)))
}

fn lists(store: &dyn Store, number: &[u8], hash: &[u8]) -> Read<bool> {
    let listed = store.get(Tree::Orders, &tagged(tag::SEQUENCE, number))?;
    Ok(listed.is_some_and(|listed| listed[..] == *hash))
}

fn topic_prefix(topic: &Topic) -> Vec<u8> {
    // No name contains a zero byte, so `key/pay` does not match the entries of `key/payroll`.
    [&[tag::BY_TOPIC], topic.to_string().as_bytes(), &[0]].concat()
}

fn modulus_prefix(tag: u8, committee: &Committee) -> Option<Vec<u8>> {
    Some(tagged(tag, committee.layer()?.rsa_public_key()?.modulus().last_chunk::<32>()?))
}

pub(super) fn entry_key(topic: &Topic, position: Position) -> Vec<u8> {
    [topic_prefix(topic), position.to_vec()].concat()
}

/// The most imports of one modulus that are compared, newest first.
const MAX_IMPORTS: usize = 4096;

/// The batch length that triggers a commit. The store accepts 4,096 changes at once.
const COMMIT_AT: usize = 4000;

const DAMAGED: RecordError = RecordError::Damaged("index of orders");
