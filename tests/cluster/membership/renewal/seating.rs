//! A hybrid version whose seating renewals use up.

use super::{ALICE, REFUSED, administer, ends, has, prepare, prepare_by, report, run};
use crate::governance::operators::forge;
use quorate_client::Home;
use quorate_crypto::IdentityKey;
use quorate_tests::{Cluster, eventually, left_pending, ok};
use quorate_types::{Action, Committee, seating::MAX_MOVED_HOLDERS};
use serde_json::Value;
use std::{process::Output, time::Duration};

#[test]
#[ignore = "long"]
fn status_demands_re_encryption_before_renewals_stop() {
    let cluster = Cluster::of(3).threshold(2).clocks().start();
    ok(&run(&cluster, ALICE, "key create vault --purpose decrypt --client client --hybrid"));
    let sealed = cluster.encrypt("vault", b"payroll");

    // Three seats then have room for four rounds, and not for five.
    add_holders(&cluster, MAX_MOVED_HOLDERS - 15);
    ok(&renew(&cluster, 1));
    let warning = finding(&cluster);
    assert_eq!(warning["severity"], "warning");
    has(&warning.to_string(), "it can follow only 14 more");
    has(&warning.to_string(), "quorate key rotate vault, re-encrypt its data");

    add_holders(&cluster, MAX_MOVED_HOLDERS - 1);
    ok(&renew(&cluster, 2));
    has(&finding(&cluster).to_string(), "no further renewal");
    ends(&renew(&cluster, 3), REFUSED, "version 1 of vault cannot move");

    ok(&run(&cluster, ALICE, "key rotate vault"));
    let resealed = cluster.client(&["reencrypt", "--key", "vault"], &sealed);
    ok(&resealed);
    ok(&run(&cluster, ALICE, "key schedule-deletion vault --version 1 --days 7 --yes"));
    cluster.pass(Duration::from_secs(8 * 86_400));
    eventually("the finding is gone", || finding(&cluster).is_null());
    ok(&approve(&cluster, 3, prepare_by(&cluster, 3, "renew --fresh")));
    assert_eq!(ok(&cluster.decrypt(&resealed.stdout)), "payroll");
    ok(&administer(&cluster, 3, "erase-former"));
}

fn renew(cluster: &Cluster, node: u16) -> Output {
    approve(cluster, node, prepare(cluster, node))
}

fn approve(cluster: &Cluster, node: u16, (card, code): (String, String)) -> Output {
    run(cluster, ALICE, &format!("cluster renew {node} {card} {code} --accept-no-spare --yes"))
}

fn finding(cluster: &Cluster) -> Value {
    let status = report(cluster, ALICE, "cluster status");
    let mut findings = status["findings"].as_array().unwrap().iter();
    findings.find(|found| found["about"] == "seating").cloned().unwrap_or_default()
}

/// Refreshes the key with the seating that many renewals of node 1 would have left.
fn add_holders(cluster: &Cluster, total: usize) {
    let file = cluster.home(&format!("{total}.order"));
    left_pending(&run(
        cluster,
        ALICE,
        &format!("share refresh vault --order-out {}", file.display()),
    ));
    let operator = Home::open(cluster.home(ALICE)).unwrap().identity(None).unwrap();
    forge(cluster, &file, &operator, |order| {
        let Action::Reshare(to) = &mut order.action else { panic!("no move") };
        let mut so_far = to.committee.clone();
        while so_far.seating().unwrap().holders().len() < total {
            let mut members = to.committee.members().to_vec();
            members[0].identity = IdentityKey::from_seed(&rand::random()).public();
            so_far = Committee::new(members, 2).unwrap().continuing(&so_far).unwrap();
        }
        to.committee = to.committee.clone().continuing(&so_far).unwrap();
    });
    ok(&run(cluster, ALICE, &format!("order submit {}", file.display())));
}
