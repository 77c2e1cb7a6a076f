//! A cluster is destroyed and recovered, under one seed. Real nodes live through a [`history`], a
//! [`ruin`] leaves some disks, snapshots, backup files and seeds, and operators follow the [`runbook`]
//! and make [`mistakes`]. The [`oracle`] judges by the secrets that are left, and knows no plan.
//!
//! | rule | what holds |
//! | --- | --- |
//! | recovery | A version comes back if its birth record and `t` shares of one epoch are left, each on a disk or with `k` custodians. It keeps its public key and its outputs. |
//! | no harm | No step makes such a version unrecoverable, and the new nodes keep what a run has reported. |
//! | access | No key serves before operators enable it. A withdrawal or a grant in any source holds afterwards. |
//! | secrecy | Parties below every threshold cannot compute a key, and no file or call has a secret in clear. |
//!
//! The runbook is played with the functions behind the commands, not with the SDK or with homes.
//! A failure prints its seed. `QUORATE_SEED=n` runs that one alone.

mod history;
mod mistakes;
mod oracle;
mod ruin;
mod run;
mod runbook;
mod secrecy;
mod service;
mod site;

use super::{Broken, number, story::Story};
use crate::tests::{entropy, fixture::TestClock};
use history::History;
use oracle::Oracle;
use quorate_recovery::VersionId;
use rand::{RngExt, SeedableRng, rngs::StdRng};
use ruin::Sources;
use runbook::Operators;
use secrecy::Exposure;
use site::Site;
use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
    time::{Duration, Instant},
};

const SEEDS: u64 = 16;

/// What the default seeds must meet, since a simulation without trouble shows nothing.
const CASES: &[&str] = &[
    "history: second version",
    "history: refresh",
    "history: other threshold",
    "history: disabled",
    "history: second generation",
    "history: ends in a ceremony",
    "ruin: total loss",
    "ruin: node survives",
    "ruin: node lost",
    "ruin: snapshot",
    "ruin: snapshot in a ceremony",
    "ruin: backup file lost",
    "ruin: seed lost",
    "ruin: of the new nodes",
    "mistake: forgotten berth",
    "mistake: second berth",
    "mistake: forgotten source",
    "mistake: offer twice",
    "mistake: other cluster",
    "mistake: stale plan",
    "mistake: stale dealings",
    "mistake: mistyped seed",
    "mistake: wrong generation",
    "mistake: deal before signatures",
    "mistake: run before dealers",
    "mistake: shares before orders",
    "mistake: repeated call",
    "mistake: old node started",
    "mistake: abandoned",
    "trouble: interrupted run",
    "trouble: crash",
    "trouble: lying disk",
    "trouble: lying custodian",
    "outcome: back",
    "outcome: back only by custodians",
    "outcome: lost",
    "outcome: adopted after a wrong plan",
    "outcome: refused as disabled",
    "outcome: withdrawal holds",
    "outcome: grant holds",
];

