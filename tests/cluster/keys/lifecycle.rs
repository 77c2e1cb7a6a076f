//! The life of a key at real processes: versions, disabled and enabled, tags and aliases,
//! deletion, and nodes that were away meanwhile.

#![allow(clippy::unwrap_used, reason = "helpers of tests, outside of `#[test]` functions")]

mod sdk;

use base64::{Engine as _, engine::general_purpose::STANDARD};
use quorate_tests::{Cluster, eventually, ok};
use quorate_types::{Format, version_deletion::VersionReceipt};
use serde_json::{Value, json};
use std::{process::Output, time::Duration};

const PLAINTEXT: &[u8] = b"who owns my key?";

/// What a command says that must be refused with this exit code.
fn refused(out: &Output, code: i32) -> String {
    let text = String::from_utf8_lossy(&out.stderr).into_owned();
    assert_eq!(out.status.code(), Some(code), "{text}");
    text
}

fn ask(cluster: &Cluster, arguments: &[&str]) -> Value {
    let arguments = [&["--output", "json"], arguments].concat();
    serde_json::from_str(&ok(&cluster.operator(&arguments))).unwrap()
}

fn show(cluster: &Cluster, key: &str) -> Value {
    ask(cluster, &["key", "show", key])
}

fn decrypts(cluster: &Cluster, ciphertext: &[u8]) {
    assert_eq!(ok(&cluster.decrypt(ciphertext)).as_bytes(), PLAINTEXT);
}

#[test]
fn older_versions_decrypt_and_move_after_rotation() {
    let mut cluster = Cluster::of(5).threshold(3).start();
    cluster.key("demo");
    let first = cluster.encrypt("demo", PLAINTEXT);
    let text = ok(&cluster.operator(&["key", "rotate", "demo"]));
    assert!(text.contains("demo version 2 is created"), "{text}");
    assert!(text.contains("version 1 still decrypts"), "{text}");
    let second = cluster.encrypt("demo", PLAINTEXT);
    decrypts(&cluster, &first);
    decrypts(&cluster, &second);
    let shown = show(&cluster, "demo");
    assert_eq!((&shown["version"], &shown["grants"][0]["name"]), (&2.into(), &"client".into()));
    let versions = shown["versions"].as_array().unwrap();
    let states: Vec<_> = versions.iter().map(|v| (&v["version"], &v["state"])).collect();
    assert_eq!(states, [(&json!(1), &json!("older")), (&json!(2), &json!("newest"))]);
    assert_ne!(versions[0]["public_key"], versions[1]["public_key"]);

    // Shares of all versions move, also those that a node was away for.
    cluster.kill(5);
    let absent = ["share", "refresh", "demo", "--allow-absent", "1", "--yes"];
    let text = ok(&cluster.operator(&absent));
    assert!(text.contains("demo version 1 has new shares"), "{text}");
    assert!(text.contains("demo version 2 has new shares"), "{text}");
    cluster.start_node(5);
    cluster.wait_until_serving();
    let status = || ask(&cluster, &["share", "status", "demo"]);
    let held = |of: &Value| -> Value {
        let nodes = of["nodes"].as_array().unwrap();
        nodes.iter().find(|n| n["node"] == 5).unwrap()["held"].clone()
    };
    eventually("node 5 erases the shares of both versions", || {
        let said = status();
        held(&said) == json!([]) && held(&said["older"][0]) == json!([])
    });
    let said = status();
    assert_eq!((&said["version"], &said["older"][0]["version"]), (&2.into(), &1.into()));
    ok(&cluster.operator(&["share", "repair", "5"]));
    assert_eq!((&status()["serving"], &status()["older"][0]["serving"]), (&5.into(), &5.into()));
    decrypts(&cluster, &first);
    decrypts(&cluster, &second);
}

