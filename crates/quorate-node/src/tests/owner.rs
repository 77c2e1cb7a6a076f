//! The owner's rule at 4 of 6. Nodes 1 to 3 are the owner's. The others never get the rule, so they do
//! all that they are asked, and the tests are their coordinator.

use super::{
    board::{HOUR, bring, draft, freeze, post},
    fixture::*,
};
use crate::{
    authority::restrictions,
    cooling,
    core::Core,
    orders::rosters,
    owner,
    quarantine::{self, QuarantineStatus},
    requests::Reply,
};
use quorate_board::{Notice, Posting, cooling::Rule as Wait, freeze::Target, owner::Rule};
use quorate_ceremony::{Conductor, Descent, Outcome, Pace, StepKind, Ticket};
use quorate_crypto::answer::ReplyKey;
use quorate_fixtures::{node_entry, signed_cluster, signed_roster};
use quorate_types::*;
use std::sync::Arc;

const OPERATORS: [u8; 2] = [101, 102];
const ALL: [u8; 6] = [1, 2, 3, 4, 5, 6];
/// The positions of the outside nodes.
const OUTSIDE: [usize; 3] = [3, 4, 5];

fn entry(n: u8) -> NodeEntry {
    let land = ["AT", "AT", "AT", "CH", "IS", "DE", "CA"][usize::from(n) - 1];
    node_entry(n, &format!("Host {land}"), land)
}

fn committee(nodes: &[u8], threshold: u16) -> Committee {
    let members = nodes.iter().map(|n| Member { index: entry(*n).index, identity: public(*n) });
    Committee::new(members.collect(), threshold).unwrap()
}

fn six_nodes() -> World {
    let roster = Roster { nodes: ALL.map(entry).into(), ..roster() };
    let (cluster, clock) = (signed_cluster(&roster, &[]), Arc::new(TestClock::new()));
    let nodes = ALL.map(|n| start_as(key(n), &cluster, &clock, Arc::default(), LIMITS)).into();
    let reply = ReplyKey::generate(&mut rand::rng());
    let world = World { cluster, clock, nodes, reply, record: None };
    (0..6).for_each(|i| world.acquaint(i));
    world
}

fn creation(world: &World, name: &str, committee: Committee) -> SignedOrder {
    let usual = Order::from_bytes(&world.create(name, 1, Hash::default()).0.body).unwrap();
    let Action::CreateKey(create) = usual.action else { panic!("no creation") };
    let q = committee.size() as u16;
    let create = CreateKey { committee, q, danger_concentrated: true, ..create };
    world.signed(world.order(Action::CreateKey(create), Hash::default()), &OPERATORS)
}

fn with_key(threshold: u16) -> World {
    let mut world = six_nodes();
    world.record = Some(world.give_birth(&creation(&world, KEY, committee(&ALL, threshold))));
    world
}

fn post_at_own_nodes(world: &World, notice: Notice) -> Posting {
    // A later rule needs a later time of issue.
    world.clock.pass(1);
    let posting = draft(world, notice, HOUR);
    world.nodes[..3].iter().for_each(|node| _ = post(&node.core, &posting, &OPERATORS).unwrap());
    posting
}

fn name_own_nodes(world: &World) -> Posting {
    post_at_own_nodes(world, Notice::OwnerRule(Rule::new([1, 2, 3].map(public).into(), 4)))
}

fn in_force(core: &Core) -> Option<Hash> {
    cooling::waits(&core.local).unwrap();
    owner::posting(&core.local).unwrap().map(|held| held.posting.hash())
}

/// Conducts a move that operators have signed, and returns whether the shares have moved.
fn moves(world: &World, to: Committee, before: impl FnMut(&Ticket)) -> bool {
    let birth = world.record().clone();
    let mut order = Order::from_bytes(&world.refresh_order(&birth, &birth.order).0.body).unwrap();
    let Action::Reshare(reshare) = &mut order.action else { panic!("no reshare") };
    (reshare.q, reshare.committee) = (to.size() as u16, to);
    let order = VerifiedOrder::verify(&world.cluster, &world.signed(order, &OPERATORS)).unwrap();
    let (cluster, descent) = (Arc::new(world.cluster.clone()), Descent { birth, newest: None });
    let conductor = Conductor::reshare(cluster, order, Vec::new(), descent, Pace::default());
    matches!(world.conduct_rounds(40, conductor.unwrap(), before), Some(Outcome::Moved { .. }))
}

