//! What operators' homes add to a restore from an older copy of the backup.

use super::{
    PLAINTEXT, RESTORE_TOGETHER, Reader, appoint_custodians, assert_opens,
    backup_contents::{approve, decide},
    file,
    late::{administer, after, prepare},
    quorate,
    restrictions::freezes,
    runbook::order,
    wipe_servers,
};
use crate::keys::holders::{assert_has, copy, ends};
use quorate_board::{Notice, Posting, SignedPosting, lasting::Lasting};
use quorate_client::Home;
use quorate_recovery::{Remains, fetch_report::SignedFetch};
use quorate_rpc::room::now;
use quorate_tests::{Cluster, eventually, left_pending, ok, stderr};
use quorate_types::{Format, Millis, Signed};
use std::fs;

const ALICE: &str = "operator-1";
const BOB: &str = "operator-2";
const CAROL: &str = "operator-3";
const REFUSED: i32 = 3;
const VERIFICATION: i32 = 5;
const WAITING: i32 = 8;

#[test]
#[ignore = "long"]
fn older_backup_is_refused_and_keeps_what_its_signers_have_signed() {
    let mut cluster = Cluster::of(3).threshold(2).operators(3).start();
    let [open, frozen, ruled, halted] = ["open", "frozen", "ruled", "halted"].map(|key| {
        order(&cluster, &format!("key create {key} --purpose decrypt --client client"));
        cluster.encrypt(key, PLAINTEXT.as_bytes())
    });
    order(&cluster, &appoint_custodians(&cluster));
    let ended = decide(&cluster, "freeze key open --reason early", &[ALICE, BOB]);
    decide(&cluster, "key require-approval open --approver operator-3", &[ALICE, BOB]);
    let fetch =
        |home, dir| ok(&quorate(&cluster, home, &format!("backup fetch {}", file(&cluster, dir))));
    fetch(ALICE, "backup");
    copy(&cluster, "coordinator", "old-coordinator");

    // The plan's author has only her own signature on most of these, and none on some.
    decide(&cluster, &format!("freeze lift {ended}"), &[ALICE, BOB]);
    decide(&cluster, "key require-approval open --none", &[CAROL, BOB]);
    decide(&cluster, "freeze key frozen --reason burglary", &[ALICE, BOB]);
    decide(&cluster, "key require-approval ruled --approver operator-3", &[CAROL, BOB]);
    decide(&cluster, "cooling-off set 48h --key ruled", &[BOB, ALICE]);
    // This end waits, and so could have been vetoed.
    approve(&cluster, "key require-approval ruled --none", &[ALICE, BOB], WAITING);
    order(&cluster, "key create later --purpose decrypt --client client");
    decide(&cluster, "key require-approval later --approver operator-3", &[ALICE, BOB]);
    // Their last signer takes no part in the recovery.
    let wait = decide(&cluster, "cooling-off set 24h --key frozen", &[ALICE, CAROL]);
    let halt = decide(&cluster, "freeze key halted --reason flood", &[BOB, CAROL]);
    // Nobody approves this one, but the home cannot know that.
    let abandoned = "--output json key require-approval open --approver operator-1";
    let abandoned: serde_json::Value =
        serde_json::from_slice(&quorate(&cluster, ALICE, abandoned).stdout).unwrap();
    fetch(BOB, "newer");
    wipe_servers(&mut cluster);
    add_unsigned_rule(&cluster);
    fetch_from_an_old_coordinator(&mut cluster);

    let mut reader = Reader::new(&mut cluster, &RESTORE_TOGETHER);
    reader.stop_before("recovery plan offers");
    copies_are_judged_by_their_age(reader.cluster);
    reader.add_option("recovery plan offers", "--accept-lost-keys");
    reader.add_option("recovery sign", "--accept-lost-keys");
    reader.stop_before("recovery sign");
    assert_has(&ends(&reader.attempt().output().unwrap(), VERIFICATION), "--accept-older-backup");
    reader.add_option("recovery sign", "--accept-older-backup");
    let drop = format!("--drop {}", abandoned["order"].as_str().unwrap());
    reader.add_option("recovery confirm", &format!("{drop} --keep {wait} --keep {halt}"));
    let review = reader.stop_after("recovery confirm");
    let (_, unsigned) = review.split_once("PARTLY SIGNED: no source has these").unwrap();
    let (unsigned, _) = unsigned.split_once("DROPPED").unwrap();
    assert!(unsigned.contains(&halt[..8]) && unsigned.matches("  order ").count() == 2, "{review}");
    reader.finish();

    assert_opens(&cluster, &open);
    assert_has(&ends(&cluster.decrypt(&frozen), REFUSED), "burglary");
    assert_has(&ends(&cluster.decrypt(&ruled), REFUSED), "approval");
    assert_has(&ends(&cluster.decrypt(&halted), REFUSED), "flood");
    assert_eq!(freezes(&cluster).len(), 2);
    let waits = ok(&quorate(&cluster, ALICE, "cooling-off show"));
    assert!(waits.contains("ruled") && waits.contains("frozen"), "{waits}");
}

