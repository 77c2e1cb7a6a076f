//! Whole recoveries, from disks and from custodians, and what a new node refuses on the way.

use super::{
    backups::{self, keep, register},
    fixture::{KEY, LIMITS, TestNode, World, key, public, start_as},
};
use crate::{
    clock::Clock,
    orders::{self, rosters},
    records,
    recovery::{call, disk, leftover},
    requests::Reply as Used,
    views,
};
use quorate_ceremony::{
    Descent, Fault, Live, Me, Move, Standing, VersionState, recover, state::MAX_LIVE,
};
use quorate_crypto::{answer::ReplyKey, hybrid::OpeningKey};
use quorate_recovery::{
    Authored, Berth, Call, Choices, Conductor, Consent, Ending, Finish, Outcome, Parcel, Plan,
    Pool, Recovery, Remains, Reply, SignedBerth,
};
use quorate_rpc::{FaultKind, v1::PutSealRequest};
use quorate_store::Store;
use quorate_types::*;
use rand::rngs::SysRng;
use rand_core::UnwrapErr;
use std::sync::{Arc, atomic::Ordering};

/// The identities of the new nodes. Each number is also the seed of its node's receiving key.
const NEW: [u8; 3] = [11, 12, 13];

/// A signed and dealt recovery, and its new nodes, which have only roster and seal.
struct Rescue {
    recovery: Recovery,
    consent: Consent,
    parcels: Vec<Parcel>,
    world: World,
}

impl Rescue {
    /// Rescues from the disks of nodes 1 and 3.
    fn from_disks(old: &World, change: impl FnOnce(&mut Remains)) -> Self {
        let disks = [&old.nodes[0], &old.nodes[2]];
        let shares = |node: &TestNode| disk::shares(&*node.store, &node.core.local.identity);
        let mut remains = Remains::default();
        for node in disks {
            let identity = &node.core.local.identity;
            remains.append(disk::list(&*node.store, identity, &old.cluster, &shares(node)));
        }
        change(&mut remains);
        Self::new(old, remains, |consent, _, now| {
            let deal = |node: &TestNode| {
                let (identity, mut rng) = (&node.core.local.identity, UnwrapErr(SysRng));
                consent.deal_shares(&old.cluster, identity, &shares(node), now, &mut rng).unwrap()
            };
            disks.into_iter().flat_map(deal).collect()
        })
    }

    fn new(
        old: &World,
        mut files: Remains,
        deal: impl FnOnce(&Consent, &Remains, Millis) -> Vec<Parcel>,
    ) -> Self {
        let now = old.clock.now().wall;
        for (entry, n) in old.cluster.roster().nodes.iter().zip(NEW) {
            let entry = NodeEntry { identity: public(n), ..entry.clone() };
            let berth = Berth { entry, key: OpeningKey::from_seed(&[n; 32]).public() };
            files.add(&SignedBerth::sign(berth, &key(n)));
        }
        let plan = Plan::write(&old.cluster, &mut files, Choices::new(now, [8; 32])).unwrap();
        [101, 102].iter().for_each(|n| files.add(&plan.sign(&key(*n))));
        let consent = Consent::read(&files, now).unwrap();
        let parcels = deal(&consent, &files, now);
        let recovery = plan.into_recovery(&files).unwrap();
        let world = new_nodes(old, &recovery);
        Self { recovery, consent, parcels, world }
    }

