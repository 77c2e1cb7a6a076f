//! What a founding refuses: an impossible description, a wrong code, and a used or expired invitation.

use super::team::{FOUND, GUESTS, RELAY, Team};
use crate::keys::holders::assert_has;
use quorate_rpc::room::now;
use quorate_types::{
    Millis,
    invitation::{Invitation, code},
};
use std::fs;

#[test]
#[ignore = "ci"]
fn unsafe_description_invites_nobody_unless_waived() {
    let mut team = Team::new();
    let path = team.dir.path().join("founding.toml");
    let plain = fs::read_to_string(&path).unwrap();
    let many = |entry: &str, count| {
        (0..count).map(|n: u16| entry.replace('#', &n.to_string())).collect::<String>()
    };
    let custodians = format!("custodian = [{}", many("{ name = 'c#', jurisdiction = 'FR' },", 15));
    let with = |setting: &str| format!("{setting}\n{plain}");
    let crowded = plain.replace("'NO'", "'DE'");
    for (text, refusal) in [
        (crowded.clone(), "alone would hold"),
        (with("threshold = 3"), "too few nodes"),
        (with("own_nodes = ['node-1', 'node-1']"), "named twice"),
        (with("own_nodes = ['node-1']"), "needs 2 own nodes"),
        (with("custodians_needed = 3"), "got 3 of 2"),
        (plain.replace("custodian = [", &custodians), "at most 16"),
        (
            plain.replace("operators = [", &format!("operators = [{}", many("'o#',", 300))),
            "operators",
        ),
        (plain.replace("'IS'", "'NZ'"), "danger_concentrated = true under [backup]"),
        (plain.replace("'node-2'", "'node-1'"), "two parties"),
        (plain.replacen("\nendpoint = ", "\nendpoint = '0.0.0.0:7400' #", 1), "reach one machine"),
        (plain.replace("archive =", "archiv ="), "did you mean `archive`"),
    ] {
        fs::write(&path, text).unwrap();
        team.start("alice", FOUND);
        team.ends("alice", 2, refusal);
        assert!(!team.file("alice", "home").exists());
    }
    let waivers = "[defaults]\ndanger_concentrated = true\nacknowledge_fragile = true";
    fs::write(&path, crowded.replace("operators = 'we", "# '") + waivers).unwrap();
    team.start("alice", FOUND);
    team.until_shown("alice", "bob: quorate join");
    assert_has(&team.screens["alice"], "no operator to spare fails `quorate doctor`");
}

#[test]
#[ignore = "ci"]
fn used_invitation_and_wrong_code_admit_nobody() {
    let mut team = Team::new();
    team.silent = vec!["node-1"];
    team.invite(FOUND);
    team.join_all(&GUESTS[1..]);
    team.until_shown("node-1", "Code of cluster");
    let invitation = team.invitation("node-1");
    team.join_with("node-twin", &invitation);
    team.ends("node-twin", 1, "this invitation has served another card");

    let mut misled = team.running.remove("node-1").unwrap();
    misled.answer(&code(b"another cluster"));
    let (exit, text) = misled.finish();
    assert_ne!(exit, 0);
    assert_has(&text, "the code is not confirmed");
    let files = ["home/cluster.bundle", "home/founders"].map(|name| team.file("node-1", name));
    assert!(files.iter().all(|file| !file.exists()));

    // Nobody waits long for a custodian, so these end first.
    for custodian in ["dave", "erin"] {
        team.ends(custodian, 0, "The operators have your card");
    }
    team.silent.clear();
    team.join("node-1");
    for party in GUESTS.into_iter().chain(["alice"]) {
        team.ends(party, 0, "");
    }
    assert!(files.iter().all(|file| file.exists()));
}

#[test]
#[ignore = "ci"]
fn expired_invitation_makes_no_key() {
    let mut team = Team::new();
    team.start("alice", FOUND);
    for guest in ["bob", RELAY, "node-1"] {
        let mut invitation = Invitation::from_text(&team.invitation(guest), now()).unwrap();
        assert!(invitation.until <= now().plus(3 * Millis::DAY));
        invitation.until = Millis(now().0 - Millis::DAY);
        // Each program also reads an invitation that a reply has wrapped.
        let text = invitation.to_text();
        let (exit, text) =
            team.spawn(guest, &format!("join > {} > {}.", &text[..72], &text[72..])).finish();
        assert_ne!(exit, 0);
        assert_has(&text, "the invitation expired");
        assert_eq!(fs::read_dir(team.file(guest, "")).unwrap().count(), 0);
    }
}
