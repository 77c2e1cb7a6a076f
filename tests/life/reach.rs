//! Measures, without a cluster, how often lives reach the situations in which commands tend to err.

use crate::{
    generator::{FIRST_STAGED, foresee, themes},
    model::{Model, Obstacle, Risk, Version},
    run::setting,
    step::{
        Attempt, Course, Decision::*, Demand, Grantee, Name, Party, Phase, Source, Stage, Step,
        Target,
    },
    world::fresh_model,
};
use std::collections::BTreeMap;

#[test]
#[ignore = "ci"]
fn lives_reach_each_delicate_situation() {
    reach(0, situations);
}

#[test]
#[ignore = "long"]
fn trouble_comes_between_the_stages() {
    reach(FIRST_STAGED, staged_situations);
}

#[test]
#[ignore = "long"]
fn single_circumstances_decide() {
    reach(FIRST_STAGED, probed_situations);
}

#[test]
#[ignore = "long"]
fn new_shares_meet_outages_and_demands() {
    reach(FIRST_STAGED, rotation_situations);
}

fn reach<const N: usize>(first: u64, situations: fn(Step, &Model) -> [(&'static str, bool); N]) {
    let mut missing = Vec::from(situations(Step::Wait, &Model::new()).map(|(name, _)| name));
    for (step, before) in (first..first + 200).flat_map(|seed| foresee(Model::new(), seed, 60)) {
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
    let model = fresh_model();
    for seed in first..first + setting("QUORATE_SIM_SEEDS", 1) {
        let mut reached = BTreeMap::new();
        for (number, (step, before)) in (1..).zip(foresee(model.clone(), seed, steps)) {
            let all = situations(step, &before).into_iter().chain(staged_situations(step, &before));
            let all = all
                .chain(probed_situations(step, &before))
                .chain(rotation_situations(step, &before));
            for (name, _) in all.filter(|(_, holds)| *holds) {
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

fn staged_situations(step: Step, before: &Model) -> [(&'static str, bool); 16] {
    let mut after = before.clone();
    after.foresee(step);
    let stage = match step {
        Step::Renewal(stage @ (Stage::Approve | Stage::Resume | Stage::Continue)) => Some(stage),
        _ => None,
    };
    let obstacle = stage.and_then(|stage| before.obstacle(stage));
    let switches = stage.is_some() && before.renewal.is_some() && after.renewal.is_none();
    let plan = after.recovery.as_ref().filter(|_| matches!(step, Step::Recovery(Phase::Plan(_))));
    let is_late = plan.is_some_and(|plan| matches!(plan.source, Source::LateDisks(_)));
    let (is_kill, is_recovering) = (matches!(step, Step::Kill(_)), before.recovery.is_some());
    [
        ("canary ends meanwhile", obstacle == Some(Obstacle::Canary)),
        ("next identity is copied", obstacle == Some(Obstacle::CopiedIdentity)),
        ("member is halted meanwhile", obstacle == Some(Obstacle::HaltedMember)),
        ("member freezes meanwhile", obstacle == Some(Obstacle::FrozenMember)),
        ("spare fails meanwhile", stage.is_some_and(|s| before.spare_risk(s) == Risk::Certain)),
        (
            "ordered threshold travels",
            stage.is_some() && before.has_stalled_key() && !after.has_stalled_key(),
        ),
        ("allowed absence travels", switches && after.living().any(|(.., v)| v.absences > 0)),
        ("dead node is replaced", switches && before.dead_node().is_some()),
        ("kill in a renewal", is_kill && !is_recovering),
        ("kill in a recovery", is_kill && is_recovering),
        ("order in a recovery", is_recovering && matches!(step, Step::Inbox(_))),
        ("recovery of an open renewal", plan.is_some() && before.successors().count() > 0),
        ("backup of an earlier roster", plan.is_some_and(|plan| plan.may_lack_seal)),
        (
            "rescue that lacks shares",
            plan.is_some_and(|p| p.disks.count() > 0) && after.keys.len() < before.keys.len(),
        ),
        ("late disk", is_late),
        ("clash of names", is_late && before.lost.iter().any(|name| !before.is_lost(*name))),
    ]
}

fn probed_situations(step: Step, before: &Model) -> [(&'static str, bool); 7] {
    let decision = match step {
        Step::Inbox(decision) | Step::File(decision) | Step::Disturbed(decision, _) => {
            Some(decision)
        }
        _ => None,
    };
    let joins = decision.is_some_and(|d| matches!(d, Join(_)) && before.must_wait(d));
    let holder = Target::Client(Party::Ann);
    let is_frozen_out = matches!(step, Step::Overreach(d)
        if before.freezes.contains_key(&holder) && before.after(Thaw(holder)).is_possible(Step::Holder(d)));
    let has_spare = |name, v: &Version| before.serving(name, v).count() > v.committee.threshold;
    let is_older_short = before
        .living()
        .any(|(name, _, v)| !has_spare(name, v) && has_spare(name, before.keys[&name].newest()));
    let is_used = |(_, to): &(Name, Grantee)| *to == Grantee::Group && !before.members.is_empty();
    let has_short_grant = before.short_grants().iter().any(is_used);
    let has_frozen_versions = before.keys.iter().any(|(name, key)| {
        key.versions.len() > 1
            && !key.scheme.signs()
            && before.freezes.contains_key(&Target::Key(*name))
    });
    let misses_schedule =
        before.due_schedules().into_iter().any(|name| before.awaits_members(name));
    [
        ("joiner waits for one key", joins && !before.cooling.contains(&None)),
        ("order of a frozen holder", is_frozen_out),
        ("withdrawal without a proof", decision.is_some_and(|d| before.cannot_prove(d))),
        ("older version without a spare", is_older_short),
        ("group's grant expires", step == Step::Month && has_short_grant),
        ("frozen key with versions", has_frozen_versions),
        ("schedule misses a member", step == Step::Month && misses_schedule),
    ]
}

fn rotation_situations(step: Step, before: &Model) -> [(&'static str, bool); 14] {
    let decision = match step {
        Step::Inbox(decision) | Step::File(decision) => Some(decision),
        _ => None,
    };
    let attempt = if let Step::Attempt(attempt) = step { Some(attempt) } else { None };
    let (is_repair, is_drain) =
        (matches!(attempt, Some(Attempt::Repair(_))), matches!(attempt, Some(Attempt::Drain(..))));
    let fails = attempt.is_some_and(|attempt| before.fails(attempt));
    let has_other_terms = |name: Name| {
        let newest = before.keys[&name].newest();
        newest.ordered.is_some_and(|ordered| ordered != newest.committee)
    };
    let rotates_stalled = matches!(decision, Some(Rotate(name)) if has_other_terms(name));
    let is_stalled_month = step == Step::Month && before.has_stalled_key();
    let lacks_cosigners = before.living().any(|(name, _, version)| {
        before.keys[&name].demand != Some(Demand::Canaries) && before.is_locked(name, version)
    });
    let meets_hybrid = |node| !before.hybrids_of(node).is_empty();
    [
        ("rule meets unfinished order", is_stalled_month && before.has_refresh_rule),
        ("rule awaits a member", is_stalled_month && before.awaited_by_rule().count() > 0),
        ("month without a rule", is_stalled_month && !before.has_refresh_rule),
        ("rotation meets unfinished order", rotates_stalled),
        (
            "doctor meets unfinished order",
            step == Step::Doctor && !before.keys_that_need_a_person().is_empty(),
        ),
        ("repair misses its node", is_repair && !fails),
        ("repair fails", is_repair && fails),
        ("drain misses its node", is_drain && !fails),
        ("drain fails", is_drain && fails),
        ("drain of a hybrid key", matches!(decision, Some(Drain(from, _)) if meets_hybrid(from))),
        ("removal strands a hybrid key", matches!(step, Step::Evict(_))),
        ("change locks a key", decision.is_some_and(|d| !before.endangered_by(d).is_empty())),
        ("too few cosigners", lacks_cosigners),
        ("absence for one ceremony", matches!(step, Step::Once(_))),
    ]
}
