//! Bytes of a sealed record that change on the disk.

use quorate_host::sync;
use std::{fs, os::unix::fs::FileExt, path::Path};

use super::{epoch, folder, opening};
use crate::{Batch, SledStore, Store, Tree, record};

/// Creates a store, and changes one bit of its sealed record in sled's file.
fn rotten(dir: &Path) -> SledStore {
    let store = SledStore::create(dir, opening()).unwrap();
    store.commit(Batch::new().seal(Tree::Secrets, "share", &epoch("e"), vec![2; 32])).unwrap();
    store.commit(Batch::new().put(Tree::Records, "later", vec![3; 100_000])).unwrap();
    let key = record::head_key(Tree::Secrets, b"share");
    let value = sync::read(&store.engine).get(&key).unwrap().unwrap();
    let path = dir.join("sled/db");
    let bytes = fs::read(&path).unwrap();
    let file = fs::File::options().write(true).open(path).unwrap();
    for (at, _) in bytes.windows(value.len()).enumerate().filter(|(_, w)| **w == *value) {
        file.write_all_at(&[bytes[at + 50] ^ 1], at as u64 + 50).unwrap();
    }
    store
}

#[test]
fn rot_is_found_and_refuses_a_start() {
    let home = folder();
    let dir = home.path().join("store");
    let store = rotten(&dir);
    assert_eq!(store.verify_medium().unwrap_err().exit_code(), 65);
    drop(store);
    assert_eq!(SledStore::open(&dir, opening()).err().unwrap().exit_code(), 65);
}

#[test]
fn running_store_mends_rot_from_memory() {
    let home = folder();
    let dir = home.path().join("store");
    let store = rotten(&dir);
    fs::write(dir.join("keys"), b"rotten").unwrap();
    store.mend_medium().unwrap();
    store.verify_medium().unwrap();
    store.commit(Batch::new().seal(Tree::Secrets, "next", &epoch("f"), vec![4])).unwrap();
    store.close().unwrap();

    let store = SledStore::open(&dir, opening()).unwrap();
    assert_eq!(**store.get(Tree::Secrets, b"share").unwrap().unwrap(), [2; 32]);
    assert_eq!(**store.get(Tree::Secrets, b"next").unwrap().unwrap(), [4]);
}

#[test]
fn mending_refuses_records_outside_the_manifest() {
    let home = folder();
    let store = SledStore::create(&home.path().join("store"), opening()).unwrap();
    store.commit(Batch::new().put(Tree::Records, "a", "new")).unwrap();
    let old = record::encode(Tree::Records, b"a", None, 1, b"old");
    let old = old.into_iter().map(|(key, value)| (key, Some(value))).collect();
    sync::read(&store.engine).apply(&old).unwrap();
    assert!(store.mend_medium().unwrap_err().to_string().contains("do not match manifest"));
    assert!(!store.poisoned());
}
