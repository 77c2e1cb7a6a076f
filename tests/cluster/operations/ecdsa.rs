//! ECDSA with real processes, checked by OpenSSL, OpenSSH and webpki.

#![allow(clippy::unwrap_used, reason = "helpers of tests, outside of `#[test]` functions")]

mod certificates;
mod engine;
mod faults;
mod pairing;

use base64::{Engine as _, engine::general_purpose::URL_SAFE_NO_PAD};
use quorate_client::{
    Client, ErrorKind,
    ecdsa::{self, Input, Signature},
};
use quorate_tests::{Cluster, binary, json, ok, stderr};
use serde_json::Value;
use std::{
    fs,
    process::{Command, Output},
    time::Duration,
};

/// Runs a line of shell beside the cluster's homes. `client` and `operator` stand for `quorate`.
pub(crate) fn shell(cluster: &Cluster, line: &str) -> Output {
    let functions = r#"client() { "$QUORATE" --home client "$@"; }
        operator() { "$QUORATE" --home operator-1 "$@"; }
        pending() { code=0; "$@" || code=$?; [ $code = 9 ]; }"#;
    let mut shell = Command::new("sh");
    shell.arg("-exc").arg(format!("{functions}\n{line}")).env("QUORATE", binary("quorate"));
    shell.current_dir(cluster.home("")).output().unwrap()
}

#[track_caller]
pub(crate) fn run(cluster: &Cluster, line: &str) -> String {
    ok(&shell(cluster, line))
}

#[track_caller]
pub(crate) fn fails(cluster: &Cluster, line: &str, code: i32, reason: &str) {
    // Without the trace, the reason cannot match the command itself.
    let output = shell(cluster, &format!("set +x; {line}"));
    assert_eq!(output.status.code(), Some(code), "{}", stderr(&output));
    assert!(stderr(&output).contains(reason), "{}", stderr(&output));
}

pub(crate) fn is_installed(program: &str) -> bool {
    let is_found = Command::new(program).arg("-V").output().is_ok();
    if !is_found {
        println!("SKIPPED: {program} is not installed, so nothing was tested with it");
    }
    is_found
}

pub(crate) fn patient_client(cluster: &Cluster) -> Client {
    Client::builder().home(cluster.home("client")).timeout(Duration::from_secs(30)).build().unwrap()
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "ci"]
async fn other_programs_verify_both_curves() {
    if !is_installed("openssl") {
        return;
    }
    let cluster = Cluster::of(3).threshold(2).start();
    fs::write(cluster.home("small"), vec![7; 65_536]).unwrap();
    fs::write(cluster.home("large"), vec![7; 65_537]).unwrap();
    run(
        &cluster,
        "operator key create p256 --suite ecdsa-p256 --client client --exportable
        operator key create ed25519 --purpose sign --client client
        openssl ecparam -name secp256k1 -genkey -out k256.key
        operator key import k256 --client client --from k256.key --purpose sign
        openssl pkey -in k256.key -pubout -out k256.pem
        client key show k256 --pem | cmp - k256.pem
        client key show p256 --pem > p256.pem",
    );
    uses_are_cosigned_and_journaled(&cluster);
    for key in ["p256", "k256"] {
        files_are_signed(&cluster, key);
    }
    if is_installed("ssh-keygen") {
        ssh_and_exported_key_agree(&cluster);
    }
    unsuitable_formats_are_refused(&cluster);
    let client = patient_client(&cluster);
    for (key, algorithm) in [("p256", "ES256"), ("k256", "ES256K"), ("ed25519", "EdDSA")] {
        token_verifies(&cluster, &client, key, algorithm).await;
    }
    batches_use_presignatures(&cluster, &client).await;
}

fn uses_are_cosigned_and_journaled(cluster: &Cluster) {
    run(
        cluster,
        "operator key require k256 --cosignatures 1
        operator key grant k256 --client client --operations sign,sign-digest
        client --journal journal sign --key k256 small --out sig
        client --journal journal sign --key k256 large --out sig
        operator key grant k256 --client client --afresh",
    );
    let report = json(&shell(cluster, "operator --output json audit reconcile journal"));
    assert_eq!(report["result"], "clean", "{report}");
    assert!(report["matched"].as_u64() >= Some(2), "{report}");
    assert!(run(cluster, "operator audit query").contains("sign-digest"));
}

fn files_are_signed(cluster: &Cluster, key: &str) {
    fails(cluster, &format!("client sign --key {key} large"), 3, "--operations sign,sign-digest");
    let script = format!(
        r#"client sign --key {key} small --out sig
        openssl dgst -sha256 -verify {key}.pem -signature sig small
        operator key grant {key} --client client --operations sign,sign-digest
        client sign --key {key} --format der < large > sig
        openssl dgst -sha256 -verify {key}.pem -signature sig large
        client --direct sign --key {key} --digest $(sha256sum small | cut -c-64) > sig
        openssl dgst -sha256 -verify {key}.pem -signature sig small
        client sign --key {key} --format raw large > raw
        client sign --key {key} --format recoverable large > recoverable
        base64 raw > text
        for file in raw recoverable text; do client verify --key {key} --signature $file large; done
        echo '{{"message":"YQ=="}}' | client sign --key {key} --jsonl > line
        sed 's/{{/{{"message":"YQ==",/' line | client verify --key {key} --jsonl | grep good"#
    );
    run(cluster, &script);
    assert_eq!(fs::read(cluster.home("raw")).unwrap().len(), 64);
    let mut recoverable = fs::read(cluster.home("recoverable")).unwrap();
    recoverable[64] ^= 1;
    fs::write(cluster.home("recoverable"), recoverable).unwrap();
    let verify = format!("client verify --key {key} large --signature");
    fails(cluster, &format!("{verify} recoverable"), 5, "recovery id");
    fails(cluster, &format!("{verify} sig"), 5, "does not verify");
}

