//! A relay drops, swaps or replays each letter of a meeting in turn.
//!
//! An undisturbed meeting shows which letters exist. A replay comes from that meeting of the same
//! parties, and a swap from another cluster's. `QUORATE_LETTER` selects the letters whose printed
//! description contains its value.

use super::{
    dialogue::own_code,
    proxy::{Fault, Frame, Proxy, Record},
    team::{FOUND, GUESTS, NODES, RELAY, Team},
};
use crate::holders::assert_has;
use quorate_client::backup::{Custodian, CustodianCard};
use quorate_crypto::IdentityKey;
use quorate_types::{
    ClientCard, CoordinatorCard, Format, NodeCard, NodeEntry, OperatorCard, Roster, RosterChain,
    armor::{self, Title},
    invitation::code,
};
use std::{
    fs,
    process::Command,
    time::{Duration, Instant},
};

/// One guest of each kind. A coordinator takes its roster as a node does.
const DIVERTED: [&str; 3] = ["bob", "node-1", "dave"];
/// The files of a home that have the first roster.
const ROSTERS: [&str; 3] = ["founding.signed", "roster.json", "cluster.bundle"];
/// The silence after which a disturbed meeting is stopped. The assertions hold whenever that happens.
const STILL: Duration = Duration::from_secs(3);

#[test]
#[ignore = "ci"]
fn swapped_card_is_caught_before_any_signature() {
    let mut team = Team::new();
    team.start("alice", FOUND);
    team.join("node-1");
    team.until_shown("node-1", "read it");
    team.running.clear();
    let NodeCard { entry, .. } = read(&team, "node-1", "home/node.card", Title::NODE);
    let key = IdentityKey::from_seed(&[2; 32]);
    let card = NodeCard::sign(NodeEntry { identity: key.public(), ..entry }, &key);
    let frame = Frame { guest: "node-1", is_sent: true, topic: "card".into() };
    let mut proxy = Proxy::new(Some((frame, Some(card.to_bytes()))));
    team.invite(FOUND);
    join_through(&mut team, &GUESTS[1..], &mut proxy);
    for operator in ["alice", "bob"] {
        team.ends(operator, 5, "nothing was signed");
        let (accepted, _) = team.screens[operator].split_once("That is not the code").unwrap();
        assert_has(accepted.rsplit("Code of ").next().unwrap(), "node node-1");
        assert_eq!(ROSTERS.map(|file| team.cluster_in(operator, file)), [None; 3]);
    }
    assert!(proxy.record().keys().all(|frame| ["card", "description"].contains(&&*frame.topic)));
}

#[test]
#[ignore = "long"]
fn faulty_relay_founds_no_other_cluster() {
    sweep(Team::new, |team, fault| {
        // The parties keep their keys, so a replayed letter has valid signatures.
        for party in GUESTS.into_iter().chain(["alice"]) {
            let others = ["founders", "quorate.toml", "founding.invitations", "../cluster.toml"];
            for name in ROSTERS.iter().chain(&others) {
                let _ = fs::remove_file(team.file(party, "home").join(name));
            }
        }
        team.invite(FOUND);
        let record = meet(team, &GUESTS[1..], fault, |_| ());
        assert_one_cluster(team);
        record
    });
}

#[test]
#[ignore = "long"]
fn faulty_relay_renews_to_no_other_identity() {
    sweep(stopped_cluster, |team, fault| {
        restore(team);
        team.serve(&[&NODES[..], &[RELAY]].concat());
        team.repeat("alice", "share status --prove --check", 0);
        let is_card_lost = fault.as_ref().is_some_and(|(frame, _)| frame.topic == "card");
        let is_undisturbed = fault.is_none();
        team.start("alice", "cluster renew node-1 --invite --accept-no-spare --yes");
        let record = meet(team, &["node-1"], fault, |_| ());
        let inbox = team.repeat("bob", "--output json order pending", 0);
        if is_card_lost || is_undisturbed {
            assert_eq!(inbox.contains("node-1"), is_undisturbed, "{inbox}\n{:#?}", team.screens);
        }
        assert_eq!(own_code(&team.screens["node-1"]).unwrap().replace('-', "").len(), 32);
        team.services.clear();
        record
    });
}

