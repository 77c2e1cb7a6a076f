//! The live orders do not grow with renewals, and include all that a snapshot needs.

use super::{
    fixture::{LIMITS, START, World},
    history::{apply, read},
};
use crate::{
    authority::inventory,
    records::{self, Scan, tag},
};
use quorate_store::{Batch, Store, Tree};
use quorate_types::{
    Action, Committee, CreateKey, Format, Hash, KeyVersion, Millis, Order, Reshare, RotateKey,
    authority::query::LIVE_CURSOR,
};
use std::{collections::BTreeSet, sync::atomic::Ordering};

/// A key whose orders node 1 stores. No ceremony runs.
struct Chains {
    world: World,
    create: CreateKey,
    /// The newest orders of the key's chain, and of its schedule.
    heads: [Hash; 2],
    number: u64,
}

impl Chains {
    fn new() -> Self {
        let world = World::empty();
        let signed = world.create("pay", 1, Hash::default());
        let create =
            Order::from_bytes(&signed.0.body).unwrap().action.create_key().unwrap().clone();
        Self { heads: [apply(&world, &signed), Hash::default()], world, create, number: 1 }
    }

    fn give(&mut self, chain: usize, action: Action) -> Hash {
        let order = self.world.order(action, self.heads[chain]);
        self.heads[chain] = apply(&self.world, &self.world.signed(order, &[101, 103]));
        self.heads[chain]
    }

    fn reshare(&mut self, threshold: u16) -> Hash {
        self.number += 1024;
        let CreateKey { name, version, suite, purpose, committee, .. } = self.create.clone();
        let to = Reshare {
            name,
            version,
            newest: version,
            suite,
            purpose,
            public_key: [9; 32],
            committee: Committee::new(committee.members().to_vec(), threshold).unwrap(),
            q: 3,
            first_number: self.number,
            grace: 0,
            repeat: None,
            danger_concentrated: false,
            acknowledge_fragile: true,
        };
        self.give(0, Action::Reshare(to))
    }

    fn schedule(&mut self, first: u32, times: u16) -> Hash {
        self.number += 1024;
        let version = KeyVersion::new(first).unwrap();
        let create = CreateKey { version, first_number: self.number, ..self.create.clone() };
        let (from, until) = (Millis(START + Millis::DAY), Millis(START + 20 * Millis::DAY));
        self.give(1, Action::RotateKey(RotateKey { create, from, every: 3600, times, until }))
    }

    fn live(&self) -> BTreeSet<Hash> {
        read(&self.world, &["live"]).into_iter().collect()
    }

    fn inventory(&self) -> BTreeSet<Hash> {
        let page = inventory::page(&self.world.nodes[0].core.local, &[LIVE_CURSOR]).unwrap();
        assert!(page.next.is_empty());
        page.entries.into_iter().map(|entry| entry.hash).collect()
    }

    /// Returns the store's readings for the list and the inventory.
    fn cost(&self) -> impl PartialEq + std::fmt::Debug + use<> {
        let reads = &self.world.nodes[0].store.reads;
        let before = reads.load(Ordering::SeqCst);
        assert_eq!(self.live(), self.inventory());
        reads.load(Ordering::SeqCst) - before
    }
}

#[test]
fn twenty_moves_cost_a_reader_as_much_as_one() {
    let mut key = Chains::new();
    let created = key.heads[0];
    key.reshare(2);
    key.schedule(2, 3);
    let young = key.cost();
    for _ in 1..20 {
        key.reshare(2);
        key.schedule(2, 3);
    }
    assert_eq!(key.live(), [created, key.heads[0], key.heads[1]].into());
    assert_eq!(key.cost(), young);
    assert_eq!(read(&key.world, &["all"]).len(), 41);
}

#[test]
fn orders_that_change_something_for_good_stay() {
    let mut key = Chains::new();
    let created = key.heads[0];
    let [_, raised, _, lowered, _, newest] = [2, 3, 3, 2, 2, 2].map(|t| key.reshare(t));
    // The first of these schedules may have created version 2, and an end replaces nothing.
    let [first, _, last, end] = [(2, 3), (3, 2), (3, 2), (5, 0)].map(|(v, n)| key.schedule(v, n));
    let live = BTreeSet::from([created, raised, lowered, newest, first, last, end]);
    assert_eq!(key.live(), live);

    // A release without the topic has left no trace of it.
    let store = &*key.world.nodes[0].store;
    let records =
        [tag::BY_TOPIC, tag::SLOT, tag::INDEXED].map(|t| Scan::new(store, Tree::Orders, t));
    let places = records.into_iter().flatten().map(|record| record.unwrap().0);
    let batch = places.fold(Batch::new(), |batch, place| batch.delete(Tree::Orders, place));
    store.commit(batch.delete(Tree::Orders, [tag::INDEXED])).unwrap();
    for _ in 0..2 {
        key.world.start_again(0, LIMITS);
        assert_eq!(key.live(), live);
        // The next start indexes all orders again, over what is there.
        key.world.nodes[0].store.commit(Batch::new().delete(Tree::Orders, [tag::INDEXED])).unwrap();
    }
}

#[test]
fn node_that_takes_a_chain_in_one_commit_lists_the_same() {
    let mut key = Chains::new();
    let mut chain = vec![key.heads[0]];
    chain.extend([2, 2, 3, 3, 3].map(|threshold| key.reshare(threshold)));
    let (world, joined) = (&key.world, World::empty());
    let verified = |hash| {
        let signed = records::order(&*world.nodes[0].store, hash).unwrap().unwrap();
        records::verified(&world.cluster, &signed).unwrap()
    };
    let orders: Vec<_> = chain.iter().map(verified).collect();
    crate::orders::apply(&joined.nodes[0].core.orders, &Vec::from_iter(&orders)).unwrap();
    assert_eq!(key.live(), [chain[0], chain[3], chain[5]].into());
    assert_eq!(read(&joined, &["live"]), read(world, &["live"]));
}

#[test]
fn superseded_order_returns_when_its_successor_is_cut() {
    // A seal unlists the orders that it cuts, and the end of a fork only marks them.
    for is_unlisted in [true, false] {
        let mut key = Chains::new();
        let created = key.heads[0];
        let [kept, cut @ ..] = [2, 2, 2].map(|threshold| key.reshare(threshold));
        let batch = match is_unlisted {
            true => (3..=4).fold(Batch::new(), records::delete_listed),
            false => cut.iter().fold(Batch::new(), records::put_cut),
        };
        let chain = quorate_types::ChainId::Key(key.create.name.clone());
        key.world.nodes[0].store.commit(records::put_head(batch, &chain, &kept)).unwrap();
        assert_eq!(key.inventory(), [created, kept].into());

        key.heads[0] = kept;
        let next = key.reshare(2);
        assert_eq!(key.inventory(), [created, kept, next].into());
        assert!(key.live().is_superset(&key.inventory()));
    }
}
