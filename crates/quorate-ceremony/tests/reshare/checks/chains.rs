//! Which order may follow which, and which parent it may reshare.

use super::{SAME, scene::*};
use crate::{owner::Owner, reshare::key::*, rig::*};
use quorate_ceremony::{chain::Heads, *};
use quorate_crypto::{hash::Label, rsa};
use quorate_types::{
    mandate::{Mandate, ORDER_LIFE, POSTING_TAG, Seat, Warrant},
    *,
};

/// Returns the rule that an order after `head` breaks.
fn broken(head: &VerifiedOrder, order: &VerifiedOrder) -> Option<String> {
    match chain::follow(Heads { head: Some(head), beside: None }, order) {
        Ok(Follow::Next) => None,
        Err(ChainFault::Sequence(rule)) => Some(rule),
        other => panic!("{other:?}"),
    }
}

/// Returns the order of a mandate's holder to create the first version.
fn mandated(world: &World, before: Option<&VerifiedOrder>) -> VerifiedOrder {
    let mandate = Mandate {
        prefix: "payroll/".parse().unwrap(),
        revision: 1,
        holder: Grantee::Group("hr".parse().unwrap()),
        suites: vec![Suite::Tdh2Ristretto255],
        seats: vec![Seat { committee: create_key().committee, q: 5 }],
        quota: 1,
        grant_within: None,
        until: None,
        danger_concentrated: false,
        acknowledge_fragile: false,
        quick_deletion: false,
    };
    let order = Order { expires_at: world.now.plus(ORDER_LIFE), ..world.draft(before, |_| {}) };
    let mut w = Writer::new();
    w.raw(b"QPST\0\x01");
    order.fingerprint.write(&mut w);
    w.u32(1);
    order.issued_at.write(&mut w);
    order.expires_at.write(&mut w);
    w.u8(POSTING_TAG);
    mandate.write(&mut w);
    let mut posting = Signed::unsigned(w.finish());
    for operator in [101, 102] {
        posting.sign(&key(operator), Label::SIG_POSTING, &order.fingerprint);
    }
    let signed = Warrant::new(posting, key(50).public(), None).unwrap().sign(order, &key(50));
    VerifiedOrder::verify(&world.cluster, &signed).unwrap()
}

#[test]
fn operators_create_no_key_under_a_holders_name() {
    let world = World::new();
    let head = mandated(&world, None);
    let by_operators = |number| world.order_after(Some(&head), |c| c.version = version(number));
    assert!(broken(&head, &by_operators(1)).unwrap().contains("has taken the name"));
    let held = Key { order: head.clone(), ..made_up_key(&world) };
    for order in [by_operators(2), mandated(&world, Some(&head)), held.order(&world, &SAME)] {
        assert_eq!(broken(&head, &order), None);
    }
}

#[test]
fn no_order_names_an_older_roster_than_its_predecessor() {
    let (earlier, mut world) = (World::new(), World::new());
    replace(&mut world, &[]);
    let head = world.order(|_| {});
    let backdated = earlier.order_after(Some(&head), |_| {});
    assert!(broken(&head, &backdated).unwrap().contains("is of roster version 2"));
}

#[test]
fn only_a_new_version_must_be_of_the_same_kind() {
    let mut world = World::new();
    let owner = Owner::of(&mut world, Suite::FrostEd25519);
    let layer = rsa::PublicKey::new(&[0xc5; 256], &[1, 0, 1]).unwrap();
    let rsa_key = |number| {
        let draft = owner.draft(&world, |ImportKey { create, .. }| {
            create.version = version(number);
            create.committee = create.committee.clone().with_layer(Some(layer.into())).unwrap();
        });
        verified(&world, &draft)
    };
    let again = |head: &VerifiedOrder| {
        let version = head.terms().unwrap().version;
        broken(head, &world.order_after(Some(head), |create| create.version = version))
    };
    // A version whose creation has failed may change its suite, and the first also its layer.
    let second =
        world.order(|c| *c = CreateKey { version: version(2), ..create_key_of(owner.suite) });
    assert_eq!([again(&rsa_key(1)), again(&second)], [None, None]);
    // A reshare has the suite of its own version, and its own rule for numbers.
    let held = Key { order: rsa_key(2), ..made_up_key(&world) };
    assert_eq!(broken(&held.order, &held.order(&world, &SAME)), None);
    let ahead = moving(&world, &held, |reshare| reshare.newest = version(9));
    assert!(broken(&held.order, &ahead).unwrap().contains("the newest version of the key is 2"));
}

