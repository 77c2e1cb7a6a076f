//! Schedules cover every version of a key, outlast rosters, and wait for retired members.

use quorate_tests::{Cluster, eventually, json, left_pending_json, ok, stderr};
use serde_json::Value;
use std::{
    process::Output,
    time::{Duration, Instant},
};

const HOURLY: [&str; 4] = ["--every", "1h", "--times", "1000"];

fn schedule(cluster: &Cluster, key: &str) -> String {
    ok(&cluster.operator(&[&["share", "schedule", key], &HOURLY[..]].concat()))
}

/// The status of each version of a key, oldest first.
fn versions(cluster: &Cluster, key: &str) -> Vec<Value> {
    let newest = json(&cluster.operator(&["--output", "json", "share", "status", key]));
    let mut versions = newest["older"].as_array().expect("a list").clone();
    versions.push(newest);
    versions
}

fn epochs(cluster: &Cluster, key: &str) -> Vec<u64> {
    versions(cluster, key).iter().map(|v| v["epoch"].as_u64().expect("an epoch")).collect()
}

/// Lets time pass until a condition holds.
fn pass_until(cluster: &Cluster, what: &str, holds: impl Fn() -> bool) {
    let begun = Instant::now();
    while !holds() {
        assert!(begun.elapsed() < Duration::from_secs(120), "{what}");
        cluster.pass(Duration::from_secs(30 * 60));
        std::thread::sleep(Duration::from_secs(2));
    }
}

/// Lets time pass until each of these versions has moved twice, since one move may be under way.
fn refreshed(cluster: &Cluster, key: &str, wanted: &[usize]) {
    for _ in 0..2 {
        let before = epochs(cluster, key);
        pass_until(cluster, &format!("versions {wanted:?} of {key} stay at {before:?}"), || {
            let now = epochs(cluster, key);
            wanted.iter().all(|version| now[version - 1] > before[version - 1])
        });
    }
}

fn check(cluster: &Cluster, command: &[&str]) -> (Option<i32>, String) {
    let out = cluster.operator(&[command, &["--check"]].concat());
    (out.status.code(), String::from_utf8_lossy(&out.stdout).into_owned())
}

/// Makes a roster that retires nobody.
fn add_node(cluster: &Cluster) -> Output {
    let card = cluster.new_node(4, "");
    cluster.operator(&["cluster", "add", "--node-file", card.to_str().expect("a path")])
}

fn restart_coordinator(cluster: &mut Cluster) {
    cluster.stop_coordinator_hard();
    cluster.start_coordinator();
    cluster.wait_until_serving();
}

#[test]
#[ignore = "long"]
fn schedule_covers_every_version_under_later_rosters() {
    let mut cluster = Cluster::of(3).threshold(2).clocks().start();
    cluster.key("demo");
    let sealed = cluster.encrypt("demo", b"secret");
    ok(&cluster.operator(&["key", "rotate", "demo"]));
    assert_eq!(schedule(&cluster, "demo").matches("scheduled: every 1 h until").count(), 2);

    // Neither a rotation, nor an order about one version, nor a roster ends anything.
    let rotated = ok(&cluster.operator(&["key", "rotate", "demo"]));
    assert!(rotated.contains("version 3 is refreshed too: every 1 h"), "{rotated}");
    ok(&cluster.operator(&["share", "refresh", "demo", "--version", "2"]));
    let out = add_node(&cluster);
    assert!(!format!("{}{}", ok(&out), stderr(&out)).contains("schedule"), "{out:?}");
    restart_coordinator(&mut cluster);
    refreshed(&cluster, "demo", &[1, 2, 3]);

    // An operator who ends the schedule of one version is told, and so is everybody who asks later.
    let out = cluster.operator(&["share", "refresh", "demo", "--version", "1", "--end-schedule"]);
    assert!(stderr(&out).contains("this ENDS the schedule of demo: every 1 h"), "{out:?}");
    assert!(ok(&out).contains("to give it again: `quorate share schedule demo"), "{out:?}");
    let first = epochs(&cluster, "demo")[0];
    refreshed(&cluster, "demo", &[2, 3]);
    assert_eq!(epochs(&cluster, "demo")[0], first);
    let uncovered: Vec<_> =
        versions(&cluster, "demo").iter().map(|v| v["uncovered"].clone()).collect();
    assert_eq!(uncovered, [true, false, false]);
    let (code, text) = check(&cluster, &["share", "status"]);
    assert!(code == Some(6) && text.contains("NOT COVERED by its key's schedule"), "{text}");
    let (_, text) = check(&cluster, &["cluster", "status"]);
    assert!(text.contains("leaves a version out (demo)"), "{text}");
    let done = json(&cluster.operator(&["--output", "json", "share", "schedule", "--ended"]));
    assert_eq!(done["versions"], 1, "{done}");
    assert!(versions(&cluster, "demo").iter().all(|v| v["schedule"]["every"] == 3600));

    let all = ok(&cluster.operator(&["share", "refresh", "--all", "--end-schedule"]));
    assert!(all.contains("schedules that this ends: 1; to give them again:"), "{all}");
    let text = ok(&cluster.operator(&["share", "status", "demo"]));
    let mentions = ["schedule", "next: not scheduled"].map(|part| text.matches(part).count());
    assert_eq!(mentions, [3, 3], "{text}");

    // With several signers each version has a file, and the newest version has the named one.
    let file = cluster.home("demo.order");
    let file = file.to_str().expect("a path");
    let write = ["--output", "json", "share", "schedule", "demo", "--order-out", file];
    let written = left_pending_json(&cluster.operator(&[&write[..], &HOURLY[..]].concat()));
    assert_eq!(written["files"][0], file, "{written}");
    for file in written["files"].as_array().expect("a list") {
        ok(&cluster.operator(&["order", "submit", file.as_str().expect("a path")]));
    }
    let text = ok(&cluster.operator(&["share", "status", "demo"]));
    assert_eq!(text.matches("scheduled: every 1 h").count(), 3, "{text}");
    assert_eq!(ok(&cluster.decrypt(&sealed)), "secret");
}

