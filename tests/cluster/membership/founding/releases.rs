//! A founder invites an operator who has release 0.1.2. The test takes the steps of that release's `join`.

use super::team::{FOUND, NODES, RELAY, Team};
use crate::keys::holders::assert_has;
use quorate_client::ssh_agent::SshAgent;
use quorate_crypto::hash::{Label, hash32};
use quorate_rpc::room::{Room, now, topic};
use quorate_types::{
    Format, OperatorCard, Roster, Signed, SignedRoster,
    armor::Title,
    authority::seal::founding_nonce,
    invitation::{Invitation, code},
    roster::fingerprint,
};
use std::fs;
use tokio::runtime::Runtime;

#[test]
#[ignore = "ci"]
fn earlier_operator_signs_a_founding_without_waivers() {
    let (mut team, runtime) = (Team::new(), Runtime::new().unwrap());
    let _inside = runtime.enter();
    team.repeat("bob", "operator keygen --dir home --name bob", 0);
    let card = team.read::<OperatorCard>("bob", "home/operator.card", Title::OPERATOR).to_bytes();
    team.screens.insert("bob", format!("code {}: read it", code(&card)));
    let join = |team: &mut Team| {
        team.invite(&format!("{FOUND} --anew"));
        let invitation = Invitation::from_text(&team.invitation("bob"), now()).unwrap();
        let mut room = Room::enter(&invitation).unwrap();
        room.send(topic::CARD, card.clone());
        let text = runtime.block_on(room.letter(invitation.host, "description")).unwrap();
        (room, invitation.host, String::from_utf8(text).unwrap())
    };
    assert_has(&join(&mut team).2, "upgrade quorate");
    team.until_shown("alice", "bob has release 0.1.2, which cannot sign waivers");
    team.running.clear();

    team.remove_custodians_and_waivers();
    let (mut room, host, text) = join(&mut team);
    assert!(!text.contains("release ="), "that release refuses an unknown setting");
    team.join_all(&NODES);
    team.until_shown("alice", "later homes get no default threshold");
    let draft = runtime.block_on(room.letter(host, "signed")).unwrap();
    let mut signed = Signed::unsigned(SignedRoster::from_bytes(&draft).unwrap().0.body);
    let (roster, cluster) = (Roster::from_bytes(&signed.body).unwrap(), fingerprint(&signed.body));
    assert_eq!(
        roster.nonce,
        founding_nonce(hash32(Label::BOARD_HASH, &[b"QFND", text.as_bytes()]))
    );

    // A repeated command finds its signature on that form of the description.
    team.start("alice", FOUND);
    let key = team.key("bob", "home/identity.key");
    SshAgent::from_env().sign_as(&key, &roster, &mut signed, Label::SIG_ROSTER, &cluster).unwrap();
    room.send("signed", SignedRoster(signed).to_bytes());
    room.send(topic::DONE, []);
    runtime.block_on(room.letter(host, topic::ROSTER)).unwrap();
    for party in NODES.into_iter().chain([RELAY, "alice"]) {
        team.ends(party, 0, " test");
    }
    assert!(!team.screens["alice"].contains("Code of"));
    assert_has(
        &fs::read_to_string(team.file("alice", "home/quorate.toml")).unwrap(),
        "threshold = ",
    );
}
