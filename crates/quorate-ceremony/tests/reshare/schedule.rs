//! Scheduled reshares, which are limited in frequency and in duration.

use super::key::*;
use crate::rig::*;
use quorate_ceremony::*;
use quorate_types::*;
use std::sync::Arc;

const SAME: To<'_> = To { nodes: &[1, 2, 3, 4, 5], t: 3, q: 5 };
const HOUR: u64 = 60 * 60 * 1000;

fn scheduled(world: &mut World, times: u16) -> Key {
    let mut key = Key::born(world);
    let order = standing(world, &key, &SAME, times);
    let mut conductor = key.conductor(world, &order);
    let outcome = world.run(&mut conductor, |_, _, _| None);
    key.moved(order, outcome);
    key
}

fn standing(world: &World, key: &Key, to: &To<'_>, times: u16) -> VerifiedOrder {
    let mut draft = key.draft(world, to);
    let Action::Reshare(reshare) = &mut draft.action else { panic!() };
    reshare.repeat = Some(Repeat { every: 3600, times, until: START.plus(10 * HOUR) });
    VerifiedOrder::verify(&world.cluster, &sign(&draft, &[101, 102])).unwrap()
}

fn next_roster(world: &mut World, change: impl FnOnce(&mut Roster)) {
    let previous = world.cluster.roster_hash();
    let mut next = Roster { version: 2, previous, written_at: world.now, ..roster("test") };
    change(&mut next);
    let fingerprint = *world.cluster.fingerprint();
    let chain = [world.cluster.chain()[0].clone(), sign_roster(&next, &fingerprint)];
    world.cluster = Arc::new(Cluster::verify(&fingerprint, &chain).unwrap());
}

fn replace_signer(roster: &mut Roster) {
    roster.operators[0].key = key(111).public();
}

fn prepare(world: &mut World, key: &Key, order: &VerifiedOrder, number: u64) -> Result<(), Fault> {
    let request = PrepareRequest {
        order: order.signed().clone(),
        earlier: Vec::new(),
        number,
        descent: Some(Box::new(key.descent())),
        scheduled: None,
    };
    world.ask(1, StepKind::Prepare, &request.to_bytes()).map(drop)
}

const OLD_ROSTER: Result<(), Fault> = Err(Fault::Roster { here: 2, order: 1 });

fn again(world: &mut World, key: &Key) -> Outcome {
    let cluster = Arc::clone(&world.cluster);
    let mut conductor = Conductor::again(cluster, key.order.clone(), key.descent(), PACE).unwrap();
    world.run(&mut conductor, |_, _, _| None)
}

fn not_due(outcome: Outcome) {
    let (reason, _, _) = failed(outcome);
    let FailReason::Refused { code, .. } = reason else { panic!("{reason}") };
    assert_eq!(code, fault::NOT_DUE);
}

#[test]
fn schedule_moves_shares_only_when_due() {
    let mut world = World::new();
    let mut key = scheduled(&mut world, 10);
    let first = key.number();
    not_due(again(&mut world, &key));
    world.now = world.now.plus(HOUR / 2);
    not_due(again(&mut world, &key));
    world.now = world.now.plus(HOUR / 2);
    let outcome = again(&mut world, &key);
    key.moved(key.order.clone(), outcome);
    assert!(key.number() > first);
    key.is_whole(&world, &[1, 3, 5]);
    not_due(again(&mut world, &key));
}

#[test]
fn a_schedule_ends() {
    let mut world = World::new();
    let mut key = scheduled(&mut world, 2);
    world.now = world.now.plus(HOUR);
    let outcome = again(&mut world, &key);
    key.moved(key.order.clone(), outcome);
    // Both attempts that it allowed are used.
    world.now = world.now.plus(HOUR);
    let (reason, _, _) = failed(again(&mut world, &key));
    assert_eq!(reason, FailReason::NumbersUsed);

    let mut world = World::new();
    let key = scheduled(&mut world, 10);
    world.now = START.plus(11 * HOUR);
    not_due(again(&mut world, &key));
}

