//! Measurements, not run by default: `cargo test --release -p quorate-store -- --ignored --nocapture`.

use std::{
    fs,
    path::{Path, PathBuf},
    process::Command,
    thread,
    time::Instant,
};

use super::{epoch, open_faulty, opening};
use crate::{Batch, EpochId, Search, SledStore, Store, Tree};

/// On a real disk: `/dev/shm` syncs nothing.
fn disk_home() -> tempfile::TempDir {
    let base = std::env::var("QUORATE_STORE_DISK").map_or(std::env::temp_dir(), PathBuf::from);
    tempfile::tempdir_in(base).unwrap()
}

#[test]
#[ignore = "tool: a benchmark, for a release build on an idle machine"]
fn how_long_commits_and_audit_appends_take() {
    let home = disk_home();
    let store = SledStore::create(&home.path().join("store"), opening()).unwrap();
    let mut commits: Vec<_> = (0..2000_u32)
        .map(|i| {
            let batch = Batch::new().put(Tree::Meta, (i % 50).to_be_bytes(), vec![0; 200]);
            let start = Instant::now();
            store.commit(batch).unwrap();
            start.elapsed()
        })
        .collect();
    commits.sort();
    println!("commit: median {:?}, p99 {:?}", commits[1000], commits[1980]);
    for waiters in [1_u32, 8, 64] {
        let each = 8000 / waiters.max(4);
        let start = Instant::now();
        thread::scope(|scope| {
            for _ in 0..waiters {
                scope.spawn(|| {
                    for _ in 0..each {
                        store.audit_append(vec![7; 300]).unwrap();
                    }
                });
            }
        });
        let rate = f64::from(each * waiters) / start.elapsed().as_secs_f64();
        println!(
            "audit: {waiters} waiters, {rate:.0} appends/s, {:.0} µs each",
            1e6 * f64::from(waiters) / rate
        );
    }
}

#[test]
#[ignore = "tool: a benchmark, for a release build on an idle machine"]
fn how_long_10_000_keys_take_to_open() {
    let home = disk_home();
    let dir = home.path().join("store");
    let store = SledStore::create(&dir, opening()).unwrap();
    for chunk in 0..100_u32 {
        let batch = (0..100).fold(Batch::new(), |b, i| {
            let id = (chunk * 100 + i).to_be_bytes();
            let key = |kind: u8| [&[kind] as &[u8], b"a key name of usual length/1/", &id].concat();
            let e = numbered(chunk * 100 + i);
            b.put(Tree::Records, key(1), vec![1; 400])
                .put(Tree::Records, key(2), vec![2; 3000])
                .put(Tree::Records, key(3), vec![3; 1200])
                .put(Tree::Orders, key(4), vec![4; 900])
                .put(Tree::Records, key(5), vec![5; 1400])
                .seal(Tree::Secrets, key(6), &e, vec![6; 80])
        });
        store.commit(batch).unwrap();
    }
    store.close().unwrap();
    // A process of its own, so that its memory is the store's.
    let mut child = Command::new(std::env::current_exe().unwrap());
    child.args(["--exact", "tests::measure::child_starts", "--nocapture"]).env("QS_MEASURE", &dir);
    assert!(child.status().unwrap().success());
}

#[test]
fn child_starts() {
    let Ok(dir) = std::env::var("QS_MEASURE") else { return };
    let before = resident();
    let start = Instant::now();
    let store = SledStore::open(Path::new(&dir), opening()).unwrap();
    let took = start.elapsed();
    println!("open: {took:?}, {before} -> {} MiB resident", resident());
    let start = Instant::now();
    let (mut after, mut seen) = (Vec::new(), 0);
    while let Some((last, _)) = store.scan(Tree::Secrets, b"", Some(&after), 500).unwrap().pop() {
        (after, seen) = (last, seen + 500);
    }
    println!("scan of {seen} secrets: {:?}, {} MiB", start.elapsed(), resident());
    let start = Instant::now();
    store.commit(Batch::new().erase_epoch(&numbered(77))).unwrap();
    println!("erasing one epoch of 10,000: {:?}", start.elapsed());
    assert!(took.as_secs() < 5);
}

