//! What all operators together can restore after the short wait, and what they cannot.

use super::*;
use crate::postings;
use quorate_board::{
    Section, approvals,
    call::{Call, Query, Reply},
    cooling::{Stage, Stages},
    rollback::{self, WINDOW},
};

pub(super) const SHORT: u64 = 600_000;
const EVERYBODY: [u8; 3] = [101, 102, CAROL];

fn allow(world: &World, key: Option<&str>, wait: u64) -> Hash {
    world.clock.pass(1);
    let rule = rollback::Rule { key: key.map(|key| key.parse().unwrap()), wait };
    let posting = draft(world, Notice::RollbackRule(rule), HOUR);
    post(&world.nodes[0].core, &posting, &THIEVES).unwrap();
    posting.hash()
}

/// Returns a cluster that allows rollbacks, and has these values.
pub(super) fn allowing(values: impl IntoIterator<Item = Action>) -> World {
    let world = World::with_key();
    for value in values {
        submit(&world, 0, &order(&world, value, Hash::default())).unwrap();
    }
    allow(&world, None, SHORT);
    rule(&world, &[0], None, WAIT);
    world
}

pub(super) fn unanimous(world: &World, action: Action) -> SignedOrder {
    let signed = order(world, action, Hash::default());
    world.signed(Order::from_bytes(&signed.0.body).unwrap(), &EVERYBODY)
}

/// Applies an order of a quorum, after the full wait if it needs one.
pub(super) fn enact(world: &World, action: Action) {
    world.clock.pass(1);
    let signed = order(world, action, Hash::default());
    if submit(world, 0, &signed).is_err() {
        announce(world, 0, Announcement::Order(signed.clone())).unwrap();
        world.clock.pass(WAIT);
        submit(world, 0, &signed).unwrap();
    }
    world.clock.pass(1);
}

fn short_wait(world: &World, action: Action) -> Option<u64> {
    let order = world.order(action, Hash::default());
    widening::rollback::wait(&world.nodes[0].core.local, &order).unwrap()
}

fn staff_access(revision: u64, is_granted: bool) -> Action {
    let grants = is_granted.then(|| KeyGrant::new(Grantee::Group("staff".parse().unwrap())));
    let name = KEY.parse().unwrap();
    Action::SetAccess(SetAccess { name, revision, grants: Vec::from_iter(grants) })
}

#[test]
fn short_wait_begins_with_the_last_signature() {
    let mut world = allowing([access(1, &[50])]);
    enact(&world, access(2, &[]));
    world.restart(0, LIMITS);
    let all = unanimous(&world, access(3, &[50]));
    let quorum = world.signed(Order::from_bytes(&all.0.body).unwrap(), &THIEVES);
    announce(&world, 0, Announcement::Order(quorum.clone())).unwrap();
    world.clock.pass(HOUR);
    // The signatures on the submitted copy do not count, since nobody was warned of them.
    waits(submit(&world, 0, &all), "10800 more seconds");
    let metrics = &world.nodes[0].core.local.metrics;
    assert_eq!(metrics.rollbacks_announced.get(), 0);

    announce(&world, 0, Announcement::Order(all)).unwrap();
    world.clock.pass(SHORT - 1);
    waits(submit(&world, 0, &quorum), "1 more seconds");
    assert!(!serves(&world, 50));
    world.clock.pass(1);
    submit(&world, 0, &quorum).unwrap();
    assert!(serves(&world, 50));
    assert_eq!([metrics.rollbacks_announced.get(), metrics.rollbacks_applied.get()], [1, 1]);
}

#[test]
fn veto_stops_a_rollback() {
    let world = allowing([access(1, &[50])]);
    enact(&world, access(2, &[]));
    let all = unanimous(&world, access(3, &[50]));
    announce(&world, 0, Announcement::Order(all.clone())).unwrap();
    veto(&world, 0, CAROL, Some(hash(&world, &all)), HOUR).unwrap();
    world.clock.pass(SHORT);
    announce(&world, 0, Announcement::Order(all.clone())).unwrap();
    world.clock.pass(WAIT);
    waits(submit(&world, 0, &all), "vetoed");
}

