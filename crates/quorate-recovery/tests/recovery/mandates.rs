//! Which orders of a mandate's holder a recovery believes.

use crate::world::*;
use quorate_crypto::hash::Label;
use quorate_types::{
    authority::Lineage,
    mandate::{Mandate, ORDER_LIFE, POSTING_TAG, Seat, Warrant},
    *,
};

fn group(text: &str) -> Grantee {
    Grantee::Group(text.parse().unwrap())
}

fn warrant(world: &World) -> Warrant {
    let terms = world.terms("shop/a", Purpose::Decrypt.suite(), 1);
    let mandate = Mandate {
        prefix: name("shop/"),
        revision: 1,
        holder: group("pods"),
        suites: vec![terms.suite],
        seats: vec![Seat { committee: terms.committee, q: terms.q }],
        quota: 9,
        grant_within: Some("readers".parse().unwrap()),
        until: None,
        danger_concentrated: false,
        acknowledge_fragile: false,
        quick_deletion: false,
    };
    let (mut w, fingerprint) = (Writer::new(), world.cluster.fingerprint());
    w.raw(b"QPST\0\x01");
    fingerprint.write(&mut w);
    w.raw(&[0; 4 + 8 + 8]);
    w.u8(POSTING_TAG);
    mandate.write(&mut w);
    let mut posting = Signed::unsigned(w.finish());
    for operator in [101, 102] {
        posting.sign(&key(operator), Label::SIG_POSTING, fingerprint);
    }
    Warrant::new(posting, key(60).public(), None).unwrap()
}

/// Adds to the files an order that anybody who has seen the mandate can sign.
fn as_holder(world: &mut World, action: Action) -> VerifiedOrder {
    let order = Order {
        fingerprint: *world.cluster.fingerprint(),
        roster_version: 1,
        roster_hash: world.cluster.roster_hash(),
        issued_at: world.clock,
        expires_at: world.clock.plus(ORDER_LIFE),
        nonce: Lineage::default().to_nonce([1; 6]),
        predecessor: Hash::default(),
        action,
    };
    let signed = warrant(world).sign(order, &key(60));
    world.files.add(&signed);
    VerifiedOrder::verify(&world.cluster, &signed).unwrap()
}

fn access(key: &str, revision: u64, to: &str) -> Action {
    Action::SetAccess(SetAccess {
        name: name(key),
        revision,
        grants: vec![KeyGrant::new(group(to))],
    })
}

#[test]
fn folder_adds_nothing_beyond_a_mandate() {
    let mut world = World::new();
    let kind = (Purpose::Decrypt.suite(), Purpose::Decrypt);
    let create = warrant(&world).mandate().creation(
        &name("shop/a"),
        KeyVersion::FIRST,
        kind,
        1,
        world.clock,
    );
    let created = as_holder(&mut world, Action::CreateKey(create));
    world.files.add(&Epoch::birth(&created, 1).record);
    world.create("shop/theirs");
    let state = |revision, disabled| {
        Action::SetKeyState(SetKeyState {
            revision,
            disabled,
            ..SetKeyState::initial(name("shop/a"))
        })
    };
    world.order(Hash::default(), state(1, Disabled::All));
    world.order(Hash::default(), access("shop/a", 5, "pods"));
    let cases = [
        (access("shop/a", 1, "readers"), true),
        (access("shop/a", 2, "outsiders"), false),
        (access("shop/a", 6, "readers"), false),
        (access("shop/theirs", 1, "pods"), false),
        (state(2, Disabled::All), true),
        (state(3, Disabled::Versions(Vec::new())), false),
    ];
    let cases = cases.map(|(action, counts)| (as_holder(&mut world, action), counts));
    let survey = world.survey();
    for (order, counts) in cases.iter().chain([&(created, true)]) {
        let is_believed = survey.orders().any(|known| known.hash() == order.hash());
        assert_eq!(is_believed, *counts, "{:?}", order.order().action);
    }
    assert_eq!(survey.doubts().unbelieved_orders, 4);
}

#[test]
fn holder_keeps_key_whose_first_version_is_gone() {
    let mut world = World::new();
    let (key, kind) = (name("shop/a"), (Purpose::Decrypt.suite(), Purpose::Decrypt));
    let create = warrant(&world).mandate().creation(&key, KeyVersion::FIRST, kind, 1, world.clock);
    let created = as_holder(&mut world, Action::CreateKey(create));
    world.create_as(created.hash(), world.terms("shop/a", SUITE, 2));
    as_holder(&mut world, access("shop/a", 1, "pods"));
    assert_eq!(world.survey().orders().count(), 3);
}
