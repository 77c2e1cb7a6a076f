//! Three operators, of whom two must sign, create, move and require hybrid keys.

#![allow(clippy::unwrap_used, reason = "helpers of tests, outside of `#[test]` functions")]

use quorate_board::{
    Section,
    call::{Call, Query, Reply},
};
use quorate_client::Home;
use quorate_rpc::{
    DialOptions, Dialer,
    v1::{
        BoardRequest, ReadHistoryRequest, board_client::BoardClient, history_client::HistoryClient,
    },
};
use quorate_tests::{Cluster, json, left_pending_json, ok, stderr};
use quorate_types::Format;
use serde_json::{Value, json};
use std::{fs, process::Output};

const ALICE: &str = "operator-1";
const BOB: &str = "operator-2";

fn run(cluster: &Cluster, home: &str, line: &str) -> Output {
    cluster.quorate(home, &line.split(' ').collect::<Vec<_>>(), b"")
}

fn report(cluster: &Cluster, line: &str) -> Value {
    json(&run(cluster, ALICE, &format!("--output json {line}")))
}

fn propose(cluster: &Cluster, line: &str) -> Value {
    left_pending_json(&run(cluster, ALICE, &format!("--output json {line}")))
}

/// Has Alice propose a command, and Bob approve it.
fn attempt(cluster: &Cluster, line: &str) -> Output {
    let proposed = propose(cluster, line);
    run(cluster, BOB, &format!("order approve {} --yes", proposed["order"].as_str().unwrap()))
}

/// Returns what Bob has reviewed.
#[track_caller]
fn order(cluster: &Cluster, line: &str) -> String {
    let approved = attempt(cluster, line);
    ok(&approved);
    stderr(&approved)
}

#[track_caller]
fn has(text: &str, words: &str) {
    assert!(text.contains(words), "no {words:?} in: {text}");
}

#[track_caller]
fn fails(output: &Output, words: &str) {
    assert!(!output.status.success(), "{}", stderr(output));
    has(&stderr(output), words);
}

fn suite(cluster: &Cluster, key: &str) -> String {
    report(cluster, &format!("key show {key}"))["suite"].as_str().unwrap().into()
}

#[test]
#[ignore = "ci"]
fn a_key_becomes_hybrid_and_stays_so() {
    let cluster = &Cluster::of(3).threshold(2).operators(3).start();
    for (options, words) in [
        ("--purpose sign", "only a key that wraps or decrypts"),
        ("--purpose derive", "only a key that wraps or decrypts"),
        ("--purpose decrypt --threshold 3", "lower the threshold with --threshold"),
        ("--purpose decrypt --exportable", "cannot be exported"),
    ] {
        fails(
            &run(cluster, ALICE, &format!("key create k --client client --hybrid {options}")),
            words,
        );
    }
    let seed = cluster.home("seed");
    fs::write(&seed, "07".repeat(32)).unwrap();
    let import = format!(
        "key import k --purpose decrypt --client client --from {} --scalar --yes",
        seed.display()
    );
    fails(&run(cluster, ALICE, &format!("{import} --hybrid")), "cannot be imported");
    assert_eq!(report(cluster, "order pending"), json!([]));

    order(cluster, "key create k --purpose wrap --client client");
    let old = cluster.encrypt("k", b"payroll");
    order(cluster, "key schedule-rotation k --every 90d");
    let drafted = run(
        cluster,
        ALICE,
        &format!("key rotate k --hybrid --order-out {}", seed.with_file_name("o").display()),
    );
    has(&stderr(&drafted), "key schedule-rotation k --again");
    has(&order(cluster, "key rotate k --hybrid"), "wrapping needs 3 nodes. WARNING");
    has(&ok(&run(cluster, ALICE, "share status")), "1, 0 to wrap");
    has(
        &ok(&run(cluster, ALICE, "share status k")),
        "wrapping needs 3 nodes: it has none to spare",
    );
    has(&ok(&run(cluster, ALICE, "key show k")), "IT WAITS, because the key has become hybrid");
    has(&order(cluster, "key schedule-rotation k --again"), "hybrid-voprf-ristretto255");
    order(cluster, "key rotate k");
    assert_eq!(suite(cluster, "k"), "hybrid-voprf-ristretto255");
    has(&ok(&run(cluster, ALICE, "key list")), "not hybrid: version 1");
    let owners = ok(&run(cluster, ALICE, "who-owns k"));
    has(&owners, "versions 2, 3 outlasts a quantum computer; data under version 1 does not");

    let moved = cluster.client(&["reencrypt", "--key", "k"], &old);
    assert!(moved.status.success() && moved.stderr.is_empty(), "{}", stderr(&moved));
    order(cluster, "key disable k --version 1");
    assert!(!cluster.decrypt(&old).status.success());
    assert_eq!(ok(&cluster.decrypt(&moved.stdout)), "payroll");

    has(&order(cluster, "key rotate k --no-hybrid"), "NOT HYBRID");
    assert_eq!(suite(cluster, "k"), "voprf-ristretto255");
    has(&ok(&run(cluster, ALICE, "key list")), "its newest version is not hybrid, an older one is");
    let back = cluster.client(&["reencrypt", "--key", "k"], &moved.stdout);
    has(&stderr(&back), "k version 3 is hybrid and k version 4 is not");
    assert_eq!(ok(&cluster.decrypt(&back.stdout)), "payroll");
}

