//! An operator who leads a recovery declines, starts again with other sources, goes on offline, or
//! leads the next one.

use super::{
    dialogue::{Dialogue, own_code, word},
    team::{FOUND, GUESTS, NODES, RELAY, Team},
};
use crate::keys::holders::assert_has;
use quorate_tests::binary;
use std::{fs, process::Command};

const QUESTION: &str = "Sign this recovery? [y/N] ";
/// A further old home of a node, which its administrator passes to `join`.
const DISK: &str = "disk";
const WAITING: &str = "waiting for the other operators' signatures";

#[test]
#[ignore = "long"]
fn leader_declines_plans_anew_and_goes_on_offline() {
    let mut team = cluster_with_key();
    run(
        &team,
        "alice",
        "key create later --purpose decrypt --no-client --order-out later.order",
        &[0, 9],
    );
    team.services.retain(|server, _| *server == RELAY);

    lead_on_terminal(&mut team);
    team.join_all(&NODES);
    team.until_shown("alice", QUESTION);
    assert_has(&team.screens["alice"], "1 key version can come back");
    team.running.get_mut("alice").unwrap().answer("n");
    team.ends("alice", 1, "not signed");
    assert!(!team.file("alice", "recovery/plan.qvol").exists());
    lead_on_terminal(&mut team);
    team.until_shown("alice", QUESTION);
    team.running.get_mut("alice").unwrap().answer("y");
    team.until_shown("alice", WAITING);
    assert_eq!(team.screens["alice"].matches("can come back").count(), 1);

    for more in ["--revive k", "later.order --anew", "later.order"] {
        team.start("alice", &format!("recovery lead {more}"));
        team.ends("alice", 2, "--anew --abandon ");
    }
    let earlier = word(&team.screens["alice"], "--abandon ", ",").unwrap();
    fs::remove_dir_all(team.file("alice", "recovery")).unwrap();
    team.running.clear();
    team.start("alice", &format!("recovery lead later.order --anew --abandon {earlier}"));
    team.join_all(&NODES);
    team.until_shown("alice", WAITING);
    team.start("alice", "recovery lead later.order");
    team.until_shown("alice", WAITING);
    let spent = team.invitation("node-1");

    team.running.clear();
    let codes = NODES.map(|node| own_code(&team.screens[node]).unwrap());
    let sign = "recovery sign ../alice/recovery --yes --node-codes";
    let refusal = run(&team, "bob", &format!("{sign} {}", codes[1..].join(",")), &[2]);
    assert_has(&refusal, "none of the given codes is that of node-1.");
    let signed = run(&team, "bob", &format!("{sign} {}", codes.join(",")), &[0, 9]);
    let digits = word(&signed, "recovery ", ": signed by").unwrap();
    for node in NODES {
        let [home, new, old] = ["home", "new", "old"].map(|name| team.file(node, name));
        fs::rename(home.join("recovered"), &new).unwrap();
        let deal = "recovery deal ../alice/recovery --home new --from home --consent";
        run(&team, node, &format!("{deal} {digits}"), &[0]);
        fs::rename(&home, old).unwrap();
        fs::rename(new, home).unwrap();
    }
    team.serve(&NODES);
    team.until(|team| {
        team.spawn("alice", "recovery run recovery").finish();
        team.spawn("alice", "recovery confirm recovery --yes").finish().0 == 9
    });
    let confirmed = team.repeat("bob", "recovery confirm ../alice/recovery --yes", 0);
    assert_has(&confirmed, "1 key is enabled");
    let (_, repeated) = team.spawn("alice", "recovery run recovery").finish();
    assert_has(&repeated, "If they are still disabled");
    assert!(!repeated.contains("disabled until confirmed"), "{repeated}");

    team.start("alice", "recovery lead --out next");
    assert_ne!(team.invitation("node-1"), spent);
}

