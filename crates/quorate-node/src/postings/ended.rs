//! Keeps the postings that leave the board, so that no reader has to search the log for them.

use crate::{
    core::Core,
    records::{self, tag},
};
use quorate_board::{
    Held, Notice, Section, Sheet, SignedPosting,
    call::{Entry, Listing, Query},
    ended::Ended,
    sheet::{MAX_POSTINGS, Stored},
};
use quorate_rpc::Fault;
use quorate_store::{Batch, Store, Tree};
use quorate_types::{Format, Hash, Millis};
use std::{
    cell::LazyCell,
    collections::{BTreeMap, BTreeSet},
};

/// Returns the changes that keep what a commit removes from `sheet`. It cannot fail, so that the
/// history never keeps a freeze out. Runs under the section's lock.
pub(super) fn keep(store: &dyn Store, section: Section, sheet: &Sheet, removed: &[Held]) -> Batch {
    let mut batch = Batch::new();
    if section == Section::Uses {
        return batch;
    }
    let stored = stored_index(store, section);
    let mut index = stored.clone().unwrap_or_else(|| first_index(sheet));
    for held in removed.iter().filter(|held| is_kept(held)) {
        let bytes = held.stored().to_bytes();
        for dropped in index.add(held.entry(), bytes.len() as u64) {
            batch = batch.delete(Tree::Orders, place(section, &dropped));
        }
        batch = batch.put(Tree::Orders, place(section, &held.posting.hash()), bytes);
    }
    if stored.as_ref() == Some(&index) {
        return batch;
    }
    batch.put(Tree::Orders, [tag::ENDED_INDEX, section as u8], index.to_bytes())
}

/// Returns the node's last statement about a posting that has left the board.
pub(super) fn entry(store: &dyn Store, section: Section, hash: &Hash) -> Option<Entry> {
    stored_index(store, section)?.entries().find(|entry| entry.hash == *hash)
}

/// Lists the ended postings, also those that only the section's next commit removes, and those of the
/// home's former identities.
pub(super) fn list(core: &Core, query: &Query, now: Millis) -> Result<Listing, Fault> {
    let local = &*core.local;
    // The sheet comes first, so that a posting which moves meanwhile is in one of the two.
    let sheet = local.sheet(query.section)?;
    let index = stored_index(&*local.store, query.section).unwrap_or_else(|| first_index(&sheet));
    let over = sheet.0.values().filter(|held| !held.is_live(now) && is_kept(held));
    let former = former(core, query.section).into_iter().map(|stored| {
        let Stored { signed, arrived, confirmed } = stored;
        Entry { hash: signed.hash(), copy: signed.copy_hash(), arrived, confirmed }
    });
    let own: BTreeSet<_> = index.entries().map(|e| e.hash).chain(sheet.0.keys().copied()).collect();
    let former = former.filter(|entry| !own.contains(&entry.hash));
    let all = index.entries().chain(over.map(Held::entry)).chain(former);
    let asked = all.filter(|entry| query.only.is_none_or(|only| only == entry.hash));
    let by_hash: BTreeMap<_, _> = asked.take(MAX_POSTINGS).map(|e| (e.hash, e)).collect();
    Ok(Listing {
        roster: local.cluster().roster_hash(),
        now,
        entries: by_hash.into_values().collect(),
        annex: Ended::new(index.lacks_until).to_bytes(),
    })
}

pub(super) fn fetch(
    core: &Core,
    section: Section,
    hashes: &[Hash],
) -> Result<Vec<SignedPosting>, Fault> {
    let local = &*core.local;
    let (sheet, mut found) = (local.sheet(section)?, Vec::new());
    // The files are read only for a posting that the store lacks.
    let former = LazyCell::new(|| {
        BTreeMap::from_iter(former(core, section).into_iter().map(|s| (s.signed.hash(), s)))
    });
    for hash in hashes {
        let kept: Option<Stored> =
            records::get(&*local.store, Tree::Orders, &place(section, hash), "ended posting")
                .map_err(|e| e.fault(local))?;
        let own = sheet.0.get(hash).map(Held::stored).or(kept);
        found.extend(own.or_else(|| former.get(hash).cloned()).map(|stored| stored.signed));
    }
    Ok(found)
}

fn former(core: &Core, section: Section) -> Vec<Stored> {
    core.archive.former.get().map(|logs| logs.postings(&core.local, section)).unwrap_or_default()
}

/// Proposals are not logged, but people have seen their hashes.
fn is_kept(held: &Held) -> bool {
    let notice = held.posting.notice();
    notice.section().is_logged() || matches!(notice, Notice::Proposal(_))
}

fn stored_index(store: &dyn Store, section: Section) -> Option<Ended> {
    let key = [tag::ENDED_INDEX, section as u8];
    records::get(store, Tree::Orders, &key, "index of ended postings").ok().flatten()
}

/// A section with postings and no index was written by a release that dropped what had ended.
fn first_index(sheet: &Sheet) -> Ended {
    let commits = sheet.0.values().map(|held| held.confirmed.unwrap_or(held.arrived));
    Ended::new(commits.max().unwrap_or_default())
}

fn place(section: Section, hash: &Hash) -> Vec<u8> {
    [&[tag::ENDED_POSTING, section as u8][..], hash.as_bytes()].concat()
}
