//! A relay drops, swaps or replays each letter of a meeting in turn.
//!
//! An undisturbed meeting shows which letters exist. A replay comes from that meeting of the same
//! parties, and a swap from another cluster's. `QUORATE_LETTER` selects the letters whose printed
//! description contains its value. `QUORATE_LETTER_STRIDE` is the distance between the faults that are
//! tried. With 1, none is left out.

use super::{
    dialogue::own_code,
    leading::approve,
    proxy::{Change, Fault, Frame, Proxy, Record},
    team::{FOUND, GUESTS, NODES, RELAY, Team},
};
use crate::keys::holders::assert_has;
use quorate_client::backup::{Custodian, CustodianCard};
use quorate_crypto::IdentityKey;
use quorate_tests::reserved_address;
use quorate_types::{
    ClientCard, CoordinatorCard, CoordinatorEntry, Format, NodeCard, NodeEntry, OperatorCard,
    Roster, RosterChain,
    armor::{self, Title},
    invitation::code,
};
use std::{
    env, fs,
    process::Command,
    time::{Duration, Instant},
};

const DECRYPT: &str = "decrypt secret.qrt";
/// The files of a home that have the first roster.
const ROSTERS: [&str; 3] = ["founding.signed", "roster.json", "cluster.bundle"];
/// The least silence after which a disturbed meeting is stopped. The assertions hold whenever that happens.
const STILL: Duration = Duration::from_secs(3);

#[test]
#[ignore = "ci"]
fn swapped_card_is_caught_before_any_signature() {
    let mut team = Team::new();
    team.start("alice", FOUND);
    team.join("node-1");
    team.until_shown("node-1", "read it");
    team.running.clear();
    let NodeCard { entry, .. } = team.read("node-1", "home/node.card", Title::NODE);
    let key = IdentityKey::from_seed(&[2; 32]);
    let card = NodeCard::sign(NodeEntry { identity: key.public(), ..entry }, &key);
    let frame = Frame { party: "node-1", is_sent: true, topic: "card".into() };
    let mut proxy = Proxy::new(Some((frame, Change::Replace(card.to_bytes()))));
    team.invite(FOUND);
    join_through(&mut team, &GUESTS[1..], &mut proxy);
    for operator in ["alice", "bob"] {
        team.ends(operator, 5, "nothing was signed");
        let (accepted, _) = team.screens[operator].split_once("That is not the code").unwrap();
        assert_has(accepted.rsplit("Code of ").next().unwrap(), "node node-1");
        assert_eq!(ROSTERS.map(|file| team.cluster_in(operator, file)), [None; 3]);
    }
    let unsigned = ["abilities", "card", "description"];
    assert!(proxy.record().keys().all(|frame| unsigned.contains(&&*frame.topic)));
}

#[test]
#[ignore = "ci"]
fn relay_cannot_feign_an_earlier_release() {
    let mut team = Team::new();
    team.remove_custodians_and_waivers();
    let frame = Frame { party: "bob", is_sent: true, topic: "abilities".into() };
    let mut proxy = Proxy::new(Some((frame, Change::Drop)));
    team.invite(FOUND);
    join_through(&mut team, &GUESTS[1..5], &mut proxy);
    team.ends("bob", 5, "has taken your quorate for release 0.1.2");
    assert_eq!(ROSTERS.map(|file| team.cluster_in("bob", file)), [None; 3]);
}

#[test]
#[ignore = "long"]
fn faulty_relay_founds_no_other_cluster() {
    sweep(team_with_moved_relay, 2, |team, fault| {
        // The parties keep their keys, so a replayed letter has valid signatures.
        for party in GUESTS.into_iter().chain(["alice"]) {
            let others = ["founders", "quorate.toml", "founding.invitations", "../cluster.toml"];
            for name in ROSTERS.iter().chain(&others) {
                let _ = fs::remove_file(team.file(party, "home").join(name));
            }
        }
        let mut proxy = Proxy::new(fault);
        let moved = fs::read_to_string(team.file(RELAY, "address")).unwrap();
        proxy.divert_leader(team, relay(team).endpoint.as_str(), &moved);
        team.invite(FOUND);
        let record = meet(team, &GUESTS[1..], proxy, |_| ());
        assert_one_cluster(team);
        record
    });
}