#[test]
#[ignore = "ci"]
fn unfinished_version_is_not_the_newest() {
    let mut cluster = Cluster::of(4).threshold(2).start();
    cluster.key("demo");
    cluster.kill(4);
    let failed = cluster.operator(&["key", "rotate", "demo"]);
    assert!(!failed.status.success());
    assert_eq!(show(&cluster, "demo")["version"], 1);
    let ciphertext = cluster.encrypt("demo", PLAINTEXT);
    decrypts(&cluster, &ciphertext);
    cluster.start_node(4);
    cluster.wait_until_serving();
    // The same version is finished, or made anew.
    let text = ok(&cluster.operator(&["key", "rotate", "demo"]));
    assert!(text.contains("demo version 2 is created"), "{text}");
    assert_eq!(show(&cluster, "demo")["version"], 2);
    decrypts(&cluster, &ciphertext);
}

#[test]
#[ignore = "ci"]
fn disabled_key_is_refused_also_by_returning_nodes() {
    // All of them use a key: one that has not heard of the order would not do.
    let mut cluster = Cluster::of(3).threshold(3).start();
    ok(&cluster.operator(&[
        "key",
        "create",
        "demo",
        "--purpose=decrypt",
        "--client=client",
        "--acknowledge-fragile",
    ]));
    let ciphertext = cluster.encrypt("demo", PLAINTEXT);
    cluster.kill(3);
    let out = cluster.operator(&["key", "disable", "demo"]);
    assert!(ok(&out).contains("disabled    every version"));
    let note = String::from_utf8_lossy(&out.stderr).into_owned();
    assert!(note.contains("not applied at node 3"), "{note}");
    cluster.start_node(3);
    cluster.wait_until_serving();
    // It is told before it serves.
    let nodes = show(&cluster, "demo")["state"]["nodes"].clone();
    let revisions: Vec<_> = nodes.as_array().unwrap().iter().map(|n| &n["revision"]).collect();
    assert_eq!(revisions, [1, 1, 1]);
    let text = refused(&cluster.decrypt(&ciphertext), 3);
    assert!(text.contains("disabled; operators can enable it again"), "{text}");
    assert_eq!(ask(&cluster, &["key", "list", "--state", "disabled"])[0]["name"], "demo");

    ok(&cluster.operator(&["key", "enable", "demo"]));
    decrypts(&cluster, &ciphertext);
    // One version alone.
    ok(&cluster.operator(&["key", "rotate", "demo"]));
    ok(&cluster.operator(&["key", "disable", "demo", "--version", "1"]));
    refused(&cluster.decrypt(&ciphertext), 3);
    decrypts(&cluster, &cluster.encrypt("demo", PLAINTEXT));
    let shown = show(&cluster, "demo");
    assert_eq!(shown["versions"][0]["state"], "disabled");
    let unknown = refused(&cluster.operator(&["key", "disable", "demo", "--version", "3"]), 2);
    assert!(unknown.contains("has versions 1 to 2"), "{unknown}");
}

#[test]
#[ignore = "ci"]
fn keys_are_found_by_alias_tag_and_prefix() {
    let cluster = Cluster::of(3).threshold(2).start();
    for name in ["app/mail", "app/pay", "apq", "web"] {
        cluster.key(name);
    }
    let describe = |key: &str, more: &[&str]| {
        let arguments = [&["key", "describe", key], more].concat();
        cluster.operator(&arguments)
    };
    ok(&describe("app/pay", &["--tag", "team=pay", "--tag", "env=live", "--alias", "salaries"]));
    ok(&describe("web", &["--tag", "env=live", "--description", "of the web site"]));
    let ciphertext = cluster.encrypt("salaries", PLAINTEXT);
    decrypts(&cluster, &ciphertext);
    assert_eq!(show(&cluster, "salaries")["name"], "app/pay");
    let names = |more: &[&str]| -> Vec<String> {
        let listed = ask(&cluster, &[&["key", "list"], more].concat());
        let name = |k: &Value| k["name"].as_str().unwrap().to_owned();
        listed.as_array().unwrap().iter().map(name).collect()
    };
    assert_eq!(names(&["--tag", "env=live"]), ["app/pay", "web"]);
    assert_eq!(names(&["--tag", "env=live", "--tag", "team=pay"]), ["app/pay"]);
    assert_eq!(names(&["--prefix", "app"]), ["app/mail", "app/pay"]);
    assert_eq!(names(&["--prefix", "app/pay"]), ["app/pay"]);
    assert_eq!(names(&["--limit", "2"]), ["app/mail", "app/pay"]);
    assert_eq!(names(&["--limit", "2", "--after", "app/pay"]), ["apq", "web"]);
    assert_eq!(names(&["--purpose", "sign"]), [""; 0]);
    // An alias is nobody else's, and no key's name.
    let taken = refused(&describe("web", &["--alias", "salaries"]), 1);
    assert!(taken.contains("is an alias of key app/pay"), "{taken}");
    let name = refused(&describe("web", &["--alias", "apq"]), 1);
    assert!(name.contains("is the name of a key"), "{name}");
    let create = refused(
        &cluster.operator(&["key", "create", "salaries", "--purpose=decrypt", "--client=client"]),
        1,
    );
    assert!(create.contains("is an alias of key app/pay"), "{create}");
    ok(&describe("app/pay", &["--unalias", "salaries", "--untag", "env"]));
    ok(&describe("web", &["--alias", "salaries"]));
    assert_eq!(show(&cluster, "salaries")["name"], "web");
    assert_eq!(names(&["--tag", "env=live"]), ["web"]);
}