#[test]
#[ignore = "long"]
fn faulty_relay_replaces_with_no_other_machine() {
    sweep(stopped_cluster, |team, fault| {
        restore(team);
        team.serve(&[&NODES[..], &[RELAY]].concat());
        team.repeat("alice", "share status --prove --check", 0);
        team.services.remove("node-1");
        shell(team, "rm -r node-1");
        let is_card_lost = fault.as_ref().is_some_and(|(frame, _)| frame.topic == "card");
        let is_undisturbed = fault.is_none();
        team.start("alice", "cluster replace node-1 --invite --accept-no-spare --yes");
        let record = meet(team, &["node-1"], fault, |_| ());
        let inbox = team.repeat("bob", "--output json order pending", 0);
        let joined = team.cluster_in("node-1", "invited.roster");
        assert!(joined.is_none() || joined == team.cluster_in("alice", "roster.json"));
        if is_card_lost || is_undisturbed || joined.is_none() {
            let is_proposed = inbox.lines().all(|line| line != "[]");
            assert_eq!(is_proposed, is_undisturbed, "{inbox}\n{:#?}", team.screens);
        }
        team.services.clear();
        record
    });
}

#[test]
#[ignore = "long"]
fn faulty_relay_loses_nothing_in_a_recovery() {
    sweep(stopped_cluster, |team, fault| {
        restore(team);
        team.serve(&[RELAY]);
        team.services.get_mut(RELAY).unwrap().wait_for(|text| text.find("listen"));
        team.start("alice", "recovery lead --yes");
        let record = meet(team, &GUESTS[1..5], fault, |team| {
            for node in NODES {
                if team.exits.get(node) == Some(&0) && !team.services.contains_key(node) {
                    team.serve(&[node]);
                }
            }
        });
        assert_one_recovery(team);
        if team.exits.get("alice") == Some(&0) {
            assert_has(&team.repeat("shop", "decrypt secret.qrt", 0), "[accept]");
        }
        team.services.clear();
        record
    });
}

fn sweep(new_team: fn() -> Team, meeting: impl Fn(&mut Team, Option<Fault>) -> Record) {
    let foreign = meeting(&mut new_team(), None);
    let mut team = new_team();
    let (mut record, chosen) =
        (meeting(&mut team, None), std::env::var("QUORATE_LETTER").unwrap_or_default());
    record.retain(|frame, _| format!("{frame:?}").contains(&chosen));
    assert!(!record.is_empty());
    for (frame, earlier) in record {
        let others = [("swaps", foreign.get(&frame).cloned()), ("replays", Some(earlier))];
        // Empty letters are all alike.
        let others = others.into_iter().filter(|(_, letter)| letter.iter().any(|l| !l.is_empty()));
        for (verb, letter) in others.chain([("drops", None)]) {
            println!("the relay {verb} {frame:?}");
            meeting(&mut team, Some((frame.clone(), letter)));
            println!("  exit codes: {:?}", team.exits);
        }
    }
}

