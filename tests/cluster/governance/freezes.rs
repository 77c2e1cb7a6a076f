//! One person stops a key, with real processes and three operators.

#![allow(clippy::unwrap_used, reason = "helpers of tests, outside of `#[test]` functions")]

use quorate_tests::{Cluster, binary, json, left_pending_json, ok, stderr};
use std::process::{Command, Output};

fn refusal(output: &Output) -> String {
    assert_eq!(output.status.code(), Some(3), "{}", stderr(output));
    stderr(output)
}

/// Returns the order of the only freeze, and the nodes that obey it.
fn the_freeze(cluster: &Cluster) -> (String, usize) {
    let list = json(&cluster.operator(&["--output", "json", "freeze", "list"]));
    let [freeze] = &list["freezes"].as_array().unwrap()[..] else { panic!("{list}") };
    (freeze["order"].as_str().unwrap().into(), freeze["nodes"].as_array().unwrap().len())
}

fn administer(cluster: &Cluster, node: u16, args: &[&str]) {
    ok(&as_administrator(cluster, node, args));
}

fn as_administrator(cluster: &Cluster, node: u16, args: &[&str]) -> Output {
    let home = cluster.home(&format!("node-{node}"));
    Command::new(binary("quorate-node")).args(args).arg("--home").arg(home).output().unwrap()
}

#[test]
#[ignore = "ci"]
fn administrator_freezes_the_named_key_or_fails() {
    let mut cluster = Cluster::of(3).threshold(2).start();
    cluster.key("payroll-2026");
    ok(&cluster.operator(&["key", "describe", "payroll-2026", "--alias", "payroll"]));
    let sealed = cluster.encrypt("payroll-2026", b"secret");
    let freeze = |name| ["freeze", "--key", name, "--reason", "stolen"];
    [1, 2].into_iter().for_each(|node| administer(&cluster, node, &freeze("payroll")));
    assert!(refusal(&cluster.decrypt(&sealed)).contains("stolen"));
    administer(&cluster, 1, &["thaw", "--key", "payroll"]);
    assert_eq!(ok(&cluster.decrypt(&sealed)), "secret");

    let mistyped = as_administrator(&cluster, 3, &freeze("payrol"));
    assert_eq!(mistyped.status.code(), Some(64), "{}", stderr(&mistyped));
    assert!(!cluster.home("node-3/frozen").exists());
    administer(&cluster, 3, &[&freeze("payrol")[..], &["--unchecked"]].concat());

    // A stopped node cannot look the name up, and still gets its freeze.
    cluster.stop(1);
    let unconfirmed = as_administrator(&cluster, 1, &freeze("payroll-2026"));
    assert_eq!(unconfirmed.status.code(), Some(1), "{}", stderr(&unconfirmed));
    cluster.start_node(1);
    cluster.wait_until_serving();
    assert!(refusal(&cluster.decrypt(&sealed)).contains("stolen"));
}

#[test]
fn one_person_freezes_and_a_quorum_decides() {
    let mut cluster = Cluster::of(3).threshold(2).operators(3).start();
    let client = ok(&cluster.client(&["client", "id"], b""));
    let proposed = left_pending_json(&cluster.operator(&[
        "--output",
        "json",
        "key",
        "create",
        "demo",
        "--purpose=decrypt",
        "--client",
        "client",
    ]));
    let approve = |cluster: &Cluster, order: &serde_json::Value| {
        let args = ["order", "approve", order.as_str().unwrap(), "--yes"];
        ok(&cluster.quorate("operator-2", &args, b""))
    };
    approve(&cluster, &proposed["order"]);
    let sealed = cluster.encrypt("demo", b"secret");
    assert!(!cluster.operator(&["freeze", "key", "dmeo", "--reason", "typo"]).status.success());

    // A node that is away learns of the freeze before it serves again.
    cluster.kill(3);
    ok(&cluster.quorate(
        "operator-3",
        &["freeze", "key", "demo", "--reason", "laptop stolen"],
        b"",
    ));
    let why = refusal(&cluster.decrypt(&sealed));
    assert!(why.contains("operator-3") && why.contains("laptop stolen"), "{why}");
    cluster.start_node(3);
    cluster.wait_until_serving();
    let (order, nodes) = the_freeze(&cluster);
    assert_eq!(nodes, 3);
    assert!(
        ok(&cluster.operator(&["cluster", "status"])).contains("key demo is frozen by operator-3")
    );

    assert!(ok(&cluster.operator(&["key", "show", "demo"])).contains("FROZEN"));
    let listed = ok(&cluster.operator(&["key", "list"]));
    assert!(listed.contains(" frozen") && !listed.contains("active"), "{listed}");
    let lift =
        left_pending_json(&cluster.operator(&["--output", "json", "freeze", "lift", &order]));
    refusal(&cluster.decrypt(&sealed));
    approve(&cluster, &lift["order"]);
    assert_eq!(ok(&cluster.decrypt(&sealed)), "secret");

    // No coordinator is needed to freeze, and the author takes it back alone.
    cluster.stop_coordinator();
    ok(&cluster.operator(&["freeze", "client", client.trim(), "--reason", "odd traffic"]));
    cluster.start_coordinator();
    assert!(refusal(&cluster.decrypt(&sealed)).contains("odd traffic"));
    let lifted = ok(&cluster.operator(&["freeze", "lift", &the_freeze(&cluster).0]));
    assert!(lifted.contains("the lifting is in effect"), "{lifted}");
    assert_eq!(ok(&cluster.decrypt(&sealed)), "secret");

    // One administrator takes one node out, and two stop the key.
    administer(&cluster, 1, &["freeze", "--by", "ada", "--reason", "alice called"]);
    assert_eq!(ok(&cluster.decrypt(&sealed)), "secret");
    administer(&cluster, 2, &["freeze", "--key", "demo", "--by", "bo", "--reason", "alice called"]);
    assert!(refusal(&cluster.decrypt(&sealed)).contains("alice called"));
    assert!(ok(&cluster.operator(&["freeze", "list"])).contains("ada, administrator of node-1"));
    administer(&cluster, 1, &["thaw"]);
    assert_eq!(ok(&cluster.decrypt(&sealed)), "secret");

    // A barred operator learns that nothing stops, also while a node is away.
    let bar = left_pending_json(&cluster.operator(&[
        "--output",
        "json",
        "freeze",
        "lift",
        "--bar",
        "operator-3",
    ]));
    approve(&cluster, &bar["order"]);
    cluster.kill(2);
    let void = cluster.quorate("operator-3", &["freeze", "all", "--reason", "again"], b"");
    assert!(refusal(&void).contains("barred"));
}
