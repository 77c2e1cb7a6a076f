//! A decision is carried out whole or is a finding, whatever happens before and after it.

use super::{announced, carol, until_stage};
use quorate_tests::{Cluster, eventually, left_pending, ok, stderr};
use serde_json::{Value, json};
use std::{process::Output, time::Duration};

const DAY: Duration = Duration::from_secs(86_400);
const PLACE: &str = "--committee 1,2,3 --threshold 2 --acknowledge-fragile";

fn run(cluster: &Cluster, home: &str, line: &str) -> Output {
    cluster.quorate(home, &line.split(' ').collect::<Vec<_>>(), b"")
}

fn order(cluster: &Cluster, line: &str) -> Output {
    super::order(cluster, &line.split(' ').collect::<Vec<_>>())
}

fn approve(cluster: &Cluster, home: &str, proposed: &str) -> Output {
    let (_, id) = proposed.split_once("quorate order approve ").unwrap();
    let id: String = id.chars().take_while(char::is_ascii_hexdigit).collect();
    run(cluster, home, &format!("order approve {id} --yes"))
}

/// Returns the commands that the status advises about a subject.
fn advice(cluster: &Cluster, about: &str) -> Vec<String> {
    let status: Value =
        serde_json::from_slice(&carol(cluster, &["cluster", "status"]).stdout).unwrap();
    let found = status["findings"].as_array().unwrap().iter().filter(|f| f["about"] == about);
    found.map(|finding| finding["mend"].as_str().unwrap().into()).collect()
}

/// Returns whether a version exists, on node 4 in place of node 3.
fn is_drained(cluster: &Cluster, key: &str, version: u32) -> bool {
    let status = carol(cluster, &["share", "status", key]).stdout;
    let newest: Value = serde_json::from_slice(&status).unwrap_or_default();
    let mut versions = newest["older"].as_array().into_iter().flatten().chain([&newest]);
    versions.any(|shown| shown["version"] == version && shown["committee"] == json!([1, 2, 4]))
}

#[test]
#[ignore = "long"]
fn drain_is_whole_and_nothing_undoes_it() {
    let cluster = &Cluster::of(4).threshold(2).operators(3).clocks().start();
    ok(&order(cluster, &format!("mandate give old/ --client client --quota 9 {PLACE}")));
    // No key has to move, and a mandate's successor is not written to files.
    let line = format!("share drain 3 --to 4 --order-out {}", cluster.home("d").display());
    assert_eq!(run(cluster, "operator-1", &line).status.code(), Some(9));
    ok(&order(cluster, "mandate end old/"));
    for key in ["k", "early"] {
        ok(&order(cluster, &format!("key create {key} --purpose decrypt --client client {PLACE}")));
    }
    // The move of the second version needs no wait of its own.
    ok(&order(cluster, "key rotate k --committee 1,2,3,4 --acknowledge-fragile"));
    ok(&order(cluster, &format!("key rotate k {PLACE}")));
    for key in ["k", "early"] {
        ok(&order(cluster, &format!("key schedule-rotation {key} --every 30d")));
    }
    ok(&order(cluster, &format!("mandate give shop/ --client client --quota 9 {PLACE}")));
    ok(&run(cluster, "client", "key create shop/a --purpose decrypt"));
    ok(&order(cluster, "cooling-off set 3s"));

    let drain = run(cluster, "operator-1", "share drain 3 --to 4 --acknowledge-fragile");
    let approved = approve(cluster, "operator-2", &left_pending(&drain));
    assert_eq!(approved.status.code(), Some(8), "{}", stderr(&approved));
    for (key, version) in [("k", 1), ("k", 2), ("k", 3), ("early", 1), ("shop/a", 1)] {
        eventually("the version has moved", || is_drained(cluster, key, version));
    }
    let shown = ok(&run(cluster, "operator-1", "--output json key show early --version 1"));
    assert_eq!(serde_json::from_str::<Value>(&shown).unwrap()["committee"], json!([1, 2, 4]));
    eventually("nothing is left", || {
        ["cooling-off", "dropped", "schedules"]
            .iter()
            .all(|about| advice(cluster, about).is_empty())
    });

    // The mandate's successor still awaits its approval.
    assert!(stderr(&run(cluster, "client", "key rotate shop/a")).contains("would undo"));
    let refused = stderr(&run(cluster, "client", "key create shop/b --purpose decrypt"));
    assert!(refused.contains("drained"), "{refused}");
    let again = "mandate give shop/ --client client --quota 9 --committee 1,2,4";
    assert!(advice(cluster, "mandates")[0].contains(again));
    // The mandate waits, unless its three seconds pass before the command reads its stage.
    let approved = approve(cluster, "operator-2", &stderr(&drain));
    assert!(matches!(approved.status.code(), Some(8 | 0)), "{}", stderr(&approved));
    eventually("the mandate follows", || {
        run(cluster, "client", "key rotate shop/a").status.success()
    });
    ok(&run(cluster, "client", "key create shop/b --purpose decrypt"));
    assert!(is_drained(cluster, "shop/a", 2) && advice(cluster, "mandates").is_empty());

    // The move of a single version leaves the schedule as it is, so nodes must hold that back.
    let line = "share reshare early --version 1 --threshold 3 --acknowledge-fragile --yes";
    let proposed = run(cluster, "operator-1", line);
    let approved = approve(cluster, "operator-2", &left_pending(&proposed));
    ok(&approved);
    for read in [proposed, approved].iter().map(stderr) {
        assert!(read.contains("the schedule of versions of early pauses"), "{read}");
    }
    cluster.pass(31 * DAY);
    eventually("the schedule has followed", || is_drained(cluster, "k", 4));
    let log = || std::fs::read_to_string(cluster.log("coordinator")).unwrap();
    eventually("nodes refuse the other", || log().contains("early has moved since"));
    assert!(advice(cluster, "schedules")[0].contains("share schedule --ended"));
    ok(&order(cluster, "share schedule --ended"));
    eventually("it goes on", || is_drained(cluster, "early", 2));
    assert!(ok(&run(cluster, "operator-1", "key show early")).contains("3 of 3"));
    assert!(advice(cluster, "schedules").is_empty());
}

