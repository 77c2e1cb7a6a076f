//! Which backup orders a node keeps and obeys, and what it deals to custodians.

use super::{
    authority::change_roster,
    fixture::{LIMITS, TestNode, World, key, public},
};
use crate::{
    clock::Clock,
    log::repeats::MAX_LOGGED,
    papers::room::{self, Room},
    recovery::call,
};
use quorate_ceremony::{Conductor, Pace, StepKind};
use quorate_recovery::{
    BackupOrder, Call, Coverage, Decree, Decreed, Finding, Generation, Note, Paper, Papers, Parcel,
    Register, Reply, Seed, ShareId, SignedDecree, SignedNote, VerifiedDecree, epoch_id, identifier,
};
use quorate_rpc::{Fault, FaultKind};
use quorate_types::*;
use rand::rngs::SysRng;
use rand_core::UnwrapErr;
use std::sync::{Arc, atomic::Ordering};

const NONCE: [u8; 32] = [5; 32];

/// Three custodians, of whom two are needed.
pub(super) struct Custodians {
    pub(super) seeds: Vec<Seed>,
    pub(super) generation: Generation,
}

impl Custodians {
    pub(super) fn new() -> Self {
        let seeds: Vec<Seed> = (0..3).map(|_| Seed::generate(&mut UnwrapErr(SysRng))).collect();
        let people = [("carol", "CH"), ("dan", "IS"), ("erin", "DE")];
        let cards = seeds.iter().zip(people);
        let cards = cards.map(|(s, (name, at))| s.card(name.parse().unwrap(), at.parse().unwrap()));
        let generation = Generation::new(1, 2, cards.collect(), Millis(u64::MAX / 2)).unwrap();
        Self { seeds, generation }
    }

    /// An order for all keys, valid for a day.
    pub(super) fn order(&self, world: &World, revision: u64) -> Decree {
        decree(world, revision, Some(self.generation.clone()), Coverage::all())
    }

    pub(super) fn back(
        &self,
        node: &TestNode,
        public: &EpochPublic,
    ) -> Result<Option<Parcel>, Fault> {
        let (key, version, member) = (public.key.clone(), public.version, node.core.local.index());
        let share = ShareId { key, version, epoch: epoch_id(public), member };
        match call(&node.core, Call::Back(self.generation.hash(), vec![share]))? {
            Reply::Parcel(parcel, _) => Ok(parcel),
            other => panic!("{other:?}"),
        }
    }

    /// Asks the first node for its share of the world's key.
    fn back_first(&self, world: &World) -> Result<Option<Parcel>, Fault> {
        self.back(&world.nodes[0], &world.record().certificate.public)
    }
}

fn decree(world: &World, revision: u64, to: Option<Generation>, coverage: Coverage) -> Decree {
    let order = BackupOrder {
        revision,
        generation: to,
        coverage,
        danger_concentrated: false,
        acknowledge_fragile: false,
    };
    Decree::new(&world.cluster, world.clock.now().wall, Millis::DAY, Decreed::Backup(order))
}

pub(super) fn signed(decree: &Decree, operators: &[u8]) -> Paper {
    let mut signed = SignedDecree::unsigned(decree);
    operators.iter().for_each(|n| signed.sign(&key(*n), &decree.fingerprint));
    Paper::Decree(signed)
}

pub(super) fn keep(node: &TestNode, paper: &Paper, peers: &[&TestNode]) -> Result<(), Fault> {
    let vouchers = peers.iter().map(|peer| attested(peer)).collect();
    call(&node.core, Call::Keep { paper: paper.clone(), nonce: NONCE, vouchers }).map(drop)
}

fn attested(node: &TestNode) -> Attested<Register> {
    match call(&node.core, Call::Read(NONCE)).unwrap() {
        Reply::Register(register) => register,
        other => panic!("{other:?}"),
    }
}

pub(super) fn register(node: &TestNode) -> Register {
    attested(node).body
}

/// A world whose nodes all obey an order for all keys.
pub(super) fn ordered() -> (World, Custodians, Decree) {
    let (world, custodians) = (World::with_key(), Custodians::new());
    let order = custodians.order(&world, 1);
    world.nodes.iter().for_each(|node| keep(node, &signed(&order, &[101, 102]), &[]).unwrap());
    (world, custodians, order)
}

fn replace_first_operator(world: &mut World) {
    change_roster(world, Some(&[world.record().certificate.hash()]), |roster| {
        roster.operators[0].key = public(104);
    });
}

