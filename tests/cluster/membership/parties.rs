//! Operators and coordinators come and go while real processes run; a cluster without any
//! coordinator comes back; rosters that have forked are one chain again.

use quorate_client::{Client, EncryptionContext};
use quorate_tests::{Cluster, binary, eventually, json, left_pending, ok, stderr};
use std::{
    fs,
    process::{Command, Output},
};

const PLAINTEXT: &[u8] = b"who owns my key?";

fn failed(out: &Output) -> String {
    assert!(!out.status.success(), "{}", String::from_utf8_lossy(&out.stdout));
    String::from_utf8_lossy(&out.stderr).into_owned()
}

fn free_address() -> String {
    quorate_tests::reserved_address().to_string()
}

/// Makes the key of an operator or client; gives `NAME=KEY`.
fn keygen(cluster: &Cluster, kind: &str, name: &str) -> String {
    let mut make = Command::new(binary("quorate"));
    make.args([kind, "keygen", "--name", name, "--dir"]).arg(cluster.home(name));
    let out = ok(&make.output().expect("quorate runs"));
    out.lines().next().expect("a line").to_owned()
}

/// Makes the home of another coordinator; gives the file with its public part.
fn new_coordinator(cluster: &Cluster, home: &str, name: &str) -> String {
    let (address, card) = (free_address(), cluster.home(&format!("{name}.card")));
    let mut make = Command::new(binary("quorate-coordinator"));
    make.args(["init", "--name", name, "--endpoint", &address, "--listen", &address, "--home"]);
    ok(&make.arg(cluster.home(home)).arg("--public-out").arg(&card).output().expect("it runs"));
    card.to_str().expect("a path").to_owned()
}

#[test]
#[ignore = "ci"]
fn cluster_without_coordinators_comes_back() {
    let mut cluster = Cluster::of(3).threshold(2).start();
    cluster.key("demo");
    let sealed = cluster.encrypt("demo", PLAINTEXT);
    // An application that runs all the way.
    let runtime = tokio::runtime::Runtime::new().expect("a runtime");
    let home = cluster.home("client");
    let application = runtime.block_on(async { Client::open(home).expect("the client's home") });
    let opens = || {
        let none = EncryptionContext::default();
        runtime.block_on(application.decrypt(&sealed, &none)).expect("it decrypts").to_vec()
    };
    assert_eq!(opens(), PLAINTEXT);
    cluster.stop_coordinator();
    for home in ["coordinator", "coordinator-2"] {
        fs::rename(cluster.home(home), cluster.home(&format!("lost-{home}"))).expect("it is lost");
    }
    for index in 1..=3 {
        cluster.stop(index);
        cluster.start_node(index);
    }
    eventually("the nodes are up", || (1..=3).all(|index| cluster.is_healthy(index)));
    let quarantined = failed(&cluster.client(&["--direct", "decrypt"], &sealed));
    assert!(quarantined.contains("node-1 (DE) quarantined"), "{quarantined}");
    assert!(quarantined.contains("quorate --direct cluster status"), "{quarantined}");

    // An operator's command is a coordinator itself: it ends quarantines, and names another one.
    let card = new_coordinator(&cluster, "coordinator", "coordinator-b");
    let replace = ["cluster", "coordinator", "replace", "coordinator", "--coordinator-file", &card];
    let done = ok(&cluster.operator(&[&["--direct"], &replace[..], &["--yes"]].concat()));
    assert!(done.contains("roster version 2 holds"), "{done}");
    assert!(done.contains("the home of coordinator-b, and start it"), "{done}");
    assert_eq!(ok(&cluster.client(&["--direct", "decrypt"], &sealed)).as_bytes(), PLAINTEXT);
    // Orders with their ceremonies need no other coordinator either.
    ok(&cluster.operator(&["--direct", "share", "refresh", "demo"]));

    // A client that knows the lost ones only finds the new one through the nodes.
    cluster.give_roster("coordinator");
    cluster.start_coordinator();
    cluster.wait_until_serving();
    assert_eq!(opens(), PLAINTEXT);
    assert_eq!(ok(&cluster.decrypt(&sealed)).as_bytes(), PLAINTEXT);
    let shown = json(&cluster.client(&["--output", "json", "cluster", "show"], &[]));
    assert_eq!(shown["coordinators"][0]["name"], "coordinator-b");
}

