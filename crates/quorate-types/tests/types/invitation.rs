//! Invitations, and the codes that people read to each other.

use crate::{fixtures::*, snapshots::pinned};
use quorate_types::{
    Format,
    invitation::{Guest, Invitation, Occasion, Site, code, join_arguments},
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
fn invitation_survives_mail_and_chat() {
    let texts =
        (0..).map(|n| for_guest(Guest::Operator(format!("o{n}").parse().unwrap())).to_text());
    let text = texts.take(10_000).find(|text| text.contains("--")).unwrap();
    let (head, tail) = text.split_at(72);
    for pasted in [
        format!("> > {head}\r\n> > {tail}\r\n> Regards, Alice"),
        format!("o: quorate join \u{201c}{text}\u{201d}."),
        format!("```\n{head}\u{200b}\u{ad}{tail}\n```"),
        format!("{head}=\r\n{tail}=20"),
        format!("&gt; {head}<br>&gt; {tail}"),
        format!("{text}\n> {text}"),
        text.replace('_', "\\_").replacen('q', "Q", 1),
        text.replace("--", "\u{2014}"),
        text.replace("--", "\u{2013}"),
        text.replace('-', "\u{2013}"),
    ] {
        assert_eq!(Invitation::from_text(&pasted, NOW).expect(&pasted).to_text(), text);
    }
    let two = format!("{text}\n{}", invitation().to_text());
    assert!(Invitation::from_text(&two, NOW).unwrap_err().contains("several"));

    for at in [3, 72, text.find("--").unwrap()] {
        let (head, tail) = text.split_at(at);
        let line = ["quorate", "join", "--home", ".", ">", head, ">", tail, "--yes"];
        let whole = format!("{head} > {tail}");
        let expected = ["quorate", "join", "--home", ".", whole.as_str(), "--yes"];
        assert_eq!(join_arguments(line.map(Into::into)), expected);
    }
}

#[test]
fn each_guest_has_a_key_of_its_own() {
    let key = |name: &str| for_guest(Guest::Operator(name.parse().unwrap())).key().public();
    assert_eq!(key("bob"), key("bob"));
    assert_ne!(key("bob"), key("carol"));
}
