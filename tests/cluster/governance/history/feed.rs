//! Every kind of decision reaches every reader, under one ID.

use super::{Watcher, ask, events, public, run};
use crate::disasters::recovery::appoint_custodians;
use quorate_tests::{Cluster, exited, ok, stderr};
use serde_json::{Value, json};
use std::{
    collections::BTreeSet,
    fs,
    io::{BufRead, BufReader},
};

#[test]
#[ignore = "long"]
fn every_kind_is_listed_shown_exported_and_flagged() {
    let mut cluster = Cluster::of(3).threshold(2).operators(3).start();
    let start_backups = appoint_custodians(&cluster);
    let key = decide(&cluster, "key create demo --purpose decrypt --client client", 0);
    decide(&cluster, &format!("client add crm {}", public(1)), 0);
    let cursor = cluster.home("export.cursor");
    let export = format!("audit export --cursor {}", cursor.display());
    ok(&run(&cluster, "operator-1", &export));
    // An earlier release stored only its place among the orders.
    let mut stored: Value = serde_json::from_slice(&fs::read(&cursor).unwrap()).unwrap();
    stored["orders"] = json!({ "backlog": null, "cursor": stored["orders"]["cursor"] });
    fs::write(&cursor, stored.to_string()).unwrap();
    let mut watcher = Watcher(
        cluster.start_quorate("operator-3", &["audit", "watch", "--flagged", "--heartbeat", "2s"]),
    );
    let mut told = BufReader::new(watcher.0.stderr.take().unwrap()).lines();
    assert!(told.any(|line| line.unwrap().contains("watching all logs")));

    let expected = decide_each_kind(&cluster, &start_backups);
    let exported = events(&run(&cluster, "operator-1", &export));
    assert_eq!(exported.len(), expected.len(), "{exported:?}");
    assert!(events(&run(&cluster, "operator-1", &export)).is_empty());
    let mut unseen: BTreeSet<_> = expected.iter().map(|(id, ..)| id.as_str()).collect();
    // Heartbeats end the wait for an event that never comes.
    let mut alarms = BufReader::new(watcher.0.stdout.take().unwrap()).lines().take(200);
    while !unseen.is_empty() {
        let line = alarms.next().unwrap_or_else(|| panic!("no alarm for {unseen:?}")).unwrap();
        let event: Value = serde_json::from_str(&line).unwrap();
        unseen.retain(|id| !is_named(&event["id"], id));
    }
    drop(watcher);
    pending_revocation_is_a_warning(&cluster);

    cluster.kill(3);
    let listed = ask(&cluster, "order list");
    for (id, kind, stage) in &expected {
        let shown = ask(&cluster, &format!("order show {id}"));
        assert_eq!((&shown["kind"], &shown["stage"]), (&json!(kind), &json!(stage)), "{shown}");
        assert!(is_named(&shown["hash"], id) && listed.as_array().unwrap().contains(&shown));
        assert!(exported.iter().any(|event| is_named(&event["id"], id) && event["event"] == *kind));
    }
    let about_key = run(&cluster, "operator-1", "order list --key demo");
    let text = ok(&about_key);
    assert!(text.contains(&key[..8]) && text.contains("lift freeze") && !text.contains("shop/"));
    assert!(stderr(&about_key).contains("node 3 does not answer"));
    let log = ok(&run(&cluster, "operator-1", "audit tail 1 -n 100"));
    let entries = log.lines().map(|line| line.split_whitespace().collect::<Vec<_>>());
    let logged: BTreeSet<_> =
        entries.filter(|e| e.get(3) == Some(&"order")).map(|e| e[4]).collect();
    assert!(logged.len() >= expected.len(), "{log}");
    for hash in logged {
        ok(&run(&cluster, "operator-1", &format!("order show {hash}")));
    }
}

/// Returns the ID that people saw, the kind and the final stage of each decision.
fn decide_each_kind(
    cluster: &Cluster,
    start_backups: &str,
) -> Vec<(String, &'static str, &'static str)> {
    let roster = decide(cluster, "cluster seal", 0);
    let backup = decide(cluster, &format!("{start_backups} --key demo"), 0);
    let replaced = decide(cluster, "mandate give shop/ --client client --quota 4", 0);
    let mandate = decide(cluster, "mandate give shop/ --client client --quota 5", 0);
    let freeze = decide(cluster, "freeze key demo --reason theft", 0);
    let thaw = decide(cluster, &format!("freeze lift {freeze}"), 0);
    let rule = decide(cluster, "cooling-off set 1h", 0);
    let late = run(cluster, "operator-3", &format!("order veto {rule}"));
    assert!(stderr(&late).contains("too late"), "{}", stderr(&late));
    let grant = decide(cluster, "key grant demo --client crm", 8);
    let wider = decide(cluster, "backup cover --key *", 8);
    let veto = ask(cluster, &format!("order veto {wider}"))["order"].as_str().unwrap().into();
    vec![
        (roster, "roster", "applied"),
        (backup, "backup_order", "applied"),
        (replaced, "mandate", "ended"),
        (mandate, "mandate", "applied"),
        (freeze, "freeze", "ended"),
        (thaw, "thaw", "applied"),
        (rule, "cooling_off", "applied"),
        (grant, "order_waiting", "waits"),
        (wider, "order_waiting", "vetoed"),
        (veto, "veto", "applied"),
    ]
}

fn pending_revocation_is_a_warning(cluster: &Cluster) {
    let id = propose(cluster, "client revoke crm");
    assert_eq!(ask(cluster, &format!("order show {id}"))["stage"], "proposed");
    let warns = || {
        let is_it = |f: &Value| f["severity"] == "warning" && f.to_string().contains(&id);
        ask(cluster, "cluster status")["findings"].as_array().unwrap().iter().any(is_it)
    };
    assert!(warns());
    for report in ["order pending", &format!("order show {id}")] {
        assert!(ok(&run(cluster, "operator-1", report)).contains("permanently: crm"), "{report}");
    }
    ok(&run(cluster, "operator-1", &format!("order reject {id} --reason typo")));
    assert!(!warns());
    assert_eq!(ask(cluster, &format!("order show {id}"))["stage"], "withdrawn");
}

fn propose(cluster: &Cluster, line: &str) -> String {
    // A freeze is in effect with one signature.
    let code = if line.starts_with("freeze key") { 0 } else { 9 };
    let proposed = exited(&run(cluster, "operator-1", line), code);
    let (_, rest) = proposed.rsplit_once("quorate order approve ").unwrap();
    rest.chars().take_while(char::is_ascii_hexdigit).collect()
}

fn decide(cluster: &Cluster, line: &str, code: i32) -> String {
    let id = propose(cluster, line);
    let approved = run(cluster, "operator-2", &format!("order approve {id} --yes"));
    assert_eq!(approved.status.code(), Some(code), "{line}: {}", stderr(&approved));
    id
}

fn is_named(hash: &Value, id: &str) -> bool {
    hash.as_str().is_some_and(|hash| hash.starts_with(id))
}