#[test]
#[ignore = "ci"]
fn key_made_during_a_drain_is_a_finding() {
    let cluster = &Cluster::of(4).threshold(2).operators(3).start();
    ok(&order(cluster, &format!("key create k --purpose decrypt --client client {PLACE}")));
    let line = "share drain 3 --to 4 --acknowledge-fragile";
    let give = format!("mandate give shop/ --client client --quota 9 {PLACE}");
    let mandate = left_pending(&run(cluster, "operator-1", &give));
    let drain = run(cluster, "operator-1", line);
    let (proposed, told) = (left_pending(&drain), stderr(&drain));
    assert!(told.contains("is proposed, and would place new keys on node 3"), "{told}");
    ok(&order(cluster, &format!("key create late --purpose decrypt --client client {PLACE}")));
    ok(&approve(cluster, "operator-2", &proposed));
    eventually("the status names it", || {
        advice(cluster, "drain").concat().contains("share drain 3")
    });
    ok(&order(cluster, line));
    eventually("the node is empty", || advice(cluster, "drain").is_empty());
    ok(&approve(cluster, "operator-2", &mandate));
    eventually("the mandate is found", || {
        advice(cluster, "drain").concat().contains("share drain 3")
    });
}

#[test]
#[ignore = "long"]
fn removal_keeps_holders_acts_and_reports_dropped_orders() {
    let cluster = &mut Cluster::of(3).threshold(2).operators(3).clocks().start();
    ok(&order(cluster, "key create k --purpose decrypt --client client"));
    ok(&order(cluster, "key ungrant k --client client"));
    ok(&order(cluster, "mandate give shop/ --client client --quota 9"));
    ok(&run(cluster, "client", "key create shop/old --purpose decrypt"));
    ok(&run(cluster, "client", "key schedule-deletion shop/old --days 7 --yes"));
    ok(&order(cluster, "cooling-off set 3s"));

    // The operator who leaves has signed the mandate, and announces the roster.
    let roster = announced(cluster, &order(cluster, "cluster operator remove operator-2 --yes"));
    ok(&run(cluster, "client", "key create shop/new --purpose decrypt"));
    let sealed = cluster.encrypt("shop/new", b"secret");
    until_stage(cluster, &roster, "due");
    // Without a coordinator, nobody submits the grant before the roster.
    let proposed = left_pending(&run(cluster, "operator-1", "key grant k --client client"));
    cluster.stop_coordinator();
    let (_, id) = proposed.rsplit_once("quorate order approve ").unwrap();
    let line = format!("--direct order approve {} --yes", id.split_whitespace().next().unwrap());
    assert_eq!(run(cluster, "operator-2", &line).status.code(), Some(8));
    ok(&run(cluster, "operator-1", &format!("--direct order resume {roster}")));
    cluster.start_coordinator();
    cluster.wait_until_serving();
    assert_eq!(ok(&cluster.decrypt(&sealed)), "secret");
    assert!(advice(cluster, "seal").is_empty());

    // The grant outlasts its announcer and its expiry as a finding, until it is made again.
    assert_eq!(advice(cluster, "dropped").len(), 1);
    cluster.pass(9 * DAY);
    eventually("the key is destroyed", || {
        !ok(&run(cluster, "operator-1", "key list")).contains("pending-deletion")
    });
    cluster.kill(3);
    let mend = advice(cluster, "dropped").pop().unwrap();
    let again = mend.split(';').next().unwrap().strip_prefix("quorate ").unwrap();
    let approved =
        approve(cluster, "operator-3", &left_pending(&run(cluster, "operator-1", again)));
    assert_eq!(approved.status.code(), Some(8), "{}", stderr(&approved));
    let sealed = cluster.encrypt("k", b"granted");
    eventually("the grant acts", || cluster.decrypt(&sealed).status.success());
    assert!(advice(cluster, "dropped").is_empty());
    cluster.start_node(3);
    cluster.wait_until_serving();
    overwritten_grant_is_a_finding(cluster);
}

/// Both grants withdraw a caller at once, so the second has the higher revision, and both pass.
fn overwritten_grant_is_a_finding(cluster: &mut Cluster) {
    let give = |cluster: &Cluster, user: &str| {
        let line = format!("--direct key grant k --client client --claim user={user}");
        let proposed = left_pending(&run(cluster, "operator-1", &line));
        let (_, id) = proposed.rsplit_once("quorate order approve ").unwrap();
        let id = id.split_whitespace().next().unwrap().to_owned();
        let approved = run(cluster, "operator-3", &format!("--direct order approve {id} --yes"));
        (id, approved.status.code())
    };
    cluster.stop_coordinator();
    assert_eq!(give(cluster, "ada").1, Some(0));
    let [(first, waits), (_, waits_too)] = ["bob", "eve"].map(|user| give(cluster, user));
    assert_eq!([waits, waits_too], [Some(8); 2]);
    let line = format!("--direct order resume {first}");
    eventually("the first passes", || run(cluster, "operator-1", &line).status.success());
    // The coordinator submits the second.
    cluster.start_coordinator();
    cluster.wait_until_serving();
    eventually("the first is found", || advice(cluster, "dropped").concat().contains(&first[..8]));
    assert_eq!(advice(cluster, "dropped").len(), 1);
}
