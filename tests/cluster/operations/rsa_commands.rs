//! The commands of an RSA key that decrypts, with real processes. OpenSSL is the sender.

#![allow(clippy::unwrap_used, reason = "helpers of tests, outside of `#[test]` functions")]

use crate::operations::ecdsa::{fails, is_installed, run};
use quorate_tests::{Cluster, json, left_pending, stderr};
use serde_json::Value;
use std::process::Output;

const ENCRYPT: &str = "openssl pkeyutl -encrypt -pubin -inkey public.pem -in message \
    -pkeyopt rsa_padding_mode:oaep";
const CAN_SIGN: &str = "raw private operation, which can also sign";

#[test]
#[ignore = "ci"]
fn imported_key_opens_what_openssl_encrypts() {
    if !is_installed("openssl") {
        return;
    }
    let mut cluster = Cluster::of(3).threshold(2).operators(3).start();
    run(
        &cluster,
        &format!(
            "openssl genpkey -algorithm RSA -pkeyopt rsa_keygen_bits:2048 -out old.key
            openssl pkey -in old.key -pubout -out public.pem
            echo salaries > message
            {ENCRYPT} -out sha1
            {ENCRYPT} -pkeyopt rsa_oaep_md:sha256 -out sha256
            {ENCRYPT} -pkeyopt rsa_oaep_md:sha512 -pkeyopt rsa_mgf1_md:sha1 \
                -pkeyopt rsa_oaep_label:00ff -out mixed"
        ),
    );
    import_warns_owner_and_signers(&cluster);
    conditions_are_warned_of(&cluster);
    cluster.kill(2);
    ciphertexts_open(&cluster);
    mistakes_are_explained(&cluster);
    reports_know_the_key(&cluster);
}

fn import_warns_owner_and_signers(cluster: &Cluster) {
    let import = "operator key import inbox --from old.key --client client";
    // Only a stated purpose asks for the raw operation.
    fails(cluster, import, 2, "for RSA-OAEP, say --purpose decrypt");
    fails(cluster, &format!("{import} --purpose decrypt --hybrid"), 2, "cannot be hybrid");
    fails(cluster, &format!("{import} --suite rsa-oaep-3072"), 2, "not rsa-oaep-3072");
    let owner = run(cluster, &format!("pending {import} --suite rsa-2048 --purpose decrypt 2>&1"));
    assert!(owner.contains("never used or certified for signing"), "{owner}");
    let pending = json(&quorate(cluster, "operator-2", "--output json order pending"));
    let id = pending[0]["id"].as_str().unwrap();
    let approval = quorate(cluster, "operator-2", &format!("order approve {id} --yes"));
    left_pending(&approval);
    assert!(stderr(&approval).contains(CAN_SIGN), "{}", stderr(&approval));
    run(cluster, &format!("operator key import inbox --from old.key --order {id} --yes"));
    fails(
        cluster,
        "operator key import twin --client client --from old.key --purpose sign",
        2,
        "inbox",
    );
}

fn conditions_are_warned_of(cluster: &Cluster) {
    for (line, warning) in [
        ("grant inbox --client client --context app=crm", "open every ciphertext"),
        ("require-approval inbox --approver operator-3", "cannot restrict which"),
    ] {
        let output =
            run(cluster, &format!("pending operator key {line} --order-out unsigned.order 2>&1"));
        assert!(output.contains(warning), "{output}");
        run(cluster, "rm unsigned.order");
    }
}

fn ciphertexts_open(cluster: &Cluster) {
    run(
        cluster,
        r#"client key show inbox --pem | cmp - public.pem
        client decrypt --key inbox sha256 | cmp - message
        base64 sha1 | client decrypt --key inbox --hash sha1 --key-version 1 | cmp - message
        client decrypt --key inbox --hash sha512 --mgf1-hash sha1 --label 00ff mixed | cmp - message
        client encrypt --key inbox --hash sha1 --armor message | base64 -d > own
        openssl pkeyutl -decrypt -inkey old.key -pkeyopt rsa_padding_mode:oaep -in own | cmp - message
        echo '{"plaintext": "aGk="}' | client encrypt --key inbox --jsonl > lines
        client decrypt --key inbox --jsonl lines | grep -Fx '{"plaintext":"aGk="}'"#,
    );
}

fn mistakes_are_explained(cluster: &Cluster) {
    run(cluster, "head -c 191 /dev/zero > long; head -c 255 sha256 > short");
    for (line, code, reason) in [
        ("decrypt sha256", 5, "say --key NAME"),
        ("decrypt --hash sha1 sha1", 2, "say --key NAME"),
        ("decrypt --key inbox sha1", 5, "OpenSSL uses --hash sha1"),
        ("decrypt --key inbox short", 5, "has 256 bytes, as they are or in base64"),
        ("encrypt --key inbox long", 2, "at most 190 bytes"),
        ("encrypt --key inbox --context a=b message", 2, "binds no context"),
        ("datakey --key inbox", 2, "is an RSA key"),
        ("reencrypt --key inbox sha256", 2, "is an RSA key"),
        ("sign --key inbox message", 3, "cannot sign"),
        ("key show inbox --age", 1, "is an RSA key"),
        ("key show inbox --ssh", 1, "rsa-oaep-2048"),
    ] {
        fails(cluster, &format!("client {line}"), code, reason);
    }
}

fn reports_know_the_key(cluster: &Cluster) {
    let read = |line: &str| serde_json::from_str::<Value>(&run(cluster, line)).unwrap();
    let jwk = read("client key show inbox --jwk");
    assert_eq!([&jwk["alg"], &jwk["use"]], ["RSA-OAEP-256", "enc"]);
    let found = read("operator --output json audit find mixed");
    assert_eq!(found["items"][0]["uses"][0]["operation"], "decrypt", "{found}");
    assert_eq!(found["items"][0]["total"], 1, "{found}");
    let file = run(cluster, "operator plan --export exported.toml; cat exported.toml");
    assert!(file.contains(r#"suite = "rsa-oaep-2048""#), "{file}");
}

fn quorate(cluster: &Cluster, home: &str, line: &str) -> Output {
    cluster.quorate(home, &line.split(' ').collect::<Vec<_>>(), b"")
}
