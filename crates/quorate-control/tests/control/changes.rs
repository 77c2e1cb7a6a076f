//! Diffs and predictions tell what happens to requests, and their rows tell changes apart.

use crate::{
    requests::{self, Request, allows},
    world::{self, Rng, cases},
};
use quorate_board::{Notice, cooling, mandate::EndMandate};
use quorate_control::{
    decision::{Content, Step},
    diff::{Change, Direction, Party, Subject, diff},
    predict::predict,
    rows::{self, Row},
    snapshot::{MandateState, Proposal, Snapshot},
};
use quorate_recovery::{BackupOrder, Generation};
use quorate_types::{
    Action, CreateKey, Grant, Grantee, Hash, KeyGrant, KeyVersion, Millis, Required, RotateKey,
    SetAccess, SetGroup, mandate::Mandate,
};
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

fn directions(before: &Snapshot, after: &Snapshot) -> Vec<Direction> {
    diff(before, after).iter().map(|change| change.direction).collect()
}

#[test]
fn version_widens_and_waits_if_it_is_more_exposed() {
    let (before, name) = (billing(), world::key_name(0));
    let placed = |nodes: &[u16], t| world::creation(name.clone(), world::committee(nodes, t));
    let mut exportable = placed(&[1, 2, 3], 2);
    exportable.rights.exportable = true;
    for (terms, direction) in [
        (placed(&[1, 2, 3], 3), Some(Direction::Narrows)),
        (placed(&[1, 2, 3, 4], 2), Some(Direction::Widens)),
        (placed(&[1, 2, 4], 2), Some(Direction::Both)),
        (exportable, Some(Direction::Widens)),
        (CreateKey { first_number: 5000, ..placed(&[1, 2, 3], 2) }, None),
        (CreateKey { first_number: 1 << 50, ..placed(&[1, 2, 3], 2) }, Some(Direction::Neither)),
    ] {
        let next = CreateKey { version: KeyVersion::new(2).unwrap(), ..terms.clone() };
        let waits = before.wait(&before.draft(Action::CreateKey(next))) > 0;
        assert_eq!(waits, direction.is_some_and(Direction::gives), "{terms:?}");
        let mut after = before.clone();
        let key = after.keys.as_mut().unwrap().get_mut(&name).unwrap();
        key.versions.get_mut(&KeyVersion::FIRST).unwrap().terms = terms;
        assert_eq!(directions(&before, &after), Vec::from_iter(direction));
    }
}

#[test]
fn withdrawn_grant_delays_joiners_until_it_expires() {
    let (mut cluster, name, group) = (world::founded(), world::key_name(0), world::group_name(0));
    let create = world::creation(name.clone(), world::committee(&[1, 2, 3], 2));
    cluster.enact(&cluster.draft(Action::CreateKey(create)));
    let rule = Notice::Rule(cooling::Rule { key: Some(name.clone()), wait: Millis::DAY });
    cluster.enact(&cluster.decide(Content::Notice(rule)));
    let access = |grants| Action::SetAccess(SetAccess { name: name.clone(), revision: 0, grants });
    let grant = cluster.draft(access(vec![KeyGrant::new(Grantee::Group(group.clone()))]));
    assert_eq!(cluster.submit(&grant), Millis::DAY);
    cluster.pass_waits();
    cluster.enact(&cluster.draft(access(Vec::new())));
    let joined = SetGroup { members: vec![world::client(0)], ..SetGroup::initial(group) };
    let join = cluster.draft(Action::SetGroup(joined));
    assert_eq!(cluster.wait(&join), Millis::DAY);
    cluster.now = grant.order().unwrap().expires_at.plus(1);
    assert_eq!(cluster.wait(&join), 0);
}

#[test]
fn later_backup_order_counts_and_widens_by_a_new_custodian() {
    cases(1, |rng| {
        let order = std::iter::repeat_with(|| world::backup(rng)).find(|b| b.generation.is_some());
        let order = order.unwrap();
        let cards = order.generation.as_ref().unwrap().custodians();
        let ordered = |cluster: &Snapshot, revision: u64, custodians: usize, at: u64| {
            let mut after = Snapshot { now: world::NOW.plus(at), ..cluster.clone() };
            let end = world::NOW.plus(365 * Millis::DAY);
            let generation =
                Some(Generation::new(1, 2, cards[..custodians].to_vec(), end).unwrap());
            let next = BackupOrder { revision, generation, ..order.clone() };
            after.enact(&after.decide(Content::Backup(next)));
            after
        };
        let before = ordered(&world::founded(), 2, 3, 1);
        assert_eq!(directions(&before, &ordered(&before, 1, 4, 0)), []);
        for (revision, at) in [(3, 0), (1, 2)] {
            let after = ordered(&before, revision, 4, at);
            assert_eq!(directions(&before, &after), [Direction::Widens]);
            assert_eq!(directions(&after, &before), [Direction::Narrows]);
        }
    });
}

