//! Lives through a cluster's years, on real processes, beside a reference model (`docs/internals/model-based-test.md`).
//!
//! Read [`step`] for what can happen, [`model`] for what is right, and [`life`] for the checks.

// It moves the servers' clocks with `LD_PRELOAD`, and sees in `/proc` when they are idle.
#![cfg(target_os = "linux")]

mod copies;
mod coverage;
mod failure;
mod generator;
mod kept;
mod kinds;
mod late;
mod life;
mod model;
mod reach;
mod run;
mod shrink;
mod step;
mod world;

use coverage::Coverage;
use generator::{Theme, foresee, themes};
use run::setting;
use std::{collections::BTreeSet, env, path::Path};

/// The seeds of CI. They are fixed, so that an old bug stops no unrelated change.
const SEEDS: [u64; 4] = [127, 162, 327, 392];
const STEPS: u64 = 25;

#[test]
#[ignore = "ci"]
fn lives_keep_the_invariants() {
    run::generate(SEEDS, STEPS, 0);
}

#[test]
#[ignore = "tool: generates lives from the seed QUORATE_FIRST on, and shrinks those that fail"]
fn search() {
    let first = setting("QUORATE_FIRST", 0);
    let seeds = first..first + setting("QUORATE_SIM_SEEDS", 1);
    run::generate(seeds, setting("QUORATE_LIFE_STEPS", 60), setting("QUORATE_LIFE_SHRINK", 20));
}

#[test]
#[ignore = "tool: repeats the steps in the file QUORATE_LIFE_REPLAY"]
fn replay() {
    let file = env::var("QUORATE_LIFE_REPLAY").expect("QUORATE_LIFE_REPLAY names a file");
    run::replay(Path::new(&file), setting("QUORATE_LIFE_SHRINK", 0));
}

/// Runs the generator on the model alone, so that a change of its weights cannot starve a pair.
#[test]
#[ignore = "long"]
fn a_soak_brings_each_decision_to_each_event() {
    let mut total = Coverage::default();
    for seed in 0..400 {
        let mut coverage = Coverage::default();
        foresee(model::Model::new(), seed, 100)
            .for_each(|(step, before)| coverage.count(step, &before));
        total.merge(&coverage);
        if total.gaps().is_empty() {
            break;
        }
    }

    assert_eq!(total.gaps(), [], "{total}");
}

/// A seed changes its meaning with the generator. If this fails, it names seeds that fill the gap.
#[test]
fn fixed_seeds_have_every_theme() {
    let covered: BTreeSet<_> = SEEDS.into_iter().flat_map(|seed| themes(seed, STEPS)).collect();
    for theme in Theme::ALL {
        let others = (0..200).filter(|seed| themes(*seed, STEPS).contains(&theme));
        assert!(covered.contains(&theme), "{theme:?} needs one of {:?}", Vec::from_iter(others));
    }
}
