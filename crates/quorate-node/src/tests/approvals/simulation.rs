//! A hostile requester, coordinator and node try to get two results out of one approval.
//!
//! Node 1 lies: it promises every binding, and would answer every request. With a threshold of 2, one
//! honest answer therefore is a result.

use super::*;
use crate::clock::Clock;
use quorate_board::call::Entry;
use rand::{RngExt, SeedableRng, rngs::StdRng};
use std::collections::BTreeSet;

const SEEDS: u64 = 12;
const STEPS: usize = 120;

#[test]
fn liars_get_one_timely_result_per_approval() {
    let results: usize = (0..SEEDS).map(run).sum();
    assert!(results >= 3, "only {results} runs had a result, so few tested anything");
}

/// Returns the number of results.
fn run(seed: u64) -> usize {
    let (mut rng, mut world) = (StdRng::seed_from_u64(seed), guarded());
    let (good, other) = (world.ask(), world.ask());
    let asked = approve(&world, describe(&world, &good), &[101]);
    // The same items for two processes, and other items.
    let mut second = good.clone();
    second.head.reply_key = quorate_crypto::answer::ReplyKey::generate(&mut rand::rng()).public();
    let asks = [good, second, other];
    let bindings = asks.each_ref().map(|ask| binding(&asked, ask));
    let mut promises = bindings.each_ref().map(|binding| vec![lie(&world, binding)]);
    let (mut is_approved, mut results) = ([false; 3], BTreeSet::new());
    // Half of the runs try to split the honest nodes from the start.
    let favourite = |node: usize| {
        if seed.is_multiple_of(2) { node - 1 } else { usize::from(seed % 6 == 1) * 2 }
    };
    for step in 0..STEPS {
        let node = rng.random_range(1..3);
        let which = if step < 20 { favourite(node) } else { rng.random_range(0..3) };
        match rng.random_range(0..40) {
            0 => world.restart(node, LIMITS),
            1..=4 => world.clock.pass(rng.random_range(0..LIFE / 4)),
            5..=9 => is_approved[node] |= post(&world.nodes[node].core, &asked, &[50, 51]).is_ok(),
            10..=24 => {
                // The coordinator adds promises for another binding, and repeats the liar's.
                let extra = [&promises[(which + 1) % 3][..1], &promises[which][..1]].concat();
                let shown = [&promises[which][..], &extra].concat();
                let promise = offer(&world, node, &bindings[which], &shown).ok();
                let is_news =
                    !promises[which].iter().any(|p| usize::from(p.node.get()) == node + 1);
                promises[which].extend(promise.filter(|_| is_news));
            }
            _ => {
                let now = world.clock.now().wall;
                let mut ask = claiming(&asks[which], &asked, &[101, 51]);
                (ask.head.issued_at, ask.head.prove) = (now, rng.random());
                if defect(&world, node, &ask).is_none() {
                    assert!(is_approved[node], "seed {seed}: one approver sufficed");
                    assert!(now <= asked.expires_at, "seed {seed}: a late use");
                    assert_ne!(which, 2, "seed {seed}: other items");
                    results.insert(which);
                    assert_eq!(results.len(), 1, "seed {seed}: two results");
                }
            }
        }
    }
    results.len()
}

/// The liar's promise for a binding.
fn lie(world: &World, binding: &Posting) -> Attested<Listing> {
    let (hash, now) = (binding.hash(), Millis(START));
    let entries = vec![Entry { hash, copy: hash, arrived: now, confirmed: Some(now) }];
    let listing = Listing { roster: world.cluster.roster_hash(), now, entries, annex: Vec::new() };
    world.nodes[0].core.local.attest(&query(binding).to_bytes(), listing)
}