#[test]
fn a_newer_order_ends_a_schedule() {
    let mut world = World::new();
    let mut key = scheduled(&mut world, 10);
    let schedule = key.order.clone();
    world.now = world.now.plus(HOUR);
    key.reshare(&mut world, &SAME);
    let cluster = Arc::clone(&world.cluster);
    let mut conductor = Conductor::again(cluster, schedule, key.descent(), PACE).unwrap();
    let (reason, _, _) = failed(world.run(&mut conductor, |_, _, _| None));
    let over = matches!(reason, FailReason::Refused { code: 7, .. } | FailReason::NumbersUsed);
    assert!(over, "{reason}");
}

/// Submitted again by an operator, an order that has moved the shares moves them no further.
#[test]
fn resubmitted_schedule_moves_shares_only_once() {
    let mut world = World::new();
    let mut key = scheduled(&mut world, 10);
    let number = key.number();
    world.now = world.now.plus(2 * HOUR);
    let mut conductor = key.conductor(&world, &key.order);
    let outcome = world.run(&mut conductor, |_, _, _| None);
    key.moved(key.order.clone(), outcome);
    assert_eq!(key.number(), number);
}

/// Members record the time of a reshare by their own clocks. A time from a clock that was hours
/// ahead must not delay the next reshare once the clock is corrected.
#[test]
fn clock_that_was_ahead_stops_no_schedule() {
    let mut world = World::new();
    let right = world.now;
    world.now = right.plus(5 * HOUR);
    let mut key = scheduled(&mut world, 10);
    world.now = right.plus(HOUR);
    let outcome = again(&mut world, &key);
    key.moved(key.order.clone(), outcome);
    key.is_whole(&world, &[1, 3, 5]);
    not_due(again(&mut world, &key));
    world.now = world.now.plus(HOUR);
    let outcome = again(&mut world, &key);
    key.moved(key.order.clone(), outcome);
}

#[test]
fn refreshes_outlast_their_roster_and_signers() {
    let mut world = World::new();
    let mut key = scheduled(&mut world, 10);
    next_roster(&mut world, replace_signer);
    not_due(again(&mut world, &key));
    world.now = world.now.plus(HOUR);
    let outcome = again(&mut world, &key);
    key.moved(key.order.clone(), outcome);
    key.is_whole(&world, &[1, 3, 5]);
}

#[test]
fn nobody_deals_to_a_retired_identity() {
    let mut world = World::new();
    let stored = scheduled(&mut world, 10);
    world.now = world.now.plus(HOUR);
    let number = stored.number() + 1;
    assert_eq!(prepare(&mut world, &stored, &stored.order, number), Ok(()));
    next_roster(&mut world, |roster| roster.nodes[2].identity = key(33).public());
    assert_eq!(prepare(&mut world, &stored, &stored.order, number + 1), OLD_ROSTER);
    // Nor in an attempt that began before the roster arrived.
    let answer = world.state(1, number).attempt.unwrap().prepared().clone();
    assert_eq!(world.deal_one(1, number, &[answer]).map(drop), OLD_ROSTER);
}

#[test]
fn older_roster_brings_no_new_schedule() {
    let mut world = World::new();
    let key = Key::born(&mut world);
    let order = standing(&world, &key, &SAME, 10);
    next_roster(&mut world, |_| {});
    assert_eq!(prepare(&mut world, &key, &order, 1025), OLD_ROSTER);
}

#[test]
fn schedule_of_former_operators_moves_no_key() {
    for are_former in [false, true] {
        let mut world = World::new();
        let key = Key::born(&mut world);
        let order = standing(&world, &key, &To { nodes: &[1, 2, 3, 4], t: 3, q: 4 }, 10);
        assert_eq!(prepare(&mut world, &key, &order, 1025), Ok(()));
        next_roster(&mut world, if are_former { replace_signer } else { |_: &mut Roster| {} });
        let expected = if are_former { OLD_ROSTER } else { Ok(()) };
        assert_eq!(prepare(&mut world, &key, &order, 1026), expected);
    }
}
