//! A hostile relay between an honest node and a reader.

use super::{
    LogQuery,
    check::{self, Signer},
};
use quorate_audit::{LogCheckpoint, Note, TreeHash, TreeHead, batch_path, leaf_hash, tree_root};
use quorate_crypto::{IdentityKey, hash::LABELS};
use quorate_rpc::v1::{LogEntriesResponse, LogSearchResponse, LogStateResponse};
use quorate_types::{
    Fingerprint, Format, Hash, KeyName, Millis, NodeIndex,
    log_statement::{LogSearch, LogState, LogStatement},
};
use std::ops::Range;

const CLUSTER: Fingerprint = Fingerprint([0xc1; 32]);

fn identity() -> IdentityKey {
    IdentityKey::from_seed(&[1; 32])
}

fn signer() -> Signer {
    Signer { cluster: CLUSTER, node: NodeIndex::new(1).unwrap(), identity: identity().public() }
}

fn root(leaves: Range<u64>) -> TreeHash {
    tree_root(&leaves.map(|n| leaf_hash(&[n as u8])).collect::<Vec<_>>())
}

fn head(size: u64) -> TreeHead {
    TreeHead { size, root: root(0..size) }
}

fn state(size: u64, nonce: [u8; 32]) -> LogStateResponse {
    let (node, key) = (signer().node, signer().key());
    let root = Hash(root(0..size));
    let state = LogState { node, nonce, at: Millis(5), size, root, first: 0, archive: "a".into() };
    let mut note = Note::new(LogCheckpoint::new(key.name(), head(size)).text()).unwrap();
    note.add(key.signature(identity().sign_note(note.text()).unwrap().0.to_vec()));
    let signature = state.sign(&identity(), &CLUSTER).0.to_vec();
    LogStateResponse { checkpoint: note.to_string(), statement: state.to_bytes(), signature }
}

/// The node's answer about a log of ten entries, after `change` has made it another question's.
fn found(change: impl FnOnce(&mut LogSearch)) -> LogSearchResponse {
    let (node, root_hash, times) = (signer().node, Hash(root(0..10)), 0..u64::MAX);
    let mut found = LogSearch {
        node,
        root: root_hash,
        key: None,
        times,
        first: 0,
        covered: 0..7,
        hits: vec![2, 3],
    };
    change(&mut found);
    LogSearchResponse {
        entries: found.hits.iter().map(|n| vec![*n as u8]).collect(),
        proof: batch_path(&found.hits, 10).unwrap().into_iter().flat_map(root).collect(),
        statement: found.to_bytes(),
        signature: found.sign(&identity(), &CLUSTER).0.to_vec(),
    }
}

#[test]
fn stale_or_foreign_states_are_refused() {
    let (fresh, old) = (state(10, [1; 32]), state(9, [0; 32]));
    let check = |answer| signer().state(&[1; 32], answer);
    assert_eq!(check(fresh.clone()).unwrap().head, head(10));
    check(old.clone()).unwrap_err();
    check(LogStateResponse { statement: state(9, [1; 32]).statement, ..old.clone() }).unwrap_err();
    check(LogStateResponse { checkpoint: old.checkpoint, ..fresh.clone() }).unwrap_err();
    Signer { cluster: Fingerprint([2; 32]), ..signer() }.state(&[1; 32], fresh).unwrap_err();
}

#[test]
fn relay_cannot_narrow_or_edit_a_search() {
    let check = |answer| signer().search(&head(10), &LogQuery::default(), answer);
    let honest = found(|_| ());
    assert_eq!(check(honest.clone()).unwrap().rest.unwrap().from, 7);
    let shorter = found(|found| found.hits = vec![2]);
    for answer in [
        found(|found| found.covered.start = 1),
        found(|found| found.times.end = 9),
        found(|found| found.key = KeyName::new("other").ok()),
        found(|found| found.root = Hash(root(0..9))),
        found(|found| (found.covered, found.hits) = (0..0, vec![])),
        LogSearchResponse { entries: vec![vec![3], vec![2]], ..honest.clone() },
        LogSearchResponse { signature: honest.signature.clone(), ..shorter.clone() },
        LogSearchResponse { entries: shorter.entries, proof: shorter.proof, ..honest },
    ] {
        check(answer).unwrap_err();
    }
}

#[test]
fn entries_are_bound_to_their_indices() {
    let LogSearchResponse { entries, proof, .. } = found(|_| ());
    let page = LogEntriesResponse { entries, proof };
    assert_eq!(check::entries(&head(10), 2, 0, page.clone()).unwrap()[1].index, 3);
    check::entries(&head(10), 0, 0, page).unwrap_err();
    let empty = LogEntriesResponse { entries: vec![], proof: root(0..10).to_vec() };
    check::entries(&head(10), 0, 0, empty).unwrap_err();
}

#[test]
fn no_other_statement_is_signed_as_note() {
    for text in LABELS.iter().map(|label| label.as_str()).chain([" ", "0", ""]) {
        assert_eq!(identity().sign_note(text), None);
    }
}