#[test]
#[ignore = "ci"]
fn deleted_key_is_destroyed_also_at_returning_nodes() {
    let mut cluster = Cluster::of(3).threshold(2).clocks().start();
    ok(&cluster.operator(&[
        "key",
        "create",
        "demo",
        "--purpose=decrypt",
        "--client=client",
        "--quick-deletion",
    ]));
    ok(&cluster.operator(&["key", "create", "slow", "--purpose=decrypt", "--client=client"]));
    let ciphertext = cluster.encrypt("demo", PLAINTEXT);
    let delete = |key: &str, after: &str| {
        cluster.operator(&["key", "schedule-deletion", key, "--after", after, "--yes"])
    };
    let slow = refused(&delete("slow", "1h"), 1);
    assert!(slow.contains("waits for 7 days at least"), "{slow}");

    // It is taken back in time.
    ok(&delete("demo", "1h"));
    let text = refused(&cluster.decrypt(&ciphertext), 3);
    assert!(text.contains("waits for its deletion"), "{text}");
    ok(&cluster.operator(&["key", "cancel-deletion", "demo"]));
    decrypts(&cluster, &ciphertext);

    ok(&delete("demo", "1h"));
    cluster.kill(3);
    cluster.pass(Duration::from_secs(3600));
    let destroyed = |cluster: &Cluster| -> Vec<bool> {
        let nodes = show(cluster, "demo")["state"]["nodes"].clone();
        let is = |n: &Value| n["destroyed_at"].is_u64();
        nodes.as_array().unwrap().iter().map(is).collect()
    };
    // Longer than nodes take between two looks at what is due.
    std::thread::sleep(Duration::from_secs(3));
    assert_eq!(destroyed(&cluster), [false; 3], "the third may know of a cancellation");
    // Operators confirm that it does not.
    ok(&cluster.operator(&["key", "schedule-deletion", "demo", "--after", "1s", "--yes"]));
    eventually("two nodes destroy it", || destroyed(&cluster) == [true, true, false]);
    let text = ok(&cluster.operator(&["key", "show", "demo"]));
    assert!(text.contains("says nothing"), "the one that is missing is named: {text}");
    let listed = ask(&cluster, &["key", "list", "--prefix", "demo"]);
    assert_eq!(listed[0]["state"], "destroyed", "{listed}");
    cluster.start_node(3);
    cluster.wait_until_serving();
    eventually("the third destroys it", || destroyed(&cluster) == [true, true, true]);

    let text = refused(&cluster.decrypt(&ciphertext), 3);
    assert!(text.contains("this node has destroyed all that it held"), "{text}");
    let tail = ok(&cluster.operator(&["audit", "tail", "3"]));
    assert!(tail.contains("DESTROYED key demo"), "{tail}");
    for (arguments, code) in [
        (&["key", "cancel-deletion", "demo"][..], 1),
        (&["key", "create", "demo", "--purpose=decrypt", "--client=client"][..], 1),
        (&["key", "rotate", "demo"][..], 1),
        (&["share", "refresh", "demo"][..], 1),
    ] {
        let text = refused(&cluster.operator(arguments), code);
        assert!(text.contains("nothing brings it back"), "{arguments:?}: {text}");
    }
    // The other key is as it was.
    decrypts(&cluster, &cluster.encrypt("slow", PLAINTEXT));
}

