//! What a backup may not lose on its way, and what it may not bring back.

use super::{
    PLAINTEXT, RESTORE_TOGETHER, Reader, appoint_custodians, assert_opens, file, late::after,
    quorate, restrictions::freezes, runbook::order, wipe_servers,
};
use crate::keys::holders::{assert_has, copy, ends};
use quorate_board::lasting::Lasting;
use quorate_recovery::{Manifest, Remains};
use quorate_tests::{Cluster, exited, json, left_pending, ok, stderr};
use std::fs;

const ALICE: &str = "operator-1";
const BOB: &str = "operator-2";
const VERIFICATION: i32 = 5;

#[test]
#[ignore = "long"]
fn restore_has_exactly_the_freezes_in_force() {
    let mut cluster = Cluster::of(3).threshold(2).operators(3).start();
    order(&cluster, "key create files --purpose decrypt --client client");
    order(&cluster, "key create vault --purpose decrypt --client client");
    let ciphertext = cluster.encrypt("files", PLAINTEXT.as_bytes());
    order(&cluster, &appoint_custodians(&cluster));
    let [lifted, _] = ["files", "vault"].map(|key| {
        decide(&cluster, &format!("freeze key {key} --reason burglary"), &[BOB, "operator-3"])
    });
    let fetch = format!("--output json backup fetch {}", file(&cluster, "backup"));
    let earlier = json(&quorate(&cluster, ALICE, &fetch))["code"].as_str().unwrap().to_owned();
    decide(&cluster, &format!("freeze lift {lifted}"), &["operator-3", BOB]);
    let roster = file(&cluster, "next.roster");
    let remove = format!("cluster operator remove operator-3 --yes --roster-out {roster}");
    left_pending(&quorate(&cluster, ALICE, &remove));
    left_pending(&quorate(&cluster, BOB, &format!("cluster sign {roster} --yes")));
    ok(&quorate(&cluster, BOB, &format!("cluster submit {roster}")));
    cluster.wait_until_serving();
    let code = json(&quorate(&cluster, ALICE, &fetch))["code"].as_str().unwrap().to_owned();
    assert_ne!(code, earlier);
    wipe_servers(&mut cluster);

    let mut reader = Reader::new(&mut cluster, &RESTORE_TOGETHER);
    reader.stop_before("recovery plan offers");
    removed_freezes_are_noticed(reader.cluster, &code);
    unlisted_copy_is_covered(reader.cluster, &code, reader.variable("CODES"));
    earlier_offer_is_named(reader.cluster);
    let whole = format!("backup {code}: whole, as {ALICE} has fetched it");
    assert_has(&reader.stop_after("recovery plan offers"), &whole);
    assert_has(&reader.stop_after("recovery sign"), &whole);
    reader.finish();
    assert_opens(&cluster, &ciphertext);
    assert_eq!(freezes(&cluster).len(), 1);
}

fn removed_freezes_are_noticed(cluster: &Cluster, code: &str) {
    copy(cluster, "desk/backup", "desk/changed");
    let [offers, changed, dir] = ["offers", "changed", "tried"].map(|name| file(cluster, name));
    for entry in fs::read_dir(format!("{changed}/state")).unwrap() {
        let (path, mut frames) = (entry.unwrap().path(), Remains::default());
        frames.add_volume(&fs::read(&path).unwrap());
        if frames.all::<Lasting>().next().is_some() {
            frames.remove::<Lasting>();
            fs::write(path, frames.to_volume()).unwrap();
        }
    }
    let refused = |line: &str| ends(&quorate(cluster, ALICE, line), VERIFICATION);
    let verify = format!("backup verify {changed}");
    let plan = format!("recovery plan {offers} {changed} --out {dir}");
    assert_has(&refused(&verify), "lacks a part of what operator-1 has fetched");
    assert_has(&refused(&plan), "the backup has lost a part");

    fs::remove_file(format!("{changed}/fetched.qvol")).unwrap();
    assert_has(&refused(&verify), "does not match its name");
    let shown = refused(&format!("{plan} --backup-code {code}"));
    assert_has(&shown, "no operator's fetch vouches");
    assert_has(&shown, "no whole backup with the code");
}

/// Checks that the digits of a recovery cover a copy without a signed list, as earlier releases made them.
fn unlisted_copy_is_covered(cluster: &Cluster, code: &str, node_codes: &str) {
    copy(cluster, "desk/backup", "desk/unlisted");
    let [offers, unlisted, dir, page] =
        ["offers", "unlisted", "covered", "carol.page"].map(|name| file(cluster, name));
    fs::remove_file(format!("{unlisted}/fetched.qvol")).unwrap();
    // The real homes must not pledge themselves to this plan.
    copy(cluster, ALICE, "author");
    copy(cluster, BOB, "signer");
    let plan = left_pending(&quorate(
        cluster,
        "author",
        &format!("recovery plan {offers} {unlisted} --out {dir}"),
    ));
    assert_has(&plan, &format!("no operator's fetch vouches for backup {code}"));
    assert_has(&plan, "An operator with that release upgrades quorate first");
    assert!(!plan.contains("WARNING: the codes of release"), "{plan}");
    let sign = format!("recovery sign {dir} --node-codes {node_codes} --yes");
    let deal =
        format!("custodian deal {dir} --paper {page} --consent {}", after(&plan, "\nrecovery "));
    let path = format!("{dir}/plan.qvol");
    let whole = fs::read(&path).unwrap();
    for (party, line, code) in [("signer", sign, 9), ("carol", deal, 0)] {
        let mut frames = Remains::default();
        frames.add_volume(&whole);
        frames.remove::<Lasting>();
        fs::write(&path, frames.to_volume()).unwrap();
        assert_has(&stderr(&quorate(cluster, party, &line)), "it was changed");
        fs::write(&path, &whole).unwrap();
        exited(&quorate(cluster, party, &line), code);
    }
}

fn earlier_offer_is_named(cluster: &Cluster) {
    copy(cluster, "desk/offers", "desk/earlier");
    copy(cluster, ALICE, "author");
    let [offers, backup, dir] = ["earlier", "backup", "mixed"].map(|name| file(cluster, name));
    let (path, mut frames) = (format!("{offers}/node-2.qvol"), Remains::default());
    frames.add_volume(&fs::read(&path).unwrap());
    frames.remove::<Manifest>();
    fs::write(path, frames.to_volume()).unwrap();
    let plan = left_pending(&quorate(
        cluster,
        "author",
        &format!("recovery plan {offers} {backup} --out {dir}"),
    ));
    assert_has(&plan, "upgrade quorate-node and plan with new offers of: node-2\n");
}

/// Has the first signer propose something, and the other approve it. Returns its ID.
pub(super) fn decide(cluster: &Cluster, line: &str, operators: &[&str; 2]) -> String {
    approve(cluster, line, operators, 0)
}

/// Does [`decide`] for an approval that ends with this exit code.
pub(super) fn approve(
    cluster: &Cluster,
    line: &str,
    [first, second]: &[&str; 2],
    code: i32,
) -> String {
    let proposed = quorate(cluster, first, &format!("--output json {line}"));
    let proposed: serde_json::Value = serde_json::from_slice(&proposed.stdout).unwrap();
    let id = proposed["order"].as_str().unwrap();
    exited(&quorate(cluster, second, &format!("order approve {id} --yes")), code);
    id.to_owned()
}
