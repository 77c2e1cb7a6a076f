//! Two orders that follow the same one, at a cluster of real processes.

#![allow(clippy::unwrap_used, reason = "helpers of tests, outside of `#[test]` functions")]

use quorate_crypto::IdentityKey;
use quorate_tests::{Cluster, eventually, left_pending, left_unproven, ok, stderr};

/// Runs an operator's command that must succeed; what it printed.
fn done(cluster: &Cluster, args: &[&str]) -> String {
    let out = cluster.operator(args);
    assert!(out.status.success(), "{args:?}: {}", stderr(&out));
    String::from_utf8_lossy(&out.stdout).into_owned()
}

/// Runs an operator's command that must be refused; why it was.
fn refused(cluster: &Cluster, args: &[&str]) -> String {
    let out = cluster.operator(args);
    assert!(!out.status.success(), "{args:?}: {}", String::from_utf8_lossy(&out.stdout));
    stderr(&out)
}

fn identity(n: u8) -> String {
    IdentityKey::from_seed(&[n; 32]).public().to_string()
}

/// The names of the clients that are known at each node.
fn clients(cluster: &Cluster, nodes: &[String]) -> Vec<Vec<String>> {
    let at = |node: &String| {
        let json = done(cluster, &["--output", "json", "--node", node, "client", "list"]);
        let json: serde_json::Value = serde_json::from_str(&json).unwrap();
        let name = |c: &serde_json::Value| c["name"].as_str().unwrap().to_owned();
        let mut names: Vec<String> = json.as_array().unwrap().iter().map(name).collect();
        names.sort();
        names
    };
    nodes.iter().map(at).collect()
}

#[test]
#[ignore = "ci"]
fn forked_chain_continues_after_operators_choose() {
    let mut cluster = Cluster::of(3).threshold(2).start();
    let shown = done(&cluster, &["--output", "json", "cluster", "show"]);
    let shown: serde_json::Value = serde_json::from_str(&shown).unwrap();
    let endpoint = |n: &serde_json::Value| n["endpoint"].as_str().unwrap().to_owned();
    let nodes: Vec<String> = shown["nodes"].as_array().unwrap().iter().map(endpoint).collect();

    // Two orders are made of one state, as earlier releases chain them, and each reaches other nodes
    // first.
    let file = |name: &str| cluster.home(name).to_str().unwrap().to_owned();
    let (one, two, end) = (file("one.order"), file("two.order"), file("end.order"));
    for (name, key, file) in [("one", identity(51), &one), ("two", identity(52), &two)] {
        left_pending(&cluster.operator(&[
            "--unproven",
            "client",
            "add",
            name,
            &key,
            "--order-out",
            file,
        ]));
    }
    cluster.stop(3);
    done(&cluster, &["order", "submit", &one]);
    cluster.stop_coordinator();
    cluster.start_node(3);
    let patience = std::time::Instant::now();
    while !stderr(&cluster.operator(&["--node", &nodes[2], "order", "submit", &two]))
        .contains("it is submitted")
    {
        assert!(patience.elapsed().as_secs() < 20, "node 3 does not come back");
        std::thread::sleep(std::time::Duration::from_millis(100));
    }
    cluster.start_coordinator();
    cluster.wait_until_serving();
    let known = clients(&cluster, &nodes);
    assert_eq!(known, [["client", "one"], ["client", "one"], ["client", "two"]]);

    // Who submits the second one is told that it does not hold everywhere.
    let out = cluster.operator(&["order", "submit", &two]);
    assert!(stderr(&out).contains("not applied at node 1"), "{}", stderr(&out));
    let fault = refused(&cluster, &["--node", &nodes[2], "order", "submit", &one]);
    assert!(fault.contains("order resolve") && fault.contains("operator-1"), "{fault}");
    let three = identity(53);
    for node in &nodes {
        let add = ["--unproven", "--node", &node[..], "client", "add", "three", &three];
        let fault = refused(&cluster, &add);
        assert!(fault.contains("order resolve"), "{node}: {fault}");
    }

    // An operator sees what would be signed, then says which stays.
    left_pending(&cluster.operator(&["order", "resolve", &one, &two, "--order-out", &end]));
    let shown = done(&cluster, &["order", "show", &end]);
    assert!(shown.contains("RESOLVE FORK of the orders for policy and clients"), "{shown}");
    assert!(!shown.contains("WILL BE REFUSED"), "{shown}");
    done(&cluster, &["order", "submit", &end]);
    left_unproven(&cluster.operator(&["--unproven", "client", "add", "three", &three]));
    let known = clients(&cluster, &nodes);
    assert_eq!(known, vec![["client", "one", "three"]; 3]);
    let listed = done(&cluster, &["order", "list"]);
    assert_eq!(listed.matches("(fell").count(), 1, "{listed}");
    let fault = refused(&cluster, &["order", "submit", &two]);
    assert!(fault.contains("another one stays"), "{fault}");

    // Orders that do not fork anything are not made to.
    let fault = refused(&cluster, &["order", "resolve", &one, &end]);
    assert!(fault.contains("do not follow the same order"), "{fault}");
}

