//! Only operators' orders give an alias to a key, and no coordinator can roll them back.

use crate::cluster::{Coordinator, Fake, NOW, fake, index, key};
use quorate_client::{Client, Error};
use quorate_crypto::hash::Label;
use quorate_types::*;
use std::sync::Arc;

fn state(fake: &Fake, key_name: &str, revision: u64, aliases: &[&str]) -> SignedOrder {
    deleted(fake, key_name, revision, aliases, None)
}

fn deleted(
    fake: &Fake,
    key_name: &str,
    revision: u64,
    aliases: &[&str],
    deletion: Option<Millis>,
) -> SignedOrder {
    let state = SetKeyState {
        deletion,
        revision,
        aliases: aliases.iter().map(|a| a.parse().unwrap()).collect(),
        ..SetKeyState::initial(key_name.parse().unwrap())
    };
    let order = Order {
        fingerprint: *fake.cluster.fingerprint(),
        roster_version: 1,
        roster_hash: fake.cluster.roster_hash(),
        issued_at: NOW,
        expires_at: NOW.plus(Millis::DAY),
        nonce: [7; 32],
        predecessor: Hash::default(),
        action: Action::SetKeyState(state),
    };
    let mut signed = Signed::unsigned(order.to_bytes());
    signed.sign(&key(101), Label::SIG_ORDER, fake.cluster.fingerprint());
    SignedOrder(signed)
}

/// Returns a client and a coordinator that serves the orders which the test chooses.
fn client() -> (Arc<Fake>, Client, Arc<Coordinator>) {
    let fake = fake();
    let coordinator = fake.coordinator("coordinator");
    let client = fake.client(&[Arc::clone(&coordinator)]);
    (fake, client, coordinator)
}

fn shows(coordinator: &Coordinator, orders: impl Into<Vec<SignedOrder>>) {
    *coordinator.states.lock().unwrap() = orders.into();
}

#[tokio::test]
async fn key_is_found_by_its_ordered_alias() {
    let (fake, client, coordinator) = client();
    assert!(matches!(client.key("prod").await.unwrap_err(), Error::UnknownKey { .. }));
    shows(&coordinator, [state(&fake, "demo", 1, &["prod"])]);
    assert_eq!(client.key("prod").await.unwrap().name().as_str(), "demo");
    let first = client.key_version("prod", KeyVersion::FIRST).await.unwrap();
    assert_eq!(first.name().as_str(), "demo");
    // A key's name takes precedence over any alias.
    shows(&coordinator, [state(&fake, "other", 1, &["demo"])]);
    assert_eq!(client.key("demo").await.unwrap().name().as_str(), "demo");
}

#[tokio::test]
async fn alias_without_operators_signatures_is_rejected() {
    let (fake, client, coordinator) = client();
    let mut forged = Signed::unsigned(state(&fake, "demo", 1, &["prod"]).0.body);
    forged.sign(&key(102), Label::SIG_ORDER, fake.cluster.fingerprint());
    shows(&coordinator, [SignedOrder(forged)]);
    let error = client.key("prod").await.unwrap_err();
    assert_eq!(error.exit_code(), 5);
    assert!(error.to_string().contains("state that does not verify"), "{error}");
}

/// Without a coordinator, orders of several nodes come together.
#[tokio::test]
async fn bad_order_of_one_node_is_passed_over() {
    let fake = fake();
    let mut nodes = Coordinator::honest("nodes", &fake);
    nodes.direct = true;
    let good = state(&fake, "demo", 1, &["prod"]);
    let mut forged = Signed::unsigned(state(&fake, "demo", 2, &["prod"]).0.body);
    forged.sign(&key(102), Label::SIG_ORDER, fake.cluster.fingerprint());
    shows(&nodes, [SignedOrder(forged.clone()), good]);
    let client = fake.client(&[Arc::new(nodes)]);
    assert_eq!(client.key("prod").await.unwrap().name().as_str(), "demo");
}