#[test]
#[ignore = "long"]
fn receipts_go_by_the_holders_and_not_by_their_places() {
    let mut cluster = Cluster::of(3).threshold(2).clocks().start();
    let run =
        |cluster: &Cluster, line: &str| ok(&cluster.operator(&Vec::from_iter(line.split(' '))));
    for line in [
        "key create whole --purpose decrypt --client client --quick-deletion",
        "key create demo --purpose decrypt --client client --quick-deletion --hybrid",
        "key rotate demo",
        "key rotate demo",
        "key schedule-deletion whole --after 1h --yes",
        "key schedule-deletion demo --version 1 --after 1h --yes",
    ] {
        run(&cluster, line);
    }
    let card = cluster.new_node(3, "node-3b");
    cluster.kill(3);
    run(&cluster, &format!("cluster replace 3 --node-file {}", card.display()));
    cluster.give_roster_of("operator-1", "node-3b");
    cluster.start_node_in(3, "node-3b");
    cluster.wait_until_serving();
    // Version 1 moves on, and leaves a seat behind. The other key stays where it was.
    run(&cluster, "share reshare demo --version 1 --committee 1,2,3 --threshold 2 --yes");
    run(&cluster, "key schedule-deletion demo --version 2 --after 2h --yes");
    let signed = |key: &str| show(&cluster, key)["state"]["signed_receipts"].clone();
    for version in [1, 2] {
        cluster.pass(Duration::from_secs(3600));
        eventually("all nodes sign", || {
            let receipts = signed("demo");
            let receipts = receipts.as_array().unwrap().iter().map(|entry| {
                let hex = entry["receipt"].as_str().unwrap();
                let byte = |at: usize| u8::from_str_radix(&hex[at..at + 2], 16).unwrap();
                let bytes: Vec<u8> = (0..hex.len()).step_by(2).map(byte).collect();
                VersionReceipt::from_bytes(&bytes).unwrap().versions.len()
            });
            receipts.eq([version; 3])
        });
    }
    eventually("all nodes sign for the key", || signed("whole").as_array().unwrap().len() == 3);

    let has = |line: &str, parts: &[(&str, usize)]| {
        let text = run(&cluster, line);
        parts
            .iter()
            .for_each(|(part, n)| assert_eq!(text.matches(part).count(), *n, "{part}: {text}"));
    };
    let left = "node-3: LEFT THE ROSTER, AND GAVE NO RECEIPT";
    has("key show whole", &[(left, 1), ("has destroyed its shares", 2), ("was no holder", 1)]);
    let owed = format!("{left} FOR VERSION 1-2");
    has("key show demo", &[(&owed, 1), ("shares of version 1, ", 3), ("shares of version 2, ", 2)]);

    let page = cluster.home("statement.html").display().to_string();
    let proven =
        "version 2  destroyed: signed receipts of node-1, node-2; NO RECEIPT from node-3 (left";
    has(&format!("who-owns demo --statement {page}"), &[(proven, 1), ("DELETION", 0)]);
    has(&format!("who-owns --verify {page}"), &[("its deletion was due", 1), (", was due at", 2)]);
    let versions = ask(&cluster, &["who-owns", "demo"])["versions"].clone();
    assert_eq!([0, 1, 2].map(|at| versions[at]["destroyed"].clone()), [true, true, false]);
}

