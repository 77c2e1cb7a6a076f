use super::{orders::replacement, rules::without_approvers, *};
use quorate_board::approvals::{Approver, Rule};
use quorate_control::{
    decision::{Decided, Stamp},
    snapshot::Snapshot,
};
use quorate_fixtures::{Genesis, coordinator_entry, node_entry, operator_entry, public};
use quorate_types::{
    Action, Grantee, GroupMember, KeyGrant, NodeEntry, Operation, Required, RequiredClaim,
    SetAccess, SetGroup, SetKeyState, authority::meet::effect,
};

fn web() -> Grantee {
    Grantee::Group("web".parse().unwrap())
}

/// A cluster in which group `web` needs one of two approvers for key `k`.
fn cluster() -> Snapshot {
    let name = |kind: &str, n: u8| format!("{kind}-{n}").parse().unwrap();
    let node = |n: u8| NodeEntry { identity: public(10 + n), ..node_entry(n, "Alpenhost", "CH") };
    let rosters = Genesis::of((1..=3).map(node))
        .named("cluster-1")
        .written_at(Millis(1))
        .coordinators([coordinator_entry("coordinator-1", "127.0.0.1:7400", 20)])
        .operators(2, [operator_entry("op-1", 1), operator_entry("op-2", 2)])
        .cluster();
    let approver = |n| Approver { key: public(n), name: name("op", n), is_operator: true };
    let (key, approvers) = ("k".parse().unwrap(), vec![approver(1), approver(2)]);
    let value = Rule { key, grantee: Some(web()), needed: 1, approvers, replaces: vec![] };
    let approvals = Ok(vec![Decided { value, stamp: Stamp::default() }]);
    Snapshot { approvals, ..Snapshot::unobserved(rosters.into(), Millis(0)) }
}

fn granting(edit: impl FnOnce(&mut KeyGrant)) -> Action {
    let mut grant = KeyGrant::new(web());
    edit(&mut grant);
    Action::SetAccess(SetAccess { name: "k".parse().unwrap(), revision: 1, grants: vec![grant] })
}

fn accepting(users: &[&str]) -> Action {
    let claim = match users {
        [] => RequiredClaim::any("user"),
        users => RequiredClaim::new("user", users),
    };
    granting(|grant| grant.claims = vec![claim.unwrap()])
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
    let (cluster, signing) =
        (cluster(), granting(|grant| grant.operations = vec![Operation::Sign]));
    let operations = |action: &Action| match action {
        Action::SetAccess(access) => access.grants[0].operations.clone(),
        _ => unreachable!("all values are grants"),
    };
    for before in &values {
        for after in &values {
            let found = replacement(&cluster, before, after, Onset::AtOnce);
            // Nodes count this as a withdrawal, but a signing key has no other operation to lose.
            let names_the_purpose = *after == signing && operations(before).is_empty();
            let loses = effect(before, after).withdraws && !names_the_purpose;
            assert_eq!(!found.is_empty(), loses, "{before:?} {after:?}");
        }
    }
}

#[test]
fn replacing_a_caller_warns_of_the_lockout() {
    let (before, after) = (accepting(&["ada\u{1b}[2K"]), accepting(&["bob"]));
    let found = replacement(&cluster(), &before, &after, Onset::DespiteWait);
    assert_eq!(onsets(&found), [("group web", Onset::DespiteWait); 2]);
    let text = found[0].to_string();
    assert!(text.contains("ada") && text.contains("--add-claim") && !text.contains('\u{1b}'));
    let without_wait = replacement(&cluster(), &before, &after, Onset::AtOnce);
    assert_eq!(onsets(&without_wait), [("group web", Onset::AtOnce)]);
}

#[test]
fn a_change_of_members_changes_approvals() {
    let with = |n, name: &str| {
        let members = vec![GroupMember { client: public(n), name: name.parse().unwrap() }];
        Action::SetGroup(SetGroup { members, ..SetGroup::initial("web".parse().unwrap()) })
    };
    assert_eq!(
        onsets(&replacement(&cluster(), &with(7, "old"), &with(8, "new"), Onset::DespiteWait)),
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
        onsets(&replacement(&cluster(), &Action::SetKeyState(before), &after, Onset::AtOnce)),
        [("every client", Onset::AtOnce), ("every client", Onset::At(Millis(5)))]
    );
}

#[test]
fn the_last_approver_takes_the_key_along() {
    let (mut cluster, leaves) = (cluster(), |approver: &Approver| approver.key == public(1));
    assert_eq!(without_approvers(&cluster, leaves, Onset::AtOnce), []);
    cluster.roster.operators.pop();
    let found = without_approvers(&cluster, leaves, Onset::AtOnce);
    assert_eq!(onsets(&found), [("group web", Onset::AtOnce)]);
    assert!(found[0].to_string().ends_with("require-approval k --group web --approver NAME"));
}