#[test]
fn only_a_later_revision_replaces_ends_or_renews_a_mandate() {
    cases(1, |rng| {
        let (mut cluster, first) =
            (world::founded(), Mandate { revision: 2, ..world::mandate(rng) });
        cluster.enact(&cluster.decide(Content::Notice(Notice::Mandate(first.clone()))));
        // Two of its three signers leave.
        cluster.roster.operators[0].key = world::public(14);
        cluster.roster.operators[1].key = world::public(15);
        let revised = |revision| Notice::Mandate(Mandate { revision, ..first.clone() });
        let end =
            |revision| Notice::EndMandate(EndMandate { prefix: first.prefix.clone(), revision });
        for (notice, state) in [
            (revised(1), Some(MandateState::Unsigned)),
            (revised(2), Some(MandateState::Unsigned)),
            (end(1), Some(MandateState::Unsigned)),
            (revised(3), Some(MandateState::InForce)),
            (end(3), None),
        ] {
            cluster.enact(&cluster.decide(Content::Notice(notice)));
            let held = cluster.mandates.as_ref().unwrap().get(&first.prefix);
            assert_eq!(held.map(|held| cluster.mandate_state(held)), state);
        }
    });
}

#[test]
fn waiting_order_and_its_signed_sequel_outlast_orders_about_other_subjects() {
    let (mut cluster, mut later) = (billing(), billing());
    let open = cluster.draft(granting(&[]));
    cluster.submit(&open);
    later.enact(&open);
    let close = later.draft(granting(&[("app", "other")]));
    later.enact(&close);
    cluster.enact(&cluster.draft(Action::SetGroup(SetGroup::initial(world::group_name(0)))));
    assert!(cluster.cooling().eq([&open]));
    let steps = vec![open.into(), Step { awaits_effect: true, ..close.into() }];
    let plan =
        Proposal { id: Hash([1; 32]), steps, is_plan: true, is_signed: true, authors: vec![] };
    cluster.proposals = Ok(vec![plan]);
    assert_eq!(diff(&cluster.expected(), &later), []);
}

#[test]
fn schedule_names_its_clients_and_runs_until_its_end() {
    let (name, client, until) =
        (world::key_name(0), world::client(9), world::NOW.plus(90 * Millis::DAY));
    let mut create = world::creation(name.clone(), world::committee(&[1, 2, 3], 2));
    create.version = KeyVersion::new(2).unwrap();
    create.grants.push(Grant { client: client.client, name: client.name, expires_at: until });
    for (times, now, is_running) in
        [(0, world::NOW, false), (5, world::NOW, true), (5, until, false)]
    {
        let rotate =
            RotateKey { create: create.clone(), from: world::NOW, every: 86_400, times, until };
        let mut cluster = Snapshot { now, ..billing() };
        cluster.enact(&cluster.draft(Action::RotateKey(rotate)));
        assert_eq!(cluster.client(&client.client).is_some(), times > 0);
        assert_eq!(cluster.running_rotation(cluster.key(&name).unwrap()).is_some(), is_running);
    }
}

#[test]
fn new_group_is_a_change_without_members() {
    let (mut after, name) = (world::founded(), world::group_name(9));
    after.enact(&after.draft(Action::SetGroup(SetGroup::initial(name.clone()))));
    let subjects = diff(&world::founded(), &after).into_iter().map(|change| change.subject);
    assert_eq!(Vec::from_iter(subjects), [Subject::Group(name)]);
}

#[test]
fn part_that_was_not_requested_is_not_called_unread() {
    use quorate_control::snapshot::Part;
    let mut cluster = Snapshot::unobserved(world::empty().cluster, world::NOW);
    world::forget(&mut cluster, Part::Keys);
    assert!(cluster.unread().map(|(part, _)| part).eq([Part::Keys]));
}