#[test]
#[ignore = "ci"]
fn lost_operator_key_is_replaced() {
    let cluster = Cluster::of(3).threshold(2).operators(3).start();
    let (order, file) = (cluster.home("order"), cluster.home("next"));
    let (order, file) = (order.to_str().expect("a path"), file.to_str().expect("a path"));
    let as_third = |args: &[&str]| cluster.quorate("operator-3", args, b"");
    let client = keygen(&cluster, "client", "app");
    let (_, key) = client.split_once('=').expect("NAME=KEY");
    // The third has signed an order, and two more could complete it.
    left_pending(&as_third(&["client", "add", "app", key, "--order-out", order]));
    left_pending(&cluster.quorate("operator-2", &["order", "sign", order, "--yes"], b""));

    let new = keygen(&cluster, "operator", "operator-4");
    let replace = ["cluster", "operator", "replace", "operator-3", &new, "--roster-out", file];
    let shown = left_pending(&cluster.operator(&[&replace[..], &["--yes"]].concat()));
    assert!(shown.contains("operator operator-3 LEAVES"), "{shown}");
    left_pending(&cluster.quorate("operator-2", &["cluster", "sign", file, "--yes"], b""));
    ok(&cluster.quorate("operator-2", &["cluster", "submit", file], b""));

    let refused = failed(&as_third(&["order", "submit", order]));
    assert!(refused.contains("this identity is no operator's"), "{refused}");
    let refused = failed(&cluster.quorate("operator-2", &["order", "submit", order], b""));
    assert!(refused.contains("make a new order"), "{refused}");
    let threshold = ["cluster", "operator", "threshold", "3", "--roster-out", file, "--yes"];
    let refused = failed(&as_third(&threshold));
    assert!(refused.contains("no operator's of the cluster"), "{refused}");
    // The new one signs like the others.
    cluster.give_roster_of("operator-2", "operator-4");
    let home = cluster.home("operator-4");
    let complete = ["operator", "keygen", "--name", "operator-4", "--dir"].map(str::to_owned);
    let mut finish = Command::new(binary("quorate"));
    finish.args(complete).arg(&home).arg("--roster").arg(home.join("roster.json"));
    ok(&finish.output().expect("quorate runs"));
    left_pending(&cluster.operator(&["client", "add", "app", key, "--order-out", order]));
    left_pending(&cluster.quorate("operator-4", &["order", "sign", order, "--yes"], b""));
    ok(&cluster.quorate("operator-4", &["order", "submit", order], b""));
    assert!(ok(&cluster.operator(&["client", "list"])).contains("app"));
}

/// What a command finds that the cluster lacks.
fn found(cluster: &Cluster, command: &[&str]) -> Vec<String> {
    let out = json(&cluster.operator(&[&["--output", "json"], command].concat()));
    let all = out["findings"].as_array().expect("findings").iter();
    all.map(|finding| finding["text"].as_str().expect("a text").to_owned()).collect()
}

