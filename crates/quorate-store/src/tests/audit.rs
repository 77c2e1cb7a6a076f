//! An audit log that was cut, edited, reordered, repeated or extended on disk.

use std::{fs, path::Path, path::PathBuf};

use quorate_audit::{Chain, Frame};

use super::{
    home, opening,
    trace::{read_all, write_all},
};
use crate::{SledStore, Store, StoreError};

/// Appends entries in several batches and segments, and closes cleanly.
fn filled() -> (tempfile::TempDir, PathBuf) {
    let home = home();
    let dir = home.path().join("store");
    let store = SledStore::open(&dir, opening()).unwrap();
    for n in 0..30_u8 {
        let leaves = (0..=n % 3).map(|i| vec![n; 40 + usize::from(i)]).collect();
        store.audit_append_many(leaves).unwrap();
    }
    store.close().unwrap();
    (home, dir)
}

fn segments(dir: &Path) -> Vec<PathBuf> {
    let mut paths: Vec<_> =
        fs::read_dir(dir.join("audit")).unwrap().map(|e| e.unwrap().path()).collect();
    paths.sort();
    assert!(paths.len() > 2, "the test's segments are small");
    paths
}

fn refused(dir: &Path) -> StoreError {
    match SledStore::open(dir, opening()) {
        Ok(_) => panic!("it opened"),
        Err(e) => e,
    }
}

#[test]
fn entries_read_back_across_segments_from_anywhere() {
    let (_home, dir) = filled();
    let store = SledStore::open(&dir, opening()).unwrap();
    let all = store.audit_read(0, 1000).unwrap();
    assert_eq!(all.len(), 60);
    assert!(all.iter().enumerate().all(|(i, (index, _))| *index == i as u64));
    for from in 0..62 {
        let part = store.audit_read(from as u64, 7).unwrap();
        assert_eq!(part, all[from.min(60)..(from + 7).min(60)], "from {from}");
    }
    let mut chain = Chain::new();
    for (_, leaf) in &all {
        chain.append(leaf);
    }
    assert_eq!(store.audit_head(), (60, *chain.head()));
}

#[test]
fn manifest_detects_cut_tail_and_lost_segment() {
    let (home, dir) = filled();
    let files = read_all(&dir);
    let paths = segments(&dir);
    let last = paths.last().unwrap().strip_prefix(&dir).unwrap().to_owned();
    for keep in (0..files[&last].len()).step_by(7) {
        let mut cut = files.clone();
        cut.get_mut(&last).unwrap().truncate(keep);
        let copy = home.path().join("copy");
        write_all(&copy, &cut);
        let error = refused(&copy);
        assert_eq!(error.exit_code(), 65, "cut to {keep}");
        assert!(error.to_string().contains("entry") || error.to_string().contains("entries"));
        fs::remove_dir_all(&copy).unwrap();
    }
    for lost in paths {
        let bytes = fs::read(&lost).unwrap();
        fs::remove_file(&lost).unwrap();
        assert_eq!(refused(&dir).exit_code(), 65, "{} lost", lost.display());
        fs::write(&lost, bytes).unwrap();
    }
    SledStore::open(&dir, opening()).unwrap();
}

#[test]
fn swapped_repeated_and_renamed_segments_are_refused() {
    let (_home, dir) = filled();
    let paths = segments(&dir);
    let (first, second) = (fs::read(&paths[0]).unwrap(), fs::read(&paths[1]).unwrap());
    fs::write(&paths[0], &second).unwrap();
    fs::write(&paths[1], &first).unwrap();
    assert!(refused(&dir).to_string().contains("does not continue this node's log"));
    fs::write(&paths[0], &first).unwrap();
    assert_eq!(refused(&dir).exit_code(), 65);
    fs::write(&paths[1], &second).unwrap();
    fs::write(dir.join("audit/notes"), b"x").unwrap();
    assert!(refused(&dir).to_string().contains("not a segment"));
}

/// Someone who can compute checks rewrites the whole log consistently, or forks its end.
#[test]
fn manifest_detects_consistently_rewritten_log() {
    let (_home, dir) = filled();
    let paths = segments(&dir);
    let path = paths.last().unwrap();
    let mut chain = Chain::new();
    let store = SledStore::open(&dir, opening()).unwrap();
    let first: u64 = path.to_str().unwrap().rsplit('-').next().unwrap().parse().unwrap();
    let all = store.audit_read(0, 1000).unwrap();
    drop(store);
    for (_, leaf) in &all[..first as usize] {
        chain.append(leaf);
    }
    let header = fs::read(path).unwrap()[..112].to_vec();
    let mut leaves: Vec<_> = all[first as usize..].iter().map(|(_, leaf)| leaf.clone()).collect();
    leaves[0][0] ^= 1;
    let forged = [header, Frame::append(&mut chain, &leaves).unwrap()].concat();
    fs::write(path, forged).unwrap();
    let error = refused(&dir).to_string();
    assert!(error.contains("not the one that the manifest remembers"), "{error}");
}