#[test]
#[ignore = "long"]
fn faulty_relay_renews_to_no_other_identity() {
    sweep(stopped_cluster, 2, |team, fault| {
        restore(team);
        team.serve(&[&NODES[..], &[RELAY]].concat());
        team.repeat("alice", "share status --prove --check", 0);
        let is_card_lost = fault.as_ref().is_some_and(|(frame, _)| frame.topic.starts_with("card"));
        let is_undisturbed = fault.is_none();
        let proxy = lead(team, "cluster renew node-1 --invite --accept-no-spare --yes", fault);
        let record = meet(team, &["node-1"], proxy, |_| ());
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
    sweep(stopped_cluster, 2, |team, fault| {
        restore(team);
        team.serve(&[&NODES[..], &[RELAY]].concat());
        team.repeat("alice", "share status --prove --check", 0);
        team.services.remove("node-1");
        shell(team, "rm -r node-1");
        let is_card_lost = fault.as_ref().is_some_and(|(frame, _)| frame.topic.starts_with("card"));
        let is_undisturbed = fault.is_none();
        let proxy = lead(team, "cluster replace node-1 --invite --accept-no-spare --yes", fault);
        let record = meet(team, &["node-1"], proxy, |_| ());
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
    sweep(restricted_cluster, 7, |team, fault| {
        restore(team);
        team.serve(&[RELAY]);
        team.services.get_mut(RELAY).unwrap().wait_for(|text| text.find("listen"));
        let is_undisturbed = fault.is_none();
        let command = "recovery lead backup --custodian dave --custodian erin --yes";
        let proxy = lead(team, command, fault);
        let record = meet(team, &GUESTS[1..], proxy, |team| {
            for node in NODES {
                if team.exits.get(node) == Some(&0) && !team.services.contains_key(node) {
                    team.serve(&[node]);
                }
            }
        });
        assert_one_recovery(team);
        // A key may also serve although the leader has not heard of it.
        let serves = |team: &Team| team.spawn("shop", DECRYPT).finish().0 == 0;
        let has_succeeded = team.exits.get("alice") == Some(&0);
        assert!(has_succeeded || !is_undisturbed);
        if has_succeeded || team.services.len() > NODES.len() && serves(team) {
            assert_has(&team.repeat("shop", DECRYPT, 0), "[accept]");
            assert_restricted(team);
        }
        team.services.clear();
        record
    });
}

/// Tries every `stride`th fault, and each removal of freezes and rules.
fn sweep(
    new_team: fn() -> Team,
    stride: usize,
    meeting: impl Fn(&mut Team, Option<Fault>) -> Record,
) {
    let foreign = meeting(&mut new_team(), None);
    let mut team = new_team();
    let (mut record, chosen) =
        (meeting(&mut team, None), env::var("QUORATE_LETTER").unwrap_or_default());
    assert!(record.keys().any(|frame| frame.party == "alice"), "the leader is not diverted");
    record.retain(|frame, _| format!("{frame:?}").contains(&chosen));
    assert!(!record.is_empty());
    let (mut faults, mut strips) = (Vec::new(), Vec::new());
    for (frame, earlier) in record {
        if Change::Strip.apply(&earlier).as_ref() != Some(&earlier) {
            strips.push(("strips", frame.clone(), Change::Strip));
        }
        for (verb, letter) in [("swaps", foreign.get(&frame).cloned()), ("replays", Some(earlier))]
        {
            // Empty letters are all alike.
            let letter = letter.filter(|letter| !letter.is_empty());
            faults.extend(letter.map(|letter| (verb, frame.clone(), Change::Replace(letter))));
        }
        faults.push(("drops", frame, Change::Drop));
    }
    let stride = env::var("QUORATE_LETTER_STRIDE").map_or(stride, |text| text.parse().unwrap());
    println!("{} faults, and {} removals", faults.len(), strips.len());
    for (verb, frame, change) in strips.into_iter().chain(faults.into_iter().step_by(stride)) {
        println!("the relay {verb} {frame:?}");
        meeting(&mut team, Some((frame, change)));
        println!("  exit codes: {:?}", team.exits);
    }
}

/// Starts alice's command, with a proxy as its coordinator.
fn lead(team: &mut Team, command: &str, fault: Option<Fault>) -> Proxy {
    let (mut proxy, address) = (Proxy::new(fault), reserved_address().to_string());
    proxy.divert_leader(team, &address, relay(team).endpoint.as_str());
    team.exits.clear();
    team.screens.clear();
    team.start("alice", &format!("--coordinator {address} {command}"));
    proxy
}

/// Lets the guests join alice's command, until all have ended or the fault has stalled them.
fn meet(
    team: &mut Team,
    guests: &[&'static str],
    mut proxy: Proxy,
    mut meanwhile: impl FnMut(&mut Team),
) -> Record {
    let is_undisturbed = !proxy.has_fault();
    join_through(team, guests, &mut proxy);
    let mut last_change = (team.screens.clone(), Instant::now());
    team.until(|team| {
        meanwhile(team);
        if is_undisturbed {
            team.longest_pause = team.longest_pause.max(last_change.1.elapsed());
        }
        if team.screens != last_change.0 || !is_undisturbed && !proxy.has_struck() {
            last_change = (team.screens.clone(), Instant::now());
        }
        let has_failed = team.exits.values().any(|code| ![0, 9].contains(code));
        assert!(!(is_undisturbed && has_failed), "{:#?}", team.screens);
        let is_stalled = !is_undisturbed && last_change.1.elapsed() > STILL.max(team.longest_pause);
        team.running.is_empty() || is_stalled
    });
    team.running.clear();
    assert!(team.screens.values().all(|text| !text.contains("panicked")), "{:#?}", team.screens);
    proxy.record()
}

fn join_through(team: &mut Team, guests: &[&'static str], proxy: &mut Proxy) {
    for guest in guests {
        let invitation = proxy.divert(guest, &team.invitation(guest), relay(team).tls_key);
        let has_page = team.file(guest, "page").exists();
        team.join_with(guest, &(invitation + if has_page { " --paper page" } else { "" }));
    }
}

fn relay(team: &Team) -> CoordinatorEntry {
    team.read::<CoordinatorCard>(RELAY, "home/coordinator.card", Title::COORDINATOR).entry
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
        let node: NodeCard = team.read("node-1", "home/node.card", Title::NODE);
        let bob: OperatorCard = team.read("bob", "home/operator.card", Title::OPERATOR);
        // Only a roster that all have signed counts, and that has the settings.
        assert!(operator == "alice" || roster.nonce[24..30] == *b"QHOME1");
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

/// The key `vault` has its freeze, its approval rule and its cooling-off.
fn assert_restricted(team: &Team) {
    let freezes = team.repeat("bob", "--output json freeze list", 0);
    let freezes: serde_json::Value = serde_json::from_str(&freezes).unwrap();
    let lasting = freezes["freezes"].as_array().unwrap().iter().filter(|f| f["until"].is_null());
    assert_eq!(lasting.count(), 1, "{freezes}\n{:#?}", team.screens);
    assert_has(&team.repeat("bob", "key show vault", 0), "1 of bob for each use");
    assert_has(&team.repeat("bob", "cooling-off show", 0), "vault");
}

/// Returns a team whose relay listens elsewhere, so that a proxy can take the address in the description.
fn team_with_moved_relay() -> Team {
    let (mut team, address) = (Team::new(), reserved_address().to_string());
    team.start("alice", FOUND);
    let invitation = team.invitation(RELAY);
    team.join_with(RELAY, &format!("{invitation} --listen {address}"));
    team.until_shown(RELAY, "read it");
    team.running.clear();
    fs::write(team.file(RELAY, "address"), address).unwrap();
    team
}

fn stopped_cluster() -> Team {
    let mut team = running_cluster();
    team.services.clear();
    keep(&team);
    team
}

/// Returns a cluster that has lost two disks. Its keys need the custodians, and only the offer of
/// node-1 has the restrictions.
fn restricted_cluster() -> Team {
    let mut team = running_cluster();
    for custodian in ["dave", "erin"] {
        fs::write(team.file(custodian, "page"), &team.screens[custodian]).unwrap();
    }
    let founded = fs::read_to_string(team.file("alice", "cluster.toml")).unwrap();
    let backup = &founded[founded.find("[backup]").unwrap()..];
    let path = team.dir.path().join("key.toml");
    let keys = fs::read_to_string(&path).unwrap();
    fs::write(
        path,
        format!(
            "{keys}\n[keys.vault]\npurpose = 'decrypt'\nthreshold = 2\nclients = ['shop']\n{backup}"
        ),
    )
    .unwrap();
    team.repeat("alice", "apply ../key.toml --yes", 9);
    team.repeat("bob", "apply ../key.toml --yes", 0);
    team.repeat("alice", "backup status --wait", 0);
    team.repeat("alice", "backup fetch backup", 0);
    approve(&team, "key require-approval vault --approver bob", 0);
    approve(&team, "cooling-off set 48h --key vault", 0);
    let freeze = team.spawn("alice", "freeze key vault --reason burglary").finish().1;
    let (_, rest) = freeze.split_once("quorate order approve ").expect(&freeze);
    team.repeat(
        "bob",
        &format!("order approve {} --yes", rest.split_whitespace().next().unwrap()),
        0,
    );
    assert_restricted(&team);
    team.services.clear();
    shell(&team, "rm -r node-2 node-3 coordinator-1/home/backup");
    keep(&team);
    team
}

/// Founds a cluster with a key and a ciphertext.
fn running_cluster() -> Team {
    let mut team = Team::new();
    team.invite(FOUND);
    meet(&mut team, &GUESTS[1..], Proxy::new(None), |_| ());
    team.longest_pause = Duration::ZERO;
    team.serve(&[&NODES[..], &[RELAY]].concat());
    team.repeat(
        "shop",
        "client keygen --name shop --dir home --roster ../alice/home/roster.json",
        0,
    );
    let card: ClientCard = team.read("shop", "home/client.card", Title::CLIENT);
    let file = format!(
        "[clients]\nshop = '{}'\n[keys.k]\npurpose = 'decrypt'\nthreshold = 2\nclients = ['shop']",
        card.key
    );
    fs::write(team.dir.path().join("key.toml"), file).unwrap();
    team.await_nodes();
    team.repeat("alice", "apply ../key.toml --yes", 9);
    team.repeat("bob", "apply ../key.toml --yes", 0);
    team.repeat("shop", "encrypt --key k ../founding.toml --out secret.qrt", 0);
    team
}

fn keep(team: &Team) {
    shell(team, "mkdir .copy && cp -a * .copy");
}

fn restore(team: &Team) {
    shell(team, "rm -r ./* && cp -a .copy/* .");
}

fn shell(team: &Team, line: &str) -> String {
    let output = Command::new("sh").args(["-c", line]).current_dir(&team.dir).output().unwrap();
    assert!(output.status.success(), "{line}");
    String::from_utf8(output.stdout).unwrap()
}
