//! Orders wait for their cooling-off, with real processes and three operators.

#![allow(clippy::unwrap_used, reason = "helpers of tests, outside of `#[test]` functions")]

mod meanwhile;
mod stolen_keys;
mod vetoes;

use quorate_tests::{
    Cluster, binary, eventually, exited, json, left_pending, left_pending_json, left_waiting, ok,
    reserved_address, stderr,
};
use serde_json::Value;
use std::{
    io::{BufRead, BufReader},
    process::{Command, Output},
    time::Duration,
};

/// Proposes an order as the first operator, and approves it as the second.
fn order(cluster: &Cluster, args: &[&str]) -> Output {
    // A freeze is in effect with one signature.
    let proposed = exited(&cluster.operator(args), if args[0] == "freeze" { 0 } else { 9 });
    let (_, id) = proposed.rsplit_once("quorate order approve ").unwrap();
    let id = id.split_whitespace().next().unwrap();
    cluster.quorate("operator-2", &["order", "approve", id, "--yes"], b"")
}

fn carol(cluster: &Cluster, args: &[&str]) -> Output {
    cluster.quorate("operator-3", &[&["--output", "json"], args].concat(), b"")
}

/// Returns the hash of the order that a command has announced.
fn announced(cluster: &Cluster, output: &Output) -> String {
    assert_eq!(output.status.code(), Some(8), "{}", stderr(output));
    let orders = listed(cluster);
    let hashes = orders.iter().map(|order| order["order"].as_str().unwrap());
    // A roster's text also names its predecessor.
    let is_named = |hash: &&str| stderr(output).contains(&format!("order veto {}", &hash[..8]));
    hashes.into_iter().find(is_named).unwrap().into()
}

/// Lists all announced orders, also while a node is away.
fn listed(cluster: &Cluster) -> Vec<Value> {
    let output = cluster.operator(&["--output", "json", "order", "waiting", "--all"]);
    let list: Value = serde_json::from_slice(&output.stdout).unwrap();
    list["orders"].as_array().unwrap().clone()
}

fn until_stage(cluster: &Cluster, order: &str, stage: &str) {
    let is_at =
        |o: &Value| o["nodes"].as_array().unwrap().iter().all(|node| node["stage"] == stage);
    eventually(stage, || listed(cluster).iter().any(|o| o["order"] == order && is_at(o)));
}

