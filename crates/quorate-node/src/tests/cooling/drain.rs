//! A drain announces more moves than one operator may have of other orders.

use super::*;
use crate::postings::sweep::sweep;
use quorate_board::{Section, sheet::MAX_ORDERS_PER_SIGNER, vetoed::MAX_VETOED};

/// Returns so many different moves that have to wait.
fn moves(world: &World, count: usize) -> Vec<SignedOrder> {
    let refresh = world.refresh_order(world.record(), &world.record().order);
    let mut order = Order::from_bytes(&refresh.0.body).unwrap();
    let Action::Reshare(to) = &mut order.action else { panic!("a refresh is a reshare") };
    // The node has no record of this version, and so takes any committee for a weaker one.
    (to.version, to.newest) = (KeyVersion::new(2).unwrap(), KeyVersion::new(2).unwrap());
    let vary = |number| Order { expires_at: Millis(START + MONTH - number), ..order.clone() };
    (0..count as u64).map(|number| world.signed(vary(number), &THIEVES)).collect()
}

fn announce_all(world: &World, orders: &[SignedOrder]) {
    for order in orders {
        announce(world, 0, Announcement::Order(order.clone())).unwrap();
    }
}

fn check(world: &World, order: &SignedOrder) -> Result<(), Fault> {
    cooling::check(&world.nodes[0].core.local, &hash(world, order), WAIT)
}

#[test]
fn drain_waits_whole_and_crowds_nothing_out() {
    let mut world = ruled();
    let orders = moves(&world, MAX_ORDERS_PER_SIGNER + 2);
    let (last, early) = orders.split_last().unwrap();
    announce_all(&world, early);
    world.clock.pass(1000);
    announce_all(&world, std::slice::from_ref(last));
    let again = announce(&world, 0, Announcement::Order(orders[0].clone())).unwrap_err();
    assert!(again.message.contains("1024 waiting orders"), "{again}");
    let grant = order(&world, access(1, &[50, 51]), Hash::default());
    announce(&world, 0, Announcement::Order(grant)).unwrap();
    world.restart(0, LIMITS);
    waits(check(&world, last), "14400 more seconds");
    world.clock.pass(WAIT - 1000);
    early.iter().for_each(|order| check(&world, order).unwrap());
    waits(check(&world, last), "1 more seconds");

    let core = &world.nodes[0].core;
    let on_board = || core.local.sheet(Section::Waiting).unwrap().0.len();
    sweep(core).unwrap();
    assert_eq!(on_board(), orders.len() + 1);
    // All expire. The newest stay, and as many of the others that were dropped.
    world.clock.pass(MONTH);
    sweep(core).unwrap();
    assert_eq!(on_board(), 256);
}

#[test]
fn vetoed_drain_stays_so_and_leaves_room_for_rosters() {
    let mut world = ruled();
    let local = &world.nodes[0].core.local;
    let earlier = (1..MAX_VETOED / 2).map(|n| quorate_board::posting::hash_of(&n.to_be_bytes()));
    let earlier = earlier.collect();
    cooling::settled(local, |counts, _| counts.add_vetoed(&*local.store, &earlier))
        .unwrap()
        .unwrap();
    let orders = moves(&world, 300);
    announce_all(&world, &orders);
    veto(&world, 0, CAROL, None, HOUR).unwrap();
    assert_eq!(cooling::settled(local, |counts, _| counts.vetoed.len()).unwrap(), MAX_VETOED / 2);
    sweep(&world.nodes[0].core).unwrap();
    assert_eq!(local.sheet(Section::Waiting).unwrap().0.len(), 256);
    world.restart(0, LIMITS);
    world.clock.pass(2 * HOUR);
    // Of these at least 44 have left the board.
    for order in &orders {
        world.clock.pass(1);
        announce_all(&world, std::slice::from_ref(order));
    }
    world.clock.pass(WAIT);
    orders.iter().for_each(|order| waits(check(&world, order), "has vetoed it"));
}