    fn submit<'a>(&self, orders: impl IntoIterator<Item = &'a SignedOrder>) {
        let orders: Vec<SignedOrder> = orders.into_iter().cloned().collect();
        for node in &self.world.nodes {
            let outcomes = items(node, Call::Orders(orders.clone()));
            assert_eq!(outcomes, vec![Outcome::Done; orders.len()]);
        }
    }

    fn submit_all(&self) {
        let own = self.recovery.own_orders();
        self.submit(self.recovery.carried().iter().chain(own.map(VerifiedOrder::signed)));
    }

    /// Runs the whole recovery, and returns the new records.
    fn run(&self) -> Vec<KeyRecord> {
        self.submit_all();
        let pool = Pool::new(&self.recovery, &self.parcels);
        let mut conductor = Conductor::new(&pool, self.recovery.moves(), 0, &key(101));
        while let calls = conductor.calls()
            && !calls.is_empty()
        {
            let replies = calls.into_iter().map(|(node, request)| {
                let core = &self.world.nodes[usize::from(node.get()) - 1].core;
                let request = Call::from_bytes(&request.to_bytes()).unwrap();
                (node, call(core, request).map_err(|fault| fault.message))
            });
            conductor.take(replies.collect());
        }
        let record = |ending| match ending {
            Ending::Recovered(record) => *record,
            other => panic!("{other:?}"),
        };
        conductor.into_report().endings.into_values().map(record).collect()
    }

    /// Sends the first node its first delivery, and returns the outcome for the first version.
    fn deliver(&self) -> Outcome {
        let pool = Pool::new(&self.recovery, &self.parcels);
        let (_, delivery) =
            Conductor::new(&pool, self.recovery.moves(), 0, &key(101)).calls().pop_first().unwrap();
        items(&self.world.nodes[0], delivery).remove(0)
    }

    /// Signs an order under the new roster.
    fn order(&self, action: Action, predecessor: Hash) -> SignedOrder {
        let template = self.recovery.holds()[0].order().clone();
        self.world.signed(Order { action, predecessor, nonce: [4; 32], ..template }, &[101, 103])
    }

    fn enable(&self) {
        let hold = self.recovery.holds()[0].key_state().unwrap();
        let state =
            SetKeyState { revision: hold.revision + 1, ..SetKeyState::initial(hold.name.clone()) };
        self.submit([&self.order(Action::SetKeyState(state), Hash::default())]);
    }

    fn finish(&self, signer: u8, roster: Hash) -> Result<Reply, FaultKind> {
        let finish = Finish { fingerprint: *self.world.cluster.fingerprint(), roster };
        let finish = Call::Finish(Authored::sign(finish, &key(signer)));
        call(&self.world.nodes[0].core, finish).map_err(|fault| fault.kind)
    }

    /// Returns whether the first node still has its receiving key after a review.
    fn keeps_receiving_key(&self) -> bool {
        let core = &self.world.nodes[0].core;
        leftover::review(core);
        core.receiving.is_present()
    }

    fn assert_serves(&self) {
        for node in 0..3 {
            assert!(matches!(self.world.bring(node, &self.world.ask()), Ok(Used::Sealed(..))));
        }
    }
}

fn new_nodes(old: &World, recovery: &Recovery) -> World {
    let (cluster, seal) = (recovery.cluster().clone(), recovery.plan().seal());
    let start = |n: u8| {
        let node = start_as(key(n), &cluster, &old.clock, Arc::default(), LIMITS);
        node.core.receiving.set(OpeningKey::from_seed(&[n; 32]));
        for part in 0..seal.parts() {
            let (nonce, content) = (seal.nonce().to_vec(), seal.part(part).unwrap());
            rosters::put_seal(&node.core.orders, &PutSealRequest { nonce, part, content }).unwrap();
        }
        node
    };
    let (nodes, reply) = (NEW.map(start).into(), ReplyKey::generate(&mut UnwrapErr(SysRng)));
    let (clock, record) = (Arc::clone(&old.clock), old.record.clone());
    let world = World { cluster, clock, nodes, reply, record };
    (0..3).for_each(|node| world.acquaint(node));
    world
}

fn items(node: &TestNode, request: Call) -> Vec<Outcome> {
    match call(&node.core, request).unwrap() {
        Reply::Items(outcomes) => outcomes,
        other => panic!("{other:?}"),
    }
}

fn submit_everywhere(world: &World, action: Action, predecessor: Hash) -> SignedOrder {
    let order = world.signed(world.order(action, predecessor), &[101, 102]);
    for node in &world.nodes {
        orders::submit(&node.core.orders, &order.to_bytes()).unwrap();
    }
    order
}

fn head(world: &World) -> Hash {
    orders::heads(&world.nodes[0].core.local, KEY).unwrap().1
}

