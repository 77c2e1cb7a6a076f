//! `audit find` names the client behind each ciphertext and signature, and admits what it cannot know.

use super::{ending, query, run};
use base64::{Engine as _, engine::general_purpose::STANDARD};
use quorate_client::{Client, EncryptionContext, audit::ItemDigest, ecdsa::Input};
use quorate_tests::{Cluster, binary, ok};
use serde_json::Value;
use std::{
    fs,
    process::{Command, Output},
    time::{Duration, Instant},
};

#[tokio::test(flavor = "multi_thread")]
#[ignore = "ci"]
async fn files_are_traced_to_their_uses() {
    let mut cluster = Cluster::of(3).threshold(2).start();
    for key in [
        "rows --purpose decrypt",
        "volumes --purpose wrap",
        "ids --purpose derive",
        "release --purpose sign",
        "p256 --suite ecdsa-p256 --committee 1,2 --threshold 2 --acknowledge-fragile",
    ] {
        ok(&run(&cluster, "operator-1", &format!("key create {key} --client client")));
    }
    let builder = Client::builder().home(cluster.home("client"));
    let client = builder.timeout(Duration::from_secs(30)).build().unwrap();
    ciphertexts_are_found(&cluster, &client).await;
    signatures_are_found(&cluster, &client).await;
    archived_digests_are_found(&mut cluster, &client).await;

    ok(&shell(&cluster, "client derive --key ids --key-version 1 --encoding hex unsigned"));
    let doubts = |cluster: &Cluster, line| find(6, cluster, line)["items"][0]["doubts"].to_string();
    assert_eq!(doubts(&cluster, "operator --key ids unsigned"), r#"["blinded"]"#);
    assert_eq!(doubts(&cluster, "operator --key volumes unread"), r#"["other_key"]"#);
    assert_eq!(shell(&cluster, "client audit find unread").status.code(), Some(3));
    cluster.kill(3);
    assert_eq!(doubts(&cluster, "operator unread"), r#"["unread_log"]"#);
    assert_eq!(find(0, &cluster, "operator --key p256 ecdsa")["unread"][0]["node"], 3);
}

async fn ciphertexts_are_found(cluster: &Cluster, client: &Client) {
    let script = "echo text > unsigned
        client encrypt --key rows --in unsigned --out unread
        client encrypt --key rows --in unsigned --armor --out read
        client decrypt --in read
        client datakey --key rows --count 70 --wrapped-only --out keys
        head -n 64 keys | client decrypt --jsonl
        client datakey --key volumes --wrapped-only --out wrapped
        client decrypt --jsonl --in wrapped";
    ok(&shell(cluster, script));
    let found = find(0, cluster, "client --client client read wrapped");
    assert_eq!(found["items"][0]["uses"][0]["client"], client.identity().to_string());
    assert_eq!([&found["items"][0]["total"], &found["items"][1]["total"]], [1, 2], "{found}");
    assert_eq!(
        results(&find(0, cluster, "operator keys")),
        [["found"; 64].as_slice(), &["not_found"; 6]].concat()
    );
    assert_eq!(find(7, cluster, "operator unread unsigned")["result"], "not_found");
    find(7, cluster, "operator --until 1h read");

    // The newest use is read backwards, so its digests lie in the part that remains.
    let digests = &query(cluster, "operator-1", "--key rows --last 1")[0]["digests"];
    assert_eq!(digests.as_array().unwrap().len(), 64);
    find(0, cluster, &format!("operator --digest {}", digests[63]));
    let text = ok(&shell(cluster, "operator audit find read unread"));
    assert!(
        text.contains("read:2: ciphertext of rows version 1: FOUND: decrypted in 1 request"),
        "{text}"
    );
    assert!(text.contains("\n  client  20"), "the client is named: {text}");
    assert!(text.contains("unread: ciphertext of rows version 1: not decrypted"), "{text}");
}

async fn signatures_are_found(cluster: &Cluster, client: &Client) {
    let key = client.key("p256").await.unwrap();
    ok(&run(cluster, "operator-1", "key grant p256 --client client --operations sign,sign-digest"));
    // Signers may need longer to pair up on a busy machine than a command waits.
    client.prepare_signing(&key, 1).await.unwrap();
    let context = EncryptionContext::default();
    let hash = quorate_crypto::ecdsa::digest(b"hashed\n");
    for input in [Input::Message(b"ecdsa\n"), Input::Digest(&hash)] {
        client.sign_ecdsa_with_report(&key, &[input], &context).await.unwrap();
    }
    let token = client.sign_jwt("release", &serde_json::json!({ "sub": "alice" })).await.unwrap();
    fs::write(cluster.home("token"), token).unwrap();
    let script = "for file in raw ssh mini ecdsa hashed; do echo $file > $file; done
        client sign --key release raw --out detached
        client sign --key release --format ssh --namespace deploy ssh --out ssh.sig
        client sign --key release --format minisign mini --out alone.minisig
        client ca root --key release --subject CN=Root --out root.pem
        grep -v '^-' root.pem | base64 -d > root.der";
    ok(&shell(cluster, script));
    let files = "raw ssh ssh.sig mini alone.minisig root.pem root.der token ecdsa hashed";
    let found = find(0, cluster, &format!("operator {files}"));
    assert_eq!(results(&found), ["found"; 10], "{found}");
    assert_eq!(found["items"][9]["uses"][0]["operation"], "sign-digest");
    assert_eq!(find(6, cluster, "operator detached")["items"][0]["doubts"][0], "unusable");
    let signed = query(cluster, "operator-1", "--key release --operation sign");
    assert_eq!(signed[1]["digests"][0], ItemDigest::new(b"raw\n").to_string());
}

async fn archived_digests_are_found(cluster: &mut Cluster, client: &Client) {
    let archive = cluster.home("archive");
    fs::create_dir(&archive).unwrap();
    let settings = format!("folder = {archive:?}\nbudget_mib = 1\ninterval_seconds = 1\n");
    fs::write(cluster.home("node-1").join("archive.toml"), settings).unwrap();
    cluster.stop(1);
    cluster.start_node(1);
    cluster.wait_until_serving();
    // Without node 3, node 1 logs every use. Large contexts fill its budget.
    cluster.stop(3);
    let context =
        EncryptionContext::from_pairs((0..7).map(|n| (n.to_string(), "x".repeat(1000)))).unwrap();
    let key = client.key("rows").await.unwrap();
    let (sealed, _) = client.encrypt_batch(&key, &[b"row"; 200], &context).await.unwrap();
    let mut lines = String::new();
    for ciphertext in &sealed {
        client.decrypt(ciphertext, &context).await.unwrap();
        lines += &format!("vault:v1:{}\n", STANDARD.encode(ciphertext));
    }
    fs::write(cluster.home("rows"), lines).unwrap();
    cluster.start_node(3);
    cluster.wait_until_serving();
    let begun = Instant::now();
    while cluster.home("node-1").join(format!("store/audit/audit-{:020}", 0)).exists() {
        assert!(begun.elapsed() < Duration::from_secs(300), "no entry has left the node");
        tokio::time::sleep(Duration::from_millis(200)).await;
    }
    let found = find(0, cluster, "operator rows");
    assert_eq!(results(&found), ["found"; 200]);
    for item in found["items"].as_array().unwrap() {
        assert_eq!(item["uses"][0]["matched_by"].to_string(), "[1,2]", "{item}");
    }
}

/// Runs `audit find` as the party that the line begins with, and expects an exit code.
#[track_caller]
fn find(code: i32, cluster: &Cluster, line: &str) -> Value {
    let (party, arguments) = line.split_once(' ').unwrap();
    ending(code, &shell(cluster, &format!("{party} --output json audit find {arguments}")))
}

fn results(found: &Value) -> Vec<&str> {
    found["items"].as_array().unwrap().iter().map(|item| item["result"].as_str().unwrap()).collect()
}

/// Runs a script beside the cluster's homes. `client` and `operator` stand for `quorate`.
fn shell(cluster: &Cluster, script: &str) -> Output {
    let functions = r#"client() { "$QUORATE" --home client "$@"; }
        operator() { "$QUORATE" --home operator-1 "$@"; }"#;
    let mut shell = Command::new("sh");
    shell.arg("-exc").arg(format!("{functions}\n{script}")).env("QUORATE", binary("quorate"));
    shell.current_dir(cluster.home("")).output().unwrap()
}