#[test]
fn only_access_of_the_last_week_returns() {
    let world = allowing([access(1, &[50])]);
    enact(&world, access(2, &[]));
    assert_eq!(short_wait(&world, access(3, &[50])), Some(SHORT));
    let Action::SetAccess(mut endless) = access(3, &[50]) else { panic!() };
    endless.grants[0].until = None;
    for wider in [access(3, &[51]), access(3, &[50, 51]), Action::SetAccess(endless)] {
        assert_eq!(short_wait(&world, wider), None);
    }
    let new = unanimous(&world, access(3, &[51]));
    announce(&world, 0, Announcement::Order(new.clone())).unwrap();
    world.clock.pass(SHORT);
    waits(submit(&world, 0, &new), "13800 more seconds");
    world.clock.pass(WINDOW - SHORT - 1);
    assert_eq!(short_wait(&world, access(3, &[50])), Some(SHORT));
    world.clock.pass(1);
    assert_eq!(short_wait(&world, access(3, &[50])), None);
}

#[test]
fn waiting_typo_is_rolled_back_too() {
    let world = allowing([access(1, &[50])]);
    announce(&world, 0, Announcement::Order(order(&world, access(2, &[51]), Hash::default())))
        .unwrap();
    assert!(!serves(&world, 50));
    assert_eq!(short_wait(&world, access(3, &[50])), Some(SHORT));
    assert_eq!(short_wait(&world, access(3, &[51])), None);
}

#[test]
fn revoked_clients_and_issuers_never_return_quickly() {
    let Action::SetGroup(mut issued) = group("staff", 1, &[50, 51]) else { panic!() };
    issued.members.sort_by_key(|member| member.client);
    issued.issuers.push(Issuer { key: public(70), name: "sso".parse().unwrap(), longest: 3600 });
    let world = allowing([Action::SetGroup(issued.clone())]);
    enact(&world, group("staff", 2, &[]));
    assert_eq!(short_wait(&world, group("staff", 3, &[51])), Some(SHORT));
    assert_eq!(short_wait(&world, Action::SetGroup(SetGroup { revision: 3, ..issued })), None);
    enact(&world, Action::RevokeClient { client: public(51) });
    assert_eq!(short_wait(&world, group("staff", 3, &[51])), None);
    assert_eq!(short_wait(&world, group("staff", 3, &[50])), Some(SHORT));
}

#[test]
fn member_gets_no_key_that_came_later() {
    let world = allowing([group("staff", 1, &[51])]);
    enact(&world, group("staff", 2, &[]));
    assert_eq!(short_wait(&world, group("staff", 3, &[51])), Some(SHORT));
    let grant = order(&world, staff_access(1, true), Hash::default());
    announce(&world, 0, Announcement::Order(grant.clone())).unwrap();
    assert_eq!(short_wait(&world, group("staff", 3, &[51])), None, "the grant waits");
    world.clock.pass(WAIT);
    submit(&world, 0, &grant).unwrap();
    assert_eq!(short_wait(&world, group("staff", 3, &[51])), None, "the grant is in force");
}

#[test]
fn grant_that_already_waited_counts_as_later() {
    let world = allowing([group("staff", 1, &[51])]);
    let grant = order(&world, staff_access(1, true), Hash::default());
    announce(&world, 0, Announcement::Order(grant.clone())).unwrap();
    enact(&world, group("staff", 2, &[]));
    let all = unanimous(&world, group("staff", 3, &[51]));
    announce(&world, 0, Announcement::Order(all.clone())).unwrap();
    world.clock.pass(SHORT);
    waits(submit(&world, 0, &all), "13800 more seconds");
    // The veto of the grant makes it due, so the alert must have come before.
    assert_eq!(world.nodes[0].core.local.metrics.rollbacks_announced.get(), 1);
    veto(&world, 0, 101, Some(hash(&world, &grant)), HOUR).unwrap();
    submit(&world, 0, &all).unwrap();
}

