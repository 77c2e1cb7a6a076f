//! Finds the entries of one page, in the store and in the archive.

use super::digests::Digests;
use crate::{
    archive::{Searched, former::FormerLog},
    core::Core,
    local::Local,
    log::{AuditLog, tree},
    timing::PAGE_SEARCH,
};
use quorate_audit::TILE_WIDTH;
use quorate_crypto::PublicKey;
use quorate_rpc::Fault;
use quorate_store::Search;
use quorate_types::{
    AuditEntry, Format, Millis,
    digests::PER_ENTRY,
    request::{MAX_ITEMS, MAX_TTL},
    uses::{LoggedUse, MAX_CLOCK_WINDOW, MAX_PAGE, PAGE_BYTES, PageEntry, UseQuery},
};
use std::{ops::Range, time::Instant};

/// The result of searching a bounded part of the log.
pub(super) struct Hits {
    /// The matching entries and, if the reader wants them, their digests, by ascending index.
    pub(super) entries: Vec<PageEntry>,
    /// The indices that remain.
    pub(super) rest: Range<u64>,
    /// The time before which archived uses may be missing.
    pub(super) unseen_until: Option<Millis>,
}

/// Some entries that may match, in ascending order, and the indices that were searched for them.
type Candidates = (Vec<(u64, Vec<u8>)>, Range<u64>);

/// Searches the first `size` entries of the node's log, or of a former one.
pub(super) fn run(
    core: &Core,
    mut former: Option<&mut FormerLog>,
    query: &UseQuery,
    only_lists: bool,
    size: u64,
) -> Result<Hits, Fault> {
    let rest = query.indices.start..query.indices.end.min(size);
    let mut hits = Hits { entries: Vec::new(), rest, unseen_until: None };
    let limit = usize::from(query.limit).clamp(1, MAX_PAGE);
    // A page must have room for the next use with all its digests.
    let room = MAX_PAGE - if query.wants_digests() { MAX_ITEMS.div_ceil(PER_ENTRY) } else { 0 };
    let mut digests = Digests::new(core);
    let (mut searches, mut uses, mut bytes, mut is_full) = (0, 0, 0, false);
    let author = former.as_ref().map_or(core.local.me.identity, |log| log.identity);
    let begun = Instant::now();
    while !hits.rest.is_empty() && !is_full {
        let first = core.local.store.audit_first();
        let next = if query.newest_first { hits.rest.end - 1 } else { hits.rest.start };
        let (mut candidates, mut covered) = if let Some(log) = former.as_deref_mut() {
            kept(&core.local, log, query, &mut hits, next)
        } else if next < first {
            archived(core, query, &mut hits, first)?
        } else if searches < MAX_SEARCHES && (searches == 0 || hits.entries.is_empty()) {
            searches += 1;
            let indices = hits.rest.start.max(first)..hits.rest.end;
            let Some(found) = stored(&core.log, query, indices)? else { continue };
            found
        } else {
            break;
        };
        // The limit must cut off the far end.
        if query.newest_first {
            candidates.reverse();
        }
        for (index, leaf) in candidates {
            let logged = selected(&core.local, &author, query, &leaf);
            if let Some(logged) = logged.filter(|logged| !only_lists || logged.signs_list()) {
                if query.wants_digests() {
                    let before = digests.before(former.as_deref_mut(), index, &logged)?;
                    bytes += before.iter().map(|entry| entry.leaf.len()).sum::<usize>();
                    hits.entries.extend(before);
                }
                uses += 1;
                bytes += leaf.len();
                hits.entries.push(PageEntry { index, leaf });
            }
            is_full = uses == limit || hits.entries.len() >= room || bytes >= PAGE_BYTES;
            if is_full {
                // The next page continues after this entry, not after all that was searched.
                covered = index..index + 1;
                break;
            }
        }
        if query.newest_first {
            hits.rest.end = covered.start;
        } else {
            hits.rest.start = covered.end;
        }
        // Checked last, so that every page makes progress.
        if begun.elapsed() > PAGE_SEARCH {
            break;
        }
    }
    // The batch proof needs ascending indices, in either direction of the search.
    hits.entries.sort_by_key(|entry| entry.index);
    Ok(hits)
}