/// The alias moved to another key and back. A coordinator that replays the orders from in between
/// cannot make clients encrypt to that other key.
#[tokio::test]
async fn a_coordinator_cannot_take_an_alias_back() {
    let (fake, client, coordinator) = client();
    let old = state(&fake, "other", 1, &["prod"]);
    let new = state(&fake, "demo", 3, &["prod"]);
    let released = state(&fake, "other", 2, &[]);
    shows(&coordinator, [new.clone(), released.clone()]);
    assert_eq!(client.key("prod").await.unwrap().name().as_str(), "demo");
    // The coordinator shows only the old order, and withholds the previous key's state.
    shows(&coordinator, [old.clone()]);
    let error = client.key("prod").await.unwrap_err();
    assert!(error.to_string().contains("of which revision 3 was seen"), "{error}");
    // With an old order of that key, which did not have it yet.
    shows(&coordinator, [old.clone(), state(&fake, "demo", 2, &[])]);
    let error = client.key("prod").await.unwrap_err();
    assert!(error.to_string().contains("shows revision 2 of the state of key demo"), "{error}");
    // The client does not choose between two keys with one alias.
    shows(&coordinator, [old.clone(), new.clone()]);
    let error = client.key("prod").await.unwrap_err();
    assert!(error.to_string().contains("an alias of two keys"), "{error}");
    // A newer order really removes the alias.
    shows(&coordinator, [state(&fake, "demo", 4, &[]), state(&fake, "other", 3, &["prod"])]);
    assert_eq!(client.key("prod").await.unwrap().name().as_str(), "other");
}

#[tokio::test]
async fn a_deleted_key_gives_its_aliases_back() {
    let (fake, client, coordinator) = client();
    let waits = deleted(&fake, "demo", 1, &["prod"], Some(NOW.plus(1)));
    shows(&coordinator, [waits, state(&fake, "other", 1, &["prod"])]);
    assert!(client.key("prod").await.unwrap_err().to_string().contains("an alias of two keys"));
    let gone = deleted(&fake, "demo", 2, &["prod"], Some(NOW));
    shows(&coordinator, [gone, state(&fake, "other", 1, &["prod"])]);
    assert_eq!(client.key("prod").await.unwrap().name().as_str(), "other");
}

/// The order that cancelled the deletion is withheld, and its time has gone by.
#[tokio::test]
async fn alias_release_needs_most_nodes_destruction_receipts() {
    let (fake, client, coordinator) = client();
    shows(&coordinator, [state(&fake, "demo", 5, &["prod"])]);
    assert_eq!(client.key("prod").await.unwrap().name().as_str(), "demo");
    let waits = deleted(&fake, "demo", 6, &["prod"], Some(NOW));
    shows(&coordinator, [waits, state(&fake, "other", 1, &["prod"])]);
    let destroyed = |name: &str, nodes: &[u16], signer: u8| {
        let gone = Destroyed { key: name.parse().unwrap(), order: Hash([6; 32]), at: NOW };
        let receipt = |i: &u16| {
            let (node, n) = (NodeIndex::new(*i).unwrap(), signer + u8::try_from(*i).unwrap());
            DestroyedReceipt::sign(gone.clone(), node, fake.cluster.fingerprint(), &key(n))
        };
        *coordinator.receipts.lock().unwrap() = nodes.iter().map(receipt).collect();
    };
    let all = u16::try_from(fake.cluster.roster().nodes.len()).unwrap();
    let most: Vec<u16> = (1..=all / 2 + 1).collect();
    // No receipts, too few, receipts for another key, and forged ones.
    for (name, nodes, signer) in
        [("demo", &[][..], 0), ("demo", &most[1..], 0), ("other", &most, 0), ("demo", &most, 90)]
    {
        destroyed(name, nodes, signer);
        let error = client.key("prod").await.unwrap_err();
        assert!(error.to_string().contains("an alias of two keys"), "{error}");
    }
    destroyed("demo", &most, 0);
    assert_eq!(client.key("prod").await.unwrap().name().as_str(), "other");
}

