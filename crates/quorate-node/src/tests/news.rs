//! What a node tells of its changes.

use super::{access::group, fixture::*};
use crate::{clock::Clock, journal::Journal, orders, records::tag, views::news};
use quorate_board::{
    call::Viewer,
    news::{Answer, Coverage, Cursor, Mark, Question},
    retirement,
};
use quorate_store::{Batch, MemStore, Store, Tree};
use quorate_types::*;
use std::sync::Arc;

fn question(client: u8, since: Option<Cursor>, names: &[&str]) -> Question {
    let viewer = Viewer { key: public(client), statements: Vec::new() };
    let names = names.iter().map(|name| name.parse().unwrap()).collect();
    Question { nonce: [client; 32], viewer, since, names }
}

/// Asks the first node.
pub(super) fn ask(world: &World, client: u8, since: Option<Cursor>, names: &[&str]) -> Answer {
    let question = question(client, since, names);
    let answer = news::answer(&world.nodes[0].core, &question).unwrap();
    let (fingerprint, roster) = (world.cluster.fingerprint(), world.cluster.roster());
    assert!(answer.answers(&question.to_bytes(), fingerprint, roster));
    answer.body
}

/// Returns the changed keys, and moves the cursor on.
fn follow(world: &World, client: u8, cursor: &mut Cursor) -> Vec<(String, Mark)> {
    let answer = ask(world, client, Some(*cursor), &[]);
    assert_eq!(answer.coverage, Coverage::Whole);
    *cursor = answer.cursor;
    answer.changed.into_iter().map(|(name, mark)| (name.to_string(), mark)).collect()
}

fn submit(world: &World, action: Action) {
    let mut order = world.order(action, Hash::default());
    order.issued_at = world.clock.now().wall;
    order.expires_at = order.issued_at.plus(Millis::DAY);
    let order = world.signed(order, &[101, 103]);
    orders::submit(&world.nodes[0].core.orders, &order.to_bytes()).unwrap();
}

fn set_state(world: &World, revision: u64, aliases: &[&str]) {
    let aliases = aliases.iter().map(|alias| alias.parse().unwrap()).collect();
    let state = SetKeyState { revision, aliases, ..SetKeyState::initial(KEY.parse().unwrap()) };
    submit(world, Action::SetKeyState(state));
}

fn grant_only(world: &World, revision: u64, to: Grantee) {
    let (name, grants) = (KEY.parse().unwrap(), vec![KeyGrant::new(to)]);
    submit(world, Action::SetAccess(SetAccess { name, revision, grants }));
}

fn client(n: u8) -> Grantee {
    Grantee::Client { client: public(n), name: "app".parse().unwrap() }
}

#[test]
fn changes_reach_only_those_with_a_grant() {
    let world = World::with_key();
    let [mut own, mut other] = [50, 51].map(|client| ask(&world, client, None, &[]).cursor);
    assert_eq!(follow(&world, 50, &mut own), []);
    set_state(&world, 1, &[]);
    world.give_birth(&world.create("second", 1, Hash::default()));
    let changed = follow(&world, 50, &mut own);
    let shown: Vec<_> = changed.iter().map(|(n, m)| (&**n, m.version, m.state.revision)).collect();
    assert_eq!(shown, [(KEY, 1, 1), ("second", 1, 0)]);
    assert_eq!(changed[0].1.epoch, world.record().certificate.public.epoch.number);
    assert_eq!((follow(&world, 50, &mut own), follow(&world, 51, &mut other)), (vec![], vec![]));
}

#[test]
fn lost_grant_is_the_last_news_of_a_key() {
    let world = World::with_key();
    group(&world, 1, |_| {});
    let mut cursors = [50, 51, 52].map(|client| (client, ask(&world, client, None, &[]).cursor));
    let mut told = || {
        cursors.each_mut().map(|(client, cursor)| {
            follow(&world, *client, cursor).pop().map(|(_, mark)| (mark.is_own, mark.access))
        })
    };
    grant_only(&world, 1, Grantee::Group("web".parse().unwrap()));
    assert_eq!(told(), [Some((false, 0)), None, Some((true, 1))]);
    grant_only(&world, 2, client(51));
    assert_eq!(told(), [None, Some((true, 2)), Some((false, 0))]);
    set_state(&world, 1, &[]);
    assert_eq!(told(), [None, Some((true, 2)), None]);
}

