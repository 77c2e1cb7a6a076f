//! Nodes that falsify their logs and coordinators that lie about them, as real processes.

mod forger;
mod outside;
mod relay;
mod release;

use forger::{append, entries, restore, snapshot};
use quorate_tests::{Cluster, eventually, json, ok, stderr};
use quorate_types::{AuditEntry, Event, Format, Millis};
use relay::Relay;
use serde_json::Value;
use std::time::Instant;

/// The result of `audit verify`, with findings in the form "NODE KIND".
struct Audit {
    code: i32,
    findings: Vec<String>,
    json: Value,
}

fn verify(cluster: &Cluster, options: &[&str]) -> Audit {
    let out = cluster.operator(&[&["--output", "json", "audit", "verify"], options].concat());
    let json: Value =
        serde_json::from_slice(&out.stdout).unwrap_or_else(|_| panic!("{}", stderr(&out)));
    let findings = (json["findings"].as_array().expect("findings").iter()).map(|finding| {
        format!("{} {}", finding["node"], finding["kind"].as_str().expect("a kind"))
    });
    Audit { code: out.status.code().expect("an exit code"), findings: findings.collect(), json }
}

impl Audit {
    #[track_caller]
    fn finds(self, code: i32, findings: &[&str]) -> Value {
        assert_eq!(self.findings, findings, "{:#}", self.json["findings"]);
        assert_eq!(self.code, code);
        self.json
    }
}

/// Starts a node, and waits until it listens. It may stay in quarantine.
fn start(cluster: &mut Cluster, node: u16) {
    cluster.start_node(node);
    let endpoint = forger::rosters(cluster).roster().nodes[usize::from(node) - 1].endpoint.clone();
    eventually("the node listens", || std::net::TcpStream::connect(endpoint.as_str()).is_ok());
}

/// Returns the texts of the findings about logs in `cluster status`.
fn alarms(cluster: &Cluster) -> Vec<String> {
    let out = cluster.operator(&["--output", "json", "cluster", "status"]);
    let status: Value = serde_json::from_slice(&out.stdout).unwrap_or_default();
    let findings = status["findings"].as_array().into_iter().flatten();
    findings.filter(|f| f["about"] == "logs").map(|f| f["text"].to_string()).collect()
}

#[test]
#[ignore = "ci"]
fn edited_dropped_reordered_and_rewound_logs_are_named() {
    // Four forgers are t − 1.
    let mut cluster = Cluster::of(7).threshold(5).start();
    let forgers = [4, 5, 6, 7];
    let images = forgers.map(|node| {
        cluster.stop(node);
        let image = snapshot(&cluster, node);
        // Alarms and missed orders lengthen a restored log. These keep a rewound one too short.
        let now = forger::now();
        let starts = (0..50).map(|n| AuditEntry { at: now.plus(n), event: Event::Started });
        append(&cluster, node, &starts.collect::<Vec<_>>());
        cluster.start_node(node);
        image
    });
    cluster.wait_until_serving();
    ok(&cluster.operator(&[
        "key",
        "create",
        "demo",
        "--purpose=decrypt",
        "--client=client",
        "--yes",
    ]));
    verify(&cluster, &[]).finds(0, &[]);
    // From here on, only the witnesses remember the logs.
    std::fs::remove_dir_all(cluster.home("operator-1/pins")).unwrap();

    cluster.stop_coordinator();
    for (node, image) in forgers.into_iter().zip(&images) {
        cluster.stop(node);
        let mut log = entries(&cluster, node);
        restore(&cluster, node, image);
        let mut later = log.split_off(entries(&cluster, node).len());
        match node {
            4 => later[2].at = later[2].at.plus(1),
            5 => drop(later.remove(2)),
            6 => later.swap(2, 3),
            _ => later.truncate(1),
        }
        append(&cluster, node, &later);
        start(&mut cluster, node);
    }
    let relay = Relay::start(&cluster);
    let found = ["4 forked", "5 forked", "6 forked", "7 rewound"];
    let audit = verify(&cluster, &["--direct"]).finds(5, &found);
    drop(relay);

    // A single honest node keeps the evidence across a crash, and names all four.
    (1..=7).for_each(|node| cluster.kill(node));
    start(&mut cluster, 1);
    cluster.start_coordinator();
    eventually("four alarms", || alarms(&cluster).len() == 4);
    assert!(alarms(&cluster)[3].contains("node-7 has REWOUND"));

    let file = cluster.home("evidence.txt");
    std::fs::write(&file, audit["findings"][0]["evidence"].as_str().unwrap()).unwrap();
    let text = ok(&cluster.client(&["audit", "verify", "--evidence", file.to_str().unwrap()], &[]));
    assert!(text.contains("valid: node-4 has FORKED"), "{text}");
}

