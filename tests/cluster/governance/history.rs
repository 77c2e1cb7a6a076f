//! What commands read of the orders, and what people read in them.
#![allow(clippy::unwrap_used)] // a test

mod feed;

use crate::performance::scale::seed::seed;
use quorate_crypto::IdentityKey;
use quorate_tests::{Cluster, json, left_pending, ok, stderr};
use serde_json::{Value, json};
use std::{
    io::{BufRead, BufReader},
    process::Output,
};

fn run(cluster: &Cluster, home: &str, line: &str) -> Output {
    cluster.quorate(home, &line.split(' ').collect::<Vec<_>>(), b"")
}

fn ask(cluster: &Cluster, line: &str) -> Value {
    json(&run(cluster, "operator-1", &format!("--output json {line}")))
}

fn public(seed: u8) -> String {
    IdentityKey::from_seed(&[seed; 32]).public().to_string()
}

/// Runs a command, and counts the orders that lists have brought to it.
fn orders_read(cluster: &Cluster, line: &str) -> usize {
    let output = run(cluster, "operator-1", &format!("-vv {line}"));
    ok(&output);
    let log = stderr(&output);
    let pages = log.lines().filter_map(|line| line.split_once("received a page of orders orders="));
    pages.map(|(_, count)| count.trim().parse::<usize>().unwrap()).sum()
}

#[test]
#[ignore = "long"]
fn daily_commands_read_no_orders_of_other_keys() {
    // More than a page, written as a release without the index writes them.
    const KEYS: usize = 1010;
    let mut cluster = Cluster::of(5).start();
    cluster.stop_coordinator();
    (1..=5).for_each(|node| assert!(cluster.stop(node).success()));
    seed(&cluster.home(""), KEYS as u64, 5);
    (1..=5).for_each(|node| cluster.start_node(node));
    cluster.start_coordinator();
    cluster.wait_until_serving();

    // Each reads the one or two orders about clients, or the newest order of the one group.
    let add = format!("client add app {}", public(1));
    let expected = [
        // The check before signing reads the one client again.
        (add.as_str(), 1 + 1),
        ("key create demo --purpose decrypt --client client --client app", 2),
        // The check before signing reads the order that has created this key.
        ("key rotate demo", 2 + 1),
        ("group add web app", 2),
        ("group add web client", 2),
        ("group remove web client", 0),
        ("group list", 1),
        ("key grant k0000007 --client app --group web", 3),
        ("key access k0000007", 2),
        ("client list --brief", 2),
        // To say who loses what, it reads the clients again, and the group.
        ("client revoke app", 2 + 2 + 1),
        ("order list --last 1", 1 + 2),
        ("order list --key k0000007", 2 + 2),
    ];
    assert_eq!(expected.map(|(line, _)| (line, orders_read(&cluster, line))), expected);

    let orders = ask(&cluster, "order list");
    let hashes = orders.as_array().unwrap().iter().map(|order| order["hash"].as_str().unwrap());
    assert_eq!(hashes.collect::<std::collections::BTreeSet<_>>().len(), KEYS + 9);
    let clients = ask(&cluster, "client list");
    let client = clients.as_array().unwrap().iter().find(|c| c["name"] == "client").unwrap();
    assert_eq!(client["grants"].as_array().unwrap().len(), KEYS + 2);
}

/// Has `first` write an order, and returns its file.
fn write(cluster: &Cluster, first: &str, line: &str) -> String {
    let file = cluster.home(&format!("{}.order", line.replace(' ', "_")));
    let file = file.to_str().unwrap().to_owned();
    left_pending(&run(cluster, first, &format!("{line} --order-out {file}")));
    file
}

/// Has the second operator sign and submit an order, and returns what that operator saw.
fn finish(cluster: &Cluster, file: &str) -> String {
    let signed = run(cluster, "operator-2", &format!("order sign {file} --yes"));
    left_pending(&signed);
    ok(&run(cluster, "operator-2", &format!("order submit {file}")));
    stderr(&signed)
}

fn order(cluster: &Cluster, line: &str) -> String {
    finish(cluster, &write(cluster, "operator-1", line))
}

fn events(output: &Output) -> Vec<Value> {
    ok(output).lines().map(|line| serde_json::from_str(line).unwrap()).collect()
}

fn changes(orders: &[Value]) -> Value {
    orders.iter().map(|order| order["changes"].clone()).collect()
}

