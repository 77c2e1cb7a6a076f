//! A quorum cannot fill a section with rules that wait.

use super::*;
use quorate_board::{approvals, hybrid, owner};

fn propose(world: &World, notice: Notice) -> Result<Hash, Fault> {
    world.clock.pass(1);
    let posting = draft(world, notice, HOUR);
    post(&world.nodes[0].core, &posting, &THIEVES).map(|_| posting.hash())
}

/// Proposes one more rule than `cap`, and expects that only the last is refused.
fn fill(world: &World, cap: usize, notice: &Notice) {
    (0..cap).for_each(|_| _ = propose(world, notice.clone()).unwrap());
    let refusal = propose(world, notice.clone()).unwrap_err().message;
    assert!(refusal.contains(&format!("at most {cap} waiting")), "{refusal}");
}

#[test]
fn full_cap_keeps_no_restriction_out() {
    let world = ruled();
    fill(&world, 128, &Notice::HybridRule(hybrid::Rule { is_required: false }));
    let required = propose(&world, Notice::HybridRule(hybrid::Rule { is_required: true })).unwrap();
    assert!(cooling::has_passed(&world.nodes[0].core.local, &required));
}

#[test]
fn vetoed_rules_fill_their_cap_for_a_month() {
    let world = ruled();
    let end = Notice::OwnerRule(owner::Rule::default());
    fill(&world, 128, &end);
    veto(&world, 0, CAROL, None, HOUR).unwrap();
    world.clock.pass(2 * WAIT);
    assert!(propose(&world, end.clone()).is_err());
    world.clock.pass(MONTH);
    propose(&world, end).unwrap();
}

#[test]
#[ignore = "long"]
fn waiting_ends_of_approval_rules_are_capped() {
    let end = approvals::Rule {
        key: KEY.parse().unwrap(),
        grantee: None,
        needed: 0,
        approvers: Vec::new(),
        replaces: vec![Hash([1; 32])],
    };
    fill(&ruled(), 3072, &Notice::ApprovalRule(end));
}
