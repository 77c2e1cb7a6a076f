//! Founding a cluster from cards: who must sign its bundle, and which homes accept it.

#![allow(clippy::unwrap_used, reason = "helpers of tests, outside of `#[test]` functions")]

use quorate_coordinator::init::{Init, card_text};
use quorate_node::{InitOptions, KekSource};
use std::{
    fs,
    path::PathBuf,
    process::{Command, Output, Stdio},
};
use tempfile::TempDir;

fn quorate(args: &[&str]) -> Output {
    let mut command = Command::new(env!("CARGO_BIN_EXE_quorate"));
    command
        .args(args)
        .env("HOME", env!("CARGO_TARGET_TMPDIR"))
        .env_remove("QUORATE_HOME")
        .stdin(Stdio::null())
        .output()
        .unwrap()
}

fn ok(out: &Output) -> String {
    assert!(out.status.success(), "{}", String::from_utf8_lossy(&out.stderr));
    String::from_utf8_lossy(&out.stdout).into_owned()
}

/// Asserts a command's exit code, and returns its output.
fn refused(out: &Output, code: i32) -> String {
    let said = String::from_utf8_lossy(&out.stderr).into_owned();
    assert_eq!(out.status.code(), Some(code), "{said}");
    said
}

/// Alice, Bob and the client `shop` have keys, and a folder has the cards of three nodes, a coordinator,
/// Bob and `shop`.
struct Parties {
    dir: TempDir,
    /// `alice=KEY,bob=KEY`.
    founders: String,
}

impl Parties {
    fn new() -> Self {
        let mut parties = Self { dir: tempfile::tempdir().unwrap(), founders: String::new() };
        fs::create_dir(parties.at("cards")).unwrap();
        for (node, country) in (1..=3).zip(["CH", "IS", "DE"]) {
            parties.node(node, country);
        }
        let endpoint = "127.0.0.1:7500".parse().unwrap();
        let listen = "127.0.0.1:7500".parse().unwrap();
        let init = Init { name: "coordinator".parse().unwrap(), endpoint, listen };
        let card = quorate_coordinator::init::init(&parties.at("coordinator"), &init).unwrap();
        fs::write(parties.at("cards/coordinator"), card_text(&card)).unwrap();
        parties.founders =
            ["alice", "bob"].map(|name| parties.keygen("operator", name, &[])).join(",");
        parties.keygen("client", "shop", &["--founder", &parties.founders]);
        for (name, card) in [("bob", "operator.card"), ("shop", "client.card")] {
            fs::copy(parties.at(name).join(card), parties.at("cards").join(name)).unwrap();
        }
        parties
    }

    fn node(&self, index: u16, country: &str) {
        let name = format!("node-{index}");
        let options = InitOptions::new(
            self.at(&name),
            name.parse().unwrap(),
            format!("127.0.0.1:{}", 7400 + index).parse().unwrap(),
            format!("Provider {index}").parse().unwrap(),
            country.parse().unwrap(),
            country.parse().unwrap(),
            KekSource::File("kek".into()),
        );
        quorate_node::init(&options).unwrap();
        fs::copy(self.at(&name).join("node.card"), self.at("cards").join(name)).unwrap();
    }

    /// Gives `NAME=KEY`.
    fn keygen(&self, kind: &str, name: &str, more: &[&str]) -> String {
        let keygen = [kind, "keygen", "--name", name, "--dir", &self.path(name)];
        let made = ok(&quorate(&[&keygen[..], more].concat()));
        made.lines().next().unwrap().to_owned()
    }

    fn at(&self, name: &str) -> PathBuf {
        self.dir.path().join(name)
    }

    fn path(&self, name: &str) -> String {
        self.at(name).to_str().unwrap().to_owned()
    }

    /// The command of a party in its home.
    fn run(&self, name: &str, args: &[&str]) -> Output {
        quorate(&[&["--home", &self.path(name)][..], args].concat())
    }

    fn init(&self) -> Output {
        let (cards, bundle) = (self.path("cards"), self.path("bundle"));
        let init = ["cluster", "init", &cards, "--threshold", "2", "--roster-out", &bundle];
        self.run("alice", &init)
    }
}

#[test]
fn offline_bootstrap_writes_the_first_file() {
    let parties = Parties::new();
    let made = ok(&parties.init());
    assert!(made.contains("quorate apply"), "{made}");
    let text = fs::read_to_string(parties.at("cluster.toml")).unwrap();
    for line in ["authoritative = true", "refresh_every = \"30d\"", "threshold = 2", "shop = "] {
        assert!(text.lines().any(|stated| stated.starts_with(line)), "{line}: {text}");
    }

    let other = Parties::new();
    fs::write(other.at("cluster.toml"), &text).unwrap();
    assert!(ok(&other.init()).contains("/cluster-"));
    assert_eq!(fs::read_to_string(other.at("cluster.toml")).unwrap(), text, "it is another's");
}