#[test]
fn marks_show_only_what_lookups_would() {
    let world = World::with_key();
    set_state(&world, 1, &["pay"]);
    let marks = |client| ask(&world, client, None, &[KEY, "pay", "free"]).named;
    let [key, alias, free] = marks(50).try_into().unwrap();
    assert_eq!(alias, Mark { alias_of: Some(KEY.parse().unwrap()), ..key.clone() });
    assert_eq!((key.is_own, key.state.revision, free), (true, 1, Mark::BLANK));
    let public = Mark { version: 1, epoch: key.epoch, state: key.state, ..Mark::BLANK };
    assert_eq!(marks(51), [public, Mark::BLANK, Mark::BLANK]);
    assert_eq!(marks(59), [Mark::BLANK; 3], "a stranger");
}

#[test]
fn retirement_is_public_and_tags_are_not() {
    let world = World::with_key();
    let initial = SetKeyState::initial(KEY.parse().unwrap());
    let public = SetKeyState { revision: 1, disabled: Disabled::All, ..initial };
    let state = SetKeyState {
        description: "salaries".into(),
        tags: vec![Tag {
            name: TagName::new("team").unwrap(),
            value: TagValue::new("hr").unwrap(),
        }],
        aliases: vec!["pay".parse().unwrap()],
        ..public.clone()
    };
    submit(&world, Action::SetKeyState(state));
    let shown = |client, name: &str| {
        let Question { nonce, viewer, .. } = question(client, None, &[]);
        let question = retirement::Question { nonce, viewer, name: name.parse().unwrap() };
        let answer = news::retirement(&world.nodes[0].core, &question).unwrap();
        let (fingerprint, roster) = (world.cluster.fingerprint(), world.cluster.roster());
        assert!(answer.answers(&question.to_bytes(), fingerprint, roster));
        answer.body.state
    };
    assert_eq!(shown(51, KEY), Some(public));
    assert_eq!([shown(51, "pay"), shown(51, "free"), shown(59, KEY)], [None, None, None]);
}

#[test]
fn restart_and_new_group_break_the_cursor() {
    let mut world = World::with_key();
    let cursor = ask(&world, 50, None, &[]).cursor;
    group(&world, 1, |_| {});
    assert_eq!(ask(&world, 50, Some(cursor), &[]).coverage, Coverage::Whole);
    group(&world, 2, |group| group.members[0].client = public(50));
    let Answer { coverage, cursor, .. } = ask(&world, 50, Some(cursor), &[]);
    assert_eq!(coverage, Coverage::Broken);

    world.start_again(0, LIMITS);
    let cursor = Some(Cursor { next: 0, ..cursor });
    let refusal = news::answer(&world.nodes[0].core, &question(50, cursor, &[])).unwrap_err();
    assert!(refusal.message.contains("quarantined"), "{refusal}");
    world.acquaint(0);
    assert_eq!(ask(&world, 50, cursor, &[]).coverage, Coverage::Broken);
}

#[test]
fn journal_admits_what_it_has_forgotten() {
    let journal = Journal::new(Arc::new(MemStore::default()));
    let change = |batch: Batch, number: u32| {
        let place = [&[tag::KEY_STATE][..], format!("k{number}").as_bytes()].concat();
        batch.put(Tree::Orders, place, [0])
    };
    for first in [0, 3000, 6000] {
        journal.commit((first..first + 3000).fold(Batch::new(), change)).unwrap();
    }
    let count = |from| journal.read(from, 1000).map(|changes| changes.len());
    assert_eq!([807, 808, 8999, 9000, 9001].map(count), [None, Some(1000), Some(1), Some(0), None]);
    journal.commit(Batch::new().put(Tree::Orders, [tag::VERDICT, 0], [1])).unwrap();
    assert_eq!(count(9000), None);
}

#[test]
fn summaries_differ_in_what_a_node_lacks() {
    let world = World::with_key();
    let summary = |i: usize| news::summary(&world.nodes[i].core, true).unwrap();
    let (before, peer) = (summary(0), summary(1));
    assert_eq!(before.orders_digest, peer.orders_digest);
    assert_eq!(before.epochs_digest, peer.epochs_digest);
    world.acquaint(0);
    world.bring(0, &world.ask()).unwrap();
    assert_eq!(summary(0), before, "visits and uses are no changes");

    set_state(&world, 1, &[]);
    let after = summary(0);
    assert!(after.changes > before.changes && after.orders_digest != peer.orders_digest);
    assert_eq!(after.epochs_digest, peer.epochs_digest);
    world.give_birth(&world.create("second", 1, Hash::default()));
    assert_ne!(summary(0).epochs_digest, peer.epochs_digest);
}
