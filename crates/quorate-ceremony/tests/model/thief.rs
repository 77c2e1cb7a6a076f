//! A second model, of stolen identities and what their thief knows (`docs/protocol/epochs.md`).
//!
//! The first model shows that no order of messages loses or mixes epochs. This one has a single
//! epoch for each order, and adds copies of disks, renewals, halts and the owner's rule. Nodes keep
//! and erase secrets by the crate's own `EpochHistory`. The other rules are stated here again.

mod checked;
mod home;
mod scenario;
mod state;

use checked::{ACCOUNT, CAN_CLOSE, Checked, HELD, SECRET};
use scenario::{Flaw, Scenario, successor};
use stateright::{Checker, Model};
use std::time::Instant;

/// Visits every state, and says how many there are.
fn holds(what: &str, scenario: Scenario) {
    let begun = Instant::now();
    let checker = Checked { scenario, only: None }.checker().spawn_bfs().join();
    let (states, seconds) = (checker.unique_state_count(), begun.elapsed().as_secs_f32());
    println!("{what}: {states} states, {seconds:.1} s");
    checker.assert_properties();
}

/// Asserts that the model finds a path to a state in which the invariant is broken.
fn broken(flaw: Flaw, invariant: &'static str, scenario: Scenario) {
    let model = Checked { scenario: scenario.with(flaw), only: Some(invariant) };
    let checker = model.checker().spawn_bfs().join();
    let path = checker.discovery(invariant).unwrap_or_else(|| panic!("{flaw:?} is not found"));
    let states = checker.unique_state_count();
    println!("{flaw:?}: {invariant} within {states} states, by {:?}", path.into_actions());
}

/// A key whose first `count` nodes are renewed in turn.
fn renewals(n: usize, t: usize, count: usize) -> Scenario {
    (1..=count).fold(Scenario::born(n, t, n), |scenario, node| scenario.replace(&[node]))
}

/// Node 4 has missed its share, and still has the ceremony key that opens it.
fn one_has_missed_its_share() -> Scenario {
    Scenario::born(4, 2, 3).missed_by(4).replace(&[1])
}

#[test]
fn renewals_outdate_copies() {
    holds("2 of 3, a whole round", renewals(3, 2, 3));
    holds("3 of 5, one renewal", renewals(5, 3, 1));
    holds("2 of 4, a missed share", one_has_missed_its_share());
}

#[test]
fn every_broken_rule_of_renewals_is_found() {
    broken(
        Flaw::BeginsWithoutProofs,
        CAN_CLOSE,
        Scenario::born(3, 2, 2).missed_by(3).replace(&[1]),
    );
    broken(Flaw::OldIdentityVouches, SECRET, renewals(3, 2, 1));
    broken(Flaw::FewReportsSuffice, SECRET, renewals(3, 2, 1));
    broken(Flaw::ReportOmitsCeremonyKeys, SECRET, one_has_missed_its_share());
    broken(Flaw::OldHomeIsKept, SECRET, renewals(3, 2, 2));
    broken(Flaw::ErasesBeforeRecord, HELD, renewals(3, 2, 2));
}

/// The thief has `t` old identities. Operators halt all dealing to them, and replace both.
fn known_theft() -> Scenario {
    Scenario::born(4, 2, 4).copied(&[1, 2]).halt(&[1, 2]).replace(&[1, 2])
}

/// The thief has three old identities, of which operators suspect one.
fn wider_theft() -> Scenario {
    Scenario::born(5, 2, 4).copied(&[1, 2, 3]).halt(&[1])
}

#[test]
fn a_halt_keeps_what_is_not_yet_stolen() {
    holds("2 of 4, two copies", known_theft());
    holds("2 of 5, three copies of stopped nodes", wider_theft().stopped(&[1, 2, 3]));
}

/// The thief acknowledges the halt in the copied nodes' names, and keeps it from their processes.
#[test]
fn no_acknowledgement_proves_that_copied_nodes_halt() {
    broken(Flaw::None, SECRET, wider_theft());
}

#[test]
fn every_broken_rule_of_halts_is_found() {
    broken(Flaw::OnlyPrepareChecks, SECRET, known_theft());
    broken(Flaw::FewReportsSuffice, SECRET, known_theft());
    broken(Flaw::HaltLooksAtList, SECRET, wider_theft().stopped(&[1, 2, 3]));
}

/// Four of six, with three own nodes. All other identities are hostile, also future ones.
fn owned() -> Scenario {
    Scenario::born(6, 4, 5).owner(&[1, 2, 3, successor(1)])
}

fn lowered() -> Scenario {
    owned().threshold(3)
}

/// A provider's machine gets the index of an own node.
fn usurped() -> Scenario {
    owned().replace(&[3])
}

fn renewed_and_lowered() -> Scenario {
    owned().replace(&[1]).threshold(3)
}

#[test]
#[ignore = "ci"]
fn outside_nodes_get_no_key_under_the_rule() {
    holds("4 of 6, a lower threshold", lowered());
    holds("4 of 6, a fourth outside node", usurped());
    holds("4 of 6, an own node renewed", renewed_and_lowered());
    // Old and new outside identities together are more than `t`.
    holds("4 of 6, outside nodes renewed", owned().replace(&[4, 5]).threshold(3));
}

#[test]
fn every_broken_rule_of_owners_is_found() {
    broken(Flaw::OnlyPrepareChecks, SECRET, lowered());
    broken(Flaw::FewReportsSuffice, SECRET, lowered());
    broken(Flaw::ShapeTakesOldThreshold, SECRET, lowered());
    broken(Flaw::OwnByIndex, SECRET, usurped());
    broken(Flaw::SuccessorLacksRule, SECRET, renewed_and_lowered());
    broken(Flaw::AccountOmitsFailedMoves, ACCOUNT, lowered());
}
