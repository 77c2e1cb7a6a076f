//! Kills during a renewal. The shim ends a process before its nth write to the disk or the network.
//!
//! `QUORATE_KILL_STRIDE` is the distance between the kills of a sweep, in writes. With 1, none is left out.

use super::rig::{Fault, PATIENCE};
use crate::{
    keys::holders::copy,
    membership::renewal::{ALICE, BOB, admin_command, administer, order, prepare},
};
use quorate_node::{Config, kek};
use quorate_tests::{Cluster, binary, json, ok, stderr};
use quorate_types::{
    NodeCard,
    armor::{self, Title},
};
use std::{
    collections::BTreeMap,
    fs,
    io::{BufRead, BufReader},
    os::unix::process::ExitStatusExt,
    path::{Path, PathBuf},
    process::{Command, Output, Stdio},
    thread,
    time::Duration,
};

const KILLED: Option<i32> = Some(9);

#[test]
#[ignore = "ci"]
fn home_survives_a_kill_at_every_write() {
    let mut cluster = Cluster::of(3).threshold(2).start();
    cluster.key("k");
    let (sealed, fault) = (cluster.encrypt("k", b"kept"), Fault::none_yet());
    let home = cluster.home("node-1");

    let mut card = String::new();
    let prepared = at_each_step(&fault, || {
        let _ = fs::remove_dir_all(home.join("next"));
        let is_killed = is_killed(&cluster, &fault, "renew");
        card = ok(&administer(&cluster, 1, "renew"));
        assert_opens(&home, "next/identity.key", &card);
        is_killed
    });

    roster_passes_a_stopped_node(&mut cluster);
    copy(&cluster, "node-1", "committed");
    let switched = at_each_step(&fault, || switch(&mut cluster, &fault, &card));
    cluster.start_node(1);
    cluster.start_coordinator();
    cluster.wait_until_serving();
    let renew = || json(&cluster.operator(&["--output", "json", "cluster", "renew"]));
    assert_eq!(renew()["stage"], "closed");

    copy(&cluster, "node-1/former", "former");
    let mut logs = Vec::new();
    let erased = at_each_step(&fault, || {
        let _ = fs::remove_dir_all(home.join("former-logs"));
        copy(&cluster, "former", "node-1/former");
        let is_killed = is_killed(&cluster, &fault, "erase-former");
        ok(&administer(&cluster, 1, "erase-former"));
        assert!(!home.join("former").exists());
        logs.push(files(&home.join("former-logs")));
        is_killed
    });
    assert!(logs.iter().all(|log| *log == logs[0]) && renew()["erase_at"].is_null());
    println!("kills: {prepared} of renew, {switched} of the switch, {erased} of erase-former");
    cluster.kill(2);
    assert_eq!(ok(&cluster.decrypt(&sealed)), "kept");
}

/// Repeats an attempt with ever later kills, until it says that it was through. Returns their number.
fn at_each_step(fault: &Fault, mut attempt: impl FnMut() -> bool) -> usize {
    let kills = steps(4).take_while(|step| {
        fault.ask(&format!("kill {step}"));
        attempt()
    });
    let kills = kills.count();
    assert!(kills > 0, "the shim sees too few writes");
    kills
}

fn steps(stride: usize) -> impl Iterator<Item = u32> {
    let chosen = std::env::var("QUORATE_KILL_STRIDE").map(|stride| stride.parse().unwrap());
    (1..).step_by(chosen.unwrap_or(stride))
}

fn is_killed(cluster: &Cluster, fault: &Fault, line: &str) -> bool {
    let output = admin_command(cluster, 1, line).envs(fault.env()).output().unwrap();
    assert!(output.status.success() || output.status.signal() == KILLED, "{}", stderr(&output));
    !output.status.success()
}

/// Leaves node 1 certain to switch, and no coordinator that would see its attempts as old disks.
fn roster_passes_a_stopped_node(cluster: &mut Cluster) {
    let (card, code) = prepare(cluster, 1);
    let roster = format!("renew --roster {}", cluster.home(ALICE).join("roster.json").display());
    assert!(stderr(&administer(cluster, 1, &roster)).contains("does not name this home's next"));
    cluster.stop(1);
    let line = format!("cluster renew 1 {card} {code} --accept-no-spare --yes");
    let mut command = cluster.start_quorate(ALICE, &line.split(' ').collect::<Vec<_>>());
    let said = BufReader::new(command.stderr.take().unwrap()).lines().map(Result::unwrap);
    let mut said = said.skip_while(|line| line != "still waiting for the new identity to serve");
    assert_eq!(said.nth(1).as_deref(), Some("  no answer from node-1"));
    command.kill().unwrap();
    command.wait().unwrap();
    cluster.stop_coordinator();
    ok(&administer(cluster, 1, &roster));
}

/// Starts the node twice from the committed home. Returns whether the kill has come during the switch.
fn switch(cluster: &mut Cluster, fault: &Fault, card: &str) -> bool {
    copy(cluster, "committed", "node-1");
    let (before, home) = (cluster.home("committed"), cluster.home("node-1"));
    cluster.start_node_with(1, &fault.env());
    assert_eq!(cluster.wait_for_end(1, PATIENCE).signal(), KILLED);
    let is_interrupted = home.join("next").exists();
    let mut log = cluster.tail("node-1");
    cluster.start_node(1);
    assert!(log.wait_for(&["serving"], PATIENCE).is_some(), "{}", super::rig::tail(cluster, 1));
    cluster.kill(1);
    assert_opens(&home, "identity.key", card);
    assert!(files(&home.join("former/store")) == files(&before.join("store")));
    for name in ["identity.key", "kek"] {
        let [old, kept, new] =
            [&before, &home.join("former"), &home].map(|at| fs::read(at.join(name)).unwrap());
        assert!(kept == old && new != old, "{name}");
    }
    assert!(!home.join("next/identity.key").exists(), "the old key-encryption key opens it");
    is_interrupted
}