#[test]
#[ignore = "long"]
fn join_neither_harms_nor_overlooks_a_damaged_home() {
    let mut team = cluster_with_key();
    team.services.retain(|server, _| *server == RELAY);
    let [settings, aside, identity] =
        ["home/node.toml", "aside", "home/identity.key"].map(|name| team.file("node-1", name));
    let before = fs::read(&identity).unwrap();
    fs::rename(&settings, &aside).unwrap();
    team.start("alice", "recovery lead --yes");
    team.join("node-1");
    team.ends("node-1", 78, "has `identity.key` but no node.toml");
    fs::rename(&aside, &settings).unwrap();
    let invitation = team.invitation("node-1");
    team.start("node-1", &format!("join {invitation} --kek-file home/kek"));
    team.ends("node-1", 78, "name one outside it");
    assert_eq!(fs::read(&identity).unwrap(), before);

    fs::write(team.file("node-2", "home/archive.toml"), "command = ['true']\n").unwrap();
    recover(&mut team, "", "");
    let leaves = |node| team.screens[node].contains("not archive its log where the old one did");
    assert_eq!(NODES.map(leaves), [false, true, false]);

    // Only the homes from before the first recovery have shares now.
    team.services.retain(|server, _| *server == RELAY);
    for node in NODES {
        fs::remove_dir_all(team.file(node, "home/store")).unwrap();
    }
    recover(&mut team, "--out next", "");
    assert_has(&team.screens["node-1"], "store is missing");
}

#[test]
#[ignore = "long"]
fn join_keeps_freezes_and_revives_none() {
    let copy = |team: &Team, node, name| {
        let mut command = Command::new("cp");
        command.args(["-a", "home", name]).current_dir(team.file(node, ""));
        assert!(command.status().unwrap().success());
    };
    let mut team = cluster_with_key();
    team.services.remove("node-2");
    copy(&team, "node-2", "snapshot");
    team.serve(&["node-2"]);
    team.await_nodes();
    approve(&team, "key rotate k --yes", 0);
    team.services.retain(|server, _| *server == RELAY);

    // Node 1 was thawed after a snapshot. Node 2 is restored from one, and its newer disk is left.
    copy(&team, "node-1", DISK);
    for (from, to) in [("home", DISK), ("snapshot", "home")] {
        fs::rename(team.file("node-2", from), team.file("node-2", to)).unwrap();
    }
    for (node, home, key) in
        [("node-1", DISK, "thawed"), ("node-2", "home", "older"), ("node-2", DISK, "newer")]
    {
        let freeze =
            format!("[[freeze]]\nkey = '{key}'\nby = 'ada'\nreason = 'audit'\nsince = 1\n");
        fs::write(team.file(node, home).join("frozen"), freeze).unwrap();
    }
    recover(&mut team, "", "");
    assert!(!team.file("node-1", "home/frozen").exists(), "{}", team.screens["node-1"]);
    assert_has(&team.screens["node-1"], "so that has ended");
    let frozen = fs::read_to_string(team.file("node-2", "home/frozen")).unwrap();
    assert!(frozen.contains("older") && frozen.contains("newer"), "{frozen}");
    assert_eq!(team.screens["node-2"].matches("goes on at the new node").count(), 2);
}

#[test]
#[ignore = "long"]
fn overtaken_roster_is_not_offered_again() {
    let mut team = cluster_with_key();
    approve(&team, "cooling-off set 1s", 0);
    let add = |name: &str| {
        run(&team, name, &format!("operator keygen --dir home --name {name}"), &[0]);
        approve(&team, &format!("cluster operator add ../{name}/home/operator.card --yes"), 8)
    };
    add("gilbert");
    team.repeat("alice", &format!("order resume {}", add("harriet")), 0);
    team.repeat("bob", "cluster status", 0);
    add("isolde");
    team.services.retain(|server, _| *server == RELAY);

    team.start("alice", "recovery lead --yes");
    team.join_all(&GUESTS[1..5]);
    for node in NODES {
        team.ends(node, 0, "");
        team.serve(&[node]);
    }
    team.until_shown("alice", "to be enabled");
    let (_, waiting) = team.screens["alice"].split_once("NOT taken over").unwrap();
    assert_has(waiting, "isolde");
    assert!(!waiting.contains("gilbert") && !waiting.contains("REPLACED"), "{waiting}");
}

