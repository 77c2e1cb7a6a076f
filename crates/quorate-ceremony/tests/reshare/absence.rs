//! Births with a member away, and the completion that gives it its share.

use super::key::*;
use crate::rig::*;
use quorate_ceremony::*;
use quorate_types::*;
use rand::{RngExt, SeedableRng, rngs::StdRng};
use std::{collections::BTreeSet, sync::Arc};

/// Signs a creation with `q = 4` that allows absences.
pub(super) fn allowing(world: &World, mut order: Order) -> VerifiedOrder {
    match &mut order.action {
        Action::CreateKey(create)
        | Action::ImportKey(ImportKey { create, .. })
        | Action::RotateKey(RotateKey { create, .. }) => create.q = 4,
        other => panic!("{other:?} creates nothing"),
    }
    absence::allow(&mut order);
    VerifiedOrder::verify(&world.cluster, &sign(&order, &[101, 103])).unwrap()
}

fn away(nodes: &[u16]) -> impl FnMut(&mut World, &Ticket, &[u8]) -> Meddled {
    |_, ticket, _| nodes.contains(&ticket.node.get()).then_some(Err(Failure::Unreachable))
}

fn born_with(world: &mut World, meddle: impl FnMut(&mut World, &Ticket, &[u8]) -> Meddled) -> Key {
    let order = allowing(world, world.draft(None, |_| {}));
    let mut conductor = world.conductor(&order);
    let birth = born(world.run(&mut conductor, meddle));
    Key { newest: birth.clone(), birth, order, earlier: Vec::new() }
}

fn completion(world: &World, birth: &KeyRecord) -> Conductor {
    let birth = birth.verify(&world.cluster).unwrap();
    Conductor::completion(Arc::clone(&world.cluster), &birth, PACE).unwrap()
}

/// An interval for the refresh rule, in seconds.
const YEARLY: Option<u32> = Some(366 * 86_400);

/// Completes a version under the refresh rule, and ends the rule.
pub(super) fn complete(world: &mut World, key: &mut Key) {
    world.refresh_rule = YEARLY;
    run_completion(world, key);
    world.refresh_rule = None;
}

fn run_completion(world: &mut World, key: &mut Key) {
    let mut conductor = completion(world, &key.birth);
    let outcome = world.run(&mut conductor, away(&[]));
    let moved = key.moved(key.order.clone(), outcome);
    assert!(moved.absent.is_empty() && moved.unerased.is_empty());
}

fn awaited(world: &World, record: &KeyRecord) -> Vec<u16> {
    let epoch = record.verify_epoch(&world.cluster).unwrap();
    absence::awaited(&epoch).iter().map(|member| member.get()).collect()
}

/// Asks node 1 to begin a refresh under the order that has created the key.
fn begin(world: &mut World, descent: Descent) -> Result<Vec<u8>, Fault> {
    let (order, descent) = (descent.birth.order.clone(), Some(Box::new(descent)));
    let request =
        PrepareRequest { order, earlier: Vec::new(), number: 9, descent, scheduled: None };
    world.ask(1, StepKind::Prepare, &request.to_bytes())
}

#[test]
fn absent_member_gets_its_share_by_the_completion() {
    let world = &mut World::new();
    let mut key = born_with(world, away(&[2]));
    assert_eq!(awaited(world, &key.birth), [2]);
    key.is_whole(world, &[1, 4, 5]);
    assert!(key.share(world, 2).is_none());

    // The order has expired by then, and the member has never seen it.
    world.now = world.now.plus(400 * Millis::DAY);
    complete(world, &mut key);
    key.is_whole(world, &[2, 3, 5]);
    assert!((1..=5).all(|node| share_of(world, node, &key.birth).is_none()));
    let newest = key.newest.verify_epoch(&world.cluster).unwrap();
    assert!(key.birth.verify(&world.cluster).unwrap().includes(&newest));
    assert!(key.newest.verify(&world.cluster).is_err(), "it is no second birth");
    key.reshare(world, &To { nodes: &[1, 2, 3, 4], t: 3, q: 4 });
    key.is_whole(world, &[1, 2, 4]);
}

#[test]
fn members_refuse_a_completion_without_the_rule() {
    let world = &mut World::new();
    let key = born_with(world, away(&[2]));
    assert!(matches!(begin(world, key.descent()), Err(Fault::Order(OrderError::Rule(_)))));
    world.refresh_rule = YEARLY;
    begin(world, key.descent()).unwrap();
}