/// Adds two refreshes and a second version. Returns the first refresh.
fn lengthen_chain(world: &World) -> SignedOrder {
    let birth = world.record();
    let refresh = world.refresh_order(birth, &birth.order);
    let newest =
        world.move_shares(&refresh, Descent { birth: birth.clone(), newest: None }, |_| {});
    let again = world.refresh_order(birth, &refresh);
    world.move_shares(&again, Descent { birth: birth.clone(), newest: Some(newest) }, |_| {});
    let again = VerifiedOrder::verify(&world.cluster, &again).unwrap();
    let create = next_version(world, &again);
    world.give_birth(&world.signed(world.order(create, again.hash()), &[101, 102]));
    refresh
}

/// Creates the version after those that `head` knows, in its committee.
fn next_version(world: &World, head: &VerifiedOrder) -> Action {
    let first = VerifiedOrder::verify(&world.cluster, &world.record().order).unwrap();
    let terms = head.terms().unwrap();
    Action::CreateKey(CreateKey {
        version: KeyVersion::new(terms.newest.get() + 1).unwrap(),
        committee: terms.committee.clone(),
        first_number: terms.numbers().end() + 1,
        ..first.create_key().unwrap().clone()
    })
}

fn lose_order(remains: &mut Remains, lost: &SignedOrder) {
    let orders: Vec<SignedOrder> = remains.all().collect();
    remains.remove::<SignedOrder>();
    orders.iter().filter(|order| *order != lost).for_each(|order| remains.add(order));
}

fn secrets(node: &TestNode) -> usize {
    node.store.scan(quorate_store::Tree::Secrets, &[], None, 100).unwrap().len()
}

#[test]
fn two_disks_bring_a_key_back_disabled() {
    let old = World::with_key();
    lengthen_chain(&old);
    // Every order of the old cluster has expired.
    old.clock.pass(40 * Millis::DAY);
    let rescue = Rescue::from_disks(&old, |_| {});
    let records = rescue.run();
    assert_eq!(records.len(), 2);
    let public_key = *old.record().certificate.public.public_key();
    assert_eq!(*records[0].certificate.public.public_key(), public_key);
    assert_eq!(rescue.world.refused(0, &rescue.world.ask()).reason, RefusalReason::Disabled);
    assert_eq!(rescue.run(), records, "a second run changes nothing");
    rescue.enable();
    rescue.assert_serves();
}

#[test]
fn two_custodians_restore_a_key() {
    let (old, custodians, order) = backups::ordered();
    let paper = backups::signed(&order, &[101, 102]);
    let mut backup = Remains::default();
    backup.add(old.record());
    backup.add(&paper);
    for node in &old.nodes[1..] {
        backup.add(&custodians.back(node, &old.record().certificate.public).unwrap().unwrap());
    }
    let rescue = Rescue::new(&old, backup, |consent, files, now| {
        let deal = |seed| consent.deal_backup(seed, files, now, &mut UnwrapErr(SysRng)).unwrap().0;
        custodians.seeds[1..].iter().flat_map(deal).collect()
    });
    assert_eq!(rescue.run().len(), 1);
    rescue.enable();
    rescue.assert_serves();
    // The new nodes account for the custodians, and deal nothing to them before a new order.
    let node = &rescue.world.nodes[0];
    keep(node, &paper, &[]).unwrap();
    assert_eq!((register(node).papers.len(), register(node).obeys), (1, None));
}

#[test]
fn broken_chain_keeps_its_withdrawals() {
    let old = World::with_key();
    let lost = lengthen_chain(&old);
    let nobody = SetAccess { name: KEY.parse().unwrap(), revision: 1, grants: Vec::new() };
    submit_everywhere(&old, Action::SetAccess(nobody), Hash::default());
    let rescue = Rescue::from_disks(&old, |remains| lose_order(remains, &lost));
    assert!(!rescue.recovery.carried().contains(&old.record().order));
    assert_eq!(rescue.run().len(), 2);
    assert_eq!(head(&rescue.world), rescue.recovery.moves()[1].hash());
    rescue.enable();
    assert_eq!(rescue.world.refused(0, &rescue.world.ask()).reason, RefusalReason::NotGranted);
}

