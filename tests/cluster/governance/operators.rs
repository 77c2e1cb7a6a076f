//! Operators who order at the same moment, and operators who order what cannot be.

#![allow(clippy::unwrap_used, reason = "helpers of tests, outside of `#[test]` functions")]

use quorate_client::Home;
use quorate_crypto::{IdentityKey, hash::Label};
use quorate_tests::{Cluster, json, left_pending, ok, stderr};
use quorate_types::{
    Action, Format, Hash, Order, Signed, SignedOrder,
    armor::{self, Title},
};
use std::{fs, path::Path};

const PLAINTEXT: &[u8] = b"who owns my key?";

/// The operator at another machine.
fn second_home(cluster: &Cluster) -> &'static str {
    copy(&cluster.home("operator-1"), &cluster.home("operator-1b"));
    "operator-1b"
}

fn copy(from: &Path, to: &Path) {
    fs::create_dir(to).unwrap();
    for entry in fs::read_dir(from).unwrap().map(Result::unwrap) {
        match entry.file_type().unwrap().is_dir() {
            true => copy(&entry.path(), &to.join(entry.file_name())),
            false => drop(fs::copy(entry.path(), to.join(entry.file_name())).unwrap()),
        }
    }
}

/// Every node serves one epoch of the key, and holds nothing else.
fn is_settled(cluster: &Cluster, key: &str) {
    let status = json(&cluster.operator(&["--output", "json", "share", "status", key]));
    assert_eq!(
        status["serving"].as_u64(),
        status["committee"].as_array().map(|c| c.len() as u64),
        "{status}"
    );
    for node in status["nodes"].as_array().unwrap() {
        assert!(node["note"].is_null(), "{node}");
    }
}

/// Two orders made of one state: the first that arrives goes through, the other one is brought
/// to no node, and the key's chain has not forked.
#[test]
#[ignore = "long"]
fn one_of_two_concurrent_rotations_wins() {
    let cluster = Cluster::of(5).threshold(3).start();
    cluster.key("demo");
    let sealed = cluster.encrypt("demo", PLAINTEXT);
    let second = second_home(&cluster);
    let file = |name: &str| cluster.home(name).to_str().unwrap().to_owned();
    for round in 0..3 {
        let files = [file("one.order"), file("two.order")];
        let refresh = ["share", "refresh", "demo", "--order-out", &files[0]];
        left_pending(&cluster.operator(&refresh));
        let reshare = ["share", "reshare", "demo", "--threshold", "3", "--order-out", &files[1]];
        left_pending(&cluster.quorate(second, &reshare, b""));
        let begun = [
            cluster.start_quorate("operator-1", &["order", "submit", &files[0]]),
            cluster.start_quorate(second, &["order", "submit", &files[1]]),
        ];
        let outs = begun.map(|child| child.wait_with_output().unwrap());
        let (done, refused): (Vec<_>, Vec<_>) = outs.iter().partition(|o| o.status.success());
        let [done, refused] = match (&done[..], &refused[..]) {
            ([done], [refused]) => [*done, *refused],
            _ => panic!("round {round}: {}", outs.each_ref().map(stderr).join("\n")),
        };
        assert!(ok(done).contains("5 serve it"), "{}", ok(done));
        assert_eq!(refused.status.code(), Some(1));
        let why = stderr(refused);
        assert!(why.contains("came first") && why.contains("quorate order list"), "{why}");
        assert!(why.contains("run the command again"), "{why}");
        is_settled(&cluster, "demo");
        // Nobody has to clean up: the next run works, of either.
        ok(&cluster.quorate(second, &["share", "refresh", "demo"], b""));
        is_settled(&cluster, "demo");
        assert_eq!(ok(&cluster.decrypt(&sealed)).as_bytes(), PLAINTEXT);
    }
}

