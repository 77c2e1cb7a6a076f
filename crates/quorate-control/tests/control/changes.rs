//! Diffs and predictions tell what happens to requests, and their rows tell changes apart.

use crate::{
    requests::{self, Request, allows},
    world::{self, Rng, cases},
};
use quorate_board::{Notice, cooling};
use quorate_control::{
    decision::{Content, Step},
    diff::{Change, Party, Subject, diff},
    predict::predict,
    rows::{self, Row},
    snapshot::Snapshot,
};
use quorate_types::{Action, Grantee, KeyGrant, Millis, Required, SetAccess};
use std::collections::HashMap;

#[test]
fn signers_are_shown_what_happens_to_requests() {
    cases(1000, shows_what_happens);
}

#[test]
fn different_changes_never_render_alike() {
    renders_apart(1000);
}

#[test]
#[ignore = "tool: 100,000 cases, which `.ci/long control` runs optimised"]
fn properties_of_changes_hold_at_length() {
    cases(100_000, shows_what_happens);
    renders_apart(100_000);
}

fn shows_what_happens(rng: &mut Rng) {
    let now = world::snapshot(rng);
    let (steps, sample) = (steps(rng, &now), requests::sample(rng));
    let prediction = predict(&now, &steps);
    let [before, soon, late] = [&now, &prediction.immediately, &prediction.finally]
        .map(|cluster| Vec::from_iter(sample.iter().map(|request| allows(cluster, request))));
    let (net, events) = (diff(&now, &prediction.finally), &prediction.events);
    let immediate = || events.iter().filter(|e| (e.stage, e.wait) == (0, 0)).map(|e| &e.change);
    for (at, request) in sample.iter().enumerate() {
        if before[at] != soon[at] {
            assert!(immediate().any(|c| explains(c, request, soon[at])), "{request:?} {events:#?}");
        }
        if before[at] != late[at] {
            assert!(net.iter().any(|c| explains(c, request, late[at])), "{request:?} {net:#?}");
            let is_shown = events.iter().any(|e| explains(&e.change, request, late[at]));
            assert!(is_shown || now.cooling().next().is_some(), "{request:?} {events:#?}");
        }
        // Under a cooling-off, an order about grants gives nothing immediately, and delays no loss.
        if let [step] = &steps[..]
            && step.decisions[0].order().is_some_and(|o| matches!(o.action, Action::SetAccess(_)))
            && now.rules.as_ref().unwrap().waits.of(Some(&request.key)) > 0
        {
            assert!(before[at] || !soon[at], "an immediate gain: {request:?}");
            let is_alone =
                now.cooling().next().is_none() && now.other_access(&request.key).is_empty();
            assert!(late[at] || !soon[at] || !is_alone, "a late loss: {request:?}");
        }
    }
}

/// Returns one to three decisions, each drafted on the result of those before it.
fn steps(rng: &mut Rng, now: &Snapshot) -> Vec<Step> {
    let mut cluster = now.clone();
    let steps = (0..=rng.below(3)).map(|_| {
        let decision = world::decision(rng, &cluster);
        cluster.enact(&decision);
        cluster.now = cluster.now.plus(1000);
        Step { awaits_effect: rng.chance(30), ..decision.into() }
    });
    steps.collect()
}

/// Returns whether a change concerns a request, in the direction in which its answer has changed.
fn explains(change: &Change, request: &Request, is_allowed_after: bool) -> bool {
    let is_about_client = match &change.subject {
        Subject::Client(client)
        | Subject::Member(_, client)
        | Subject::Grant(_, Party::Client(client))
        | Subject::Approvals(_, Some(Party::Client(client))) => *client == request.client,
        Subject::Version(_, version) => *version == request.version && change.before.is_none(),
        Subject::Issuer(..) | Subject::Grant(..) | Subject::Approvals(..) | Subject::State(_) => {
            true
        }
        _ => false,
    };
    is_about_client
        && change.subject.key().is_none_or(|key| *key == request.key)
        && if is_allowed_after { change.direction.gives() } else { change.direction.withdraws() }
}

