//! Keys that need their owner's nodes: 4 of 6, with three operators, of whom two must sign.

#![allow(clippy::unwrap_used, reason = "helpers of tests, outside of `#[test]` functions")]

mod upgrade;

use quorate_tests::{Cluster, binary, json, left_pending, left_pending_json, ok, stderr};
use serde_json::{Value, json};
use std::{
    process::{Command, Output},
    thread::sleep,
    time::{Duration, Instant},
};

const ALICE: &str = "operator-1";
const BOB: &str = "operator-2";
const NO_QUORUM: i32 = 4;

fn run(cluster: &Cluster, home: &str, line: &str) -> Output {
    cluster.quorate(home, &line.split(' ').collect::<Vec<_>>(), b"")
}

fn report(cluster: &Cluster, line: &str) -> Value {
    json(&run(cluster, ALICE, &format!("--output json {line}")))
}

fn propose(cluster: &Cluster, line: &str) -> Value {
    left_pending_json(&run(cluster, ALICE, &format!("--output json {line}")))
}

/// Has Alice propose a command, and Bob approve it.
fn order(cluster: &Cluster, line: &str) -> Output {
    let proposed = propose(cluster, line);
    run(cluster, BOB, &format!("order approve {} --yes", proposed["order"].as_str().unwrap()))
}

fn administer(cluster: &Cluster, node: u16, args: &[&str]) -> Output {
    let home = cluster.home(&format!("node-{node}"));
    Command::new(binary("quorate-node")).args(args).arg("--home").arg(home).output().unwrap()
}

#[track_caller]
fn has(text: &str, words: &str) {
    assert!(text.contains(words), "no {words:?} in: {text}");
}

#[track_caller]
fn fails(output: &Output, words: &str) {
    assert!(!output.status.success(), "{}", stderr(output));
    has(&stderr(output), words);
}

#[test]
#[ignore = "ci"]
fn keys_need_their_owner() {
    let mut cluster = Cluster::of(6).threshold(4).operators(3).start();
    ok(&order(&cluster, "key create old --purpose decrypt --threshold 3 --client client"));
    let early =
        propose(&cluster, "key create early --purpose decrypt --threshold 3 --client client");
    let too_low = run(&cluster, ALICE, "cluster owner --own 1,2,3 --threshold 3");
    fails(&too_low, "the least threshold that keeps it is 4");
    let approved = order(&cluster, "cluster owner --own node-1,node-2,3");
    ok(&approved);
    has(&stderr(&approved), "keys need one of the owner's nodes");

    refuses_other_shapes(&cluster, early["order"].as_str().unwrap());
    ok(&order(&cluster, "key create k --purpose decrypt --client client"));
    let drill = report(&cluster, "drill seize --outside --key k --tries 0 --check");
    assert_eq!((&drill["seized"], &drill["exposed"]), (&json!([4, 5, 6]), &json!(0)), "{drill}");
    misses_no_outside_node(&cluster);
    tells_who_owns(&cluster);
    let sealed = cluster.encrypt("k", b"payroll");

    // The owner's administrators need no operator.
    (1..=3).for_each(|node| _ = ok(&administer(&cluster, node, &["freeze", "--reason", "raid"])));
    fails(&cluster.decrypt(&sealed), "raid");
    ok(&administer(&cluster, 1, &["thaw"]));
    assert_eq!(ok(&cluster.decrypt(&sealed)), "payroll");

    // Five nodes prove a withdrawal, unless the sixth is the owner's.
    cluster.kill(3);
    has(&ok(&run(&cluster, "client", "who-owns k")), "so an unfinished one may be hidden");
    let withdrawn = order(&cluster, "key ungrant old --client client");
    assert_eq!(withdrawn.status.code(), Some(NO_QUORUM), "{}", stderr(&withdrawn));
    has(&stderr(&withdrawn), "node-3");
    let frozen = run(&cluster, BOB, "freeze key old --reason leak");
    assert_eq!(frozen.status.code(), Some(NO_QUORUM), "{}", stderr(&frozen));

    // Without its site, the cluster cannot even make a home forget the rule.
    (1..=2).for_each(|node| cluster.kill(node));
    let rule = &report(&cluster, "cluster owner")["owner"];
    assert_eq!((&rule["own"], &rule["confirmed"]), (&json!([1, 2, 3]), &json!(false)));
    cluster.start_node(1);
    let begun = Instant::now();
    while !String::from_utf8_lossy(&administer(&cluster, 1, &["status"]).stdout).contains("release")
    {
        assert!(begun.elapsed() < Duration::from_secs(120), "node-1 does not await an own node");
        sleep(Duration::from_millis(200));
    }
    assert!(!cluster.is_serving(1));
    ok(&administer(&cluster, 1, &["release"]));
    cluster.wait_until_serving();
    assert_eq!(ok(&cluster.decrypt(&sealed)), "payroll");
}