#[test]
#[ignore = "ci"]
fn two_nodes_and_the_coordinator_hide_nothing() {
    let mut cluster = Cluster::of(5).threshold(3).start();
    cluster.key("demo");
    ok(&cluster.decrypt(&cluster.encrypt("demo", b"secret")));
    // The coordinator carries checkpoints unasked.
    eventually("four peers cosign", || {
        let shown = json(&cluster.operator(&["--output", "json", "audit", "witnesses"]));
        shown["logs"][0]["cosigned"].as_array().unwrap().len() == 4
    });
    let first = verify(&cluster, &[]).finds(0, &[]);
    assert_eq!(first["logs"][0]["checked"], first["logs"][0]["size"]);
    assert_eq!(first["logs"][0]["checkpoint"].as_str().unwrap().matches('—').count(), 5);
    assert_eq!(verify(&cluster, &[]).finds(0, &[])["logs"][0]["checked"], 0);

    cluster.stop_coordinator();
    let relay = Relay::start(&cluster);
    a_lying_relay_frames_nobody(&mut cluster, &relay);
    invented_and_backdated_entries_are_named(&mut cluster);
    a_split_view_is_named(&mut cluster, &relay);
    drop(relay);
    cluster.start_coordinator();
    eventually("one alarm", || alarms(&cluster).len() == 1);

    // A successor begins an empty log under the same index.
    cluster.stop(5);
    let card = cluster.new_node(5, "node-5b");
    ok(&cluster.operator(&["cluster", "replace", "5", "--node-file", card.to_str().unwrap()]));
    cluster.give_roster("node-5b");
    cluster.start_node_in(5, "node-5b");
    cluster.wait_until_serving();
    verify(&cluster, &[]).finds(0, &[]);
    assert!(alarms(&cluster).is_empty());
}

fn a_lying_relay_frames_nobody(cluster: &mut Cluster, relay: &Relay) {
    // A start adds an entry, so node 2 needs a consistency proof.
    cluster.stop(2);
    start(cluster, 2);
    cluster.stop(5);
    let found = ["1 not-relayed", "2 not-relayed", "3 not-relayed", "4 silent", "5 withheld"];
    verify(cluster, &[]).finds(6, &found);
    relay.slander(2, 1);
    verify(cluster, &["--direct"]).finds(6, &["5 withheld"]);
}

fn invented_and_backdated_entries_are_named(cluster: &mut Cluster) {
    cluster.stop(4);
    let invented = append(cluster, 4, &[forger::use_signed_by(cluster, "operator-1")]);
    let yesterday = Millis(forger::now().0 - Millis::DAY);
    let backdated = append(cluster, 5, &[AuditEntry { at: yesterday, event: Event::Started }]);
    start(cluster, 4);
    start(cluster, 5);
    verify(cluster, &["--direct", "--skip-signatures"]).finds(5, &["5 backdated"]);
    for options in [&["--direct"][..], &["--direct", "--acknowledge"]] {
        let audit = verify(cluster, options).finds(5, &["4 invented", "5 backdated"]);
        assert_eq!(audit["findings"][0]["entries"][0], invented);
        assert_eq!(audit["findings"][1]["entries"][0], backdated);
    }
}

fn a_split_view_is_named(cluster: &mut Cluster, relay: &Relay) {
    cluster.stop(5);
    let image = snapshot(cluster, 5);
    // Each start writes another entry at the same index, and each witness sees one of them.
    start(cluster, 5);
    relay.carry(5, 1);
    cluster.stop(5);
    restore(cluster, 5, &image);
    start(cluster, 5);
    relay.carry(5, 2);
    // The relay carries nothing further, so the auditor itself must compare the testimonies.
    let audit = verify(cluster, &[]);
    assert!(audit.code == 5 && audit.findings.contains(&"5 forked".into()), "{:?}", audit.findings);
    verify(cluster, &["--direct"]).finds(5, &["5 forked"]);
}

#[test]
#[ignore = "tool: a benchmark, for a release build on an idle machine"]
fn measure_verifying_a_million_entries() {
    let mut cluster = Cluster::of(3).threshold(2).start();
    cluster.stop(1);
    // Verified signatures are cached, so an entry repeats only long after it has left the cache.
    let uses = forger::uses_signed_by(&cluster, "client", 250_000);
    let entries: Vec<_> = uses.iter().map(Format::to_bytes).collect();
    let store = forger::open(&cluster, 1);
    for frame in entries.chunks(1000).cycle().take(1000) {
        quorate_store::Store::audit_append_many(&store, frame.to_vec()).unwrap();
    }
    store.close().unwrap();
    start(&mut cluster, 1);
    cluster.wait_until_serving();
    for options in [&["--skip-signatures"][..], &[]] {
        let begun = Instant::now();
        let checked =
            verify(&cluster, options).finds(0, &[])["logs"][0]["checked"].as_u64().unwrap();
        assert!(checked > 1_000_000);
        println!("audit verify {options:?}: {checked} entries in {:.1?}", begun.elapsed());
    }
}
