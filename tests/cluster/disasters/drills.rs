//! `quorate drill` beside a running cluster, which must notice nothing.

#![allow(clippy::unwrap_used, reason = "helpers of tests, outside of `#[test]` functions")]

use quorate_tests::{Cluster, binary, json, ok, stderr};
use rustix::process::{Pid, Signal, kill_process};
use serde_json::{Value, json};
use std::{
    fs,
    os::unix::fs::PermissionsExt,
    path::{Path, PathBuf},
    process::{Command, Output},
    time::{Duration, Instant},
};

/// One key has each purpose as its name.
const PURPOSES: [&str; 4] = ["decrypt", "derive", "sign", "wrap"];

#[test]
#[ignore = "ci"]
fn drills_find_the_threshold_and_disturb_nothing() {
    let mut cluster = Cluster::of(5).threshold(3).start();
    for purpose in PURPOSES {
        ok(&cluster.operator(&["key", "create", purpose, "--purpose", purpose, "--client=client"]));
    }
    fs::create_dir(cluster.home("scratch")).unwrap();
    two_nodes_yield_nothing(&cluster);
    three_nodes_yield_every_key(&cluster);
    mistakes_are_named(&cluster);
    signals_remove_the_copy(&cluster);
    for node in 1..=5 {
        assert!(cluster.is_serving(node));
        assert_eq!(events(&cluster, node, "request") + events(&cluster, node, "split"), 0);
    }
    losses_are_tried_without_the_lost(&cluster);
    only_real_uses_reach_the_journal(&cluster);
    lost_nodes_cannot_cosign(&cluster);
    old_image_adds_nothing(&mut cluster);
    predicted_move_succeeds(&mut cluster);
}

fn two_nodes_yield_nothing(cluster: &Cluster) {
    let report = json(&seize(cluster, &["node-1", "2", "--check"]));
    for key in all_keys(&report) {
        assert_eq!(attempts(key), json!([[2, false, "no-quorum"]]), "{key}");
        assert_eq!(key["would_log"]["at_least"], 1);
        assert_eq!(key["would_log"]["among"], json!([3, 4, 5]));
        assert_eq!(key["would_log"]["request"]["key"], key["key"]);
    }
}

fn three_nodes_yield_every_key(cluster: &Cluster) {
    let output = seize(cluster, &["1", "3", "5", "--check"]);
    assert_eq!(output.status.code(), Some(6), "{}", stderr(&output));
    let report: Value = serde_json::from_slice(&output.stdout).unwrap();
    let entries = report["entries"].as_array().unwrap();
    for key in all_keys(&report) {
        assert_eq!(attempts(key), json!([[2, false, "no-quorum"], [3, true, "worked"]]), "{key}");
        let logged = entries.iter().filter(|e| e["request"] == key["would_log"]["request"]);
        assert_eq!(logged.map(|entry| &entry["node"]).collect::<Vec<_>>(), [1, 3, 5]);
    }
}

fn mistakes_are_named(cluster: &Cluster) {
    for (output, cause) in [
        (seize(cluster, &["1", "node-1"]), "named twice"),
        (seize(cluster, &["node-9"]), "found no home"),
        (seize(cluster, &["1", "--key", "typo"]), "no share of a key"),
        (lose(cluster, &["FR"]), "no jurisdiction, provider or node"),
        (lose(cluster, &["DE", "--key", "typo"]), "sees no key"),
    ] {
        assert!(!output.status.success() && stderr(&output).contains(cause), "{output:?}");
    }
}

fn signals_remove_the_copy(cluster: &Cluster) {
    // The drill blocks on this pipe with the first copy in place, so it cannot finish early.
    let (blocking, scratch) = (cluster.home("blocking"), cluster.home("scratch"));
    fs::create_dir(&blocking).unwrap();
    ok(&Command::new("mkfifo").arg(blocking.join("node.toml")).output().unwrap());
    let args = ["drill", "seize", "1", text(&blocking), "--scratch", text(&scratch)];
    let mut drill = cluster.start_quorate("client", &args);
    let begun = Instant::now();
    let has_store = || children(&scratch).iter().any(|copy| copy.join("0/store/keys").exists());
    while !has_store() && begun.elapsed() < Duration::from_secs(60) {
        std::thread::sleep(Duration::from_millis(5));
    }
    let mode = |dir: &PathBuf| dir.metadata().unwrap().permissions().mode() & 0o777;
    let modes: Vec<u32> = children(&scratch).iter().map(mode).collect();
    kill_process(Pid::from_child(&drill), Signal::TERM).unwrap();
    assert_eq!(drill.wait().unwrap().code(), Some(143));
    assert_eq!(modes, [0o700]);
    assert!(children(&scratch).is_empty());
}

