//! RSA-OAEP with real processes: what nodes take, liars, and the one purpose of a modulus.

#![allow(clippy::unwrap_used, reason = "helpers of tests, outside of `#[test]` functions")]

use crate::{
    auditing::audit::measure::store,
    operations::ecdsa::{fails, is_installed, patient_client, run, shell},
    operations::rsa_signing::refusals,
};
use quorate_client::{
    AskApproval, EncryptionContext, EncryptionKey, ErrorKind, Home,
    rsa::{Hash, Item, Message, Oaep, OaepHash, Padding},
};
use quorate_rpc::{
    DialOptions, Dialer,
    v1::{ReadHistoryRequest, history_client::HistoryClient},
};
use quorate_store::{Batch, Store, Tree};
use quorate_tests::{Cluster, Defect, Tap, ok, stderr};
use quorate_types::{
    Format, NodeIndex, Operation, RefusalReason,
    rsa_signing::{OaepItem, RsaItem},
};
use std::{collections::BTreeSet, process::Command};

#[tokio::test(flavor = "multi_thread")]
#[ignore = "ci"]
async fn nodes_raise_only_ciphertexts_and_liars_are_named() {
    let mut cluster = Cluster::of(3).threshold(2).start();
    run(&cluster, "operator key create inbox --suite rsa-oaep-2048 --client client --yes");
    let client = patient_client(&cluster);
    let (key, oaep) = (client.key("inbox").await.unwrap(), Oaep::default());
    let (public, context) = (key.oaep_public_key().unwrap(), EncryptionContext::default());
    let ciphertext = key.encrypt_oaep(&oaep, b"data key").unwrap();
    assert_eq!(*client.decrypt_oaep("inbox", &oaep, &ciphertext).await.unwrap(), b"data key");

    // An earlier client would refuse a whole list that has this key's order.
    assert_eq!((listed_orders(&cluster, 2).await, listed_orders(&cluster, 3).await), (0, 1));

    // The carrier takes no data, and the key neither signs nor passes for one that does.
    let message = Message::of(Padding::Pkcs1, Hash::Sha256, b"a");
    assert!(key.encrypt(b"a", &context).unwrap_err().to_string().contains("rsa-oaep-2048"));
    assert!(key.sender_key().is_err() && EncryptionKey::from_public(key.public()).is_err());
    assert!(key.verifying_key().is_err() && client.sign_rsa("inbox", &message).await.is_err());

    let mut errors = BTreeSet::new();
    for (oaep, bytes) in [
        (Oaep::new(OaepHash::Sha1), &ciphertext[..]),
        (Oaep::default().with_label(b"other"), &ciphertext),
        (Oaep::default(), &ciphertext[1..]),
        (Oaep::default(), &[7; 256]),
        (Oaep::default(), &[0xff; 256]),
    ] {
        let error = client.decrypt_oaep("inbox", &oaep, bytes).await.unwrap_err();
        assert_eq!(error.kind(), ErrorKind::InvalidCiphertext);
        errors.insert(format!("{error} {error:?}"));
    }
    assert_eq!(errors.len(), 1, "{errors:?}");

    // No pair contains all three nodes, so the one outside it refuses a sound item too.
    let epoch = key.public().epoch;
    let pair = || [1, 2].map(|node| NodeIndex::new(node).unwrap()).to_vec();
    let item = |number: &[u8]| OaepItem::new(epoch, pair(), number.to_vec()).to_bytes();
    let digest = Item::new(&public, &message, &mut rand::rng()).unwrap();
    let digest = RsaItem::new(epoch, pair(), digest).to_bytes();
    let (invalid, purpose) = (RefusalReason::InvalidItem, RefusalReason::WrongPurpose);
    for (operation, items, expected) in [
        (Operation::Decrypt, vec![item(&ciphertext)], &[invalid][..]),
        (Operation::Decrypt, vec![item(&[0; 256])], &[invalid; 3]),
        (Operation::Decrypt, vec![item(public.modulus())], &[invalid; 3]),
        (Operation::Decrypt, vec![item(&ciphertext); 17], &[invalid; 3]),
        (Operation::Decrypt, vec![digest.clone()], &[invalid; 3]),
        (Operation::SignDigest, vec![digest], &[purpose; 3]),
    ] {
        assert_eq!(refusals(&cluster, &key, operation, items).await, expected, "{operation}");
    }

    // A new client begins with the lowest nodes, and so with the liar.
    cluster.kill(1);
    cluster.start_node_as(1, Command::new(env!("CARGO_BIN_EXE_quorate-node-liar")));
    cluster.wait_until_serving();
    run(&cluster, "operator key require-approval inbox --approver operator-1");
    let approver = cluster.home("operator-1");
    let ask = AskApproval::new("ticket 7").on_asked(move |asked| {
        let id = asked.id.to_string();
        ok(&quorate_tests::run(&approver, &["order", "approve", &id, "--yes"], b""));
    });
    // One approval outlasts the liar: it covers the round with proofs and the next set.
    let client = patient_client(&cluster).with_approvals(ask);
    let (plaintext, report) =
        client.decrypt_oaep_with_report(&key, &oaep, &ciphertext, &context).await.unwrap();
    assert_eq!(*plaintext, b"data key");
    assert_eq!(report.liars.iter().map(|node| node.index.get()).collect::<Vec<_>>(), [1]);
}

