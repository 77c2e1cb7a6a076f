//! The terms of a key version, and what signers learn before they change them. Two of three operators
//! sign.

#![allow(clippy::unwrap_used, reason = "helpers of tests, outside of `#[test]` functions")]

mod allowances;
mod outcomes;
mod reviews;
mod unfinished;

use quorate_tests::{Cluster, eventually, exited, json, left_pending, ok, stderr};
use serde_json::{Value, json};
use std::{process::Output, time::Duration};

const ALICE: &str = "operator-1";
const BOB: &str = "operator-2";

fn run(cluster: &Cluster, home: &str, line: &str) -> Output {
    cluster.quorate(home, &line.split(' ').collect::<Vec<_>>(), b"")
}

/// Returns a command's report; `null` if it has failed without one.
fn report(cluster: &Cluster, line: &str) -> Value {
    serde_json::from_slice(&run(cluster, ALICE, &format!("--output json {line}")).stdout)
        .unwrap_or_default()
}

/// Returns all that a command has printed.
fn said(output: &Output) -> String {
    String::from_utf8_lossy(&output.stdout).into_owned() + &stderr(output)
}

/// Has Alice propose a command. Returns what she reads, and the ID of the proposal.
#[track_caller]
fn propose(cluster: &Cluster, line: &str) -> (String, String) {
    let proposed = run(cluster, ALICE, line);
    let id = left_pending(&proposed).rsplit("order approve ").next().unwrap()[..16].to_owned();
    (said(&proposed), id)
}

/// Returns what Bob reads before he is asked to sign a proposal.
fn review(cluster: &Cluster, id: &str) -> String {
    said(&run(cluster, BOB, &format!("order approve {id}")))
}

/// Has Alice propose a command, and Bob approve it. Returns what she reads, and his result.
#[track_caller]
fn order(cluster: &Cluster, line: &str) -> (String, Output) {
    let (proposed, id) = propose(cluster, line);
    (proposed, run(cluster, BOB, &format!("order approve {id} --yes")))
}

#[track_caller]
fn carry_out(cluster: &Cluster, line: &str) {
    ok(&order(cluster, line).1);
}

/// Orders a command whose ceremony fails for an offline node.
#[track_caller]
fn stall(cluster: &Cluster, line: &str) -> (String, String) {
    let (proposed, approved) = order(cluster, line);
    assert!(!approved.status.success(), "{}", said(&approved));
    (proposed, said(&approved))
}

#[track_caller]
fn has(text: &str, words: &str) {
    assert!(text.contains(words), "no {words:?} in: {text}");
}

/// Returns the findings of `doctor` that have a code.
fn findings(cluster: &Cluster, code: &str) -> Vec<Value> {
    let mut all = Value::Null;
    eventually("doctor reads the keys", || {
        all = report(cluster, "doctor");
        all["findings"].is_array() && !all["unknown"].to_string().contains("\"keys\"")
    });
    all["findings"]
        .as_array()
        .unwrap()
        .iter()
        .filter(|found| found["code"] == code)
        .cloned()
        .collect()
}

/// Returns a field of `share status` for each version of a key, the newest last.
fn shares(cluster: &Cluster, key: &str, field: &str) -> Vec<Value> {
    let status = report(cluster, &format!("share status {key}"));
    let older = status["older"].as_array().into_iter().flatten();
    older.chain([&status]).map(|version| version[field].clone()).collect()
}

fn epochs(cluster: &Cluster, key: &str) -> Vec<Option<u64>> {
    shares(cluster, key, "epoch").iter().map(Value::as_u64).collect()
}

/// Turns on a rule that refreshes every key every six hours.
fn refresh_by_rule(cluster: &Cluster) {
    let file = cluster.home("cluster.toml");
    std::fs::write(&file, "[rules]\nrefresh_every = \"6h\"\n").unwrap();
    for (operator, code) in [(ALICE, 9), (BOB, 0)] {
        exited(&run(cluster, operator, &format!("apply {} --yes", file.display())), code);
    }
}

/// Lets a refresh become due, and waits until every version of these keys has had it.
fn await_refresh(cluster: &Cluster, keys: &[&str]) {
    let all = || keys.iter().flat_map(|key| epochs(cluster, key)).collect::<Vec<_>>();
    let before = all();
    cluster.pass(Duration::from_secs(7 * 3600));
    eventually("the rule refreshes every version", || {
        let now = all();
        now.len() == before.len() && now.iter().zip(&before).all(|(now, before)| now > before)
    });
}

fn restart(cluster: &mut Cluster, node: u16) {
    cluster.start_node(node);
    cluster.wait_until_serving();
}