#[tokio::test]
async fn pinned_key_state_survives_a_restart() {
    let fake = fake();
    let dir = tempfile::tempdir().unwrap();
    let home = crate::home::client_home(&fake, &dir.path().join("client"));
    let coordinator = fake.coordinator("coordinator");
    let client = || crate::home::client_at(&home, Arc::clone(&coordinator));
    shows(&coordinator, [state(&fake, "demo", 3, &["prod"])]);
    assert_eq!(client().key("prod").await.unwrap().name().as_str(), "demo");
    shows(&coordinator, [state(&fake, "demo", 2, &["prod"])]);
    let error = client().key_state("demo").await.unwrap_err();
    assert!(error.to_string().contains("of which 3 was seen"), "{error}");
    // In an outage the alias keeps its pinned meaning.
    let mut down = Coordinator::honest("coordinator", &fake);
    down.down = true;
    let offline = crate::home::client_at(&home, Arc::new(down));
    assert_eq!(offline.key("prod").await.unwrap().name().as_str(), "demo");
}

/// Returns node 1's receipt for the destruction of a key.
fn receipt(fake: &Fake, name: &str) -> DestroyedReceipt {
    let destroyed = Destroyed { key: name.parse().unwrap(), order: Hash([6; 32]), at: NOW };
    DestroyedReceipt::sign(destroyed, index(1), fake.cluster.fingerprint(), &key(1))
}

#[tokio::test]
async fn repeated_destruction_receipt_counts_once() {
    let (fake, client, coordinator) = client();
    shows(&coordinator, [state(&fake, "demo", 1, &["prod"])]);
    client.key("prod").await.unwrap();
    let deletion = deleted(&fake, "demo", 2, &["prod"], Some(NOW));
    shows(&coordinator, [deletion, state(&fake, "other", 1, &["prod"])]);
    *coordinator.receipts.lock().unwrap() = vec![receipt(&fake, "demo"); 5];
    let error = client.key("prod").await.unwrap_err();
    assert!(error.to_string().contains("an alias of two keys"), "{error}");
    assert_eq!(client.key_state("demo").await.unwrap().nodes.len(), 1);
}

#[tokio::test]
async fn another_keys_receipt_proves_no_destruction() {
    let (fake, client, coordinator) = client();
    shows(&coordinator, [deleted(&fake, "demo", 1, &[], Some(NOW))]);
    for (name, is_destroyed) in [("other", false), ("demo", true)] {
        *coordinator.receipts.lock().unwrap() = vec![receipt(&fake, name)];
        assert_eq!(client.key_state("demo").await.unwrap().is_destroyed(), is_destroyed);
    }
}

#[tokio::test]
async fn keeping_outranks_deleting_at_one_revision() {
    let (fake, client, coordinator) = client();
    let deletes = deleted(&fake, "demo", 1, &[], Some(NOW));
    let keeps = state(&fake, "demo", 1, &[]);
    for (orders, deletion) in [
        (vec![deletes.clone()], Some(NOW)),
        (vec![deletes.clone(), keeps], None),
        (vec![deletes], None),
    ] {
        shows(&coordinator, orders);
        assert_eq!(client.key_state("demo").await.unwrap().state.deletion, deletion);
    }
}

#[tokio::test]
async fn no_coordinator_hides_a_seen_deletion() {
    let (fake, client, coordinator) = client();
    let encrypt = async || client.key("demo").await.unwrap().encrypt(b"x", &Default::default());
    let deletion = deleted(&fake, "demo", 2, &[], Some(NOW.plus(Millis::DAY)));
    let mut forged = Signed::unsigned(state(&fake, "demo", 3, &[]).0.body);
    forged.sign(&key(102), Label::SIG_ORDER, fake.cluster.fingerprint());
    // It shows the deletion, then nothing, an older state, and a forged cancellation.
    let older = state(&fake, "demo", 1, &[]);
    for orders in [vec![deletion], vec![], vec![older], vec![SignedOrder(forged)]] {
        shows(&coordinator, orders);
        assert_eq!(encrypt().await.unwrap_err().code(), "pending_deletion");
    }
    shows(&coordinator, [state(&fake, "demo", 3, &[])]);
    encrypt().await.unwrap();
}
