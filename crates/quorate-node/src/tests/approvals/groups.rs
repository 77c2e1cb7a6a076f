//! Approvals, freezes and waits where groups and issuers stand between a client and its key.

use super::*;
use crate::tests::board::freeze;
use quorate_board::{
    cooling::{Announcement, Veto},
    freeze::Target,
};
use quorate_types::authority::{Effect, Lineage};

const ISSUER: u8 = 70;

fn temps() -> GroupName {
    "temps".parse().unwrap()
}

fn hash(world: &World, order: &SignedOrder) -> Hash {
    quorate_types::order::order_hash(world.cluster.fingerprint(), &order.0.body)
}

fn submit(world: &World, order: &SignedOrder) -> bool {
    orders::submit(&world.nodes[0].core.orders, &order.to_bytes()).is_ok()
}

/// Group `temps` with client 50: by name, or through an issuer.
fn filled(by_issuer: bool) -> SetGroup {
    let (mut group, name) = (SetGroup { revision: 1, ..SetGroup::initial(temps()) }, name(50));
    let name = name.parse().unwrap();
    match by_issuer {
        true => group.issuers.push(Issuer { key: public(ISSUER), name, longest: 86_400 }),
        false => group.members.push(GroupMember { client: public(50), name }),
    }
    group
}

fn signed_order(world: &World, action: Action) -> SignedOrder {
    world.signed(world.order(action, Hash::default()), &[101, 102])
}

/// Fills the group, and returns the order that empties it.
fn fill(world: &World, by_issuer: bool) -> SignedOrder {
    let first = signed_order(world, Action::SetGroup(filled(by_issuer)));
    assert!(submit(world, &first));
    let empty = Action::SetGroup(SetGroup { revision: 2, ..SetGroup::initial(temps()) });
    let effect = Effect { withdraws: true, ..Effect::default() };
    let nonce = Lineage { effect, merges: Vec::new() }.to_nonce([0; 6]);
    world.signed(Order { nonce, ..world.order(empty, hash(world, &first)) }, &[101, 102])
}

fn granting(world: &World, revision: u64, to_client_too: bool) -> SignedOrder {
    let client = Grantee::Client { client: public(50), name: "app".parse().unwrap() };
    let mut grants = vec![KeyGrant::new(Grantee::Group(temps()))];
    grants.extend(to_client_too.then(|| KeyGrant::new(client)));
    signed_order(
        world,
        Action::SetAccess(SetAccess { name: KEY.parse().unwrap(), revision, grants }),
    )
}

/// Demands approvals of the group, and gives only the key a cooling-off.
fn guard(world: &World) {
    order(world, Rule { grantee: Some(Grantee::Group(temps())), ..rule(KEY, 1, &[101]) });
    let wait = cooling::Rule { key: Some(KEY.parse().unwrap()), wait: HOUR };
    everywhere(world, &draft(world, Notice::Rule(wait), HOUR), &[101, 102]);
}

fn post_alone(world: &World, notice: Notice) {
    post(&world.nodes[0].core, &draft(world, notice, 4 * HOUR), &[103]).unwrap();
}

fn announce(world: &World, order: &SignedOrder) {
    assert!(!submit(world, order), "it has to wait");
    post_alone(world, Notice::Announcement(Announcement::Order(order.clone())));
}

fn veto(world: &World, order: &SignedOrder) {
    let (order, until) = (Some(hash(world, order)), Millis(START + 2 * HOUR));
    post_alone(
        world,
        Notice::Veto(Veto { by: public(103), order, until, reason: Remark::default() }),
    );
}

/// A request of client 50 with the issuer's statement.
fn ask(world: &World) -> Ask {
    let (issued_at, until) = (Millis(START), Millis(START + Millis::DAY));
    let name = name(50).parse().unwrap();
    let membership = Membership { group: temps(), client: public(50), name, issued_at, until };
    let statement = SignedMembership::sign(membership, world.cluster.fingerprint(), &key(ISSUER));
    Ask { statements: vec![statement.to_bytes()], ..world.ask() }
}