fn has_dealt(node: &TestNode) -> usize {
    let is_dealing = |entry: &AuditEntry| {
        matches!(entry.event, Event::Ceremony { step: CeremonyStep::Deal, .. })
    };
    node.audit().into_iter().filter(is_dealing).count()
}

#[test]
fn no_own_node_deals_out_of_the_rule() {
    let theirs = || committee(&[4, 5, 6], 3);
    assert!(moves(&with_key(4), theirs(), |_| {}), "without the rule, the providers get the key");
    // The rule may also arrive when all nodes have prepared.
    for first_step in [StepKind::Prepare, StepKind::Deal] {
        let (world, mut rule) = (with_key(4), None);
        let dealt = || world.nodes[..3].iter().map(has_dealt).sum::<usize>();
        let at_birth = dealt();
        let has_moved = moves(&world, theirs(), |ticket| {
            if ticket.step == first_step {
                rule.get_or_insert_with(|| name_own_nodes(&world));
            }
        });
        assert!(rule.is_some() && !has_moved);
        assert_eq!((at_birth, dealt()), (3, 3));
    }
}

#[test]
fn keys_move_within_the_rule_and_are_refreshed() {
    for (before, to) in [(4, committee(&[1, 2, 4, 5, 6], 4)), (3, committee(&ALL, 3))] {
        let world = with_key(before);
        name_own_nodes(&world);
        assert!(moves(&world, to, |_| {}));
    }
}

#[test]
fn own_nodes_create_no_key_out_of_the_rule() {
    let world = six_nodes();
    name_own_nodes(&world);
    for (name, threshold) in [("low", 3), ("kept", 4)] {
        let order = creation(&world, name, committee(&ALL, threshold));
        let order = VerifiedOrder::verify(&world.cluster, &order).unwrap();
        let conductor = Conductor::new(Arc::new(world.cluster.clone()), order, Pace::default());
        let outcome = world.conduct_rounds(40, conductor.unwrap(), |_| {});
        assert_eq!(matches!(outcome, Some(Outcome::Born { .. })), threshold == 4, "{name}");
    }
}

#[test]
fn own_refusals_do_not_pass_for_absences() {
    let world = six_nodes();
    name_own_nodes(&world);
    for (name, threshold) in [("low", 3), ("kept", 4)] {
        let committee = committee(&ALL, threshold);
        let mut order = Order::from_bytes(&creation(&world, name, committee).0.body).unwrap();
        let Action::CreateKey(create) = &mut order.action else { panic!("no creation") };
        create.q = create.committee.least_q();
        absence::allow(&mut order);
        assert!(absence::is_allowed(&order));
        let order = VerifiedOrder::verify(&world.cluster, &world.signed(order, &OPERATORS));
        let conductor =
            Conductor::new(Arc::new(world.cluster.clone()), order.unwrap(), Pace::default());
        let outcome = world.conduct_rounds(40, conductor.unwrap(), |_| {});
        assert_eq!(matches!(outcome, Some(Outcome::Born { .. })), threshold == 4, "{name}");
    }
}

#[test]
fn each_use_stands_in_an_own_log() {
    let world = with_key(4);
    name_own_nodes(&world);
    let (ask, own) = (world.ask(), &world.nodes[0]);
    let answers = |i: &usize| matches!(world.bring(*i, &ask), Ok(Reply::Sealed(..)));
    let threshold = world.record().certificate.public.committee.threshold().as_usize();
    assert_eq!(OUTSIDE.into_iter().filter(answers).count(), threshold - 1);
    // The one further answer is not given without its entry.
    own.store.refuse_audit.store(true, std::sync::atomic::Ordering::SeqCst);
    assert!(!answers(&0) && own.uses() == 0);
    assert!(answers(&1));
    let last = world.nodes[1].audit().pop().unwrap();
    assert!(matches!(last.event, Event::Request { decision: Decision::Granted(_), .. }));
}