#[track_caller]
fn assert_opens(home: &Path, identity: &str, card: &str) {
    let kek = kek::load(&Config::load(home).unwrap().kek).unwrap();
    let card: NodeCard = armor::read(Title::NODE, card).unwrap();
    assert_eq!(
        kek::open_identity(&home.join(identity), &kek).unwrap().public(),
        card.entry.identity
    );
}

/// Returns the content of all files below a folder.
fn files(folder: &Path) -> BTreeMap<PathBuf, Vec<u8>> {
    let (mut found, mut folders) = (BTreeMap::new(), vec![folder.to_owned()]);
    while let Some(next) = folders.pop() {
        for path in fs::read_dir(next).unwrap().map(|entry| entry.unwrap().path()) {
            if path.is_dir() {
                folders.push(path);
            } else {
                found.insert(path.strip_prefix(folder).unwrap().into(), fs::read(&path).unwrap());
            }
        }
    }
    found
}

/// The process that is killed.
#[derive(Clone, Copy, Debug, PartialEq)]
enum Victim {
    Signer(&'static str),
    Coordinator,
    Node(u16),
}

/// Renews node 1 again and again, each time with a later kill. `QUORATE_KILL_ONLY` selects victims by a
/// part of their names, such as `Node`.
#[test]
#[ignore = "long: takes a renewal for each kill"]
fn renewal_survives_a_kill_of_any_party() {
    let only = std::env::var("QUORATE_KILL_ONLY").unwrap_or_default();
    let victims = [Victim::Signer(ALICE), Victim::Signer(BOB), Victim::Coordinator];
    let victims = victims.into_iter().chain([1, 2].map(Victim::Node));
    for victim in victims.filter(|victim| format!("{victim:?}").contains(&only)) {
        let kills = steps(10).take_while(|step| {
            // Each renewal leaves rosters, orders and postings that the next identity must be given. In one
            // cluster the last write would therefore recede as the kills advance.
            let mut cluster = Cluster::of(3).threshold(2).operators(3).log_filter("info").start();
            ok(&order(&cluster, "key create k --purpose decrypt --client client"));
            let (sealed, fault) = (cluster.encrypt("k", b"kept"), Fault::none_yet());
            victim.revive(&mut cluster, &fault);
            cluster.wait_until_serving();
            let (card, code) = prepare(&cluster, 1);
            let line = format!("cluster renew 1 {card} {code} --accept-no-spare --yes");
            fault.ask(&format!("kill {step}"));
            let mut trial =
                Trial { cluster: &mut cluster, fault: &fault, victim, is_struck: false };
            trial.until_done(ALICE, &line);
            let last = trial.until_done(BOB, &line);
            assert_eq!(json(&last)["stage"], "closed", "kill {step}: {}", stderr(&last));
            let is_struck = trial.end();
            cluster.wait_until_serving();
            ok(&administer(&cluster, 1, "erase-former"));
            ok(&cluster.operator(&["share", "status", "k", "--prove", "--check"]));
            assert_eq!(ok(&cluster.decrypt(&sealed)), "kept");
            is_struck
        });
        let kills = kills.count();
        println!("{victim:?}: {kills} kills");
        assert!(kills > 0);
    }
}

impl Victim {
    /// Starts a server again, as its supervisor would.
    fn revive(self, cluster: &mut Cluster, fault: &Fault) {
        match self {
            Self::Signer(_) => {}
            Self::Coordinator => {
                cluster.stop_coordinator_hard();
                let mut program = Command::new(binary("quorate-coordinator"));
                program.envs(fault.env());
                cluster.start_coordinator_as(program);
            }
            Self::Node(node) => {
                cluster.kill(node);
                cluster.start_node_with(node, &fault.env());
            }
        }
    }
}

/// One renewal with at most one kill.
struct Trial<'a> {
    cluster: &'a mut Cluster,
    fault: &'a Fault,
    victim: Victim,
    is_struck: bool,
}

impl Trial<'_> {
    /// Repeats a signer's command until it succeeds, as the manual says. Only a kill excuses a failure.
    fn until_done(&mut self, home: &'static str, line: &str) -> Output {
        for _ in 0..3 {
            let mut command = Command::new(binary("quorate"));
            command.arg("--home").arg(self.cluster.home(home)).args(["--output", "json"]);
            command.args(line.split(' ')).stdin(Stdio::null());
            if self.victim == Victim::Signer(home) {
                command.envs(self.fault.env());
            }
            let running = thread::spawn(move || command.output().unwrap());
            while !running.is_finished() {
                thread::sleep(Duration::from_millis(10));
                self.watch();
            }
            self.watch();
            let output = running.join().unwrap();
            // Alice's signature is only the first of two.
            if output.status.code() == Some(if home == ALICE { 9 } else { 0 }) {
                return output;
            }
            let said = stderr(&output);
            println!("{home} ends with {}: {}", output.status, said.lines().last().unwrap_or(""));
            assert!(self.is_struck, "{said}");
            self.cluster.wait_until_serving();
        }
        panic!("the renewal does not continue");
    }

    fn watch(&mut self) {
        if Path::new(&self.fault.struck()).exists() {
            self.is_struck = true;
            self.fault.mend();
            self.victim.revive(self.cluster, self.fault);
        }
    }

    /// Returns whether the kill has come. None can come later.
    fn end(mut self) -> bool {
        self.watch();
        self.fault.mend();
        if !self.is_struck {
            self.victim.revive(self.cluster, self.fault);
        }
        self.is_struck
    }
}
