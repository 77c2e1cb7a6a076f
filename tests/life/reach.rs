//! Measures, without a cluster, how often lives reach the situations in which commands tend to err.

use crate::{
    generator::{foresee, themes},
    model::Model,
    run::setting,
    step::{Course, Decision::*, Step},
    world::is_earlier_release,
};
use std::collections::BTreeMap;

#[test]
#[ignore = "ci"]
fn lives_reach_each_delicate_situation() {
    let mut missing = Vec::from(situations(Step::Wait, &Model::new()).map(|(name, _)| name));
    for (step, before) in (0..200).flat_map(|seed| foresee(Model::new(), seed, 60)) {
        let found = situations(step, &before);
        missing.retain(|name| !found.contains(&(name, true)));
        if missing.is_empty() {
            return;
        }
    }
    panic!("no life reaches {missing:?}");
}

#[test]
#[ignore = "tool: lists the themes and situations of the seeds from QUORATE_FIRST on"]
fn list() {
    let (first, steps) = (setting("QUORATE_FIRST", 0), setting("QUORATE_LIFE_STEPS", 60));
    let mut model = Model::new();
    model.is_earlier_release = is_earlier_release();
    for seed in first..first + setting("QUORATE_SIM_SEEDS", 1) {
        let mut reached = BTreeMap::new();
        for (number, (step, before)) in (1..).zip(foresee(model.clone(), seed, steps)) {
            for (name, _) in situations(step, &before).into_iter().filter(|(_, holds)| *holds) {
                reached.entry(name).or_insert(number);
            }
        }
        println!("seed {seed}: {:?} {reached:?}", themes(seed, steps));
    }
}

fn situations(step: Step, before: &Model) -> [(&'static str, bool); 10] {
    let mut model = before.clone();
    if let Step::Apply(Course::Outage(node)) = step {
        model.foresee(Step::Stop(node));
    }
    let (applies, is_doctor) = (matches!(step, Step::Apply(_)), step == Step::Doctor);
    let plan = applies.then(|| model.forecast(model.file())).flatten().unwrap_or_default();
    let restricts = plan.decisions.iter().any(|d| matches!(d, RequireApproval(..) | EndMandate));
    let is_retired = model.keys.values().any(|key| key.is_disabled && key.grants.is_empty());
    [
        ("restriction beside a blocked key", restricts && !plan.blocked.is_empty()),
        ("apply after an unfinished plan", applies && !model.unborn.is_empty()),
        ("removed schedule", plan.decisions.iter().any(|d| matches!(d, EndRotation(_)))),
        ("reverted while it waits", applies && model.taken_back().is_some()),
        ("staged plan", plan.is_staged),
        ("stale approver", step == Step::Apply(Course::StaleApprover)),
        ("check of a stale file", step == Step::Check && model.drift().is_some()),
        ("reader after a renewal", is_doctor && model.has_reader && model.unerased.count() > 0),
        ("backup of no key", is_doctor && model.is_backup_mistyped && !model.keys.is_empty()),
        ("retired key", is_doctor && is_retired),
    ]
}
