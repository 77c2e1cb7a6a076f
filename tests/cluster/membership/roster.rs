//! Rosters that change while real processes run: nodes join, leave, and take one another's
//! place.

use quorate_client::{Client, EncryptionContext};
use quorate_tests::{Cluster, binary, eventually, json, left_pending, ok};
use std::process::{Command, Output};

const PLAINTEXT: &[u8] = b"who owns my key?";

fn failed(out: &Output) -> String {
    assert!(!out.status.success(), "{}", String::from_utf8_lossy(&out.stdout));
    String::from_utf8_lossy(&out.stderr).into_owned()
}

fn key_status(cluster: &Cluster, key: &str) -> serde_json::Value {
    json(&cluster.operator(&["--output", "json", "share", "status", key]))
}

/// What a node says of itself to its own command line.
fn node_status(cluster: &Cluster, home: &str) -> String {
    let mut ask = Command::new(binary("quorate-node"));
    ask.args(["status", "--home"]).arg(cluster.home(home));
    let out = ask.output().expect("quorate-node runs");
    String::from_utf8_lossy(&out.stdout).into_owned()
}

#[test]
#[ignore = "ci"]
fn new_node_joins_and_the_roster_survives_restarts() {
    let mut cluster = Cluster::of(5).threshold(3).start();
    cluster.key("demo");
    let ciphertext = cluster.encrypt("demo", PLAINTEXT);
    // A process that knows the roster of the beginning, and goes on all the way.
    let runtime = tokio::runtime::Runtime::new().expect("a runtime");
    let home = cluster.home("client");
    let old_client = runtime.block_on(async { Client::open(home).expect("the client's home") });
    let decrypts = |client: &Client| {
        let none = EncryptionContext::default();
        let opened = client.decrypt(&ciphertext, &none);
        assert_eq!(&runtime.block_on(opened).expect("it decrypts")[..], PLAINTEXT);
    };
    decrypts(&old_client);
    // A client that is revoked, and one that is added, before there is a sixth node.
    let revoked = ok(&Command::new(binary("quorate"))
        .args(["--output", "json", "client", "keygen", "--name", "gone", "--dir"])
        .arg(cluster.home("gone"))
        .output()
        .expect("quorate runs"));
    let revoked: serde_json::Value = serde_json::from_str(&revoked).expect("JSON");
    let revoked = revoked["key"].as_str().expect("a key");
    ok(&cluster.operator(&["client", "add", "gone", revoked]));
    ok(&cluster.operator(&["client", "revoke", "gone"]));

    let card = cluster.new_node(6, "");
    let card = card.to_str().expect("a path");
    let text = ok(&cluster.operator(&["cluster", "add", "--node-file", card]));
    assert!(text.contains("roster version 2 holds"), "{text}");
    assert!(text.contains("not yet at node-6"), "{text}");
    let again = failed(&cluster.operator(&["cluster", "add", "--node-file", card]));
    assert!(again.contains("has been in the roster before"), "{again}");
    cluster.give_roster("node-6");
    cluster.start_node(6);
    cluster.wait_until_serving();
    let plan = ok(&cluster.operator(&["cluster", "plan"]));
    assert!(plan.contains("the one key is not touched"), "{plan}");
    ok(&cluster.operator(&["share", "reshare", "demo", "--committee", "2,3,5,6"]));
    decrypts(&old_client);
    // It hears of the orders that were given before its time.
    eventually("the sixth node has the orders", || {
        let log = std::fs::read_to_string(cluster.log("node-6")).expect("a log");
        log.contains("revoke client") && log.contains("add client")
    });

    // Everything starts again; the coordinator has nothing but its first roster file.
    cluster.stop_coordinator();
    for index in 1..=6 {
        cluster.stop(index);
    }
    for index in 1..=6 {
        cluster.start_node(index);
    }
    cluster.start_coordinator();
    eventually("six nodes serve", || {
        let out = cluster.operator(&["--output", "json", "cluster", "status"]);
        let status: serde_json::Value = serde_json::from_slice(&out.stdout).unwrap_or_default();
        status["roster_version"] == 2 && status["serving"] == 6
    });
    ok(&cluster.operator(&["share", "refresh", "demo"]));
    decrypts(&old_client);
    // The sixth is needed now.
    cluster.kill(2);
    cluster.kill(1);
    decrypts(&old_client);
    assert_eq!(ok(&cluster.decrypt(&ciphertext)).as_bytes(), PLAINTEXT);
}