#[test]
#[ignore = "long"]
fn a_rule_and_a_mandate_make_keys_hybrid() {
    let mut cluster = Cluster::of(3).threshold(2).operators(3).start();
    let give = "mandate give shop/ --client client --quota 9";
    order(&cluster, give);
    fails(
        &run(&cluster, "client", "key create shop/a --purpose decrypt --hybrid"),
        "makes no hybrid keys",
    );
    let early = propose(&cluster, "key create early --purpose decrypt --client client");

    has(&order(&cluster, "cluster hybrid --require"), "require hybrid keys");
    assert_eq!(report(&cluster, "cluster hybrid")["enforced_by"], json!([1, 2, 3]));
    let approve = format!("order approve {} --yes", early["order"].as_str().unwrap());
    fails(&run(&cluster, BOB, &approve), "operators require hybrid keys");
    fails(
        &run(&cluster, "client", "key create shop/b --purpose decrypt"),
        "operators require hybrid keys",
    );
    order(&cluster, "key create early --purpose decrypt --client client");
    assert_eq!(suite(&cluster, "early"), "hybrid-tdh2-ristretto255");
    fails(&run(&cluster, ALICE, "key rotate early --no-hybrid"), "cluster hybrid --end");

    has(&order(&cluster, give), "hybrid, if a key wraps or decrypts");
    has(&ok(&run(&cluster, "client", "key create shop/b --purpose wrap")), "hybrid");
    has(&ok(&run(&cluster, "client", "key rotate shop/b")), "hybrid");
    ok(&run(&cluster, "client", "key create shop/s --purpose sign"));

    order(&cluster, "cluster hybrid --end");
    order(&cluster, "key create plain --purpose decrypt --client client");
    assert_eq!(suite(&cluster, "plain"), "tdh2-ristretto255");
    has(&order(&cluster, give), "hybrid, if a key wraps or decrypts");
    order(&cluster, &format!("{give} --no-hybrid"));
    fails(&run(&cluster, "client", "key rotate shop/b"), "its mandate is not");

    cluster.kill(3);
    let finding = "key shop/b: can be read, but no longer written";
    let is_found = |_| {
        let status = run(&cluster, ALICE, "cluster status");
        String::from_utf8_lossy(&status.stdout).contains(finding)
    };
    assert!((0..100).any(is_found));
}

#[test]
#[ignore = "long"]
fn nodes_refuse_a_schedule_from_before_the_key_became_hybrid() {
    let cluster = &Cluster::of(5).threshold(2).operators(3).clocks().start();
    let risks = "--danger-concentrated --acknowledge-fragile";
    order(
        cluster,
        &format!("key create k --purpose decrypt --client client --committee 1,2 {risks}"),
    );
    order(cluster, &format!("key schedule-rotation k --every 1h --times 3 {risks}"));
    // The schedule's nodes hold no hybrid version, and the chain's head creates none.
    order(cluster, &format!("key rotate k --hybrid --committee 3,4,5 {risks}"));
    order(cluster, &format!("share refresh k --version 1 {risks}"));
    let mut log = cluster.tail("coordinator");
    cluster.pass(std::time::Duration::from_mins(125));
    let refusal = log.wait_for(&["has become hybrid"], std::time::Duration::from_mins(2));
    assert!(refusal.is_some());
    assert_eq!(report(cluster, "key show k")["version"], 2);
}

