//! The log's tree, search and budget, compared with [`MemStore`], which reads every entry.

use quorate_audit::{Tile, consistency_path, inclusion_path};
use rand::{SeedableRng, rngs::StdRng};
use std::{
    fs,
    io::Write,
    ops::Range,
    path::{Path, PathBuf},
    process::Command,
    thread,
};

use super::{
    child::{rounds, shim},
    folder, home, open_faulty, opening, trace,
};
use crate::{
    LogError, MemStore, Search, SledStore, Store, TileFolder,
    log_tree::{LogTree, archived_record},
};

const SIZE: u64 = 1500;

/// An entry of a node whose clock jumps back every 400 entries, and now and then far ahead.
fn entry(n: u64) -> Vec<u8> {
    let time = if n % 333 == 7 { 9000 } else { n % 400 };
    format!("{time} key-{} number {n}", n % 7).into_bytes()
}

fn extract(leaf: &[u8]) -> (u64, Option<String>) {
    let mut fields = str::from_utf8(leaf).unwrap().split(' ');
    (fields.next().unwrap().parse().unwrap(), fields.next().map(str::to_owned))
}

/// Appends batches of 100 entries, each of which fills a segment.
fn append(store: &dyn Store, entries: Range<u64>) {
    for batch in entries.map(entry).collect::<Vec<_>>().chunks(100) {
        store.audit_append_many(batch.to_vec()).unwrap();
    }
}

fn filled() -> (tempfile::TempDir, PathBuf, SledStore) {
    let home = home();
    let dir = home.path().join("store");
    let store = open(&dir);
    append(&store, 0..SIZE);
    (home, dir, store)
}

fn open(dir: &Path) -> SledStore {
    SledStore::open(dir, opening()).unwrap()
}

fn search_all(store: &dyn Store, mut search: Search) -> Vec<(u64, Vec<u8>)> {
    let mut entries = Vec::new();
    while !search.indices.is_empty() {
        let found = store.audit_search(&search, extract).unwrap();
        assert!(found.entries.len() <= search.limit);
        entries.extend(found.entries);
        if search.newest_first {
            search.indices.end = found.covered.start;
        } else {
            search.indices.start = found.covered.end;
        }
    }
    entries.sort();
    entries
}

/// Checks the head, proofs through every tile, and a search.
fn assert_whole(store: &SledStore) {
    let size = store.audit_head().0;
    let model = MemStore::new();
    append(&model, 0..size);
    assert_eq!(store.audit_tree().unwrap(), model.audit_tree().unwrap());
    for at in (0..size).step_by(255) {
        let path =
            [inclusion_path(at, size).unwrap(), consistency_path(at / 2, at).unwrap()].concat();
        assert_eq!(store.audit_subtrees(&path).unwrap(), model.audit_subtrees(&path).unwrap());
    }
    let search = Search { key: Some("key-3".into()), ..Search::default() };
    let held = Search { indices: store.audit_first()..size, ..search.clone() };
    assert_eq!(search_all(store, search), search_all(&model, held));
}

#[test]
fn tree_continues_across_segments_and_starts() {
    let (_home, dir, mut store) = filled();
    // Logs that end before, at and after the end of a tile.
    for end in [1535, 1536, 1537, 2048, 2400] {
        append(&store, store.audit_head().0..end);
        assert_whole(&store);
        drop(store);
        store = open(&dir);
    }
    assert!(store.audit.recorded() > 20);
    assert_whole(&store);
    assert!(matches!(store.audit_tree_at(2401), Err(LogError::Range(_))));
}

#[test]
fn search_is_complete_under_jumping_clocks() {
    let (_home, _dir, store) = filled();
    for times in [0..1, 99..101, 390..9000, 9000..9001, 500..600] {
        for key in [None, Some("key-0".to_owned())] {
            let matches = |(_, leaf): &(u64, Vec<u8>)| {
                let (time, about) = extract(leaf);
                times.contains(&time) && (key.is_none() || key == about)
            };
            let expected: Vec<_> = (0..SIZE).map(|n| (n, entry(n))).filter(matches).collect();
            for newest_first in [false, true] {
                let (key, times) = (key.clone(), times.clone());
                let search = Search { key, times, newest_first, limit: 3, ..Search::default() };
                assert_eq!(search_all(&store, search), expected);
            }
        }
    }
}

