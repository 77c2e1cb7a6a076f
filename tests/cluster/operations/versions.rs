//! The results of the CLI across a rotation, and the claims of its tokens.

use crate::operations::ecdsa::{fails, run};
use quorate_tests::Cluster;

#[test]
#[ignore = "ci"]
fn derivation_demands_a_version() {
    let cluster = Cluster::of(3).threshold(2).start();
    run(
        &cluster,
        "operator key create ids --purpose derive --client client
        operator key describe ids --alias current
        printf alice > input",
    );
    fails(&cluster, "client derive --key ids input", 2, "--key-version N");
    fails(&cluster, "client derive --key current --key-version 1 input", 1, "is an alias");
    let derive = |version: &str| {
        run(
            &cluster,
            &format!("client derive --key ids --key-version {version} --encoding hex input"),
        )
    };
    let first = derive("newest");
    run(&cluster, "operator key rotate ids");
    assert_eq!(derive("1"), first);
    assert_eq!(derive("newest"), derive("2"));
    assert_ne!(derive("2"), first);
}

#[test]
#[ignore = "ci"]
fn signatures_verify_under_any_enabled_version() {
    let cluster = Cluster::of(3).threshold(2).start();
    run(
        &cluster,
        r#"operator key create ed --purpose sign --client client
        operator key create rsa --suite rsa-2048 --client client
        echo v1.0 > app
        for format in raw ssh minisign; do client sign --key ed --format $format app --out ed.$format; done
        for format in raw ssh; do client sign --key rsa --format $format app --out rsa.$format; done
        echo '{"message": "YQ=="}' | client sign --key ed --jsonl | sed 's/^{/{"message": "YQ==",/' > lines
        operator key rotate ed
        operator key rotate rsa"#,
    );
    for file in ["ed.raw", "ed.ssh", "ed.minisign", "rsa.raw", "rsa.ssh"] {
        let key = file.split('.').next().expect("a name");
        let verify = format!("client verify --key {key} --signature {file}");
        let verdict = run(&cluster, &format!("cat app | {verify}"));
        assert!(verdict.contains(&format!("good: signed by {key} version 1")), "{verdict}");
        fails(&cluster, &format!("{verify} --output json lines"), 5, "invalid_signature");
        fails(
            &cluster,
            &format!("{verify} --output json --key-version 2 app"),
            5,
            "invalid_signature",
        );
    }
    let line = run(&cluster, "client verify --key ed --jsonl lines");
    assert_eq!(line.trim(), r#"{"good":true,"key_version":1}"#);

    run(&cluster, "operator key disable ed --version 1");
    let verify = "client verify --key ed --signature ed.raw app";
    fails(&cluster, verify, 5, "version 1 is disabled");
    fails(&cluster, "client verify --key ed --jsonl lines", 5, "1 of 1 line failed");
    run(&cluster, &format!("{verify} --allow-retired"));
}

#[test]
#[ignore = "ci"]
fn rsa_ciphertext_opens_after_a_rotation() {
    let cluster = Cluster::of(3).threshold(2).start();
    run(
        &cluster,
        "operator key create inbox --suite rsa-oaep-2048 --client client
        printf hello | client encrypt --key inbox --out sealed
        operator key rotate inbox",
    );
    assert_eq!(run(&cluster, "client decrypt --key inbox sealed"), "hello");
    fails(&cluster, "client decrypt --key inbox --key-version 2 sealed", 5, "must be the sender's");
}

#[test]
#[ignore = "ci"]
fn refusals_have_the_codes_of_the_sdk() {
    let cluster = Cluster::of(3).threshold(2).start();
    run(
        &cluster,
        "operator key create ed --purpose sign --client client
        echo v1.0 > app
        client sign --key ed app --out signature
        operator key disable ed",
    );
    for signature in ["signature", "app"] {
        let line = format!("client verify --output json --key ed --signature {signature} app");
        fails(&cluster, &line, 5, "invalid_signature");
    }
    let foreign = "echo age-encryption.org/v1 | client decrypt --output json";
    fails(&cluster, foreign, 5, "invalid_ciphertext");
}
