//! The digests that say which items a request has used.

use super::fixture::*;
use crate::views::uses;
use quorate_crypto::hash::Label;
use quorate_rpc::v1::ReadUsesRequest;
use quorate_store::Store;
use quorate_types::{
    digests::{DigestList, ItemDigest, PER_ENTRY},
    request::MAX_ITEMS,
    uses::{UsePage, UseQuery, UseSelection},
    *,
};

#[test]
fn digests_are_durable_before_the_share_is_used() {
    let world = World::with_key();
    let node = &world.nodes[0];
    let items: Vec<_> = (0..=PER_ENTRY).map(|_| world.item(&Default::default())).collect();
    let before = node.audit().len();
    world.open(0, &world.bring(0, &world.ask_for(items.clone())).unwrap());
    let log = node.audit().split_off(before);
    let [first, second, used] = &log[..] else { panic!("{log:?}") };
    assert!(matches!(used.event, Event::Request { .. }));
    let lists = [first, second].map(|entry| DigestList::from_leaf(&entry.to_bytes()).unwrap());
    let expected: Vec<_> = items.iter().map(|item| ItemDigest::new(item)).collect();
    assert_eq!([lists[0].digests(), lists[1].digests()].concat(), expected);
    assert_eq!(*node.watch.used_at.lock().unwrap(), [before as u64 + 3]);
}

#[test]
fn pages_keep_uses_and_their_digests_together() {
    let world = World::with_key();
    let node = &world.nodes[0];
    let mut head = world.ask().head;
    head.item_count = MAX_ITEMS.try_into().unwrap();
    let mut events = DigestList::events(&[ItemDigest::new(b"a"); MAX_ITEMS]);
    let each = events.len() + 1;
    events.push(Event::Request {
        head: head.to_bytes(),
        signature: quorate_crypto::Signature([0; 64]),
        decision: Decision::Granted(EpochName { number: 1, bundle: Hash::default() }),
    });
    let start = node.store.audit_head().0;
    // These are more entries than a page holds.
    for _ in 0..40 {
        node.core.local.log_all(events.clone()).unwrap();
    }
    let end = node.store.audit_head().0;
    for (newest_first, wants_digests) in [(false, true), (true, true), (false, false)] {
        let mut query = UseQuery {
            reader: public(101),
            nonce: [0; 32],
            selection: UseSelection::default(),
            indices: start..end,
            newest_first,
            limit: 1000,
            with_orders: false,
        };
        if wants_digests {
            query.nonce[8..16].copy_from_slice(&UseQuery::WANTS_DIGESTS);
        }
        let each = if wants_digests { each } else { 1 };
        let mut entries = 0;
        while !query.indices.is_empty() {
            let page = page(&world, &query);
            assert_eq!(page.entries.len() % each, 0);
            entries += page.entries.len();
            query.indices = page.rest;
        }
        assert_eq!(entries, 40 * each);
    }
}

fn page(world: &World, query: &UseQuery) -> UsePage {
    let query = query.to_bytes();
    let signature =
        key(101).sign(Label::SIG_USE_QUERY, world.cluster.fingerprint().as_bytes(), &query);
    let request = ReadUsesRequest { query, signature: signature.0.to_vec(), ..Default::default() };
    let response = uses::read(&world.nodes[0].core, public(101), &request).unwrap();
    UsePage::from_bytes(&response.page).unwrap()
}
