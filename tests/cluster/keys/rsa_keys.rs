//! The life of RSA keys with real processes: creation, import, rotation, moves and repair.

#![allow(clippy::unwrap_used, reason = "helpers of tests, outside of `#[test]` functions")]

use crate::operations::ecdsa::{fails, is_installed, run};
use quorate_tests::{Cluster, left_pending, ok};
use std::io::{BufRead, BufReader};

/// PKCS#1 v1.5 is deterministic, so the cluster must give the very bytes that OpenSSL gave.
const SIGNS: &str = "client sign --key old message | cmp - expected";

#[test]
#[ignore = "long"]
fn rsa_keys_survive_every_move() {
    if !is_installed("openssl") {
        return;
    }
    let mut cluster = Cluster::of(8).threshold(2).start();
    run(
        &cluster,
        "openssl genpkey -algorithm RSA -pkeyopt rsa_keygen_bits:2048 -out old.key
        echo release > message
        openssl dgst -sha256 -sign old.key -out expected message
        operator key import old --from old.key --purpose sign --client client \
            --committee 1,2,3 --yes",
    );
    run(&cluster, SIGNS);
    bad_keys_and_options_are_refused(&cluster);
    other_files_are_read(&cluster);

    for line in ["refresh old", "reshare old --committee 2,3,4,5,6 --threshold 3"] {
        run(&cluster, &format!("operator share {line} --yes; {SIGNS}"));
    }
    fails(&cluster, "operator share reshare old --committee 1,2,3,4,5,6,7,8", 2, "at most 7");

    // Node 6 misses an epoch, and then is one of the only three that can sign.
    cluster.kill(6);
    run(&cluster, "operator share refresh old --allow-absent 1 --yes");
    cluster.start_node(6);
    cluster.wait_until_serving();
    run(&cluster, "operator share repair 6 --yes");
    cluster.kill(4);
    cluster.start_node(4);
    cluster.wait_until_serving();
    cluster.kill(2);
    cluster.kill(3);
    run(&cluster, SIGNS);
}

fn bad_keys_and_options_are_refused(cluster: &Cluster) {
    run(
        cluster,
        "openssl genpkey -algorithm RSA -pkeyopt rsa_keygen_bits:1024 -out small.key
        openssl genpkey -algorithm RSA -pkeyopt rsa_keygen_bits:2048 -pkeyopt rsa_keygen_primes:3 \
            -out primes.key
        openssl rsa -in old.key -traditional -outform DER -out damaged.key
        printf damage | dd of=damaged.key bs=1 seek=400 conv=notrunc
        openssl pkcs8 -topk8 -in old.key -v1 PBE-SHA1-3DES -passout pass:secret -outform DER \
            -out encrypted.key
        base64 old.key > base64.key
        echo '{\"kty\": \"RSA\"}' > jwk.key",
    );
    for (options, reason) in [
        ("small.key --purpose sign", "too small"),
        ("primes.key --purpose sign", "more than two primes"),
        ("damaged.key --purpose sign", "is damaged"),
        ("encrypted.key --purpose sign", "is encrypted"),
        ("base64.key --purpose sign", "base64 -d"),
        ("jwk.key --purpose sign", "JSON Web Key for RSA"),
        ("old.key", "say --suite rsa-2048"),
        ("old.key --suite rsa-3072", "not rsa-3072"),
        ("old.key --suite frost-ed25519", "not frost-ed25519"),
        ("old.key --purpose sign --seed", "omit --seed"),
        ("old.key --purpose sign --exportable", "cannot be exported"),
    ] {
        let line = format!(
            "operator key import bad --client client --committee 1,2,3 --yes --from {options}"
        );
        fails(cluster, &line, 2, reason);
    }
    fails(
        cluster,
        "operator key create bad --suite rsa-2048 --client client --yes",
        2,
        "at most 7",
    );
    fails(cluster, "operator key create bad --suite rsa-1024 --client client", 2, "2048 to 4096");
    fails(
        cluster,
        "operator key create bad --suite rsa-2048 --client client --order-out f",
        2,
        "key import",
    );
    fails(cluster, "operator key schedule-rotation old --every 90d --yes", 2, "key rotate old");
}

fn other_files_are_read(cluster: &Cluster) {
    run(cluster, "openssl rsa -in old.key -traditional -out pkcs1.key");
    let pem = std::fs::read_to_string(cluster.home("old.key")).unwrap();
    let account = serde_json::json!({ "private_key": pem }).to_string();
    std::fs::write(cluster.home("json.key"), account).unwrap();
    let mut names = vec!["pkcs1", "json"];
    if is_installed("ssh-keygen") {
        run(cluster, "cp old.key ssh.key; chmod 600 ssh.key; ssh-keygen -p -N '' -f ssh.key");
        run(cluster, "grep -q 'BEGIN OPENSSH' ssh.key");
        names.push("ssh");
    }
    for name in names {
        let import = "operator key import --suite rsa-2048 --client client --committee 1,7,8 --yes";
        run(cluster, &format!("{import} {name} --from {name}.key"));
        run(cluster, &format!("client sign --key {name} message | cmp - expected"));
    }
    run(
        cluster,
        "operator key rotate pkcs1 --yes
        client key show pkcs1 --pem > rotated.pem
        client sign --key pkcs1 message --out rotated.sig
        openssl dgst -sha256 -verify rotated.pem -signature rotated.sig message
        if cmp -s rotated.sig expected; then exit 1; fi",
    );
}

#[test]
#[ignore = "ci"]
fn generated_key_waits_for_the_second_operator() {
    let cluster = Cluster::of(3).threshold(2).operators(3).start();
    let create = ["key", "create", "new", "--suite", "rsa-2048", "--client=client", "--yes"];
    let mut dealer = cluster.start_quorate("operator-1", &create);
    let mut lines = BufReader::new(dealer.stderr.take().unwrap()).lines().map(Result::unwrap);
    let id = lines.find_map(|line| Some(line.rsplit_once("order approve ")?.1.to_owned())).unwrap();
    left_pending(&cluster.quorate("operator-2", &["order", "approve", &id, "--yes"], b""));
    let rest: Vec<String> = lines.collect();
    let output = dealer.wait_with_output().unwrap();
    assert!(output.status.success(), "{rest:?}");
    assert!(ok(&output).contains("has erased it"));
    run(
        &cluster,
        "echo a > message
        client sign --key new message --out sig
        client verify --key new --signature sig message",
    );
}
