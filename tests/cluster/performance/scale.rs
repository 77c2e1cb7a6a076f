//! Keys that live on five of many nodes.
#![allow(clippy::unwrap_used)] // a test

mod age;
mod board;
mod commands;
mod drain;
mod large;
mod mandates;
mod news;
mod plan;
mod refresh;
mod renewal;
mod restore;
pub(crate) mod seed;

use quorate_tests::{Cluster, eventually, json, left_pending, ok, stderr};
use rustix::process::Pid;
use serde_json::Value;
use std::{process::Output, time::Instant};

fn ask(cluster: &Cluster, args: &[&str]) -> Value {
    json(&cluster.operator(&[&["--output", "json"], args].concat()))
}

fn run(cluster: &Cluster, home: &str, line: &str) -> Output {
    cluster.quorate(home, &line.split(' ').collect::<Vec<_>>(), b"")
}

/// Has the first operator propose an order, and the second approve it.
fn agree(cluster: &Cluster, line: &str) -> Output {
    let proposed = left_pending(&run(cluster, "operator-1", line));
    let (_, id) = proposed.rsplit_once("quorate order approve ").unwrap();
    let id = id.split_whitespace().next().unwrap();
    run(cluster, "operator-2", &format!("order approve {id} --yes"))
}

fn committee(cluster: &Cluster, key: &str) -> Vec<u16> {
    let listed = ask(cluster, &["key", "list", "--prefix", key]);
    assert_eq!(listed[0]["state"], "active", "{listed}");
    serde_json::from_value(listed[0]["committee"].clone()).unwrap()
}

#[test]
#[ignore = "ci"]
fn placed_key_lives_on_five_of_eight() {
    let mut cluster = Cluster::of(8).start();
    cluster.kill(8);
    let created = cluster.operator(&[
        "key",
        "create",
        "--place",
        "demo",
        "--purpose=decrypt",
        "--client=client",
        "--quick-deletion",
    ]);
    assert!(ok(&created).contains("3 of 5") && stderr(&created).contains("left out"));
    let members = committee(&cluster, "demo");
    assert!(members.len() == 5 && !members.contains(&8), "{members:?}");
    let ciphertext = cluster.encrypt("demo", b"secret");
    assert_eq!(ask(&cluster, &["share", "refresh", "--all", "--pace", "5"])["moved"], 1);

    // The key needs no outsider, not even to end a member's quarantine.
    let outsiders: Vec<u16> = (1..=8).filter(|node| !members.contains(node)).collect();
    outsiders[..2].iter().chain(&members[..3]).for_each(|node| cluster.kill(*node));
    cluster.start_node(members[0]);
    cluster.wait_until_serving();
    assert_eq!(ok(&cluster.decrypt(&ciphertext)), "secret");
    let refused = stderr(&cluster.operator(&[
        "key",
        "create",
        "other",
        "--purpose=decrypt",
        "--client=client",
        "--place=3",
    ]));
    assert!(refused.contains("needs two thirds"), "{refused}");

    outsiders.iter().chain(&members[1..3]).for_each(|node| cluster.start_node(*node));
    cluster.wait_until_serving();
    let status = ok(&cluster.operator(&["cluster", "status"]));
    assert!(status.contains("8 serve; key demo: 2 more may be lost"), "{status}");
    ok(&cluster.operator(&["share", "status", "demo", "--check"]));
    ok(&cluster.operator(&["share", "status", "--check"]));
    ok(&cluster.operator(&["key", "rotate", "demo"]));
    assert_eq!(committee(&cluster, "demo"), members);

    ok(&cluster.operator(&["key", "schedule-deletion", "demo", "--after", "2s", "--yes"]));
    eventually("the key is destroyed", || {
        ask(&cluster, &["key", "list"])[0]["state"] == "destroyed"
    });
    assert!(!cluster.decrypt(&ciphertext).status.success());
}

#[test]
#[ignore = "ci"]
fn long_run_says_first_how_to_resume() {
    let cluster = Cluster::of(3).threshold(2).start();
    cluster.key("one");
    cluster.key("two");
    let refresh =
        |more: &[&str]| cluster.operator(&[&["share", "refresh", "--all"], more].concat());
    let long = refresh(&["--at-once", "1"]);
    assert!(ok(&long).contains("2 keys moved"));
    assert!(stderr(&long).contains("give --skip-moved-within with the minutes since 20"));
    let resumed = refresh(&["--skip-moved-within", "10"]);
    assert!(ok(&resumed).contains("2 not touched"));
    assert!(!stderr(&resumed).contains("to resume"));
}

