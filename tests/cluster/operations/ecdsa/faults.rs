//! Signatures while shares move and nodes fail.

use super::{fails, patient_client, run, shell};
use quorate_client::{
    Client, EncryptionContext, Key, Report,
    ecdsa::{self, Input},
};
use quorate_tests::{Cluster, json, stderr};
use std::{collections::BTreeSet, process::Command, time::Duration};
use tokio::{sync::watch, task::JoinSet};

#[tokio::test(flavor = "multi_thread")]
#[ignore = "long"]
async fn signing_survives_reshares_restarts_and_dead_nodes() {
    let mut cluster = Cluster::of(4).threshold(2).start();
    run(
        &cluster,
        "operator key create wallet --suite ecdsa-secp256k1 --client client --committee 1,2,3 --yes
        operator key grant wallet --client client --operations sign,sign-digest",
    );
    let client = patient_client(&cluster);
    // This value stays in the first epoch, as in a server that fetched its key once.
    let key = client.key("wallet").await.unwrap();
    let first = sign(&client, &key).await;
    let (running, _) = watch::channel(());
    let callers: JoinSet<_> = (0..3)
        .map(|number| load(client.clone(), key.clone(), number, running.subscribe()))
        .collect();

    run(&cluster, "operator share refresh wallet");
    client.prepare_signing(&key, 8).await.unwrap();
    let signer = sign(&client, &key).await.nodes[0].index.get();
    cluster.kill(signer);
    assert!(sign(&client, &key).await.nodes.iter().all(|node| node.index.get() != signer));
    cluster.start_node(signer);
    cluster.wait_until_serving();

    run(&cluster, "operator share reshare wallet --committee 2,3,4 --threshold 2 --yes");
    let moved = sign(&client, &key).await;
    assert!(moved.epoch > first.epoch);
    let signer = moved.nodes[0].index.get();
    cluster.freeze(signer);
    sign(&client, &key).await;
    cluster.thaw(signer);

    drop(running);
    let nonces = callers.join_all().await.concat();
    assert!(nonces.len() >= 3);
    assert_eq!(nonces.iter().collect::<BTreeSet<_>>().len(), nonces.len(), "r never repeats");
    assert_eq!(client.ecdsa_suspects(&key), []);

    lost_presignatures_are_replaced(&mut cluster, &client, &key).await;
    dead_node_hides_no_refusal(&mut cluster);
}

#[test]
#[ignore = "ci"]
fn lying_signer_is_left_out_and_named() {
    let mut cluster = Cluster::of(3).threshold(2).start();
    run(&cluster, "operator key create wallet --suite ecdsa-secp256k1 --client client");
    cluster.kill(2);
    cluster.start_node_as(2, Command::new(env!("CARGO_BIN_EXE_quorate-node-liar")));
    cluster.wait_until_serving();
    let output = shell(&cluster, "echo a | client --output json sign --key wallet");
    let signed = json(&output);
    assert_eq!(signed["nodes"], serde_json::json!([1, 3]));
    assert_eq!(signed["suspects"], serde_json::json!([2]));
    assert!(stderr(&output).contains("warning: node-2"), "{}", stderr(&output));
    run(&cluster, &format!("echo {} > sig", signed["signature"]));
    run(&cluster, "echo a | client verify --key wallet --signature sig");
    // The only remaining set contains the liar.
    cluster.kill(3);
    fails(&cluster, "echo a | client sign --key wallet", 4, "spoiled signature");
}

async fn lost_presignatures_are_replaced(cluster: &mut Cluster, client: &Client, key: &Key) {
    let signer = sign(client, key).await.nodes[0].index.get();
    client.prepare_signing(key, 2).await.unwrap();
    cluster.kill(signer);
    cluster.start_node(signer);
    cluster.wait_until_serving();
    sign(client, key).await;
}

fn dead_node_hides_no_refusal(cluster: &mut Cluster) {
    run(cluster, "operator key disable wallet");
    cluster.kill(2);
    fails(cluster, "client sign --key wallet", 3, "disabled");
}

async fn sign(client: &Client, key: &Key) -> Report {
    let context = EncryptionContext::default();
    let (signatures, report) =
        client.sign_ecdsa_with_report(key, &[Input::Message(b"a")], &context).await.unwrap();
    key.verify_ecdsa(b"a", &signatures[0]).unwrap();
    assert_eq!(report.liars, []);
    report
}

/// Signs until the sender is dropped, and returns each `r`. No call may fail.
async fn load(client: Client, key: Key, number: u8, running: watch::Receiver<()>) -> Vec<Vec<u8>> {
    let digest = ecdsa::digest(b"load");
    let inputs = [if number == 0 { Input::Digest(&digest) } else { Input::Message(b"load") }];
    let context = EncryptionContext::default();
    let mut nonces = Vec::new();
    while running.has_changed().is_ok() {
        let (signatures, _) = client.sign_ecdsa_with_report(&key, &inputs, &context).await.unwrap();
        key.verify_ecdsa(b"load", &signatures[0]).unwrap();
        nonces.push(signatures[0].to_bytes()[..32].to_vec());
        // Ceremonies and other tests need the processors too.
        tokio::time::sleep(Duration::from_millis(100)).await;
    }
    nonces
}