#[test]
#[ignore = "ci"]
fn what_a_cluster_lacks_is_told() {
    // Its second coordinator does not run.
    let mut cluster = Cluster::of(3).threshold(2).start();
    cluster.key("demo");
    let sealed = cluster.encrypt("demo", PLAINTEXT);
    let status = found(&cluster, &["cluster", "status"]);
    assert!(status.iter().any(|text| text == "coordinator-2 does not answer"), "{status:?}");
    assert_eq!(found(&cluster, &["cluster", "check"]), status);
    let text = ok(&cluster.operator(&["cluster", "status"]));
    assert!(text.contains("3 serve; key demo: 1 more may be lost"), "{text}");
    let check = |command: &[&str]| {
        let out = cluster.operator(&[command, &["--check"]].concat());
        (out.status.code(), String::from_utf8_lossy(&out.stdout).into_owned())
    };
    assert_eq!(check(&["share", "status"]).0, Some(0));
    assert_eq!(check(&["key", "list"]).0, Some(0));

    // A home that states no threshold takes that of the other keys.
    let config = cluster.home("operator-1").join("quorate.toml");
    let toml = fs::read_to_string(&config).expect("a configuration");
    fs::write(&config, toml.replace("threshold = 2\n", "")).expect("it can be written");
    let made =
        cluster.operator(&["key", "create", "second", "--purpose=decrypt", "--client=client"]);
    assert!(
        ok(&made).contains("2 of 3 nodes") && stderr(&made).contains("threshold 2"),
        "{made:?}"
    );

    // A newer roster voids an order that was not submitted, and leaves schedules alone.
    ok(&cluster.operator(&["key", "schedule-rotation", "demo", "--every", "90d"]));
    let schedule = || {
        let status = json(&cluster.operator(&["--output", "json", "share", "status", "demo"]));
        status["schedule"].clone()
    };
    let before = schedule();
    let (client, order) = (keygen(&cluster, "client", "app"), cluster.home("order"));
    let (_, key) = client.split_once('=').expect("NAME=KEY");
    let order = order.to_str().expect("a path");
    left_pending(&cluster.operator(&["client", "add", "app", key, "--order-out", order]));
    let address = free_address();
    let moved =
        cluster.operator(&["cluster", "coordinator", "endpoint", "coordinator-2", &address]);
    assert!(!format!("{}{}", ok(&moved), stderr(&moved)).contains("schedule"), "{moved:?}");
    assert_eq!(check(&["share", "status", "demo"]).0, Some(0));
    let shown = ok(&cluster.operator(&["order", "show", order]));
    assert!(shown.contains("made under roster version 1, and 2 holds: make it again"), "{shown}");
    let refused = failed(&cluster.operator(&["order", "sign", order, "--yes"]));
    assert!(refused.contains("make it again"), "{refused}");
    assert_eq!(schedule(), before);
    assert_eq!(check(&["share", "status"]).0, Some(0));

    // With 2 of 3, no option lets a refresh go on without a node.
    cluster.stop(3);
    let status = ok(&cluster.operator(&["share", "status", "demo"]));
    assert!(status.contains("rotations wait for its absent nodes\n"), "{status}");
    let refused = cluster.operator(&["share", "refresh", "demo", "--allow-absent-once", "1"]);
    assert!(stderr(&refused).contains("such a ceremony needs every node"), "{refused:?}");

    cluster.stop_coordinator();
    for out in [cluster.client(&["decrypt"], &sealed), cluster.operator(&["cluster", "status"])] {
        let told = failed(&out);
        assert!(told.contains("none of 2 coordinators answers"), "{told}");
        assert!(told.contains("--direct") && told.contains("docs/recover/runbooks.md"), "{told}");
    }
}

/// Whether a node has the orders of the side that stays, and none of the other.
fn follows(cluster: &Cluster, index: usize) -> bool {
    let shown = json(&cluster.operator(&["--output", "json", "cluster", "show"]));
    let endpoint = shown["nodes"][index - 1]["endpoint"].as_str().expect("an endpoint").to_owned();
    let listed = cluster.operator(&["--node", &endpoint, "client", "list"]);
    let clients = String::from_utf8_lossy(&listed.stdout);
    clients.contains("friend") && !clients.contains("ghost")
}