#[test]
fn damaged_index_files_change_no_answer() {
    let (_home, dir, store) = filled();
    assert_whole(&store);
    drop(store);
    let index = dir.join("audit-index");
    let files = trace::read_all(&index);
    assert_eq!(files.len(), 5 + 14);
    for damage in ["flipped", "cut", "swapped"] {
        for ((name, bytes), next) in files.iter().zip(files.values().cycle().skip(1)) {
            let mut bytes = bytes.clone();
            match damage {
                "flipped" => bytes[46] ^= 1,
                "cut" => bytes.truncate(50),
                _ => bytes.clone_from(next),
            }
            fs::write(index.join(name), bytes).unwrap();
        }
        assert_whole(&open(&dir));
        let mended = trace::read_all(&index);
        assert!(files.iter().all(|(name, bytes)| mended[name].starts_with(bytes)), "{damage}");
    }
    // Now no index file can even be written.
    fs::remove_dir_all(&index).unwrap();
    fs::write(&index, "").unwrap();
    assert_whole(&open(&dir));
}

#[test]
fn index_never_takes_the_last_room() {
    let (_home, dir, store) = filled();
    drop(store);
    let index = dir.join("audit-index");
    fs::remove_dir_all(&index).unwrap();
    let mut cramped = opening();
    cramped.limits.hard_bytes = u64::MAX / 4;
    assert_whole(&SledStore::open(&dir, cramped).unwrap());
    assert!(!index.exists());
}

#[test]
fn medium_check_finds_lost_and_cut_segments() {
    let (home, dir, store) = filled();
    store.audit_remove_before(300).unwrap();
    let aside = home.path().join("aside");
    for first in [300, 1400] {
        store.audit.check_files().unwrap();
        let path = dir.join(format!("audit/audit-{first:020}"));
        fs::rename(&path, &aside).unwrap();
        assert_eq!(store.verify_medium().unwrap_err().exit_code(), 65);
        fs::write(&path, &fs::read(&aside).unwrap()[..500]).unwrap();
        assert_eq!(store.verify_medium().unwrap_err().exit_code(), 65);
        fs::rename(&aside, &path).unwrap();
    }
}

#[test]
fn start_removes_an_abandoned_rehearsal() {
    let home = home();
    let dir = home.path().join("store");
    fs::create_dir(dir.join("rehearsal")).unwrap();
    drop(open(&dir));
    assert!(!dir.join("rehearsal").exists());
}

#[test]
fn archive_never_writes_through_a_leftover_link() {
    let archive = folder();
    let other = archive.path().join("other");
    fs::write(&other, "kept").unwrap();
    std::os::unix::fs::symlink(&other, archive.path().join(".incomplete")).unwrap();
    let tile = Tile { level: 0, index: 0, width: 1 };
    TileFolder::lock(archive.path()).unwrap().put_hashes(&tile, &[[7; 32]]).unwrap();
    assert_eq!(fs::read(other).unwrap(), b"kept");
    assert_eq!(fs::read(archive.path().join(tile.path())).unwrap(), [7; 32]);
}

#[test]
fn search_reports_a_damaged_entry() {
    let (_home, dir, store) = filled();
    assert_whole(&store);
    let path = dir.join(format!("audit/audit-{:020}", 300));
    let mut bytes = fs::read(&path).unwrap();
    let at = bytes.windows(5).position(|window| window == b"key-3").unwrap();
    bytes[at] = b'K';
    fs::write(path, bytes).unwrap();
    let search = Search { key: Some("key-3".into()), indices: 300..400, ..Search::default() };
    assert!(matches!(store.audit_search(&search, extract), Err(LogError::Store(_))));
}

#[test]
fn log_without_tree_records_becomes_the_tree() {
    let home = home();
    let dir = home.path().join("store");
    let (store, disk) = open_faulty(&dir).unwrap();
    disk.faults.take_tree_out();
    append(&store, 0..4000);
    assert_eq!(store.audit.recorded(), 38);
    drop(store);
    fs::remove_dir_all(dir.join("audit-index")).unwrap();

    let store = open(&dir);
    assert_eq!(store.audit.recorded(), 0);
    assert_eq!(store.audit_verify(3999).unwrap(), None);
    drop(store);
    let store = open(&dir);
    assert_eq!(store.audit.recorded(), 38);
    assert_whole(&store);
}

