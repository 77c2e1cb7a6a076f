//! A recovery lacks the third of three disks, which turns up afterwards.

use super::{PLAINTEXT, assert_opens, file, quorate, runbook::order};
use crate::keys::holders::{assert_has, ends};
use quorate_recovery::Remains;
use quorate_tests::{Cluster, binary, eventually, exited, json, left_pending, ok, stderr};
use quorate_types::{Format, Millis, Roster, RosterChain, Signed, SignedOrder};
use std::{fs, process::Command};

const ALICE: &str = "operator-1";
const BOB: &str = "operator-2";
const HOLDER: &str = "client";
const USAGE: i32 = 2;
const COOLS_OFF: i32 = 8;
const PENDING: i32 = 9;
/// Nothing tells whether such a key is meant to stay disabled, so the confirmation remains incomplete.
const UNEXPLAINED: &str = "still disabled, by an earlier recovery";
const LOSING: &str = "--accept-lost-keys";
const FRAGILE: &str = "--threshold 3 --acknowledge-fragile";

#[test]
#[ignore = "long"]
fn lost_keys_keep_their_names_and_return() {
    let mut cluster = Cluster::of(3).threshold(2).operators(3).start();
    let [files, payroll, reused] = populate(&cluster);
    let codes = prepare(&mut cluster, "first", &[1, 2]);
    let review = recover(&mut cluster, "first", &codes, LOSING, &[1, 2]);
    let (_, waiting) = review.split_once("NOT taken over").unwrap();
    assert_has(waiting, "guarded");
    assert!(!review.contains(UNEXPLAINED), "{review}");
    assert_holder_keeps_its_say(&cluster);

    free_name(&cluster, "shop/freed");
    assert_names_are_reserved(&cluster);
    ok(&quorate(&cluster, HOLDER, "key create shop/freed --purpose decrypt"));
    let newer = cluster.encrypt("shop/freed", PLAINTEXT.as_bytes());
    order(&cluster, "key create reused --purpose decrypt --client client --reuse-lost-name");
    let displaced = cluster.encrypt("reused", PLAINTEXT.as_bytes());

    // Each old disk lies where a guided recovery leaves it.
    for node in 1..=3 {
        let inside = cluster.home(&format!("node-{node}/before-recovery-1"));
        fs::rename(cluster.home(&format!("first-{node}")), inside).unwrap();
    }
    let codes = prepare(&mut cluster, "second", &[1, 2, 3]);
    let (adopt, dir) = ("--adopt payroll --adopt reused", file(&cluster, "second"));
    let plan = format!("recovery plan {dir}.offers {adopt}");
    assert_has(&ends(&quorate(&cluster, ALICE, &format!("{plan} --out {dir}")), USAGE), "CLASH");
    let guide = json(&quorate(&cluster, ALICE, &format!("--output json {plan}")));
    let mut rivals = guide["clashes"].as_array().unwrap().iter();
    let lost = rivals.find(|rival| rival["key"] == "reused" && rival["current"] == false).unwrap();
    let choose = format!("--choose {}", lost["id"].as_str().unwrap());
    assert_has(
        &ends(&quorate(&cluster, ALICE, &format!("{plan} {choose} --out {dir}")), USAGE),
        LOSING,
    );
    let options = format!("{adopt} {choose} {LOSING}");
    let review = recover(&mut cluster, "second", &codes, &options, &[1, 2, 3]);
    assert_has(&review, &format!("{UNEXPLAINED} (add --from with its folder): app/banned\n"));
    for ciphertext in [files, payroll, reused, newer] {
        assert_opens(&cluster, &ciphertext);
    }
    assert!(!cluster.decrypt(&displaced).status.success());
    assert_opens(&cluster, &cluster.encrypt("reused", PLAINTEXT.as_bytes()));
}