/// Counts the orders about `inbox` that a caller gets who knows layers up to this code.
async fn listed_orders(cluster: &Cluster, layers: u16) -> usize {
    let home = Home::open(cluster.home("operator-1")).unwrap();
    let coordinator = &home.cluster().roster().coordinators[0];
    let dialer = Dialer::new(&home.identity(None).unwrap(), DialOptions::default()).unwrap();
    let channel = dialer.channel(coordinator.endpoint.as_str(), coordinator.tls_key).unwrap();
    let topics = vec!["key/inbox".into()];
    let mut request = tonic::Request::new(ReadHistoryRequest { topics, ..Default::default() });
    for (name, value) in [("quorate-suites", 5), ("quorate-layers", layers)] {
        request.metadata_mut().insert(name, value.into());
    }
    HistoryClient::new(channel).read(request).await.unwrap().into_inner().orders.len()
}

#[test]
#[ignore = "ci"]
fn one_modulus_never_has_both_purposes() {
    if !is_installed("openssl") {
        return;
    }
    let cluster = Cluster::of(3).threshold(2).start();
    let import = "operator key import --from both.key --client client --yes";
    run(
        &cluster,
        &format!(
            "openssl genpkey -algorithm RSA -pkeyopt rsa_keygen_bits:2048 -out both.key
            pending {import} early --purpose decrypt --order-out early.order
            {import} signer --purpose sign"
        ),
    );
    let taken = "this RSA key is version 1 of signer, to sign";
    fails(&cluster, &format!("{import} inbox --purpose decrypt"), 2, taken);
    // This order was drafted before the other key existed, so only the nodes can refuse it.
    fails(
        &cluster,
        "operator key import early --from both.key --order early.order --yes",
        1,
        taken,
    );
    run(&cluster, "echo a | client sign --key signer --out sig");

    let tap = Tap::before(&cluster, &["operator-1"]);
    tap.set_defect(Defect::Keep("ListKeys"));
    let unchecked =
        shell(&cluster, &format!("{import} late --purpose decrypt --order-out late.order"));
    assert!(!unchecked.status.success(), "an order is written although no key could be compared");
    assert!(stderr(&unchecked).contains("the tap keeps"), "{}", stderr(&unchecked));
}

#[test]
#[ignore = "ci"]
fn twin_is_refused_without_a_listed_import_order() {
    const IMPORTS_BY_MODULUS: &[u8] = b"N";
    if !is_installed("openssl") {
        return;
    }
    let mut cluster = Cluster::of(4).threshold(2).start();
    let on = "--threshold 2 --acknowledge-fragile --committee";
    let import = "operator key import --from both.key --client client --yes";
    run(
        &cluster,
        &format!(
            "openssl genpkey -algorithm RSA -pkeyopt rsa_keygen_bits:2048 -out both.key
            pending {import} early --purpose decrypt {on} 1,2 --order-out early.order
            {import} signer --purpose sign {on} 1,2"
        ),
    );
    for node in [1, 2] {
        cluster.stop(node);
    }
    let unchecked = shell(
        &cluster,
        &format!("{import} late --purpose decrypt {on} 3,4 --order-out late.order"),
    );
    assert!(
        !unchecked.status.success(),
        "an order is written although no node shows the other key"
    );
    assert!(stderr(&unchecked).contains("signer: 2 of 4 are missing"), "{}", stderr(&unchecked));

    // Like a recovery from an incomplete chain, this leaves the order only in the version's record.
    let home = Home::open(cluster.home("client")).unwrap();
    for node in [1, 2] {
        let store = store(&cluster, &home, node);
        let (entry, _) = store.scan(Tree::Orders, IMPORTS_BY_MODULUS, None, 1).unwrap().remove(0);
        store.commit(Batch::new().delete(Tree::Orders, entry)).unwrap();
        store.close().unwrap();
        cluster.start_node(node);
    }
    cluster.wait_until_serving();
    let dealing = "operator key import early --from both.key --order early.order --yes";
    fails(&cluster, dealing, 1, "this RSA key is version 1 of signer, to sign");
}