#[test]
#[ignore = "ci"]
fn earlier_programs_are_shown_nothing_hybrid() {
    let cluster = &Cluster::of(3).threshold(2).operators(3).start();
    order(cluster, "mandate give old/ --client client --quota 9");
    order(cluster, "mandate give shop/ --client client --quota 9 --hybrid");
    for (key, purpose) in [("old/a", "decrypt"), ("shop/a", "decrypt"), ("shop/s", "sign")] {
        ok(&run(cluster, "client", &format!("key create {key} --purpose {purpose}")));
    }
    propose(cluster, "key create plain --purpose decrypt --client client");
    propose(cluster, "key create new --purpose decrypt --client client --hybrid");

    let home = Home::open(cluster.home(ALICE)).unwrap();
    let coordinator = &home.cluster().roster().coordinators[0];
    let shown = tokio::runtime::Runtime::new().unwrap().block_on(async {
        let dialer = Dialer::new(&home.identity(None).unwrap(), DialOptions::default()).unwrap();
        let channel = dialer.channel(coordinator.endpoint.as_str(), coordinator.tls_key).unwrap();
        let mut shown = Vec::new();
        for (nonce, layers) in [([7; 32], 1_u16), (Query::marked_nonce([7; 32]), 2)] {
            for section in [Section::Mandates, Section::Inbox] {
                let call =
                    Call::List(Query { nonce, section, only: None, viewer: None }).to_bytes();
                let reply =
                    BoardClient::new(channel.clone()).call(BoardRequest { node: 1, call }).await;
                let reply = Reply::from_bytes(&reply.unwrap().into_inner().reply).unwrap();
                let Reply::Listing(listing) = reply else { panic!("no listing") };
                shown.push(listing.body.entries.len());
            }
            let topics = ["old/a", "shop/a", "shop/s"].map(|key| format!("key/{key}")).into();
            let mut request =
                tonic::Request::new(ReadHistoryRequest { topics, ..Default::default() });
            for (name, value) in
                [("quorate-suites", 5), ("quorate-mandates", 1), ("quorate-layers", layers)]
            {
                request.metadata_mut().insert(name, value.into());
            }
            let page = HistoryClient::new(channel.clone()).read(request).await.unwrap();
            shown.push(page.into_inner().orders.len());
        }
        shown
    });
    // Mandates, the inbox and orders, for an earlier caller and then for one of this release.
    assert_eq!(shown, [1, shown[1], 1, 2, shown[1] + 1, 3]);
    assert!(shown[1] > 0);
}

#[test]
#[ignore = "long"]
fn everybody_who_was_given_a_seat_counts() {
    let cluster = &Cluster::of(4).threshold(2).operators(3).start();
    order(cluster, "key create k --purpose decrypt --committee 1,2,3 --client client");
    order(cluster, "key rotate k --hybrid");
    let sealed = cluster.encrypt("k", b"payroll");

    // One key's move is refused as a whole, and a batch goes on with the other versions.
    let wider = run(cluster, ALICE, "share reshare k --committee 1,2,3,4");
    fails(&wider, "version 2 of k cannot move: this version is hybrid, and stays 2 of 3 for life");
    fails(&wider, "quorate key rotate k --threshold T");
    fails(
        &run(cluster, ALICE, "share reshare k --version 1 --committee 1,2"),
        "--acknowledge-fragile",
    );
    let dir = cluster.home("drained");
    let drain = format!("share drain 3 --acknowledge-fragile --order-out {}", dir.display());
    fails(&run(cluster, ALICE, &drain), "name a node for each seat");
    assert_eq!(fs::read_dir(dir).unwrap().count(), 1);

    has(&order(cluster, "share drain 3 --to 4"), "were given one too: node-3");
    order(cluster, "share refresh k --version 1");
    assert_eq!(report(cluster, "key list")[0]["hybrid"], true, "the last order is about version 1");
    let second = run(cluster, ALICE, "share reshare k --version 2 --committee 1,3,4");
    fails(&second, "have held the same seat");

    // Both newcomers are in New Zealand, and never start.
    for index in [5, 6] {
        let card = cluster.new_node(index, "");
        order(cluster, &format!("cluster add --node-file {}", card.display()));
    }
    let first = attempt(cluster, "share reshare k --version 2 --committee 2,4,5");
    assert!(!first.status.success() && !stderr(&first).contains("DANGER"), "{}", stderr(&first));
    let danger = "DANGER: former and present holders in jurisdiction NZ add up to 2 seats";
    fails(&attempt(cluster, "share reshare k --version 2 --committee 1,4,6"), danger);
    order(cluster, "share refresh k");
    assert_eq!(ok(&cluster.decrypt(&sealed)), "payroll");

    let page = cluster.home("k.html");
    has(&ok(&run(cluster, ALICE, &format!("who-owns k --statement {}", page.display()))), danger);
    let verified = ok(&run(cluster, BOB, &format!("who-owns --verify {}", page.display())));
    has(&verified, "one that has kept its former seats could");
    let seats = &report(cluster, "who-owns k")["seats"];
    assert_eq!(seats["former_holders"].as_array().unwrap().len(), 3, "{seats}");
    assert_eq!(seats["concentrated"], json!(["provider Neuland", "jurisdiction NZ"]));
}