fn dealings(node: &TestNode) -> usize {
    let is_deal =
        |e: &AuditEntry| matches!(e.event, Event::Ceremony { step: CeremonyStep::Deal, .. });
    node.audit().into_iter().filter(is_deal).count()
}

#[test]
fn no_parcel_leaves_without_its_audit_entry() {
    let (world, custodians, order) = ordered();
    let node = &world.nodes[0];
    assert!(node.logged_orders().contains(&identifier(&order)));
    let before = dealings(node);
    node.store.refuse_audit.store(true, Ordering::SeqCst);
    assert!(custodians.back_first(&world).is_err());
    node.store.refuse_audit.store(false, Ordering::SeqCst);
    for _ in 0..2 * MAX_LOGGED {
        assert_eq!(custodians.back_first(&world).unwrap().unwrap().body().pieces.len(), 1);
    }
    assert_eq!(dealings(node), before + usize::from(MAX_LOGGED));
}

#[test]
fn only_covered_keys_go_to_ordered_custodians() {
    let (world, custodians, _) = ordered();
    let refusal = Custodians::new().back_first(&world).unwrap_err();
    assert!(refusal.message.contains("only to generation 1"), "{refusal}");
    let others = Coverage::new(vec!["other*".parse().unwrap()]).unwrap();
    let narrower = decree(&world, 2, Some(custodians.generation.clone()), others);
    keep(&world.nodes[0], &signed(&narrower, &[101, 102]), &[]).unwrap();
    let refusal = custodians.back_first(&world).unwrap_err();
    assert!(refusal.message.contains("not covered"), "{refusal}");
}

#[test]
fn quarantine_deals_nothing() {
    let (mut world, custodians, _) = ordered();
    world.start_again(0, LIMITS);
    assert_eq!(custodians.back_first(&world).unwrap_err().kind, FaultKind::Quarantined);
    world.acquaint(0);
    assert!(custodians.back_first(&world).unwrap().is_some());
}

#[test]
fn version_is_dealt_before_its_record() {
    let (world, custodians, _) = ordered();
    let node = &world.nodes[0];
    let order = world.create("other", 1, Hash::default());
    let order = VerifiedOrder::verify(&world.cluster, &order).unwrap();
    let conductor =
        Conductor::new(Arc::new(world.cluster.clone()), order, Pace::default()).unwrap();
    let mut dealt = Vec::new();
    world.conduct(conductor, |ticket| {
        let (store, name) = (&*node.store, "other".parse().unwrap());
        if ticket.node == node.core.local.index()
            && let Some(attempt) =
                crate::records::attempt(store, &name, KeyVersion::FIRST, 1).unwrap()
            && let Some(receipt) = attempt.receipt()
        {
            dealt.push((ticket.step, custodians.back(node, &receipt.public).unwrap().is_some()));
        }
    });
    assert_eq!(dealt, [(StepKind::Activate, false), (StepKind::Retire, true)]);
}

#[test]
fn expired_order_needs_peers_that_obey_it() {
    let (world, custodians) = (World::with_key(), Custodians::new());
    let paper = signed(&custodians.order(&world, 1), &[101, 102]);
    let [late, second, third] = &world.nodes[..] else { panic!("there are three") };
    [second, third].iter().for_each(|node| keep(node, &paper, &[]).unwrap());
    world.clock.pass(2 * Millis::DAY);
    for too_few in [&[][..], &[second, second], &[late, second]] {
        keep(late, &paper, too_few).unwrap();
        assert_eq!(register(late).obeys, None);
        assert!(custodians.back_first(&world).unwrap_err().message.contains("paused"));
    }
    keep(late, &paper, &[second, third]).unwrap();
    assert!(custodians.back_first(&world).unwrap().is_some());
}

#[test]
fn order_that_ends_backups_never_expires() {
    let (world, custodians, first) = ordered();
    let stop = decree(&world, 2, None, Coverage::default());
    world.clock.pass(Millis::DAY / 2);
    keep(&world.nodes[1], &signed(&stop, &[101, 103]), &[]).unwrap();
    // The first order is still fresh, and its replay changes nothing.
    keep(&world.nodes[1], &signed(&first, &[101, 102]), &[]).unwrap();
    assert_eq!(register(&world.nodes[1]).obeys, Some(identifier(&stop)));
    world.clock.pass(Millis::DAY);
    keep(&world.nodes[0], &signed(&stop, &[101, 103]), &[]).unwrap();
    assert!(custodians.back_first(&world).unwrap_err().message.contains("ended"));
}