#[test]
#[ignore = "long"]
fn next_recovery_begins_anew_and_keeps_old_disks() {
    let mut team = cluster_with_key();
    approve(
        &team,
        "key create lost --purpose decrypt --no-client --threshold 3 --acknowledge-fragile",
        0,
    );
    team.services.retain(|server, _| *server == RELAY);
    fs::remove_dir_all(team.file("node-3", "home")).unwrap();
    recover(&mut team, "", "--accept-lost-keys");
    assert_has(&team.screens["alice"], "KEEP every old disk, snapshot, backup and seed: lost");

    team.services.retain(|server, _| *server == RELAY);
    team.start("alice", "recovery lead --yes");
    team.ends("alice", 2, "has a finished recovery");
    assert!(!team.screens["alice"].contains("qinv_"));

    // The old disks are in a safe, and the operators have new computers. Only the seal knows the key.
    let removal = "rm -rf node-*/home/before-recovery-* alice/home/pins bob/home/pins";
    let removed = Command::new("sh").args(["-c", removal]).current_dir(&team.dir).status();
    assert!(removed.unwrap().success());
    recover(&mut team, "--out next", "");
    for operator in ["alice", "bob"] {
        assert!(!team.screens[operator].contains("erases"), "{}", team.screens[operator]);
    }
    assert_has(&team.screens["alice"], "for which 1 name is reserved");
}

fn recover(team: &mut Team, options: &str, consent: &str) {
    team.screens.clear();
    team.start("alice", &format!("recovery lead --yes {options} {consent}"));
    let invitation = team.invitation("bob");
    team.join_with("bob", &format!("{invitation} {consent}"));
    for node in NODES {
        let mut arguments = team.invitation(node);
        if team.file(node, DISK).exists() {
            arguments += &format!(" --from {DISK}");
        }
        team.join_with(node, &arguments);
    }
    for node in NODES {
        team.ends(node, 0, "");
        team.serve(&[node]);
    }
    for operator in ["alice", "bob"] {
        team.ends(operator, 0, "1 key is enabled");
    }
}

fn cluster_with_key() -> Team {
    let mut team = Team::new();
    team.invite(FOUND);
    team.join_all(&GUESTS[1..]);
    for party in GUESTS.into_iter().chain(["alice"]) {
        team.ends(party, 0, "");
    }
    team.serve(&[&NODES[..], &[RELAY]].concat());
    team.await_nodes();
    approve(&team, "key create k --purpose decrypt --no-client", 0);
    team
}

/// Has alice propose an order and bob approve it, and returns its ID.
pub(super) fn approve(team: &Team, line: &str, code: i32) -> String {
    let proposed = run(team, "alice", line, &[9]);
    let (_, rest) = proposed.split_once("quorate order approve ").unwrap();
    let id = rest.split_whitespace().next().unwrap();
    run(team, "bob", &format!("order approve {id} --yes"), &[code]);
    id.to_owned()
}

fn run(team: &Team, party: &str, line: &str, codes: &[i32]) -> String {
    let (code, text) = team.spawn(party, line).finish();
    assert!(codes.contains(&code), "{party}$ {line}: {code}\n{text}");
    text
}

fn lead_on_terminal(team: &mut Team) {
    let line = format!("exec '{}' recovery lead", binary("quorate").display());
    let mut command = Command::new("script");
    command.args(["-qec", &line, "/dev/null"]).env("QUORATE_HOME", "home");
    command.current_dir(team.file("alice", ""));
    team.exits.remove("alice");
    team.screens.insert("alice", String::new());
    team.running.insert("alice", Dialogue::start(command));
}