fn renders_apart(count: u64) {
    let (names, mut seen) = (world::founded(), HashMap::new());
    let mut last = names.clone();
    cases(count, |rng| {
        let next = world::snapshot(rng);
        for change in diff(&std::mem::replace(&mut last, next), &last) {
            let text = line(&rows::changes(&names, std::slice::from_ref(&change))[0]);
            assert_eq!(
                *seen.entry(text.clone()).or_insert_with(|| change.clone()),
                change,
                "{text}"
            );
        }
    });
}

/// Returns a row as a terminal shows it, which folds white space.
fn line(row: &Row) -> String {
    format!("{} {}", row.verb, Vec::from_iter(row.text().split_whitespace()).join(" "))
}

fn granting(context: &[(&str, &str)]) -> Action {
    let client = world::client(0);
    let mut grant = KeyGrant::new(Grantee::Client { client: client.client, name: client.name });
    for (name, value) in context {
        grant.required.push(Required { name: (*name).into(), value: Some((*value).into()) });
    }
    Action::SetAccess(SetAccess { name: world::key_name(0), revision: 0, grants: vec![grant] })
}

/// Returns a cluster with a cooling-off, whose key is granted for the context `app=billing`.
fn billing() -> Snapshot {
    let (mut cluster, nodes) = (world::founded(), world::committee(&[1, 2, 3], 2));
    cluster.enact(&cluster.draft(Action::CreateKey(world::creation(world::key_name(0), nodes))));
    cluster.enact(&cluster.draft(granting(&[("app", "billing")])));
    let rule = Notice::Rule(cooling::Rule { key: None, wait: 2 * Millis::DAY });
    cluster.enact(&cluster.decide(Content::Notice(rule)));
    cluster
}

fn shown(cluster: &Snapshot, steps: &[Step]) -> Vec<String> {
    rows::rows(cluster, &predict(cluster, steps)).iter().map(line).collect()
}

#[test]
fn signer_and_vetoer_see_an_immediate_lockout() {
    let mut cluster = billing();
    let typo = cluster.draft(granting(&[("app", "biling")]));
    let expected = [
        "LOSES client c0 [with context app=billing]: k0 (AT ONCE, despite the cooling-off)",
        "GAINS client c0 [with context app=biling]: k0 (WAITS 2 d)",
    ];
    assert_eq!(shown(&cluster, &[typo.clone().into()]), expected);
    cluster.submit(&typo);
    assert_eq!(shown(&cluster.before_submission(&typo.stamp.order), &[typo.into()]), expected);
}

#[test]
fn users_text_cannot_pass_for_conditions() {
    let cluster = billing();
    let text = |context: &[_]| shown(&cluster, &[cluster.draft(granting(context)).into()]);
    assert_ne!(text(&[("a", "1"), ("b", "2")]), text(&[("a", "1, with context b=2")]));
    assert_ne!(text(&[("a", "1=2")]), text(&[("a=1", "2")]));
    assert_ne!(text(&[("a", "1 2")]), text(&[("a", "1  2")]));
    assert!(
        text(&[("a", "\u{1b}[2K\u{202e}")])
            .concat()
            .chars()
            .all(|c| c.is_ascii() && !c.is_control())
    );
}

#[test]
fn access_that_a_plan_takes_back_is_shown() {
    let (cluster, mut later) = (billing(), billing());
    let open = cluster.draft(granting(&[]));
    later.enact(&open);
    let close = Step { awaits_effect: true, ..later.draft(granting(&[("app", "billing")])).into() };
    let prediction = predict(&cluster, &[open.into(), close]);
    assert_eq!(diff(&cluster, &prediction.finally), []);
    let verbs = rows::rows(&cluster, &prediction).into_iter().map(|row| (row.verb, row.stage));
    assert_eq!(Vec::from_iter(verbs), [("WIDENS", 0), ("NARROWS", 1)]);
}

#[test]
fn bridge_is_marked_as_temporary() {
    let nobody =
        Action::SetAccess(SetAccess { name: world::key_name(0), revision: 0, grants: Vec::new() });
    let mut cluster = billing();
    cluster.enact(&cluster.draft(nobody.clone()));
    let (bridge, mut later) = (cluster.draft(granting(&[])), cluster.clone());
    later.enact(&bridge);
    let expected = [
        "GAINS client c0, held only while this plan runs: k0 (WAITS 2 d)",
        "LOSES client c0, held only while this plan runs: k0",
    ];
    assert_eq!(shown(&cluster, &[bridge.into(), later.draft(nobody).into()]), expected);
}
