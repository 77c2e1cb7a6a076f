//! What a client believes about the owner's rule, when nodes 4 to 6 and the coordinator lie.

use super::*;
use quorate_board::{
    Posting, SignedPosting,
    call::{Entry, Listing},
    cooling::Stages,
    owner::Rule,
};
use quorate_crypto::{PublicKey, hash::Label};
use quorate_fixtures::{Genesis, key, node_entry};
use quorate_types::{Attested, Format, Millis};

const OPERATOR: u8 = 101;

fn index(n: u8) -> NodeIndex {
    NodeIndex::new(n.into()).unwrap()
}

fn cluster() -> Cluster {
    let nodes = (1..=6).map(|n| node_entry(n, &format!("Host {n}"), "DE"));
    Genesis::of(nodes).written_at(Millis(1)).cluster()
}

fn posting(at: u64, own: &[u8]) -> Arc<VerifiedPosting> {
    let cluster = cluster();
    let own: Vec<PublicKey> = own.iter().map(|n| key(*n).public()).collect();
    let rule = if own.is_empty() { Rule::default() } else { Rule::new(own, 4) };
    let posting = Posting::new(&cluster, Millis(at), 1, Notice::OwnerRule(rule));
    let mut signed = SignedPosting::unsigned(&posting);
    signed.0.sign(&key(OPERATOR), Label::SIG_POSTING, cluster.fingerprint());
    Arc::new(VerifiedPosting::verify(&cluster, &signed).unwrap())
}

/// Returns what is believed if each of these nodes states that its posting has passed.
fn judge(
    pinned: Option<&Arc<VerifiedPosting>>,
    words: &[(&[u8], &Arc<VerifiedPosting>)],
) -> Option<Hash> {
    let (cluster, mut reading) = (cluster(), Reading::default());
    for (nodes, posting) in words {
        let (hash, now) = (posting.hash(), Millis(9));
        reading.postings.insert(hash, Arc::clone(posting));
        for n in *nodes {
            let entries = vec![Entry { hash, copy: hash, arrived: now, confirmed: Some(now) }];
            let annex = Stages([(hash, Stage::Passed)].into()).to_bytes();
            let listing = Listing { roster: cluster.roster_hash(), now, entries, annex };
            let signed = Attested::sign(index(*n), &[], listing, cluster.fingerprint(), &key(*n));
            reading.by.insert(index(*n), signed);
        }
    }
    believed(&cluster, &reading, &views(&reading), pinned.cloned()).map(|posting| posting.hash())
}

#[test]
fn only_own_nodes_change_or_end_the_rule() {
    let (rule, outside) = (posting(1, &[1, 2, 3]), &[4, 5, 6][..]);
    assert_eq!(judge(Some(&rule), &[]), Some(rule.hash()), "silence ends nothing");
    // Operators have signed these, and may have vetoed them since.
    for later in [posting(2, &[]), posting(2, &[4, 5, 6])] {
        assert_eq!(judge(Some(&rule), &[(outside, &later)]), Some(rule.hash()));
        assert_eq!(judge(None, &[(&[1], &rule), (outside, &later)]), Some(rule.hash()));
        assert_eq!(judge(Some(&rule), &[(&[1, 4, 5, 6], &later)]), Some(rule.hash()));
        assert_eq!(judge(Some(&rule), &[(&[1, 2], &later)]), Some(later.hash()));
        assert_eq!(judge(Some(&later), &[(outside, &rule)]), Some(later.hash()), "a replay");
    }
    assert_eq!(judge(None, &[(outside, &posting(2, &[]))]), None, "an end alone is not pinned");
}
