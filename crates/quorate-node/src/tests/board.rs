//! What a node takes onto its board, and keeps there.

use super::fixture::*;
use crate::{core::Core, orders::rosters, postings};
use quorate_board::{
    Notice, Posting, SignedPosting,
    call::{Call, Entry, Listing, Query, Reply, Viewer},
    freeze::{Freeze, Target},
    notice::Remark,
    sheet::MAX_PER_SIGNER,
};
use quorate_crypto::hash::Label;
use quorate_rpc::{Fault, FaultKind};
use quorate_types::*;

pub(super) const HOUR: u64 = 3_600_000;

pub(super) fn draft(world: &World, notice: Notice, life: u64) -> Posting {
    Posting::new(&world.cluster, world.nodes[0].core.local.now().wall, life, notice)
}

pub(super) fn signed(posting: &Posting, signers: &[u8]) -> SignedPosting {
    let mut signed = SignedPosting::unsigned(posting);
    signers.iter().for_each(|n| signed.0.sign(&key(*n), Label::SIG_POSTING, &posting.fingerprint));
    signed
}

pub(super) fn freeze(target: Target, reason: &str) -> Notice {
    Notice::Freeze(Freeze { target, reason: Remark::new(reason).unwrap(), may_last: true })
}

pub(super) fn post(core: &Core, posting: &Posting, signers: &[u8]) -> Result<Entry, Fault> {
    let call = Call::Post(query(posting), signed(posting, signers), Vec::new());
    Ok(listing(core, &call)?.body.entries[0])
}

fn query(posting: &Posting) -> Query {
    let (section, only) = (posting.notice.section(), Some(posting.hash()));
    Query { nonce: [4; 32], section, only, viewer: None }
}

fn listing(core: &Core, call: &Call) -> Result<Attested<Listing>, Fault> {
    let Reply::Listing(listing) = postings::call(core, call)? else { panic!("no listing") };
    Ok(listing)
}

fn list(core: &Core, posting: &Posting) -> Attested<Listing> {
    listing(core, &Call::List(query(posting))).unwrap()
}

/// Replaces the first two operators at every node.
pub(super) fn replace_operators(world: &World) {
    let mut roster = world.cluster.roster().clone();
    (roster.version, roster.previous) = (2, world.cluster.roster_hash());
    (roster.operators[0].key, roster.operators[1].key) = (public(111), public(112));
    let mut signed = Signed::unsigned(roster.to_bytes());
    for n in [101, 102, 103, 111, 112] {
        signed.sign(&key(n), Label::SIG_ROSTER, world.cluster.fingerprint());
    }
    for node in &world.nodes {
        rosters::put(&node.core.orders, &[SignedRoster(signed.clone()).to_bytes()]).unwrap();
    }
}

#[test]
fn signatures_gather_across_a_restart() {
    let mut world = World::empty();
    let posting = draft(&world, freeze(Target::Everything, "why"), HOUR);
    assert_eq!(post(&world.nodes[0].core, &posting, &[101]).unwrap().confirmed, None);
    // Neither a repetition nor a stranger makes a quorum.
    assert_eq!(post(&world.nodes[0].core, &posting, &[101, 50]).unwrap().confirmed, None);
    world.restart(0, LIMITS);
    world.clock.pass(5);
    let entry = post(&world.nodes[0].core, &posting, &[103]).unwrap();
    assert_eq!((entry.arrived, entry.confirmed), (Millis(START), Some(Millis(START + 5))));
    assert_eq!(entry.copy, signed(&posting, &[101, 103]).copy_hash());
    assert_eq!(world.nodes[0].logged_orders(), [posting.hash(); 2]);
}

#[test]
fn strangers_and_late_signatures_are_refused() {
    let world = World::with_key();
    let core = &world.nodes[0].core;
    let posting = draft(&world, freeze(Target::Everything, "why"), HOUR);
    assert_eq!(post(core, &posting, &[50, 120]).unwrap_err().kind, FaultKind::PermissionDenied);
    let long = draft(&world, posting.notice.clone(), 73 * HOUR);
    assert_eq!(post(core, &long, &[101]).unwrap_err().kind, FaultKind::InvalidArgument);
    let early = Posting { issued_at: Millis(START + 48 * HOUR), ..long };
    assert!(post(core, &early, &[101]).unwrap_err().message.contains("future"));
    post(core, &posting, &[101]).unwrap();
    let viewer = Some(Viewer { key: public(50), statements: Vec::new() });
    let seen = listing(core, &Call::List(Query { viewer, ..query(&posting) })).unwrap();
    assert_eq!(seen.body.entries, [], "a client does not read freezes");
    assert!(seen.body.annex.is_empty() && !list(core, &posting).body.annex.is_empty());
    world.clock.pass(HOUR + 1);
    assert!(post(core, &posting, &[102]).unwrap_err().message.contains("expired"));
    assert_eq!(list(core, &posting).body.entries, []);
}

#[test]
fn former_operators_need_a_threshold_of_peers() {
    let world = World::with_key();
    let posting = draft(&world, freeze(Target::Everything, "why"), HOUR);
    world.nodes[..2].iter().for_each(|node| _ = post(&node.core, &posting, &[101, 102]).unwrap());
    replace_operators(&world);
    let words: Vec<_> = world.nodes[..2].iter().map(|node| list(&node.core, &posting)).collect();
    let bring = |words: &[Attested<Listing>]| {
        let call = Call::Post(query(&posting), signed(&posting, &[101, 102]), words.to_vec());
        listing(&world.nodes[2].core, &call).map(|listing| listing.body.entries[0].confirmed)
    };
    let mut forged = words[0].clone();
    forged.node = words[1].node;
    for too_few in [vec![], vec![words[0].clone(); 2], vec![words[0].clone(), forged]] {
        assert_eq!(bring(&too_few).unwrap_err().kind, FaultKind::PermissionDenied);
    }
    world.clock.pass(2 * HOUR);
    assert!(bring(&words).unwrap().is_some());
}

#[test]
fn one_operator_cannot_fill_a_section() {
    let world = World::empty();
    let core = &world.nodes[0].core;
    let nth = |n: usize| draft(&world, freeze(Target::Everything, &n.to_string()), HOUR);
    (0..MAX_PER_SIGNER).for_each(|n| _ = post(core, &nth(n), &[101]).unwrap());
    assert!(post(core, &nth(999), &[101]).unwrap_err().message.contains("open postings"));
    post(core, &nth(999), &[102]).unwrap();
    world.clock.pass(HOUR + 1);
    post(core, &nth(999), &[101]).unwrap();
    let kept = core.local.sheet(quorate_board::Section::Freezes).unwrap().0.len();
    assert!(kept < MAX_PER_SIGNER, "expired postings leave the store: {kept}");
}
