//! Files that others leave in a store's folders.

use std::{fs, path::Path};

use super::{folder, opening};
use crate::{Batch, SledStore, Store, StoreError, Tree, copies};

const FIRST_SEGMENT: &str = "audit/audit-00000000000000000000";

fn litter(dir: &Path) {
    for name in ["lost+found", ".snapshot"] {
        fs::create_dir_all(dir.join(name)).unwrap();
    }
    for name in [".DS_Store", "._db", "Thumbs.db", ".nfs0001", "notes~", ".notes.swp"] {
        fs::write(dir.join(name), b"stray").unwrap();
    }
    // Even the superuser cannot read this one.
    let _ = std::os::unix::fs::symlink("nowhere", dir.join("gone.bak"));
}

#[test]
fn stray_files_stop_neither_creation_nor_start() {
    let home = folder();
    let dir = home.path().join("store");
    litter(&dir);
    assert!(matches!(SledStore::open(&dir, opening()), Err(StoreError::Missing { .. })));
    let store = SledStore::create(&dir, opening()).unwrap();
    store.commit(Batch::new().put(Tree::Meta, "k", "v")).unwrap();
    store.audit_append(b"use".to_vec()).unwrap();
    store.close().unwrap();

    ["audit", "sled", "sled/blobs"].iter().for_each(|name| litter(&dir.join(name)));
    fs::copy(dir.join(FIRST_SEGMENT), dir.join(format!("{FIRST_SEGMENT}.bak"))).unwrap();
    let store = SledStore::open(&dir, opening()).unwrap();
    assert_eq!(**store.get(Tree::Meta, b"k").unwrap().unwrap(), *b"v");
    assert_eq!(store.audit_head().0, 1);
    store.verify_medium().unwrap();
}

#[test]
fn file_in_the_way_is_named() {
    let home = folder();
    let dir = home.path().join("store");
    let assert_named = |name: &str, refusal: Result<SledStore, StoreError>| {
        let text = refusal.err().unwrap().to_string();
        assert!(text.contains(name) && text.contains("remove") && !text.contains("corrupt"));
        fs::remove_file(dir.join(name)).unwrap();
    };
    fs::create_dir(&dir).unwrap();
    fs::write(dir.join("notes"), b"x").unwrap();
    assert_named("notes", SledStore::create(&dir, opening()));
    SledStore::create(&dir, opening()).unwrap().close().unwrap();
    // The last name could be the newest segment, with entries that no manifest remembers.
    for name in ["audit/notes", "sled/snap.FF.bak", "audit/audit-00000000000000000007.bak"] {
        fs::write(dir.join(name), b"x").unwrap();
        assert_named(name, SledStore::open(&dir, opening()));
    }
    SledStore::open(&dir, opening()).unwrap();
}

#[test]
fn unfinished_store_is_created_again() {
    let home = folder();
    let dir = home.path().join("store");
    fs::create_dir_all(dir.join("sled")).unwrap();
    for name in ["store.unfinished", "format", "keys"] {
        fs::write(dir.join(name), b"half").unwrap();
    }
    assert!(matches!(SledStore::open(&dir, opening()), Err(StoreError::Missing { .. })));
    SledStore::create(&dir, opening()).unwrap().close().unwrap();
    assert!(matches!(SledStore::create(&dir, opening()), Err(StoreError::NotEmpty { .. })));
}

#[test]
fn copies_of_the_key_file_are_found() {
    let home = folder();
    let dir = home.path().join("store");
    litter(&dir);
    SledStore::create(&dir, opening()).unwrap().close().unwrap();
    assert!(copies::find(&dir).is_empty());
    let copies = [dir.join("keys.bak"), home.path().join("store.orig")];
    fs::copy(dir.join("keys"), &copies[0]).unwrap();
    fs::create_dir(&copies[1]).unwrap();
    assert_eq!(copies::find(&dir), copies);
}