#[test]
#[ignore = "ci"]
fn one_version_is_destroyed_and_the_key_lives_on() {
    let cluster = Cluster::of(3).threshold(2).clocks().start();
    ok(&cluster.operator(&[
        "key",
        "create",
        "demo",
        "--purpose=decrypt",
        "--client=client",
        "--quick-deletion",
    ]));
    let delete = |version: &str| {
        let options = ["--version", version, "--after", "1h", "--yes"];
        cluster.operator(&[&["key", "schedule-deletion", "demo"][..], &options].concat())
    };
    let only = refused(&delete("1"), 2);
    assert!(only.contains("only version") && only.contains("quorate key rotate demo"), "{only}");
    let first = cluster.encrypt("demo", PLAINTEXT);
    ok(&cluster.operator(&["key", "rotate", "demo"]));
    let second = cluster.encrypt("demo", PLAINTEXT);
    assert!(refused(&delete("1,2"), 2).contains("the newest version"));
    assert!(refused(&delete("7"), 2).contains("has no version 7"));
    let tag = ["key", "describe", "demo", "--tag", "quorate:delete-versions=1@1"];
    assert!(refused(&cluster.operator(&tag), 2).contains("key schedule-deletion"));

    // It is taken back in time.
    let asked = delete("1");
    ok(&asked);
    assert!(String::from_utf8_lossy(&asked.stderr).contains("an age recipient of an old version"));
    assert_eq!(show(&cluster, "demo")["versions"][0]["state"], "pending-deletion");
    let status = || ok(&cluster.operator(&["cluster", "status"]));
    assert!(status().contains("older versions are to be destroyed from"), "{}", status());
    assert!(refused(&cluster.decrypt(&first), 3).contains("waits for its deletion"));
    decrypts(&cluster, &second);
    ok(&cluster.operator(&["key", "cancel-deletion", "demo", "--version", "1"]));
    ok(&cluster.operator(&["key", "enable", "demo", "--version", "1"]));
    decrypts(&cluster, &first);

    ok(&delete("1"));
    cluster.pass(Duration::from_secs(3600));
    let receipts = || show(&cluster, "demo")["state"]["version_receipts"].as_array().unwrap().len();
    eventually("all nodes destroy it", || receipts() == 3);
    let text = ok(&cluster.operator(&["key", "show", "demo"]));
    assert_eq!(text.matches("has destroyed its shares of version 1").count(), 3, "{text}");
    let tail = ok(&cluster.operator(&["audit", "tail", "3"]));
    assert!(tail.contains("DESTROYED version 1 of key demo"), "{tail}");
    for (command, code, rule) in [
        (["key", "cancel-deletion"], 2, "nothing brings it back"),
        (["key", "enable"], 1, "is deleted"),
        (["share", "refresh"], 2, "nothing brings it back"),
    ] {
        let out = cluster.operator(&[&command[..], &["demo", "--version", "1"]].concat());
        assert!(refused(&out, code).contains(rule), "{command:?}");
    }

    // Everything else passes over it.
    ok(&cluster.operator(&["key", "disable", "demo"]));
    ok(&cluster.operator(&["key", "enable", "demo"]));
    let text = refused(&cluster.decrypt(&first), 3);
    assert!(text.contains("this version of it was deleted"), "{text}");
    let line = |sealed: &Vec<u8>| format!("{{\"ciphertext\":\"{}\"}}\n", STANDARD.encode(sealed));
    let batch = [&second, &first, &second].map(line).concat();
    let text = cluster.client(&["decrypt", "--jsonl"], batch.as_bytes()).stdout;
    let lines: Vec<_> =
        text.split_inclusive(|b| *b == b'\n').map(String::from_utf8_lossy).collect();
    assert!(lines[0].contains("plaintext") && lines[0] == lines[2], "{lines:?}");
    assert!(lines[1].contains("this version of it was deleted"), "{lines:?}");
    let text = ok(&cluster.operator(&["share", "refresh", "demo", "--yes"]));
    assert!(text.contains("version 2 has new shares") && !text.contains("version 1"), "{text}");
    ok(&cluster.operator(&["share", "status", "demo", "--prove"]));
    ok(&cluster.operator(&["share", "status", "--check"]));
    assert!(!status().contains("older versions"), "{}", status());
    decrypts(&cluster, &second);
}