/// The commands as people type them, which read the chain and order at whatever moment.
#[test]
#[ignore = "long"]
fn concurrent_rotations_never_mix_epochs() {
    let cluster = Cluster::of(5).threshold(3).start();
    cluster.key("demo");
    let sealed = cluster.encrypt("demo", PLAINTEXT);
    let second = second_home(&cluster);
    let moves: [[&str; 5]; 4] = [
        ["share", "refresh", "demo", "--grace", "0"],
        ["share", "reshare", "demo", "--committee", "1,2,3,4"],
        ["share", "reshare", "demo", "--committee", "1,2,3,4,5"],
        ["share", "refresh", "demo", "--order-days", "3"],
    ];
    for (one, two) in [(0, 1), (0, 2), (1, 2), (2, 3)] {
        let begun = [
            cluster.start_quorate("operator-1", &moves[one]),
            cluster.start_quorate(second, &moves[two]),
        ];
        let outs = begun.map(|child| child.wait_with_output().unwrap());
        let done = outs.iter().filter(|o| o.status.success()).count();
        assert!(done >= 1, "neither goes through: {}", outs.each_ref().map(stderr).join("\n"));
        for refused in outs.iter().filter(|o| !o.status.success()) {
            let why = stderr(refused);
            assert_eq!(refused.status.code(), Some(1), "{why}");
            assert!(why.contains("quorate order list"), "{why}");
        }
        assert_eq!(ok(&cluster.decrypt(&sealed)).as_bytes(), PLAINTEXT);
        ok(&cluster.operator(&["share", "refresh", "demo"]));
        is_settled(&cluster, "demo");
        assert_eq!(ok(&cluster.decrypt(&sealed)).as_bytes(), PLAINTEXT);
    }
}

/// Orders and state, as the cluster tells them.
fn state(cluster: &Cluster) -> [serde_json::Value; 3] {
    let ask = |args: &[&str]| json(&cluster.operator(&[&["--output", "json"], args].concat()));
    [ask(&["order", "list"]), ask(&["share", "status", "demo"]), ask(&["key", "list"])]
}

#[test]
#[ignore = "ci"]
fn impossible_plans_are_refused_before_signing() {
    let cluster = Cluster::of(5).threshold(3).start();
    cluster.key("demo");
    let before = state(&cluster);
    let plans: [(&[&str], &str); 8] = [
        (&["share", "reshare", "demo", "--threshold", "6"], "threshold"),
        (&["share", "reshare", "demo", "--threshold", "1"], "threshold"),
        (&["share", "reshare", "demo", "--committee", "1,2"], "threshold"),
        (&["share", "reshare", "demo", "--committee", "1,2,3,3"], "node 3 occurs twice"),
        (&["share", "reshare", "demo", "--committee", "1,2,9"], "node 9 is not in the roster"),
        (
            &["share", "refresh", "demo", "--allow-absent", "4", "--yes"],
            "--allow-absent is at most",
        ),
        (&["share", "drain", "9"], "node 9 is not in the roster"),
        (
            &["key", "create", "other", "--purpose=decrypt", "--client=client", "--threshold", "9"],
            "threshold",
        ),
    ];
    for (plan, why) in plans {
        let out = cluster.operator(plan);
        assert_eq!(out.status.code(), Some(2), "{plan:?}: {}", stderr(&out));
        assert!(stderr(&out).contains(why), "{plan:?}: {}", stderr(&out));
    }
    assert_eq!(state(&cluster), before);
}

/// Reads an order, changes it, and has it signed by whoever this is.
pub(crate) fn forge(
    cluster: &Cluster,
    file: &Path,
    by: &IdentityKey,
    change: impl FnOnce(&mut Order),
) {
    let signed: SignedOrder =
        armor::read(Title::ORDER, &fs::read_to_string(file).unwrap()).unwrap();
    let mut order = Order::from_bytes(&signed.0.body).unwrap();
    change(&mut order);
    let mut signed = SignedOrder(Signed::unsigned(order.to_bytes()));
    let home = Home::open(cluster.home("operator-1")).unwrap();
    signed.0.sign(by, Label::SIG_ORDER, home.cluster().fingerprint());
    fs::write(file, armor::write(Title::ORDER, &signed)).unwrap();
}

