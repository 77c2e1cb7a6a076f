//! What a node takes onto its board, and keeps there.

use super::fixture::*;
use crate::{
    authority::{admission, answers},
    core::Core,
    orders::rosters,
    postings,
};
use quorate_board::{
    Notice, Posting, SignedPosting,
    call::{Call, Entry, Listing, Query, Reply, Viewer},
    freeze::{Freeze, Target, Thaw},
    notice::Remark,
    sheet::MAX_PER_SIGNER,
};
use quorate_crypto::hash::Label;
use quorate_fixtures::signed_roster;
use quorate_rpc::{Fault, FaultKind, v1::VouchRequest};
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

/// Posts with these peers' word, as a coordinator does for a node that comes late.
pub(super) fn bring(core: &Core, posting: &Posting, peers: &[&Core]) -> Result<Entry, Fault> {
    let words = peers.iter().map(|peer| list(peer, posting)).collect();
    let call = Call::Post(query(posting), signed(posting, &[101, 102]), words);
    Ok(listing(core, &call)?.body.entries[0])
}

/// Replaces the first two operators at every node.
pub(super) fn replace_operators(world: &World) {
    let mut roster = world.cluster.roster().clone();
    (roster.version, roster.previous) = (2, world.cluster.roster_hash());
    (roster.operators[0].key, roster.operators[1].key) = (public(111), public(112));
    let signed = signed_roster(&roster, world.cluster.fingerprint(), &[101, 102, 103, 111, 112]);
    for node in &world.nodes {
        rosters::put(&node.core.orders, &[signed.to_bytes()]).unwrap();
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

#[test]
fn late_freeze_needs_fewer_peers_than_its_thaw() {
    let world = World::with_key();
    let [first, second, late] = [0, 1, 2].map(|i| &*world.nodes[i].core);
    let frozen = draft(&world, freeze(Target::Everything, "why"), HOUR);
    let thaw = Thaw { lifts: vec![Hash([1; 32])], bars: None, by_quorum: true };
    let thaw = draft(&world, Notice::Thaw(thaw), HOUR);
    for (core, posting) in [(first, &frozen), (first, &thaw), (second, &thaw)] {
        post(core, posting, &[101, 102]).unwrap();
    }
    world.clock.pass(2 * HOUR);
    assert!(bring(late, &frozen, &[second]).is_err(), "signed is not in effect");
    assert!(bring(late, &frozen, &[first]).unwrap().confirmed.is_some());
    assert!(bring(late, &thaw, &[first]).is_err());
    assert!(bring(late, &thaw, &[first, second]).unwrap().confirmed.is_some());
}

/// Shows the third node the first one's policy.
fn hand_over(world: &World) -> Result<(), Fault> {
    let about = authority::About::Policy(KEY.parse().unwrap());
    let query = authority::Query { nonce: [1; 32], about }.to_bytes();
    let answers = answers::answer(&world.nodes[0].core.authority, &query).unwrap().answers;
    admission::vouch(&world.nodes[2].core.authority, &VouchRequest { query, answers })
}

fn wait(key: Option<&str>, wait: u64) -> Notice {
    Notice::Rule(quorate_board::cooling::Rule { key: key.map(|key| key.parse().unwrap()), wait })
}

#[test]
fn receiver_needs_its_dealers_freezes_and_rules() {
    for (notice, guards) in [
        (freeze(Target::Everything, "why"), true),
        (freeze(Target::Key(KEY.parse().unwrap()), "why"), true),
        (freeze(Target::Client(public(50)), "why"), true),
        (wait(None, HOUR), true),
        (wait(Some(KEY), HOUR), true),
        (Notice::HybridRule(quorate_board::hybrid::Rule { is_required: true }), true),
        (freeze(Target::Key("other".parse().unwrap()), "why"), false),
        (wait(Some("other"), HOUR), false),
    ] {
        let mut world = World::empty();
        let posting = draft(&world, notice, HOUR);
        post(&world.nodes[0].core, &posting, &[101, 102]).unwrap();
        hand_over(&world).expect("during an upgrade, a dealer names what 0.1.1 knows");
        postings::call(&world.nodes[0].core, &Call::ExtendPolicy).unwrap();
        world.restart(0, LIMITS);
        // With a signature stripped, the posting would end within the hour.
        for signer in [101, 102] {
            assert_eq!(hand_over(&world).is_err(), guards, "{posting:?}");
            post(&world.nodes[2].core, &posting, &[signer]).unwrap();
        }
        hand_over(&world).unwrap();
    }
}

#[test]
fn lagging_dealers_ended_rules_block_no_repair() {
    let world = World::empty();
    let (dealer, receiver) = (&*world.nodes[0].core, &*world.nodes[2].core);
    postings::call(dealer, &Call::ExtendPolicy).unwrap();
    let old = [freeze(Target::Everything, "why"), wait(None, 1)].map(|n| draft(&world, n, HOUR));
    world.clock.pass(1);
    let thaw = Notice::Thaw(Thaw { lifts: vec![old[0].hash()], bars: None, by_quorum: true });
    for (old, later) in old.iter().zip([thaw, wait(None, 2)]) {
        post(dealer, old, &[101, 102]).unwrap();
        assert!(hand_over(&world).is_err());
        post(receiver, &draft(&world, later, HOUR), &[101, 102]).unwrap();
        assert!(bring(receiver, old, &[dealer]).is_err());
        hand_over(&world).unwrap();
    }
}

#[test]
fn body_is_logged_after_a_failed_entry() {
    let world = World::with_key();
    let (node, brief) = (&world.nodes[0], draft(&world, freeze(Target::Everything, "brief"), HOUR));
    node.store.refuse_audit.store(true, std::sync::atomic::Ordering::SeqCst);
    post(&node.core, &brief, &[101]).unwrap_err();
    node.store.refuse_audit.store(false, std::sync::atomic::Ordering::SeqCst);
    post(&node.core, &brief, &[101]).unwrap();
    let mut assembly = quorate_board::logged::Assembly::default();
    let logged = node.audit().into_iter().filter_map(|entry| assembly.push(&entry.event));
    assert_eq!(Vec::from_iter(logged.map(|stored| stored.signed)), [signed(&brief, &[101])]);
}

#[test]
fn ended_posting_is_kept_and_vouches_for_nothing() {
    let mut world = World::with_key();
    let brief = draft(&world, freeze(Target::Everything, "brief"), HOUR);
    let (entry, query) = (post(&world.nodes[0].core, &brief, &[101]).unwrap(), query(&brief));
    let ended =
        |world: &World| listing(&world.nodes[0].core, &Call::ListEnded(query.clone())).unwrap();
    assert_eq!(ended(&world).body.entries, []);
    world.clock.pass(2 * HOUR);
    assert_eq!(ended(&world).body.entries, [entry]);

    let next = draft(&world, freeze(Target::Everything, "next"), HOUR);
    post(&world.nodes[0].core, &next, &[101]).unwrap();
    world.restart(0, LIMITS);
    let (core, cluster, kept) = (&world.nodes[0].core, &world.cluster, ended(&world));
    assert_eq!((&kept.body.entries, list(core, &brief).body.entries.len()), (&vec![entry], 0));
    assert!(!kept.answers(&query.to_bytes(), cluster.fingerprint(), cluster.roster()));
    let fetch = |query| postings::call(core, &Call::FetchEnded(query, vec![brief.hash()]));
    assert_eq!(fetch(query.clone()).unwrap(), Reply::Postings(vec![signed(&brief, &[101])]));
    let viewer = Some(Viewer { key: public(50), statements: Vec::new() });
    assert_eq!(fetch(Query { viewer, ..query }).unwrap_err().kind, FaultKind::PermissionDenied);
}
