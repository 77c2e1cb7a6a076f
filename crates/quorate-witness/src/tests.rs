use crate::*;
use quorate_audit::{TreeHead, consistency_path, inclusion_path, leaf_hash, tree_root};
use quorate_crypto::hash::Label;
use quorate_fixtures::{Genesis, coordinator_entry, key, node_entry, operator_entry};
use quorate_types::*;
use std::ops::Range;

const NOW: u64 = 1_760_000_000_000;
const HOUR: u64 = 3_600_000;

fn index(node: u8) -> NodeIndex {
    NodeIndex::new(node.into()).unwrap()
}

fn cluster() -> Cluster {
    let node = |n: u8| NodeEntry {
        endpoint: format!("node-{n}:1").parse().unwrap(),
        ..node_entry(n, "Provider", "CH")
    };
    Genesis::of((1..=3).map(node))
        .nonce([0; 32])
        .written_at(Millis(NOW))
        .coordinators([coordinator_entry("relay", "relay:1", 20)])
        .operators(1, [operator_entry("ada", 30)])
        .cluster()
}

fn log(node: u8) -> NodeLog {
    NodeLog::find(&cluster(), index(node)).unwrap()
}

/// Returns node 1's offer, with all links, of a log that has one entry for each letter.
fn offer(entries: &str, nonce: Nonce) -> Offer {
    let leaves: Vec<_> = entries.bytes().map(|entry| leaf_hash(&[entry])).collect();
    let root = |range: Range<u64>| tree_root(&leaves[range.start as usize..range.end as usize]);
    let tree = |size| TreeHead { size, root: root(0..size) };
    let size = leaves.len() as u64;
    let proof = |old| consistency_path(old, size).unwrap().into_iter().map(root).collect();
    let mut offer = Offer::sign(&log(1), tree(size), nonce, &key(1));
    offer.links = (1..size).map(|old| Link { tree: tree(old), proof: proof(old) }).collect();
    offer
}

fn cosign(head: &SignedHead, witness: u8) -> Cosignature {
    Cosignature::sign(&log(1).text(head.tree), index(witness), &key(witness), Millis(NOW))
}

fn take(observation: &mut Observation, offer: &Offer) -> bool {
    observation.take(offer, || cosign(&offer.head, 2))
}

fn observed(entries: &str) -> Observation {
    let mut observation = Observation::new(index(1));
    assert!(take(&mut observation, &offer(entries, [0; 32])));
    observation
}

/// Returns an entry about a request of client 50 from the time `NOW`, with the request's hash.
fn entry(at: u64, signer: u8, decision: Decision) -> (Vec<u8>, Hash) {
    let head = RequestHead {
        id: RequestId(Default::default()),
        issued_at: Millis(NOW),
        ttl: 1000,
        client: key(50).public(),
        key: "payroll".parse().unwrap(),
        version: KeyVersion::FIRST,
        operation: Operation::Decrypt,
        context: EncryptionContext::default(),
        reply_key: [9; 32],
        prove: false,
        item_count: 1,
        items_root: Hash::default(),
    }
    .to_bytes();
    let cluster = log(1).cluster;
    let signature = key(signer).sign(Label::SIG_REQUEST, cluster.as_bytes(), &head);
    let hash = RequestHead::hash(&cluster, &head);
    (
        AuditEntry { at: Millis(at), event: Event::Request { head, signature, decision } }
            .to_bytes(),
        hash,
    )
}

fn granted() -> Decision {
    Decision::Granted(EpochName { number: 1, bundle: Hash::default() })
}

fn release(decision: Decision, witnesses: &[u8]) -> (Release, Hash) {
    let (entry, request) = entry(NOW, 50, decision);
    let leaves = [leaf_hash(b"before"), leaf_hash(&entry)];
    let head = SignedHead::sign(&log(1), TreeHead { size: 2, root: tree_root(&leaves) }, &key(1));
    let proof = inclusion_path(1, 2).unwrap().iter().map(|r| leaves[r.start as usize]).collect();
    let cosigned = CosignedHead::new(head, witnesses.iter().map(|w| cosign(&head, *w)).collect());
    (Release { index: 1, entry, proof, cosigned }, request)
}

#[test]
fn every_change_of_the_past_leaves_evidence() {
    let cases = [
        ("abXde", "forked"),
        ("abdefg", "forked"),
        ("bacdef", "forked"),
        ("abc", "rewound"),
        ("", "rewound"),
    ];
    for (entries, word) in cases {
        let mut observation = observed("abcde");
        let nonce = observation.head().unwrap().later_nonce();
        assert!(!take(&mut observation, &offer(entries, nonce)));
        let bytes = observation.evidence.as_ref().unwrap().to_bytes();
        let evidence = Evidence::from_bytes(&bytes).unwrap();
        assert_eq!(evidence.word(), word);
        assert!(evidence.convicts(&log(1)));
        assert!(!evidence.convicts(&NodeLog { identity: key(9).public(), ..log(1) }));
        assert!(!take(&mut observation, &offer("abcdef", nonce)), "a conviction is permanent");
    }
}