/// Lets the guests join alice's command, until all have ended or the fault has stalled them.
fn meet(
    team: &mut Team,
    guests: &[&'static str],
    fault: Option<Fault>,
    mut meanwhile: impl FnMut(&mut Team),
) -> Record {
    let is_undisturbed = fault.is_none();
    let mut proxy = Proxy::new(fault);
    join_through(team, guests, &mut proxy);
    let mut last_change = (team.screens.clone(), Instant::now());
    team.until(|team| {
        meanwhile(team);
        if team.screens != last_change.0 || !proxy.has_struck() {
            last_change = (team.screens.clone(), Instant::now());
        }
        let has_failed = team.exits.values().any(|code| ![0, 9].contains(code));
        assert!(!(is_undisturbed && has_failed), "{:#?}", team.screens);
        team.running.is_empty() || last_change.1.elapsed() > STILL
    });
    team.running.clear();
    assert!(team.screens.values().all(|text| !text.contains("panicked")), "{:#?}", team.screens);
    proxy.record()
}

fn join_through(team: &mut Team, guests: &[&'static str], proxy: &mut Proxy) {
    let relay: CoordinatorCard = read(team, RELAY, "home/coordinator.card", Title::COORDINATOR);
    for guest in guests {
        let mut invitation = team.invitation(guest);
        if DIVERTED.contains(guest) {
            invitation = proxy.divert(guest, &invitation, relay.entry.tls_key);
        }
        team.join_with(guest, &invitation);
    }
}

/// Whatever is signed or stored is the founder's roster, which has the parties' true keys.
fn assert_one_cluster(team: &Team) {
    let signed = team.cluster_in("alice", ROSTERS[0]);
    for party in GUESTS[..5].iter().chain(&["alice"]) {
        let held = ROSTERS.map(|file| team.cluster_in(party, file));
        assert!(held.iter().all(|held| held.is_none() || *held == signed), "{party}");
        assert!(team.exits.get(party) != Some(&0) || held[1..] != [None; 2], "{party}");
    }
    for operator in
        ["alice", "bob"].into_iter().filter(|o| team.cluster_in(o, ROSTERS[0]).is_some())
    {
        let text = fs::read_to_string(team.file(operator, "home/founding.signed")).unwrap();
        let roster =
            Roster::from_bytes(&RosterChain::from_text(&text).unwrap().0[0].0.body).unwrap();
        let node: NodeCard = read(team, "node-1", "home/node.card", Title::NODE);
        let bob: OperatorCard = read(team, "bob", "home/operator.card", Title::OPERATOR);
        assert!(roster.nodes.contains(&node.entry) && roster.operators.contains(&bob.entry));
        let first = armor::parts(&text).find(|part| part.title == Custodian::TITLE.0).unwrap();
        let dave: CustodianCard = armor::read(Custodian::TITLE, first.text).unwrap();
        assert_eq!(Some(code(&dave.to_bytes())), own_code(&team.screens["dave"]));
    }
}

/// Bob signs only the leader's plan, and a node gives up its home only when the leader has its dealing.
fn assert_one_recovery(team: &Team) {
    let is_with_leader = |file: &str| {
        let file = team.dir.path().join(file);
        let copy = team.file("alice", "recovery").join(file.file_name().unwrap());
        fs::read(copy).ok() == Some(fs::read(file).unwrap())
    };
    for file in shell(team, "find bob -name bob.signed.qvol").lines() {
        assert!(is_with_leader(&file.replace("bob.signed", "plan")), "{:#?}", team.screens);
    }
    if team.exits.get("node-1") == Some(&0) {
        let dealings = shell(team, "find node-1 -name '*.dealt.qvol'");
        assert!(dealings.lines().any(is_with_leader), "{:#?}", team.screens);
    }
}

/// Founds a cluster with a key and a ciphertext, stops it, and copies all homes.
fn stopped_cluster() -> Team {
    let mut team = Team::new();
    team.invite(FOUND);
    meet(&mut team, &GUESTS[1..], None, |_| ());
    team.serve(&[&NODES[..], &[RELAY]].concat());
    team.repeat(
        "shop",
        "client keygen --name shop --dir home --roster ../alice/home/roster.json",
        0,
    );
    let card: ClientCard = read(&team, "shop", "home/client.card", Title::CLIENT);
    let file =
        format!("[clients]\nshop = '{}'\n[keys.k]\nthreshold = 2\nclients = ['shop']", card.key);
    fs::write(team.dir.path().join("key.toml"), file).unwrap();
    team.await_nodes();
    team.repeat("alice", "apply ../key.toml --yes", 9);
    team.repeat("bob", "apply ../key.toml --yes", 0);
    team.repeat("shop", "encrypt --key k ../founding.toml --out secret.qrt", 0);
    team.services.clear();
    team.exits.clear();
    team.screens.clear();
    shell(&team, "mkdir .copy && cp -a * .copy");
    team
}

fn restore(team: &Team) {
    shell(team, "rm -r ./* && cp -a .copy/* .");
}

fn shell(team: &Team, line: &str) -> String {
    let output = Command::new("sh").args(["-c", line]).current_dir(&team.dir).output().unwrap();
    assert!(output.status.success(), "{line}");
    String::from_utf8(output.stdout).unwrap()
}

fn read<F: Format>(team: &Team, party: &str, name: &str, title: Title) -> F {
    armor::read(title, &fs::read_to_string(team.file(party, name)).unwrap()).unwrap()
}