#[test]
#[ignore = "ci"]
fn orders_wait_and_one_operator_vetoes() {
    let mut cluster = Cluster::of(3).threshold(2).operators(3).start();
    for key in ["demo", "vault"] {
        ok(&order(
            &cluster,
            &["key", "create", key, "--purpose=decrypt", "--exportable", "--client", "client"],
        ));
    }
    let sealed = cluster.encrypt("demo", b"secret");
    ok(&order(&cluster, &["cooling-off", "set", "3s"]));
    let mut watch = cluster.start_quorate("operator-3", &["audit", "watch"]);

    // A withdrawal acts at once. The coordinator submits the grant after its wait.
    ok(&order(&cluster, &["key", "ungrant", "demo", "--client", "client"]));
    assert_eq!(cluster.decrypt(&sealed).status.code(), Some(3));
    let grant =
        announced(&cluster, &order(&cluster, &["key", "grant", "demo", "--client", "client"]));
    until_stage(&cluster, &grant, "applied");
    assert_eq!(ok(&cluster.decrypt(&sealed)), "secret");
    let late = carol(&cluster, &["order", "veto", &grant[..8]]);
    let report: Value = serde_json::from_slice(&late.stdout).unwrap();
    assert!(late.status.code() == Some(1) && report["too_late"] == true, "{report}");

    // A roster needs an operator when it is due, and can be vetoed until then.
    let roster = announced(
        &cluster,
        &order(&cluster, &["cluster", "operator", "remove", "operator-1", "--yes"]),
    );
    until_stage(&cluster, &roster, "due");
    ok(&carol(&cluster, &["order", "veto", &roster[..8], "--reason", "not yet"]));
    until_stage(&cluster, &roster, "vetoed");
    assert!(stderr(&carol(&cluster, &["order", "resume", &roster])).contains("not yet"));

    // An export needs no flag under a cooling-off, shows while it waits, and one operator stops it.
    ok(&order(&cluster, &["cooling-off", "set", "2d", "--key", "vault"]));
    // A signer reads which callers lose the key, and a further caller takes it from nobody.
    let claim = |option, value| {
        order(&cluster, &["key", "grant", "vault", "--client", "client", option, value])
    };
    let narrowed = claim("--claim", "user=ada");
    ok(&narrowed);
    assert!(stderr(&narrowed).contains("client client loses key vault for callers"));
    let mistyped = ["key", "grant", "vault", "--client", "client", "--add-claim", "usr=bob"];
    let mistyped = cluster.operator(&mistyped);
    exited(&mistyped, 2);
    assert!(stderr(&mistyped).contains("adding the claim usr has no effect"));
    let added = claim("--add-claim", "user=bob");
    let vetoed = carol(&cluster, &["order", "veto", &announced(&cluster, &added)]);
    ok(&vetoed);
    for told in [stderr(&added), stderr(&vetoed)] {
        let change = "user=ada or user=bob], in place of [with claim user=ada]: vault (WAITS 2 d)";
        assert!(told.contains(change), "{told}");
    }
    let access = ok(&cluster.operator(&["key", "access", "vault"]));
    assert!(access.contains("user=ada") && !access.contains("user=bob"), "{access}");
    // A waiting grant shows who gains, and its ID from the inbox vetoes it.
    ok(&order(&cluster, &["key", "ungrant", "vault", "--client", "client"]));
    let proposed =
        left_pending(&cluster.operator(&["key", "grant", "vault", "--client", "client"]));
    let id = &proposed.rsplit_once("quorate order approve ").unwrap().1[..16];
    let approved = cluster.quorate("operator-2", &["order", "approve", id, "--yes"], b"");
    let grant = announced(&cluster, &approved);
    eventually("the gain is shown", || {
        ok(&cluster.operator(&["order", "waiting"])).contains("GAINS")
    });
    // There is nothing to withdraw yet, so the command names the order that will give it.
    let told = stderr(&cluster.operator(&["key", "ungrant", "vault", "--client", "client"]));
    assert!(told.contains(&format!("quorate order veto {}", &grant[..8])), "{told}");
    ok(&carol(&cluster, &["order", "veto", id]));
    until_stage(&cluster, &grant, "vetoed");
    let recipient = format!("09{}", "00".repeat(31));
    let export = announced(
        &cluster,
        &order(&cluster, &["key", "export", "vault", "--recipient", &recipient]),
    );
    assert!(ok(&cluster.operator(&["cluster", "status"])).contains("export of key vault"));
    assert!(ok(&cluster.operator(&["order", "waiting"])).contains(&recipient));
    let shorter =
        left_pending_json(&carol(&cluster, &["cooling-off", "set", "0s", "--key", "vault"]));
    let id = shorter["order"].as_str().unwrap();
    let approved = cluster.operator(&["--output", "json", "order", "approve", id, "--yes"]);
    let report: Value = serde_json::from_str(&left_waiting(&approved)).unwrap();
    assert_eq!(report["done"], false, "a rule that waits is not done");
    cluster.stop_coordinator();
    ok(&carol(&cluster, &["order", "veto", "--all", "--reason", "stolen laptops"]));
    assert_eq!(json(&carol(&cluster, &["order", "waiting"]))["orders"], serde_json::json!([]));
    assert_eq!(json(&carol(&cluster, &["cooling-off", "show"]))["rules"][1]["seconds"], 172_800);
    cluster.start_coordinator();

    let lines = BufReader::new(watch.stdout.take().unwrap()).lines().map(Result::unwrap);
    // A watch that reads both events in one pass reports them in either order.
    let (mut seen, mut waited, mut vetoed) = (Vec::new(), false, false);
    for line in lines {
        waited |= line.contains("order_waiting") && line.contains(&export);
        vetoed |= line.contains("stolen laptops");
        seen.push(line);
        if waited && vetoed {
            break;
        }
    }
    watch.kill().unwrap();
    watch.wait().unwrap();
    assert!(waited && vetoed, "{seen:?}");

    let ended = cluster.operator(&["order", "veto", "--end"]);
    assert_eq!(ended.status.code(), Some(9), "{}", stderr(&ended));
    assert!(stderr(&ended).contains("operator-3 still vetoes everything"), "{}", stderr(&ended));
}

#[test]
#[ignore = "ci"]
fn roster_is_resumed_and_reaches_a_returning_node() {
    let mut cluster = Cluster::of(3).threshold(2).operators(3).start();
    ok(&order(&cluster, &["key", "create", "demo", "--purpose=decrypt", "--client", "client"]));
    ok(&order(&cluster, &["cooling-off", "set", "3s"]));
    cluster.kill(3);
    let roster = announced(
        &cluster,
        &order(&cluster, &["cluster", "operator", "remove", "operator-3", "--yes"]),
    );
    until_stage(&cluster, &roster, "due");
    let veto = carol(&cluster, &["order", "veto", &"ab".repeat(32)]);
    assert_eq!(veto.status.code(), Some(4), "a veto must reach every node");
    let resumed = ok(&cluster.operator(&["order", "resume", &roster]));
    assert!(resumed.contains("roster version 2"), "{resumed}");
    cluster.start_node(3);
    eventually("node 3 follows", || {
        std::fs::read_to_string(cluster.log("node-3")).unwrap().contains("adopted a newer roster")
    });
}

