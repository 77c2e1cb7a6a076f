//! The terms that keys take along to other identities.

use super::{ALICE, FAILED, NO_QUORUM, ends, has, prepare, report, run};
use crate::{governance::operators::forge, keys::holders::copy};
use quorate_client::{Home, Operator, operator::Via};
use quorate_tests::{Cluster, Defect, Tap, left_pending, ok, stderr};
use quorate_types::{Action, Order, sequel};
use std::process::Output;

#[test]
#[ignore = "long"]
fn ordered_terms_outlast_renewal_and_drain() {
    let mut cluster = Cluster::of(5).threshold(2).start();
    ok(&run(
        &cluster,
        ALICE,
        "key create loose --purpose decrypt --client client --threshold 2 --allow-absent 1 --yes",
    ));
    cluster.key("k");
    ok(&run(
        &cluster,
        ALICE,
        "key create apart --purpose decrypt --client client --threshold 2 --committee 2,3,4,5",
    ));
    cluster.kill(5);
    for key in ["k", "apart"] {
        let raised = submit(&cluster, &format!("share reshare {key} --threshold 3"), |_| {});
        has(&stderr(&raised), "no answer to the");
    }
    cluster.start_node(5);
    cluster.wait_until_serving();
    // The raise is then no longer the head of its chain.
    ok(&run(&cluster, ALICE, "key rotate k"));
    let lowered = submit(&cluster, "share reshare k --version 1 --threshold 2", |o| {
        o.nonce = sequel::nonce()
    });
    has(&stderr(&lowered), "a renewal must not lower the threshold of k from 3 to 2");

    let renewed = renew(&cluster);
    ok(&renewed);
    has(&stderr(&renewed), "k version 1 goes from 2 of nodes 1,2,3,4,5 (allow_absent 0) to 3 of");
    has(&stderr(&renewed), "3 of nodes 2,3,4,5 (allow_absent 0) stays unfinished");
    let drained = run(&cluster, ALICE, "share drain 2 --to 1");
    ok(&drained);
    has(&stderr(&drained), "apart version 1 goes from 2 of nodes 2,3,4,5");
    assert_eq!(["k", "apart", "loose"].map(|key| terms(&cluster, key)), [(3, 4), (3, 4), (2, 3)]);
}

#[test]
#[ignore = "long"]
fn every_reshare_keeps_what_it_does_not_state() {
    let mut cluster = Cluster::of(5).threshold(2).start();
    ok(&run(
        &cluster,
        ALICE,
        "key create loose --purpose decrypt --client client --threshold 3 --allow-absent 1 --yes",
    ));
    for line in ["refresh loose", "refresh --all", "repair 1", "schedule loose --every 30d"] {
        ok(&run(&cluster, ALICE, &format!("share {line}")));
        assert_eq!(terms(&cluster, "loose"), (3, 4), "{line}");
    }
    ok(&run(&cluster, ALICE, "share reshare loose --threshold 2"));
    assert_eq!(terms(&cluster, "loose"), (2, 4));
    ok(&run(&cluster, ALICE, "share refresh loose --allow-absent 0"));
    assert_eq!(terms(&cluster, "loose"), (2, 5));

    ok(&run(
        &cluster,
        ALICE,
        "key create apart --purpose decrypt --client client --threshold 2 --committee 1,2,3,4",
    ));
    cluster.kill(5);
    for line in ["loose --threshold 3", "apart --committee 2,3,4,5"] {
        let stalled = submit(&cluster, &format!("share reshare {line}"), |_| {});
        has(&stderr(&stalled), "no answer to the");
    }
    let back = run(&cluster, ALICE, "share refresh apart");
    ok(&back);
    has(&stderr(&back), "gives up the unfinished move of apart version 1 to 2 of nodes 2,3,4,5");
    let raised = run(&cluster, ALICE, "share refresh loose --allow-absent 1 --yes");
    ok(&raised);
    has(&stderr(&raised), "goes from 2 of nodes 1,2,3,4,5 (allow_absent 0) to 3 of");
    assert_eq!(terms(&cluster, "loose"), (3, 4));
}

