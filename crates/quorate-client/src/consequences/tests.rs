use super::{orders::replacement, rules::without_approvers, *};
use crate::board::CoolingRule;
use quorate_board::approvals::{Approver, Rule};
use quorate_crypto::{IdentityKey, PublicKey};
use quorate_types::{
    Action, Grantee, GroupMember, KeyGrant, Operation, Required, RequiredClaim, SetAccess,
    SetGroup, SetKeyState, authority::meet::effect,
};
use std::time::Duration;

fn public(n: u8) -> PublicKey {
    IdentityKey::from_seed(&[n; 32]).public()
}

fn web() -> Grantee {
    Grantee::Group("web".parse().unwrap())
}

/// A cluster with a cooling-off, in which group `web` needs one of two approvers for key `k`.
fn scene() -> Scene {
    let mut scene = Scene::default();
    scene.cooling.rules.push(CoolingRule {
        key: None,
        wait: Duration::from_secs(9),
        nodes: vec![],
    });
    scene.operators = vec![public(1), public(2)];
    let approver = |n| Approver { key: public(n), name: "op".parse().unwrap(), is_operator: true };
    let (key, approvers) = ("k".parse().unwrap(), vec![approver(1), approver(2)]);
    scene.approval_rules.push(Rule {
        key,
        grantee: Some(web()),
        needed: 1,
        approvers,
        replaces: vec![],
    });
    scene
}

fn granting(edit: impl FnOnce(&mut KeyGrant)) -> Action {
    let mut grant = KeyGrant::new(web());
    edit(&mut grant);
    Action::SetAccess(SetAccess { name: "k".parse().unwrap(), revision: 1, grants: vec![grant] })
}

fn accepting(users: &[&str]) -> Action {
    granting(|grant| grant.claims = vec![RequiredClaim::new("user", users).unwrap()])
}

fn onsets(found: &[Consequence]) -> Vec<(&str, Onset)> {
    found.iter().map(|loss| (loss.who.as_str(), loss.when)).collect()
}

#[test]
fn losses_are_named_exactly_where_nodes_withdraw() {
    let mut values = vec![granting(|_| ())];
    values.extend([&[][..], &["ada"], &["bob"], &["ada", "bob"]].map(accepting));
    for n in [1, 2] {
        values.push(granting(|grant| grant.limits.per_day = Some(n)));
        values.push(granting(|grant| grant.limits.per_minute = Some(n)));
        values.push(granting(|grant| grant.until = Some(Millis(n.into()))));
    }
    for value in [None, Some("x".into()), Some("y".into())] {
        values
            .push(granting(|grant| grant.required = vec![Required { name: "app".into(), value }]));
    }
    for operation in [Operation::Sign, Operation::SignDigest] {
        values.push(granting(|grant| grant.operations = vec![operation]));
    }
    let scene = scene();
    for before in &values {
        for after in &values {
            let found = replacement(&scene, before, after);
            assert_eq!(!found.is_empty(), effect(before, after).withdraws, "{before:?} {after:?}");
        }
    }
}

#[test]
fn replacing_a_caller_warns_of_the_lockout() {
    let (before, after) = (accepting(&["ada\u{1b}[2K"]), accepting(&["bob"]));
    let found = replacement(&scene(), &before, &after);
    assert_eq!(onsets(&found), [("group web", Onset::DespiteWait); 2]);
    let text = found[0].to_string();
    assert!(text.contains("ada") && text.contains("--add-claim") && !text.contains('\u{1b}'));
    let without_wait = replacement(&Scene::default(), &before, &after);
    assert_eq!(onsets(&without_wait), [("group web", Onset::AtOnce)]);
}

#[test]
fn a_change_of_members_changes_approvals() {
    let with = |n, name: &str| {
        let members = vec![GroupMember { client: public(n), name: name.parse().unwrap() }];
        Action::SetGroup(SetGroup { members, ..SetGroup::initial("web".parse().unwrap()) })
    };
    assert_eq!(
        onsets(&replacement(&scene(), &with(7, "old"), &with(8, "new"))),
        [
            ("client old", Onset::DespiteWait),
            ("key k", Onset::WithEffect),
            ("client new", Onset::AtOnce)
        ]
    );
}

#[test]
fn a_deletion_stops_uses_before_its_date() {
    let before = SetKeyState::initial("k".parse().unwrap());
    let after = Action::SetKeyState(SetKeyState { deletion: Some(Millis(5)), ..before.clone() });
    assert_eq!(
        onsets(&replacement(&scene(), &Action::SetKeyState(before), &after)),
        [("every client", Onset::AtOnce), ("every client", Onset::At(Millis(5)))]
    );
}

#[test]
fn the_last_approver_takes_the_key_along() {
    let (mut scene, leaves) = (scene(), |approver: &Approver| approver.key == public(1));
    assert_eq!(without_approvers(&scene, leaves, Onset::AtOnce), []);
    scene.operators.pop();
    let found = without_approvers(&scene, leaves, Onset::AtOnce);
    assert_eq!(onsets(&found), [("group web", Onset::AtOnce)]);
    assert!(found[0].to_string().ends_with("require-approval k --group web --approver NAME"));
}
