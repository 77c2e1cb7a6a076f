//! What the reports say about identities, before, during and after a plain `cluster replace`.

use crate::keys::holders::{assert_has, configure, copy, ends, metric};
use quorate_tests::{Cluster, eventually, json, ok, reserved_address};
use serde_json::{Value, json};
use std::{fs, process::Output, time::Duration};

const DAY: u64 = 86_400;
const ATTENTION: i32 = 6;

#[test]
#[ignore = "long"]
fn copies_count_until_their_renewal_is_closed() {
    let mut cluster = Cluster::of(3).threshold(2).clocks().start();
    cluster.key("demo");
    ok(&operator(&cluster, "key create vault --purpose decrypt --client client --hybrid"));
    cluster.pass(Duration::from_secs(50 * DAY));
    age_fails_only_beyond_a_chosen_limit(&cluster);
    identities_add_up_across_epochs(&mut cluster);
    renewal_is_open_until_keys_move(&mut cluster);

    ok(&operator(&cluster, "cluster apply --yes"));
    eventually("the closing", || status(&cluster)["identities"]["open_renewals"] == json!([]));
    let closed = status(&cluster);
    assert!(findings(&closed, "renewals").is_empty(), "{closed}");
    assert_eq!(closed["identities"]["fullest_seating"]["holders"], 4, "{closed}");
    let drill = json(&seize(&cluster, "--output json"));
    assert_eq!(drill["identities"]["former"], json!([2]), "{drill}");

    // The home has a silent node's last report. Without it, the renewal lacks its proof.
    cluster.kill(3);
    assert_eq!(status(&cluster)["identities"]["open_renewals"], json!([]));
    fs::remove_file(cluster.home("operator-1/pins/3@renewals")).expect("a pinned report");
    let doubtful = status(&cluster);
    let lacks = &doubtful["identities"]["open_renewals"][0]["waits_for"];
    assert_eq!(*lacks, json!([{ "node": 3, "lacks": "report", "versions": null }]), "{doubtful}");
    assert_eq!(findings(&doubtful, "renewals"), ["notice"]);
}

fn age_fails_only_beyond_a_chosen_limit(cluster: &Cluster) {
    let text = ok(&operator(cluster, "cluster status"));
    assert_has(&text, "identities: all 50 days old; next to renew is node-1");
    for (line, expected) in [
        ("cluster status", 0),
        ("cluster status --max-identity-age 51d", 0),
        ("cluster status --max-identity-age 49d", 1),
        ("cluster check --max-identity-age 49d", 1),
    ] {
        let report = json(&operator(cluster, &format!("--output json {line}")));
        assert_eq!(findings(&report, "identities"), vec!["warning"; expected], "{line}");
    }
}

fn identities_add_up_across_epochs(cluster: &mut Cluster) {
    cluster.stop(2);
    copy(cluster, "node-2", "image");
    cluster.start_node(2);
    cluster.wait_until_serving();
    // A node that has joined by a bundle has its roster under that name.
    fs::rename(cluster.home("image/roster.json"), cluster.home("image/cluster.bundle"))
        .expect("the image has a roster");
    ok(&operator(cluster, "share refresh demo"));
    let report = ends(&seize(cluster, "--output text"), ATTENTION);
    assert_has(&report, "ENDANGERED: these shares yield no key, but the identities reach");
}

fn renewal_is_open_until_keys_move(cluster: &mut Cluster) {
    let card = cluster.new_node(2, "node-2b");
    ok(&operator(cluster, &format!("cluster replace 2 --node-file {}", card.display())));
    cluster.stop(2);
    cluster.give_roster("node-2b");
    cluster.start_node_in(2, "node-2b");
    cluster.stop(1);
    let address = reserved_address();
    configure(cluster, "node-1/node.toml", &format!("metrics_listen = \"{address}\""));
    cluster.start_node(1);
    let lacks = |node| json!({ "node": node, "lacks": "move", "versions": 2 });
    eventually("both reports", || {
        let status = status(cluster);
        let open = &status["identities"]["open_renewals"][0];
        status["serving"] == 3 && open["waits_for"] == json!([lacks(1), lacks(3)])
    });
    assert_eq!(findings(&status(cluster), "renewals"), ["warning"]);
    eventually("the metric", || metric(address, "node_open_renewals") == Some(1));
    assert_eq!(metric(address, "node_identity_age_seconds").map(|age| age / DAY), Some(50));

    let owners = ok(&operator(cluster, "who-owns demo"));
    assert_has(&owners, "node-2b  0 days old");
    assert_has(&owners, "shares of its committee remain at node-1, node-3");
    let unchecked = json(&cluster.client(&["--output", "json", "who-owns", "demo"], b""));
    assert_eq!(unchecked["identities"]["nodes"][0]["days"], 50, "{unchecked}");
    assert!(unchecked["identities"]["open_renewals"].is_null(), "a client cannot know");
}

fn seize(cluster: &Cluster, output: &str) -> Output {
    let image = cluster.home("image");
    operator(cluster, &format!("{output} drill seize {} 1 --key demo --check", image.display()))
}

fn status(cluster: &Cluster) -> Value {
    json(&operator(cluster, "--output json cluster status"))
}

/// Returns the severities of the findings about a subject.
fn findings<'a>(report: &'a Value, about: &str) -> Vec<&'a str> {
    let all = report["findings"].as_array().into_iter().flatten();
    all.filter(|found| found["about"] == about).filter_map(|f| f["severity"].as_str()).collect()
}

fn operator(cluster: &Cluster, line: &str) -> Output {
    cluster.operator(&line.split(' ').collect::<Vec<_>>())
}