fn ssh_and_exported_key_agree(cluster: &Cluster) {
    let keygen = json(&shell(cluster, "operator --output json key export-keygen --out recipient"));
    let script = format!(
        "echo me $(client key show p256 --ssh) > signers
        client sign --key p256 --format ssh large > sig
        ssh-keygen -Y verify -f signers -I me -n file -s sig < large
        operator key export p256 --recipient {} --danger-no-cooling-off
        operator key combine p256 --recipient-key recipient --out p256.key
        openssl dgst -sha256 -sign p256.key -out sig large
        client verify --key p256 --signature sig large
        ssh-keygen -y -f p256.key > p256.key.pub
        ssh-keygen -Y sign -f p256.key -n file < large > sig
        client verify --key p256 --signature sig large",
        keygen["recipient"]
    );
    run(cluster, &script);
}

fn unsuitable_formats_are_refused(cluster: &Cluster) {
    for (line, code, reason) in [
        ("sign --key k256 --format ssh small", 2, "ssh has no keys"),
        ("sign --key p256 --format minisign small", 2, "minisign has no keys"),
        ("sign --key ed25519 --format der small", 2, "need an ECDSA key"),
        ("sign --key p256 --digest 00", 2, "64 hexadecimal digits"),
        ("key show k256 --ssh", 1, "OpenSSH"),
        ("key show p256 --minisign", 1, "not an Ed25519 key"),
        ("csr --key k256 --name a.example", 1, "ecdsa-p256 or frost-ed25519"),
    ] {
        fails(cluster, &format!("client {line}"), code, reason);
    }
}

async fn token_verifies(cluster: &Cluster, client: &Client, key: &str, algorithm: &str) {
    let token = client.sign_jwt(key, &serde_json::json!({ "sub": "alice" })).await.unwrap();
    let parts: Vec<_> = token.split('.').map(|p| URL_SAFE_NO_PAD.decode(p).unwrap()).collect();
    let jwk = json(&shell(cluster, &format!("client key show {key} --jwk")));
    let header = serde_json::json!({ "alg": algorithm, "kid": jwk["kid"], "typ": "JWT" });
    assert_eq!(serde_json::from_slice::<Value>(&parts[0]).unwrap(), header);
    assert_eq!(parts[1], br#"{"sub":"alice"}"#);
    let coordinates =
        ["x", "y"].map(|name| URL_SAFE_NO_PAD.decode(jwk[name].as_str().unwrap_or("")).unwrap());
    let raw = shell(cluster, &format!("client key show {key} --raw")).stdout;
    assert_eq!(raw[raw.len() % 32..], coordinates.concat());
    let signature = match algorithm {
        "EdDSA" => parts[2].clone(),
        _ => Signature::from_bytes(&parts[2]).unwrap().to_der(),
    };
    fs::write(cluster.home("sig"), signature).unwrap();
    fs::write(cluster.home("signed"), token.rsplit_once('.').unwrap().0).unwrap();
    run(cluster, &format!("client key show {key} --pem > token.pem"));
    run(cluster, "openssl pkeyutl -verify -pubin -inkey token.pem -rawin -in signed -sigfile sig");
}

async fn batches_use_presignatures(cluster: &Cluster, client: &Client) {
    let key = client.key("p256").await.unwrap();
    client.prepare_signing(&key, 20).await.unwrap();
    let digest = ecdsa::digest(b"b");
    let inputs = [&[Input::Message(b"a"); 21][..], &[Input::Digest(&digest); 2]].concat();
    let signatures = client.sign_ecdsa_batch("p256", &inputs).await.unwrap();
    assert_eq!(signatures.len(), inputs.len());
    for (input, signature) in inputs.iter().zip(signatures) {
        key.verify_ecdsa_digest(&input.digest(), &signature).unwrap();
        assert!(signature.to_bytes()[32] < 0x80, "s is low");
    }
    // Only a request with presignatures can have so many items.
    let uses = run(cluster, "operator audit query --key p256");
    assert!(uses.contains("sign of 20 "), "{uses}");
    for error in [
        client.sign("p256", b"a").await.unwrap_err(),
        client.sign_ecdsa("ed25519", b"a").await.unwrap_err(),
        client.sign_ecdsa("p256", &vec![0; 65_537]).await.unwrap_err(),
    ] {
        assert_eq!(error.kind(), ErrorKind::InvalidInput, "{error}");
    }
}