#[test]
#[ignore = "long"]
fn version_is_not_destroyed_while_a_quorum_keeps_it() {
    let mut cluster = Cluster::of(5).threshold(2).clocks().start();
    ok(&cluster.operator(&[
        "key",
        "create",
        "demo",
        "--purpose=decrypt",
        "--client=client",
        "--quick-deletion",
    ]));
    ok(&cluster.operator(&["key", "rotate", "demo"]));
    let delete = ["key", "schedule-deletion", "demo", "--version", "1", "--after", "1h", "--yes"];
    ok(&cluster.operator(&delete));

    (4..=5).for_each(|node| cluster.kill(node));
    cluster.pass(Duration::from_secs(3660));
    // This confirms the deletion in place of the silent members.
    refused(&cluster.operator(&delete), 4);
    cluster.pass(Duration::from_secs(3660));
    eventually("the three others sign their receipts", || {
        show(&cluster, "demo")["state"]["version_receipts"].as_array().unwrap().len() == 3
    });
    assert_eq!(show(&cluster, "demo")["versions"][0]["state"], "pending-deletion");

    (4..=5).for_each(|node| cluster.start_node(node));
    eventually("the last holders destroy it", || {
        cluster.pass(Duration::from_secs(600));
        show(&cluster, "demo")["versions"][0]["state"] == "destroyed"
    });
    assert_eq!(show(&cluster, "demo")["versions"][0]["destruction_unproven"], false);
}

#[test]
#[ignore = "long"]
fn destruction_at_a_majority_proves_no_deletion() {
    let mut cluster = Cluster::of(5).threshold(2).clocks().start();
    ok(&cluster.operator(&[
        "key",
        "create",
        "demo",
        "--purpose=decrypt",
        "--client=client",
        "--quick-deletion",
    ]));
    (4..=5).for_each(|node| cluster.kill(node));
    for _ in 0..2 {
        let delete = ["key", "schedule-deletion", "demo", "--after", "1h", "--yes"];
        refused(&cluster.operator(&delete), 4);
        cluster.pass(Duration::from_secs(3660));
    }
    let listed = |cluster: &Cluster| ask(cluster, &["key", "list"])[0].clone();
    eventually("the three others destroy it", || {
        cluster.pass(Duration::from_secs(600));
        listed(&cluster)["state"] == "destroyed"
    });
    assert_ne!(ask(&cluster, &["who-owns", "demo"])["unproven"], json!([]));
    refused(&cluster.operator(&["client", "revoke", "client", "--yes"]), 4);
    assert_eq!(listed(&cluster)["destruction_unproven"], true);
    assert_eq!(show(&cluster, "demo")["versions"][0]["destruction_unproven"], true);
    assert!(ok(&cluster.operator(&["key", "list"])).contains("destroyed, UNPROVEN"));

    (4..=5).for_each(|node| cluster.start_node(node));
    eventually("the last holders destroy it", || {
        cluster.pass(Duration::from_secs(600));
        let key = listed(&cluster);
        key["state"] == "destroyed" && key["destruction_unproven"] == false
    });
    assert_eq!(ask(&cluster, &["who-owns", "demo"])["unproven"], json!([]));
    eventually("their receipts prove it", || {
        cluster.pass(Duration::from_secs(600));
        show(&cluster, "demo")["versions"][0]["destruction_unproven"] == false
    });
}

#[test]
#[ignore = "long"]
fn destruction_is_unproven_if_its_holders_have_left() {
    let mut cluster = Cluster::of(5).threshold(2).clocks().start();
    ok(&cluster.operator(&[
        "key",
        "create",
        "demo",
        "--purpose=decrypt",
        "--client=client",
        "--quick-deletion",
    ]));
    ok(&cluster.operator(&["key", "rotate", "demo"]));
    (4..=5).for_each(|node| cluster.kill(node));
    for _ in 0..2 {
        let delete = "key schedule-deletion demo --version 1 --after 1h --yes";
        refused(&cluster.operator(&Vec::from_iter(delete.split(' '))), 4);
        cluster.pass(Duration::from_secs(3660));
    }
    eventually("the three others sign their receipts", || {
        cluster.pass(Duration::from_secs(600));
        show(&cluster, "demo")["state"]["version_receipts"].as_array().unwrap().len() == 3
    });
    ok(&cluster.operator(&["cluster", "remove", "4"]));
    assert_eq!(show(&cluster, "demo")["versions"][0]["destruction_unproven"], true);
    assert!(ok(&cluster.operator(&["key", "show", "demo"])).contains("1 destroyed UNPROVEN"));
}
