//! The planner's properties, for generated clusters and the texts of generated files.

mod files;
mod incidents;
mod mandates;
mod mistakes;
mod scenario;
mod sequence;

use self::scenario::{Scenario, applied, compare, decisions, proposal, run};
use crate::{
    requests::{self, Request, allows},
    world::{self, Rng, cases},
};
use quorate_board::Notice;
use quorate_control::{
    decision::{Content, Decision, Step},
    desired::{Remark, Subject, export},
    diff::{self, Fact, diff},
    plan::{Phase, Progress, Standing, plan},
    snapshot::{Part, Snapshot},
};
use quorate_types::{Action, Revised, authority::proof::stated_effect};

#[test]
fn properties_hold_for_some_files() {
    cases(100, properties);
}

#[test]
#[ignore = "ci"]
fn properties_hold_for_thousands_of_files() {
    cases(2000, properties);
}

#[test]
#[ignore = "tool: 100,000 cases, which `.ci/long control` runs optimised"]
fn properties_hold_for_100_000_files() {
    cases(100_000, properties);
}

fn properties(rng: &mut Rng) {
    let scenario = Scenario::new(rng);
    applying_leaves_an_empty_plan(&scenario);
    every_setting_arrives(&scenario);
    any_part_is_safe_and_resumes(rng, &scenario);
    restrictions_get_through(&scenario);
    mandates::vetoes_give_nothing_back(rng, &scenario);
    matching_plans_behave_alike(rng, &scenario);
    unknown_is_drift(rng, &scenario);
    export_leaves_an_empty_plan(rng, &scenario);
}

fn applying_leaves_an_empty_plan(scenario: &Scenario) {
    let (_, again) = compare(&scenario.after, &scenario.file);
    assert!(again.items.is_empty(), "{:#?}", again.items);
}

/// The file was exported from `target`, so this is the round trip of added, changed and removed settings.
fn every_setting_arrives(scenario: &Scenario) {
    for change in diff(&scenario.after, &scenario.target) {
        let is_unstated = match (&change.before, &change.after) {
            (Some(Fact::Rotation(a)), Some(Fact::Rotation(b))) => a.every == b.every,
            (Some(Fact::Backup(a)), Some(Fact::Backup(b))) => {
                (&a.custodians, a.threshold) == (&b.custodians, b.threshold)
                    && (a.coverage == b.coverage || a.is_paused)
            }
            _ => match change.subject {
                diff::Subject::Reader(client)
                | diff::Subject::Approvals(_, Some(diff::Party::Client(client))) => {
                    scenario.after.is_revoked(&client)
                }
                _ => false,
            },
        };
        assert!(is_unstated, "{change:#?}\n{}", scenario.file.text);
    }
}

/// Decisions fail or cool off at random. Afterwards the signed plan still matches its file.
fn any_part_is_safe_and_resumes(rng: &mut Rng, scenario: &Scenario) {
    let Scenario { before, after, plan, .. } = scenario;
    // Issuers' members have no bridges and no guards.
    let named = scenario.requests.iter().filter(|request| request.statement.is_none());
    let forbidden: Vec<_> =
        named.clone().filter(|r| !allows(before, r) && !allows(after, r)).collect();
    let mut kept: Vec<_> = named.map(approved).collect();
    kept.retain(|r| allows(before, r) && allows(after, r) && !scenario.warns_of_interruption(r));
    let (steps, failures) = (plan.steps(), *rng.pick(&[0, 10, 30]));
    let fate = |_: &Decision| match rng.below(100) {
        drawn if drawn < failures => Progress::Failed,
        ..60 => Progress::InEffect,
        _ => Progress::Waiting,
    };
    let mut stopped = run(before, &steps, fate, |state| {
        let gained = forbidden.iter().find(|request| allows(state, request));
        assert!(gained.is_none(), "neither state allows {gained:?}\n{}", scenario.outline());
        let lost = kept.iter().find(|request| !allows(state, request));
        assert!(lost.is_none(), "both states allow {lost:?}\n{}", scenario.outline());
    });
    if plan.items.iter().all(|item| item.withheld.is_none()) {
        stopped.proposals = Ok(vec![proposal(steps, true)]);
        let (_, rest) = compare(&stopped, &scenario.file);
        assert_eq!(rest.unfinished[0].standing, Standing::Same, "{}", scenario.outline());
        let mut opposed = rest.unwanted.iter().chain(&rest.postponed);
        assert_eq!(opposed.find(|order| !plan.postponed.contains(order)), None);
    }
}