/// What a command would not make, an operator can still sign: every node refuses it on its own.
#[test]
#[ignore = "long"]
fn unfitting_signed_order_changes_nothing() {
    let cluster = Cluster::of(5).threshold(3).start();
    for key in ["demo", "other"] {
        cluster.key(key);
    }
    let sealed = cluster.encrypt("demo", PLAINTEXT);
    let identity = |home: &str| Home::open(cluster.home(home)).unwrap().identity(None).unwrap();
    let (operator, stranger) = (identity("operator-1"), identity("client"));
    let shown = json(&cluster.operator(&["--output", "json", "cluster", "show"]));
    let nodes = shown["nodes"].as_array().unwrap().clone();
    let other = json(&cluster.operator(&["--output", "json", "key", "show", "other"]));
    let other = other["public_key"].as_str().unwrap().to_owned();
    let other: [u8; 32] =
        std::array::from_fn(|at| u8::from_str_radix(&other[2 * at..2 * at + 2], 16).unwrap());
    let path = cluster.home("order");
    let file = path.to_str().unwrap();
    let before = state(&cluster);
    let make = || {
        drop(left_pending(&cluster.operator(&["share", "refresh", "demo", "--order-out", file])))
    };
    let refused = |why: &str| {
        let endpoints = nodes.iter().map(|n| n["endpoint"].as_str().unwrap());
        for endpoint in endpoints {
            let out = cluster.operator(&["--node", endpoint, "order", "submit", file]);
            assert_eq!(out.status.code(), Some(1), "{endpoint}: {}", stderr(&out));
            assert!(stderr(&out).contains(why), "{endpoint}: {}", stderr(&out));
        }
        let out = cluster.operator(&["order", "submit", file]);
        assert_eq!(out.status.code(), Some(1), "{}", stderr(&out));
        assert!(stderr(&out).contains(why), "{}", stderr(&out));
        assert_eq!(state(&cluster), before, "{why}");
    };

    make();
    forge(&cluster, &path, &operator, |order| {
        let Action::Reshare(to) = &mut order.action else { panic!("it moves shares") };
        to.public_key = other;
    });
    refused("another public key");
    make();
    forge(&cluster, &path, &operator, |order| order.predecessor = Hash([7; 32]));
    refused("the newest order of this chain here is");
    make();
    forge(&cluster, &path, &operator, |order| {
        let Action::Reshare(to) = &mut order.action else { panic!("it moves shares") };
        to.first_number = 1;
    });
    refused("begin above");
    make();
    forge(&cluster, &path, &stranger, |_| {});
    refused("have signed it validly");

    // And the next good one works.
    ok(&cluster.operator(&["share", "refresh", "demo"]));
    is_settled(&cluster, "demo");
    assert_eq!(ok(&cluster.decrypt(&sealed)).as_bytes(), PLAINTEXT);
}

/// One key waits out the other's grace, and gets another operator's order meanwhile.
#[test]
#[ignore = "ci"]
fn waiting_key_is_looked_up_again() {
    let cluster = Cluster::of(3).threshold(2).start();
    ["a", "b"].into_iter().for_each(|key| cluster.key(key));
    let second = second_home(&cluster);
    let all = "--output json share refresh --all --at-once 1 --grace 8";
    let run = cluster.start_quorate("operator-1", &all.split(' ').collect::<Vec<_>>());
    let is_moving = |key: &&str| {
        let status = cluster.quorate(second, &["--output", "json", "share", "status", key], b"");
        !json(&status)["nodes"][0]["note"].is_null()
    };
    let moving = ["a", "b"].into_iter().cycle().take(1000).find(is_moving).unwrap();
    let waiting = if moving == "a" { "b" } else { "a" };
    ok(&cluster.quorate(
        second,
        &["share", "reshare", waiting, "--threshold", "3", "--acknowledge-fragile", "--yes"],
        b"",
    ));
    assert_eq!(json(&run.wait_with_output().unwrap())["moved"], 2);
    let log = fs::read_to_string(cluster.log("coordinator")).unwrap();
    assert!(!log.contains("was not carried out"), "{log}");
    let status = json(&cluster.operator(&["--output", "json", "share", "status", waiting]));
    assert_eq!(status["threshold"], 3, "the refresh must not undo the reshare");
}
