//! What a record may erase or replace at a node.

use super::{SAME, scene::*};
use crate::{
    reshare::{key::*, lure::refresh},
    rig::*,
};
use quorate_ceremony::*;
use quorate_types::*;

fn has_first_share(world: &World) -> bool {
    world.state(1, 1).secrets.share.is_some()
}

fn is_refused<T>(result: &Result<T, Fault>) -> bool {
    matches!(result, Err(Fault::Certificate(CertificateError::Order(_))))
}

/// Node 1 has missed a refresh, and three of its four signers are still in the roster.
fn missed_refresh() -> (World, Key) {
    let mut world = World::new();
    let mut held = created(&mut world);
    refreshed_by_others(&world, &mut held);
    replace(&mut world, &[5]);
    (world, held)
}

#[test]
fn record_of_former_nodes_erases_no_share() {
    let (mut world, held) = missed_refresh();
    assert!(is_refused(&retire(&mut world, &held, &held.newest)));
    let image = world.disk(1).clone();
    // Its signers can still deal, so the node takes part and keeps its share meanwhile.
    let order = refresh(&world, &held, 4, None);
    assert!(prepare(&mut world, &first_attempt(&held, &order)).is_ok());
    assert!(has_first_share(&world));

    replace(&mut world, &[4]);
    let (mut later, newest) = (Key { order, ..held }, world.disk(1).clone());
    later.earlier.push(later.newest.order.clone());
    let request = first_attempt(&later, &refresh(&world, &later, 4, None));
    *world.disk(1) = image;
    assert!(is_refused(&prepare(&mut world, &request)));
    // A node that has adopted the epoch already has nothing to decide.
    *world.disk(1) = newest;
    assert!(prepare(&mut world, &request).is_ok());
}

#[test]
fn node_that_keeps_a_share_reports_no_erasure() {
    let (mut world, held) = missed_refresh();
    let request = first_attempt(&held, &refresh(&world, &held, 4, None));
    prepare(&mut world, &request).unwrap();
    assert!(is_refused(&retire(&mut world, &held, &held.newest)));
    assert!(has_first_share(&world));
}

#[test]
fn record_of_former_nodes_passes_without_an_older_share() {
    let mut world = World::new();
    let mut held = created(&mut world);
    *world.disk(1) = Default::default();
    let order = held.order(&world, &SAME);
    let mut conductor = held.conductor(&world, &order);
    let outcome = world.run(&mut conductor, |_, ticket, _| {
        (ticket.node == index(1) && ticket.step == StepKind::Retire)
            .then_some(Err(Failure::Unreachable))
    });
    held.moved(order, outcome);
    replace(&mut world, &[4, 5]);
    assert_eq!(retire(&mut world, &held, &held.newest), Ok(true));

    // Nor is an attempt without a share in the way.
    let mut world = World::new();
    let held = made_up_key(&world);
    let order = held.order(&world, &SAME);
    prepare(&mut world, &first_attempt(&held, &order)).unwrap();
    replace(&mut world, &[4, 5]);
    let later = record(&order, made_up(&order, Some(&held.birth), 1026), &OTHERS, &OTHERS);
    assert_eq!(retire(&mut world, &held, &later), Ok(false));
}

#[test]
fn birth_of_former_nodes_leaves_the_promised_share() {
    let mut world = World::new();
    let mut held = made_up_key(&world);
    let certificate = world.certified(&held.order, 1);
    world.activate_one(1, &held.order, &certificate).unwrap();
    held.birth = record(&held.order, made_up(&held.order, None, 2), &OTHERS, &OTHERS);
    replace(&mut world, &[4, 5]);
    assert_eq!(retire(&mut world, &held, &held.birth), Ok(false));
    assert!(has_first_share(&world));
}

#[test]
fn no_record_replaces_the_public_key() {
    let mut world = World::new();
    created(&mut world);
    let mut other = made_up_key(&world);
    assert_eq!(retire(&mut world, &other, &other.birth), Err(Fault::OtherBirth));
    let request = first_attempt(&other, &other.order(&world, &SAME));
    assert_eq!(prepare(&mut world, &request), Err(Fault::OtherBirth));
    refreshed_by_others(&world, &mut other);
    assert_eq!(retire(&mut world, &other, &other.newest), Err(Fault::OtherBirth));
    assert!(has_first_share(&world));
}

#[test]
fn node_serves_only_a_share_that_fits_and_is_kept() {
    let mut world = World::new();
    let held = created(&mut world);
    let order = held.order(&world, &SAME);
    let lure = super::Lure::new(&mut world, &held, &order, 1026);
    let bundle = super::dealt(&mut world, &held, &super::request(&lure, &ALL, &[3, 4, 5]));
    let Ok(ReceiveAnswer::Receipt(receipt)) = world.receive_one(1, &bundle) else { panic!() };
    let (image, by_others) =
        (world.disk(1).clone(), |public| record(&order, public, &OTHERS, &OTHERS));
    let other_values = EpochPublic { context: Hash([1; 32]), ..receipt.public.clone() };
    assert_eq!(retire(&mut world, &held, &by_others(other_values)), Ok(false));

    // A sibling comes into force first, and ends the attempt.
    *world.disk(1) = image;
    retire(&mut world, &held, &by_others(made_up(&order, Some(&held.birth), 1025))).unwrap();
    assert_eq!(retire(&mut world, &held, &by_others(receipt.public)), Ok(false));
    assert!(matches!(world.state(1, 1026).attempt, Some(Attempt::ExpectCertificate(..))));
}

#[test]
fn record_begins_a_chain_but_never_rewinds_one() {
    let mut world = World::new();
    let second =
        world.order_after(Some(&world.order(|_| {})), |c| (c.version, c.q) = (version(2), 4));
    let mut held = made_up_key(&world);
    // Versions before this one may have orders that the node must hold.
    let birth = record(&second, made_up(&second, None, 1025), &OTHERS, &OTHERS);
    retire(&mut world, &held, &birth).unwrap();
    assert_eq!(world.state(1, 1).head, None);

    refreshed_by_others(&world, &mut held);
    let earlier = held.newest.clone();
    refreshed_by_others(&world, &mut held);
    for record in [&held.newest, &earlier] {
        retire(&mut world, &held, record).unwrap();
        assert_eq!(world.state(1, 1).head.as_ref(), Some(held.order.signed()));
    }
}