/// Every decision fails that only gives, as new keys and backups do while a node is offline.
fn restrictions_get_through(scenario: &Scenario) {
    let Scenario { before, after, plan, .. } = scenario;
    let fate = |decision: &Decision| match &decision.value {
        Content::Notice(Notice::ApprovalRule(_) | Notice::EndMandate(_) | Notice::Readers(_)) => {
            Progress::Waiting
        }
        Content::Order(order) if stated_effect(order).withdraws => Progress::Waiting,
        _ => Progress::Failed,
    };
    let state = run(before, &plan.steps(), fate, |_| ());
    let has_mandate = |cluster: &Snapshot| cluster.mandates.iter().flatten().next().is_some();
    assert!(!has_mandate(&state) || has_mandate(after), "{}", scenario.outline());
    // What a bridge is to replace stays until that is in effect.
    let is_kept = |request: &Request| {
        plan.items.iter().filter(|item| item.phase == Phase::Narrow).any(|item| {
            match &item.subject {
                Subject::Value(Revised::Access(key)) => *key == request.key,
                _ => true,
            }
        })
    };
    for request in scenario.requests.iter().map(approved).filter(|request| !allows(after, request))
    {
        let may_stay = is_kept(&request) && !after.is_revoked(&request.client);
        assert!(may_stay || !allows(&state, &request), "{request:?}\n{}", scenario.outline());
    }
}

/// Another operator's plan differs in one decision, or in the conditions of one grant.
fn matching_plans_behave_alike(rng: &mut Rng, scenario: &Scenario) {
    let Scenario { before, plan, .. } = scenario;
    let mut steps = plan.steps();
    let mismatch = plan.mismatch(before, &proposal(steps.clone(), false));
    assert!(mismatch.is_none(), "{}", scenario.outline());
    let own = applied(before, &steps);
    match own.access(&world::key_name(0)).cloned().filter(|access| !access.grants.is_empty()) {
        Some(mut access) if rng.chance(50) => {
            let to = rng.pick(&access.grants).to.clone();
            access.put(world::grant(rng, to));
            steps.push(own.draft(Action::SetAccess(access)).into());
        }
        _ if rng.chance(50) => drop(steps.pop()),
        _ => steps.push(Step::from(world::decision(rng, &own))),
    }
    let (other, mut inbox, mut plan) = (applied(before, &steps), before.clone(), plan.clone());
    let is_signed = rng.chance(50)
        && decisions(&steps).count() > 0
        && plan.items.iter().all(|i| i.withheld.is_none());
    inbox.proposals = Ok(vec![proposal(steps, is_signed)]);
    plan.compare_inbox(&inbox, &scenario.desired);
    if plan.unfinished[0].standing == Standing::Same {
        let differing =
            requests::sample(rng).into_iter().find(|r| allows(&own, r) != allows(&other, r));
        assert!(differing.is_none(), "the plans match, and differ in {differing:?}");
    }
}

fn unknown_is_drift(rng: &mut Rng, scenario: &Scenario) {
    let mut blind = scenario.after.clone();
    world::forget(&mut blind, *rng.pick(&Part::ALL));
    let plan = plan(&blind, &scenario.desired).unwrap();
    assert!(plan.items.is_empty() && plan.drift(&blind, &scenario.desired).is_some());
    assert!(export(&blind).is_err());
}

fn export_leaves_an_empty_plan(rng: &mut Rng, scenario: &Scenario) {
    let mut cluster = scenario.before.clone();
    cluster.enact(&world::decision(rng, &cluster));
    cluster.pass_waits();
    let text = export(&cluster).unwrap();
    let (desired, mut plan) = compare(&cluster, &scenario::parse(&text));
    // A file has one list of grants for all versions of a key, and cannot state that backups are paused.
    plan.items.retain(|item| {
        !matches!(&item.subject, Subject::Value(Revised::Access(key)) if !cluster.other_access(key).is_empty())
    });
    plan.remarks.retain(|remark| *remark != Remark::SpentSeeds);
    // No generated key or mandate is hybrid, so that rule stops them all.
    let keys = cluster.keys.iter().flatten();
    let rotations = keys.filter(|(_, key)| cluster.running_rotation(key).is_some()).count();
    let mandates = cluster.mandates.iter().flatten();
    let mandates = mandates.filter(|(_, held)| !cluster.is_void(&held.mandate.holder)).count();
    let stopped = plan.remarks.extract_if(.., |remark| {
        matches!(remark, Remark::RotationRefused { .. } | Remark::MandateRefused { .. })
    });
    let is_hybrid = cluster.rules.as_ref().unwrap().is_hybrid;
    assert_eq!(stopped.count(), if is_hybrid { rotations + mandates } else { 0 }, "{text}");
    assert_eq!(plan.drift(&cluster, &desired), None, "{plan:#?}\n{text}");
}

/// Returns a request with the approvals of all operators.
fn approved(request: &Request) -> Request {
    let mut request = request.clone();
    request.approved_by = (11..=13).map(world::public).collect();
    request
}
