//! A recovery under the owner's rule: 3 of 4, with the own nodes 1 and 2.

use super::{
    PLAINTEXT, Reader, assert_opens, file, quorate,
    route::RESCUE,
    runbook::{order, snapshot},
};
use crate::keys::holders::{assert_has, copy};
use quorate_tests::{Cluster, binary, json, left_pending, ok, stderr};
use serde_json::json;
use std::{
    fs,
    process::{Command, Output},
};

const ALICE: &str = "operator-1";
const BOB: &str = "operator-2";
const OTHER_PROVIDER: &str = "has node 1 as an own node, and its successor has another provider";

#[test]
#[ignore = "long"]
fn recovery_keeps_own_nodes_with_their_owner() {
    let mut cluster = Cluster::of(4).threshold(3).operators(3).start();
    order(&cluster, "key create files --purpose decrypt --client client");
    order(&cluster, "key create moved --purpose decrypt --client client --threshold 2");
    order(&cluster, "key create unmoved --purpose decrypt --client client --threshold 2");
    let ciphertext = cluster.encrypt("files", PLAINTEXT.as_bytes());
    (1..=4).for_each(|node| snapshot(&cluster, node));
    for home in [ALICE, BOB] {
        copy(&cluster, home, &format!("{home}.old"));
    }
    order(&cluster, "cluster owner --own 1,2");
    for home in [ALICE, BOB] {
        assert_has(&ok(&quorate(&cluster, home, "cluster owner")), "the own nodes enforce it");
    }
    copy(&cluster, ALICE, "before-the-move");
    order(&cluster, "share reshare moved --threshold 3 --yes");
    (1..=4).for_each(|node| cluster.kill(node));
    old_sources_hide_the_rule_in_vain(&cluster);
    old_committee_needs_consent(&cluster);

    let mut reader = Reader::new(&mut cluster, &RESCUE);
    reader.stop_before("recovery plan offers");
    let offers = [2, 3, 4].map(|node| file(reader.cluster, &format!("offers/node-{node}.qvol")));
    let (offers, short) = (offers.join(" "), file(reader.cluster, "short"));
    // This home knows the rule only from the offers.
    let plan = format!("recovery plan {offers} --without 1 --acknowledge-fragile --out {short}");
    refuses(
        &quorate(reader.cluster, "operator-3", &plan),
        "needs 2 own nodes in the roster, got 1",
    );
    // Today's disks show that this key never came under the rule, so it needs no waiver.
    assert_has(&reader.stop_after("recovery plan offers"), "`quorate share reshare`: unmoved");
    assert_has(&reader.stop_after("recovery confirm"), "keys need one of the owner's nodes");
    reader.finish();

    assert_opens(&cluster, &ciphertext);
    let rule = &json(&quorate(&cluster, ALICE, "--output json cluster owner"))["owner"];
    assert_eq!((&rule["own"], &rule["confirmed"]), (&json!([1, 2]), &json!(true)), "{rule}");
    refuses(&quorate(&cluster, ALICE, "share reshare files --threshold 2"), "the nearest shape");
}

/// Plans from the snapshots before the rule, with node 1 at a provider.
fn old_sources_hide_the_rule_in_vain(cluster: &Cluster) {
    let (offers, dir) = (file(cluster, "old-offers"), file(cluster, "rented"));
    fs::create_dir(&offers).unwrap();
    let codes = [1, 2, 3, 4].map(|node| {
        let mut prepare = administrator(cluster, "prepare", node, &format!("snapshot-{node}"));
        prepare.args(["--out", &format!("{offers}/{node}.qvol")]);
        prepare.args(["--provider", "Rented"].into_iter().filter(|_| node == 1));
        digits(&ok(&prepare.output().unwrap()), "code ")
    });
    let plan = format!("recovery plan {offers} --out {dir}");
    let sign = format!("recovery sign {dir} --node-codes {} --yes", codes.join(","));
    refuses(&quorate(cluster, ALICE, &plan), OTHER_PROVIDER);
    let recovery = digits(&left_pending(&quorate(cluster, "operator-1.old", &plan)), "recovery ");
    refuses(&quorate(cluster, BOB, &sign), OTHER_PROVIDER);
    left_pending(&quorate(cluster, "operator-2.old", &sign));
    let mut deal = administrator(cluster, "deal", 2, "node-2");
    refuses(&deal.args([&dir, "--consent", &recovery]).output().unwrap(), OTHER_PROVIDER);
}

/// Plans from the same snapshots with node 1 at its owner. They have `moved` as 2 of 4.
fn old_committee_needs_consent(cluster: &Cluster) {
    let offers = file(cluster, "old-offers");
    fs::remove_dir_all(cluster.home("rented-1")).unwrap();
    let mut prepare = administrator(cluster, "prepare", 1, "snapshot-1");
    ok(&prepare.args(["--out", &format!("{offers}/1.qvol")]).output().unwrap());
    let plan = format!("recovery plan {offers} --out {}", file(cluster, "outside"));
    refuses(&quorate(cluster, "before-the-move", &plan), "key moved: the owner's rule demands");
    let waived = quorate(cluster, "before-the-move", &format!("{plan} --danger-concentrated"));
    assert_has(
        &left_pending(&waived),
        "outside the owner's rule until you run `quorate share reshare`: moved",
    );
}

fn administrator(cluster: &Cluster, step: &str, node: u16, disk: &str) -> Command {
    let mut command = Command::new(binary("quorate-node"));
    command.args(["recovery", step, "--home"]).arg(cluster.home(&format!("rented-{node}")));
    if step == "prepare" {
        command.arg("--kek-file").arg(cluster.home(&format!("rented-{node}.kek")));
    }
    command.arg("--from").arg(cluster.home(disk));
    command
}

/// Returns the 16 digits after a word at the start of a line.
fn digits(printed: &str, word: &str) -> String {
    let found = printed.lines().filter_map(|line| line.strip_prefix(word)?.get(..16));
    let mut found = found.filter(|digits| digits.bytes().all(|b| b.is_ascii_hexdigit()));
    found.next().unwrap_or_else(|| panic!("no {word}in: {printed}")).to_owned()
}

#[track_caller]
fn refuses(output: &Output, words: &str) {
    assert!(!output.status.success(), "{}", stderr(output));
    assert_has(&stderr(output), words);
}
