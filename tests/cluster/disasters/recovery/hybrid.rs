//! Hybrid keys in drills, in a backup, and after a total loss.

use super::{
    PLAINTEXT, RESTORE_ALONE, Reader, appoint_custodians, assert_opens, file, quorate, wipe_servers,
};
use crate::keys::holders::{assert_has, ends};
use quorate_tests::{Cluster, eventually, json, ok};
use serde_json::json;

const OPERATOR: &str = "operator-1";
const NO_QUORUM: i32 = 4;
const ATTENTION: i32 = 6;

#[test]
#[ignore = "long"]
fn hybrid_keys_outlast_a_total_loss() {
    let mut cluster = Cluster::of(5).threshold(3).start();
    let order = |cluster: &Cluster, line: &str| ok(&quorate(cluster, OPERATOR, line));
    // One key is older than the backups, and the other is backed up at its birth.
    order(&cluster, "key create wrap --purpose wrap --hybrid --client client");
    // Four dealers suffice, and the fifth is asked again.
    cluster.stop(5);
    ends(&quorate(&cluster, OPERATOR, &appoint_custodians(&cluster)), NO_QUORUM);
    wait_for_dealers(&cluster, 4);
    cluster.start_node(5);
    cluster.wait_until_serving();
    wait_for_dealers(&cluster, 5);
    order(&cluster, "key create decrypt --purpose decrypt --hybrid --client client");
    let sealed = ["wrap", "decrypt"].map(|key| cluster.encrypt(key, PLAINTEXT.as_bytes()));
    drills_count_seats_and_agreement(&cluster);

    let backup = file(&cluster, "backup");
    order(&cluster, &format!("backup fetch {backup}"));
    let verified = order(&cluster, &format!("backup verify {backup} --check"));
    assert_has(&verified, "2 versions from 5 dealers, of whom 4 are needed");
    let check = format!("custodian check {backup} --paper {}", file(&cluster, "erin.page"));
    assert_has(&ok(&quorate(&cluster, "erin", &check)), "2 versions");
    let drill = format!("--output json drill restore {backup} --check");
    let drill = json(&quorate(&cluster, OPERATOR, &drill));
    assert_eq!(drill["scratch"]["restored"], true);
    assert_eq!(drill["scratch"]["keys"].to_string().matches("hybrid-").count(), 2, "{drill}");

    order(&cluster, "share refresh --all");
    wipe_servers(&mut cluster);
    Reader::new(&mut cluster, &RESTORE_ALONE).finish();
    sealed.iter().for_each(|ciphertext| assert_opens(&cluster, ciphertext));
    order(&cluster, "share refresh --all");
    assert_opens(&cluster, &cluster.encrypt("wrap", PLAINTEXT.as_bytes()));
    cluster.kill(1);
    cluster.kill(2);
    sealed.iter().for_each(|ciphertext| assert_opens(&cluster, ciphertext));
}

fn wait_for_dealers(cluster: &Cluster, dealers: usize) {
    eventually("the backup", || {
        let fetch = format!("backup fetch {}", file(cluster, "backup"));
        let report = quorate(cluster, OPERATOR, &fetch).stdout;
        String::from_utf8_lossy(&report).contains(&format!("from {dealers} dealers"))
    });
}

fn drills_count_seats_and_agreement(cluster: &Cluster) {
    let drill = |line: &str| quorate(cluster, "client", line);
    let seized = json(&drill("--output json drill seize 1 3 5 --key wrap"));
    assert_eq!(seized["exposed"], 1);
    assert_eq!(
        seized["hybrid"],
        json!([{ "key": "wrap", "version": 1, "seats": 3, "threshold": 3 }])
    );
    assert_eq!(seized["keys"][0]["attempts"][1]["request"]["outcome"], "not-tried");

    assert_eq!(json(&drill("--output json drill lose 1 --check"))["proven"], 2);
    let lost = ends(&drill("drill lose 1 2 --check"), ATTENTION);
    assert_has(&lost, "3, needs 3 (4 to wrap)  UNWRAPS ONLY");
    assert_has(&lost, "None of 2 key versions would be out of reach; 1 key would STOP WRAPPING");
}