/// The backup's keeper, who has no key, adds a cooling-off for the key `halted`.
fn add_unsigned_rule(cluster: &Cluster) {
    let files = fs::read_dir(cluster.home(ALICE).join("restrictions")).unwrap();
    let mut postings = files.map(|file| {
        let frame = Lasting::from_bytes(&fs::read(file.unwrap().path()).unwrap()).unwrap();
        Posting::from_bytes(&frame.signed.0.body).unwrap()
    });
    let mut posting = postings.find(|p| matches!(p.notice, Notice::Rule(_))).unwrap();
    let Notice::Rule(rule) = &mut posting.notice else { unreachable!() };
    rule.key = Some("halted".parse().unwrap());
    let signed = SignedPosting(Signed::unsigned(posting.to_bytes()));
    let frame = Lasting { signed, has_passed: false };
    fs::write(file(cluster, "backup/added.restriction"), frame.to_bytes()).unwrap();
}

/// Bob fetches into the old copy once more, when no node is left to show that it is old.
fn fetch_from_an_old_coordinator(cluster: &mut Cluster) {
    copy(cluster, "old-coordinator", "coordinator");
    cluster.start_coordinator();
    copy(cluster, "desk/backup", "desk/refetched");
    let line = format!("backup fetch {}", file(cluster, "refetched"));
    eventually("a fetch from the old coordinator", || {
        String::from_utf8_lossy(&quorate(cluster, BOB, &line).stdout)
            .contains("its last fetch has held more")
    });
    let list = |dir: &str| fs::read(file(cluster, &format!("{dir}/fetched.qvol"))).unwrap();
    let dates = |dir: &str| {
        let mut frames = Remains::default();
        assert!(frames.add_volume(&list(dir)).is_none());
        Vec::from_iter(frames.all::<SignedFetch>().map(|report| report.body().at))
    };
    assert_eq!(dates("refetched"), dates("backup"));
    cluster.stop_coordinator_hard();
    fs::remove_dir_all(cluster.home("coordinator")).unwrap();
}

/// Copies the old backup, and adds a report about it with this signer and time.
fn redate(cluster: &Cluster, to: &str, signer: &str, at: Millis) {
    copy(cluster, "desk/backup", &format!("desk/{to}"));
    let (path, mut frames) = (file(cluster, &format!("{to}/fetched.qvol")), Remains::default());
    assert!(frames.add_volume(&fs::read(&path).unwrap()).is_none());
    let mut report = frames.all::<SignedFetch>().next().unwrap().body().clone();
    report.at = at;
    let key = Home::open(cluster.home(signer)).unwrap().identity(None).unwrap();
    frames.add(&SignedFetch::sign(report, &key));
    fs::write(path, frames.to_volume()).unwrap();
}

/// Plans from copies of the homes, since the real ones must not pledge themselves.
fn copies_are_judged_by_their_age(cluster: &Cluster) {
    let plan = |home: &str, backup: &str| {
        let author = format!("{home}-{backup}");
        copy(cluster, home, &author);
        let [offers, backup, dir] = ["offers", backup, &author].map(|name| file(cluster, name));
        let line = format!("recovery plan {offers} {backup} --accept-lost-keys --out {dir}");
        quorate(cluster, &author, &line)
    };
    left_pending(&plan(ALICE, "newer"));
    left_pending(&plan(BOB, "newer"));
    assert_has(&ends(&plan(BOB, "backup"), VERIFICATION), "older than the copy");
    copy(cluster, "desk/backup", "desk/unlisted");
    fs::remove_file(file(cluster, "unlisted/fetched.qvol")).unwrap();
    redate(cluster, "ahead", ALICE, now().plus(Millis::DAY));
    redate(cluster, "by-client", "client", now());
    for old in ["unlisted", "refetched", "ahead", "by-client"] {
        assert_has(&ends(&plan(BOB, old), VERIFICATION), "older than the copy");
    }
    redate(cluster, "by-operator", ALICE, now());
    left_pending(&plan(BOB, "by-operator"));
}

#[test]
#[ignore = "ci"]
fn second_recovery_keeps_what_an_unconfirmed_one_has_taken_from_a_home() {
    let mut cluster = Cluster::of(3).threshold(2).operators(3).start();
    order(&cluster, "key create ruled --purpose decrypt --client client");
    quorate(&cluster, ALICE, "key require-approval ruled --approver operator-3");
    let mut sources = String::new();
    for name in ["first", "second"] {
        let (codes, dir) = (prepare(&mut cluster, name, &[1, 2, 3]), file(&cluster, name));
        let plan = format!("recovery plan {dir}.offers{sources} --out {dir}");
        let digits = after(&left_pending(&quorate(&cluster, ALICE, &plan)), "\nrecovery ");
        left_pending(&quorate(
            &cluster,
            BOB,
            &format!("recovery sign {dir} --node-codes {codes} --yes"),
        ));
        for node in 1..=3 {
            administer(&cluster, node, Some(name), &["deal", &dir, "--consent", &digits]);
            cluster.start_node(node);
        }
        let run = format!("recovery run {dir}");
        eventually("the run", || quorate(&cluster, ALICE, &run).status.success());
        // Without `--yes` it only shows the review.
        let review = stderr(&quorate(&cluster, BOB, &format!("recovery confirm {dir}")));
        let (_, unsigned) = review.split_once("PARTLY SIGNED: no source has these").expect(&review);
        assert_has(unsigned.split("  order ").next().unwrap(), "ruled");
        sources = format!(" {dir}");
    }
}
