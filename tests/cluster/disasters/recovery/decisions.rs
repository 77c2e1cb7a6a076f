//! Decisions that were only signed, and restrictions that a key must not outrun, in one restore.

use super::{
    PLAINTEXT, RESTORE_TOGETHER, Reader, appoint_custodians, assert_opens, file,
    late::{administer, after, prepare},
    quorate,
    runbook::{admit_leaver, order, stop_backups},
    wipe_servers,
};
use crate::keys::holders::{assert_has, ends};
use quorate_tests::{Cluster, eventually, left_pending, ok, stderr};
use std::fs;

const ALICE: &str = "operator-1";
const BOB: &str = "operator-2";
const USAGE: i32 = 2;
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
    let freeze = decide(&cluster);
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
    // The key `living` stays in doubt.
    reader.stays_unconfirmed = true;
    reader.add_option("recovery confirm", &format!("--keep {freeze}"));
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
    stop_backups(&cluster);
    order(&cluster, "key create reused --purpose decrypt --client client");
    assert!(!quorate(&cluster, ALICE, &format!("order submit {stale}")).status.success());
    assert_opens(&cluster, &cluster.encrypt("reused", PLAINTEXT.as_bytes()));
}

#[test]
#[ignore = "ci"]
fn recovery_leaves_proposals_and_backups_to_operators() {
    let mut cluster = Cluster::of(3).threshold(2).operators(3).start();
    let give = |cluster: &Cluster, line: &str| {
        let id = after(&printed(&quorate(cluster, ALICE, line)), "order approve ");
        quorate(cluster, BOB, &format!("order approve {id} --yes"))
    };
    ok(&give(&cluster, "key create files --purpose decrypt --client client"));
    let files = cluster.encrypt("files", PLAINTEXT.as_bytes());
    ok(&give(&cluster, &appoint_custodians(&cluster)));
    let [approval, wait] =
        ["key require-approval files --approver operator-3", "cooling-off set 14d --key files"]
            .map(|line| after(&printed(&quorate(&cluster, ALICE, line)), "order approve "));

    fs::write(cluster.home("node-3/frozen"), "").unwrap();
    let (codes, dir) = (prepare(&mut cluster, "old", &[1, 2, 3]), file(&cluster, "old"));
    let plan = quorate(&cluster, ALICE, &format!("recovery plan {dir}.offers --out {dir}"));
    let digits = after(&printed(&plan), "\nrecovery ");
    quorate(&cluster, BOB, &format!("recovery sign {dir} --node-codes {codes} --yes"));
    for node in 1..=3 {
        administer(&cluster, node, Some("old"), &["deal", &dir, "--consent", &digits]);
        cluster.start_node(node);
    }
    let run = format!("recovery run {dir}");
    eventually("the run", || quorate(&cluster, ALICE, &run).status.success());

    let confirm = |home, options: &str| {
        quorate(&cluster, home, &format!("recovery confirm {dir} --yes{options}"))
    };
    for options in [String::new(), format!(" --drop {approval}")] {
        let refusal = ends(&confirm(ALICE, &options), USAGE);
        assert_has(refusal.split_once("were in force: ").unwrap().1, &wait[..8]);
    }
    assert!(!fs::exists(format!("{dir}/confirm/{ALICE}.qvol")).unwrap(), "nothing is signed");
    let both = confirm(ALICE, &format!(" --drop {approval} --drop {wait} --keep {wait}"));
    assert_has(&stderr(&both), "both kept and dropped");
    let chosen = format!(" --drop {approval} --keep {wait}");
    assert_has(&printed(&confirm(ALICE, &chosen)), &format!("--keep {wait}"));
    ends(&confirm(BOB, ""), USAGE);
    ok(&confirm(BOB, &chosen));
    cluster.wait_until_serving();
    assert_opens(&cluster, &files);
    assert_has(&ok(&quorate(&cluster, ALICE, "cooling-off show")), "files");
    assert_has(&ok(&quorate(&cluster, ALICE, "freeze list")), "administrator of node-3");
    fs::remove_file(cluster.home("node-3/frozen")).unwrap();

    let refused = give(&cluster, "key create new --purpose decrypt --client client");
    assert!(!refused.status.success());
    assert_has(&printed(&refused), "backups are paused since a recovery");
    assert!(!cluster.client(&["encrypt", "--key", "new"], b"unsaved").status.success());
    stop_backups(&cluster);
    ok(&give(&cluster, "key create later --purpose decrypt --client client"));
}

fn printed(output: &std::process::Output) -> String {
    format!("{}{}", stderr(output), String::from_utf8_lossy(&output.stdout))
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
/// Returns the freeze.
fn decide(cluster: &Cluster) -> String {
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
    let frozen = quorate(cluster, ALICE, "--output json freeze key frozen --reason burglary");
    quorate_tests::json(&frozen)["order"].as_str().unwrap().to_owned()
}
