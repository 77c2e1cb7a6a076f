//! Nodes whose random generators all give the same bytes, at every step.

use super::{key::*, lure::*, rsa::imported};
use crate::rig::*;
use quorate_crypto::{SecretScalar, dealing::Dealing};
use rand::{SeedableRng, rngs::StdRng};
use std::collections::BTreeSet;

fn stuck() -> StdRng {
    StdRng::seed_from_u64(0)
}

#[test]
fn stuck_generators_repeat_no_ceremony_key_or_polynomial() {
    let mut world = World::new();
    let order = world.order(|_| {});
    // The first is what anybody gets from that generator.
    let mut points = vec![public(&SecretScalar::random(&mut stuck()))];
    for number in [1, 2] {
        let prepare = |node| {
            world.rng = stuck();
            world.prepare_one(node, &order, number).unwrap()
        };
        let answers: Vec<_> = (1..=5).map(prepare).collect();
        points.extend(answers.iter().map(|answer| answer.ceremony_key));
        for signed in world.deal(number, &answers) {
            points.extend(Dealing::from_bytes(&signed.dealing).unwrap().commitments());
        }
    }
    assert_eq!(points.iter().collect::<BTreeSet<_>>().len(), 1 + 2 * 5 * (1 + 3));
}

/// With one polynomial or the same pieces under two lists, the receivers of both would add up.
#[test]
fn restored_dealer_deals_anew_under_another_list() {
    let mut world = World::new();
    let held = imported(&mut world);
    let order = refresh(&world, &held, 5, None);
    let lure = Lure::first(&mut world, &held, &order);
    let image = world.disk(3).clone();
    let [first, second] = [1_u16, 2].map(|liar| {
        *world.disk(3) = image.clone();
        world.rng = stuck();
        lure.spring(&mut world, 3, &[(liar, &key(liar as u8))]).unwrap().dealing
    });
    let (ours, theirs) = (first.commitments().bytes(), second.commitments().bytes());
    assert!(ours[0] == theirs[0] && ours[1] != theirs[1] && ours[2] != theirs[2]);
    assert_ne!(first.annex(), second.annex());
}
