//! What a recovery reads from a store with damaged records.

use super::fixture::{Spy, World};
use crate::recovery::disk;
use quorate_store::{Batch, Record, Space, Store, StoreError, Tree};
use quorate_types::Hash;
use zeroize::Zeroizing;

/// A store that fails each read which meets a record of the key `name` in one tree.
struct Rotten<'a> {
    store: &'a Spy,
    tree: Tree,
    name: &'a [u8],
}

impl Rotten<'_> {
    fn check(&self, tree: Tree, key: &[u8]) -> Result<(), StoreError> {
        if self.tree == tree && key[1..].starts_with(self.name) {
            return Err(StoreError::Corrupt { path: "store".into(), what: "a record".into() });
        }
        Ok(())
    }
}

impl Store for Rotten<'_> {
    fn commit(&self, _: Batch) -> Result<(), StoreError> {
        panic!("a recovery only reads");
    }

    fn get(&self, tree: Tree, key: &[u8]) -> Result<Option<Zeroizing<Vec<u8>>>, StoreError> {
        self.check(tree, key)?;
        self.store.get(tree, key)
    }

    fn scan(
        &self,
        tree: Tree,
        prefix: &[u8],
        after: Option<&[u8]>,
        limit: usize,
    ) -> Result<Vec<Record>, StoreError> {
        let page = self.store.scan(tree, prefix, after, limit)?;
        page.iter().try_for_each(|(key, _)| self.check(tree, key))?;
        Ok(page)
    }

    fn audit_append_many(&self, _: Vec<Vec<u8>>) -> Result<u64, StoreError> {
        panic!("a recovery only reads");
    }

    fn audit_read(&self, from: u64, limit: usize) -> Result<Vec<(u64, Vec<u8>)>, StoreError> {
        self.store.audit_read(from, limit)
    }

    fn audit_head(&self) -> (u64, [u8; 32]) {
        self.store.audit_head()
    }

    fn manifest_head(&self) -> (u64, [u8; 32]) {
        self.store.manifest_head()
    }

    fn poisoned(&self) -> bool {
        false
    }

    fn space(&self) -> Space {
        self.store.space()
    }
}

#[test]
fn damaged_record_costs_only_its_key() {
    let world = World::empty();
    for name in ["key-a", "key-b", "key-c"] {
        world.give_birth(&world.create(name, 1, Hash::default()));
    }
    let node = &world.nodes[0];
    for tree in [Tree::Records, Tree::Secrets] {
        let store = Rotten { store: &node.store, tree, name: b"key-b" };
        let shares = disk::shares(&store, &node.core.local.identity);
        let mut names: Vec<&str> = shares.iter().map(|share| share.public.key.as_str()).collect();
        names.sort_unstable();
        assert_eq!(names, ["key-a", "key-c"]);
    }
}
