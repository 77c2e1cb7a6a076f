//! Invitations, and the codes that people read to each other.

use crate::{fixtures::*, snapshots::pinned};
use quorate_types::{
    Format,
    invitation::{Guest, Invitation, Occasion, Site, code},
};

fn for_guest(guest: Guest) -> Invitation {
    let place = ("relay.example.org:7500".parse().unwrap(), key(101).public(), NOW);
    Invitation::new(&[7; 32], place, Occasion::Founding, guest)
}

pub(crate) fn invitation() -> Invitation {
    for_guest(Guest::Node(Site::from(&node(1))))
}

#[test]
fn bytes_and_codes_are_pinned() {
    pinned("invitation", &invitation().to_bytes());
    pinned("invitation-code", code(b"a card").as_bytes());
}

#[test]
fn each_cut_and_each_wrong_letter_is_noticed() {
    let text = invitation().to_text();
    for at in "qinv_".len()..text.len() {
        let other = if &text[at..=at] == "A" { "B" } else { "A" };
        for bad in [text[..at].to_owned(), format!("{}{other}{}", &text[..at], &text[at + 1..])] {
            assert!(Invitation::from_text(&bad, NOW).unwrap_err().contains("mistyped"), "{at}");
        }
    }
}

#[test]
fn each_guest_has_a_key_of_its_own() {
    let key = |name: &str| for_guest(Guest::Operator(name.parse().unwrap())).key().public();
    assert_eq!(key("bob"), key("bob"));
    assert_ne!(key("bob"), key("carol"));
}
