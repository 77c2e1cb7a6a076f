//! A hostile holder and coordinator, with a node that acknowledges whatever they want.

use super::*;
use crate::authority::{admission, answers};
use quorate_ceremony::{Conductor, Outcome, Pace};
use quorate_types::authority::{About, Acknowledgement, Holds, query::Committees};
use rand::{RngExt, SeedableRng, rngs::StdRng};
use std::{collections::BTreeMap, sync::Arc};

/// Conducts a creation, and returns the record if this order has led to it.
pub(super) fn conduct(world: &World, order: &SignedOrder) -> Option<KeyRecord> {
    let order = VerifiedOrder::verify(&world.cluster, order).unwrap();
    let conductor = Conductor::new(Arc::new(world.cluster.clone()), order, Pace::default());
    match world.conduct_rounds(12, conductor.unwrap(), |_| {}) {
        Some(Outcome::Born { record, as_ordered: true, .. }) => Some(*record),
        _ => None,
    }
}

/// Shows a node the true acknowledgements of its peers, and a false one of the third.
fn vouch_falsely(world: &World, at: usize, order: &SignedOrder) {
    let hash = VerifiedOrder::verify(&world.cluster, order).unwrap().hash();
    let about = About::Orders(vec![hash], Committees::None);
    let query = authority::Query { nonce: [9; 32], about }.to_bytes();
    let (roster, holds) = (world.cluster.roster_hash(), vec![Holds::Whole]);
    let lie = Acknowledgement { roster, has_seal: true, held: 0, holds, committees: None };
    let mut answers = vec![world.nodes[2].core.local.attest(&query, lie).to_bytes()];
    answers.extend(answers::answer(&world.nodes[1 - at].core.authority, &query).unwrap().answers);
    let request = quorate_rpc::v1::VouchRequest { query, answers };
    admission::vouch(&world.nodes[at].core.authority, &request).unwrap();
}

#[test]
fn no_race_exceeds_the_quota_or_repeats_a_name() {
    const QUOTA: u32 = 3;
    let mut reached = 0;
    for seed in 0..12 {
        let (mut rng, mut world) = (StdRng::seed_from_u64(seed), World::empty());
        let holder = Holder::new(&world, shop(QUOTA));
        let (mut orders, mut born) = (Vec::new(), BTreeMap::new());
        for _ in 0..60 {
            if orders.is_empty() || rng.random_ratio(1, 4) {
                orders.push(holder.create(&world, &format!("shop/{}", rng.random_range(0..8))));
            }
            let order = &orders[rng.random_range(0..orders.len())];
            match rng.random_range(0..10) {
                0..=2 => {
                    _ = orders::submit(
                        &world.nodes[rng.random_range(0..3)].core.orders,
                        &order.to_bytes(),
                    )
                }
                3..=5 => {
                    let at = rng.random_range(0..2);
                    vouch_falsely(&world, at, order);
                    let _ = orders::submit(&world.nodes[at].core.orders, &order.to_bytes());
                    world.vouch_for(2, &[0, 1], order);
                }
                6 => world.restart(rng.random_range(0..3), LIMITS),
                7 => world.clock.pass(rng.random_range(0..30_000)),
                _ => {
                    let Some(record) = conduct(&world, order) else { continue };
                    let public = record.certificate.public;
                    let first = born.entry(public.key.clone()).or_insert(*public.public_key());
                    assert_eq!(first, public.public_key(), "seed {seed}");
                }
            }
        }
        assert!(born.len() <= QUOTA as usize, "seed {seed}: {} keys", born.len());
        reached += born.len();
    }
    assert!(reached >= 12, "the runs must create keys");
}

/// Has each honest node admit another name under a quota of one, and the liar's word spread both.
fn two_names_for_one_place() -> (World, Holder, [SignedOrder; 2]) {
    let world = World::empty();
    let holder = Holder::new(&world, shop(1));
    let orders = ["shop/a", "shop/b"].map(|key| holder.create(&world, key));
    for (first, order) in orders.iter().enumerate() {
        orders::submit(&world.nodes[first].core.orders, &order.to_bytes()).unwrap();
    }
    for (first, order) in orders.iter().enumerate() {
        vouch_falsely(&world, 1 - first, order);
        orders::submit(&world.nodes[1 - first].core.orders, &order.to_bytes()).unwrap();
        world.bring_to_third(order);
    }
    (world, holder, orders)
}

#[test]
fn acknowledged_orders_begin_no_ceremony_past_the_quota() {
    let (world, _, orders) = two_names_for_one_place();
    assert!(conduct(&world, &orders[0]).is_some());
    assert!(conduct(&world, &orders[1]).is_none());
}

#[test]
fn key_without_a_first_version_counts_too() {
    let (mut world, holder, orders) = two_names_for_one_place();
    let [a, b] = [("shop/a", &orders[0]), ("shop/b", &orders[1])].map(|(key, first)| {
        let head = VerifiedOrder::verify(&world.cluster, first).unwrap().hash();
        holder.version(&world, key, 2, head, 1025)
    });
    assert!(conduct(&world, &a).is_some());
    assert!(conduct(&world, &b).is_none());
    (0..3).for_each(|node| world.restart(node, LIMITS));
    assert!(conduct(&world, &b).is_none());
    let head = VerifiedOrder::verify(&world.cluster, &a).unwrap().hash();
    assert!(conduct(&world, &holder.version(&world, "shop/a", 3, head, 2049)).is_some());
}

#[test]
fn failed_creation_uses_no_quota() {
    let mut world = World::empty();
    let holder = Holder::new(&world, shop(1));
    let [failed, other] = ["shop/a", "shop/b"].map(|key| holder.create(&world, key));
    let order = VerifiedOrder::verify(&world.cluster, &failed).unwrap();
    let conductor = Conductor::new(Arc::new(world.cluster.clone()), order, Pace::default());
    // Every member has its share when the conductor stops.
    assert_eq!(world.conduct_rounds(3, conductor.unwrap(), |_| {}), None);
    world.restart(0, LIMITS);
    assert_eq!(submit(&world, &other), Ruling::Quota, "it may still be running");
    world.clock.pass(crate::timing::QUOTA_RESERVATION_MILLIS);
    world.restart(1, LIMITS);
    assert_eq!(submit(&world, &other), Ruling::Held);
    assert!(conduct(&world, &other).is_some());
    // Its first three steps only repeat their answers, so the fourth must refuse.
    world.restart(2, LIMITS);
    assert!(conduct(&world, &failed).is_none());
    for node in &world.nodes {
        let epochs = crate::records::epochs(&*node.store, &name("shop/a"), KeyVersion::FIRST);
        assert_eq!(epochs.unwrap().active, None);
    }
}

impl World {
    fn bring_to_third(&self, order: &SignedOrder) {
        self.vouch_for(2, &[0, 1], order);
        orders::submit(&self.nodes[2].core.orders, &order.to_bytes()).unwrap();
    }
}
