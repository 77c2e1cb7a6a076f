//! `quorate drill restore` beside a running cluster, which must stay as it is.

#![allow(clippy::unwrap_used, reason = "helpers of tests, outside of `#[test]` functions")]

use quorate_tests::{Cluster, binary, json, ok, stderr};
use rustix::process::{Pid, Signal, kill_process};
use serde_json::{Value, json};
use std::{
    fs,
    io::{BufRead, BufReader},
    path::Path,
    process::{Child, ChildStderr, Command, Output},
};

#[test]
#[ignore = "ci"]
fn restore_drill_proves_both_halves_without_harm() {
    let cluster = Cluster::of(5).threshold(3).start();
    for purpose in ["decrypt", "derive", "sign", "wrap"] {
        ok(&cluster.operator(&["key", "create", purpose, "--purpose", purpose, "--client=client"]));
    }
    ok(&cluster.operator(&["key", "create", "ecdsa", "--suite", "ecdsa-p256", "--client=client"]));
    let sealed = cluster.encrypt("decrypt", b"secret");
    back_up(&cluster);
    let before = untouched(&cluster);

    let report = json(&drill(&cluster, &["--check"]));
    assert_eq!([&report["planned"], &report["compared"]], [true; 2], "{report}");
    assert_eq!(verdicts(&report), ["unconfirmed"; 5]);
    let scratch = &report["scratch"];
    assert_eq!(scratch["restored"], true);
    assert_eq!([&scratch["nodes"], &scratch["threshold"], &scratch["custodians"]], [5, 2, 3]);
    assert_eq!(scratch["keys"].as_array().unwrap().len(), 5);
    assert_ne!(scratch["fingerprint"], report["fingerprint"]);

    assert_eq!(untouched(&cluster), before);
    assert_eq!(cluster.decrypt(&sealed).stdout, b"secret");
}

#[test]
#[ignore = "long"]
fn restore_drill_names_what_an_old_backup_lacks() {
    let cluster = Cluster::of(5).threshold(3).start();
    cluster.key("checked");
    back_up(&cluster);
    for name in ["carol", "dave"] {
        let line = format!("custodian check backup --paper {name}.page --out {name}.note");
        ok(&offline(&cluster, &line));
        ok(&cluster.operator(&["backup", "submit", &path(&cluster, &format!("{name}.note"))]));
    }
    cluster.key("fetched");
    ok(&cluster.operator(&["backup", "fetch", &path(&cluster, "backup")]));
    cluster.key("late");
    ok(&cluster.operator(&["key", "disable", "checked"]));

    let output = drill(&cluster, &["--check"]);
    assert_eq!(output.status.code(), Some(6), "{}", stderr(&output));
    let report: Value = serde_json::from_slice(&output.stdout).unwrap();
    assert_eq!(verdicts(&report), ["confirmed", "unconfirmed", "missing"]);
    assert_eq!(report["out_of_reach"], 1);
    assert_eq!(report["missing_withdrawals"].as_array().unwrap().len(), 1, "{report}");

    // Without a home, nothing shows that the copy is old.
    let text = ok(&offline(&cluster, "drill restore backup --scratch scratch --check"));
    assert!(text.contains("that the backup is up to date"), "{text}");
    assert!(text.contains("they are not in the backup; give --store FILE"), "{text}");
    assert!(stderr(&drill(&cluster, &["--key", "typo"])).contains("sees no key"));
}

#[test]
#[ignore = "long"]
fn real_custodians_restore_stand_in_keys() {
    let cluster = Cluster::of(5).threshold(3).start();
    cluster.key("payroll");
    let sealed = cluster.encrypt("payroll", b"secret");
    back_up(&cluster);
    let before = untouched(&cluster);

    for (dir, cause) in [("operator-1", "not empty"), ("backup/new", "inside the backup")] {
        let output = drill(&cluster, &["--with-custodians", &path(&cluster, dir)]);
        assert!(output.status.code() == Some(2) && stderr(&output).contains(cause), "{output:?}");
    }
    let alone = drill(&cluster, &["--with-custodians", &path(&cluster, "alone"), "--wait", "1s"]);
    assert_eq!(alone.status.code(), Some(4), "{}", stderr(&alone));

    let (mut interrupted, _messages, _) = invite(&cluster, "interrupted");
    kill_process(Pid::from_child(&interrupted), Signal::TERM).unwrap();
    assert_eq!(interrupted.wait().unwrap().code(), Some(143));

    let (waiting, _messages, digits) = invite(&cluster, "exchange");
    for name in ["carol", "erin"] {
        let line = format!("custodian deal exchange --paper {name}.page --consent {digits}");
        let dealt = offline(&cluster, &line);
        ok(&dealt);
        assert!(stderr(&dealt).contains("restore cluster drill"), "{}", stderr(&dealt));
    }
    let scratch = &json(&waiting.wait_with_output().unwrap())["scratch"];
    assert_eq!([&scratch["restored"], &scratch["real_custodians"]], [true; 2]);
    let dealt = scratch["dealt"].to_string();
    assert!(
        dealt.contains("carol") && dealt.contains("erin") && !dealt.contains("dave"),
        "{dealt}"
    );

    assert_eq!(untouched(&cluster), before);
    assert_eq!(cluster.decrypt(&sealed).stdout, b"secret");
}