#[test]
fn honest_offers_cannot_be_turned_into_evidence() {
    let known = observed("abcde").head().unwrap();
    let convicts = |o: &Offer| Evidence::find(&known, o).is_some_and(|e| e.convicts(&log(1)));
    let mut old = offer("abc", [1; 32]);
    assert_eq!(old.compare(&known), Verdict::Undecided);
    old.nonce = known.later_nonce();
    assert!(!convicts(&old));
    let newer = offer("abcdefg", known.later_nonce()).for_size(5);
    assert_eq!(newer.compare(&known), Verdict::Extends);
    for at in 0..newer.to_bytes().len() {
        let mut bytes = newer.to_bytes();
        bytes[at] ^= 4;
        assert!(!Offer::from_bytes(&bytes).is_ok_and(|offer| convicts(&offer)), "byte {at}");
    }
    assert!(!take(&mut observed("abcde"), &newer.for_size(4)), "the proof is missing");
}

#[test]
fn a_release_counts_distinct_peers_only() {
    let count =
        |(release, request): (Release, Hash)| release.witnesses(&cluster(), &log(1), &request);
    assert_eq!(count(release(granted(), &[3, 2])), 2);
    // The node itself, one peer twice, and a stranger.
    assert_eq!(count(release(granted(), &[1, 2, 2, 7])), 1);
    assert_eq!(count(release(Decision::Refused(RefusalReason::Busy), &[2, 3])), 0);
    let (valid, request) = release(granted(), &[2, 3]);
    assert_eq!(count((Release { index: 0, ..valid.clone() }, request)), 0);
    assert_eq!(count((valid, Hash::default())), 0);
}

#[test]
fn only_most_witnesses_together_date_an_entry() {
    let marks = |at| [Mark { size: 5, reached_by: Millis(at), kept_until: Millis(at) }];
    let (right, ahead, behind) = (marks(NOW), marks(NOW + HOUR), marks(NOW - HOUR));
    let started = AuditEntry { at: Millis(NOW), event: Event::Started }.to_bytes();
    let check = |witnesses: &[&[Mark]]| {
        [4, 5].map(|i| Timeline::new(witnesses, 4).check(i, &started, None).err())
    };
    assert_eq!(check(&[&ahead, &ahead, &right, &right]), [None, None]);
    // A relay has dropped the honest testimonies.
    assert_eq!(check(&[&behind, &behind]), [None, None]);
    assert_eq!(check(&[&ahead, &ahead, &behind, &ahead]), [None, Some(Flaw::Backdated)]);
    assert_eq!(check(&[&behind, &behind, &behind]), [Some(Flaw::Postdated), None]);
}

#[test]
fn a_request_vouches_for_its_entry() {
    let check =
        |(entry, _): (Vec<u8>, Hash)| Timeline::new(&[], 2).check(0, &entry, Some(&log(1).cluster));
    assert_eq!(check(entry(NOW, 50, granted())), Ok(()));
    assert_eq!(check(entry(NOW, 1, granted())), Err(Flaw::Invented));
    assert_eq!(check(entry(NOW - HOUR, 50, granted())), Err(Flaw::Backdated));
    assert_eq!(check(entry(NOW + HOUR, 50, granted())), Err(Flaw::Postdated));
    assert_eq!(check(entry(NOW - HOUR, 50, Decision::Refused(RefusalReason::Clock))), Ok(()));
    assert_eq!(check((b"noise".to_vec(), Hash::default())), Err(Flaw::Unreadable));
}

#[test]
fn marks_thin_out_with_their_age() {
    let mut observation = observed("a");
    for hour in 1..=8760 {
        observation.cosigned.as_mut().unwrap().0.tree.size = hour;
        observation.confirm(Millis(NOW + hour * HOUR));
    }
    assert_eq!((observation.marks.len(), observation.marks[0].size), (MAX_MARKS, 1));
    for pair in observation.marks.windows(2) {
        assert!(pair[1].size - pair[0].size <= 1 + (8760 - pair[0].size) / 4, "{pair:?}");
    }
}

#[test]
fn formats_match_their_snapshots() {
    fn line<F: Format + PartialEq + std::fmt::Debug>(value: &F) -> String {
        assert_eq!(&F::from_bytes(&value.to_bytes()).unwrap(), value);
        format!("{} {}\n", F::KIND, hex::encode(value.to_bytes()))
    }
    let fork = offer("aXc", [1; 32]);
    let mut observation = observed("ab");
    observation.confirm(Millis(NOW));
    take(&mut observation, &fork);
    let evidence = observation.evidence.clone();
    let testimony = Testimony {
        nonce: [2; 32],
        alarms_only: false,
        observations: vec![observed("a")],
        overdue: vec![index(3)],
    };
    let (release, _) = release(granted(), &[2, 3]);
    let lines = [
        line(&fork),
        line(evidence.as_ref().unwrap()),
        line(&observation),
        line(&testimony.sign(&log(2).cluster, &key(2))),
        line(&release.cosigned),
        line(&release),
        line(&AuditedLog { head: observation.head(), checked: 1, evidence }),
    ]
    .concat();
    assert!(
        lines == include_str!("snapshots.hex"),
        "a changed format needs a new version:\n{lines}"
    );
}

#[test]
fn fork_report_keeps_its_bytes() {
    use crate::order_forks::{ForkReport, OpenFork};
    use quorate_types::{ChainId, Hash};

    let chain = ChainId::Key("k".parse().unwrap());
    let report = ForkReport(vec![OpenFork { chain, kept: Hash([1; 32]), refused: Hash([2; 32]) }]);
    let bytes = [&b"QFKR\0\x01\0\x01\x02\0\0\0\x01k"[..], &[1; 32], &[2; 32]].concat();
    assert_eq!(report.to_bytes(), bytes);
    assert_eq!(ForkReport::from_bytes(&bytes).unwrap(), report);
}