/// The first start reads the whole log, which has no closing records, as release 0.1.0 always does.
/// The next ones read the newest segments.
#[test]
#[ignore = "tool: a benchmark, for a release build on an idle machine"]
fn how_long_million_log_entries_take_to_open() {
    let home = disk_home();
    let dir = home.path().join("store");
    SledStore::create(&dir, opening()).unwrap().close().unwrap();
    let child = |work: &str| {
        let mut child = Command::new(std::env::current_exe().unwrap());
        child.args(["--exact", "tests::measure::child_has_a_long_log", "--nocapture"]);
        child.env("QS_MEASURE_LOG", &dir).env("QS_WORK", work).env("QS_SEGMENT_LEN", SEGMENT_LEN);
        let output = child.output().unwrap();
        assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
        let text = String::from_utf8(output.stdout).unwrap();
        let figures = text.lines().find_map(|line| line.strip_prefix("took ")).unwrap().to_owned();
        let (micros, mebibytes) = figures.split_once(' ').unwrap();
        (micros.parse::<f64>().unwrap() / 1e3, mebibytes.parse::<u64>().unwrap())
    };
    println!("{ENTRIES} entries of 1,000 bytes written in {:.0} s", child("fill").0 / 1e3);
    let (before, most) = child("start");
    println!("first start, of the whole log: {before:.0} ms, at most {most} MiB of memory");
    let mut after: Vec<_> = (0..5).map(|_| child("start")).collect();
    after.sort_by(|a, b| a.0.total_cmp(&b.0));
    let (after, most) = after[2];
    println!("later start, median of five: {after:.0} ms, at most {most} MiB of memory");
    println!("ratio: {:.1}", before / after);
    println!("check of the old segments: {:.0} ms", child("check").0);
    assert!(before > 5.0 * after);
}

const ENTRIES: usize = 1_000_000;
/// As outside of tests.
const SEGMENT_LEN: &str = "67108864";

#[test]
fn child_has_a_long_log() {
    let Ok(dir) = std::env::var("QS_MEASURE_LOG") else { return };
    let work = std::env::var("QS_WORK").unwrap();
    let begun = Instant::now();
    let (store, disk) = open_faulty(Path::new(&dir)).unwrap();
    let mut took = begun.elapsed();
    if work == "fill" {
        disk.faults.take_closings_out();
        for _ in 0..ENTRIES / 1000 {
            store.audit_append_many(vec![vec![7; 1000]; 1000]).unwrap();
        }
        took = begun.elapsed();
    }
    if work == "check" {
        let begun = Instant::now();
        let mut from = 0;
        while let Some(next) = store.audit_verify(from).unwrap() {
            from = next;
        }
        took = begun.elapsed();
    }
    println!("\ntook {} {}", took.as_micros(), memory("VmHWM"));
    store.close().unwrap();
}

/// Needs 4 GB of disk. `QUORATE_STORE_ENTRIES` sets another number of entries.
#[test]
#[ignore = "tool: a benchmark, for a release build on an idle machine"]
fn ten_million_entries_append_start_and_search() {
    let entries: u64 =
        std::env::var("QUORATE_STORE_ENTRIES").map_or(10_000_000, |n| n.parse().unwrap());
    let home = disk_home();
    let dir = home.path().join("store");
    let store = SledStore::create(&dir, opening()).unwrap();
    store.audit.set_segment_len(SEGMENT_LEN.parse().unwrap());
    let entry = |n: u64| [&n.to_be_bytes()[..], &[7; 292]].concat();
    timed(&format!("appending {entries} entries of 300 bytes, 1,000 at once"), || {
        for first in (0..entries).step_by(1000) {
            store.audit.append((first..first + 1000).map(entry).collect()).unwrap();
        }
    });
    // Past the store's own method, which in tests writes a manifest after every 16 entries.
    timed("appending 64,000 more, one at once on each of 64 threads", || {
        let append = || (0..1000).for_each(|_| _ = store.audit.append(vec![entry(0)]).unwrap());
        thread::scope(|scope| (0..64).for_each(|_| _ = scope.spawn(append)));
    });
    store.audit_excess().unwrap();
    let head = store.audit_tree().unwrap();
    drop(store);

    let store = timed("start", || SledStore::open(&dir, opening()).unwrap());
    assert_eq!(store.audit_tree().unwrap(), head);
    timed("1,000 inclusion proofs", || {
        for index in (0..1000).map(|n| n * entries / 1000) {
            store
                .audit_subtrees(&quorate_audit::inclusion_path(index, head.size).unwrap())
                .unwrap();
        }
    });
    let extract = |leaf: &[u8]| {
        let n = u64::from_be_bytes(leaf[..8].try_into().unwrap());
        (n, Some((n % 1000).to_string()))
    };
    for what in ["building the index", "finding 1,000 entries of a key among a million"] {
        let mut search = Search { key: Some("7".into()), times: 0..1_000_000, ..Search::default() };
        timed(what, || {
            while !search.indices.is_empty() {
                search.indices.start = store.audit_search(&search, extract).unwrap().covered.end;
            }
        });
    }
}

fn timed<T>(what: &str, work: impl FnOnce() -> T) -> T {
    let begun = Instant::now();
    let result = work();
    println!("{what}: {:.2?}", begun.elapsed());
    result
}

fn numbered(key: u32) -> EpochId {
    epoch(&format!("{key:040}"))
}

fn resident() -> u64 {
    memory("VmRSS")
}

/// Memory of this process, in MiB.
fn memory(what: &str) -> u64 {
    let status = fs::read_to_string("/proc/self/status").unwrap();
    let line = status.lines().find(|l| l.starts_with(what)).unwrap();
    line.split_whitespace().nth(1).unwrap().parse::<u64>().unwrap() >> 10
}
