//! Shares that move, at running nodes.

use crate::{
    requests::Reply,
    tests::fixture::{KEY, World},
};
use quorate_ceremony::{Descent, StepKind};
use quorate_rpc::FaultKind;
use quorate_store::Tree;
use quorate_types::{Action, Format, KeyRecord, KeyVersion, Order, SealedAnswer, SignedOrder};

fn descent(birth: &KeyRecord, newest: Option<&KeyRecord>) -> Descent {
    Descent { birth: birth.clone(), newest: newest.cloned() }
}

fn epochs(reply: &Reply) -> Vec<u64> {
    let Reply::Sealed(first, also) = reply else { panic!("refused: {reply:?}") };
    let epoch = |bytes: &Vec<u8>| SealedAnswer::from_bytes(bytes).unwrap().epoch.number;
    std::iter::once(first).chain(also).map(epoch).collect()
}

fn born() -> (World, KeyRecord, SignedOrder) {
    let world = World::with_key();
    let record = world.record().clone();
    let order = record.order.clone();
    (world, record, order)
}

#[test]
fn both_epochs_answer_until_retirement() {
    let (world, birth, order) = born();
    let refresh = world.refresh_order(&birth, &order);
    let mut while_active = Vec::new();
    let moved = world.move_shares(&refresh, descent(&birth, None), |ticket| {
        if ticket.step == StepKind::Retire && while_active.is_empty() {
            while_active = epochs(&world.bring(0, &world.ask()).unwrap());
        }
    });
    let number = moved.certificate.public.epoch.number;
    assert_eq!(while_active, [1, number]);
    for node in 0..3 {
        assert_eq!(epochs(&world.bring(node, &world.ask()).unwrap()), [number]);
    }
}

#[test]
fn restart_keeps_current_epoch_and_no_old_secret() {
    let (mut world, birth, order) = born();
    let refresh = world.refresh_order(&birth, &order);
    let moved = world.move_shares(&refresh, descent(&birth, None), |_| {});
    let again = world.refresh_order(&birth, &refresh);
    let newest = world.move_shares(&again, descent(&birth, Some(&moved)), |_| {});
    world.restart(1, crate::tests::fixture::LIMITS);
    let number = newest.certificate.public.epoch.number;
    assert_eq!(epochs(&world.bring(1, &world.ask()).unwrap()), [number]);
    let store = &*world.nodes[1].core.local.store;
    // The ceremony key and the share of one epoch, and nothing else.
    assert_eq!(store.scan(Tree::Secrets, &[], None, 100).unwrap().len(), 2);
    let found = crate::views::get_key(&world.nodes[1].core.local, KEY, 0).unwrap();
    assert_eq!(KeyRecord::from_bytes(&found.record).unwrap(), birth);
    assert_eq!(KeyRecord::from_bytes(&found.newest).unwrap(), newest);
}

#[test]
fn ceremony_key_counts_until_its_share_arrives() {
    use crate::records::{epochs, tag, version_key};
    let (world, birth, order) = born();
    let (store, name) = (&*world.nodes[0].core.local.store, KEY.parse().unwrap());
    let awaited = || {
        let place = version_key(tag::EPOCHS, &name, KeyVersion::FIRST);
        let standing = epochs(store, &name, KeyVersion::FIRST).unwrap();
        let awaited = crate::keys::renewals::awaited(store, &place, &standing).unwrap();
        awaited.into_iter().map(|(_, committee)| committee).collect::<Vec<_>>()
    };
    let mut while_dealing = Vec::new();
    world.move_shares(&world.refresh_order(&birth, &order), descent(&birth, None), |ticket| {
        if ticket.step == StepKind::Deal {
            while_dealing = awaited();
        }
    });
    assert_eq!(while_dealing, [birth.certificate.public.committee]);
    assert!(awaited().is_empty());
}

#[test]
fn a_grant_goes_on_in_every_epoch() {
    let (world, birth, order) = born();
    let refresh = world.refresh_order(&birth, &order);
    world.move_shares(&refresh, descent(&birth, None), |_| {});
    let mut ask = world.ask();
    ask.head.client = crate::tests::fixture::public(51);
    ask.signer = 51;
    // A stranger is still refused, and the client is not.
    assert!(matches!(world.bring(0, &ask), Ok(Reply::Refused(..))));
    assert!(matches!(world.bring(0, &world.ask()), Ok(Reply::Sealed(..))));
    let name = KEY.parse().unwrap();
    let core = &world.nodes[0].core;
    let key = crate::keys::load_key(&core.local, &name, KeyVersion::FIRST).unwrap().unwrap();
    assert_eq!(key.shares().len(), 1);
}

