//! The answers to a client's queries about other clients' requests.

use super::fixture::*;
use crate::views::uses;
use quorate_crypto::hash::Label;
use quorate_rpc::{Fault, FaultKind, v1::ReadUsesRequest};
use quorate_types::{
    uses::{LIST_NUMBER_CLAIM, UsePage, UseQuery, UseSelection},
    *,
};

#[test]
fn signers_see_only_the_lists_of_others() {
    let world = World::with_key();
    world.give_birth(&world.create_to(Purpose::Sign, 2, "root", 1, Hash::default()));
    let log = |claims: Claims| {
        let mut head = world.ask().head;
        (head.client, head.key) = (public(51), "root".parse().unwrap());
        head.operation = Operation::Sign;
        let event = Event::Request {
            head: HeadWithClaims { head, claims }.to_bytes(),
            signature: quorate_crypto::Signature([0; 64]),
            decision: Decision::Granted(EpochName { number: 1, bundle: Hash::default() }),
        };
        world.nodes[0].core.local.log_all(vec![event]).unwrap();
    };
    let is_refused = |page: Result<UsePage, Fault>| {
        page.is_err_and(|fault| fault.kind == FaultKind::PermissionDenied)
    };
    // This is what `ca crl` of 0.1.4 asks.
    let mut selection = UseSelection::default();
    (selection.key, selection.since) = (Some("root".parse().unwrap()), Some(Millis(0)));
    let mut query = UseQuery {
        reader: public(50),
        nonce: [0; 32],
        selection,
        indices: 0..u64::MAX,
        newest_first: false,
        limit: 1000,
        with_orders: false,
    };
    log(Claims::new());
    assert!(is_refused(read(&world, &query, false)));

    log(Claims::from_pairs([(LIST_NUMBER_CLAIM, "1")]).unwrap());
    let marked = read(&world, &query, false).unwrap();
    assert!(marked.entries.len() == 1 && marked.archived_until > Some(marked.at));
    assert!(is_refused(read(&world, &query, true)));

    query.nonce[8..16].copy_from_slice(&UseQuery::WANTS_LISTS);
    let whole = read(&world, &query, true).unwrap();
    assert_eq!((whole.entries, whole.archived_until), (marked.entries, None));
    // The client's other key does not sign.
    query.selection.key = Some(world.ask().head.key);
    assert!(is_refused(read(&world, &query, true)));
}

fn read(world: &World, query: &UseQuery, refuses_partial: bool) -> Result<UsePage, Fault> {
    let query = query.to_bytes();
    let signature =
        key(50).sign(Label::SIG_USE_QUERY, world.cluster.fingerprint().as_bytes(), &query);
    let signature = signature.0.to_vec();
    let request = ReadUsesRequest { query, signature, refuses_partial, ..Default::default() };
    let response = uses::read(&world.nodes[0].core, public(50), &request)?;
    Ok(UsePage::from_bytes(&response.page).unwrap())
}
