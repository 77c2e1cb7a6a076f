//! The options for renewals that do not take the usual course.

use super::{ALICE, FAILED, REFUSED, USAGE, administer, ends, has, prepare, report, run};
use quorate_tests::{Cluster, eventually, ok, stderr};
use std::{
    fs::File,
    time::{Duration, SystemTime},
};

#[test]
#[ignore = "ci"]
fn old_cards_and_unmoved_keys_need_consent() {
    let cluster = Cluster::of(3).threshold(2).start();
    cluster.key("j");
    cluster.key("k");
    let node = |line: &str| administer(&cluster, 1, line);
    let first = ok(&node("renew"));
    assert_eq!(ok(&node("renew")), first);
    let card = File::open(cluster.home("node-1/next/node.card")).unwrap();
    card.set_modified(SystemTime::now() - Duration::from_secs(50 * 3600)).unwrap();
    ends(&node("renew"), FAILED, "was made 2 d ago");
    assert_eq!(ok(&node("renew --keep")), first);
    assert_ne!(ok(&node("renew --fresh")), first);

    // A halt of another member keeps the keys from moving.
    let former = "freeze dealings 1 --former --reason copied";
    ends(&run(&cluster, ALICE, former), USAGE, "no roster has such an identity");
    let halt = report(&cluster, ALICE, "freeze dealings 2 --reason doubt");
    let (card, code) = prepare(&cluster, 1);
    let open =
        run(&cluster, ALICE, &format!("cluster renew {card} {code} --accept-no-spare --yes"));
    ends(&open, REFUSED, "dealing to node 2 is frozen, so j, k could not move");
    ok(&run(&cluster, ALICE, &format!("cluster replace 1 {card}")));
    eventually("the node switches", || cluster.home("node-1/renewed.roster").exists());
    cluster.wait_until_serving();
    has(&stderr(&run(&cluster, ALICE, "cluster renew --yes")), "dealing to node 2 is frozen");
    has(&ok(&run(&cluster, ALICE, former)), "which has left the roster");
    let roster = cluster.home(ALICE).join("roster.json");
    ends(&node(&format!("renew --roster {}", roster.display())), 0, "has the identity");
    has(&stderr(&node("renew --fresh")), "run quorate-node erase-former first");

    ends(&node("erase-former --abandon j"), FAILED, "(1 in all): k version 1");
    ok(&node("erase-former --abandon j --abandon k"));
    assert!(!cluster.home("node-1/former").exists());

    // The halt of the former identity stops no move to the present one.
    ok(&run(&cluster, ALICE, &format!("freeze lift {}", halt["order"].as_str().unwrap())));
    assert_eq!(report(&cluster, ALICE, "cluster renew")["stage"], "closed");
}
