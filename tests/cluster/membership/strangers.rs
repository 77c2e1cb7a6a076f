//! Every party gets a new key at its old address while clients are away.

use quorate_client::{Client, EncryptionContext, Home};
use quorate_tests::{Cluster, binary, ok};
use std::{fs, process::Command};

const PLAINTEXT: &[u8] = b"who owns my key?";

#[test]
#[ignore = "ci"]
fn clients_follow_when_every_party_is_replaced() {
    let mut cluster = Cluster::of(3).threshold(2).start();
    cluster.key("demo");
    let sealed = cluster.encrypt("demo", PLAINTEXT);
    for (from, to) in [("client", "cold"), ("client", "direct"), ("operator-1", "away")] {
        let mut copy = Command::new("cp");
        ok(&copy
            .arg("-a")
            .args([from, to].map(|home| cluster.home(home)))
            .output()
            .expect("cp runs"));
    }
    admit_by_issuer(&cluster, "member");
    let runtime = tokio::runtime::Runtime::new().expect("a runtime");
    let home = cluster.home("client");
    let roster = Home::open(&home).expect("the client's home").cluster().roster().clone();
    let application = runtime.block_on(async { Client::open(home).expect("the client's home") });
    let opens = || {
        let none = EncryptionContext::default();
        runtime.block_on(application.decrypt(&sealed, &none)).expect("it decrypts").to_vec()
    };
    assert_eq!(opens(), PLAINTEXT);

    for node in &roster.nodes {
        let (index, name) = (node.index.get(), format!("node-{}b", node.index));
        let place = format!(
            "--index {index} --location {} --home-jurisdiction {} --provider Provider{index}",
            node.location, node.home
        );
        let card = init(&cluster, "quorate-node", &name, node.endpoint.as_str(), &place);
        cluster.stop(index);
        ok(&cluster.operator(&["cluster", "replace", &index.to_string(), "--node-file", &card]));
        cluster.give_roster(&name);
        cluster.start_node_in(index, &name);
        cluster.wait_until_serving();
        ok(&cluster.operator(&["share", "repair", &index.to_string()]));
    }
    cluster.stop_coordinator();
    let address = roster.coordinators[0].endpoint.as_str();
    let card = init(&cluster, "quorate-coordinator", "successor", address, "");
    let replace =
        format!("--direct cluster coordinator replace {} --yes", roster.coordinators[0].name);
    let replace: Vec<_> = replace.split(' ').chain(["--coordinator-file", card.as_str()]).collect();
    ok(&cluster.operator(&replace));
    fs::rename(cluster.home("coordinator"), cluster.home("lost")).expect("the home is moved");
    fs::rename(cluster.home("successor"), cluster.home("coordinator")).expect("the home is moved");
    cluster.give_roster("coordinator");
    cluster.start_coordinator();
    cluster.wait_until_serving();

    assert_eq!(opens(), PLAINTEXT);
    assert_eq!(ok(&cluster.quorate("cold", &["decrypt"], &sealed)).as_bytes(), PLAINTEXT);
    let direct = cluster.quorate("direct", &["--direct", "decrypt"], &sealed);
    assert_eq!(ok(&direct).as_bytes(), PLAINTEXT);
    assert!(ok(&cluster.quorate("away", &["--direct", "key", "list"], &[])).contains("demo"));
    assert_eq!(ok(&cluster.quorate("member", &["decrypt"], &sealed)).as_bytes(), PLAINTEXT);
}

/// Creates the home of a client that no order names, and that may use the key through its group.
fn admit_by_issuer(cluster: &Cluster, name: &str) {
    let path = |home: &str| cluster.home(home).display().to_string();
    let roster = format!("{}/roster.json", path("client"));
    let [issuer, member] = ["issuer", name].map(|name| {
        let keygen =
            ["client", "keygen", "--name", name, "--dir", &path(name), "--roster", &roster];
        ok(&cluster.quorate(name, &keygen, &[])).lines().next().expect("the key").to_owned()
    });
    ok(&cluster.operator(&["group", "issuer", "web", &issuer]));
    ok(&cluster.operator(&["key", "grant", "demo", "--group", "web"]));
    let issue = ["client", "issue", "--group", "web", "--client", &member, "--into", &path(name)];
    ok(&cluster.quorate("issuer", &issue, &[]));
}

/// Creates the home of a new party at a known address, and returns the path of its card.
fn init(cluster: &Cluster, program: &str, name: &str, address: &str, more: &str) -> String {
    let card = cluster.home(&format!("{name}.card")).display().to_string();
    let mut init = Command::new(binary(program));
    init.args(["init", "--name", name, "--endpoint", address, "--listen", address]);
    if program == "quorate-node" {
        init.arg("--kek-file").arg(cluster.home(&format!("{name}.kek")));
    }
    init.args(more.split_whitespace()).args(["--public-out", &card, "--home"]);
    ok(&init.arg(cluster.home(name)).output().expect("the program runs"));
    card
}