#[test]
fn absence_needs_the_order_and_q_members() {
    let world = &mut World::new();
    let unmarked = world.order(|create| create.q = 4);
    let allowed = allowing(world, world.draft(None, |_| {}));
    for (order, gone) in [(&unmarked, &[5][..]), (&allowed, &[4, 5])] {
        let world = &mut World::new();
        let mut conductor = world.conductor(order);
        let (reason, ..) = failed(world.run(&mut conductor, away(gone)));
        assert!(matches!(reason, FailReason::Silent { step: StepKind::Prepare, .. }), "{reason}");
        // Members do not rely on the conductor for that.
        let present = 5 - gone.len();
        let answers = world.prepare(order, 1)[..present].to_vec();
        let request =
            DealRequest { subject: subject(1), answers, dealers: all()[..present].into() };
        let refusal = world.ask(1, StepKind::Deal, &request.to_bytes());
        assert_eq!(refusal, Err(ListFault::Members.into()));
    }
}

#[test]
fn every_listed_member_of_a_genesis_deals() {
    let world = &mut World::new();
    let order = allowing(world, world.draft(None, |_| {}));
    let (plan, answers) = (world.plan(&order, 1), world.prepare(&order, 1));
    let list = |members: usize, dealers: usize| {
        PrepareList::verify(&plan, answers[..members].into(), all()[..dealers].into()).map(drop)
    };
    assert_eq!((list(5, 5), list(4, 4)), (Ok(()), Ok(())));
    assert_eq!((list(5, 4), list(4, 2)), (Err(ListFault::Dealers), Err(ListFault::Dealers)));
}

#[test]
fn hybrid_version_is_born_with_all_members() {
    let world = &mut World::new();
    let mut draft = world.draft(None, |_| {});
    draft.nonce = allowing(world, draft.clone()).order().nonce;
    let Action::CreateKey(create) = &mut draft.action else { unreachable!() };
    (create.q, create.committee) = (4, create.committee.clone().into_hybrid().unwrap());
    assert!(!absence::is_allowed(&draft));
}

#[test]
fn dealer_that_fails_is_left_out() {
    let lie = Ok(vec![1, 2, 3]);
    for failure in [Err(Failure::Unreachable), lie] {
        let world = &mut World::new();
        let mut key = born_with(world, |_, ticket, _| {
            (ticket.node == index(3) && ticket.step == StepKind::Deal).then(|| failure.clone())
        });
        assert_eq!((key.number(), awaited(world, &key.birth)), (2, vec![3]));
        complete(world, &mut key);
        key.is_whole(world, &[1, 3, 5]);
    }
}

#[test]
fn completion_is_kept_until_all_can_receive() {
    let world = &mut World::new();
    let mut key = born_with(world, away(&[2]));
    world.refresh_rule = YEARLY;
    for step in [StepKind::Prepare, StepKind::Receive] {
        let mut conductor = completion(world, &key.birth);
        failed(world.run(&mut conductor, |_, ticket, _| {
            (ticket.node == index(2) && ticket.step == step).then_some(Err(Failure::Unreachable))
        }));
    }
    complete(world, &mut key);
    assert_eq!(key.number(), 2, "the retries have used no number");
}

#[test]
fn order_completes_once_and_only_a_gap() {
    let world = &mut World::new();
    let mut key = born_with(world, away(&[2]));
    complete(world, &mut key);
    key.newest.certificate.receipts.pop();
    assert_eq!(begin(world, key.descent()), Err(Fault::Parent));

    // A conductor drops a receipt from the record of a birth that had all members.
    let world = &mut World::new();
    let mut key = born_with(world, away(&[]));
    assert_eq!(begin(world, key.descent()), Err(Fault::Parent));
    key.birth.certificate.receipts.pop();
    let stripped = Descent { birth: key.birth, newest: None };
    assert!(matches!(begin(world, stripped.clone()), Err(Fault::Order(OrderError::Rule(_)))));
    world.refresh_rule = YEARLY;
    assert!(matches!(begin(world, stripped), Err(Fault::NotDue { .. })));

    // Without the cluster's rule, an order of an earlier release authorises nothing, whatever its `q`.
    let world = &mut World::new();
    let order = world.order(|create| create.q = 4);
    let mut birth = born(world.conduct(&order));
    birth.certificate.receipts.pop();
    assert_eq!(begin(world, Descent { birth, newest: None }), Err(Fault::Parent));
}

#[test]
fn rule_lets_any_order_apply_again_when_it_is_due() {
    let world = &mut World::new();
    let order = world.order(|_| {});
    let birth = born(world.conduct(&order));
    let mut key = Key { newest: birth.clone(), birth, order, earlier: Vec::new() };
    assert_eq!(begin(world, key.descent()), Err(Fault::Parent));
    world.refresh_rule = Some(7 * 86_400);
    for number in [2, 3] {
        let early = begin(world, key.descent());
        assert!(matches!(early, Err(Fault::NotDue { .. })), "{early:?}");
        world.now = world.now.plus(7 * Millis::DAY);
        let (cluster, order) = (Arc::clone(&world.cluster), key.order.clone());
        let mut conductor = Conductor::again(cluster, order, key.descent(), PACE).unwrap();
        let outcome = world.run(&mut conductor, away(&[]));
        key.moved(key.order.clone(), outcome);
        assert_eq!(key.number(), number);
    }
    (world.now, world.refresh_rule) = (world.now.plus(7 * Millis::DAY), None);
    assert_eq!(begin(world, key.descent()), Err(Fault::Parent));
}

