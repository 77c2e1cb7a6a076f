//! RSA signatures with real processes, checked by OpenSSL.

#![allow(clippy::unwrap_used, reason = "helpers of tests, outside of `#[test]` functions")]

use crate::operations::ecdsa::{fails, is_installed, patient_client, run, shell};
use quorate_client::{
    CoordinatorTransport, Deadline, EncryptionContext, Home, Key,
    rsa::{Hash, Item, Message, Padding},
    transport::{Question, ReplyOutcome, Transport},
};
use quorate_crypto::{answer::ReplyKey, hash::Label, merkle::merkle_root};
use quorate_tests::{Cluster, json, stderr};
use quorate_types::{
    Format, Millis, NodeIndex, Operation, RefusalReason, RequestHead, RequestId, SignedRefusal,
    rsa_signing::{OaepItem, RsaItem},
    signing::NonceOrder,
};
use std::{
    fs,
    process::Command,
    time::{Duration, SystemTime, UNIX_EPOCH},
};

const CREATE: &str = "operator key create rsa --suite rsa-2048 --client client --yes";

#[tokio::test(flavor = "multi_thread")]
#[ignore = "ci"]
async fn openssl_verifies_both_paddings() {
    if !is_installed("openssl") {
        return;
    }
    let cluster = Cluster::of(3).threshold(2).start();
    fs::write(cluster.home("large"), vec![7; 200_000]).unwrap();
    run(&cluster, CREATE);
    run(
        &cluster,
        r#"client key show rsa --pem > rsa.pem
        for hash in sha256 sha384 sha512; do
            client sign --key rsa --hash $hash large --out sig
            openssl dgst -$hash -verify rsa.pem -signature sig large
            digest=$(openssl dgst -$hash -r large | cut -d ' ' -f 1)
            client sign --key rsa --hash $hash --digest $digest | cmp - sig
            client verify --key rsa --hash $hash --signature sig large
            client sign --key rsa --hash $hash --padding pss large --out sig
            openssl dgst -$hash -sigopt rsa_padding_mode:pss -sigopt rsa_pss_saltlen:digest \
                -verify rsa.pem -signature sig large
            client verify --key rsa --hash $hash --padding pss --signature sig large
        done
        operator key create plain --purpose sign --client client"#,
    );
    fails(&cluster, "client verify --key rsa --signature sig large", 5, "--padding");
    fails(&cluster, "client sign --key rsa --format der large", 2, "no format der");
    fails(&cluster, "client sign --key plain --padding pss large", 2, "need an RSA key");
    let short = format!("client sign --key rsa --hash sha512 --digest {}", "00".repeat(32));
    fails(&cluster, &short, 2, "--hash");

    // This value stays in the first epoch, and the batch takes two requests.
    let client = patient_client(&cluster);
    let key = client.key("rsa").await.unwrap();
    run(&cluster, "operator share refresh rsa");
    let messages: Vec<_> = (0..17).map(message).collect();
    let signatures = client.sign_rsa_batch(&key, &messages).await.unwrap();
    assert_eq!(signatures.len(), messages.len());
    for (message, signature) in messages.iter().zip(&signatures) {
        key.verify_rsa(message, signature).unwrap();
    }
}

