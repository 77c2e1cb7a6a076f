//! A veto stops what waits, whatever a copy of its author's key or a wrong clock has signed before.

use super::{announced, carol, order, until_stage};
use quorate_client::{Operator, operator::Via};
use quorate_tests::{Cluster, json, ok, stderr};
use quorate_types::Hash;
use std::time::Duration;

const MINUTE: i64 = 60_000;
const DAY: i64 = 1440 * MINUTE;

/// Announces another grant, and returns its hash.
fn grant(cluster: &Cluster, user: &str) -> String {
    let claim = format!("user={user}");
    announced(
        cluster,
        &order(cluster, &["key", "grant", "k", "--client", "client", "--claim", &claim]),
    )
}

fn locked() -> Cluster {
    let cluster = Cluster::of(3).threshold(2).operators(3).clocks().start();
    ok(&order(&cluster, &["key", "create", "k", "--purpose=decrypt", "--client=client"]));
    ok(&order(&cluster, &["key", "ungrant", "k", "--client", "client"]));
    ok(&order(&cluster, &["cooling-off", "set", "1h"]));
    cluster
}

/// Runs `order veto` as Carol, while her clock is wrong by `skew` milliseconds.
fn veto(cluster: &Cluster, skew: i64, what: &str) {
    cluster.shift_clock("operator-3", skew);
    ok(&carol(cluster, &["order", "veto", what]));
    cluster.shift_clock("operator-3", 0);
}

/// One node's word does not convince its peers, so a coordinator must bring them the veto itself.
fn veto_spreads_from_one_node(cluster: &mut Cluster, user: &str, skew: i64) {
    let waiting = grant(cluster, user);
    (2..=3).for_each(|node| cluster.kill(node));
    cluster.shift_clock("operator-3", skew);
    let partial = carol(cluster, &["order", "veto", &waiting]);
    assert_eq!(partial.status.code(), Some(4), "{}", stderr(&partial));
    cluster.shift_clock("operator-3", 0);
    (2..=3).for_each(|node| cluster.start_node(node));
    cluster.wait_until_serving();
    until_stage(cluster, &waiting, "vetoed");
}

#[test]
#[ignore = "long"]
fn veto_fits_after_made_up_ones_and_a_postdated_end() {
    let mut cluster = locked();
    tokio::runtime::Runtime::new().unwrap().block_on(async {
        let copy = Operator::open(cluster.home("operator-3"), None, &Via::default()).unwrap();
        for n in 0..240 {
            copy.veto(Some(Hash([n; 32])), "none", Duration::from_secs(86_400)).await.unwrap();
        }
    });
    veto(&cluster, 4 * MINUTE, "--end");
    let made_up = carol(&cluster, &["order", "veto", &"f1".repeat(32)]);
    assert!(stderr(&made_up).contains("at most 240 vetoes"), "{}", stderr(&made_up));

    let first = grant(&cluster, "ada");
    let report = json(&carol(&cluster, &["order", "veto", &first, "--reason", "nobody asked"]));
    assert_eq!(report["holders"], serde_json::json!([1, 2, 3]));
    until_stage(&cluster, &first, "vetoed");
    veto_spreads_from_one_node(&mut cluster, "dan", 0);

    let second = grant(&cluster, "bob");
    veto(&cluster, 0, "--all");
    until_stage(&cluster, &second, "vetoed");
    // The veto has replaced the end, so it also covers what is announced later.
    let waiting = json(&carol(&cluster, &["order", "waiting"]));
    let blanket = waiting["vetoes"].as_array().unwrap().iter().filter(|v| v["order"].is_null());
    assert_eq!(blanket.count(), 1, "{waiting}");
    // That veto is dated ahead, and an end by the right clock still replaces it.
    veto(&cluster, 0, "--end");
    until_stage(&cluster, &grant(&cluster, "eve"), "waits");
}

#[test]
#[ignore = "long"]
fn wrong_clock_blocks_no_veto() {
    let mut cluster = locked();
    veto_spreads_from_one_node(&mut cluster, "dan", 60 * MINUTE);
    for (user, skew) in [("ada", 60 * MINUTE), ("bob", -5 * DAY), ("eve", -40 * DAY)] {
        let by_id = grant(&cluster, user);
        veto(&cluster, skew, &by_id[..8]);
        until_stage(&cluster, &by_id, "vetoed");

        let waiting = grant(&cluster, &user.repeat(2));
        veto(&cluster, skew, "--all");
        until_stage(&cluster, &waiting, "vetoed");
        veto(&cluster, 0, "--end");
    }
}