#[test]
fn later_move_ends_the_completion() {
    let world = &mut World::new();
    let key = born_with(world, away(&[2]));
    let order = key.order(world, &To { nodes: &[1, 3, 4, 5], t: 3, q: 4 });
    let mut conductor = key.conductor(world, &order);
    failed(world.run(&mut conductor, away(&[2, 5])));
    world.refresh_rule = YEARLY;
    let refusal = begin(world, key.descent());
    assert!(matches!(refusal, Err(Fault::Chain(ChainFault::Superseded { .. }))), "{refusal:?}");
}

#[test]
fn scheduled_version_is_completed_before_its_refresh() {
    let world = &mut World::new();
    Key::born(world);
    let version = KeyVersion::new(2).unwrap();
    let create = CreateKey { version, first_number: 2000, ..create_key() };
    let (from, until) = (world.now, world.now.plus(Millis::DAY));
    let rotate = RotateKey { create, from, every: 3600, times: 1, until };
    let mut draft = Order { action: Action::RotateKey(rotate), ..world.draft(None, |_| {}) };
    schedule::state_refresh(&mut draft, &schedule::for_new_versions(3600, until));
    let order = allowing(world, draft);
    let cluster = Arc::clone(&world.cluster);
    let mut conductor =
        Conductor::birth(Arc::clone(&cluster), order.clone(), version, Vec::new(), 2000, PACE)
            .unwrap();
    let birth = born(world.run(&mut conductor, away(&[2])));
    let mut key = Key { newest: birth.clone(), birth, order: order.clone(), earlier: Vec::new() };
    run_completion(world, &mut key);
    key.is_whole(world, &[1, 2, 3]);
    let mut conductor = Conductor::again(cluster, order, key.descent(), PACE).unwrap();
    let (reason, ..) = failed(world.run(&mut conductor, away(&[])));
    assert!(matches!(reason, FailReason::Refused { code: fault::NOT_DUE, .. }), "{reason}");
}

#[test]
fn expected_silence_delays_no_step() {
    let world = &mut World::new();
    let order = allowing(world, world.draft(None, |_| {}));
    let (mut conductor, mut steps) = (world.conductor(&order), Vec::new());
    conductor.expect_silence(BTreeSet::from([index(5)]));
    // The clock stands still, so no patience ends.
    while conductor.outcome().is_none() {
        let sends = conductor.poll(START);
        steps.push(sends.first().expect("no step waits").ticket.step);
        for send in sends.iter().filter(|send| send.ticket.node != index(5)) {
            let answer = world.carry(&send.ticket, &send.request).unwrap();
            conductor.on_answer(&send.ticket, Ok(&answer), START);
        }
    }
    use StepKind::{Activate, Deal, Prepare, Receive, Retire};
    assert_eq!(steps, [Prepare, Deal, Receive, Activate, Retire]);
}

/// Each conductor misses another member, loses answers, and stops at any point.
#[test]
fn conductors_with_different_lists_make_one_key() {
    let mut births = 0;
    for seed in 0..8 {
        let (world, mut dice) = (&mut World::seeded(seed), StdRng::seed_from_u64(seed));
        let order = allowing(world, world.draft(None, |_| {}));
        let mut conductors = [1, 5].map(|missed| (world.conductor(&order), index(missed)));
        for _ in 0..dice.random_range(10..60) {
            let (conductor, missed) = &mut conductors[dice.random_range(0..2)];
            for send in conductor.poll(world.now).iter().filter(|s| s.ticket.node != *missed) {
                let answer = world.carry(&send.ticket, &send.request);
                let answer = if dice.random_bool(0.1) { Err(Failure::Unreachable) } else { answer };
                conductor.on_answer(
                    &send.ticket,
                    answer.as_deref().map_err(Clone::clone),
                    world.now,
                );
            }
            world.now = world.now.plus(250);
        }
        let earlier = conductors.iter().filter_map(|(conductor, _)| conductor.outcome().cloned());
        let keys: BTreeSet<_> = (earlier.chain([world.conduct(&order)]))
            .filter_map(|outcome| match outcome {
                Outcome::Born { record, .. } => Some(*record.certificate.public.public_key()),
                _ => None,
            })
            .collect();
        assert!(keys.len() <= 1, "seed {seed}");
        assert!((1..=5).all(|node| world.state(node, 1).frozen.is_none()), "seed {seed}");
        births += keys.len();
    }
    assert!(births >= 6, "only a split of the signatures may cost the version");
}
