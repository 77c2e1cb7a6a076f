//! Keys that were ordered and never created, and keys that exist already.

use quorate_tests::{Cluster, json, left_pending_json};
use std::process::Output;

fn text(out: &Output) -> (String, String) {
    assert!(out.status.success(), "{out:?}");
    let text = |bytes: &[u8]| String::from_utf8_lossy(bytes).into_owned();
    (text(&out.stdout), text(&out.stderr))
}

#[test]
#[ignore = "ci"]
fn failed_creation_blocks_no_command_about_all_keys() {
    let mut cluster = Cluster::of(3).threshold(2).start();
    text(&cluster.operator(&["key", "create", "good", "--purpose=decrypt", "--client=client"]));
    assert!(cluster.stop(3).success());
    let birth =
        cluster.operator(&["key", "create", "typo", "--purpose=decrypt", "--client=client"]);
    let told = String::from_utf8_lossy(&birth.stderr);
    assert_eq!(birth.status.code(), Some(1), "{told}");
    let cause = "node-3 does not answer, and a key is made by all of its 3 nodes";
    assert!(told.contains(&format!("{cause}. Waiting: start node-3")), "{told}");
    let help = "Start node-3 and run the same command again; or make the key with the others: --committee \
                node-1,node-2";
    assert!(told.contains(&format!("typo is not created: {cause}. {help}")), "{told}");
    // The absent member alone cannot have the key.
    for command in ["plan", "apply"] {
        let (_, told) = text(&cluster.operator(&["cluster", command]));
        assert!(told.contains("typo was ordered and never created"), "{told}");
    }
    cluster.start_node(3);
    cluster.wait_until_serving();

    for command in [&["cluster", "plan"][..], &["share", "refresh", "--all"]] {
        let (_, told) = text(&cluster.operator(command));
        assert!(told.contains("typo was ordered and never created"), "{told}");
        assert!(told.contains("quorate key schedule-deletion typo"), "{told}");
    }
    text(&cluster.operator(&["key", "schedule-deletion", "typo", "--yes"]));
    let (_, told) = text(&cluster.operator(&["cluster", "plan"]));
    assert!(!told.contains("never created"), "{told}");
}

#[test]
#[ignore = "ci"]
fn creation_that_lacks_a_node_is_replaced_by_one_that_can_spare_it() {
    let mut cluster = Cluster::of(4).threshold(2).operators(3).start();
    assert!(cluster.stop(4).success());
    let run = |home, line: &str| cluster.quorate(home, &line.split(' ').collect::<Vec<_>>(), b"");
    let create = |more: &str| {
        let line = format!(
            "--output json key create late --purpose decrypt --client client \
                --acknowledge-fragile {more}"
        );
        let id = left_pending_json(&run("operator-1", &line))["order"].as_str().unwrap().to_owned();
        run("operator-2", &format!("order approve {id} --yes"))
    };
    let failed = create("--yes");
    let told = String::from_utf8_lossy(&failed.stderr);
    assert!(!failed.status.success() && told.contains("or add --allow-absent-once 1"), "{told}");
    let (_, told) = text(&create("--allow-absent 1 --yes"));
    assert!(!told.contains("or the command fails"), "{told}");
    let pending = json(&run("operator-3", "--output json order pending"));
    let stages: Vec<_> = pending.as_array().unwrap().iter().map(|entry| &entry["stage"]).collect();
    assert_eq!(stages, ["stale"], "{pending}");
}

/// An order for it would make nothing, and say that the key is of another kind.
#[test]
#[ignore = "ci"]
fn existing_key_is_not_created_again() {
    let cluster = Cluster::of(3).threshold(2).start();
    text(&cluster.operator(&["key", "create", "one", "--purpose", "sign", "--client=client"]));
    let again = cluster.operator(&["key", "create", "one", "--purpose=decrypt", "--client=client"]);
    let told = String::from_utf8_lossy(&again.stderr);
    assert_eq!(again.status.code(), Some(1), "{told}");
    assert!(told.contains("one exists; quorate key rotate one makes its next version"), "{told}");
}