#[test]
fn grantees_are_known_without_the_creating_order() {
    let mut old = World::empty();
    old.record = Some(old.give_birth(&old.create(KEY, 1, Hash::default())));
    let lost = lengthen_chain(&old);
    let rescue = Rescue::from_disks(&old, |remains| lose_order(remains, &lost));
    assert_eq!(rescue.recovery.carried(), []);
    rescue.run();
    rescue.enable();
    rescue.assert_serves();
}

#[test]
fn exports_stay_on_record_and_closed() {
    let mut old = World::empty();
    let mut create = Order::from_bytes(&old.create(KEY, 1, Hash::default()).0.body).unwrap();
    let Action::CreateKey(terms) = &mut create.action else { panic!("it creates a key") };
    terms.rights.exportable = true;
    old.record = Some(old.give_birth(&old.signed(create, &[101, 102])));
    let step = ExportStep::Open { recipient: old.reply.public(), danger_no_cooling_off: true };
    let export = ExportKey { name: KEY.parse().unwrap(), version: KeyVersion::FIRST, step };
    let export = submit_everywhere(&old, Action::ExportKey(export), head(&old));
    // The chain goes on, so its head is no longer the one that the export names.
    let refresh = old.refresh_order(old.record(), &old.record().order);
    orders::submit(&old.nodes[0].core.orders, &refresh.to_bytes()).unwrap();
    let rescue = Rescue::from_disks(&old, |_| {});
    rescue.run();
    rescue.enable();
    let core = &rescue.world.nodes[0].core;
    assert_eq!(views::get_key(&core.local, KEY, 0).unwrap().exports, [export.to_bytes()]);
    let refusal = orders::export::share(&core.orders, &export.to_bytes()).unwrap_err();
    assert!(refusal.message.contains("export is over"), "{refusal}");
}

#[test]
fn no_share_is_taken_before_the_hold() {
    let rescue = Rescue::from_disks(&World::with_key(), |_| {});
    let moves = rescue.recovery.moves().iter().map(VerifiedOrder::signed);
    rescue.submit(rescue.recovery.carried().iter().chain(moves));
    assert!(matches!(rescue.deliver(), Outcome::Refused(text) if text.contains("disables")));
    assert_eq!(secrets(&rescue.world.nodes[0]), 0);
    rescue.submit_all();
    let receipt = rescue.deliver();
    assert!(matches!(receipt, Outcome::Signed(_)), "{receipt:?}");
    assert_eq!(rescue.deliver(), receipt);
    assert_eq!(secrets(&rescue.world.nodes[0]), 1);
}

#[test]
fn other_dealers_need_another_number() {
    let old = World::with_key();
    let mut rescue = Rescue::from_disks(&old, |_| {});
    rescue.submit_all();
    assert!(matches!(rescue.deliver(), Outcome::Signed(_)));
    // Node 2 has not listed its disk, and deals in the place of node 3.
    let (node, now) = (&old.nodes[1], old.clock.now().wall);
    let (identity, mut rng) = (&node.core.local.identity, UnwrapErr(SysRng));
    let shares = disk::shares(&*node.store, identity);
    let parcels = rescue.consent.deal_shares(&old.cluster, identity, &shares, now, &mut rng);
    rescue.parcels.pop();
    rescue.parcels.extend(parcels.unwrap());
    assert_eq!(rescue.deliver(), Outcome::Used);
    assert_eq!(rescue.run().len(), 1);
    assert_eq!(secrets(&rescue.world.nodes[0]), 1, "the first attempt is erased");
}