#[test]
fn proofs_outlive_removed_entries() {
    let (_home, dir, store) = filled();
    assert_eq!(store.audit_excess().unwrap(), 0);
    fs::remove_dir_all(dir.join("audit-index")).unwrap();
    store.audit_remove_before(750).unwrap();
    drop(store);
    let store = open(&dir);
    assert_eq!(store.audit_read(0, 1).unwrap(), [(700, entry(700))]);
    assert_eq!(store.audit_verify(0).unwrap(), Some(800));
    assert_eq!(fs::read_dir(dir.join("audit")).unwrap().count(), 8);
    assert_whole(&store);
    drop(store);
    // Only the store's own record excuses a missing segment.
    fs::remove_file(dir.join(format!("audit/audit-{:020}", 700))).unwrap();
    assert_eq!(SledStore::open(&dir, opening()).err().unwrap().exit_code(), 65);
}

#[test]
fn hashes_beyond_the_budget_come_from_archive() {
    let (home, _dir, store) = filled();
    let archive = home.path().join("archive");
    let mut tiles = TileFolder::lock(&archive).unwrap();
    for tile in Tile::added(0, SIZE) {
        tiles.put_hashes(&tile, &store.audit_subtrees(&tile.subtrees()).unwrap()).unwrap();
    }
    store.set_audit_budget(30_000);
    store.audit_remove_before(store.audit_excess().unwrap()).unwrap();
    assert!(store.audit_bytes() <= 30_000);
    assert!(matches!(store.audit_tree_at(5), Err(LogError::Archived { first: 1300 })));
    store.set_audit_archive(archive.clone());
    assert_whole(&store);
    fs::write(archive.join("tile/0/000"), [0; 8192]).unwrap();
    assert!(matches!(store.audit_tree_at(5), Err(LogError::Archived { .. })));
}

#[test]
fn removal_never_looks_like_damage_to_readers() {
    let (_home, _dir, store) = filled();
    thread::scope(|scope| {
        let writer = scope.spawn(|| {
            for end in (SIZE..2 * SIZE).step_by(100) {
                append(&store, end..end + 100);
                store.audit_remove_before(end - 1000).unwrap();
            }
        });
        while !writer.is_finished() {
            store.audit_verify(0).unwrap();
            let found = store.audit_search(&Search::default(), extract).unwrap();
            assert!((found.first..).zip(found.entries).all(|(n, found)| found == (n, entry(n))));
        }
    });
    assert_whole(&store);
}

#[test]
fn power_cuts_never_fork_or_rewind_tree() {
    let home = home();
    let (dir, log) = (home.path().join("store"), home.path().join("log"));
    let before = trace::read_all(&dir);
    let mut child = Command::new(std::env::current_exe().unwrap());
    child.args(["--exact", "tests::tree::child_appends_and_removes"]).env("QS_TREE", &dir);
    child.env("LD_PRELOAD", shim()).env("QS_ROOT", &dir).env("QS_LOG", &log);
    assert!(child.output().unwrap().status.success());
    let events = trace::parse(&fs::read(log).unwrap());
    let mut removals = 0;
    let cuts = rounds(40) as usize;
    for cut in 1..=cuts {
        let events = &events[..events.len() * cut / cuts];
        let mut rng = StdRng::seed_from_u64(cut as u64);
        let image = folder();
        let files = trace::image(&before, &dir, events, [0.0, 0.5, 1.0][cut % 3], &mut rng);
        trace::write_all(image.path(), &files);
        let store = open(image.path());
        let acks = events.iter().filter(|e| e.kind == b'w' && e.path.ends_with("store-acks"));
        assert!(store.audit_tree().unwrap().size >= 100 * acks.count() as u64, "cut {cut}");
        assert_whole(&store);
        removals += usize::from(store.audit_first() > 0);
    }
    assert!(removals > cuts / 2, "{removals}");
}

/// The child's side. As a test of its own it does nothing.
#[test]
fn child_appends_and_removes() {
    let Ok(dir) = std::env::var("QS_TREE") else { return };
    let store = open(Path::new(&dir));
    let mut acks = fs::File::create(dir + "-acks").unwrap();
    for end in (100..=1000).step_by(100) {
        append(&store, end - 100..end);
        acks.write_all(b".").unwrap();
        search_all(&store, Search::default());
        store.audit_remove_before(end.saturating_sub(300)).unwrap();
    }
}

#[test]
fn records_of_the_tree_are_pinned() {
    let hex = |(key, value): (Vec<u8>, Vec<u8>)| -> String {
        key.iter().chain(&value).map(|byte| format!("{byte:02x}")).collect()
    };
    let record = LogTree::default().records(5..6, &[[2; 32]]).remove(0);
    assert_eq!(
        hex(record),
        format!("007400000000000000050000000001{}8b185e884b4900c7", "02".repeat(32))
    );
    assert_eq!(hex(archived_record(9)), "00720100000000000000094108b19433aeb63f");
}