/// Such an order would move nothing, and block the next one.
#[test]
fn reshare_of_another_public_key_is_refused() {
    let (world, birth, order) = born();
    let refresh = world.refresh_order(&birth, &order);
    let mut other = Order::from_bytes(&refresh.0.body).unwrap();
    let Action::Reshare(to) = &mut other.action else { panic!("it moves shares") };
    to.public_key = birth.certificate.public.commitments[1];
    let other = world.signed(other, &[101, 103]);
    let core = &world.nodes[0].core;
    let before = crate::orders::heads(&core.local, KEY).unwrap();
    let fault = crate::orders::submit(&core.orders, &other.to_bytes()).unwrap_err();
    assert_eq!(fault.kind, FaultKind::InvalidArgument);
    assert!(fault.to_string().contains("another public key"), "{fault}");
    assert_eq!(crate::orders::heads(&core.local, KEY).unwrap(), before);
    crate::orders::submit(&core.orders, &refresh.to_bytes()).unwrap();
}

#[test]
fn cached_threshold_follows_every_step() {
    let (world, birth, mut order) = born();
    let core = &world.nodes[0].core;
    let mut newest = None;
    for threshold in [3, 2] {
        let mut next = Order::from_bytes(&world.refresh_order(&birth, &order).0.body).unwrap();
        let Action::Reshare(to) = &mut next.action else { panic!("it moves shares") };
        to.committee =
            quorate_types::Committee::new(to.committee.members().to_vec(), threshold).unwrap();
        to.acknowledge_fragile = true;
        order = world.signed(next, &[101, 103]);
        newest = Some(world.move_shares(&order, descent(&birth, newest.as_ref()), |_| {
            let stored = crate::records::greatest_threshold(&*core.local.store).unwrap();
            assert_eq!(core.keys.greatest_threshold(), stored);
        }));
        assert_eq!(core.keys.greatest_threshold().unwrap().get(), threshold);
    }
}

#[test]
fn buckets_list_the_orders_of_their_digests() {
    use quorate_types::{order::order_hash, order_buckets};
    let (world, _, order) = born();
    let core = &world.nodes[0].core;
    let hash = order_hash(core.local.fingerprint(), &order.0.body);
    let request = quorate_rpc::v1::ListOrdersRequest {
        buckets: vec![order_buckets::bucket(&hash)],
        ..Default::default()
    };
    assert_eq!(
        crate::orders::list_filtered(&core.access, &request).unwrap(),
        (vec![order.to_bytes()], 0)
    );
    let expected = order_buckets::digests(world.nodes[0].logged_orders());
    assert_eq!(crate::orders::digests(&core.orders).unwrap().digests, expected.concat());
}

#[test]
fn digests_follow_an_order_that_steps_carry() {
    let (world, birth, order) = born();
    let listed = || crate::orders::digests(&world.nodes[0].core.orders).unwrap().orders;
    let before = listed();
    world.move_shares(&world.refresh_order(&birth, &order), descent(&birth, None), |_| {});
    assert_eq!(listed(), before + 1);
}

#[test]
fn epoch_is_superseded_only_after_retirement() {
    use crate::views::served::{list, superseded};
    let (world, birth, order) = born();
    let core = &world.nodes[0].core;
    let old = list(&core.local, None).unwrap();
    assert_eq!((old.len(), &*old[0].key, old[0].version, old[0].number), (1, KEY, 1, 1));
    assert_eq!(list(&core.local, old.last()).unwrap(), []);
    world.move_shares(&world.refresh_order(&birth, &order), descent(&birth, None), |ticket| {
        if ticket.node == core.local.index() {
            assert_eq!(list(&core.local, None).unwrap(), old);
            assert_eq!(superseded(&core.local, old.clone()).unwrap(), []);
        }
    });
    assert_eq!(
        superseded(&core.local, [list(&core.local, None).unwrap(), old.clone()].concat()).unwrap(),
        old
    );
    assert!(superseded(&core.local, vec![old[0].clone(); 4097]).is_err());
}

#[test]
fn cached_count_follows_a_new_key_without_reading_the_others() {
    let (world, ..) = born();
    assert_eq!(world.nodes[0].core.keys.served_versions(), 1);
    // A second reading would miss the first key.
    let store = &*world.nodes[0].core.local.store;
    let mark = crate::records::serving_marks(store).unwrap().pop_first().unwrap();
    store.commit(quorate_store::Batch::new().delete(Tree::Records, mark)).unwrap();
    world.give_birth(&world.create("other", 1, quorate_types::Hash::default()));
    assert_eq!(world.nodes[0].core.keys.served_versions(), 2);
}
