//! The index finds the listed orders of a topic, and reads no others.

use super::fixture::*;
use crate::{
    orders,
    records::{self, tag, tagged},
    views::{history, readers::Reader},
};
use quorate_rpc::{FaultKind, v1::ReadHistoryRequest};
use quorate_store::{Batch, Store, Tree};
use quorate_types::{order::order_hash, *};
use std::sync::atomic::Ordering;

pub(super) fn apply(world: &World, order: &SignedOrder) -> Hash {
    orders::submit(&world.nodes[0].core.orders, &order.to_bytes()).unwrap().1
}

fn create(world: &World, name: &str) -> Hash {
    apply(world, &world.create(name, 1, Hash::default()))
}

fn request(topics: &[&str]) -> ReadHistoryRequest {
    let topics = topics.iter().map(ToString::to_string).collect();
    ReadHistoryRequest { topics, after: Vec::new(), page_size: 2 }
}

fn hash(world: &World, order: &[u8]) -> Hash {
    order_hash(world.cluster.fingerprint(), &SignedOrder::from_bytes(order).unwrap().0.body)
}

/// Reads all pages of some topics.
pub(super) fn read(world: &World, topics: &[&str]) -> Vec<Hash> {
    let mut request = request(topics);
    let mut hashes = Vec::new();
    loop {
        let page = history::read(&world.nodes[0].core.access, &Reader::Party, &request).unwrap();
        hashes.extend(page.orders.iter().map(|order| hash(world, order)));
        if page.next.is_empty() {
            return hashes;
        }
        request.after = page.next;
    }
}

/// Lists an order as a release without the index does.
fn list_unindexed(world: &World, name: &str, sequence: u64) -> Hash {
    let order = world.create(name, 1, Hash::default()).to_bytes();
    let hash = hash(world, &order);
    let batch = Batch::new().put(Tree::Orders, tagged(tag::ORDER, &hash.0), order);
    let batch = batch.put(Tree::Orders, tagged(tag::SEQUENCE, &sequence.to_be_bytes()), hash.0);
    world.nodes[0].store.commit(batch).unwrap();
    hash
}

#[test]
fn reading_a_topic_costs_nothing_for_others() {
    let world = World::empty();
    let client = apply(&world, world.add(50).signed());
    let key = create(&world, "pay");
    let short = format!("order/{}", &key.to_string()[..7]);
    let cost = || {
        let before = world.nodes[0].store.reads.load(Ordering::SeqCst);
        assert_eq!(read(&world, &["clients", "groups", "forks"]), [client]);
        assert_eq!(read(&world, &["key/pay"]), [key]);
        assert_eq!(read(&world, &[&short]), [key]);
        world.nodes[0].store.reads.load(Ordering::SeqCst) - before
    };
    let few = cost();
    let mut all: Vec<Hash> = (0..20).map(|n| create(&world, &format!("pay{n}"))).collect();
    assert_eq!(cost(), few);
    // All were issued at one time, so their hashes decide the sequence.
    all.extend([client, key]);
    all.sort();
    assert_eq!(read(&world, &["grants", "clients", "key/pay"]), all);
}

#[test]
fn index_follows_what_an_earlier_release_did() {
    let mut world = World::empty();
    let first = list_unindexed(&world, "first", 1);
    world.start_again(0, LIMITS);
    assert_eq!(read(&world, &["all"]), [first]);
    let unlisted = [create(&world, "second"), create(&world, "third")];
    let appended = list_unindexed(&world, "appended", 4);
    world.start_again(0, LIMITS);
    assert_eq!(read(&world, &["key/appended"]), [appended]);

    // The earlier release unlists three orders, starts again, and reuses a number below the mark.
    world.nodes[0].store.commit((2..=4).fold(Batch::new(), records::delete_listed)).unwrap();
    let reused = list_unindexed(&world, "reused", 2);
    world.start_again(0, LIMITS);
    assert_eq!(read(&world, &["all"]), [first.min(reused), first.max(reused)]);
    assert_eq!(read(&world, &["key/second", &format!("order/{}", unlisted[1])]), []);
}

#[test]
fn client_reads_only_its_keys_and_itself() {
    let world = World::with_key();
    let core = &world.nodes[0].core;
    let outcome = |client: u8, topic: &str| {
        let reader = Reader::Client(public(client), Vec::new());
        history::read(&core.access, &reader, &request(&[topic]))
            .map(drop)
            .map_err(|fault| fault.kind)
    };
    let key = format!("key/{}", world.record().certificate.public.key);
    let own = format!("client/{}", public(50));
    assert_eq!([outcome(50, &key), outcome(50, &own)], [Ok(()); 2]);
    for topic in [&key, &own, "all", "clients", "groups", "grants", "group/web", "order/0000"] {
        assert_eq!(outcome(51, topic), Err(FaultKind::PermissionDenied), "{topic}");
    }
}

#[test]
fn grant_without_registration_is_reported() {
    let world = World::empty();
    let is_reported = || {
        let page =
            history::read(&world.nodes[0].core.access, &Reader::Party, &request(&["clients"]));
        page.unwrap().has_unregistered
    };
    create(&world, "pay");
    assert!(is_reported());
    apply(&world, world.add(50).signed());
    assert!(!is_reported());
}

#[test]
fn arrivals_come_once_across_pages() {
    let world = World::empty();
    let core = &world.nodes[0].core;
    create(&world, "before");
    let mut page = history::arrivals(&core.orders, None).unwrap();
    assert!(page.orders.is_empty());
    let applied: Vec<Hash> = (0..120).map(|n| create(&world, &format!("k{n}"))).collect();
    let (mut arrived, mut pages) = (Vec::new(), 0);
    while pages == 0 || page.has_more {
        page = history::arrivals(&core.orders, Some(page.last)).unwrap();
        arrived.extend(page.orders.iter().map(|order| hash(&world, order)));
        pages += 1;
    }
    assert_eq!((arrived, pages), (applied, 2));
}