/// `cargo build --release && cargo test --release -p quorate-tests many_keys -- --ignored --nocapture`
///
/// `QUORATE_KEYS` and `QUORATE_NODES` set the size. The keys are seeded, not created by ceremonies.
#[test]
#[ignore = "tool: a benchmark, for a release build on an idle machine"]
fn many_keys_start_list_and_refresh() {
    let keys = setting("QUORATE_KEYS", 100_000);
    let nodes: u16 = std::env::var("QUORATE_NODES").map_or(15, |nodes| nodes.parse().unwrap());
    let mut cluster = Cluster::of(nodes).start();
    cluster.stop_coordinator();
    (1..=nodes).for_each(|node| assert!(cluster.stop(node).success()));
    timed("seeding", || seed::seed(&cluster.home(""), keys, nodes.into()));
    for node in 1..=nodes {
        // The first start also replays sled's log of the seeding.
        cluster.start_node_with(node, DEPLOYED);
        timed("first start", || eventually("a node starts", || cluster.is_healthy(node)));
        cluster.kill(node);
        cluster.start_node_with(node, DEPLOYED);
        timed("next start", || eventually("a node starts", || cluster.is_healthy(node)));
    }
    cluster.start_coordinator();
    timed("quarantine", || {
        eventually("all serve", || (1..=nodes).all(|node| cluster.is_serving(node)))
    });
    print_memory(&cluster);

    let listed = timed("key list", || ask(&cluster, &["key", "list"]));
    let active = listed.as_array().unwrap().iter().filter(|key| key["state"] == "active");
    assert_eq!(active.count() as u64, keys);
    timed("key create", || {
        ok(&cluster.operator(&[
            "key",
            "create",
            "new",
            "--purpose=decrypt",
            "--client=client",
            "--place",
        ]))
    });
    let ciphertext = cluster.encrypt("k0000000", b"secret");
    let refreshed =
        timed("refresh", || ask(&cluster, &["share", "refresh", "--all", "--pace", "100"]));
    assert_eq!(refreshed["moved"], keys + 1);
    assert_eq!(ok(&cluster.decrypt(&ciphertext)), "secret");
    print_memory(&cluster);
    miss_a_refresh(&mut cluster, &format!("k{:07}", keys - 1));
    timed("revocation", || ok(&cluster.operator(&["client", "revoke", "client"])));
    assert!(!cluster.decrypt(&ciphertext).status.success());
}

/// Checks that a member which missed a refresh has erased its old share by the time it serves.
fn miss_a_refresh(cluster: &mut Cluster, key: &str) {
    let member = committee(cluster, key)[0];
    cluster.kill(member);
    ok(&cluster.operator(&["share", "refresh", key, "--allow-absent", "1", "--yes"]));
    cluster.start_node(member);
    timed("return", || eventually("the member serves", || cluster.is_serving(member)));
    let status = ok(&cluster.operator(&["--output", "json", "cluster", "status"]));
    assert!(status.contains("holds no share of 1 of its keys"), "{status}");
}

/// `cargo build --release && cargo test --release -p quorate-tests full_node -- --ignored --nocapture`
///
/// Seeds only one node, with a share of every key.
#[test]
#[ignore = "tool: a benchmark, for a release build on an idle machine"]
fn full_node_starts_with_all_its_shares() {
    let keys = setting("QUORATE_KEYS", 100_000);
    let mut cluster = Cluster::of(5).start();
    cluster.stop_coordinator();
    (1..=5).for_each(|node| assert!(cluster.stop(node).success()));
    timed("seeding", || seed::seed(&cluster.home(""), keys, 1));
    let log = cluster.log("node-1");
    for _ in 0..3 {
        std::fs::write(&log, "").unwrap();
        cluster.start_node_with(1, DEPLOYED);
        timed("listening", || {
            eventually("it listens", || std::fs::read_to_string(&log).unwrap().contains("serving"))
        });
        timed("then healthy", || eventually("it is healthy", || cluster.is_healthy(1)));
        print_memory(&cluster);
        assert!(cluster.stop(1).success());
    }
}

/// The environment that the systemd unit and the image give a node.
const DEPLOYED: &[(&str, &str)] = &[("MALLOC_ARENA_MAX", "2")];

fn timed<T>(what: &str, work: impl FnOnce() -> T) -> T {
    let begun = Instant::now();
    let result = work();
    println!("{what}: {:.1?}", begun.elapsed());
    result
}

fn setting(name: &str, default: u64) -> u64 {
    std::env::var(name).map_or(default, |value| value.parse().unwrap())
}

/// Starts five nodes, or three if `QUORATE_NODES` says so, that share so many keys and log as they do in
/// production.
fn seeded(keys: u64) -> Cluster {
    let nodes = u16::try_from(setting("QUORATE_NODES", 5)).unwrap();
    with_keys(Cluster::of(nodes).threshold(nodes / 2 + 1).log_filter("info").start(), keys, nodes)
}

/// Seeds a new cluster with keys that are placed on the nodes up to `last`.
fn with_keys(mut cluster: Cluster, keys: u64, last: u16) -> Cluster {
    let nodes = (1..).take_while(|node| cluster.is_started(*node)).last().unwrap();
    cluster.stop_coordinator();
    (1..=nodes).for_each(|node| assert!(cluster.stop(node).success()));
    seed::seed_on(&cluster.home(""), keys, nodes.into(), last);
    for node in 1..=nodes {
        cluster.start_node_with(node, DEPLOYED);
        eventually("a node starts", || cluster.is_healthy(node));
    }
    cluster.start_coordinator();
    for node in 1..=nodes {
        eventually("a node serves", || cluster.is_serving(node));
    }
    cluster
}

/// Reads a size from the status of a process.
fn megabytes(process: Pid, field: &str) -> u64 {
    let status = std::fs::read_to_string(format!("/proc/{}/status", process.as_raw_nonzero()));
    let status = status.unwrap();
    let line = status.lines().find(|line| line.starts_with(field)).unwrap();
    line.split_whitespace().nth(1).unwrap().parse::<u64>().unwrap() / 1024
}

fn print_memory(cluster: &Cluster) {
    let [now, peak] = ["VmRSS", "VmHWM"].map(|field| megabytes(cluster.pid(1), field));
    println!("node 1: {now} MiB, at most {peak} MiB");
}