#[test]
#[ignore = "long"]
fn replaced_node_identity_is_refused() {
    let mut cluster = Cluster::of(5).threshold(3).start();
    for name in ["one", "two", "elsewhere"] {
        let nodes = if name == "elsewhere" { "1,2,4,5" } else { "1,2,3,4,5" };
        ok(&cluster.operator(&[
            "key",
            "create",
            name,
            "--purpose=decrypt",
            "--client=client",
            "--committee",
            nodes,
        ]));
    }
    let ciphertext = cluster.encrypt("two", PLAINTEXT);
    cluster.kill(3);
    let card = cluster.new_node(3, "node-3b");
    let card = card.to_str().expect("a path");
    let out = cluster.operator(&["cluster", "replace", "3", "--node-file", card]);
    let shown = String::from_utf8_lossy(&out.stderr).into_owned();
    assert!(shown.contains("IS REPLACED node-3 at"), "{shown}");
    assert!(shown.contains("node-3b at"), "{shown}");
    assert!(shown.contains("PLACE NOW   node-3b ("), "{shown}");
    ok(&out);
    assert_eq!(ok(&cluster.decrypt(&ciphertext)).as_bytes(), PLAINTEXT);
    cluster.give_roster("node-3b");
    cluster.start_node_in(3, "node-3b");
    cluster.wait_until_serving();
    assert_eq!(ok(&cluster.decrypt(&ciphertext)).as_bytes(), PLAINTEXT);

    let plan = ok(&cluster.operator(&["cluster", "plan"]));
    assert!(plan.contains("2 of 3 keys are touched"), "{plan}");
    assert!(plan.contains("node 3 (replaced)"), "{plan}");
    let applied = ok(&cluster.operator(&["cluster", "apply"]));
    assert!(applied.starts_with("2 keys moved"), "{applied}");
    assert!(applied.contains("1 not touched, 0 failed"), "{applied}");
    assert!(applied.contains("not yet erased at node-3 or node-3b"), "{applied}");
    let applied = ok(&cluster.operator(&["cluster", "apply"]));
    assert!(applied.starts_with("0 keys moved"), "{applied}");
    assert_eq!(key_status(&cluster, "two")["serving"], 5);

    // The old identity comes back with the old roster: a coordinator tells it.
    cluster.start_node_in(9, "node-3");
    eventually("the old identity knows that it is out", || {
        node_status(&cluster, "node-3").contains("removed")
    });
    // The new one can be needed.
    cluster.kill(9);
    cluster.kill(1);
    cluster.kill(2);
    assert_eq!(ok(&cluster.decrypt(&ciphertext)).as_bytes(), PLAINTEXT);
}

#[test]
#[ignore = "long"]
fn removed_node_erases_and_moved_node_is_found() {
    let mut cluster = Cluster::of(6).threshold(3).start();
    cluster.key("demo");
    let ciphertext = cluster.encrypt("demo", PLAINTEXT);
    ok(&cluster.operator(&["cluster", "remove", "4"]));
    assert!(node_status(&cluster, "node-4").contains("removed"));
    assert!(!cluster.is_healthy(4));
    assert_eq!(ok(&cluster.decrypt(&ciphertext)).as_bytes(), PLAINTEXT);
    let plan = ok(&cluster.operator(&["cluster", "plan"]));
    assert!(plan.contains("node 4 (left)") && plan.contains("3 of 5"), "{plan}");
    let status = ok(&cluster.operator(&["share", "status", "demo"]));
    assert!(status.contains("has left the roster: `quorate cluster apply`"), "{status}");
    let applied = ok(&cluster.operator(&["cluster", "apply"]));
    assert!(applied.starts_with("1 key moved"), "{applied}");
    assert!(!applied.contains("not yet erased"), "it has erased what it held: {applied}");
    let status = key_status(&cluster, "demo");
    assert_eq!(status["committee"], serde_json::json!([1, 2, 3, 5, 6]));
    // It starts, and still knows that it is out.
    cluster.stop(4);
    cluster.start_node(4);
    eventually("it is out", || node_status(&cluster, "node-4").contains("removed"));
    cluster.kill(4);

    // Node 5 moves to another port.
    let address = quorate_tests::reserved_address().to_string();
    let config = cluster.home("node-5").join("node.toml");
    cluster.stop(5);
    let text = std::fs::read_to_string(&config).expect("a configuration");
    let lines = text.lines().map(|l| match l.starts_with("listen = ") {
        true => format!("listen = \"{address}\"\n"),
        false => format!("{l}\n"),
    });
    std::fs::write(&config, lines.collect::<String>()).expect("it is written");
    ok(&cluster.operator(&["cluster", "endpoint", "5", &address]));
    cluster.start_node(5);
    cluster.wait_until_serving();
    cluster.kill(1);
    cluster.kill(2);
    assert_eq!(ok(&cluster.decrypt(&ciphertext)).as_bytes(), PLAINTEXT);
    // With three left and three needed, one more cannot leave without its keys.
    ok(&cluster.operator(&["cluster", "remove", "1"]));
    ok(&cluster.operator(&["cluster", "remove", "2"]));
    let refused = failed(&cluster.operator(&["cluster", "remove", "3"]));
    assert!(refused.contains("would lose 1 key for good (demo)"), "{refused}");
    ok(&cluster.operator(&["cluster", "remove", "3", "--accept-lost-keys"]));
    let plan = ok(&cluster.operator(&["cluster", "plan"]));
    assert!(plan.contains("CANNOT FOLLOW: KEY LOST: only 2 of its 5 members"), "{plan}");
    let refused = failed(&cluster.operator(&["cluster", "apply"]));
    assert!(refused.contains("only 2 of its 5 members"), "{refused}");
}