/// Returns ciphertexts of a key that two disks save, and of two keys that need all three.
fn populate(cluster: &Cluster) -> [Vec<u8>; 3] {
    order(cluster, &format!("mandate give shop/ --client client --quota 9 {FRAGILE}"));
    order(cluster, "mandate give app/ --client client --quota 9 --threshold 2");
    for key in ["shop/lost", "shop/freed", "app/paused", "app/banned"] {
        ok(&quorate(cluster, HOLDER, &format!("key create {key} --purpose decrypt")));
    }
    ok(&quorate(cluster, HOLDER, "key disable app/paused"));
    order(cluster, "key disable app/banned");
    order(cluster, "key create guarded --purpose decrypt --client client --grant-days 9");
    order(cluster, "cooling-off set 48h --key guarded");
    let waiting = file(cluster, "waiting.order");
    let grant = format!("key grant guarded --client client --days 99 --order-out {waiting}");
    left_pending(&quorate(cluster, ALICE, &grant));
    left_pending(&quorate(cluster, BOB, &format!("order sign {waiting} --yes")));
    ends(&quorate(cluster, BOB, &format!("order submit {waiting}")), COOLS_OFF);
    [("files", "--threshold 2"), ("payroll", FRAGILE), ("reused", FRAGILE)].map(|(key, shape)| {
        order(cluster, &format!("key create {key} --purpose decrypt --client client {shape}"));
        cluster.encrypt(key, PLAINTEXT.as_bytes())
    })
}

fn assert_holder_keeps_its_say(cluster: &Cluster) {
    order(cluster, "mandate give app/ --client client --quota 9");
    ok(&quorate(cluster, HOLDER, "key enable app/paused"));
    assert_opens(cluster, &cluster.encrypt("app/paused", PLAINTEXT.as_bytes()));
    assert_has(&stderr(&quorate(cluster, HOLDER, "key enable app/banned")), "only they enable it");
    // A roster would wait for this rule.
    assert!(!ok(&quorate(cluster, ALICE, "cooling-off show")).contains("guarded"));
}

fn assert_names_are_reserved(cluster: &Cluster) {
    let created = quorate(cluster, ALICE, "key create payroll --purpose decrypt --client client");
    assert_has(&ends(&created, USAGE), "--reuse-lost-name");
    order(cluster, "mandate give shop/ --client client --quota 9");
    let created = quorate(cluster, HOLDER, "key create shop/lost --purpose decrypt");
    assert!(!created.status.success());
    assert_has(&stderr(&created), "was lost in a recovery");
    let desired = file(cluster, "cluster.toml");
    fs::write(&desired, "[keys.payroll]\nthreshold = 2\n").unwrap();
    for home in [ALICE, BOB] {
        let applied = quorate(cluster, home, &format!("apply {desired} --yes"));
        let printed = stderr(&applied) + &String::from_utf8_lossy(&applied.stdout);
        assert_has(&printed, "payroll was lost in a recovery");
        // The key `reused` is created with a command of this form.
        assert_has(&printed, "create payroll --purpose PURPOSE --client NAME --reuse-lost-name");
    }
    assert!(!ok(&quorate(cluster, ALICE, "key list")).contains("payroll"));
}

/// Seals a roster without one reservation. The second signer refuses a copy that is dated tomorrow.
fn free_name(cluster: &Cluster, key: &str) {
    let [roster, postdated] = ["next.roster", "postdated.roster"].map(|name| file(cluster, name));
    left_pending(&quorate(
        cluster,
        ALICE,
        &format!("cluster seal --free-name {key} --yes --roster-out {roster}"),
    ));
    let mut chain = RosterChain::from_text(&fs::read_to_string(&roster).unwrap()).unwrap();
    let last = &mut chain.0.last_mut().unwrap().0;
    let next = Roster::from_bytes(&last.body).unwrap();
    *last = Signed::unsigned(
        Roster { written_at: next.written_at.plus(Millis::DAY), ..next }.to_bytes(),
    );
    fs::write(&postdated, chain.to_text()).unwrap();
    let sign = |file: &str| quorate(cluster, BOB, &format!("cluster sign {file} --yes"));
    assert_has(&ends(&sign(&postdated), USAGE), "the roster is dated");
    let shown = ends(&sign(&roster), PENDING);
    assert!(shown.contains("1 name of a lost key") && shown.contains("dated"), "{shown}");
    ok(&quorate(cluster, BOB, &format!("cluster submit {roster}")));
    cluster.wait_until_serving();
}

