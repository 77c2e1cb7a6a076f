//! Mandates that wait or are proposed while a node is renewed or drained.

use super::{ALICE, BOB, CAROL, WAITING, ends, has, has_cooled_off, order, prepare, report, run};
use quorate_tests::{Cluster, eventually, left_pending, left_waiting, ok, stderr};
use serde_json::Value;
use std::process::Output;

fn give(prefix: &str, quota: u32) -> String {
    format!("mandate give {prefix} --client client --quota {quota}")
}

fn id(cluster: &Cluster, line: &str) -> String {
    super::proposal(cluster, ALICE, line)["order"].as_str().unwrap().to_owned()
}

fn approve(cluster: &Cluster, id: &str) -> Output {
    run(cluster, BOB, &format!("order approve {id} --yes"))
}

/// Has Bob approve all that a command has proposed, and returns what he has read.
fn approve_all(cluster: &Cluster, proposed: &Output) -> String {
    let told = format!("{}{}", stderr(proposed), left_pending(proposed));
    let ids = told.split("order approve ").skip(1).map(|rest| &rest[..16]);
    ids.map(|id| stderr(&approve(cluster, id))).collect()
}

fn creates(cluster: &Cluster, key: &str) -> bool {
    run(cluster, "client", &format!("key create {key} --purpose decrypt")).status.success()
}

/// A mandate begins a moment later at some nodes. A creation in between fails, and a coordinator then
/// finishes it.
fn gets(cluster: &Cluster, key: &str) -> bool {
    creates(cluster, key) || run(cluster, "client", &format!("key show {key}")).status.success()
}

/// Vetoes a waiting mandate, and expects that this stops its copy too.
fn veto_stops_copy(cluster: &Cluster, original: &str) {
    let waiting = || report(cluster, CAROL, "order waiting")["orders"].as_array().unwrap().len();
    eventually("both wait", || waiting() == 2);
    ok(&run(cluster, CAROL, &format!("order veto {original} --reason no")));
    eventually("neither waits", || waiting() == 0);
}

#[test]
#[ignore = "long"]
fn coming_mandates_follow_a_renewal_and_skip_nothing() {
    let cluster = &Cluster::of(3).threshold(2).operators(3).start();
    ok(&order(cluster, &give("shop/", 1)));
    assert!(creates(cluster, "shop/a"));
    ok(&order(cluster, "cooling-off set 12s"));
    let [late, vetoed] = ["late/", "vetoed/"].map(|prefix| id(cluster, &give(prefix, 9)));
    let (card, code) = prepare(cluster, 3);
    left_pending(&run(
        cluster,
        ALICE,
        &format!("cluster renew 3 {card} {code} --accept-no-spare --yes"),
    ));
    ends(&run(cluster, BOB, &format!("cluster renew 3 {code} --yes")), WAITING, "order veto");
    eventually("the cooling-off ends", || has_cooled_off(cluster));

    left_waiting(&order(cluster, &give("shop/", 9)));
    left_pending(&run(cluster, ALICE, "cluster renew --yes"));
    // The mandate's copy still waits, unless this command has outlasted the cooling-off.
    let renewed = run(cluster, BOB, "--output json cluster renew --yes");
    assert!(matches!(renewed.status.code(), Some(WAITING | 0)), "{}", stderr(&renewed));
    assert_eq!(serde_json::from_slice::<Value>(&renewed.stdout).unwrap()["stage"], "closed");
    eventually("the higher quota works", || gets(cluster, "shop/b"));

    assert!(!creates(cluster, "late/a"), "it lacks a signature");
    has(&stderr(&approve(cluster, &late)), "has followed the new identities");
    eventually("the late mandate works", || gets(cluster, "late/a"));

    ok(&order(cluster, "cooling-off set 1h"));
    has(&stderr(&approve(cluster, &vetoed)), "has followed the new identities");
    assert!(!creates(cluster, "vetoed/a"), "it has not waited");
    veto_stops_copy(cluster, &vetoed);
}

#[test]
#[ignore = "long"]
fn drain_pauses_no_mandate_without_a_warning() {
    let cluster = &Cluster::of(4).threshold(2).operators(3).start();
    ok(&order(cluster, &give("shop/", 2)));
    assert!(creates(cluster, "shop/a"));
    ok(&order(cluster, "cooling-off set 1h"));
    let wider = id(cluster, &give("shop/", 9));
    left_waiting(&approve(cluster, &wider));

    let drain = run(cluster, ALICE, "share drain 4");
    let told = stderr(&drain) + &approve_all(cluster, &drain);
    assert!(!told.contains("cannot create keys"), "{told}");
    assert!(creates(cluster, "shop/b"));
    assert!(!creates(cluster, "shop/c"), "the higher quota has not waited");
    veto_stops_copy(cluster, &wider);

    let drain = run(cluster, ALICE, "share drain 3 --to 4");
    for told in [stderr(&drain), approve_all(cluster, &drain)] {
        let warning = told.lines().find(|line| line.contains("cannot create keys under shop/"));
        assert!(
            warning.is_some_and(|w| w.starts_with("warning:") && w.contains("until")),
            "{told}"
        );
    }
}
