//! Salvage reads stores that a start refuses, and changes nothing.

use std::{
    collections::{BTreeMap, BTreeSet},
    fs,
    path::{Path, PathBuf},
};

use super::{epoch, folder, opening};
use crate::{Batch, SledStore, Store, StoreError, Tree, engine::Changes, record::head_key};

fn filled(dir: &Path) -> SledStore {
    let store = SledStore::create(dir, opening()).unwrap();
    let batch = Batch::new()
        .put(Tree::Records, "record", "public")
        .seal(Tree::Secrets, "first", &epoch("e1"), vec![1; 32])
        .seal(Tree::Secrets, "second", &epoch("e2"), vec![2; 32]);
    store.commit(batch).unwrap();
    store.audit_append(b"use".to_vec()).unwrap();
    store
}

fn contents(dir: &Path) -> BTreeMap<PathBuf, Vec<u8>> {
    let paths: BTreeSet<_> = fs::read_dir(dir).unwrap().map(|e| e.unwrap().path()).collect();
    let (folders, files): (Vec<_>, Vec<_>) = paths.into_iter().partition(|path| path.is_dir());
    let files = files.into_iter().map(|path| (path.clone(), fs::read(path).unwrap()));
    files.chain(folders.iter().flat_map(|folder| contents(folder))).collect()
}

#[test]
fn salvage_needs_no_log_and_changes_nothing() {
    let home = folder();
    let dir = home.path().join("store");
    filled(&dir).close().unwrap();
    fs::remove_dir_all(dir.join("audit")).unwrap();
    fs::remove_file(dir.join("manifest")).unwrap();
    assert!(SledStore::open(&dir, opening()).is_err());
    let before = contents(&dir);

    let store = SledStore::salvage(&dir, opening()).unwrap();
    assert_eq!(**store.get(Tree::Secrets, b"first").unwrap().unwrap(), [1; 32]);
    assert_eq!(store.scan(Tree::Records, b"", None, 9).unwrap().len(), 1);
    assert!(store.commit(Batch::new().put(Tree::Meta, "k", "v")).is_err());
    assert!(store.audit_append(b"use".to_vec()).is_err());
    drop(store);
    assert_eq!(contents(&dir), before);
}

#[test]
fn salvage_loses_only_the_damaged_record() {
    let home = folder();
    let dir = home.path().join("store");
    let store = filled(&dir);
    let key = head_key(Tree::Secrets, b"first");
    let mut value = quorate_host::sync::read(&store.engine).get(&key).unwrap().unwrap().to_vec();
    value[30] ^= 1;
    quorate_host::sync::read(&store.engine).apply(&Changes::from([(key, Some(value))])).unwrap();
    drop(store);
    assert!(SledStore::open(&dir, opening()).is_err());

    let store = SledStore::salvage(&dir, opening()).unwrap();
    assert!(matches!(store.get(Tree::Secrets, b"first"), Err(StoreError::Corrupt { .. })));
    assert_eq!(**store.get(Tree::Secrets, b"second").unwrap().unwrap(), [2; 32]);
}

#[test]
fn salvage_does_without_a_damaged_snapshot() {
    let home = folder();
    let dir = home.path().join("store");
    filled(&dir).close().unwrap();
    SledStore::open(&dir, opening()).unwrap().close().unwrap();
    let snapshot = crate::engine::files(&dir.join("sled")).unwrap().remove(2);
    fs::write(snapshot, [0; 100]).unwrap();
    assert!(SledStore::open(&dir, opening()).is_err());

    let store = SledStore::salvage(&dir, opening()).unwrap();
    assert_eq!(**store.get(Tree::Secrets, b"first").unwrap().unwrap(), [1; 32]);
}

#[test]
fn salvage_refuses_running_and_foreign_stores() {
    let home = folder();
    let dir = home.path().join("store");
    let store = filled(&dir);
    assert!(matches!(SledStore::salvage(&dir, opening()), Err(StoreError::InUse { .. })));
    drop(store);
    let foreign = crate::Opening { cluster: [2; 32], ..opening() };
    assert!(matches!(SledStore::salvage(&dir, foreign), Err(StoreError::OtherCluster { .. })));
}

#[test]
fn salvage_reads_the_newest_intact_entry() {
    let home = folder();
    let dir = home.path().join("store");
    let store = filled(&dir);
    let index = store.audit_head().0;
    store.audit_append(b"intact".to_vec()).unwrap();
    let head = store.audit_head();
    store.audit_append(b"rotten".to_vec()).unwrap();
    drop(store);
    for (path, mut bytes) in contents(&dir.join("audit")) {
        if let Some(at) = bytes.windows(6).position(|window| window == b"rotten") {
            bytes[at] ^= 1;
            fs::write(path, bytes).unwrap();
        }
    }

    let store = SledStore::salvage(&dir, opening()).unwrap();
    assert_eq!(store.audit_head(), head);
    assert_eq!(store.audit_read(index, 9).unwrap(), [(index, b"intact".to_vec())]);
}