#[test]
#[ignore = "ci"]
fn older_records_change_no_terms() {
    let cluster = Cluster::of(4).threshold(2).start();
    cluster.key("k");
    copy(&cluster, ALICE, "twin");
    let tap = Tap::before(&cluster, &[ALICE]);
    for method in ["Heads", "GetKey"] {
        tap.set_defect(Defect::Keep(method));
        (0..3).for_each(|_| has(&stderr(&run(&cluster, ALICE, "share refresh k")), "tap keeps"));
    }
    // Another home orders this, so Alice has no pin of it.
    ok(&run(&cluster, "twin", "share reshare k --threshold 3"));

    tap.set_defect(Defect::Replay("Heads"));
    ends(&renew(&cluster), NO_QUORUM, "it shows older records than the nodes hold");
    assert!(!cluster.home("node-1/former").exists());
    tap.set_defect(Defect::Replay("GetKey"));
    let renewed = renew(&cluster);
    ok(&renewed);
    has(&stderr(&renewed), "goes from 2 of nodes 1,2,3,4 (allow_absent 0) to 3 of");
    tap.set_defect(Defect::None);
    assert_eq!(terms(&cluster, "k"), (3, 4));
}

#[test]
#[ignore = "long"]
fn no_move_gives_one_provider_the_key() {
    let mut cluster = Cluster::of(4).threshold(2).start();
    cluster.key("k");
    let home = Home::open(cluster.home(ALICE)).unwrap();
    let (first, old) = (&home.cluster().roster().nodes[0], &home.cluster().roster().nodes[1]);
    let (provider, card) = (first.provider.as_str().to_uppercase(), cluster.home("new.card"));
    let site = format!(
        "init --index 2 --name node-2 --endpoint {0} --listen {0} --home-jurisdiction JP --location \
         JP --public-out {1} --kek-file {2}",
        old.endpoint,
        card.display(),
        cluster.home("node-2/kek").display()
    );
    cluster.kill(2);
    std::fs::remove_dir_all(cluster.home("node-2")).unwrap();
    ok(&super::admin_command(&cluster, 2, &site).args(["--provider", &provider]).output().unwrap());
    ok(&run(&cluster, ALICE, &format!("cluster replace 2 --node-file {}", card.display())));
    cluster.give_roster("node-2");
    cluster.start_node(2);
    cluster.wait_until_serving();

    ends(&run(&cluster, ALICE, "cluster renew --yes"), FAILED, "quorate share reshare");
    for line in ["cluster apply", "share refresh k"] {
        has(&stderr(&run(&cluster, ALICE, line)), "would hold 2 shares where 2 use the key");
    }
    let findings = || report(&cluster, ALICE, "doctor")["findings"].to_string();
    ok(&submit(&cluster, "share refresh k --danger-concentrated", |order| {
        let Action::Reshare(to) = &mut order.action else { panic!("no move") };
        to.danger_concentrated = false;
    }));
    has(&findings(), "key_concentrated");
    ok(&run(&cluster, ALICE, "share reshare k --threshold 3"));
    assert!(!findings().contains("key_concentrated"));
}

fn renew(cluster: &Cluster) -> Output {
    let (card, code) = prepare(cluster, 1);
    run(cluster, ALICE, &format!("cluster renew 1 {card} {code} --accept-no-spare --yes"))
}

/// Submits the order of a command, after a change that an earlier release might have made.
fn submit(cluster: &Cluster, line: &str, change: impl FnOnce(&mut Order)) -> Output {
    let file = cluster.home(&format!("{}.order", rand::random::<u64>()));
    left_pending(&run(cluster, ALICE, &format!("{line} --order-out {}", file.display())));
    forge(
        cluster,
        &file,
        &Home::open(cluster.home(ALICE)).unwrap().identity(None).unwrap(),
        change,
    );
    run(cluster, ALICE, &format!("order submit {}", file.display()))
}

/// Returns the threshold and `q` of the epoch in force of a key's first version.
fn terms(cluster: &Cluster, key: &str) -> (u16, u16) {
    tokio::runtime::Runtime::new().unwrap().block_on(async {
        let operator = Operator::open(cluster.home(ALICE), None, &Via::default()).unwrap();
        let versions = operator.versions_in_force(&key.parse().unwrap()).await.unwrap();
        let terms = versions[0].epoch().terms();
        (terms.committee.threshold().get(), terms.q)
    })
}