fn words(line: &str) -> Vec<&str> {
    line.split_whitespace().collect()
}

/// Leaves the order of each first command at node 5 alone, as a coordinator does that dies, and has the
/// other nodes carry out the second.
fn split(cluster: &mut Cluster, commands: &[(&str, &str)]) {
    let shown = quorate_tests::json(&cluster.operator(&words("--output json cluster show")));
    let node = shown["nodes"][4]["endpoint"].as_str().unwrap();
    let file = |at: usize| cluster.home(&format!("{at}.order")).display().to_string();
    let files: Vec<String> = (0..commands.len()).map(file).collect();
    for ((first, _), file) in commands.iter().zip(&files) {
        left_pending(&cluster.operator(&words(&format!("{first} --order-out {file}"))));
    }
    cluster.stop_coordinator();
    for file in &files {
        left_pending(&cluster.operator(&["--node", node, "order", "submit", file]));
    }
    cluster.stop(5);
    cluster.start_coordinator();
    eventually("the coordinator answers", || cluster.operator(&["key", "list"]).status.success());
    for (_, second) in commands {
        done(cluster, &words(&format!("{second} --allow-absent 1 --yes")));
    }
    cluster.start_node(5);
    cluster.wait_until_serving();
}

fn forks(cluster: &Cluster) -> Vec<String> {
    let status = done(cluster, &["cluster", "status"]);
    status.lines().filter(|line| line.contains("have forked")).map(str::to_owned).collect()
}

#[test]
#[ignore = "long"]
fn retries_converge_and_a_rival_has_a_remedy() {
    let cluster = &mut Cluster::of(5).threshold(3).start();
    cluster.key("old");
    let (create, rotate) = ("key create new --purpose decrypt --client client", "key rotate old");
    let rivals = (
        "key create rival --purpose sign --client client",
        "key create rival --purpose decrypt --client client",
    );
    split(cluster, &[(create, create), (rotate, rotate), rivals]);

    let mut found = Vec::new();
    eventually("only the rival has forked", || {
        found = forks(cluster);
        matches!(&found[..], [only] if only.contains("key rival"))
    });
    let sides = words(found[0].split_once("order resolve").unwrap().1);
    let fault = refused(cluster, &["order", "resolve", sides[1], sides[0]]);
    assert!(fault.contains("it must stay"), "{fault}");
    done(cluster, &["order", "resolve", sides[0], sides[1]]);
    // A refresh needs all five nodes on one chain.
    for key in ["new", "old", "rival"] {
        done(cluster, &["share", "refresh", key, "--allow-absent", "0"]);
    }
    assert_eq!(forks(cluster), [""; 0]);
}

#[test]
#[ignore = "ci"]
fn retries_converge_without_a_majority() {
    tie(4);
}

#[test]
#[ignore = "ci"]
fn retries_converge_while_the_deciding_node_is_down() {
    tie(5);
}

