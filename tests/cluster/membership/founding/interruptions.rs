//! Parties stop and repeat their commands, and one working cluster results.

use super::{
    dialogue::own_code,
    team::{FOUND, GUESTS, NODES, RELAY, Team},
};
use quorate_tests::reserved_address;
use std::fs;

const PAGE: &str = "CUSTODIAN'S SEED";
const CODE: &str = "never read them the seed";

#[test]
#[ignore = "ci"]
fn everybody_stops_and_repeats_a_founding() {
    let mut team = Team::new();
    team.silent = vec!["bob", "node-1"];
    team.invite(FOUND);
    team.join_all(&GUESTS[1..]);
    team.until_shown("alice", "WAIVED for the custodians");
    team.until_shown("bob", "Code of");
    team.running.clear();

    // New invitations need new signatures. This time bob signs while alice is away.
    team.invite(&format!("{FOUND} --anew"));
    team.join_all(&GUESTS[1..]);
    team.until(|team| {
        let signing = team.screens["alice"].split_once("WAIVED");
        signing.is_some_and(|(_, rest)| rest.contains("waiting for bob"))
    });
    team.running.retain(|party, _| !["alice", "dave", "erin"].contains(party));
    team.silent = vec!["node-1"];
    team.until(|team| team.cluster_in("bob", "founding.signed").is_some());
    team.running.clear();

    // The relay has lost all cards, and the custodians never return.
    team.invite(FOUND);
    team.join_all(&["bob", "node-1", "node-2"]);
    team.ends("bob", 0, "quorate apply --home home");
    team.ends("bob", 0, "uncomment quick_rollback");
    team.ends("node-2", 0, "belongs to test");
    team.running.clear();
    team.start("alice", &format!("{FOUND} --anew"));
    team.ends("alice", 2, "without --anew");

    team.silent.clear();
    team.serve(&["node-2"]);
    team.invite(FOUND);
    team.join_all(&GUESTS[1..5]);
    for party in GUESTS[..5].iter().chain(&["alice"]) {
        team.ends(party, 0, " test");
    }
    team.serve(&[RELAY, "node-1", "node-3"]);
    team.await_nodes();
    team.repeat("alice", "apply --yes", 9);
    team.repeat("bob", "apply --yes", 0);
    team.repeat("alice", "doctor --check", 0);

    // The homes join no second cluster.
    fs::remove_dir_all(team.file("alice", "")).unwrap();
    team.start("alice", FOUND);
    team.join_all(&[RELAY, NODES[0], "bob"]);
    team.until_shown(RELAY, "belongs to another cluster");
    team.until_shown(NODES[0], "belongs to another cluster");
    team.ends("bob", 2, "has a cluster already");
}

#[test]
#[ignore = "ci"]
fn repeated_join_takes_no_other_address() {
    let mut team = Team::new();
    team.invite(FOUND);
    let invitation = team.invitation(RELAY);
    team.join_with(RELAY, &format!("{invitation} --listen {}", reserved_address()));
    team.ends(RELAY, 64, "--listen has no effect");
}

#[test]
#[ignore = "ci"]
fn seed_is_replaced_only_on_request() {
    let mut team = Team::new();
    team.invite(FOUND);
    let join = |team: &mut Team, computer, option: &str, awaited: &str| {
        let invitation = team.invitation("dave");
        team.join_with(computer, &format!("{invitation} {option}"));
        team.until_shown(computer, awaited);
        (team.screens[computer].contains(PAGE), own_code(&team.screens[computer]))
    };
    let (has_page, code) = join(&mut team, "dave", "", CODE);
    assert!(has_page);
    fs::write(team.file("dave", "page"), &team.screens["dave"]).unwrap();
    let same = (false, code.clone());
    assert_eq!(join(&mut team, "dave", "", CODE), same);
    assert_eq!(join(&mut team, "dave", "--new-seed", "no new seed"), (false, None));
    assert_eq!(join(&mut team, "laptop", "", "no new seed"), (false, None));
    assert_eq!(join(&mut team, "laptop", "--paper ../dave/page", CODE), same);

    team.invite(&format!("{FOUND} --anew"));
    assert_eq!(join(&mut team, "dave", "", CODE), same);
    team.invite(&format!("{FOUND} --anew"));
    let (has_page, other) = join(&mut team, "dave", "--new-seed", CODE);
    assert!(has_page && other != code);
    assert_eq!(join(&mut team, "dave", "--paper page", "not the page of seed"), (false, None));
}