#[test]
#[ignore = "ci"]
fn signing_survives_a_dead_node_and_names_a_liar() {
    let mut cluster = Cluster::of(4).threshold(2).start();
    run(&cluster, CREATE);
    cluster.kill(2);
    cluster.start_node_as(2, Command::new(env!("CARGO_BIN_EXE_quorate-node-liar")));
    cluster.wait_until_serving();
    cluster.kill(1);
    let output = shell(&cluster, "echo a | client --output json sign --key rsa");
    let signed = json(&output);
    assert_eq!(signed["nodes"], serde_json::json!([3, 4]));
    assert_eq!(signed["liars"], serde_json::json!([2]));
    assert!(stderr(&output).contains("warning: node-2"), "{}", stderr(&output));
    run(&cluster, &format!("echo {} > sig", signed["signature"]));
    run(&cluster, "echo a | client verify --key rsa --signature sig");
    // The only remaining set contains the liar.
    cluster.kill(3);
    fails(&cluster, "echo a | client sign --key rsa", 4, "answered wrongly");
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "ci"]
async fn carrier_never_signs_and_nodes_check_items_and_limits() {
    let cluster = Cluster::of(3).threshold(3).start();
    run(&cluster, &format!("{CREATE} --acknowledge-fragile"));
    let client = patient_client(&cluster);
    let key = client.key("rsa").await.unwrap();
    let error = client.sign("rsa", b"a").await.unwrap_err().to_string();
    assert!(error.contains("signs with RSA, not Ed25519"), "{error}");

    let epoch = key.public().epoch;
    let nonces = NonceOrder { epoch, count: 1 }.to_bytes();
    let digest = Item::new(&key.rsa_public_key().unwrap(), &message(0), &mut rand::rng()).unwrap();
    let item = |signers: &[u16]| {
        let signers = signers.iter().map(|node| NodeIndex::new(*node).unwrap()).collect();
        RsaItem::new(epoch, signers, digest.clone()).to_bytes()
    };
    let signers = key.public().committee.indices().collect();
    let number = OaepItem::new(epoch, signers, vec![7; 256]).to_bytes();
    for (operation, items, reason) in [
        (Operation::Decrypt, vec![number.clone()], RefusalReason::WrongPurpose),
        (Operation::SignDigest, vec![number.clone()], RefusalReason::InvalidItem),
        (Operation::SignDigest, vec![item(&[1, 2, 3]), number], RefusalReason::InvalidItem),
        (Operation::SignCommit, vec![nonces], RefusalReason::WrongPurpose),
        (Operation::Sign, vec![item(&[1, 2, 3])], RefusalReason::WrongPurpose),
        (Operation::SignDigest, vec![item(&[1, 2])], RefusalReason::InvalidItem),
        (Operation::SignDigest, vec![item(&[1, 2, 4])], RefusalReason::InvalidItem),
        (Operation::SignDigest, vec![item(&[1, 2, 3]); 17], RefusalReason::InvalidItem),
    ] {
        assert_eq!(refusals(&cluster, &key, operation, items).await, [reason; 3], "{operation}");
    }

    run(&cluster, "operator key grant rsa --client client --operations sign --per-day 1");
    client.sign_rsa("rsa", &message(0)).await.unwrap();
    assert!(client.sign_rsa("rsa", &message(1)).await.unwrap_err().unmet().is_some());
}

fn message(number: u8) -> Message {
    Message::of(Padding::pss(Hash::Sha256), Hash::Sha256, &[number])
}

/// Sends the granted client's request as it is, and returns the reasons of the nodes that refuse.
pub(crate) async fn refusals(
    cluster: &Cluster,
    key: &Key,
    operation: Operation,
    items: Vec<Vec<u8>>,
) -> Vec<RefusalReason> {
    let home = Home::open(cluster.home("client")).unwrap();
    let identity = home.identity(None).unwrap();
    let now = SystemTime::now().duration_since(UNIX_EPOCH).unwrap().as_millis();
    let head = RequestHead {
        id: RequestId(rand::random()),
        issued_at: Millis(now.try_into().unwrap()),
        ttl: 30_000,
        client: identity.public(),
        key: key.name().clone(),
        version: key.version(),
        operation,
        context: EncryptionContext::default(),
        reply_key: ReplyKey::generate(&mut rand::rng()).public(),
        prove: false,
        item_count: items.len().try_into().unwrap(),
        items_root: quorate_types::Hash(merkle_root(&items).unwrap()),
    }
    .to_bytes();
    let question = Question {
        signature: identity.sign(
            Label::SIG_REQUEST,
            home.cluster().fingerprint().as_bytes(),
            &head,
        ),
        head: head.into(),
        items: items.into(),
        committee: key.public().committee.indices().collect(),
        avoid: Vec::new(),
        want: 3,
    };
    let transports = CoordinatorTransport::all(&identity, home.cluster().roster(), &[]).unwrap();
    let deadline = Deadline::after(Duration::from_secs(30));
    let replies = transports[0].evaluate(question, deadline).await.unwrap();
    let reasons = replies.answers.iter().filter_map(|reply| match &reply.outcome {
        ReplyOutcome::Refused(bytes) => Some(SignedRefusal::from_bytes(bytes).unwrap()),
        ReplyOutcome::Sealed(_) => None,
    });
    reasons.map(|signed| signed.refusal.reason).collect()
}