/// An unacknowledged frame may be cut. A frame with a successor was durable, and may not.
#[test]
fn only_a_torn_last_batch_is_cut() {
    let (_home, dir) = filled();
    let path = segments(&dir).pop().unwrap();
    let whole = fs::read(&path).unwrap();
    let store = SledStore::open(&dir, opening()).unwrap();
    let (length, head) = store.audit_head();
    drop(store);
    let mut chain = Chain::resume(length, head);
    let next = Frame::append(&mut chain, &[vec![8; 600]]).unwrap();
    let after = Frame::append(&mut chain, &[vec![9; 600]]).unwrap();
    let with = |tail: &[u8]| fs::write(&path, [&whole, tail].concat()).unwrap();

    for torn in
        [&next[..1], &next[..next.len() - 1], &[0; 700], &[&[0; 512], &next[512..]].concat()]
    {
        with(torn);
        let store = SledStore::open(&dir, opening()).unwrap();
        assert_eq!(store.audit_head(), (length, head));
        drop(store);
        assert_eq!(fs::read(&path).unwrap(), whole, "the torn batch was not cut");
    }
    let mut broken = next.clone();
    broken[30] ^= 1;
    with(&[broken, after].concat());
    assert_eq!(refused(&dir).exit_code(), 65);
    with(&vec![0; quorate_audit::MAX_FRAME + 1]);
    assert_eq!(refused(&dir).exit_code(), 65);

    // A complete but unacknowledged frame, from a crash after its sync, is kept.
    with(&next);
    let store = SledStore::open(&dir, opening()).unwrap();
    assert_eq!(store.audit_head().0, length + 1);
    assert_eq!(store.audit_append(vec![1]).unwrap(), length + 1);
}

/// A crash while a new segment was made leaves a file without a header.
#[test]
fn a_stillborn_segment_is_removed() {
    let (_home, dir) = filled();
    for content in [&[] as &[u8], b"QSAU", &[0; 112]] {
        let stillborn = dir.join("audit/audit-00000000000000000060");
        fs::write(&stillborn, content).unwrap();
        let store = SledStore::open(&dir, opening()).unwrap();
        assert_eq!(store.audit_head().0, 60);
        assert!(!stillborn.exists());
    }
}

#[test]
fn refused_log_keeps_its_damaged_segment() {
    let (_home, dir) = filled();
    let path = segments(&dir).pop().unwrap();
    fs::write(&path, b"QSAU").unwrap();
    assert_eq!(refused(&dir).exit_code(), 65);
    assert_eq!(fs::read(&path).unwrap(), b"QSAU");
}

/// The file has grown, but only the frame's first bytes have reached the disk.
#[test]
fn frame_torn_within_its_header_is_cut() {
    let (_home, dir) = filled();
    let path = segments(&dir).pop().unwrap();
    let whole = fs::read(&path).unwrap();
    let (length, head) = SledStore::open(&dir, opening()).unwrap().audit_head();
    let mut frame = Frame::append(&mut Chain::resume(length, head), &[vec![8; 600]]).unwrap();
    for written in 3..=6 {
        fs::write(&path, [&whole, &frame[..written], &[0; 600]].concat()).unwrap();
        assert_eq!(SledStore::open(&dir, opening()).unwrap().audit_head(), (length, head));
        assert_eq!(fs::read(&path).unwrap(), whole);
    }
    // A frame of a newer release is never cut.
    frame[5] = 2;
    fs::write(&path, [whole, frame].concat()).unwrap();
    assert_eq!(refused(&dir).exit_code(), 65);
}

#[test]
fn padding_is_cut_at_start_close_and_rollover() {
    let home = home();
    let (dir, copy) = (home.path().join("store"), home.path().join("copy"));
    let store = SledStore::open(&dir, opening()).unwrap();
    let is_padded = |path: &PathBuf| fs::read(path).unwrap().ends_with(&[0; 8]);
    let mut padded_crashes = 0;
    // The last frame is so long that its padding must end early.
    let longest = vec![vec![7; quorate_audit::MAX_BATCH_BYTES / 1024]; 1024];
    for leaves in (1..=24).map(|byte| vec![vec![byte; 40]]).chain([longest]) {
        store.audit_append_many(leaves).unwrap();
        write_all(&copy, &read_all(&dir));
        let files = || fs::read_dir(copy.join("audit")).unwrap().map(|e| e.unwrap().path());
        padded_crashes += files().filter(is_padded).count();
        let restarted = SledStore::open(&copy, opening()).unwrap();
        assert_eq!(restarted.audit_read(0, 2000).unwrap(), store.audit_read(0, 2000).unwrap());
        assert_eq!(files().find(is_padded), None);
        drop(restarted);
        fs::remove_dir_all(&copy).unwrap();
    }
    assert!(padded_crashes > 12, "{padded_crashes}");
    store.audit_append(vec![9; 200]).unwrap();
    assert_eq!(segments(&dir).iter().position(is_padded), Some(segments(&dir).len() - 1));
    store.close().unwrap();
    assert!(!segments(&dir).iter().any(is_padded));
}

/// None of the write has reached the disk, except for the file's new length.
#[test]
fn longest_frame_torn_with_its_padding_is_cut() {
    let (home, dir) = filled();
    let store = SledStore::open(&dir, opening()).unwrap();
    store.audit.set_segment_len(u64::MAX);
    let (mut files, head) = (read_all(&dir), store.audit_head());
    store.audit_append_many(vec![vec![7; quorate_audit::MAX_BATCH_BYTES / 1024]; 1024]).unwrap();
    let newest = segments(&dir).pop().unwrap();
    let length = fs::read(&newest).unwrap().len();
    files.get_mut(newest.strip_prefix(&dir).unwrap()).unwrap().resize(length, 0);
    let copy = home.path().join("copy");
    write_all(&copy, &files);
    assert_eq!(SledStore::open(&copy, opening()).unwrap().audit_head(), head);
}