#[test]
#[ignore = "ci"]
fn several_operators_sign_a_roster_as_a_file() {
    let mut cluster = Cluster::of(3).threshold(2).operators(3).start();
    let card = cluster.new_node(4, "");
    let (card, file) = (card.to_str().expect("a path"), cluster.home("next"));
    let file = file.to_str().expect("a path");
    let alone = left_pending(&cluster.operator(&["cluster", "add", "--node-file", card]));
    assert!(alone.contains("proposed, and signed by 1 of 2"), "{alone}");
    assert!(!ok(&cluster.operator(&["cluster", "show"])).contains("node-4"));
    let add = ["cluster", "add", "--node-file", card, "--roster-out", file];
    let shown = left_pending(&cluster.operator(&add));
    assert!(shown.contains("JOINS       node-4"), "{shown}");
    let early = failed(&cluster.operator(&["cluster", "submit", file]));
    assert!(early.contains("1 of 2 operators signed"), "{early}");
    left_pending(&cluster.quorate("operator-2", &["cluster", "sign", file, "--yes"], b""));
    let done = ok(&cluster.quorate("operator-3", &["cluster", "submit", file], b""));
    assert!(done.contains("roster version 2 holds"), "{done}");
    // The others' homes have the old roster; what they order is under the new one.
    cluster.give_roster_of("operator-3", "node-4");
    cluster.start_node(4);
    cluster.wait_until_serving();
    let order = cluster.home("order");
    let order = order.to_str().expect("a path");
    let create = [
        "key",
        "create",
        "demo",
        "--purpose=decrypt",
        "--client=client",
        "--committee",
        "2,3,4",
        "--order-out",
        order,
    ];
    left_pending(&cluster.operator(&create));
    left_pending(&cluster.quorate("operator-2", &["order", "sign", order, "--yes"], b""));
    ok(&cluster.quorate("operator-2", &["order", "submit", order], b""));
    assert!(ok(&cluster.operator(&["order", "list"])).contains("demo"));
    // Another one in the same version is refused.
    let late = failed(&cluster.quorate("operator-2", &["cluster", "sign", file, "--yes"], b""));
    assert!(
        late.contains("more than one new roster") || late.contains("does not follow"),
        "{late}"
    );
}

/// Gives a node another port, there and in the roster.
fn move_node(cluster: &mut Cluster, index: u16) {
    cluster.stop(index);
    let address = quorate_tests::reserved_address().to_string();
    let config = cluster.home(&format!("node-{index}")).join("node.toml");
    let text = std::fs::read_to_string(&config).expect("a configuration");
    let lines = text.lines().map(|line| match line.starts_with("listen") {
        true => format!("listen = \"{address}\"\n"),
        false => format!("{line}\n"),
    });
    std::fs::write(&config, lines.collect::<String>()).expect("it is written");
    ok(&cluster.operator(&["cluster", "endpoint", &index.to_string(), &address]));
    cluster.start_node(index);
    cluster.wait_until_serving();
}

#[test]
#[ignore = "ci"]
fn a_coordinator_remembers_where_nodes_moved() {
    let mut cluster = Cluster::of(3).threshold(2).start();
    cluster.key("demo");
    let sealed = cluster.encrypt("demo", PLAINTEXT);
    for index in 1..=3 {
        move_node(&mut cluster, index);
    }
    cluster.stop_coordinator();
    cluster.start_coordinator();
    cluster.wait_until_serving();
    assert_eq!(ok(&cluster.decrypt(&sealed)).as_bytes(), PLAINTEXT);
}

/// Nobody can show who holds a key whose members are all away: their shares may be whole.
#[test]
#[ignore = "ci"]
fn absent_members_are_not_taken_for_lost() {
    let mut cluster = Cluster::of(4).threshold(2).start();
    ok(&cluster.operator(&[
        "key",
        "create",
        "small",
        "--purpose=decrypt",
        "--client=client",
        "--committee",
        "1,2",
        "--danger-concentrated",
        "--acknowledge-fragile",
    ]));
    let sealed = cluster.encrypt("small", PLAINTEXT);
    cluster.stop(1);
    cluster.stop(2);
    let refused = failed(&cluster.operator(&["cluster", "remove", "1"]));
    assert!(refused.contains("small (its current holders are unknown"), "{refused}");
    cluster.start_node(1);
    cluster.start_node(2);
    cluster.wait_until_serving();
    assert_eq!(ok(&cluster.decrypt(&sealed)).as_bytes(), PLAINTEXT);
}