#[test]
fn former_operators_cannot_name_custodians() {
    let (mut world, thieves) = (World::with_key(), Custodians::new());
    let paper = signed(&thieves.order(&world, 1), &[101, 102]);
    replace_first_operator(&mut world);
    let refusal = keep(&world.nodes[0], &paper, &[]).unwrap_err();
    assert!(refusal.message.contains("no operators any more"), "{refusal}");
    assert_eq!(register(&world.nodes[0]).papers, []);
    assert!(thieves.back_first(&world).is_err());
}

#[test]
fn further_signature_ends_a_pause() {
    let (mut world, custodians, order) = ordered();
    replace_first_operator(&mut world);
    assert!(custodians.back_first(&world).unwrap_err().message.contains("today's operators"));
    keep(&world.nodes[0], &signed(&order, &[103]), &[]).unwrap();
    world.restart(0, LIMITS);
    assert!(custodians.back_first(&world).unwrap().is_some());
}

#[test]
fn peers_vouch_for_a_former_operators_order() {
    let (mut world, custodians) = (World::with_key(), Custodians::new());
    let order = custodians.order(&world, 1);
    let paper = signed(&order, &[101, 102]);
    world.nodes[1..].iter().for_each(|node| keep(node, &paper, &[]).unwrap());
    let stale = world.nodes[1..].iter().map(attested).collect();
    replace_first_operator(&mut world);
    let [late, second, third] = &world.nodes[..] else { panic!("there are three") };
    let replay = Call::Keep { paper: paper.clone(), nonce: NONCE, vouchers: stale };
    assert!(call(&late.core, replay).is_err());
    assert!(keep(late, &paper, &[second]).is_err());
    keep(late, &paper, &[second, third]).unwrap();
    assert_eq!((register(late).papers, register(late).obeys), (vec![identifier(&order)], None));
}

#[test]
fn only_a_custodians_newest_note_is_kept() {
    let (mut world, custodians, order) = ordered();
    let (fingerprint, generation) = (order.fingerprint, custodians.generation.hash());
    let note = |at, by: &Seed| {
        let finding = Finding::Checked { good: 1, bad: 0, faulty: Vec::new() };
        let note = Note { fingerprint, generation, at: Millis(at), finding };
        Paper::Note(SignedNote::sign(note, &by.signing_key()))
    };
    let notes = [1, 3, 2].map(|at| note(at, &custodians.seeds[0]));
    notes.iter().for_each(|note| keep(&world.nodes[0], note, &[]).unwrap());
    assert!(keep(&world.nodes[0], &note(4, &Custodians::new().seeds[0]), &[]).is_err());
    world.restart(0, LIMITS);
    let fetch = Call::Fetch(notes.iter().map(|note| note.hash().unwrap()).collect());
    assert_eq!(call(&world.nodes[0].core, fetch).unwrap(), Reply::Papers(vec![notes[1].clone()]));
}

#[test]
fn paper_under_an_unknown_roster_stays_idle() {
    let (mut world, custodians, first) = ordered();
    let genesis = world.cluster.clone();
    change_roster(&mut world, None, |roster| roster.written_at = roster.written_at.plus(1));
    keep(&world.nodes[0], &signed(&custodians.order(&world, 2), &[101, 102]), &[]).unwrap();
    // The fixture starts a node on this chain alone, as after the fall of the second roster.
    world.cluster = genesis;
    world.start_again(0, LIMITS);
    assert_eq!(register(&world.nodes[0]).papers, [identifier(&first)]);
    assert_eq!(register(&world.nodes[0]).obeys, None);
}

#[test]
fn full_shelf_takes_the_end_of_backups() {
    let (world, custodians) = (World::with_key(), Custodians::new());
    let end = |revision| decree(&world, revision, None, Coverage::all());
    let with = |decrees: &[&Decree]| {
        let mut papers = Papers::default();
        for decree in decrees {
            let Paper::Decree(signed) = signed(decree, &[101, 102]) else { panic!("it is one") };
            papers.add_decree(VerifiedDecree::verify(&world.cluster, &signed).unwrap());
        }
        room::find(&papers, &identifier(decrees[decrees.len() - 1]), 2)
    };
    let (start, again) = (custodians.order(&world, 1), custodians.order(&world, 4));
    let (first, second) = (end(2), end(3));
    assert_eq!(with(&[&start, &again]), Room::Full, "the last place is reserved");
    assert_eq!(with(&[&start, &first]), Room::Free);
    assert_eq!(with(&[&start, &first, &second]), Room::Replaces(identifier(&first)));
    assert_eq!(with(&[&start, &second, &first]), Room::Full, "a replay displaces nothing");
}
