//! Backups to custodians, through the commands that operators and custodians type.

#![allow(clippy::unwrap_used, reason = "helpers of tests, outside of `#[test]` functions")]

use quorate_client::backup::{Expected, Folder};
use quorate_tests::{Cluster, binary, eventually, json, left_pending, ok, stderr};
use quorate_types::Millis;
use serde_json::Value;
use std::{
    fs,
    path::PathBuf,
    process::{Command, Output},
};

const CUSTODIANS: [(&str, &str); 3] = [("carol", "CH"), ("dave", "CA"), ("erin", "JP")];

/// A folder with the custodians' cards, pages and notes, and the backup in `backup`.
struct Desk(tempfile::TempDir);

impl Desk {
    fn new() -> Self {
        Self(tempfile::tempdir().unwrap())
    }

    fn path(&self, name: &str) -> String {
        self.0.path().join(name).display().to_string()
    }

    /// Runs a command line in the folder, without a home.
    fn offline(&self, line: &str) -> Output {
        let mut command = Command::new(binary("quorate"));
        command
            .env("HOME", env!("CARGO_TARGET_TMPDIR"))
            .env_remove("QUORATE_HOME")
            .current_dir(self.0.path());
        command.args(line.split(' ')).output().unwrap()
    }

    /// Makes three seeds with their pages, such as `carol1.page`, and returns the cards.
    fn seeds(&self, generation: u32) -> Vec<String> {
        let keygen = |(name, place): &(&str, &str)| {
            let card = format!("{name}{generation}.card");
            let line =
                format!("custodian keygen --name {name} --jurisdiction {place} --out {card}");
            let page = ok(&self.offline(&line));
            fs::write(self.path(&format!("{name}{generation}.page")), page).unwrap();
            self.path(&card)
        };
        CUSTODIANS.iter().map(keygen).collect()
    }

    /// Runs `custodian check` or `custodian destroy` with a page, and writes the note of that name.
    fn custodian(&self, command: &str, page: &str) -> Output {
        let files = format!("backup --paper {page}.page --out {page}.note");
        self.offline(&format!("--output json custodian {command} {files}"))
    }

    /// Has the custodians of these pages run a command, and submits their notes.
    fn notes(&self, cluster: &Cluster, command: &str, pages: [&str; 2]) {
        let notes = pages.map(|page| {
            ok(&self.custodian(command, page));
            self.path(&format!("{page}.note"))
        });
        ok(&cluster.operator(&["backup", "submit", &notes[0], &notes[1]]));
    }

    fn fetch(&self, cluster: &Cluster) -> Value {
        json(&cluster.operator(&["--output", "json", "backup", "fetch", &self.path("backup")]))
    }

    /// Checks that the backup gives the same results whole, and with a part for each key.
    fn verifies_alike_in_parts(&self) {
        let [whole, parts] = [usize::MAX, 1].map(|bytes| {
            let folder =
                Folder::verify(self.path("backup").as_ref(), Expected::Any, bytes).unwrap();
            let inspections = [0, u64::MAX].map(|now| folder.inspect(Millis(now)));
            let versions = Vec::from_iter(folder.survey().versions().keys());
            let facts = (folder.code(), folder.newest_order(), folder.doubts(), versions);
            format!("{facts:?} {inspections:?}")
        });
        assert_eq!(whole, parts);
    }

    fn files(&self, folder: &str) -> Vec<PathBuf> {
        let entries = fs::read_dir(self.path(&format!("backup/{folder}"))).unwrap();
        entries.map(|entry| entry.unwrap().path()).collect()
    }
}

fn start(cluster: &Cluster, cards: &[String], more: &[&str]) -> Output {
    let mut args = vec!["backup", "start", "--threshold", "2", "--custodian"];
    args.extend(cards.iter().map(String::as_str).chain(more.iter().copied()));
    cluster.operator(&args)
}

fn status(cluster: &Cluster) -> Value {
    json(&cluster.operator(&["--output", "json", "backup", "status"]))
}

fn truncate(file: &PathBuf) {
    let bytes = fs::read(file).unwrap();
    fs::write(file, &bytes[..20]).unwrap();
}

#[track_caller]
fn fails(output: &Output, code: i32, text: &str) {
    assert_eq!(output.status.code(), Some(code), "{}", stderr(output));
    assert!(stderr(output).contains(text), "{}", stderr(output));
}