/// Gives an order that waits, and submits it when it is due. A node may be away.
fn resume(cluster: &Cluster, args: &[&str]) {
    let hash = announced(cluster, &order(cluster, args));
    eventually("it is resumed", || cluster.operator(&["order", "resume", &hash]).status.success());
}

fn add_node(cluster: &Cluster, index: u16, land: &str) {
    let (name, address) = (format!("node-{index}"), reserved_address().to_string());
    let card = cluster.home(&format!("{name}.card")).display().to_string();
    let mut init = Command::new(binary("quorate-node"));
    init.args(["init", "--name", &name, "--endpoint", &address, "--listen", &address]);
    init.args(["--provider", &name, "--home-jurisdiction", land, "--location", land]);
    init.arg("--kek-file").arg(cluster.home(&format!("{name}.kek")));
    ok(&init.args(["--public-out", &card, "--home"]).arg(cluster.home(&name)).output().unwrap());
    resume(cluster, &["cluster", "add", "--node-file", &card]);
}

#[test]
#[ignore = "long"]
fn rules_and_vetoes_reach_nodes_added_months_later() {
    let mut cluster = Cluster::of(3).threshold(2).operators(3).clocks().start();
    let keys = ["frozen", "approved", "narrowed", "free"];
    for key in keys {
        ok(&order(&cluster, &["key", "create", key, "--purpose=decrypt", "--client", "client"]));
    }
    let grant = |context| ["key", "grant", "narrowed", "--client", "client", "--context", context];
    let uses = [
        ("free", "team=old", None),
        ("frozen", "team=old", Some("frozen by")),
        ("approved", "team=old", Some("approval")),
        ("narrowed", "team=old", Some("grant")),
        ("narrowed", "team=new", Some("grant")),
    ];
    let sealed = uses.map(|(key, context, _)| {
        cluster.client(&["encrypt", "--key", key, "--context", context], b"secret").stdout
    });
    ok(&order(&cluster, &grant("team=old")));
    ok(&order(&cluster, &["freeze", "key", "frozen", "--reason", "stolen"]));
    for key in ["approved", "free"] {
        ok(&order(&cluster, &["key", "require-approval", key, "--approver", "operator-1"]));
    }
    ok(&order(&cluster, &["key", "require-approval", "free", "--none"]));
    ok(&order(&cluster, &["cooling-off", "set", "2s"]));
    ok(&carol(&cluster, &["order", "veto", "--all"]));
    order(&cluster, &["key", "require-approval", "approved", "--none"]);
    order(&cluster, &grant("team=new"));
    assert_eq!(listed(&cluster).iter().filter(|order| order["stage"] == "vetoed").count(), 2);

    // A node whose clock is ahead takes a lone freeze for expired, and the status names it.
    cluster.shift_clock("node-3", 4 * 86_400_000);
    ok(&carol(&cluster, &["freeze", "key", "free", "--reason", "for a day"]));
    eventually("the status shows the gap", || {
        let status = cluster.operator(&["cluster", "status"]).stdout;
        String::from_utf8_lossy(&status).contains("key free is frozen, but not at node 3")
    });
    cluster.shift_clock("node-3", 0);

    // The veto expires, and its author leaves. Two peers of five are left to vouch.
    cluster.pass(Duration::from_secs(40 * 86_400));
    resume(&cluster, &["cluster", "operator", "remove", "operator-3", "--yes"]);
    add_node(&cluster, 4, "NZ");
    add_node(&cluster, 5, "BR");
    cluster.kill(3);
    for index in [4, 5] {
        cluster.give_roster(&format!("node-{index}"));
        cluster.start_node(index);
    }
    cluster.wait_until_serving();
    for key in keys {
        let to = ["share", "reshare", key, "--committee", "1,2,4,5", "--threshold", "2"];
        announced(&cluster, &order(&cluster, &to));
    }
    for index in [4, 5] {
        eventually("the shares have moved", || {
            let status = cluster.operator(&["--output", "json", "cluster", "status"]);
            let status: Value = serde_json::from_slice(&status.stdout).unwrap();
            status["nodes"][index - 1]["keys"] == keys.len()
        });
    }
    let is_settled = |order: &Value| order["stage"] != "waits" && order["stage"] != "due";
    eventually("nothing waits at the new nodes", || listed(&cluster).iter().all(is_settled));

    [1, 2].into_iter().for_each(|index| cluster.kill(index));
    for ((key, context, refusal), sealed) in uses.into_iter().zip(&sealed) {
        let decrypt = || cluster.client(&["decrypt", "--context", context], sealed);
        let Some(why) = refusal else {
            eventually("an ended rule binds no new node", || decrypt().stdout == b"secret");
            continue;
        };
        let output = decrypt();
        assert!(!output.status.success(), "{key} serves {context}");
        assert!(stderr(&output).contains(why), "{key}: {}", stderr(&output));
    }
}