#[test]
fn grant_reaches_no_member_who_came_later() {
    let world = allowing([group("staff", 1, &[50]), staff_access(1, true)]);
    enact(&world, staff_access(2, false));
    enact(&world, group("staff", 2, &[]));
    // What was withdrawn together returns together.
    enact(&world, group("staff", 3, &[50]));
    assert_eq!(short_wait(&world, staff_access(3, true)), Some(SHORT));
    enact(&world, group("staff", 4, &[51]));
    assert_eq!(short_wait(&world, staff_access(3, true)), None);
}

#[test]
fn rollback_evades_no_approval() {
    let approver = approvals::Approver {
        key: public(CAROL),
        name: "carol".parse().unwrap(),
        is_operator: true,
    };
    let demand = |world: &World, grantee, replaces| {
        let (key, approvers) = (KEY.parse().unwrap(), vec![approver.clone()]);
        let rule = approvals::Rule { key, grantee, needed: 1, approvers, replaces };
        let posting = draft(world, Notice::ApprovalRule(rule), HOUR);
        post(&world.nodes[0].core, &posting, &THIEVES).unwrap();
        posting.hash()
    };
    for is_of_group in [false, true] {
        let world = allowing([access(1, &[50]), group("staff", 1, &[50])]);
        let first = demand(&world, None, Vec::new());
        enact(&world, access(2, &[]));
        assert_eq!(short_wait(&world, access(3, &[50])), Some(SHORT));
        match is_of_group {
            true => demand(&world, Some(Grantee::Group("staff".parse().unwrap())), Vec::new()),
            false => demand(&world, None, vec![first]),
        };
        assert_eq!(short_wait(&world, access(3, &[50])), None);
    }
    // The rule is replaced only after the withdrawal, when its cooling-off is over.
    let world = allowing([access(1, &[50])]);
    demand(&world, None, vec![demand(&world, None, Vec::new())]);
    enact(&world, access(2, &[]));
    world.clock.pass(WAIT);
    assert_eq!(short_wait(&world, access(3, &[50])), None);
}

#[test]
fn each_cooling_off_needs_its_own_rule() {
    let world = ruled();
    enact(&world, access(1, &[50]));
    allow(&world, None, SHORT);
    enact(&world, access(2, &[]));
    let current = || short_wait(&world, access(3, &[50]));
    assert_eq!(current(), None, "the rule waits");
    world.clock.pass(WAIT);
    assert_eq!(current(), Some(SHORT));

    rule(&world, &[0], Some(KEY), WAIT);
    assert_eq!(current(), None);
    let vetoed = allow(&world, Some(KEY), SHORT);
    veto(&world, 0, CAROL, Some(vetoed), HOUR).unwrap();
    world.clock.pass(WAIT);
    assert_eq!(current(), None);
    allow(&world, Some(KEY), 2 * SHORT);
    world.clock.pass(WAIT);
    assert_eq!(current(), Some(2 * SHORT));
    allow(&world, None, 0);
    assert_eq!(current(), None, "an end does not wait");
}

#[test]
fn earlier_programs_read_the_rules_and_can_veto() {
    let world = allowing([]);
    let replaced = allow(&world, None, 0);
    let waiting = allow(&world, None, SHORT);
    let list = |nonce, call: fn(Query) -> Call| {
        let query = Query { nonce, section: Section::Cooling, only: None, viewer: None };
        let Ok(Reply::Listing(listing)) = postings::call(&world.nodes[0].core, &call(query)) else {
            panic!()
        };
        listing.body
    };
    let mut earlier = [0; 32];
    earlier[..5].copy_from_slice(b"QHYB\x01");
    let [old, new] = [earlier, Query::marked_nonce([0; 32])].map(|nonce| list(nonce, Call::List));
    assert_eq!([old.entries.len(), new.entries.len()], [1, 3]);
    let stages = Stages::from_bytes(&old.annex).unwrap().0;
    assert_eq!((stages.get(&waiting), stages.get(&replaced)), (Some(&Stage::Waits(WAIT)), None));
    let [old, new] =
        [earlier, Query::marked_nonce([0; 32])].map(|nonce| list(nonce, Call::ListEnded));
    assert_eq!([old.entries.len(), new.entries.len()], [0, 1]);
}
