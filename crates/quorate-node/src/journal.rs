//! Remembers which keys this process has changed lately, for those who ask what is new.
//!
//! The journal wraps the store, so no path to a key's records can bypass it. It lives in memory:
//! after a restart, or beyond its length, readers compare their keys again.

use crate::{
    access,
    records::{self, Read, tag},
    sync::lock,
};
use quorate_audit::{TreeHash, TreeHead};
use quorate_store::{
    Batch, Extractor, Found, LogError, Record, Search, Space, Store, StoreError, Tree,
};
use quorate_types::{Grantee, KeyName, Part, Reader, Revised};
use std::{
    collections::{BTreeMap, BTreeSet, VecDeque},
    ops::Range,
    sync::{Arc, Mutex},
};
use zeroize::Zeroizing;

/// The changes that are remembered: those of a minute in the fastest refresh of all keys.
const LENGTH: usize = 8192;

/// A store, and its latest changes.
pub(crate) struct Journal {
    store: Arc<dyn Store>,
    recent: Mutex<Recent>,
}

/// A change of a key's versions, epoch, state or grants.
pub(crate) struct Change {
    pub(crate) key: KeyName,
    /// Who had a grant before, if the grants have changed.
    pub(crate) former: Vec<Grantee>,
}

#[derive(Default)]
struct Recent {
    changes: VecDeque<Arc<Change>>,
    /// The number of the next change.
    end: u64,
    /// The commits about orders or keys.
    commits: u64,
    /// The versions whose records have changed since [`Journal::take_versions`], if that was ever called.
    versions: Option<BTreeSet<Vec<u8>>>,
}

impl Journal {
    pub(crate) fn new(store: Arc<dyn Store>) -> Self {
        Self { store, recent: Mutex::default() }
    }

    /// Returns the number of the next change.
    pub(crate) fn end(&self) -> u64 {
        lock(&self.recent).end
    }

    /// Returns a number that grows with each commit about orders or keys.
    pub(crate) fn commits(&self) -> u64 {
        lock(&self.recent).commits
    }

    /// Returns up to `limit` changes from a number on; `None` if that one is forgotten or to come.
    pub(crate) fn read(&self, from: u64, limit: usize) -> Option<Vec<Arc<Change>>> {
        let recent = lock(&self.recent);
        let count = usize::try_from(recent.end.checked_sub(from)?).ok()?;
        let first = recent.changes.len().checked_sub(count)?;
        Some(recent.changes.range(first..).take(limit).cloned().collect())
    }

    /// Returns the versions whose epochs, attempts or certificates have changed since the last call,
    /// each as the key of its [`tag::EPOCHS`] record.
    pub(crate) fn take_versions(&self) -> BTreeSet<Vec<u8>> {
        lock(&self.recent).versions.replace(BTreeSet::new()).unwrap_or_default()
    }

    /// Returns what a batch is about to change; `None` if that may be any key.
    fn changes_of(&self, batch: &Batch) -> Option<Vec<Change>> {
        let mut keys = BTreeMap::new();
        for (tree, place) in batch.places() {
            let (key, changes_grants) = match (tree, place) {
                (Tree::Records, [tag::BIRTH | tag::NEWEST, rest @ ..]) => (name_in(rest)?, false),
                (Tree::Orders, [tag::KEY_STATE, rest @ ..]) => (name_in(rest)?, false),
                (Tree::Orders, [tag::ACCESS, rest @ ..]) => (name_in(rest)?, true),
                (Tree::Orders, [tag::NARROWING, subject @ ..]) => {
                    match <Revised as Part>::read(&mut Reader::new(subject)).ok()? {
                        Revised::Access(key) => (key, true),
                        // Readers see the base of a state, and a cursor covers their groups.
                        Revised::KeyState(_) | Revised::Group(_) => continue,
                    }
                }
                // The end of a fork can take back the orders whose grants were in force.
                (Tree::Orders, [tag::VERDICT, ..]) => return None,
                _ => continue,
            };
            *keys.entry(key).or_insert(false) |= changes_grants;
        }
        let change = |(key, changes_grants): (KeyName, bool)| {
            let former = if changes_grants { self.grantees(&key).ok()? } else { Vec::new() };
            Some(Change { key, former })
        };
        keys.into_iter().map(change).collect()
    }

    fn grantees(&self, key: &KeyName) -> Read<Vec<Grantee>> {
        if let Some(access) = access::held(&*self.store, key)? {
            return Ok(access.grants.into_iter().map(|grant| grant.to).collect());
        }
        let mut grants: Vec<_> =
            records::creations(&*self.store, key)?.into_iter().flat_map(|c| c.grants).collect();
        grants.sort_by_key(|grant| grant.client);
        grants.dedup_by_key(|grant| grant.client);
        Ok(grants.into_iter().map(|g| Grantee::Client { client: g.client, name: g.name }).collect())
    }

