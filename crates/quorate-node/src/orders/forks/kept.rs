//! The stored records of forks.

use crate::records::{Read, RecordError, Scan, get, head_key, tag, tagged};
use quorate_store::{Batch, Store, Tree};
use quorate_types::{ChainId, Format, Hash, SignedOrder};

/// The decision of a resolving order about one of the two forked orders.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Verdict {
    Stays = 1,
    Falls = 2,
}

/// An order that was refused because another has its place.
pub(crate) fn refused(store: &dyn Store, order: &Hash) -> Read<Option<SignedOrder>> {
    get(store, Tree::Orders, &tagged(tag::REFUSED_ORDER, order.as_bytes()), "forked order")
}

/// Stores a refused order as evidence against the operators who signed both.
pub(crate) fn put_refused(batch: Batch, order: &Hash, signed: &SignedOrder) -> Batch {
    batch.put(Tree::Orders, tagged(tag::REFUSED_ORDER, order.as_bytes()), signed.to_bytes())
}

/// The fork that blocks a chain: the order that stays for now, and the refused one.
pub(crate) fn open(store: &dyn Store, chain: &ChainId) -> Read<Option<(Hash, Hash)>> {
    let Some(bytes) = store.get(Tree::Orders, &open_key(chain))? else { return Ok(None) };
    let hashes = <[u8; 64]>::try_from(&bytes[..]).map_err(|_| RecordError::Damaged("open fork"))?;
    let hash = |half: &[u8]| half.try_into().ok().map(Hash);
    Ok(hash(&hashes[..32]).zip(hash(&hashes[32..])))
}

/// The refused order of each recorded fork, also of those that have lapsed.
pub(crate) fn all_refused(store: &dyn Store) -> impl Iterator<Item = Read<SignedOrder>> {
    Scan::new(store, Tree::Orders, tag::OPEN_FORK).map(move |record| {
        let (_, hashes) = record?;
        let second = hashes.last_chunk().ok_or(RecordError::Damaged("open fork"))?;
        refused(store, &Hash(*second))?.ok_or(RecordError::Damaged("forked order"))
    })
}

/// Records the fork that blocks a chain.
pub(crate) fn put_open(batch: Batch, chain: &ChainId, first: &Hash, refused: &Hash) -> Batch {
    let hashes = [*first.as_bytes(), *refused.as_bytes()].concat();
    batch.put(Tree::Orders, open_key(chain), hashes)
}

/// Opens a chain again.
pub(crate) fn delete_open(batch: Batch, chain: &ChainId) -> Batch {
    batch.delete(Tree::Orders, open_key(chain))
}

fn open_key(chain: &ChainId) -> Vec<u8> {
    tagged(tag::OPEN_FORK, &head_key(chain))
}

/// Returns the verdict on an order, and the hash of the resolving order.
pub(crate) fn verdict(store: &dyn Store, order: &Hash) -> Read<Option<(Verdict, Hash)>> {
    let Some(bytes) = store.get(Tree::Orders, &tagged(tag::VERDICT, order.as_bytes()))? else {
        return Ok(None);
    };
    let damaged = || RecordError::Damaged("verdict");
    // The value is a code (1 byte) ‖ the hash of the resolving order (32).
    let (code, by) = bytes.split_first().ok_or_else(damaged)?;
    let verdict = match code {
        1 => Verdict::Stays,
        2 => Verdict::Falls,
        _ => return Err(damaged()),
    };
    Ok(Some((verdict, Hash(by.try_into().map_err(|_| damaged())?))))
}

/// Stores the verdict of the resolving order `by`.
pub(crate) fn put_verdict(batch: Batch, order: &Hash, verdict: Verdict, by: &Hash) -> Batch {
    let value = [&[verdict as u8], &by.as_bytes()[..]].concat();
    batch.put(Tree::Orders, tagged(tag::VERDICT, order.as_bytes()), value)
}
