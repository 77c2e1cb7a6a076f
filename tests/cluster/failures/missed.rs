//! Whoever was away, or had a wrong clock, takes its part again.

use quorate_tests::Cluster;
use serde_json::Value;
use std::{
    process::Output,
    time::{Duration, Instant},
};

const DAY: Duration = Duration::from_secs(86_400);
const YEAR: i64 = 365 * 86_400 * 1000;

fn said(out: &Output) -> String {
    let text = |bytes: &[u8]| String::from_utf8_lossy(bytes).into_owned();
    format!("{}{}", text(&out.stdout), text(&out.stderr))
}

fn ok(out: &Output) -> String {
    assert!(out.status.success(), "{}", said(out));
    said(out)
}

/// The key's epoch, and the nodes that serve it.
fn status(cluster: &Cluster, key: &str) -> (u64, Vec<u64>) {
    let out = cluster.operator(&["--output", "json", "share", "status", key]);
    let json: Value = serde_json::from_slice(&out.stdout).expect("one JSON document");
    let epoch = json["epoch"].as_u64().expect("an epoch");
    let serves = |node: &&Value| node["serves"] == true && node["epoch"] == epoch;
    let nodes = json["nodes"].as_array().expect("nodes").iter().filter(serves);
    (epoch, nodes.filter_map(|node| node["node"].as_u64()).collect())
}

/// Each order is dead before the next one is given, so that nothing of the chain can be taken by
/// its own age.
#[test]
#[ignore = "long"]
fn node_that_missed_twenty_refreshes_carries_a_quorum() {
    let mut cluster = Cluster::of(4).threshold(2).clocks().start();
    cluster.key("demo");
    let sealed = cluster.encrypt("demo", b"secret");
    cluster.kill(4);
    for _ in 0..20 {
        let refresh = ["share", "refresh", "demo", "--allow-absent", "1", "--yes"];
        let done = ok(&cluster.operator(&[&refresh[..], &["--order-days", "1"]].concat()));
        assert!(done.contains("node-4 missed it, and LACKS its share"), "{done}");
        assert!(done.contains("`quorate share repair 4`"), "{done}");
        cluster.pass(DAY + DAY / 4);
    }
    // While it is away nothing repairs it, and that is no success.
    let out = cluster.operator(&["share", "repair", "4", "--allow-absent", "1", "--yes"]);
    assert!(!out.status.success(), "{}", said(&out));
    assert!(said(&out).contains("node-4 is NOT repaired"), "{}", said(&out));

    cluster.start_node(4);
    cluster.wait_until_serving();
    let told = ok(&cluster.operator(&["cluster", "status"]));
    assert!(told.contains("quorate share repair 4"), "{told}");
    ok(&cluster.operator(&["share", "repair", "4"]));
    assert_eq!(status(&cluster, "demo").1, [1, 2, 3, 4]);
    cluster.kill(1);
    cluster.kill(2);
    let opened = cluster.decrypt(&sealed);
    assert_eq!(opened.stdout, b"secret", "{}", said(&opened));
}

/// Lets time pass until the schedule has moved the shares; gives the new epoch.
fn next_move(cluster: &Cluster, before: u64, in_service: &[u64]) -> u64 {
    let begun = Instant::now();
    loop {
        cluster.pass(Duration::from_secs(20 * 60));
        std::thread::sleep(Duration::from_secs(2));
        let (epoch, serving) = status(cluster, "demo");
        let out = cluster.operator(&["--output", "json", "share", "status", "demo"]);
        let json: Value = serde_json::from_slice(&out.stdout).expect("one JSON document");
        let all_have = json["nodes"].as_array().expect("nodes").iter().all(|n| n["epoch"] == epoch);
        if epoch > before && all_have && serving == in_service {
            return epoch;
        }
        assert!(begun.elapsed() < Duration::from_secs(90), "epoch {epoch} at {serving:?}");
    }
}

#[test]
#[ignore = "long"]
fn schedule_goes_on_after_wrong_clocks() {
    let cluster = Cluster::of(3).threshold(2).clocks().start();
    cluster.key("demo");
    let every = ["--every", "1h", "--times", "1000", "--days", "3000"];
    ok(&cluster.operator(&[&["share", "schedule", "demo"], &every[..]].concat()));
    let mut epoch = status(&cluster, "demo").0;
    // A node with a wrong clock takes its share, and refuses requests.
    for (home, in_service) in [("node-2", &[1, 3][..]), ("coordinator", &[1, 2, 3])] {
        cluster.shift_clock(home, YEAR);
        epoch = next_move(&cluster, epoch, in_service);
        cluster.shift_clock(home, 0);
        epoch = next_move(&cluster, epoch, &[1, 2, 3]);
    }
}