#[test]
fn outside_nodes_cannot_vouch_for_an_own_disk() {
    let mut world = with_key(4);
    name_own_nodes(&world);
    let restart_among = |world: &mut World, i: usize, peers: &[usize]| {
        world.start_again(i, LIMITS);
        // The sightings are those of all other nodes, in sequence.
        let all = world.words(i);
        let words: Vec<_> = peers.iter().map(|p| all[p - usize::from(*p > i)].clone()).collect();
        quarantine::accept_sightings(&world.nodes[i].core.quarantine, &words).unwrap();
        world.bring(i, &world.ask())
    };
    assert!(restart_among(&mut world, 0, &[1, 3, 4]).is_ok());
    let refused = restart_among(&mut world, 0, &OUTSIDE).unwrap_err();
    assert!(refused.message.contains("quorate-node release"), "{refused}");
    let own = &world.nodes[0].core.quarantine;
    assert_eq!(quarantine::status(own), QuarantineStatus::AwaitsOwnNode);
    own.release();
    assert!(world.bring(0, &world.ask()).is_ok());
    assert!(restart_among(&mut world, 0, &OUTSIDE).is_err(), "a release lasts for one start");
}

#[test]
fn roster_keeps_outside_nodes_below_the_threshold() {
    // The key's threshold is so low that the outside nodes would pass for honest peers.
    let world = with_key(3);
    name_own_nodes(&world);
    let next = |change: &dyn Fn(&mut Roster)| {
        let mut roster = world.cluster.roster().clone();
        (roster.version, roster.previous) = (2, world.cluster.roster_hash());
        change(&mut roster);
        let fingerprint = world.cluster.fingerprint();
        let signed = signed_roster(&roster, fingerprint, &OPERATORS);
        (roster::roster_hash(fingerprint, &signed.0.body), [signed.to_bytes()])
    };
    let put = |i: usize, chain: &[Vec<u8>]| rosters::put(&world.nodes[i].core.orders, chain);
    let (hash, seventh) = next(&|roster| roster.nodes.push(entry(7)));
    OUTSIDE.into_iter().for_each(|i| assert_eq!(put(i, &seventh).unwrap(), 2));
    world.vouch(0, &OUTSIDE, &[hash]);
    assert!(put(0, &seventh).unwrap_err().message.contains("allows 3 outside nodes"));

    let (_, renewed) = next(&|roster| roster.nodes[2].identity = public(13));
    assert_eq!(put(0, &renewed).unwrap(), 2);
    let local = &world.nodes[0].core.local;
    assert!(owner::nodes(local, &local.cluster()).unwrap().unwrap().contains(&public(13)));
}

#[test]
fn rule_binds_at_once_and_its_change_waits() {
    let world = with_key(3);
    let core = &world.nodes[0].core;
    post_at_own_nodes(&world, Notice::Rule(Wait { key: None, wait: HOUR }));
    let mut current = name_own_nodes(&world).hash();
    assert!(in_force(core) == Some(current) && cooling::has_passed(&core.local, &current));

    for rule in [Rule::new([4, 5, 6].map(public).into(), 4), Rule::default()] {
        let later = post_at_own_nodes(&world, Notice::OwnerRule(rule.clone()));
        // Without a cooling-off of their own, the outside nodes say that it has passed.
        OUTSIDE
            .into_iter()
            .for_each(|i| _ = post(&world.nodes[i].core, &later, &OPERATORS).unwrap());
        world.vouch(0, &OUTSIDE, &[later.hash()]);
        assert_eq!(in_force(core), Some(current));
        world.clock.pass(HOUR);
        current = later.hash();
        assert_eq!(in_force(core), (!rule.is_end()).then_some(current));
    }
}

