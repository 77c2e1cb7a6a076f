//! A destroyed version in reports, in a backup that still holds it, and after a total loss.

use super::{
    PLAINTEXT, RESTORE_ALONE, Reader, appoint_custodians, assert_opens, file, quorate, wipe_servers,
};
use crate::keys::holders::assert_has;
use quorate_tests::{Cluster, eventually, ok};

const OPERATOR: &str = "operator-1";

#[test]
#[ignore = "long"]
fn destroyed_version_is_missed_by_nothing_and_stays_out() {
    let mut cluster = Cluster::of(3).threshold(2).start();
    let order = |cluster: &Cluster, line: &str| ok(&quorate(cluster, OPERATOR, line));
    order(&cluster, &appoint_custodians(&cluster));
    order(&cluster, "key create data --purpose wrap --hybrid --quick-deletion --client client");
    let first = cluster.encrypt("data", PLAINTEXT.as_bytes());
    order(&cluster, "key rotate data");
    order(&cluster, "share schedule data --every 1d");
    let second = cluster.encrypt("data", PLAINTEXT.as_bytes());
    let asked =
        quorate(&cluster, OPERATOR, "key schedule-deletion data --version 1 --after 1s --yes");
    ok(&asked);
    assert_has(&String::from_utf8_lossy(&asked.stderr), "no deletion reaches a backup");
    assert!(!String::from_utf8_lossy(&asked.stderr).contains("age recipient"), "it wraps");
    eventually("the receipts", || {
        order(&cluster, "key show data").matches("(signed receipt)").count() == 3
    });

    let backup = file(&cluster, "backup");
    assert_has(&order(&cluster, "key show data"), "destroyed versions stay in earlier backups");
    assert_has(&order(&cluster, "who-owns data"), "version 1  destroyed: signed receipts of");
    order(&cluster, &format!("backup fetch {backup}"));
    order(&cluster, &format!("backup verify {backup} --check"));
    for line in ["share status data", "share schedule data --every 2d", "drill lose 1"] {
        let text = order(&cluster, line);
        assert!(!text.contains("version 1") && !text.contains("data  1"), "{line}: {text}");
    }

    wipe_servers(&mut cluster);
    Reader::new(&mut cluster, &RESTORE_ALONE).finish();
    assert_opens(&cluster, &second);
    assert_has(&String::from_utf8_lossy(&cluster.decrypt(&first).stderr), "does not have");
    assert!(!order(&cluster, "key show data").contains("NO RECEIPT"));
    let refreshed = order(&cluster, "share refresh data --yes");
    assert!(!refreshed.contains("version 1"), "{refreshed}");
}
