//! Answers a reader's signed query with a signed page of the log's uses.

mod sight;

use crate::{
    core::Core,
    log_tree,
    records::{self, Read},
    states,
};
use quorate_crypto::{PublicKey, Signature, hash::Label};
use quorate_rpc::{
    Fault, FaultKind, array64,
    v1::{ReadUsesRequest, ReadUsesResponse},
};
use quorate_store::Search;
use quorate_types::{
    AuditEntry, ChainId, Format, KeyName, Millis, SignedOrder,
    request::MAX_TTL,
    terms::Terms,
    uses::{LoggedUse, MAX_CLOCK_WINDOW, MAX_PAGE, PageEntry, UsePage, UseQuery},
};
use sight::Sight;
use std::ops::Range;

/// Returns the page for a query. Blocks, so it must not run on an async thread.
pub(crate) fn read(
    core: &Core,
    peer: PublicKey,
    request: &ReadUsesRequest,
) -> Result<ReadUsesResponse, Fault> {
    let query = authenticate(core, peer, request)?;
    // The reader who signed determines the visible entries, not the coordinator that relays.
    let mut sight = Sight::new(core, query.reader, &request.statements)?;
    let mut orders = Vec::new();
    if let Some(key) = &query.selection.key {
        admit_key(core, &mut sight, key)?;
        if query.with_orders {
            orders =
                committee_orders(core, key, query.selection.until).map_err(|e| e.fault(core))?;
        }
    }
    // The time comes first, so the tree has every entry that was durable by then.
    let at = core.now().wall;
    let head = log_tree::head(core)?;
    let (entries, rest) = search(core, &query, &mut sight, head.size)?;
    let indices: Vec<u64> = entries.iter().map(|entry| entry.index).collect();
    let page = UsePage {
        query: query.hash(),
        at,
        window: u64::try_from(core.window.as_millis()).unwrap_or(u64::MAX),
        checkpoint: log_tree::sign(core, head).to_string(),
        archived_until: archived_until(core, &query.indices)?,
        proof: if indices.is_empty() {
            Vec::new()
        } else {
            log_tree::batch(core, &indices, head.size)?
        },
        entries,
        rest,
        orders,
    }
    .to_bytes();
    // The proof shows only that the entries exist. The signature holds the node to omissions too.
    let signature = core.identity.sign(Label::SIG_USE_PAGE, core.fingerprint().as_bytes(), &page);
    Ok(ReadUsesResponse { page, signature: signature.0.to_vec() })
}

fn authenticate(
    core: &Core,
    peer: PublicKey,
    request: &ReadUsesRequest,
) -> Result<UseQuery, Fault> {
    let query = UseQuery::from_bytes(&request.query).map_err(|e| Fault::invalid(e.to_string()))?;
    // A query never expires, so only parties that may read the whole log anyway may relay one.
    if peer != query.reader && !core.conducts(&peer) {
        return Err(Fault::denied("queries come from their reader or a coordinator of the roster"));
    }
    // The signature proves the reader, whichever party has delivered the query.
    let signature = Signature(array64("signature", &request.signature)?);
    (query.reader.verify(
        Label::SIG_USE_QUERY,
        core.fingerprint().as_bytes(),
        &request.query,
        &signature,
    ))
    .map_err(|_| {
        Fault::new(
            FaultKind::Unauthenticated,
            "the query is not signed by its reader for this cluster",
        )
    })?;
    Ok(query)
}

/// Refuses an unknown key and a key of others. An empty page would imply that nobody has used it.
fn admit_key(core: &Core, sight: &mut Sight<'_>, key: &KeyName) -> Result<(), Fault> {
    let store = &*core.store;
    // A destroyed key counts as existing, since its uses are still in the log.
    let exists = records::head(store, &ChainId::Key(key.clone()))
        .and_then(|head| Ok(head.is_some() || states::tombstone(store, key)?.is_some()));
    if !exists.map_err(|e| e.fault(core))? {
        return Err(Fault::new(FaultKind::NotFound, format!("no key has the name {key}")));
    }
    if sight.owns(key)? { Ok(()) } else { Err(Fault::not_granted()) }
}