#[test]
fn only_a_node_without_the_chain_joins_it_late() {
    let mut world = World::new();
    let mut held = made_up_key(&world);
    let first = held.order.clone();
    refreshed_by_others(&world, &mut held);
    let order = held.order(&world, &SAME);
    let request = PrepareRequest { earlier: Vec::new(), ..first_attempt(&held, &order) };
    assert!(prepare(&mut world, &request).is_ok());

    *world.disk(1) = Default::default();
    world.now = order.order().expires_at.plus(1);
    let late = prepare(&mut world, &request);
    assert!(matches!(late, Err(Fault::Chain(ChainFault::Order(OrderError::Expired(_))))));
    world.now = START;
    world.prepare_one(1, &first, 1).unwrap();
    assert_eq!(prepare(&mut world, &request), Err(Fault::Chain(ChainFault::Gap)));
}

#[test]
fn plan_needs_a_parent_of_the_ordered_key() {
    let mut world = World::new();
    let (held, owner) = (made_up_key(&world), Owner::of(&mut world, Suite::Tdh2Ristretto255));
    let plan = |order: VerifiedOrder, number, parent: &KeyRecord| {
        Plan::reshare(order, number, parent.verify_epoch(&world.cluster).unwrap()).err()
    };
    let changed = |change: fn(&mut Reshare)| plan(moving(&world, &held, change), 1025, &held.birth);
    assert_eq!(changed(|_| {}), None);
    assert_eq!(changed(|r| r.name = "other".parse().unwrap()), Some(Fault::Parent));
    assert_eq!(changed(|r| (r.version, r.newest) = (version(2), version(2))), Some(Fault::Parent));
    let derives =
        |r: &mut Reshare| (r.suite, r.purpose) = (Suite::VoprfRistretto255, Purpose::Derive);
    assert_eq!(changed(derives), Some(Fault::Parent));
    let overlapping = moving(&world, &held, |reshare| reshare.first_number = 1);
    assert_eq!(plan(overlapping, 1, &held.birth), Some(Fault::Parent));

    assert_eq!(Plan::new(held.order(&world, &SAME), 1025).err(), Some(Fault::WrongAction));
    assert_eq!(plan(owner.order(&world), 2, &held.birth), Some(Fault::Parent));
    // A schedule of versions refreshes no version that another order has made.
    let by_hand = world.order(|create| (create.version, create.q) = (version(2), 4));
    let birth = record(&by_hand, made_up(&by_hand, None, 1), &ALL, &ALL);
    assert_eq!(plan(rotation(&world), 5002, &birth), Some(Fault::Parent));
}

#[test]
fn schedule_lasts_until_its_end_and_past_other_moves() {
    let mut world = World::new();
    let (held, schedule) = (made_up_key(&world), rotation(&world));
    let request = first_attempt(&held, &held.order(&world, &SAME));
    prepare(&mut world, &request).unwrap();
    let mut request = PrepareRequest {
        order: schedule.signed().clone(),
        earlier: Vec::new(),
        number: 5001,
        descent: None,
        scheduled: Some(version(2)),
    };
    assert!(prepare(&mut world, &request).is_ok());

    let birth = record(&schedule, made_up(&schedule, None, 5001), &OTHERS, &OTHERS);
    retire(&mut world, &held, &birth).unwrap();
    world.now = world.now.plus(3_600_000);
    (request.number, request.scheduled) = (5002, None);
    request.descent = Some(Box::new(Descent { birth, newest: None }));
    assert!(matches!(prepare(&mut world, &request), Ok(PrepareReply::Prepared(_))));
}

#[test]
fn single_reshare_ends_with_its_roster() {
    let mut world = World::new();
    let held = made_up_key(&world);
    let mut request = first_attempt(&held, &held.order(&world, &SAME));
    prepare(&mut world, &request).unwrap();
    replace(&mut world, &[]);
    request.number += 1;
    assert_eq!(prepare(&mut world, &request), Err(Fault::Roster { here: 2, order: 1 }));
}
