//! What happens between a renewal's first signature and its switch.

use super::{
    ALICE, BOB, FAILED, REFUSED, WAITING, administer, ends, has, has_cooled_off, order, prepare,
    report, run,
};
use crate::keys::holders::copy;
use quorate_client::{Operator, board::Papers, operator::Via};
use quorate_rpc::{
    DialOptions, Dialer,
    v1::{PutRosterRequest, orders_client::OrdersClient},
};
use quorate_tests::{Cluster, Defect, Tap, eventually, left_pending, ok, stderr};
use quorate_types::Format;
use serde_json::json;

#[test]
#[ignore = "long"]
fn submitter_checks_again_after_the_wait() {
    let mut cluster = Cluster::of(4).threshold(2).operators(3).start();
    ok(&order(&cluster, "key create k --purpose decrypt --client client"));
    let ada = cluster.home("ada").display().to_string();
    let roster = cluster.home("client/roster.json").display().to_string();
    let ada =
        report(&cluster, ALICE, &format!("client keygen --dir {ada} --name ada --roster {roster}"));
    let ada = ada["key"].as_str().unwrap();
    appoint(&cluster, ada, "first");
    let resume = format!("order resume {}", cooled_off(&cluster));
    let renew = |cluster: &Cluster| run(cluster, ALICE, "cluster renew --yes");

    let halt = report(&cluster, ALICE, "freeze dealings 1 --reason snapshot");
    ends(&renew(&cluster), REFUSED, "its disk had this next identity");
    has(&put_roster(&cluster, false).unwrap_err(), "its disk had this next identity");
    ok(&run(&cluster, ALICE, &format!("freeze lift {}", halt["order"].as_str().unwrap())));

    ok(&run(&cluster, "ada", "canary withdraw 1 --yes"));
    ends(&run(&cluster, ALICE, &resume), REFUSED, "the canary of node-1 is withdrawn");
    has(&put_roster(&cluster, false).unwrap_err(), "the canary of node-1 is withdrawn");
    appoint(&cluster, ada, "second");

    cluster.kill(4);
    ends(&renew(&cluster), REFUSED, "the loss of one more node would stop k");
    cluster.start_node(4);
    cluster.wait_until_serving();

    ok(&administer(&cluster, 4, "freeze --key k --reason court"));
    ends(&run(&cluster, ALICE, &resume), REFUSED, "node-4 has frozen k, which could not move");
    assert!(!cluster.home("node-1/former").exists());
    let file = cluster.home("absent.order").display().to_string();
    left_pending(&run(
        &cluster,
        ALICE,
        &format!("share refresh k --allow-absent 1 --yes --order-out {file}"),
    ));
    left_pending(&run(&cluster, BOB, &format!("order sign {file} --yes")));
    ok(&run(&cluster, BOB, &format!("order submit {file}")));
    left_pending(&run(&cluster, ALICE, "mandate give shop/ --client client --quota 9"));
    let warned = stderr(&renew(&cluster));
    has(&warned, "node-4 has frozen k, and so loses its share");
    has(&warned, "is not in force yet, and will begin paused");
    assert_eq!(report(&cluster, BOB, "cluster renew --yes")["stage"], "closed");
}

#[test]
#[ignore = "long"]
fn halt_binds_nodes_past_the_guards() {
    let mut cluster = Cluster::of(4).threshold(2).operators(3).start();
    ok(&order(&cluster, "key create k --purpose decrypt --client client"));
    cooled_off(&cluster);
    cluster.stop(1);
    copy(&cluster, "node-1", "snapshot");
    cluster.start_node(1);
    cluster.wait_until_serving();
    let halt = report(&cluster, ALICE, "freeze dealings 1 --reason snapshot");
    eventually("the restarted node has waited too", || has_cooled_off(&cluster));
    put_roster(&cluster, true).unwrap();
    eventually("the nodes refuse the move", || {
        stderr(&run(&cluster, ALICE, "cluster renew")).contains("dealing to node 1 is frozen")
    });
    let seize = format!("drill seize {} --key k", cluster.home("snapshot").display());
    assert_eq!(report(&cluster, ALICE, &seize)["identities"]["current"], json!([1]));
    ok(&run(&cluster, ALICE, &format!("freeze lift {}", halt["order"].as_str().unwrap())));
    assert_eq!(report(&cluster, ALICE, "cluster renew")["stage"], "closed");
}

/// A coordinator that is killed between the nodes' lists and their postings has this effect.
#[test]
#[ignore = "ci"]
fn half_an_inbox_is_an_outage() {
    let cluster = Cluster::of(3).threshold(2).operators(3).start();
    let (card, code) = prepare(&cluster, 1);
    let line = format!("cluster renew 1 {card} {code} --yes");
    left_pending(&run(&cluster, ALICE, &line));
    let tap = Tap::before(&cluster, &[BOB]);
    tap.set_defect(Defect::NoPostings);
    ends(&run(&cluster, BOB, &line), FAILED, "too few nodes show their proposals");
    tap.set_defect(Defect::None);
    assert_eq!(report(&cluster, BOB, &line)["stage"], "closed");
}

fn appoint(cluster: &Cluster, key: &str, file: &str) {
    let file = cluster.home(file).display().to_string();
    left_pending(&run(cluster, ALICE, &format!("canary appoint 1 ada={key} --out {file}")));
    left_pending(&run(cluster, BOB, &format!("canary approve {file} --yes")));
    ok(&run(cluster, BOB, &format!("canary submit {file}")));
    ok(&run(cluster, "ada", "canary sign 1 --yes"));
}

/// Takes a renewal of node 1 to the end of its wait, and returns its ID.
fn cooled_off(cluster: &Cluster) -> String {
    ok(&order(cluster, "cooling-off set 5s"));
    let (card, code) = prepare(cluster, 1);
    left_pending(&run(cluster, ALICE, &format!("cluster renew 1 {card} {code} --yes")));
    ends(&run(cluster, BOB, &format!("cluster renew 1 {code} --yes")), WAITING, "order veto");
    eventually("the cooling-off ends", || has_cooled_off(cluster));
    report(cluster, ALICE, "order waiting")["orders"][0]["order"].as_str().unwrap().to_owned()
}

/// Submits the waiting roster without any check, to the coordinator or to each node.
fn put_roster(cluster: &Cluster, at_nodes: bool) -> Result<(), String> {
    tokio::runtime::Runtime::new().unwrap().block_on(async {
        let operator = Operator::open(cluster.home(ALICE), None, &Via::default()).unwrap();
        let next = operator.upcoming_renewals().await.unwrap().remove(0);
        let Papers::Roster(chain) = next.papers else { panic!("no roster") };
        let request = PutRosterRequest { rosters: chain.0.iter().map(Format::to_bytes).collect() };
        let roster = operator.cluster().roster().clone();
        let parties: Vec<_> = if at_nodes {
            roster.nodes.iter().rev().map(|node| (&node.endpoint, node.identity)).collect()
        } else {
            roster.coordinators.iter().map(|entry| (&entry.endpoint, entry.tls_key)).collect()
        };
        let dialer = Dialer::new(operator.identity(), DialOptions::default()).unwrap();
        for (endpoint, key) in parties {
            let mut party = OrdersClient::new(dialer.channel(endpoint.as_str(), key).unwrap());
            party
                .put_roster(request.clone())
                .await
                .map_err(|status| status.message().to_owned())?;
        }
        Ok(())
    })
}