/// Backs all keys up to two of three custodians, and fetches the files.
fn back_up(cluster: &Cluster) {
    fs::create_dir(cluster.home("scratch")).unwrap();
    let cards = [("carol", "CH"), ("dave", "CA"), ("erin", "JP")].map(|(name, place)| {
        let line =
            format!("custodian keygen --name {name} --jurisdiction {place} --out {name}.card");
        fs::write(cluster.home(&format!("{name}.page")), ok(&offline(cluster, &line))).unwrap();
        path(cluster, &format!("{name}.card"))
    });
    let mut args = vec!["backup", "start", "--threshold", "2", "--custodian"];
    args.extend(cards.iter().map(String::as_str));
    ok(&cluster.operator(&args));
    ok(&cluster.operator(&["backup", "fetch", &path(cluster, "backup")]));
}

fn start_drill(cluster: &Cluster, more: &[&str]) -> Child {
    let (backup, scratch) = (path(cluster, "backup"), path(cluster, "scratch"));
    let args = ["--output", "json", "drill", "restore", &backup, "--scratch", &scratch];
    cluster.start_quorate("operator-1", &[&args, more].concat())
}

fn drill(cluster: &Cluster, more: &[&str]) -> Output {
    start_drill(cluster, more).wait_with_output().unwrap()
}

/// Starts a drill with real custodians, and reads its messages up to the recovery's digits.
#[allow(
    clippy::zombie_processes,
    reason = "the caller waits, and an ended stderr is an ended drill"
)]
fn invite(cluster: &Cluster, dir: &str) -> (Child, BufReader<ChildStderr>, String) {
    let mut child =
        start_drill(cluster, &["--with-custodians", &path(cluster, dir), "--wait", "5m"]);
    let (mut messages, mut text) = (BufReader::new(child.stderr.take().unwrap()), String::new());
    loop {
        assert_ne!(messages.read_line(&mut text).unwrap(), 0, "{text}");
        if let Some((_, digits)) = text.split_once("\n  recovery ") {
            return (child, messages, digits.trim().to_owned());
        }
    }
}

/// Returns what a drill must leave as it is.
fn untouched(cluster: &Cluster) -> Value {
    let roster = |home: &str| fs::read_to_string(cluster.home(home).join("roster.json")).unwrap();
    json!({
        "rosters": (["operator-1", "node-1", "backup"].map(roster)),
        "signed a recovery": cluster.home("operator-1/recoveries").exists(),
        "backup": entries(&cluster.home("backup")),
        "scratch": entries(&cluster.home("scratch")),
    })
}

fn entries(dir: &Path) -> usize {
    let children = fs::read_dir(dir).into_iter().flatten();
    children.map(|child| 1 + entries(&child.unwrap().path())).sum()
}

fn verdicts(report: &Value) -> Vec<&str> {
    report["keys"].as_array().unwrap().iter().map(|key| key["verdict"].as_str().unwrap()).collect()
}

/// Runs a command line beside the homes, without one.
fn offline(cluster: &Cluster, line: &str) -> Output {
    let mut command = Command::new(binary("quorate"));
    command
        .env("HOME", env!("CARGO_TARGET_TMPDIR"))
        .env_remove("QUORATE_HOME")
        .current_dir(cluster.home(""));
    command.args(line.split(' ')).output().unwrap()
}

fn path(cluster: &Cluster, name: &str) -> String {
    cluster.home(name).display().to_string()
}