/// Searches the store. Returns `None` if some of these entries have left it meanwhile.
fn stored(
    log: &AuditLog,
    query: &UseQuery,
    indices: Range<u64>,
) -> Result<Option<Candidates>, Fault> {
    let selection = &query.selection;
    let mut search = Search::default();
    search.key = selection.key.as_ref().map(ToString::to_string);
    // The index has this node's times, and the selection is about those of clients.
    search.times = selection.since.map_or(0, |since| since.0.saturating_sub(MAX_SKEW))
        ..selection.until.map_or(u64::MAX, |until| until.0.saturating_add(MAX_SKEW));
    search.indices = indices;
    search.newest_first = query.newest_first;
    search.limit = MAX_PAGE;
    search.max_bytes = PAGE_BYTES;
    let found = tree::search(log, &search)?;
    Ok((found.first <= search.indices.start).then_some((found.entries, found.covered)))
}

/// Searches the entries before `first`, and notes in `hits` what it cannot see.
fn archived(
    core: &Core,
    query: &UseQuery,
    hits: &mut Hits,
    first: u64,
) -> Result<Candidates, Fault> {
    let indices = hits.rest.start..hits.rest.end.min(first);
    let end = archive_end(&core.local, first)?;
    // Most queries are about a later period, and must not depend on the archive's volume.
    let reader = core.archive.reader.get().filter(|_| query.selection.since < Some(end));
    let searched = reader.map_or(Searched::Unseen(indices.clone(), None), |reader| {
        reader.search(&core.log, &query.selection, indices.clone(), query.newest_first)
    });
    match searched {
        Searched::Found(entries, covered) => Ok((entries, covered)),
        Searched::Unseen(unseen, latest) => {
            // The margin covers the uses in earlier bundles, whose clients' clocks may be ahead.
            let until = latest.map_or(end, |latest| latest.plus(2 * MAX_SKEW).min(end));
            hits.unseen_until = hits.unseen_until.max(Some(until));
            // In a backward search, readers look for that time only on the last page.
            Ok((Vec::new(), if query.newest_first { indices } else { unseen }))
        }
    }
}

/// Searches the bundle of a former log that has the entry `next`.
fn kept(
    local: &Local,
    log: &mut FormerLog,
    query: &UseQuery,
    hits: &mut Hits,
    next: u64,
) -> Candidates {
    let first = next - next % TILE_WIDTH;
    let covered = hits.rest.start.max(first)..hits.rest.end.min(first + TILE_WIDTH);
    let Some(leaves) = log.search(next / TILE_WIDTH, &query.selection) else {
        hits.unseen_until = Some(local.now().wall);
        // In a backward search, readers look for that time only on the last page.
        return (Vec::new(), if query.newest_first { hits.rest.clone() } else { covered });
    };
    ((first..).zip(leaves).filter(|(index, _)| covered.contains(index)).collect(), covered)
}

/// Returns the time before which uses may be archived.
fn archive_end(local: &Local, first: u64) -> Result<Millis, Fault> {
    let oldest = local.store.audit_read(first, 1).map_err(|e| local.store_fault(&e))?;
    let oldest = oldest.first().and_then(|(_, leaf)| AuditEntry::from_bytes(leaf).ok());
    // A client's clock may be ahead, so an archived use can state a later time than this entry.
    Ok(oldest.map_or(local.now().wall, |entry| entry.at).plus(MAX_CLOCK_WINDOW))
}

/// Returns the use in a leaf, if the query selects it.
fn selected(local: &Local, author: &PublicKey, query: &UseQuery, leaf: &[u8]) -> Option<LoggedUse> {
    let entry = AuditEntry::from_bytes(leaf).ok()?;
    LoggedUse::from_entry(local.fingerprint(), &entry)
        .filter(|logged| query.selects(logged, author))
}

/// The most milliseconds between a request's issue time and its entry, under any clock window that
/// the node may have had. The second lifetime allows for a stall between the check and the entry.
const MAX_SKEW: u64 = MAX_CLOCK_WINDOW + 2 * MAX_TTL as u64;
/// The most searches of the store for one page, which bounds the work of a call.
const MAX_SEARCHES: usize = 8;