#[test]
fn late_node_obeys_the_rule_without_its_peers() {
    let world = six_nodes();
    let rule = name_own_nodes(&world);
    let frozen = post_at_own_nodes(&world, freeze(Target::Everything, "why"));
    // No coordinator has to ask for these.
    let policy = restrictions::state(&world.nodes[0].core.local, &KEY.parse().unwrap()).unwrap();
    let stated: Vec<Hash> = policy.iter().map(|stated| stated.order).collect();
    assert_eq!(stated, [rule.hash(), frozen.hash()]);

    world.clock.pass(2 * HOUR);
    let late = &world.nodes[5].core;
    bring(late, &rule, &[&world.nodes[0].core]).unwrap();
    assert!(in_force(late) == Some(rule.hash()) && !cooling::has_passed(&late.local, &rule.hash()));
}

#[test]
fn node_under_another_rule_gets_no_share() {
    let world = six_nodes();
    // Operators have signed another rule and an end, and have vetoed both.
    let other = draft(&world, Notice::OwnerRule(Rule::new([4, 5].map(public).into(), 5)), HOUR);
    let (rule, dealer) = (name_own_nodes(&world), &*world.nodes[0].core);
    world.clock.pass(1);
    let end = draft(&world, Notice::OwnerRule(Rule::default()), HOUR);
    let wait = draft(&world, Notice::Rule(Wait { key: None, wait: HOUR }), HOUR);
    let policy = restrictions::state(&dealer.local, &KEY.parse().unwrap()).unwrap();
    // A coordinator shows them to empty nodes first. The third node is not deceived.
    for (i, first) in OUTSIDE.into_iter().zip([vec![&wait, &other], vec![&end], vec![&wait]]) {
        let receiver = &*world.nodes[i].core;
        first.into_iter().for_each(|posting| _ = post(receiver, posting, &OPERATORS).unwrap());
        assert_eq!(bring(receiver, &rule, &[dealer]).is_ok(), i != 4);
        assert_eq!(restrictions::obeys(&receiver.authority, &policy[0]).unwrap(), i == 5, "{i}");
    }
}

#[test]
fn no_peers_shorten_the_wait_for_the_end() {
    let world = with_key(4);
    let (core, rule) = (&world.nodes[0].core, name_own_nodes(&world));
    post(core, &draft(&world, Notice::Rule(Wait { key: None, wait: HOUR }), HOUR), &OPERATORS)
        .unwrap();
    // The other own nodes have no cooling-off, as if they were new.
    let end = post_at_own_nodes(&world, Notice::OwnerRule(Rule::default()));
    OUTSIDE.into_iter().for_each(|i| _ = post(&world.nodes[i].core, &end, &OPERATORS).unwrap());
    world.vouch(0, &[1, 2, 3, 4, 5], &[end.hash()]);
    assert_eq!((in_force(core), in_force(&world.nodes[1].core)), (Some(rule.hash()), None));
}

#[test]
fn peers_are_doubted_while_all_could_be_outside_nodes() {
    // The roster has only one node of the second rule, whose five peers are all that it can ask.
    for (own, most) in [([1, 2, 3], 3), ([1, 21, 22], 4)] {
        let world = six_nodes();
        post_at_own_nodes(&world, Notice::OwnerRule(Rule::new(own.map(public).into(), 4)));
        for peers in 1..=5 {
            let is_doubted = owner::could_be_outside(&world.nodes[0].core.local, peers).unwrap();
            assert_eq!(is_doubted, peers <= most, "{peers} of {own:?}");
        }
    }
}

#[test]
fn node_that_cannot_read_its_waits_guesses_no_rule() {
    let world = six_nodes();
    let (node, rule) = (&world.nodes[0], name_own_nodes(&world));
    assert_eq!(in_force(&node.core), Some(rule.hash()));
    // After a start, the waits are only in the store.
    *crate::sync::write(&node.core.local.counts) = None;
    node.store.most_reads.store(1, std::sync::atomic::Ordering::SeqCst);
    assert!(owner::posting(&node.core.local).is_err());
    node.store.most_reads.store(0, std::sync::atomic::Ordering::SeqCst);
    assert_eq!(in_force(&node.core), Some(rule.hash()));
}
