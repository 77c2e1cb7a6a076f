//! Trees, proofs, tiles and notes. The constants come from Go's sumdb, through `tests/evidence/oracle`.

#![cfg(test)]

use quorate_audit::*;
use sha2::{Digest, Sha256};
use std::ops::Range;

/// The output of `tlog-oracle proofs 70`.
const GO_PROOFS: &str = "3d4851daec2cd2f1644617ce5e5cfe1e4e187e71b0ba1ba28dfcd6c4894910d8";
/// The key and the checkpoint of `tlog-oracle create DIR 3`.
const GO_KEY: &str = "example.org/log+a9f6d674+AVx/+3mrK2qbhBSjynw7BKZwP2vuoXMLmssdFLBJRwfN";
const GO_NOTE: &str = "example.org/log
3
cl1SMNto9VdHDcNfHYhlgTrNfrsHrRUndBQd7LrnEyc=
an extension

— example.org/log qfbWdL3z4CY/GRCTPBrcFkHr+ULiE8QK6CNGGNVRr45K/iSavjVjwij/zjUTQU72UBixOS8/bk0XFYSqhIBnPFR5mAk=
";

struct Log(Vec<TreeHash>);

impl Log {
    fn new(size: u64) -> Self {
        Self((0..size).map(|n| leaf_hash(n.to_string().as_bytes())).collect())
    }

    fn head(&self, size: u64) -> TreeHead {
        TreeHead { size, root: tree_root(&self.0[..size as usize]) }
    }

    fn roots(&self, path: Result<Vec<Range<u64>>, ProofError>) -> Vec<TreeHash> {
        path.unwrap().iter().map(|r| tree_root(&self.0[r.start as usize..r.end as usize])).collect()
    }
}

/// Asserts that a list of hashes verifies, and no list with a changed, missing or extra hash.
fn assert_exact(hashes: &[TreeHash], verify: impl Fn(&[TreeHash]) -> Result<(), ProofError>) {
    verify(hashes).unwrap();
    verify(&[hashes, &[[0; 32]]].concat()).unwrap_err();
    for at in 0..hashes.len() {
        let mut changed = hashes.to_vec();
        changed[at][0] ^= 1;
        verify(&changed).unwrap_err();
        changed.remove(at);
        verify(&changed).unwrap_err();
    }
}

#[test]
fn roots_and_proofs_equal_those_of_go() {
    let log = Log::new(70);
    let (mut frontier, mut digest) = (Frontier::new(), Sha256::new());
    for size in 1..=70 {
        frontier.push(log.0[size as usize - 1]);
        frontier = Frontier::resume(size, frontier.hashes().to_vec()).unwrap();
        digest.update(frontier.head().root);
        for index in 0..size {
            digest.update(log.roots(inclusion_path(index, size)).concat());
            digest.update(log.roots(consistency_path(index + 1, size)).concat());
        }
    }
    assert_eq!(hex::encode(digest.finalize()), GO_PROOFS);
}

#[test]
fn proofs_verify_only_what_is_true() {
    let log = Log::new(18);
    let forged = |head: TreeHead| TreeHead { root: [7; 32], ..head };
    for head in (0..=18).map(|size| log.head(size)) {
        for old in (0..=head.size).map(|size| log.head(size)) {
            let proof = log.roots(consistency_path(old.size, head.size));
            assert_exact(&proof, |proof| verify_consistency(&old, &head, proof));
            verify_consistency(&forged(old), &head, &proof).unwrap_err();
            let is_unbound = old.size == 0 && head.size > 0;
            assert_eq!(verify_consistency(&old, &forged(head), &proof).is_ok(), is_unbound);
            assert_eq!(verify_consistency(&head, &old, &proof).is_ok(), old == head);
        }
        for (index, leaf) in (0..head.size).zip(&log.0) {
            let proof = log.roots(inclusion_path(index, head.size));
            assert_exact(&proof, |proof| verify_inclusion(&head, index, leaf, proof));
            verify_inclusion(&head, index ^ 1, leaf, &proof).unwrap_err();
            verify_inclusion(&head, index, &[7; 32], &proof).unwrap_err();
        }
    }
}