#[test]
#[ignore = "ci"]
fn generations_are_started_checked_and_destroyed() {
    let (cluster, desk) = (Cluster::of(5).threshold(3).start(), Desk::new());
    cluster.key("payroll");
    cluster.key("crm");
    assert_eq!(status(&cluster)["state"], "off");

    let first = desk.seeds(1);
    let started = start(&cluster, &first, &[]);
    assert!(ok(&started).contains("2 of 2 versions backed up"), "{}", ok(&started));
    assert!(stderr(&started).contains("leave no entry in any log"), "{}", stderr(&started));
    let now = status(&cluster);
    assert_eq!(now["state"], "on", "{now}");
    assert_eq!(now["generation"]["number"], 1, "{now}");
    assert_eq!(now["obeying"].as_array().unwrap().len(), 5, "{now}");
    // No custodian has checked it yet.
    fails(&cluster.operator(&["backup", "status", "--check"]), 6, "attention");

    assert_eq!(desk.fetch(&cluster)["generations"][0]["versions"], 2);
    assert!(ok(&desk.offline("backup verify backup")).contains("compare it"));
    let other = format!("backup verify backup --fingerprint {}", "0".repeat(64));
    fails(&desk.offline(&other), 5, "another cluster");
    damage_is_named_and_mended(&cluster, &desk);
    wrong_seeds_are_explained(&desk);

    assert_eq!(json(&desk.custodian("check", "erin1"))["good"], 2);
    desk.notes(&cluster, "check", ["carol1", "dave1"]);
    assert_eq!(status(&cluster)["generation"]["custodians"][0]["check"]["good"], 2);
    ok(&cluster.operator(&["backup", "status", "--wait", "--check"]));

    fails(&start(&cluster, &first, &[]), 2, "has a seed of generation 1");
    let second = desk.seeds(2);
    fails(&desk.custodian("check", "carol2"), 5, "have generation 1");
    ok(&start(&cluster, &second, &[]));
    desk.fetch(&cluster);
    assert_eq!(json(&desk.custodian("check", "carol1"))["newer_generation"], 2);
    fails(&desk.custodian("destroy", "carol1"), 1, "may be the last backup");

    desk.notes(&cluster, "check", ["carol2", "erin2"]);
    desk.fetch(&cluster);
    assert_eq!(status(&cluster)["earlier"][0]["number"], 1);
    fails(&desk.custodian("destroy", "carol2"), 1, "may be the last backup");
    desk.notes(&cluster, "destroy", ["carol1", "dave1"]);
    assert_eq!(status(&cluster)["earlier"], serde_json::json!([]));

    desk.fetch(&cluster);
    for file in ["state", "generation-2"].into_iter().flat_map(|folder| desk.files(folder)) {
        let capitals = file.file_name().unwrap().to_ascii_uppercase();
        fs::rename(&file, file.with_file_name(capitals)).unwrap();
    }
    let shown = ok(&desk.offline("backup verify backup"));
    assert!(shown.contains("too few seeds are left"), "{shown}");
    let (ended, newest) = shown.split_once("generation 2").unwrap();
    assert!(!ended.contains("restores") && newest.contains("restores"), "{shown}");
    fails(&desk.offline("custodian deal backup"), 1, "backup has no plan of a recovery");

    // A file in the place of the coordinator's folder.
    let folder = cluster.home("coordinator/backup");
    fs::rename(&folder, cluster.home("coordinator/former")).unwrap();
    fs::write(&folder, "").unwrap();
    fails(&start(&cluster, &desk.seeds(3), &[]), 6, "the backup is not complete");
}

#[test]
#[ignore = "long"]
fn parts_agree_with_the_whole_whatever_is_lost() {
    let (cluster, desk) = (Cluster::of(3).threshold(2).start(), Desk::new());
    ["a", "b"].iter().for_each(|key| cluster.key(key));
    ok(&start(&cluster, &desk.seeds(1), &[]));
    for line in [
        "key create c --purpose decrypt --client client --hybrid",
        "key rotate a",
        "share refresh b",
        "key create d --purpose decrypt --client client --quick-deletion",
        "key schedule-deletion d --after 1h --yes",
    ] {
        ok(&cluster.operator(&line.split(' ').collect::<Vec<_>>()));
        desk.fetch(&cluster);
    }
    drop(cluster);
    desk.verifies_alike_in_parts();
    let is_first = |file: &PathBuf| file.to_string_lossy().ends_with(".a.qvol");
    desk.files("state").into_iter().filter(is_first).for_each(|f| fs::remove_file(f).unwrap());
    let (files, mut losses) = ([desk.files("state"), desk.files("generation-1")].concat(), 0);
    for file in files {
        let bytes = fs::read(&file).unwrap();
        truncate(&file);
        if let Ok(folder) = Folder::open(desk.path("backup").as_ref(), Expected::Any) {
            losses += folder.inspect(Millis(0)).short().len();
            desk.verifies_alike_in_parts();
        }
        fs::write(&file, bytes).unwrap();
    }
    assert!(losses > 0);
}