#[test]
#[ignore = "long"]
fn schedules_wait_until_a_retired_member_is_replaced() {
    let mut cluster = Cluster::of(5).threshold(3).clocks().start();
    for (key, committee) in [("all", "1,2,3,4,5"), ("some", "1,2,4,5")] {
        ok(&cluster.operator(&[
            "key",
            "create",
            key,
            "--purpose=decrypt",
            "--client=client",
            "--committee",
            committee,
        ]));
    }
    ok(&cluster.operator(&["key", "rotate", "all"]));
    // Four members would do, so only the rule keeps these schedules from running.
    let absent = ["share", "schedule", "all", "--allow-absent", "1", "--yes"];
    ok(&cluster.operator(&[&absent[..], &HOURLY[..]].concat()));
    schedule(&cluster, "some");
    ok(&cluster.operator(&["key", "schedule-rotation", "all", "--every", "90d"]));
    let rotation = versions(&cluster, "all")[1]["schedule"].clone();

    let card = cluster.new_node(3, "node-3b");
    cluster.kill(3);
    let out = cluster.operator(&[
        "cluster",
        "replace",
        "3",
        "--node-file",
        card.to_str().expect("a path"),
    ]);
    let warning = stderr(&out);
    assert!(warning.contains("WAIT         the schedules of refreshes of all\n"), "{warning}");
    assert!(warning.contains("WAIT         the schedules of new versions of all\n"), "{warning}");
    assert!(ok(&out).contains("quorate share schedule --ended"), "{out:?}");
    cluster.give_roster("node-3b");
    cluster.start_node_in(3, "node-3b");
    cluster.wait_until_serving();
    let before = epochs(&cluster, "all");
    refreshed(&cluster, "some", &[1]);
    assert_eq!(epochs(&cluster, "all"), before);
    let (code, text) = check(&cluster, &["share", "status", "all"]);
    assert_eq!(text.matches("WAITS for a move, because node 3 is retired").count(), 2, "{text}");
    assert!(code == Some(6) && text.contains("IT WAITS"), "{text}");
    let (_, text) = check(&cluster, &["share", "status"]);
    assert!(text.contains("2 schedules wait") && text.contains("versions of all"), "{text}");

    ok(&cluster.operator(&["cluster", "apply"]));
    refreshed(&cluster, "all", &[1, 2]);
    let again = ok(&cluster.operator(&["share", "schedule", "--ended"]));
    assert!(again.starts_with("0 keys moved") && again.contains("given again: 1"), "{again}");
    let renewed = &versions(&cluster, "all")[1]["schedule"];
    assert!(renewed["roster_version_of_old"].is_null(), "{renewed}");
    assert_eq!(renewed["next_due"], rotation["next_due"]);
    assert_eq!(renewed["last_version"], rotation["last_version"]);
    let (_, text) = check(&cluster, &["share", "status"]);
    assert!(!text.contains("schedule"), "{text}");
}