#[test]
fn replayed_delivery_replaces_no_refreshed_share() {
    let old = World::with_key();
    let rescue = Rescue::from_disks(&old, |_| {});
    let descent = Descent { birth: old.record().clone(), newest: rescue.run().pop() };
    rescue.enable();
    assert!(rescue.keeps_receiving_key());
    let moved = &rescue.recovery.moves()[0];
    let first_number = moved.terms().unwrap().numbers().end() + 1;
    let refresh = Action::Reshare(Reshare { first_number, ..moved.reshare().unwrap().clone() });
    let refreshed = rescue.world.move_shares(&rescue.order(refresh, moved.hash()), descent, |_| {});
    let commits = rescue.world.nodes[0].store.commits.load(Ordering::SeqCst);
    assert_eq!(rescue.deliver(), Outcome::Recovered(Box::new(refreshed.clone())));
    assert!(!rescue.keeps_receiving_key(), "the refresh has ended the recovery");
    assert_eq!(rescue.deliver(), Outcome::Recovered(Box::new(refreshed)));
    assert_eq!(rescue.world.nodes[0].store.commits.load(Ordering::SeqCst), commits);
    rescue.assert_serves();
}

#[test]
fn recovered_key_can_be_rotated() {
    let rescue = Rescue::from_disks(&World::with_key(), |_| {});
    rescue.run();
    let moved = &rescue.recovery.moves()[0];
    let order = rescue.order(next_version(&rescue.world, moved), moved.hash());
    assert_eq!(rescue.world.give_birth(&order).certificate.public.version.get(), 2);
}

#[test]
fn holds_of_one_call_share_a_commit() {
    let old = World::with_key();
    ["a", "b", "c"]
        .iter()
        .for_each(|name| drop(old.give_birth(&old.create(name, 1, Hash::default()))));
    let rescue = Rescue::from_disks(&old, |_| {});
    rescue.submit(rescue.recovery.carried());
    let commits = &rescue.world.nodes[0].store.commits;
    commits.store(0, Ordering::SeqCst);
    rescue.submit(rescue.recovery.holds().iter().map(VerifiedOrder::signed));
    assert_eq!((rescue.recovery.holds().len(), commits.load(Ordering::SeqCst)), (4, 1));
}

#[test]
fn only_an_operator_erases_the_receiving_key() {
    let old = World::with_key();
    let rescue = Rescue::from_disks(&old, |_| {});
    rescue.submit_all();
    let roster = rescue.world.cluster.roster_hash();
    assert_eq!(rescue.finish(120, roster), Err(FaultKind::PermissionDenied));
    assert_eq!(rescue.finish(101, old.cluster.roster_hash()), Err(FaultKind::FailedPrecondition));
    assert!(register(&rescue.world.nodes[0]).is_receiving);
    assert_eq!(rescue.finish(101, roster), Ok(Reply::Done));
    assert!(!register(&rescue.world.nodes[0]).is_receiving);
    assert!(
        matches!(rescue.deliver(), Outcome::Refused(text) if text.contains("no receiving key"))
    );
}

#[test]
fn only_an_operator_delivers_shares() {
    let rescue = Rescue::from_disks(&World::with_key(), |_| {});
    rescue.submit_all();
    let pool = Pool::new(&rescue.recovery, &rescue.parcels);
    let mut conductor = Conductor::new(&pool, rescue.recovery.moves(), 0, &key(77));
    let (_, delivery) = conductor.calls().pop_first().unwrap();
    let refusal = call(&rescue.world.nodes[0].core, delivery).unwrap_err();
    assert_eq!(refusal.kind, FaultKind::PermissionDenied);
    assert!(matches!(rescue.deliver(), Outcome::Signed(_)));
}

#[test]
fn expiry_erases_the_key_of_finished_moves() {
    let rescue = Rescue::from_disks(&World::with_key(), |_| {});
    rescue.run();
    assert!(rescue.keeps_receiving_key());
    rescue.world.clock.pass(31 * Millis::DAY);
    assert!(!rescue.keeps_receiving_key());
}

#[test]
fn clock_alone_erases_no_receiving_key() {
    for has_moves in [false, true] {
        let rescue = Rescue::from_disks(&World::with_key(), |_| {});
        if has_moves {
            rescue.submit_all();
        }
        rescue.world.clock.pass(400 * Millis::DAY);
        assert!(rescue.keeps_receiving_key(), "{has_moves}");
    }
}