    fn note(&self, changes: Option<Vec<Change>>, versions: Vec<Vec<u8>>) {
        let mut recent = lock(&self.recent);
        recent.commits += 1;
        if let Some(known) = &mut recent.versions {
            known.extend(versions);
        }
        let Some(changes) = changes else {
            // No earlier cursor continues across this gap.
            recent.changes.clear();
            recent.end += 1;
            return;
        };
        recent.end += changes.len() as u64;
        recent.changes.extend(changes.into_iter().map(Arc::new));
        let excess = recent.changes.len().saturating_sub(LENGTH);
        recent.changes.drain(..excess);
    }
}

/// Reads the key's name with which the rest of a record's key begins.
fn name_in(rest: &[u8]) -> Option<KeyName> {
    KeyName::new(std::str::from_utf8(rest.split(|byte| *byte == 0).next()?).ok()?).ok()
}

fn version_of((tree, place): (Tree, &[u8])) -> Option<Vec<u8>> {
    let version = match (tree, place) {
        (Tree::Records, [tag::EPOCHS | tag::BIRTH | tag::NEWEST, version @ ..]) => version,
        (Tree::Records, [tag::ATTEMPT, version @ .., _, _, _, _, _, _, _, _]) => version,
        _ => return None,
    };
    Some(records::tagged(tag::EPOCHS, version))
}

/// Returns whether a record can change a list of orders, keys or schedules.
fn is_listed((tree, place): (Tree, &[u8])) -> bool {
    // Nodes write these while nobody orders anything.
    let is_routine = matches!(
        place.first().copied(),
        Some(
            tag::SIGHTING
                | tag::OBSERVED_LOG
                | tag::RUNNING_TIME
                | tag::CANARY
                | tag::USAGE
                | tag::GROUP_USAGE
                | tag::USAGE_MARK
        )
    );
    tree == Tree::Records || (tree == Tree::Orders && !is_routine)
}

// A method with a default that is not passed on would quietly check nothing, or read the whole log.
#[deny(clippy::missing_trait_methods)]
impl Store for Journal {
    fn commit(&self, batch: Batch) -> Result<(), StoreError> {
        if !batch.places().any(is_listed) {
            return self.store.commit(batch);
        }
        let changes = self.changes_of(&batch);
        let versions = batch.places().filter_map(version_of).collect();
        self.store.commit(batch)?;
        // After the commit, so that a reader of the change finds it; before anybody acknowledges it.
        self.note(changes, versions);
        Ok(())
    }

    fn get(&self, tree: Tree, key: &[u8]) -> Result<Option<Zeroizing<Vec<u8>>>, StoreError> {
        self.store.get(tree, key)
    }

    fn scan(
        &self,
        tree: Tree,
        prefix: &[u8],
        after: Option<&[u8]>,
        limit: usize,
    ) -> Result<Vec<Record>, StoreError> {
        self.store.scan(tree, prefix, after, limit)
    }

    fn audit_append_many(&self, leaves: Vec<Vec<u8>>) -> Result<u64, StoreError> {
        self.store.audit_append_many(leaves)
    }

    fn audit_append(&self, leaf: Vec<u8>) -> Result<u64, StoreError> {
        self.store.audit_append(leaf)
    }

    fn audit_read(&self, from: u64, limit: usize) -> Result<Vec<(u64, Vec<u8>)>, StoreError> {
        self.store.audit_read(from, limit)
    }

    fn audit_head(&self) -> (u64, [u8; 32]) {
        self.store.audit_head()
    }

    fn audit_first(&self) -> u64 {
        self.store.audit_first()
    }

    fn audit_tree(&self) -> Result<TreeHead, LogError> {
        self.store.audit_tree()
    }

    fn audit_tree_at(&self, size: u64) -> Result<TreeHead, LogError> {
        self.store.audit_tree_at(size)
    }

    fn audit_subtrees(&self, subtrees: &[Range<u64>]) -> Result<Vec<TreeHash>, LogError> {
        self.store.audit_subtrees(subtrees)
    }

    fn audit_search(&self, search: &Search, extract: Extractor) -> Result<Found, LogError> {
        self.store.audit_search(search, extract)
    }

    fn manifest_head(&self) -> (u64, [u8; 32]) {
        self.store.manifest_head()
    }

    fn verify_medium(&self) -> Result<(), StoreError> {
        self.store.verify_medium()
    }

    fn mend_medium(&self) -> Result<(), StoreError> {
        self.store.mend_medium()
    }

    fn poisoned(&self) -> bool {
        self.store.poisoned()
    }

    fn space(&self) -> Space {
        self.store.space()
    }
}