#[test]
#[ignore = "ci"]
fn forked_rosters_are_resolved() {
    let mut cluster = Cluster::of(4).threshold(2).start();
    cluster.key("demo");
    let sealed = cluster.encrypt("demo", PLAINTEXT);
    cluster.stop_coordinator();
    for home in ["operator-b", "client-b"] {
        let from = if home == "client-b" { "client" } else { "operator-1" };
        let mut copy = Command::new("cp");
        ok(&copy.arg("-r").args([cluster.home(from), cluster.home(home)]).output().expect("cp"));
    }
    // Two operators' commands that reach two nodes each.
    for (home, client, away) in [("operator-1", "friend", [3, 4]), ("operator-b", "ghost", [1, 2])]
    {
        for node in away {
            cluster.stop(node);
        }
        let here = (1..=4).filter(|node| !away.contains(node));
        eventually("the others are up", || here.clone().all(|node| cluster.is_healthy(node)));
        let address = free_address();
        let moved = ["--direct", "cluster", "coordinator", "endpoint", "coordinator-2", &address];
        ok(&cluster.quorate(home, &moved, b""));
        let key = keygen(&cluster, "client", client);
        let (_, key) = key.split_once('=').expect("NAME=KEY");
        ok(&cluster.quorate(home, &["--direct", "client", "add", client, key], b""));
        away.iter().for_each(|node| cluster.start_node(*node));
    }
    // One node is away when the fork ends; coordinator and client have the roster that falls.
    cluster.stop(4);
    cluster.give_roster_of("operator-b", "coordinator");
    cluster.give_roster_of("operator-b", "client-b");
    cluster.start_coordinator();
    eventually("the fork shows", || {
        let status = cluster.quorate("operator-b", &["cluster", "status"], b"");
        String::from_utf8_lossy(&status.stdout).contains("it follows another roster")
    });

    let shown = json(&cluster.operator(&["--output", "json", "cluster", "resolve"]));
    assert_eq!((&shown["forked"], &shown["version"]), (&true.into(), &2.into()), "{shown}");
    // This home's side is the first.
    let stays = shown["sides"][0]["hash"].as_str().expect("a hash").to_owned();
    // The other side has withdrawn nothing, as far as the nodes that answer know.
    let resolve = ["cluster", "resolve", &stays, "--yes"];
    let refused = cluster.operator(&resolve);
    let told = stderr(&refused);
    assert_eq!(refused.status.code(), Some(4), "{told}");
    assert!(told.contains("--without-node node-4") && !told.contains("--drop"), "{told}");
    ok(&cluster.operator(&[&resolve[..], &["--without-node", "node-4"]].concat()));
    eventually("the third node follows", || follows(&cluster, 3));
    cluster.start_node(4);
    cluster.wait_until_serving();
    eventually("the late node follows", || follows(&cluster, 4));

    // Whoever had the fallen roster goes on, and so does everything after a restart.
    assert_eq!(ok(&cluster.quorate("client-b", &["decrypt"], &sealed)).as_bytes(), PLAINTEXT);
    for index in 1..=4 {
        cluster.stop(index);
        cluster.start_node(index);
    }
    cluster.wait_until_serving();
    ok(&cluster.quorate("operator-b", &["share", "refresh", "demo"], b""));
    assert_eq!(ok(&cluster.decrypt(&sealed)).as_bytes(), PLAINTEXT);
    let shown = json(&cluster.operator(&["--output", "json", "cluster", "resolve"]));
    assert_eq!(shown["forked"], false, "{shown}");
}

