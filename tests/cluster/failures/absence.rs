//! Nodes that are away for weeks while operators change their mind: what was missed is taken when
//! they are back, and nothing is destroyed on one node's own memory.

#![allow(clippy::unwrap_used, reason = "helpers of tests, outside of `#[test]` functions")]

use quorate_tests::{Cluster, eventually, ok};
use serde_json::Value;
use std::time::Duration;

const PLAINTEXT: &[u8] = b"salaries";
const DAY: Duration = Duration::from_secs(24 * 3600);

/// Which nodes have signed that they destroyed the key.
fn destroyed(cluster: &Cluster) -> Vec<bool> {
    let shown = ok(&cluster.operator(&["--output", "json", "key", "show", "payroll"]));
    let shown: Value = serde_json::from_str(&shown).unwrap();
    let nodes = shown["state"]["nodes"].as_array().unwrap().clone();
    nodes.iter().map(|node| node["destroyed_at"].is_u64()).collect()
}

#[test]
#[ignore = "ci"]
fn key_outlives_cancelled_deletion_that_two_nodes_missed() {
    let mut cluster = Cluster::of(3).threshold(2).clocks().start();
    cluster.key("payroll");
    let ciphertext = cluster.encrypt("payroll", PLAINTEXT);
    ok(&cluster.operator(&["key", "schedule-deletion", "payroll", "--days", "30", "--yes"]));
    cluster.kill(2);
    cluster.kill(3);
    // One node proves nothing, but holds the order.
    assert_eq!(cluster.operator(&["key", "cancel-deletion", "payroll"]).status.code(), Some(4));
    cluster.pass(40 * DAY);
    cluster.start_node(2);
    cluster.start_node(3);
    cluster.wait_until_serving();
    // Longer than nodes take between two looks at what is due.
    std::thread::sleep(Duration::from_secs(3));
    assert_eq!(destroyed(&cluster), [false; 3]);
    // Both nodes that were away use it.
    cluster.kill(1);
    assert_eq!(ok(&cluster.decrypt(&ciphertext)).as_bytes(), PLAINTEXT);
}

#[test]
#[ignore = "long"]
fn deletion_reaches_node_that_was_away_for_weeks() {
    let mut cluster = Cluster::of(3).threshold(2).clocks().start();
    cluster.key("payroll");
    cluster.kill(3);
    ok(&cluster.operator(&["key", "schedule-deletion", "payroll", "--days", "7", "--yes"]));
    cluster.pass(40 * DAY);
    cluster.start_node(3);
    cluster.wait_until_serving();
    eventually("the third hears of it", || {
        let shown = ok(&cluster.operator(&["--output", "json", "key", "show", "payroll"]));
        let shown: Value = serde_json::from_str(&shown).unwrap();
        shown["state"]["nodes"][2]["revision"] == 1
    });
    // Longer than nodes take between two looks at what is due.
    std::thread::sleep(Duration::from_secs(3));
    assert_eq!(destroyed(&cluster), [false; 3], "its consent is needed, and it has a week");
    cluster.pass(8 * DAY);
    eventually("all have destroyed it", || destroyed(&cluster) == [true; 3]);
}
