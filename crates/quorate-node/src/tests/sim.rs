//! Whole nodes in disorder, under one seed: real cores with their ceremonies, requests, replay
//! caches, nonces and audit logs; real conductors, of several orders at once; clients that combine
//! what they are answered. Messages are lost, repeated and late, the power goes in the middle of
//! writes, disks are full, a node lies when it is used, somebody sends old requests again and
//! other ones under their ids. After every event the rules of [`ledger`], [`door`] and [`story`]
//! hold; when the faults stop, the shares move again and the old ones answer nothing any more.
//!
//! A failure prints its seed. `QUORATE_SEED=n` runs that one alone, byte for byte the same.

mod cluster;
mod cosigning;
mod disasters;
mod disk;
mod door;
mod end;
mod ledger;
mod story;
mod uses;
mod years;

use super::entropy;
use cluster::{Met, Sim};
use std::time::{Duration, Instant};

/// A rule that does not hold.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Broken {
    pub(crate) rule: &'static str,
    pub(crate) how: String,
}

const SEEDS: u64 = 8;

/// Runs one seed. Returns its statistics, and a digest of all answers.
fn run(seed: u64) -> (Met, Result<u64, Broken>) {
    entropy::seed(Some(seed));
    let mut sim = Sim::new(seed);
    let end = sim.run();
    entropy::seed(None);
    (sim.met, end)
}

fn number(name: &str) -> Option<u64> {
    std::env::var(name).ok().map(|s| s.parse().unwrap())
}

fn run_all(seeds: impl Iterator<Item = u64>, time: Duration) -> Met {
    let (begun, mut met) = (Instant::now(), Met::default());
    for seed in seeds.take_while(|_| begun.elapsed() < time) {
        let (of_seed, end) = run(seed);
        if let Err(broken) = end {
            panic!("QUORATE_SEED={seed} breaks {}: {}", broken.rule, broken.how);
        }
        met.add(&of_seed);
        if met.seeds.is_multiple_of(100) {
            println!("{:.1?} {met:?}", begun.elapsed());
        }
    }
    println!("{:.1?} {met:?}", begun.elapsed());
    met
}

#[test]
#[ignore = "ci"]
fn whole_nodes_in_disorder_break_no_rule() {
    if let Some(seed) = number("QUORATE_SEED") {
        let (met, end) = run(seed);
        println!("{met:?} {:x}", end.unwrap());
        return;
    }
    let met = run_all(0..SEEDS, Duration::MAX);
    // A simulation that never meets trouble shows nothing.
    assert!(met.moved >= met.seeds && met.uses >= 3 * met.seeds, "{met:?}");
    assert!(met.cuts >= met.seeds && met.lost >= met.seeds, "{met:?}");
    assert!(met.again >= met.seeds && met.refused >= met.seeds, "{met:?}");
    assert!(met.lies >= 1 && met.full >= 1, "{met:?}");
}

/// `QUORATE_SIM_SECONDS` seconds of seeds from `QUORATE_FIRST` on: `just soak-nodes`.
#[test]
#[ignore = "tool: runs as long as it is told"]
fn soak() {
    let first = number("QUORATE_FIRST").unwrap_or(1000);
    run_all(first.., Duration::from_secs(number("QUORATE_SIM_SECONDS").unwrap_or(60)));
}

#[test]
#[ignore = "ci"]
fn a_seed_repeats_byte_for_byte() {
    let once = |seed| run(seed).1.unwrap();
    assert_eq!(once(3), once(3));
    assert_ne!(once(3), once(4));
}