#[test]
fn move_begins_no_chain_outside_a_recovery() {
    let old = World::with_key();
    let refresh = old.refresh_order(old.record(), &old.record().order);
    let mut order = Order::from_bytes(&refresh.0.body).unwrap();
    let Action::Reshare(reshare) = &mut order.action else { panic!("it reshares") };
    reshare.name = "other".parse().unwrap();
    order.nonce[..4].copy_from_slice(b"QRCV");
    order.predecessor = Hash::default();
    let outcomes = items(&old.nodes[0], Call::Orders(vec![old.signed(order, &[101, 102])]));
    assert!(
        matches!(&outcomes[..], [Outcome::Refused(text)] if text.contains("no key has been made"))
    );
}

#[test]
fn early_move_shuts_out_no_carried_order() {
    let rescue = Rescue::from_disks(&World::with_key(), |_| {});
    let moved = rescue.recovery.moves()[0].signed().clone();
    let outcomes = items(&rescue.world.nodes[0], Call::Orders(vec![moved]));
    assert!(matches!(&outcomes[..], [Outcome::Refused(text)] if text.contains("first one")));
    assert_eq!(rescue.run().len(), 1);
}

#[test]
fn receipt_needs_an_open_attempt_of_the_same_key() {
    let old = World::with_key();
    let rescue = Rescue::from_disks(&old, |_| {});
    rescue.submit_all();
    let pool = Pool::new(&rescue.recovery, &rescue.parcels);
    let (_, first) =
        Conductor::new(&pool, rescue.recovery.moves(), 0, &key(101)).calls().pop_first().unwrap();
    let Call::Receive(delivery) = first else { panic!("no delivery") };
    let (item, order) = (&delivery.body().items[0], &rescue.recovery.moves()[0]);
    let (local, number) = (&rescue.world.nodes[0].core.local, item.number);
    let receiving = OpeningKey::from_seed(&[NEW[0]; 32]);
    let open = delivery.body().open(local.index(), &receiving);
    let me = Me { cluster: &rescue.world.cluster, index: local.index(), identity: &local.identity };
    let subject =
        |number| Subject { key: KEY.parse().unwrap(), version: KeyVersion::FIRST, number };
    let receive = |number: u64, state: &VersionState| {
        let (moved, now) = (Move { order, birth: &item.birth }, local.now().wall);
        let opened = |birth: &VerifiedKey| open(item, order, birth);
        let step = recover(&me, &subject(number), state, moved, opened, now);
        assert!(step.persist.list.is_empty());
        step.send.map(|answer| Reply::from_bytes(&answer).unwrap())
    };
    let knowing = |birth: &KeyRecord, in_force: EpochName, live: Vec<Live>| VersionState {
        record: Some(birth.clone()),
        standing: Standing { in_force: Some(in_force), live, ..Standing::default() },
        ..VersionState::default()
    };
    assert_eq!(receive(number + 1, &VersionState::default()), Err(Fault::Subject));
    let born = item.birth.certificate.public.epoch;
    let other = old.give_birth(&old.create("other", 1, Hash::default()));
    assert_eq!(receive(number, &knowing(&other, born, Vec::new())), Err(Fault::OtherBirth));
    let overtaken = knowing(&item.birth, EpochName { number: number + 1, ..born }, Vec::new());
    assert_eq!(receive(number, &overtaken), Err(Fault::Closed));
    let others = (number + 1..).take(MAX_LIVE).map(|later| Live::prepared(later, Some(born)));
    let full = knowing(&item.birth, born, others.collect());
    assert_eq!(receive(number, &full), Err(Fault::TooMany { max: MAX_LIVE }));

    // A receipt is repeated only while the node has its share.
    let receipt = rescue.deliver();
    let mut state = records::load_public(&*local.store, &subject(number)).unwrap();
    assert_eq!(receive(number, &state), Ok(Reply::Items(vec![receipt])));
    state.standing.live.clear();
    assert_eq!(receive(number, &state), Ok(Reply::Items(vec![Outcome::Used])));
}