#[test]
fn batches_prove_every_subset_of_leaves() {
    let log = Log::new(7);
    let head = log.head(7);
    for subset in 0..128 {
        let indices: Vec<u64> = (0..7).filter(|index| subset >> index & 1 == 1).collect();
        let mut leaves: Vec<_> = indices.iter().map(|&i| (i, log.0[i as usize])).collect();
        let proof = log.roots(batch_path(&indices, 7));
        assert_exact(&proof, |proof| verify_batch(&head, &leaves, proof));
        if let Some((_, leaf)) = leaves.last_mut() {
            leaf[0] ^= 1;
            verify_batch(&head, &leaves, &proof).unwrap_err();
        }
    }
    assert_eq!(batch_path(&[1, 1], 7), Err(ProofError::Order));
}

#[test]
fn tiles_are_proven_at_each_level() {
    let log = Log::new(600);
    let head = log.head(600);
    for tile in Tile::added(0, 600) {
        let mut hashes = log.roots(Ok(tile.subtrees()));
        let proof = log.roots(tile_path(&tile, 600));
        assert_exact(&proof, |proof| verify_tile(&head, &tile, &hashes, proof));
        hashes.swap(0, 1);
        verify_tile(&head, &tile, &hashes, &proof).unwrap_err();
    }
}

#[test]
fn tiles_have_the_paths_of_c2sp() {
    let added = |old, new| Tile::added(old, new).map(|tile| tile.path()).collect::<Vec<_>>();
    assert_eq!(added(300, 301), ["tile/0/001.p/45"]);
    assert_eq!(
        added(65_535, 65_537),
        ["tile/0/255", "tile/0/256.p/1", "tile/1/000", "tile/2/000.p/1"]
    );
    assert!(added(300, 300).is_empty());
    let tile = Tile { level: 0, index: 1_234_067, width: 256 };
    assert_eq!(tile.entries_path(), "tile/entries/x001/x234/067");
}

#[test]
fn extreme_sizes_do_not_overflow() {
    assert_eq!(inclusion_path(0, u64::MAX).unwrap().len(), 64);
    assert_eq!(consistency_path(u64::MAX - 1, u64::MAX).unwrap().len(), 64);
    assert_eq!(Tile::partials(u64::MAX).flat_map(|tile| tile.subtrees()).count(), 8 * 255);
    assert_eq!(Tile::in_tree(8, 0, u64::MAX), None);
    assert_eq!(Tile::in_tree(0, u64::MAX, u64::MAX), None);
}

#[test]
fn bundles_never_truncate_an_entry() {
    let entries = [vec![], vec![1; 65_535]];
    let bundle = join_bundle(&entries).unwrap();
    assert_eq!(split_bundle(&bundle).unwrap(), entries);
    assert_eq!(split_bundle(&bundle[..100]), None);
    assert_eq!(join_bundle(&[vec![1; MAX_LEAF]]), None);
}

#[test]
fn checkpoint_of_go_opens_only_unchanged() {
    let key: VerifierKey = GO_KEY.parse().unwrap();
    let open = |text: &str| LogCheckpoint::open(&Note::parse(text)?, &key);
    assert_eq!(open(GO_NOTE).unwrap().head, Log::new(3).head(3));
    assert_eq!(Note::parse(GO_NOTE).unwrap().to_string(), GO_NOTE);
    assert_eq!(key.to_string(), GO_KEY);
    for at in 0..GO_NOTE.len() {
        let mut bytes = GO_NOTE.as_bytes().to_vec();
        bytes[at] ^= 1;
        open(&String::from_utf8_lossy(&bytes)).unwrap_err();
    }
    let mailed = open(&GO_NOTE.replace('\n', "\r\n")).unwrap_err();
    assert!(mailed.to_string().contains("line endings"), "{mailed}");

    // The signature is valid under any name of the key, so only the origin tells logs apart.
    let renamed = VerifierKey::new("other", VerifierKey::ED25519, *key.key()).unwrap();
    let mut note = Note::parse(GO_NOTE).unwrap();
    note.add(renamed.signature(note.signatures()[0].bytes.clone()));
    assert_eq!(LogCheckpoint::open(&note, &renamed), Err(NoteError::Origin));
}

#[test]
fn origin_of_a_node_is_pinned() {
    let key = VerifierKey::for_node(&[0xc1; 32], 3, &[0x1d; 32]);
    assert_eq!(key.name(), format!("quorate-log/{}/3/1d1d1d1d1d1d1d1d", "c1".repeat(32)));
}
