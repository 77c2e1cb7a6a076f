//! A coordinator answers the leader of a recovery with what was true earlier, one method at a time.

use super::{
    PLAINTEXT, appoint_custodians, assert_opens, file,
    late::{administer, after, prepare},
    quorate, restrictions,
    runbook::order,
};
use crate::keys::holders::copy;
use quorate_tests::{Cluster, Defect, Tap, eventually, json, left_pending, ok, stderr};
use std::{fs, process::Output};

const ALICE: &str = "operator-1";
const BOB: &str = "operator-2";
/// Alice's second home, which has no pin of anything that the coordinator conceals.
const LEADER: &str = "twin";

#[test]
#[ignore = "long"]
fn older_records_change_no_rescue() {
    recover_despite_older_records(&[1, 2, 3]);
}

#[test]
#[ignore = "long"]
fn older_records_change_no_restore() {
    recover_despite_older_records(&[]);
}

fn recover_despite_older_records(disks: &[u16]) {
    let mut cluster = Cluster::of(3).threshold(2).operators(3).start();
    let (tap, [first, second, closed]) = outdate(&cluster);
    let (dir, backup) = (file(&cluster, "next"), file(&cluster, "backup"));
    ok(&quorate(&cluster, ALICE, "backup status --wait"));
    ok(&quorate(&cluster, ALICE, &format!("backup fetch {backup}")));
    // A copy of an earlier release has no signed list.
    fs::remove_file(format!("{backup}/fetched.qvol")).unwrap();
    let codes = prepare(&mut cluster, "next", disks);
    let backup = if disks.is_empty() { format!(" {backup}") } else { String::new() };

    let plan = format!("recovery plan {dir}.offers{backup}");
    sweep(&cluster, &tap, &format!("--output json {plan}"), |output| {
        output.status.success().then(|| json(output)).map(|guide| {
            assert_eq!(guide["saved"].as_array().unwrap().len(), 4, "{guide}");
            ["saved", "lost", "doubts"].map(|part| guide[part].to_string()).concat()
        })
    });
    tap.set_defect(Defect::Outdated(""));
    let digits = after(
        &left_pending(&quorate(&cluster, LEADER, &format!("{plan} --out {dir}"))),
        "\nrecovery ",
    );
    left_pending(&quorate(
        &cluster,
        BOB,
        &format!("recovery sign {dir} --node-codes {codes} --yes"),
    ));
    for node in 1..=3 {
        let old = disks.contains(&node).then_some("next");
        administer(&cluster, node, old, &["deal", &dir, "--consent", &digits]);
        cluster.start_node(node);
    }
    for custodian in ["carol", "dave"].into_iter().filter(|_| disks.is_empty()) {
        let page = file(&cluster, &format!("{custodian}.page"));
        let deal = format!("custodian deal {dir} --paper {page} --consent {digits}");
        ok(&quorate(&cluster, custodian, &deal));
    }

    // Whatever these attempts change must be right, as the end shows.
    let run = format!("recovery run {dir}");
    for method in ["", "Keys/"] {
        tap.set_defect(Defect::Outdated(method));
        println!("{run}, {method}: {}", quorate(&cluster, LEADER, &run).status);
    }
    tap.set_defect(Defect::Record);
    eventually("the run", || quorate(&cluster, LEADER, &run).status.success());
    let confirm = format!("recovery confirm {dir}");
    let methods = sweep(&cluster, &tap, &confirm, |output| {
        let text = stderr(output);
        let review = text.get(text.find("in force before")?..text.find("Repeat any missing")?)?;
        Some(review.to_owned())
    });
    let confirm = format!("{confirm} --yes");
    left_pending(&quorate(&cluster, BOB, &confirm));
    // The nodes' board comes first, since the first success leaves the others little to conceal.
    for method in ["Board/"].into_iter().chain(methods) {
        tap.set_defect(Defect::Outdated(method));
        println!("{confirm}, {method}: {}", quorate(&cluster, LEADER, &confirm).status);
    }
    tap.set_defect(Defect::None);
    ok(&quorate(&cluster, LEADER, &confirm));

    cluster.wait_until_serving();
    restrictions::assert_rules_are_back(&cluster);
    assert_eq!(restrictions::freezes(&cluster).len(), 1);
    assert_opens(&cluster, &first);
    assert_opens(&cluster, &second);
    assert!(!cluster.decrypt(&closed).status.success(), "a withdrawn grant is back");
    cluster.kill(3);
    assert!(!cluster.decrypt(&first).status.success(), "the lower threshold is back");
}

/// Records the coordinator's answers, and then changes the roster, a threshold, a version, a grant and
/// the restrictions. Returns ciphertexts of both versions of one key, and of the key without a grant.
fn outdate(cluster: &Cluster) -> (Tap, [Vec<u8>; 3]) {
    let [first, closed] = ["files", "closed"].map(|key| {
        order(cluster, &format!("key create {key} --purpose decrypt --client client"));
        cluster.encrypt(key, PLAINTEXT.as_bytes())
    });
    order(cluster, &appoint_custodians(cluster));
    copy(cluster, ALICE, LEADER);
    let (tap, older) = (Tap::before(cluster, &[LEADER]), file(cluster, "older"));
    tap.set_defect(Defect::Record);
    let (fetch, guide) = (format!("backup fetch {older}"), format!("recovery plan {older}"));
    for line in [&fetch, &guide, "share status --prove", "key show closed", "freeze list", "doctor"]
    {
        ok(&quorate(cluster, LEADER, line));
    }

    let roster = file(cluster, "next.roster");
    left_pending(&quorate(cluster, ALICE, &format!("cluster seal --yes --roster-out {roster}")));
    left_pending(&quorate(cluster, BOB, &format!("cluster sign {roster} --yes")));
    ok(&quorate(cluster, BOB, &format!("cluster submit {roster}")));
    cluster.wait_until_serving();
    order(cluster, "share reshare files --threshold 3 --acknowledge-fragile");
    order(cluster, "key rotate files");
    order(cluster, "key ungrant closed --client client");
    restrictions::restrict(cluster);
    (tap, [first, cluster.encrypt("files", PLAINTEXT.as_bytes()), closed])
}

/// Runs a command that signs nothing, once for each method that it calls and once for all of them. It
/// must refuse, or show what it shows with an honest coordinator. Returns those methods.
fn sweep(
    cluster: &Cluster,
    tap: &Tap,
    line: &str,
    shown: impl Fn(&Output) -> Option<String>,
) -> Vec<&'static str> {
    tap.set_defect(Defect::Record);
    drop(tap.take_methods());
    let honest = quorate(cluster, LEADER, line);
    let honest = shown(&honest).unwrap_or_else(|| panic!("{line}: {}", stderr(&honest)));
    let methods: Vec<&str> = tap.take_methods().into_iter().map(|method| &*method.leak()).collect();
    assert!(!methods.is_empty());
    for method in methods.iter().copied().chain([""]) {
        tap.set_defect(Defect::Outdated(method));
        let output = quorate(cluster, LEADER, line);
        println!("{line}, {method}: {:?}", shown(&output).map(|_| "shown"));
        match shown(&output) {
            Some(text) => assert_eq!(text, honest, "{method}"),
            None => assert!(!output.status.success() && output.status.code() != Some(101)),
        }
    }
    methods
}