fn losses_are_tried_without_the_lost(cluster: &Cluster) {
    let report = json(&lose(cluster, &["de", "HELVETIA hosting AG", "--check"]));
    for key in all_keys(&report) {
        assert_eq!(key["request"]["nodes"], json!([3, 4, 5]), "{key}");
        assert_eq!([&key["works"], &key["movable"], &key["needs_new_nodes"]], [true; 3]);
    }
    assert_eq!(events(cluster, 1, "request") + events(cluster, 2, "request"), 0);
    let logged = events(cluster, 5, "request");
    assert!(logged >= PURPOSES.len());
    for key in all_keys(&json(&lose(cluster, &["DE", "CH", "node-3"]))) {
        assert_eq!([&key["works"], &key["movable"]], [false; 2]);
    }
    assert_eq!(lose(cluster, &["1", "2", "3", "--check"]).status.code(), Some(6));
    let counted = ok(&cluster.operator(&["drill", "lose", "DE"]));
    assert!(counted.contains("by a request: 0; by the nodes' reports alone: 4"), "{counted}");
    assert_eq!(events(cluster, 5, "request"), logged, "no use below the threshold is logged");
}

fn only_real_uses_reach_the_journal(cluster: &Cluster) {
    let journal = cluster.home("journal");
    fs::create_dir(&journal).unwrap();
    let mut command = Command::new(binary("quorate"));
    command.env("QUORATE_JOURNAL", &journal).arg("--home").arg(cluster.home("client"));
    command.args(["drill", "seize", "1", "2", "3", "--key", "derive", "--scratch"]);
    let report = ok(&command.arg(cluster.home("scratch")).output().unwrap());
    assert!(report.contains("worked with nodes"), "{report}");
    assert!(children(&journal).is_empty(), "the copies' receipts would accuse the originals");
    ok(&cluster.client(&["--journal", text(&journal), "drill", "lose", "DE"], b""));
    assert!(!children(&journal).is_empty(), "the uses would look like a stolen identity's");
}

fn lost_nodes_cannot_cosign(cluster: &Cluster) {
    ok(&cluster.operator(&["key", "require", "wrap", "--cosignatures", "3"]));
    assert_eq!(json(&lose(cluster, &["DE", "--key", "wrap"]))["proven"], 1);
    let key = &json(&lose(cluster, &["DE", "CH", "--key", "wrap"]))["keys"][0];
    assert_eq!([&key["works"], &key["movable"]], [false, true]);
}

fn old_image_adds_nothing(cluster: &mut Cluster) {
    let image = cluster.home("image");
    cluster.stop(1);
    ok(&Command::new("cp").arg("-a").arg(cluster.home("node-1")).arg(&image).output().unwrap());
    cluster.start_node(1);
    cluster.wait_until_serving();
    ok(&cluster.operator(&["share", "refresh", "derive", "--yes"]));
    let report = json(&seize(cluster, &[text(&image), "2", "3", "--tries", "0"]));
    let exposed = report["keys"].as_array().unwrap().iter().filter(|key| key["exposed"] == true);
    assert_eq!(exposed.map(|key| &key["key"]).collect::<Vec<_>>(), ["decrypt", "sign", "wrap"]);
}

fn predicted_move_succeeds(cluster: &mut Cluster) {
    let report = json(&lose(cluster, &["DE", "--key", "decrypt", "--direct"]));
    let key = &report["keys"][0];
    assert_eq!([&key["works"], &key["movable"], &key["needs_new_nodes"]], [true, true, false]);
    cluster.kill(1);
    ok(&cluster.operator(&["share", "reshare", "decrypt", "--committee", "2,3,4,5", "--yes"]));
    // The node that is really down counts as lost too.
    assert_eq!(json(&lose(cluster, &["CH", "NO"]))["out_of_reach"], PURPOSES.len());
}

fn seize(cluster: &Cluster, args: &[&str]) -> Output {
    let scratch = cluster.home("scratch");
    let command = ["--output", "json", "drill", "seize", "--scratch", text(&scratch)];
    let output = cluster.client(&[&command, args].concat(), b"");
    assert!(children(&scratch).is_empty(), "a copy is left");
    output
}

fn lose(cluster: &Cluster, args: &[&str]) -> Output {
    cluster.client(&[&["--output", "json", "drill", "lose"], args].concat(), b"")
}

fn all_keys(report: &Value) -> &[Value] {
    let keys = report["keys"].as_array().unwrap();
    assert_eq!(keys.iter().map(|key| &key["key"]).collect::<Vec<_>>(), PURPOSES);
    keys
}

fn attempts(key: &Value) -> Value {
    let attempts = key["attempts"].as_array().unwrap().iter();
    attempts.map(|a| json!([a["shares"], a["yields_key"], a["request"]["outcome"]])).collect()
}

/// Counts the entries of one kind in a live node's log.
fn events(cluster: &Cluster, node: u16, kind: &str) -> usize {
    let tail = ["--output", "json", "audit", "tail", &node.to_string(), "-n", "200"];
    let entries = json(&cluster.operator(&tail));
    entries.as_array().unwrap().iter().filter(|entry| entry["event"] == kind).count()
}

fn children(dir: &Path) -> Vec<PathBuf> {
    fs::read_dir(dir).unwrap().map(|entry| entry.unwrap().path()).collect()
}

fn text(path: &Path) -> &str {
    path.to_str().unwrap()
}
