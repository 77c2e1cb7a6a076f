//! Who may fetch the backup, who hears of it, and what two fetches do to each other.

use super::{appoint_custodians, file, quorate};
use crate::keys::holders::{assert_has, ends};
use quorate_tests::{Cluster, json, ok, stderr};
use rustix::fs::{FlockOperation, flock};
use std::fs::{self, File};

const ALICE: &str = "operator-1";

fn backed_up() -> Cluster {
    let cluster = Cluster::of(3).threshold(2).start();
    cluster.key("payroll");
    ok(&quorate(&cluster, ALICE, &appoint_custodians(&cluster)));
    cluster
}

#[test]
#[ignore = "ci"]
fn overlapping_fetch_says_that_another_is_running() {
    let cluster = backed_up();
    let dir = file(&cluster, "copy");
    let fetch = ["backup", "fetch", &dir];
    let both = [(); 2].map(|()| cluster.start_quorate(ALICE, &fetch));
    let both = both.map(|child| child.wait_with_output().unwrap());
    assert!(both.iter().any(|output| output.status.success()), "{both:?}");
    for output in both.iter().filter(|output| !output.status.success()) {
        assert_has(&stderr(output), "another fetch");
    }

    // Those two may have missed each other.
    let running = File::open(format!("{dir}/fetch.lock")).unwrap();
    flock(&running, FlockOperation::LockExclusive).unwrap();
    fs::remove_file(format!("{dir}/fetched.qvol")).unwrap();
    assert_has(&ends(&cluster.operator(&fetch), 1), "another fetch");
    assert!(!fs::exists(format!("{dir}/fetched.qvol")).unwrap());
    drop(running);
    ok(&cluster.operator(&fetch));
}

#[test]
#[ignore = "ci"]
fn fetch_without_its_records_needs_attention() {
    let cluster = backed_up();
    let dir = file(&cluster, "copy");
    let fetch = ["backup", "fetch", &dir];
    for record in
        [format!("{dir}/fetched.qvol").into(), cluster.home(ALICE).join("backup.contents")]
    {
        ok(&cluster.operator(&fetch));
        fs::remove_file(&record).unwrap();
        fs::create_dir(&record).unwrap();
        assert_has(&ends(&cluster.operator(&fetch), 6), "could not notice an older copy");
        fs::remove_dir(&record).unwrap();
    }
}

#[test]
#[ignore = "ci"]
fn reader_fetches_and_operators_hear_of_it() {
    let mut cluster = backed_up();
    let (dir, rules) = (file(&cluster, "copy"), file(&cluster, "cluster.toml"));
    let fetch = format!("--output json backup fetch {dir}");
    assert_has(&ends(&quorate(&cluster, "client", &fetch), 2), "readers");
    let [home, roster] = ["job", "client/roster.json"].map(|name| cluster.home(name));
    let (home, roster) = (home.display(), roster.display());
    let keygen = format!("--output json client keygen --name job --dir {home} --roster {roster}");
    let key = json(&quorate(&cluster, "job", &keygen))["key"].take();
    fs::write(&rules, format!("[clients]\njob = {key}\n[rules]\nreaders = [\"job\"]\n")).unwrap();
    ok(&quorate(&cluster, ALICE, &format!("apply {rules} --yes")));
    let doctor = |cluster: &Cluster| ok(&quorate(cluster, ALICE, "--output json doctor"));
    assert_has(&doctor(&cluster), "backup_not_fetched");

    let fetched = json(&quorate(&cluster, "job", &fetch));
    assert_eq!(fetched["reported_to"].as_array().unwrap().len(), 1, "{fetched}");
    cluster.stop_coordinator_hard();
    cluster.start_coordinator();
    quorate_tests::eventually("the report outlasts the coordinator", || {
        let report = doctor(&cluster);
        report.contains("job copied the backup") && !report.contains("backup_not_fetched")
    });

    // A reader's list shows a loss like an operator's.
    let state = fs::read_dir(format!("{dir}/state")).unwrap().map(|entry| entry.unwrap().path());
    let has_key = |path: &_| fs::read(path).unwrap().windows(7).any(|part| part == b"payroll");
    state.filter(has_key).for_each(|path| fs::remove_file(path).unwrap());
    assert_has(&ends(&quorate(&cluster, ALICE, &format!("backup verify {dir}")), 5), "has fetched");
}

#[test]
#[ignore = "long"]
fn drill_fails_where_the_recovery_is_refused() {
    let cluster = Cluster::of(5).threshold(3).start();
    cluster.key("payroll");
    ok(&quorate(&cluster, ALICE, &appoint_custodians(&cluster)));
    let [older, newer] = ["older", "newer"].map(|name| file(&cluster, name));
    let drill = |dir| ends(&quorate(&cluster, ALICE, &format!("drill restore {dir} --check")), 6);
    ok(&quorate(&cluster, ALICE, &format!("backup fetch {older}")));
    ok(&quorate(&cluster, ALICE, "key create later --purpose decrypt --client client"));
    ok(&quorate(&cluster, ALICE, &format!("backup fetch {newer}")));
    assert_has(&drill(&older), "older than the copy that this home fetched");
    // Only the home has this rule.
    ok(&quorate(&cluster, ALICE, "cluster owner --own 1,2 --threshold 4"));
    ok(&quorate(&cluster, ALICE, "cluster owner"));
    assert_has(&drill(&newer), "--danger-concentrated");
}