/// With `--direct` a client reads the orders from node 1, and only node 2 has this one.
#[test]
#[ignore = "ci"]
fn unfinished_move_cannot_be_hidden() {
    let mut cluster = Cluster::of(4).threshold(3).start();
    cluster.key("k");
    let file = cluster.home("move.order");
    let (file, owners) =
        (file.display(), |cluster: &Cluster| run(cluster, "client", "--direct who-owns k"));
    left_pending(&run(
        &cluster,
        ALICE,
        &format!("share reshare k --threshold 2 --order-out {file}"),
    ));
    ok(&run(&cluster, ALICE, "cluster owner --own 1,2"));
    cluster.stop_coordinator();
    has(&ok(&owners(&cluster)), "since its creation");
    left_pending(&run(&cluster, ALICE, &format!("--node node-2 order submit {file}")));
    has(&ok(&owners(&cluster)), "providers could have kept it");
}

/// `early` is a proposal from before the rule.
fn refuses_other_shapes(cluster: &Cluster, early: &str) {
    let nearest =
        "the nearest shape that keeps it is 4 of 6: --threshold 4 --committee 1,2,3,4,5,6";
    fails(&run(cluster, BOB, &format!("order approve {early} --yes")), nearest);
    for line in [
        "key create low --purpose decrypt --client client --threshold 3 --danger-concentrated",
        "key create low --purpose decrypt --client client --threshold 3 --place=6",
        "key rotate old",
        "mandate give shop/ --client client --quota 9 --threshold 3",
    ] {
        fails(&run(cluster, ALICE, line), nearest);
    }
    let card = cluster.new_node(1, "rented");
    let replace = format!("cluster replace 1 --node-file {}", card.display());
    fails(&run(cluster, ALICE, &replace), "allows 3 outside nodes in the roster, got 4");
}

/// Beside a copy of Alice's home, the folder `node-6` has another identity than that node.
fn misses_no_outside_node(cluster: &Cluster) {
    let site = cluster.home("site");
    std::fs::create_dir(&site).unwrap();
    ok(&Command::new("cp").arg("-a").arg(cluster.home(ALICE)).arg(&site).output().unwrap());
    for (name, home) in [("node-4", "node-4"), ("node-5", "node-5"), ("node-6", "node-1")] {
        std::os::unix::fs::symlink(cluster.home(home), site.join(name)).unwrap();
    }
    let mut drill = Command::new(binary("quorate"));
    drill.arg("--home").arg(site.join(ALICE)).args(["drill", "seize", "--outside"]);
    fails(&drill.output().unwrap(), "the copies lack the present identity of node-6");
}

fn tells_who_owns(cluster: &Cluster) {
    let owners = |key: &str| ok(&run(cluster, "client", &format!("who-owns {key}")));
    let plain = "Nobody can use k without a node of yours, since its creation.";
    assert_eq!(owners("k").lines().next(), Some(plain));
    has(&owners("old"), "Outside nodes together can use old without a node of yours.");
    has(&ok(&run(cluster, ALICE, "cluster status")), "outside nodes alone can use old:");

    ok(&order(cluster, "share reshare old --threshold 4"));
    has(&owners("old"), "before that, providers could have kept it\n\nYour nodes are");
    has(&owners("old"), "except in these ways:\n  - THE PAST");
    fails(&run(cluster, ALICE, "share reshare old --threshold 3"), "the nearest shape");
    ok(&order(cluster, "share refresh k"));
    assert_eq!(owners("k").lines().next(), Some(plain));
}