/// Moves each home to `NAME-NODE`, and offers those of `disks`. Returns the codes.
pub(super) fn prepare(cluster: &mut Cluster, name: &str, disks: &[u16]) -> String {
    (1..=3).for_each(|node| _ = cluster.stop(node));
    let codes = [1, 2, 3].map(|node| {
        let [home, old] = ["node", name].map(|prefix| cluster.home(&format!("{prefix}-{node}")));
        fs::rename(home, old).unwrap();
        let kek = cluster.home(&format!("node-{node}/kek")).display().to_string();
        let offer = file(cluster, &format!("{name}.offers/{node}.qvol"));
        let step = ["prepare", "--kek-file", &kek, "--out", &offer];
        // The first run only gives the new home the settings of the old one.
        administer(cluster, node, Some(name), &step);
        after(&administer(cluster, node, disks.contains(&node).then_some(name), &step), "\ncode ")
    });
    codes.join(",")
}

/// Runs all steps from the plan on, and drops the cooling-off. Returns the first signer's review.
fn recover(cluster: &mut Cluster, name: &str, codes: &str, options: &str, disks: &[u16]) -> String {
    let dir = file(cluster, name);
    let plan = left_pending(&quorate(
        cluster,
        ALICE,
        &format!("recovery plan {dir}.offers {options} --out {dir}"),
    ));
    left_pending(&quorate(
        cluster,
        BOB,
        &format!("recovery sign {dir} --node-codes {codes} {LOSING} --yes"),
    ));
    for node in 1..=3 {
        let step = ["deal", &dir, "--consent", &after(&plan, "\nrecovery ")];
        if disks.contains(&node) {
            let mut forgetful = Command::new(binary("quorate-node"));
            forgetful.arg("recovery").args(step).arg("--home");
            let refused = forgetful.arg(cluster.home(&format!("node-{node}"))).output().unwrap();
            assert_eq!(refused.status.code(), Some(64), "{refused:?}");
            assert!(String::from_utf8_lossy(&refused.stderr).contains("--without-disk"));
        }
        administer(cluster, node, disks.contains(&node).then_some(name), &step);
        cluster.start_node(node);
    }
    eventually("the run", || {
        quorate(cluster, ALICE, &format!("recovery run {dir}")).status.success()
    });
    let review = stderr(&quorate(cluster, ALICE, &format!("recovery confirm {dir}")));
    let rule = review.split_once("--drop takes").map(|(_, rules)| after(rules, "  order "));
    let dropped = rule.map(|id| format!(" --drop {id}")).unwrap_or_default();
    let confirm = |home, code| {
        let line = format!("--output json recovery confirm {dir} --yes{dropped}");
        serde_json::from_str::<serde_json::Value>(&exited(&quorate(cluster, home, &line), code))
            .unwrap()
    };
    confirm(ALICE, PENDING);
    lose_an_order(&format!("{dir}/confirm/{ALICE}.qvol"));
    assert_eq!(
        confirm(BOB, PENDING)["proven"],
        serde_json::json!([]),
        "a part of a confirmation counts"
    );
    let code = if review.contains(UNEXPLAINED) { PENDING } else { 0 };
    assert_eq!(confirm(ALICE, code)["unsigned"], serde_json::json!([]));
    cluster.wait_until_serving();
    review
}

fn lose_an_order(confirmation: &str) {
    let mut frames = Remains::default();
    frames.add_volume(&fs::read(confirmation).unwrap());
    let orders: Vec<SignedOrder> = frames.all().collect();
    frames.remove::<SignedOrder>();
    orders[1..].iter().for_each(|order| frames.add(order));
    fs::write(confirmation, frames.to_volume()).unwrap();
}

pub(super) fn administer(cluster: &Cluster, node: u16, old: Option<&str>, step: &[&str]) -> String {
    let mut command = Command::new(binary("quorate-node"));
    command.arg("recovery").args(step).arg("--home").arg(cluster.home(&format!("node-{node}")));
    if let Some(old) = old {
        command.arg("--from").arg(cluster.home(&format!("{old}-{node}")));
    }
    ok(&command.output().unwrap())
}

/// Returns the hexadecimal digits that follow some words.
pub(super) fn after(text: &str, words: &str) -> String {
    let (_, rest) = text.split_once(words).unwrap_or_else(|| panic!("no {words:?} in: {text}"));
    rest.trim_start().chars().take_while(char::is_ascii_hexdigit).collect()
}
