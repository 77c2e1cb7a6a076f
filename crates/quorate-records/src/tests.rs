//! Folders and files. `tests/gateways/test_store.py` has a database, which needs a cluster.

use crate::{Change, Error, Kind, Location, Missing, Store, copy, examine};
use std::{
    fs,
    path::{Path, PathBuf},
};

const AUTHORITY: &str = "0123456789abcdef0123456789abcdef";

fn open(root: &Path, missing: Missing) -> Store {
    Store::new(root.join("store").into(), missing, Some(root), None).unwrap()
}

fn names() -> [String; 4] {
    let others = ["a.json", "team+db.qrt", "approle-web.00000000000000ff.revoked"];
    let [a, b, c] = others.map(str::to_owned);
    [a, b, c, format!("{AUTHORITY}/revoked/0A.json")]
}

async fn filled(root: &Path) -> Store {
    let store = open(root, Missing::Create);
    store.write(&names().map(|name| Change::put(&name, name.as_bytes()))).await.unwrap();
    store
}

async fn copy_to(from: &[PathBuf], to: PathBuf) -> Result<usize, Error> {
    let from: Vec<Location> = from.iter().cloned().map(Location::from).collect();
    Ok(copy(&from, &to.into(), None, |_, _, _| Ok(())).await?.records.values().sum())
}

async fn refusal(store: &Store) -> String {
    store.get("absent.qrt").await.unwrap_err().to_string()
}

#[test]
fn no_name_leaves_a_folder() {
    let inner = |rest| format!("{AUTHORITY}/{rest}");
    for name in [
        "../a.qrt",
        "/a.qrt",
        "a/b.qrt",
        "a\0.qrt",
        "..",
        "",
        "quorate-store",
        &inner("../a.qrt"),
        &inner("issued/../a.pem"),
    ] {
        assert_eq!(Kind::of(name), None, "{name}");
    }
}

#[tokio::test]
async fn loss_is_no_absence_and_no_first_start() {
    let root = tempfile::tempdir().unwrap();
    let (root, folder) = (root.path(), root.path().join("store"));
    assert!(refusal(&open(root, Missing::Refuse)).await.contains("is no store"));
    let running = filled(root).await;
    assert_eq!(running.get("absent.qrt").await.unwrap(), None);

    fs::rename(&folder, root.join("away")).unwrap();
    fs::create_dir(&folder).unwrap();
    for store in [&running, &open(root, Missing::Create), &open(root, Missing::Adopt)] {
        assert!(refusal(store).await.contains("has lost its store"));
        assert!(store.write(&[Change::put("new.qrt", "")]).await.is_err());
    }
    assert_eq!(fs::read_dir(&folder).unwrap().count(), 0);

    assert_eq!(open(root, Missing::Replace).get("team+db.qrt").await.unwrap(), None);
    assert!(refusal(&running).await.contains("another store"));
    fs::remove_dir_all(&folder).unwrap();
    fs::rename(root.join("away"), &folder).unwrap();
    assert!(running.get("team+db.qrt").await.unwrap().is_some());
}

#[tokio::test]
async fn copy_restores_all_kinds_under_the_same_marker() {
    let root = tempfile::tempdir().unwrap();
    let (root, folder, file) = (root.path(), root.path().join("store"), root.path().join("copy"));
    let store = filled(root).await;
    for _ in 0..2 {
        assert_eq!(copy_to(std::slice::from_ref(&folder), file.clone()).await.unwrap(), 4);
    }
    assert!(copy_to(std::slice::from_ref(&file), folder.clone()).await.is_err());
    fs::remove_file(folder.join("a.json")).unwrap();
    let refusal = copy_to(std::slice::from_ref(&folder), file.clone()).await.unwrap_err();
    assert!(refusal.to_string().contains("the store only 0"), "{refusal}");
    fs::remove_dir_all(&folder).unwrap();
    fs::create_dir(&folder).unwrap();
    assert!(copy_to(std::slice::from_ref(&folder), file.clone()).await.is_err());
    copy_to(&[file], folder).await.unwrap();
    for name in names() {
        assert_eq!(store.get(&name).await.unwrap(), Some(name.into_bytes()));
    }
    assert_eq!(store.names(Kind::Authorities, AUTHORITY).await.unwrap(), names()[3..]);
}

#[tokio::test]
async fn lineage_survives_upgrades_and_copies() {
    let root = tempfile::tempdir().unwrap();
    let path = |name: &str| root.path().join(name);
    let lineage = async |name: &str| {
        let store = Store::new(path(name).into(), Missing::Create, None, None).unwrap();
        store.lineage().await.unwrap()
    };
    let released = format!(r#"{{"format":1,"id":"{AUTHORITY}"}}"#);
    for (folder, file) in [("released", "quorate-store"), ("headless", &names()[2])] {
        fs::create_dir(path(folder)).unwrap();
        fs::write(path(folder).join(file), &released).unwrap();
        assert!(lineage(folder).await.has_unnamed_tokens, "{folder}");
    }
    let (old, new) = (lineage("released").await, lineage("new").await);
    assert_eq!(old.ids, [AUTHORITY]);
    assert!(!new.has_unnamed_tokens);

    copy_to(&[path("released")], path("restored/")).await.unwrap();
    assert_eq!(lineage("restored").await, old);
    copy_to(&[path("released"), path("new")], path("file")).await.unwrap();
    copy_to(&[path("file")], path("joined/")).await.unwrap();
    let joined = lineage("joined").await;
    assert_eq!((joined.ids, joined.has_unnamed_tokens), ([old.ids, new.ids].concat(), false));
}

#[tokio::test]
async fn folder_without_a_head_is_copied_daily() {
    let root = tempfile::tempdir().unwrap();
    fs::write(root.path().join("a.qrt"), "").unwrap();
    for _ in 0..2 {
        assert_eq!(copy_to(&[root.path().into()], root.path().join("copy")).await.unwrap(), 1);
    }
}

#[tokio::test]
async fn damaged_copy_makes_no_store() {
    let root = tempfile::tempdir().unwrap();
    let (root, file) = (root.path(), root.path().join("copy"));
    filled(root).await;
    copy_to(&[root.join("store")], file.clone()).await.unwrap();
    let text = fs::read_to_string(&file).unwrap();
    fs::write(&file, format!("\u{feff}{}\r\n", text.replace('\n', " \r\n\r\n"))).unwrap();
    assert_eq!(examine(&file).unwrap().records.len(), 4);
    for at in 0..text.len() - 1 {
        let mut flipped = text.clone().into_bytes();
        flipped[at] ^= 1;
        for damaged in [&flipped[..], &text.as_bytes()[..at]] {
            fs::write(&file, damaged).unwrap();
            assert!(examine(&file).is_err(), "{at}");
        }
    }
    fs::write(&file, text.replace("team+db", "team+dc")).unwrap();
    assert!(copy_to(&[file], root.join("new/")).await.is_err());
    let partial = Store::new(root.join("new").into(), Missing::Adopt, None, None).unwrap();
    assert!(refusal(&partial).await.contains("has not ended"));
}

#[test]
fn format_of_a_copy_is_pinned() {
    let file = tempfile::NamedTempFile::new().unwrap();
    fs::write(&file, include_str!("copy/v1.jsonl")).unwrap();
    let copied = examine(file.path()).unwrap();
    assert_eq!(copied.records, [(Kind::Secrets, 1)].into());
    assert_eq!(copied.needs, [("kes".to_owned(), 2)].into());
}