#[test]
fn leaver_needs_approvals_until_the_wait_ends() {
    for (by_issuer, is_vetoed) in [(false, false), (false, true), (true, false)] {
        let mut world = World::with_key();
        let removal = fill(&world, by_issuer);
        guard(&world);
        announce(&world, &removal);
        if is_vetoed {
            veto(&world, &removal);
        }
        world.restart(0, LIMITS);
        let groups = &world.nodes[0].core.access.groups;
        assert!(!groups.has(&temps(), &public(50)) && !groups.has_issuer(&temps()));
        assert_eq!(defect(&world, 0, &ask(&world)), Some(Unasked));
        assert!(!submit(&world, &removal));
        world.clock.pass(HOUR);
        assert_eq!(submit(&world, &removal), !is_vetoed);
        assert_eq!(defect(&world, 0, &ask(&world)), is_vetoed.then_some(Unasked));
    }
}

#[test]
fn removal_waits_only_if_another_grant_remains() {
    for is_grant_announced in [false, true] {
        let world = World::with_key();
        let removal = fill(&world, false);
        assert!(submit(&world, &granting(&world, 1, false)));
        guard(&world);
        if is_grant_announced {
            announce(&world, &granting(&world, 2, true));
        }
        assert_eq!(submit(&world, &removal), !is_grant_announced);
    }
}

#[test]
fn node_that_missed_the_member_waits_too() {
    let world = World::with_key();
    let removal = fill(&world, false);
    guard(&world);
    let refusal = orders::submit(&world.nodes[1].core.orders, &removal.to_bytes()).unwrap_err();
    assert!(refusal.message.contains(cooling::MUST_WAIT), "{refusal}");
}

#[test]
fn newcomer_needs_approvals_before_the_wait_ends() {
    let world = World::with_key();
    assert!(submit(&world, &granting(&world, 1, true)));
    guard(&world);
    let addition = signed_order(&world, Action::SetGroup(filled(false)));
    announce(&world, &addition);
    assert_eq!(defect(&world, 0, &world.ask()), Some(Unasked));
    veto(&world, &addition);
    assert_eq!(defect(&world, 0, &world.ask()), None);
}

#[test]
fn stopping_an_issuer_ends_no_approvals() {
    let world = World::with_key();
    fill(&world, true);
    guard(&world);
    post_alone(&world, freeze(Target::Client(public(ISSUER)), "stolen"));
    assert_eq!(defect(&world, 0, &ask(&world)), Some(Unasked));
    assert!(submit(&world, &signed_order(&world, Action::RevokeClient { client: public(ISSUER) })));
    assert_eq!(defect(&world, 0, &ask(&world)), Some(Unasked));
}

#[test]
fn frozen_issuer_admits_nobody() {
    let world = World::with_key();
    fill(&world, true);
    assert!(submit(&world, &granting(&world, 1, true)));
    post_alone(&world, freeze(Target::Client(public(ISSUER)), "stolen"));
    assert_eq!(defect(&world, 0, &ask(&world)), None, "its own grant needs no issuer");
    assert!(submit(&world, &granting(&world, 2, false)));
    let reply = world.bring(0, &ask(&world)).unwrap();
    let Reply::Unmet(RefusalReason::Disabled, _, detail) = reply else { panic!("{reply:?}") };
    let why = SignedRefusalDetail::from_bytes(&detail).unwrap().detail.why.to_string();
    assert!(why.contains("issuer is frozen by op-3"), "{why}");
    world.clock.pass(5 * HOUR);
    assert_eq!(defect(&world, 0, &ask(&world)), None);
}

#[test]
fn frozen_approver_does_not_count() {
    let world = guarded();
    let ask = world.ask();
    let (_, ask) = approved(&world, &ask, describe(&world, &ask), &[101, 51]);
    post_alone(&world, freeze(Target::Client(public(51)), "stolen"));
    assert_eq!([0, 1].map(|node| defect(&world, node, &ask)), [Some(Pending), None]);
}
