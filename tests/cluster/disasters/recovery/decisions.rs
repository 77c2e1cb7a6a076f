//! Decisions that were only signed, and restrictions that a key must not outrun, in one restore.

use super::{
    PLAINTEXT, RESTORE_TOGETHER, Reader, appoint_custodians, assert_opens, file, quorate,
    runbook::{admit_leaver, order},
    wipe_servers,
};
use crate::keys::holders::{assert_has, ends};
use quorate_tests::{Cluster, eventually, left_pending, ok, stderr};
use std::fs;

const ALICE: &str = "operator-1";
const BOB: &str = "operator-2";
const REFUSED: i32 = 3;

#[test]
#[ignore = "long"]
fn restore_keeps_exactly_what_was_in_effect() {
    let mut cluster = Cluster::of(3).threshold(2).operators(3).start();
    let [files, vetoed, living, frozen] = ["files", "vetoed", "living", "frozen"].map(|key| {
        order(
            &cluster,
            &format!("key create {key} --purpose decrypt --client client --quick-deletion"),
        );
        cluster.encrypt(key, PLAINTEXT.as_bytes())
    });
    admit_leaver(&cluster, &files);
    let stale = delete_namesake(&cluster);
    order(&cluster, &appoint_custodians(&cluster));
    decide(&cluster);
    let backup = file(&cluster, "backup");
    ok(&quorate(&cluster, ALICE, &format!("backup fetch {backup}")));
    order(&cluster, "key rotate files");
    let guide = ok(&quorate(&cluster, ALICE, &format!("--output json recovery plan {backup}")));
    let guide: serde_json::Value = serde_json::from_str(&guide).unwrap();
    assert_eq!(guide["saved"].as_array().unwrap().len(), 5, "the coordinator has the new version");
    assert_eq!(guide["partly_signed_withdrawals"].as_array().unwrap().len(), 0);
    assert_has(&ok(&quorate(&cluster, ALICE, "recovery plan")), "backup fetch");
    let roster = file(&cluster, "unused.roster");
    let remove = format!("cluster operator remove operator-3 --yes --roster-out {roster}");
    left_pending(&quorate(&cluster, ALICE, &remove));
    left_pending(&quorate(&cluster, BOB, &format!("cluster sign {roster} --yes")));
    let guide = quorate(&cluster, ALICE, &format!("recovery plan {backup} {roster}"));
    assert_has(&format!("{}{}", ok(&guide), stderr(&guide)), "may never have taken effect");
    fs::write(file(&cluster, "backup/roster.json"), "").unwrap();
    assert!(!quorate(&cluster, ALICE, &format!("backup verify {backup} --check")).status.success());
    let home = file(&cluster, "home");
    ok(&quorate(
        &cluster,
        ALICE,
        &format!("client keygen --name c --dir {home} --roster {backup}"),
    ));
    ok(&quorate(&cluster, ALICE, &format!("backup fetch {backup}")));
    wipe_servers(&mut cluster);

    let mut reader = Reader::new(&mut cluster, &RESTORE_TOGETHER);
    reader.stop_after("recovery run");
    for key in ["files", "vetoed", "frozen"] {
        order(reader.cluster, &format!("key enable {key}"));
    }
    let holds = || ok(&quorate(reader.cluster, ALICE, "--output json freeze list"));
    assert_eq!(holds(), holds(), "a hold that changes has no ID");
    for _ in [ALICE, BOB] {
        assert_has(&ends(&reader.cluster.decrypt(&files), REFUSED), "recovery confirm");
        assert_has(&ok(&quorate(reader.cluster, ALICE, "freeze list")), "a recovery at node-1");
        let refused = stderr(&quorate(reader.cluster, ALICE, "freeze lift none"));
        assert_has(&refused, "(quorate recovery confirm)");
        let report = reader.stop_after("recovery confirm");
        assert!(report.contains("IN DOUBT") && !report.contains("erases"), "{report}");
    }

    reader.finish();
    assert_has(&ok(&quorate(&cluster, ALICE, "cooling-off show")), "vetoed");
    assert_has(&ends(&cluster.decrypt(&frozen), REFUSED), "burglary");
    assert_opens(&cluster, &vetoed);
    cluster.give_roster("leaver");
    assert_eq!(ok(&cluster.quorate("leaver", &["decrypt"], &files)), PLAINTEXT);
    assert!(!cluster.quorate("leaver", &["decrypt"], &vetoed).status.success());
    assert_has(&ok(&quorate(&cluster, ALICE, "key show vetoed")), "987");
    assert_has(&ends(&cluster.decrypt(&living), REFUSED), "disabled");
    order(&cluster, "key enable living");
    assert_opens(&cluster, &living);
    order(&cluster, "key create reused --purpose decrypt --client client");
    assert!(!quorate(&cluster, ALICE, &format!("order submit {stale}")).status.success());
    assert_opens(&cluster, &cluster.encrypt("reused", PLAINTEXT.as_bytes()));
    let created = quorate(&cluster, ALICE, "key create new --purpose decrypt --client client");
    assert_has(&stderr(&created), "a recovery has paused backups");
}

/// Freezes and deletes the key `reused`. Returns the file of an unsubmitted order that disables it.
fn delete_namesake(cluster: &Cluster) -> String {
    order(cluster, "key create reused --purpose decrypt --client client --quick-deletion");
    let stale = file(cluster, "stale.order");
    left_pending(&quorate(cluster, BOB, &format!("key disable reused --order-out {stale}")));
    left_pending(&quorate(cluster, ALICE, &format!("order sign {stale} --yes")));
    ok(&quorate(cluster, ALICE, "freeze key reused --reason leak"));
    order(cluster, "key schedule-deletion reused --after 2s --yes");
    eventually("the deletion", || {
        !ok(&quorate(cluster, ALICE, "key list")).contains("pending-deletion")
    });
    stale
}

/// Leaves a vetoed grant, an unsubmitted deletion, a withdrawn proposal and one operator's freeze.
fn decide(cluster: &Cluster) {
    let propose = |home: &str, line: &str| {
        let printed = left_pending(&quorate(cluster, home, line));
        let (_, id) = printed.split_once("order approve ").unwrap();
        id.split(|c: char| !c.is_ascii_hexdigit()).next().unwrap().to_owned()
    };
    order(cluster, "cooling-off set 48h --key vetoed");
    // Neither signer confirms first, so only the backup can bring its withdrawal into the plan.
    let grant =
        propose("operator-3", "key grant vetoed --client client --client leaver --per-day 987");
    quorate(cluster, BOB, &format!("order approve {grant} --yes"));
    ok(&quorate(cluster, ALICE, &format!("order veto {grant}")));

    let unused = file(cluster, "unused.order");
    let delete = format!("key schedule-deletion living --after 1s --yes --order-out {unused}");
    left_pending(&quorate(cluster, BOB, &delete));
    left_pending(&quorate(cluster, ALICE, &format!("order sign {unused} --yes")));

    let mistake = propose(ALICE, "key disable files");
    ok(&quorate(cluster, ALICE, &format!("order reject {mistake} --reason mistake")));
    ok(&quorate(cluster, ALICE, "freeze key frozen --reason burglary"));
}