/// How often each case has occurred.
#[derive(Debug, Default)]
struct Met(BTreeMap<&'static str, usize>);

impl Met {
    fn add(&mut self, case: &'static str, times: usize) {
        *self.0.entry(case).or_default() += times;
    }

    fn note(&mut self, case: &'static str) {
        self.add(case, 1);
    }
}

/// What all phases of a seed share.
struct Scene {
    dice: StdRng,
    met: Met,
    /// The nodes of the newest roster that was started.
    site: Site,
    /// One for each key version.
    stories: Vec<Story>,
    /// What a recovery can draw on, beside the running nodes.
    sources: Sources,
    oracle: Oracle,
    exposure: Exposure,
    /// The versions that the disaster has left recoverable.
    due: BTreeSet<VersionId>,
    /// The versions that a run has reported as back at the running nodes.
    back: BTreeSet<VersionId>,
}

impl Scene {
    fn new(seed: u64) -> Self {
        let mut dice = StdRng::seed_from_u64(seed ^ 0xd15a);
        let size = if seed.is_multiple_of(5) { 5 } else { 3 };
        let site = Site::found(size, [7; 32], Arc::new(TestClock::new()), &mut dice);
        Self {
            exposure: Exposure::new(dice.random()),
            dice,
            met: Met::default(),
            site,
            stories: Vec::new(),
            sources: Sources::default(),
            oracle: Oracle::default(),
            due: BTreeSet::new(),
            back: BTreeSet::new(),
        }
    }

    /// Returns a digest of all files and calls.
    fn play(&mut self, seed: u64) -> Result<u64, Broken> {
        let kind = ruin::Kind::ALL[seed as usize % ruin::Kind::ALL.len()];
        let history = History::live(self, kind == ruin::Kind::TotalLoss)?;
        let rulings = ruin::strike(self, kind, history);
        Operators::new(self, rulings).recover_all(self)?;
        self.exposure.check(&self.oracle)?;
        Ok(self.exposure.digest())
    }

    /// Rolls the dice, and counts the case if it occurs.
    fn happens(&mut self, chance: f64, case: &'static str) -> bool {
        let occurs = self.dice.random_bool(chance);
        self.met.add(case, occurs.into());
        occurs
    }
}

/// Fails with a rule unless a condition holds.
fn require(holds: bool, rule: &'static str, how: impl FnOnce() -> String) -> Result<(), Broken> {
    if holds { Ok(()) } else { Err(Broken { rule, how: how() }) }
}

fn run(seed: u64) -> (Met, Result<u64, Broken>) {
    entropy::seed(Some(seed));
    let mut scene = Scene::new(seed);
    let end = scene.play(seed);
    entropy::seed(None);
    (scene.met, end)
}

/// Runs seeds, and fails at the end with all that broke a rule.
fn run_all(seeds: impl Iterator<Item = u64>, time: Duration) -> Met {
    let (begun, mut met, mut failures) = (Instant::now(), Met::default(), Vec::new());
    for seed in seeds.take_while(|_| begun.elapsed() < time) {
        met.note("seeds");
        let Ok((of_seed, end)) = std::panic::catch_unwind(|| run(seed)) else {
            failures.push(format!("QUORATE_SEED={seed} panics"));
            continue;
        };
        of_seed.0.into_iter().for_each(|(case, times)| met.add(case, times));
        if let Err(Broken { rule, how }) = end {
            failures.push(format!("QUORATE_SEED={seed} breaks {rule}: {how}"));
        }
    }
    println!("{:.1?} {met:?}", begun.elapsed());
    assert!(failures.is_empty(), "{}", failures.join("\n"));
    met
}

#[test]
#[ignore = "ci"]
fn disasters_lose_no_recoverable_key() {
    if let Some(seed) = number("QUORATE_SEED") {
        run_all(seed..=seed, Duration::MAX);
        return;
    }
    let met = run_all(0..SEEDS, Duration::MAX);
    let is_unmet = |case: &&&str| met.0.get(**case).is_none_or(|times| *times == 0);
    let unmet: Vec<_> = CASES.iter().filter(is_unmet).collect();
    assert!(unmet.is_empty(), "no seed has met {unmet:?}");
}

#[test]
fn a_disaster_repeats_byte_for_byte() {
    let once = |seed| run(seed).1.unwrap();
    assert_eq!(once(1), once(1));
}

/// `QUORATE_SIM_SEEDS` seeds from `QUORATE_FIRST` on, for `QUORATE_SIM_SECONDS` at most:
/// `just soak-disasters`.
#[test]
#[ignore = "tool: runs as long as it is told"]
fn soak_disasters() {
    let first = number("QUORATE_FIRST").unwrap_or(1000);
    let seeds = first..first + number("QUORATE_SIM_SEEDS").unwrap_or(1000);
    run_all(seeds, number("QUORATE_SIM_SECONDS").map_or(Duration::MAX, Duration::from_secs));
}