/// Returns the matching entries from a bounded part of the log, and the indices that remain.
fn search(
    core: &Core,
    query: &UseQuery,
    sight: &mut Sight<'_>,
    size: u64,
) -> Result<(Vec<PageEntry>, Range<u64>), Fault> {
    let selection = &query.selection;
    let mut search = Search::default();
    search.key = selection.key.as_ref().map(ToString::to_string);
    // The index has this node's times, and the selection is about those of clients.
    search.times = selection.since.map_or(0, |since| since.0.saturating_sub(MAX_SKEW))
        ..selection.until.map_or(u64::MAX, |until| until.0.saturating_add(MAX_SKEW));
    search.indices = query.indices.start..query.indices.end.min(size);
    search.newest_first = query.newest_first;
    search.limit = MAX_PAGE;
    search.max_bytes = PAGE_BYTES;
    let limit = usize::from(query.limit).clamp(1, MAX_PAGE);
    let mut entries = Vec::new();
    for _ in 0..MAX_SEARCHES {
        // Search on only while nothing is found, so that one search's byte limit bounds the page.
        if search.indices.is_empty() || !entries.is_empty() {
            break;
        }
        let mut found = log_tree::search(core, &search)?;
        // Hits come in ascending order, and the limit must cut off the far end.
        if query.newest_first {
            found.entries.reverse();
        }
        for (index, leaf) in found.entries {
            if is_shown(core, query, sight, &leaf)? {
                entries.push(PageEntry { index, leaf });
            }
            if entries.len() == limit {
                // The next page continues after this entry, not after all that was searched.
                found.covered = index..index + 1;
                break;
            }
        }
        if query.newest_first {
            search.indices.end = found.covered.start;
        } else {
            search.indices.start = found.covered.end;
        }
    }
    // The batch proof needs ascending indices, in either direction of the search.
    entries.sort_by_key(|entry| entry.index);
    Ok((entries, search.indices))
}

fn is_shown(
    core: &Core,
    query: &UseQuery,
    sight: &mut Sight<'_>,
    leaf: &[u8],
) -> Result<bool, Fault> {
    let entry = AuditEntry::from_bytes(leaf).ok();
    match entry.and_then(|entry| LoggedUse::from_entry(core.fingerprint(), &entry)) {
        Some(logged) if query.selection.matches(&logged) => sight.sees(&logged),
        _ => Ok(false),
    }
}

/// Returns the time before which uses may be archived, if any of these indices are.
fn archived_until(core: &Core, indices: &Range<u64>) -> Result<Option<Millis>, Fault> {
    let first = core.store.audit_first();
    if indices.is_empty() || first <= indices.start {
        return Ok(None);
    }
    let oldest = core.store.audit_read(first, 1).map_err(|e| core.store_fault(&e))?;
    let oldest = oldest.first().and_then(|(_, leaf)| AuditEntry::from_bytes(leaf).ok());
    // A client's clock may be ahead, so an archived use can state a later time than this entry.
    Ok(Some(oldest.map_or(core.now().wall, |entry| entry.at).plus(MAX_CLOCK_WINDOW)))
}

/// Returns the newest orders before a time that state a committee of the key.
fn committee_orders(core: &Core, key: &KeyName, until: Option<Millis>) -> Read<Vec<SignedOrder>> {
    let store = &*core.store;
    let mut orders = Vec::new();
    let mut bytes = 0;
    // Walk both chains backwards from their heads, until the page is full.
    for chain in [ChainId::Rotation(key.clone()), ChainId::Key(key.clone())] {
        let mut next = records::head_order(store, &chain)?;
        while let Some(signed) = next.filter(|_| orders.len() < MAX_PAGE && bytes < PAGE_BYTES) {
            let order = records::parse_order(&signed)?;
            next = records::order(store, &order.predecessor)?;
            if Terms::stated(&order.action).is_some()
                && until.is_none_or(|until| order.issued_at < until)
            {
                bytes += signed.to_bytes().len();
                orders.push(signed);
            }
        }
    }
    // A wrong clock can date a use before the order that created its key.
    if orders.is_empty() && until.is_some() {
        return committee_orders(core, key, None);
    }
    Ok(orders)
}

/// The most milliseconds between a request's issue time and its entry, under any clock window that
/// the node may have had. The second lifetime allows for a stall between the check and the entry.
const MAX_SKEW: u64 = MAX_CLOCK_WINDOW + 2 * MAX_TTL as u64;
/// The bytes of entries, or of orders, after which a page ends.
const PAGE_BYTES: usize = 1 << 20;
/// The most searches without a match for one page, which bounds the work of a call.
const MAX_SEARCHES: usize = 8;
