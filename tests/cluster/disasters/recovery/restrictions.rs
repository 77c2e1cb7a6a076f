//! Freezes, rules and mandates that a recovery must not drop unseen.

use super::{quorate, runbook::order};
use crate::keys::holders::assert_has;
use quorate_tests::{Cluster, eventually, left_waiting, ok};
use std::fs;

/// Creates the key `vault` with an approval rule, a cooling-off, and a freeze. Returns the freeze.
pub(super) fn restrict(cluster: &Cluster) -> String {
    order(cluster, "key create vault --purpose decrypt --client client");
    order(cluster, "key require-approval vault --approver operator-3");
    order(cluster, "key require-approval vault --approver operator-2");
    order(cluster, "cooling-off set 48h --key vault");
    // The key's cooling-off holds this back, so the rule before it stays in force.
    left_waiting(&super::runbook::submit(cluster, "key require-approval vault --none"));
    let frozen = run(cluster, "--output json freeze key vault --reason burglary");
    let frozen: serde_json::Value = serde_json::from_str(&frozen).unwrap();
    let freeze = frozen["order"].as_str().unwrap();
    ok(&quorate(cluster, "operator-2", &format!("order approve {freeze} --yes")));
    freeze.to_owned()
}

/// Gives a mandate, and waits until the coordinator has copied it without being asked.
pub(super) fn back_up_mandate(cluster: &Cluster) {
    order(cluster, "mandate give shop/ --client client --quota 5");
    eventually("the mandate in the backup", || {
        let files = fs::read_dir(cluster.home("coordinator/backup/state")).unwrap();
        let mut contents = files.filter_map(|file| fs::read(file.ok()?.path()).ok());
        contents.any(|bytes| bytes.windows(5).any(|window| window == b"shop/"))
    });
}

/// Checks that the new nodes obey the rules of [`restrict`], and not the one that was replaced.
pub(super) fn assert_rules_are_back(cluster: &Cluster) {
    assert_has(&run(cluster, "cooling-off show"), "vault");
    let shown = run(cluster, "key show vault");
    assert_has(&shown, "1 of operator-2 for each use");
    assert!(!shown.contains("of operator-3"), "{shown}");
}

/// Returns the lasting freezes that the nodes obey.
pub(super) fn freezes(cluster: &Cluster) -> Vec<String> {
    let listed: serde_json::Value =
        serde_json::from_str(&run(cluster, "--output json freeze list")).unwrap();
    let lasting = listed["freezes"].as_array().unwrap().iter().filter(|f| f["until"].is_null());
    lasting.map(|freeze| freeze["order"].as_str().unwrap().to_owned()).collect()
}

fn run(cluster: &Cluster, line: &str) -> String {
    ok(&quorate(cluster, "operator-1", line))
}
