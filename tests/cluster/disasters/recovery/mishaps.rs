//! Ordinary mistakes with disks and copies, in clusters of one operator. Each ends with readable data.

use super::{PLAINTEXT, RESCUE_ALONE, Reader, assert_opens, quorate, wait_for_quarantine};
use crate::keys::holders::{assert_has, copy, while_stopped};
use quorate_tests::{Cluster, ok, stderr};
use std::fs;

#[test]
#[ignore = "ci"]
fn start_from_old_copies_loses_no_key() {
    let (mut cluster, ciphertext) = cluster_with_data(3, 2);
    copy_while_stopped(&mut cluster, &[1, 2], "copy");
    assert_opens(&cluster, &ciphertext);
    for node in [1, 2] {
        cluster.stop(node);
        cluster.start_node_in(node, &format!("node-{node}.copy"));
    }
    wait_for_quarantine(&cluster, 2);
    // The newest disks were never changed, but the peers have seen two histories.
    for node in [1, 2] {
        cluster.stop(node);
        cluster.start_node(node);
    }
    wait_for_quarantine(&cluster, 2);
    assert!(!cluster.decrypt(&ciphertext).status.success());

    Reader::new(&mut cluster, &RESCUE_ALONE).finish();
    assert_opens(&cluster, &ciphertext);
}

#[test]
#[ignore = "long"]
fn cold_backup_behind_the_pins_comes_back() {
    let (mut cluster, ciphertext) = cluster_with_data(3, 2);
    while_stopped(&mut cluster, |cluster, home| copy(cluster, home, &format!("{home}.cold")));
    ok(&quorate(&cluster, "operator-1", "share refresh files"));
    assert_opens(&cluster, &ciphertext);
    ok(&quorate(&cluster, "operator-1", "share status files"));
    while_stopped(&mut cluster, |cluster, home| copy(cluster, &format!("{home}.cold"), home));
    assert_has(&stderr(&cluster.decrypt(&ciphertext)), "quorate recovery plan");

    Reader::new(&mut cluster, &RESCUE_ALONE).finish();
    assert_opens(&cluster, &ciphertext);

    // The first use has left with the former nodes' logs.
    let query = quorate(&cluster, "operator-1", "--output json audit query --since 1d --check");
    assert_eq!(query.status.code(), Some(6), "{}", stderr(&query));
    let listing: serde_json::Value = serde_json::from_slice(&query.stdout).unwrap();
    assert_eq!(listing["departed"]["nodes"], serde_json::json!([1, 2, 3]));
    let since = listing["uses"][0]["time"].as_str().unwrap();
    ok(&quorate(&cluster, "operator-1", &format!("audit query --since {since} --check")));
    assert_has(&ok(&quorate(&cluster, "operator-1", "order list")), "RECOVER THE CLUSTER");
}

#[test]
#[ignore = "long"]
fn three_cold_disks_return_without_a_coordinator() {
    let (mut cluster, ciphertext) = cluster_with_data(5, 3);
    copy_while_stopped(&mut cluster, &[3, 4, 5], "cold");
    assert_opens(&cluster, &ciphertext);
    (3..=5).for_each(|node| cluster.kill(node));
    for node in 3..=5 {
        copy(&cluster, &format!("node-{node}.cold"), &format!("node-{node}"));
        cluster.start_node(node);
    }
    wait_for_quarantine(&cluster, 3);
    let refusal = cluster.decrypt(&ciphertext);
    assert!(!refusal.status.success());
    assert_has(&stderr(&refusal), "quarantined");
    cluster.stop_coordinator();

    let mut reader = Reader::new(&mut cluster, &RESCUE_ALONE);
    reader.stop_before("recovery run");
    reader.add_option("alice: ", "--direct");
    reader.finish();
    assert_eq!(ok(&cluster.client(&["--direct", "decrypt"], &ciphertext)), PLAINTEXT);
}

#[test]
fn stray_files_stop_no_node() {
    let (mut cluster, ciphertext) = cluster_with_data(3, 2);
    cluster.stop(2);
    fs::write(cluster.home("node-2/store/audit/.DS_Store"), "").unwrap();
    cluster.start_node(2);
    cluster.wait_until_serving();

    // The third node moves to a machine whose store is a freshly formatted volume.
    cluster.stop(3);
    let card = cluster.new_node(3, "node-3b");
    fs::create_dir_all(cluster.home("node-3b/store/lost+found")).unwrap();
    let replace = format!("cluster replace 3 --node-file {}", card.display());
    ok(&quorate(&cluster, "operator-1", &replace));
    cluster.give_roster("node-3b");
    cluster.start_node_in(3, "node-3b");
    cluster.wait_until_serving();
    ok(&quorate(&cluster, "operator-1", "cluster apply"));
    cluster.kill(1);
    assert_opens(&cluster, &ciphertext);
}

fn cluster_with_data(nodes: u16, threshold: u16) -> (Cluster, Vec<u8>) {
    let cluster = Cluster::of(nodes).threshold(threshold).start();
    cluster.key("files");
    let ciphertext = cluster.encrypt("files", PLAINTEXT.as_bytes());
    (cluster, ciphertext)
}

/// Stops one node after the other, copies its home to `node-N.SUFFIX`, and starts it again.
fn copy_while_stopped(cluster: &mut Cluster, nodes: &[u16], suffix: &str) {
    for &node in nodes {
        cluster.stop(node);
        copy(cluster, &format!("node-{node}"), &format!("node-{node}.{suffix}"));
        cluster.start_node(node);
        cluster.wait_until_serving();
    }
}