#[test]
#[ignore = "ci"]
fn history_names_signers_and_changes() {
    let mut cluster = Cluster::of(3).threshold(2).operators(3).start();
    order(&cluster, &format!("client add alpha {}", public(1)));
    order(&cluster, "key create demo --purpose decrypt --client client");
    order(&cluster, "key describe demo --alias pay");
    order(&cluster, "key grant demo --client alpha");
    order(&cluster, "share refresh demo");
    assert!(order(&cluster, "group add web alpha").contains("changes       adds alpha ("));
    let disable = write(&cluster, "operator-3", "key disable demo");
    let revoke = write(&cluster, "operator-1", "client revoke alpha");
    let shown = ok(&run(&cluster, "operator-2", &format!("order show {revoke}")));
    assert!(shown.contains("revokes client alpha"), "{shown}");
    assert!(finish(&cluster, &revoke).contains("revokes client alpha"));

    let cursor = cluster.home("export.cursor");
    let export = format!("audit export --cursor {}", cursor.to_str().unwrap());
    let exported = events(&run(&cluster, "operator-1", &export));
    let listed = ask(&cluster, "order list");
    assert_eq!(exported.iter().map(|event| event["details"].clone()).collect::<Value>(), listed);
    assert_eq!(exported.last().unwrap()["client_name"], "alpha");
    assert!(events(&run(&cluster, "operator-1", "audit export --no-orders")).is_empty());
    assert!(events(&run(&cluster, "client", "audit export --client client")).is_empty());

    // This order was issued before the newest one that the cursor has passed, and one node misses it.
    cluster.kill(3);
    assert!(finish(&cluster, &disable).contains("changes       disables every version"));
    let newest = &ask(&cluster, "order list --key demo --last 1")[0];
    assert_eq!(newest["acknowledged_by"], json!(["node-1", "node-2"]));
    cluster.start_node(3);
    cluster.wait_until_serving();
    let late = events(&run(&cluster, "operator-1", &export));
    assert_eq!(changes(&late), json!([["disables every version"]]));
    assert_eq!(late[0]["signed_by"], json!(["operator-2", "operator-3"]));
    assert!(events(&run(&cluster, "operator-1", &export)).is_empty());

    who_disabled_the_key(&cluster, late[0]["id"].as_str().unwrap());
    watch_delivers_an_order(&cluster);
}

fn who_disabled_the_key(cluster: &Cluster, hash: &str) {
    let about_key = ask(cluster, "order list --key pay");
    let expected = json!([
        ["2 of node-1, node-2, node-3", "for client"],
        ["adds alias pay"],
        ["GAINS client alpha: without end"],
        ["same nodes and threshold"],
        ["disables every version"],
    ]);
    assert_eq!(changes(about_key.as_array().unwrap()), expected);
    let line = ok(&run(cluster, "operator-1", "order list --key demo --last 1"));
    assert!(
        line.trim_end().ends_with(
            "by operator-2, operator-3: disables every version  (acknowledged by all nodes)"
        ),
        "{line}"
    );
    let shown = ok(&run(cluster, "operator-1", &format!("order show {}", &hash[..7])));
    assert!(shown.contains("signed by     operator-2, operator-3"), "{shown}");
    assert!(shown.contains("changes       disables every version"), "{shown}");
    assert!(shown.contains("acknowledged  by node-1, node-2, node-3"), "{shown}");
    let unknown = run(cluster, "operator-1", "order show 0123456789");
    assert!(!unknown.status.success() && stderr(&unknown).contains("no order 0123456789"));

    let about_client = ask(cluster, "order list --client alpha");
    assert_eq!(changes(about_client.as_array().unwrap()), json!([[], ["revokes client alpha"]]));
    assert_eq!(ask(cluster, "order list --group web")[0]["action"], "set-group");
    // A client reads the orders about its keys, and none about other clients or groups.
    let own = json(&run(cluster, "client", "--output json order list --key demo"));
    assert_eq!(changes(own.as_array().unwrap()), expected);
    for other in [format!("--client {}", public(1)), "--group web".into()] {
        let listed = run(cluster, "client", &format!("--output json order list {other}"));
        assert_eq!(json(&listed), json!([]));
    }
}

fn watch_delivers_an_order(cluster: &Cluster) {
    let watch = ["audit", "watch", "--key", "demo", "--format", "cef", "--interval", "0s"];
    let mut watcher = Watcher(cluster.start_quorate("operator-1", &watch));
    let mut told = BufReader::new(watcher.0.stderr.take().unwrap()).lines();
    assert!(told.any(|line| line.unwrap().contains("watching all logs")));
    order(cluster, "group remove web alpha");
    order(cluster, "key enable demo");
    let event = BufReader::new(watcher.0.stdout.take().unwrap()).lines().next().unwrap().unwrap();
    let expected = r#" suser=["operator-1","operator-2"] msg=["enables every version"]"#;
    assert!(event.contains("|order|order|") && event.ends_with(expected), "{event}");
}

/// Ends the process also if the test fails.
struct Watcher(std::process::Child);

impl Drop for Watcher {
    fn drop(&mut self) {
        let _ = self.0.kill();
        let _ = self.0.wait();
    }
}