#[test]
#[ignore = "ci"]
fn end_of_a_fork_undoes_only_named_withdrawals() {
    fn run(cluster: &Cluster, home: &str, line: &str) -> Output {
        cluster.quorate(home, &line.split_whitespace().collect::<Vec<_>>(), b"")
    }
    let fork =
        |cluster: &Cluster| json(&run(cluster, "operator-1", "--output json cluster resolve"));
    let mut cluster = Cluster::of(4).threshold(2).start();
    cluster.key("demo");
    cluster.key("old");
    let sealed = cluster.encrypt("demo", PLAINTEXT);
    let thief = keygen(&cluster, "client", "thief").replacen('=', " ", 1);
    ok(&run(&cluster, "operator-1", &format!("client add {thief}")));
    // This withdrawal is under the roster that both sides share, so it stays.
    ok(&run(&cluster, "operator-1", "key schedule-deletion old --days 30 --yes"));
    let mut copy = Command::new("cp");
    copy.arg("-r").args([cluster.home("operator-1"), cluster.home("operator-b")]);
    ok(&copy.output().expect("cp"));

    // Three nodes prove each withdrawal, while the first is away and then gets another roster.
    cluster.stop(1);
    let withdrawals = [
        "cluster coordinator remove coordinator-2 --yes",
        "key ungrant demo --client client",
        "key cancel-deletion old",
        "client revoke thief --yes",
    ];
    for line in withdrawals {
        ok(&run(&cluster, "operator-b", line));
    }
    cluster.stop_coordinator();
    for node in 2..=4 {
        cluster.stop(node);
    }
    cluster.start_node(1);
    eventually("the first node is up", || cluster.is_healthy(1));
    let moved = format!("--direct cluster coordinator endpoint coordinator-2 {}", free_address());
    let moved = run(&cluster, "operator-1", &moved);
    assert!(String::from_utf8_lossy(&moved.stdout).contains("roster version 2"), "{moved:?}");
    for node in 2..=3 {
        cluster.start_node(node);
    }
    eventually("three nodes are up", || (1..=3).all(|node| cluster.is_healthy(node)));
    cluster.give_roster_of("operator-b", "coordinator");
    cluster.start_coordinator();
    eventually("the fork shows", || {
        let status = run(&cluster, "operator-b", "cluster status");
        String::from_utf8_lossy(&status.stdout).contains("it follows another roster")
    });

    let sides = fork(&cluster);
    let hash = |side: usize| sides["sides"][side]["hash"].as_str().expect("a hash");
    let refusal = |line: &str, code: i32| {
        let out = run(&cluster, "operator-1", line);
        assert_eq!(out.status.code(), Some(code), "{line}: {out:?}");
        assert_eq!(fork(&cluster)["forked"], true, "{line}");
        stderr(&out)
    };
    let dropped = |told: &str| -> Vec<String> {
        told.split("--drop ").skip(1).map(|rest| format!("--drop {}", &rest[..8])).collect()
    };
    let resolve = format!("cluster resolve {} --yes", hash(0));
    let told = refusal(&resolve, 1);
    let drops = dropped(&told);
    assert_eq!(drops.len(), withdrawals.len(), "{told}");
    let removal = format!("{}  ROSTER that removes or replaces coordinator-2", &hash(1)[..8]);
    for listed in [&removal[..], "demo", "REVOKE CLIENT", "--without-node node-4"] {
        assert!(told.contains(listed), "{listed}: {told}");
    }

    // A file is no way around it, and each consent covers only what it names.
    let file = cluster.home("end.roster").display().to_string();
    left_pending(&run(&cluster, "operator-1", &format!("{resolve} --roster-out {file}")));
    let (submit, all) = (format!("cluster submit {file}"), drops.join(" "));
    let told = refusal(&format!("{submit} --without-node 4 {}", drops[1..].join(" ")), 1);
    assert_eq!(dropped(&told), drops[..1], "{told}");
    let told = refusal(&format!("{submit} --without-node node-3 {all}"), 4);
    assert!(told.contains("--without-node node-4"), "{told}");
    ok(&run(&cluster, "operator-1", &format!("{submit} --without-node node-4 {all}")));

    // The side that stays takes the withdrawals again.
    cluster.start_node(4);
    cluster.wait_until_serving();
    eventually("the fork has ended", || fork(&cluster)["forked"] == false);
    for line in &withdrawals[1..=2] {
        ok(&run(&cluster, "operator-1", line));
    }
    assert_eq!(cluster.decrypt(&sealed).status.code(), Some(3));
}
