//! Hunts planted bugs with the simulation of disorder.

use super::*;
use crate::planted::{Bug, plant};

/// Each planted bug breaks a rule under some seed that breaks none without the bug.
#[test]
fn every_planted_bug_is_found() {
    const WITHIN: u64 = 120;
    /// Seeds that have found a bug before. Trying them first only saves time.
    const FOUND_BY: [(Bug, u64); 8] = [
        (Bug::NoReplayCache, 2),
        (Bug::ReplayEvicts, 2),
        (Bug::ReplayForgotten, 2),
        (Bug::NoFence, 16),
        (Bug::AnswerBeforeFlush, 3),
        (Bug::NonceTwice, 2),
        (Bug::MixEpochs, 24),
        (Bug::StaleShares, 24),
    ];
    let only = std::env::var("QUORATE_BUG").ok();
    let mut missed = Vec::new();
    for bug in Bug::ALL {
        if only.as_ref().is_some_and(|only| *only != format!("{bug:?}")) {
            continue;
        }
        let begun = Instant::now();
        plant(Some(bug));
        let known = FOUND_BY.iter().filter(|(b, _)| *b == bug).map(|(_, seed)| *seed);
        let found = known.chain(0..WITHIN).find_map(|seed| Some((seed, run(seed).1.err()?)));
        plant(None);
        let Some((seed, broken)) = found else {
            missed.push(bug);
            continue;
        };
        let took = begun.elapsed();
        println!("{bug:?}: seed {seed} breaks {}: {} ({took:.1?})", broken.rule, broken.how);
        assert!(run(seed).1.is_ok(), "seed {seed} breaks a rule without {bug:?}");
    }
    assert!(missed.is_empty(), "not found within {WITHIN} seeds: {missed:?}");
}