#[test]
#[ignore = "long"]
fn versions_to_come_are_refreshed_or_reported() {
    let mut cluster = Cluster::of(3).threshold(2).clocks().start();
    for (key, option) in [("plain", &[][..]), ("demo", &["--refresh-every", "1h"])] {
        cluster.key(key);
        schedule(&cluster, key);
        let rotate = ["key", "schedule-rotation", key, "--every", "30d", "--from", "1h"];
        let text = ok(&cluster.operator(&[&rotate[..], option].concat()));
        let is_covered = text.contains("versions to come are refreshed every 1 h until");
        assert_eq!(is_covered, !text.contains("no refresh schedule covers"), "{text}");
        assert_eq!(is_covered, key == "demo", "{text}");
    }
    ok(&add_node(&cluster));
    pass_until(&cluster, "no version is created under a later roster", || {
        ["plain", "demo"].iter().all(|key| epochs(&cluster, key).len() == 2)
    });
    let sealed = cluster.encrypt("demo", b"secret");
    assert_eq!(versions(&cluster, "plain")[1]["uncovered"], true);
    assert_eq!(versions(&cluster, "demo")[1]["uncovered"], false);

    // The end of the rotations does not end the refreshes of a version that exists.
    ok(&cluster.operator(&["key", "schedule-rotation", "demo", "--end"]));
    restart_coordinator(&mut cluster);
    refreshed(&cluster, "demo", &[1, 2]);
    assert_eq!(ok(&cluster.decrypt(&sealed)), "secret");

    // An order about the version takes its schedule over.
    let moved = ok(&cluster.operator(&["share", "refresh", "demo", "--version", "2"]));
    assert!(moved.contains("scheduled: every 1 h until"), "{moved}");
    assert_eq!(ok(&cluster.decrypt(&sealed)), "secret");
}

#[test]
#[ignore = "ci"]
fn pending_deletion_pauses_rotations_but_not_refreshes() {
    let cluster = Cluster::of(3).threshold(2).clocks().start();
    for key in ["kept", "leaving"] {
        cluster.key(key);
        ok(&cluster.operator(&["key", "schedule-rotation", key, "--every", "30d", "--from", "1h"]));
    }
    schedule(&cluster, "leaving");
    ok(&cluster.operator(&["key", "schedule-deletion", "leaving", "--days", "30", "--yes"]));
    let is_paused = || ok(&cluster.operator(&["key", "show", "leaving"])).contains("IT IS PAUSED");
    assert!(is_paused());
    let by_hand = cluster.operator(&["key", "rotate", "leaving"]);
    assert!(!by_hand.status.success() && stderr(&by_hand).contains("key cancel-deletion leaving"));

    pass_until(&cluster, "the other key does not rotate", || epochs(&cluster, "kept").len() == 2);
    refreshed(&cluster, "leaving", &[1]);
    assert_eq!(epochs(&cluster, "leaving").len(), 1);

    ok(&cluster.operator(&["key", "cancel-deletion", "leaving"]));
    assert!(!is_paused());
    pass_until(&cluster, "the rotation does not resume", || epochs(&cluster, "leaving").len() == 2);
}

#[test]
#[ignore = "ci"]
fn repeated_command_schedules_only_later_keys_and_versions() {
    let cluster = Cluster::of(3).threshold(2).start();
    let schedule_rest = || {
        let all = ["--output", "json", "share", "schedule", "--all", "--every", "30d"];
        json(&cluster.operator(&[&all[..], &["--skip-moved-within", "525600"]].concat()))
    };
    cluster.key("first");
    assert_eq!(schedule_rest()["versions"], 1);
    let before = epochs(&cluster, "first");

    cluster.key("later");
    ok(&cluster.operator(&["key", "rotate", "later"]));
    assert_eq!(schedule_rest()["versions"], 2);
    assert_eq!(epochs(&cluster, "first"), before);
    assert!(versions(&cluster, "later").iter().all(|v| v["schedule"]["every"] == 30 * 86_400));
    assert_eq!(schedule_rest()["versions"], 0);
}

#[test]
#[ignore = "long"]
fn late_versions_are_published_for_a_whole_interval() {
    const HOUR: Duration = Duration::from_secs(3600);
    let mut cluster = Cluster::of(3).threshold(2).clocks().start();
    let order =
        |cluster: &Cluster, line: &str| ok(&cluster.operator(&line.split(' ').collect::<Vec<_>>()));
    for key in ["missed", "manual", "plain"] {
        order(&cluster, &format!("key create {key} --purpose sign --client client"));
        order(&cluster, &format!("key schedule-rotation {key} --every 1d"));
    }
    for key in ["missed", "manual"] {
        order(&cluster, &format!("key require {key} --publish-ahead"));
    }
    cluster.stop_coordinator_hard();
    cluster.pass(97 * HOUR);
    order(&cluster, "--direct key rotate manual");
    cluster.start_coordinator();
    cluster.wait_until_serving();
    let newest =
        |cluster: &Cluster| ["missed", "manual", "plain"].map(|k| epochs(cluster, k).len());
    // The key without the demand catches up, which shows that the others had their turns.
    eventually("only the plain key catches up", || newest(&cluster) == [2, 2, 5]);
    assert!(order(&cluster, "key show missed").contains("until version 2 has been published"));

    // Neither a refresh nor a restart changes the wait, and the wait is not overdue.
    cluster.pass(23 * HOUR + HOUR / 2);
    order(&cluster, "share refresh missed");
    restart_coordinator(&mut cluster);
    eventually("the plain key keeps its dates", || newest(&cluster) == [2, 2, 6]);
    assert!(!order(&cluster, "--output json cluster status").contains("schedule_overdue"));
    cluster.pass(HOUR);
    eventually("the schedules go on", || newest(&cluster) == [3, 3, 6]);
}