#[test]
fn bundle_needs_a_quorum_of_operators() {
    let parties = Parties::new();
    let made = ok(&parties.init());
    assert!(made.contains("1 more of the operators") && made.contains("client shop="), "{made}");
    let bundle = parties.path("bundle");
    // A bundle that still lacks signatures leaves the home unchanged and waiting.
    let laid = parties.at("shop/cluster.bundle");
    let look = || parties.run("shop", &["cluster", "show"]);
    assert!(refused(&look(), 1).contains("this home waits for it"));
    fs::copy(&bundle, &laid).unwrap();
    assert!(refused(&look(), 5).contains("bob, a founder, has not signed"));

    let sign =
        |more: &[&str]| parties.run("bob", &[&["cluster", "sign", &bundle][..], more].concat());
    assert!(refused(&sign(&[]), 2).contains("say --yes"));
    assert!(ok(&sign(&["--yes"])).contains("signed: 2 of 2"));
    fs::copy(&bundle, &laid).unwrap();
    let joined = look();
    ok(&joined);
    let fingerprint = made.lines().find_map(|line| line.strip_prefix("fingerprint ")).unwrap();
    let said = String::from_utf8_lossy(&joined.stderr).into_owned();
    assert!(said.contains(fingerprint), "{said}");
    assert!(look().stderr.is_empty(), "it is shown once");
    // Both operators' homes are complete, and a second cluster cannot replace the first.
    ok(&parties.run("alice", &["cluster", "show"]));
    ok(&parties.run("bob", &["cluster", "show"]));
    assert!(refused(&parties.init(), 2).contains("is not replaced"));
    fs::remove_file(&bundle).unwrap();
    assert!(refused(&parties.init(), 2).contains("has a cluster already"));
}

#[test]
fn home_takes_no_bundle_of_strangers() {
    let (parties, others) = (Parties::new(), Parties::new());
    ok(&others.init());
    ok(&others.run("bob", &["cluster", "sign", &others.path("bundle"), "--yes"]));
    fs::copy(others.at("bundle"), parties.at("shop/cluster.bundle")).unwrap();
    let refusal = refused(&parties.run("shop", &["cluster", "show"]), 5);
    assert!(refusal.contains("this is another cluster"), "{refusal}");
    // An operator whom the bundle does not name cannot sign it either.
    let sign = ["cluster", "sign", &others.path("bundle"), "--yes"];
    assert!(refused(&parties.run("bob", &sign), 2).contains("no operator's"));
}

#[test]
fn cards_come_in_folders_and_mails() {
    let parties = Parties::new();
    let cards = parties.at("cards");
    let mut mail = "Hello Alice,\n\nhere are ours:\n".to_owned();
    for name in ["node-1", "node-2", "shop"] {
        mail.push_str(&fs::read_to_string(cards.join(name)).unwrap().replace('\n', "\n> "));
        fs::remove_file(cards.join(name)).unwrap();
    }
    fs::write(cards.join("mail.txt"), mail).unwrap();
    fs::write(cards.join("notes.txt"), "call Bob").unwrap();
    let made = ok(&parties.init());
    assert!(made.contains("of 3 nodes") && made.contains("client shop="), "{made}");

    // The errors name a private key sent by mistake, and an altered card.
    let parties = Parties::new();
    let key = parties.at("cards/key");
    fs::copy(parties.at("bob/identity.key"), &key).unwrap();
    assert!(refused(&parties.init(), 2).contains("QUORATE PRIVATE IDENTITY, which is no card"));
    let card = fs::read_to_string(parties.at("cards/shop")).unwrap();
    fs::write(&key, card.replace("QUORATE CLIENT", "QUORATE NODE")).unwrap();
    refused(&parties.init(), 5);
}

#[test]
fn rosters_of_given_operators_are_written_once() {
    let parties = Parties::new();
    let dir = parties.path("c");
    let cards =
        ["node-1", "node-2", "coordinator"].map(|card| parties.path(&format!("cards/{card}")));
    let [first, second, coordinator] = &cards;
    let init = [
        "cluster",
        "init",
        "--node-file",
        first,
        second,
        "--coordinator-file",
        coordinator,
        "--operator",
        &parties.path("cards/bob"),
        "--threshold",
        "2",
        "--dir",
        &dir,
    ];
    let without_dir = ["cluster", "init", "--local", "3", "--threshold", "2"];
    assert!(refused(&quorate(&without_dir), 2).contains("--dir"));
    let made = ok(&quorate(&init));
    let roster = format!("{dir}/roster.json");
    assert!(made.contains(&format!("--name bob --roster {roster}")), "{made}");
    let before = fs::read(&roster).unwrap();
    assert!(refused(&quorate(&init), 2).contains("is not replaced"));
    assert_eq!(fs::read(&roster).unwrap(), before);
    let bob = parties.path("bob");
    ok(&quorate(&["operator", "keygen", "--name", "bob", "--dir", &bob, "--roster", &roster]));
    ok(&parties.run("bob", &["cluster", "show"]));
}