fn damage_is_named_and_mended(cluster: &Cluster, desk: &Desk) {
    let state = desk.files("state");
    truncate(&state[0]);
    let shown = ok(&desk.offline("backup verify backup"));
    let name = state[0].file_name().unwrap().to_str().unwrap();
    assert!(shown.contains(name) && shown.contains("nothing is lost"), "{shown}");
    fails(&desk.offline("backup verify backup --check"), 6, "nothing is lost");

    let dealt = desk.files("generation-1");
    dealt.iter().for_each(truncate);
    fails(&desk.offline("backup verify backup"), 5, "payroll@1 (0 of 3 dealers)");
    fails(&desk.custodian("check", "carol1"), 5, "restore nothing");
    assert_eq!(desk.fetch(cluster)["repaired"], dealt.len() + 1);
    ok(&desk.offline("backup verify backup --check"));

    fs::remove_file(&state[0]).unwrap();
    fails(&desk.offline("backup verify backup --check"), 6, "nothing is lost");
    desk.fetch(cluster);
    ok(&desk.offline("backup verify backup --check"));
}

fn wrong_seeds_are_explained(desk: &Desk) {
    ok(&desk.offline("custodian check --paper carol1.page --card carol1.card"));
    fails(&desk.offline("custodian check --paper dave1.page --card carol1.card"), 5, "carol (CH)");

    let mut page = fs::read_to_string(desk.path("carol1.page")).unwrap();
    let at = page.find("    3  ").unwrap() + "    3  ".len();
    let slip = if page[at..].starts_with('A') { "B" } else { "A" };
    page.replace_range(at..=at, slip);
    fs::write(desk.path("slip.page"), page).unwrap();
    fails(&desk.custodian("check", "slip"), 2, "line 3");
}

#[test]
fn orders_need_signers_and_every_node() {
    let (mut cluster, desk) = (Cluster::of(5).threshold(3).operators(3).start(), Desk::new());
    let cards = desk.seeds(1);
    let [order, rival, stop] = ["order", "rival", "stop"].map(|name| desk.path(name));
    assert!(left_pending(&start(&cluster, &cards, &[])).contains("proposed, and signed by 1 of 2"));
    assert!(!ok(&cluster.operator(&["backup", "status"])).contains("carol"));
    fails(&start(&cluster, &cards[..2], &["--order-out", &order]), 2, "--acknowledge-fragile");
    left_pending(&start(&cluster, &cards, &["--order-out", &order]));
    let mistyped = start(&cluster, &cards, &["--key", "payrol", "--order-out", &rival]);
    assert!(stderr(&mistyped).contains("payrol matches no key"), "{}", stderr(&mistyped));
    fails(&cluster.operator(&["backup", "submit", &order]), 1, "1 of the 2 operators");

    // The order travels by mail, and is signed with the command for other orders.
    let text = fs::read_to_string(&order).unwrap();
    let quoted: String = text.lines().map(|line| format!("> {line}\r\n")).collect();
    fs::write(&order, format!("\u{feff}Please sign:\r\n{quoted}")).unwrap();
    assert!(ok(&cluster.operator(&["order", "show", &order])).contains("carol (CH)"));
    left_pending(&cluster.quorate("operator-2", &["order", "sign", &order, "--yes"], &[]));
    ok(&cluster.operator(&["backup", "submit", &order, "--no-wait"]));
    ok(&cluster.operator(&["backup", "submit", &order, "--no-wait"]));
    let late = cluster.quorate("operator-2", &["backup", "sign", &rival, "--yes"], &[]);
    fails(&late, 1, "has overtaken this one");

    left_pending(&cluster.operator(&["backup", "stop", "--order-out", &stop]));
    left_pending(&cluster.quorate("operator-3", &["backup", "sign", &stop, "--yes"], &[]));
    cluster.kill(5);
    fails(&cluster.operator(&["backup", "submit", &stop]), 4, "missing: node-5");
    let now = status(&cluster);
    assert_eq!(now["state"], "off", "{now}");
    assert_eq!(now["earlier"][0]["number"], 1, "{now}");
    fails(&cluster.operator(&["backup", "submit", &order]), 1, "has overtaken this one");
}

#[test]
#[ignore = "long"]
fn destroyed_key_is_in_no_later_generation() {
    let (cluster, desk) = (Cluster::of(3).threshold(2).start(), Desk::new());
    ok(&cluster.operator(&[
        "key",
        "create",
        "gone",
        "--purpose=decrypt",
        "--client=client",
        "--quick-deletion",
    ]));
    ok(&start(&cluster, &desk.seeds(1), &[]));
    ok(&cluster.operator(&["key", "schedule-deletion", "gone", "--after", "1s", "--yes"]));
    let show = || ok(&cluster.operator(&["key", "show", "gone"]));
    eventually("three receipts", || show().matches("signed receipt").count() == 3);
    ok(&start(&cluster, &desk.seeds(2), &["--no-wait"]));
    let shown = show();
    assert!(shown.contains("recoverable by 2 custodians of generation 1"), "{shown}");
    assert!(shown.contains("never dealt to generation 2"), "{shown}");
    assert!(!shown.contains("custodians of generation 2"), "{shown}");
    // One version says nothing about the committees of the others.
    let one = ok(&cluster.operator(&["key", "show", "gone", "--version", "1"]));
    assert!(!one.contains("never dealt"), "{one}");
}