/// Gives each of two attempts to two nodes, and stops any further node.
fn tie(nodes: u16) {
    let cluster = &mut Cluster::of(nodes).threshold(2).start();
    let create = "key create tied --purpose decrypt --client client --allow-absent 1 --yes";
    let files = ["first", "second"].map(|name| cluster.home(name).display().to_string());
    for file in &files {
        left_pending(&cluster.operator(&words(&format!("{create} --order-out {file}"))));
    }
    cluster.stop_coordinator();
    (5..=nodes).for_each(|node| cluster.kill(node));
    for (node, file) in (1..=4).zip(files.iter().cycle()) {
        left_pending(&cluster.operator(&words(&format!("--node node-{node} order submit {file}"))));
    }
    cluster.start_coordinator();
    eventually("the nodes serve", || (1..=4).all(|node| cluster.is_serving(node)));
    if nodes == 4 {
        eventually("the smaller hash has won", || forks(cluster).is_empty());
    }
    eventually("a further attempt creates it", || {
        cluster.operator(&words(create)).status.success()
    });
    (5..=nodes).for_each(|node| cluster.start_node(node));
    cluster.wait_until_serving();
    done(cluster, &words("share refresh tied --allow-absent 0"));
    assert_eq!(forks(cluster), [""; 0]);
}

#[test]
#[ignore = "long"]
fn one_more_attempt_ends_any_split() {
    let cluster = &mut Cluster::of(5).threshold(3).start();
    let create = |key: &str| format!("key create {key} --purpose decrypt --client client");
    let splits = [("pairs", [1, 1, 2, 2, 3]), ("singles", [1, 2, 3, 4, 5])];
    let file = |cluster: &Cluster, key, attempt| {
        cluster.home(&format!("{key}-{attempt}")).display().to_string()
    };
    for (key, attempts) in splits {
        for attempt in 1..=attempts[4] {
            let line = format!("{} --order-out {}", create(key), file(cluster, key, attempt));
            left_pending(&cluster.operator(&words(&line)));
        }
    }
    cluster.stop_coordinator();
    for (key, attempts) in splits {
        for (node, attempt) in (1..).zip(attempts) {
            let line = format!("--node node-{node} order submit {}", file(cluster, key, attempt));
            left_pending(&cluster.operator(&words(&line)));
        }
    }
    cluster.start_coordinator();
    cluster.wait_until_serving();
    let report = done(cluster, &["doctor"]);
    assert!(
        report.contains("no node is blocked") && !report.contains("choose the order"),
        "{report}"
    );
    for (key, _) in splits {
        done(cluster, &words(&create(key)));
        done(cluster, &["share", "refresh", key]);
    }
    let report = done(cluster, &["doctor"]);
    assert!(!report.contains("have forked"), "{report}");
}

#[test]
#[ignore = "ci"]
fn attempts_on_other_nodes_never_replace_a_key() {
    let cluster = &mut Cluster::of(5).threshold(3).start();
    let create = |nodes: &str| {
        let risks = "--danger-concentrated --acknowledge-fragile --yes";
        format!(
            "key create z --purpose decrypt --client client --threshold 2 \
                --committee {nodes} {risks}"
        )
    };
    let [second, third] = ["second", "third"].map(|name| cluster.home(name).display().to_string());
    left_pending(&cluster.operator(&words(&format!("{} --order-out {second}", create("3,4")))));
    cluster.stop(5);
    done(cluster, &words(&create("1,2")));
    let sealed = cluster.quorate("client", &["encrypt", "--key", "z"], b"secret");
    ok(&sealed);

    // Node 5 has missed the key, and takes two attempts that name its peers 3 and 4.
    cluster.stop_coordinator();
    (1..=4).for_each(|node| _ = cluster.stop(node));
    cluster.start_node(5);
    let at_five = |line: String| cluster.operator(&words(&format!("--node node-5 {line}")));
    eventually("node 5 takes the order", || {
        at_five(format!("order submit {second}")).status.code() == Some(9)
    });
    left_pending(&at_five(format!("{} --order-out {third}", create("3,4"))));
    left_pending(&at_five(format!("order submit {third}")));
    (3..=4).for_each(|node| cluster.start_node(node));
    cluster.start_coordinator();
    eventually("three nodes serve", || {
        let status = cluster.operator(&["cluster", "status"]).stdout;
        String::from_utf8_lossy(&status).matches("  serving ").count() == 3
    });
    assert!(!cluster.operator(&["order", "submit", &third]).status.success());

    (1..=2).for_each(|node| cluster.start_node(node));
    cluster.wait_until_serving();
    assert_eq!(ok(&cluster.decrypt(&sealed.stdout)), "secret");
}
