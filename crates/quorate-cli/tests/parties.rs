//! Keys of operators and clients, and rosters that name them, where no cluster runs.

use quorate_crypto::{IdentityKey, hash::Label};
use quorate_types::{RosterChain, armor::Title};
use std::{
    fs,
    path::{Path, PathBuf},
    process::{Command, Output, Stdio},
};

fn quorate(home: Option<&Path>, args: &[&str]) -> Output {
    let mut command = Command::new(env!("CARGO_BIN_EXE_quorate"));
    command
        .args(args)
        .env("HOME", env!("CARGO_TARGET_TMPDIR"))
        .env_remove("QUORATE_HOME")
        .stdin(Stdio::null());
    command.args(home.iter().flat_map(|home| [Path::new("--home"), home]));
    command.output().expect("the program runs")
}

fn ok(out: &Output) -> String {
    assert!(out.status.success(), "{}", String::from_utf8_lossy(&out.stderr));
    String::from_utf8_lossy(&out.stdout).into_owned()
}

/// Returns the output of a command that has left its roster in a file.
fn pending(out: &Output) -> String {
    refused(out, 9);
    String::from_utf8_lossy(&out.stdout).into_owned()
}

/// Asserts a command's exit code, and returns its output.
fn refused(out: &Output, code: i32) -> String {
    let said = String::from_utf8_lossy(&out.stderr).into_owned();
    assert_eq!(out.status.code(), Some(code), "{said}");
    said
}

/// The homes of a cluster that is not running.
struct Laid(tempfile::TempDir);

impl Laid {
    fn out(operators: &str) -> Self {
        let dir = tempfile::tempdir().expect("a directory");
        let root = dir.path().join("c");
        let root = root.to_str().expect("a path");
        let init =
            ["cluster", "init", "--local", "3", "--threshold", "2", "--operators", operators];
        ok(&quorate(None, &[&init[..], &["--dir", root]].concat()));
        Self(dir)
    }

    fn at(&self, name: &str) -> PathBuf {
        self.0.path().join("c").join(name)
    }

    fn path(&self, name: &str) -> String {
        self.at(name).to_str().expect("a path").to_owned()
    }

    fn operator(&self, args: &[&str]) -> Output {
        quorate(Some(&self.at("operator-1")), args)
    }

    /// Makes an operator's key; gives `NAME=KEY` and the path of its card.
    fn keygen(&self, name: &str) -> (String, String) {
        let dir = self.path(name);
        let made = ok(&quorate(None, &["operator", "keygen", "--name", name, "--dir", &dir]));
        let line = made.lines().next().expect("a line").to_owned();
        (line, format!("{dir}/operator.card"))
    }
}

#[test]
fn operator_without_proof_of_key_locks_nobody_out() {
    let laid = Laid::out("1");
    let (unproven, card) = laid.keygen("ops-2");
    let file = laid.path("next");
    let add = |who: &str, more: &[&str]| {
        let add = ["cluster", "operator", "add", who, "--roster-out", &file];
        laid.operator(&[&add[..], more].concat())
    };
    // The quorum would depend on a key that perhaps nobody holds.
    let why = refused(&add(&unproven, &["--yes"]), 2);
    assert!(why.contains("Prove the key of ops-2") && why.contains("operator.card"), "{why}");
    // With a card the change needs confirmation, which a script gives with `--yes`.
    assert!(refused(&add(&card, &[]), 2).contains("say --yes"));
    assert!(!Path::new(&file).exists());
    assert!(pending(&add(&card, &["--yes"])).contains("operator ops-2"));
    // A card that somebody has changed proves nothing.
    let text =
        fs::read_to_string(&card).expect("a card").replace("QUORATE OPERATOR", "QUORATE NODE");
    fs::write(&card, text).expect("it can be written");
    refused(&add(&card, &["--yes"]), 5);
}

#[test]
fn operators_who_suffice_add_one_without_proof() {
    let laid = Laid::out("3");
    let file = laid.path("next");
    let change = |args: &[&str]| {
        let all = [&["cluster", "operator"], args, &["--roster-out", &file]].concat();
        laid.operator(&all)
    };
    let (fourth, _) = laid.keygen("ops-4");
    let (fifth, _) = laid.keygen("ops-5");
    let (sixth, _) = laid.keygen("ops-6");
    pending(&change(&["add", &fourth, "--yes"]));
    // All three must sign with two newcomers, and four with three.
    pending(&change(&["add", &fourth, &fifth, "--yes"]));
    refused(&change(&["add", &fourth, &fifth, &sixth, "--yes"]), 2);
    for takes in
        [&["remove", "operator-3"][..], &["replace", "operator-3", &fourth], &["threshold", "3"]]
    {
        assert!(refused(&change(takes), 2).contains("say --yes"), "{takes:?}");
    }
}

#[test]
fn key_on_paper_keeps_its_role() {
    let laid = Laid::out("1");
    let roster = laid.path("operator-1/roster.json");
    for (home, kind, other) in
        [("client", "client", "operator"), ("operator-1", "operator", "client")]
    {
        // The page's title decides the role, regardless of the command.
        for (at, command) in [kind, other].into_iter().enumerate() {
            let page = laid.path(&format!("{home}-{at}.txt"));
            ok(&quorate(Some(&laid.at(home)), &[command, "backup", "--out", &page]));
            let text = fs::read_to_string(&page).expect("a page");
            let title = format!("QUORATE {}'S KEY", kind.to_uppercase());
            assert!(text.starts_with(&title) && text.contains(&format!("quorate {kind} restore")));
            let name = format!("restored-{home}-{at}");
            let dir = laid.path(&name);
            let restore = [command, "restore", "--page", &page, "--dir", &dir, "--name", &name];
            ok(&quorate(None, &[&restore[..], &["--roster", &roster]].concat()));
            let config = fs::read_to_string(laid.at(&name).join("quorate.toml")).expect("a home");
            assert!(config.contains(&format!("role = \"{kind}\"")), "{config}");
        }
    }
}

#[test]
fn wrong_page_is_refused_and_writes_nothing() {
    let laid = Laid::out("1");
    let [seed, bare, key, card, dir, roster] =
        ["dave.page", "bare.page", "key.page", "dave.card", "new", "client/roster.json"]
            .map(|name| laid.path(name));
    let keygen = ["custodian", "keygen", "--name", "dave", "--jurisdiction", "NO", "--out", &card];
    let page = ok(&quorate(None, &keygen));
    fs::write(&seed, &page).expect("a page");
    fs::write(&bare, page.split_once('\n').expect("a title").1).expect("a page");
    ok(&laid.operator(&["operator", "backup", "--out", &key]));
    let restore = |role: &str, page: &str| {
        let home = ["--dir", &dir, "--name", "new", "--roster", &roster];
        quorate(None, &[&[role, "restore", "--page", page][..], &home].concat())
    };
    for (out, cause) in [
        (restore("operator", &seed), "is a custodian's page"),
        (restore("client", &seed), "is a custodian's page"),
        (quorate(None, &["custodian", "check", "--paper", &key]), "an operator's key"),
        (
            laid.operator(&["backup", "start", "--threshold", "2", "--custodian", &seed, &card]),
            "the seed is exposed",
        ),
    ] {
        let said = refused(&out, 2);
        assert!(said.contains(cause), "{said}");
    }
    assert!(!laid.at("new").exists());
    ok(&restore("operator", &key));

    // The roster may be older than the operator, so a key that it lacks causes only a warning.
    fs::remove_dir_all(laid.at("new")).expect("a home");
    let said = ok(&restore("operator", &bare));
    assert!(said.contains("has had an operator with this key"), "{said}");
    assert!(laid.at("new").join("quorate.toml").exists());
}

#[test]
fn only_valid_roster_signatures_are_counted() {
    let laid = Laid::out("3");
    let file = laid.path("next");
    pending(&laid.operator(&["cluster", "endpoint", "1", "127.0.0.1:7999", "--roster-out", &file]));
    let mut chain: RosterChain =
        quorate_cli::text_file::read_armored(Title::ROSTER, file.as_ref()).expect("a chain");
    let home = quorate_client::Home::open(laid.at("operator-1")).expect("a home");
    let fingerprint = home.cluster().fingerprint();
    // An operator's signature of something else, and a stranger's of this roster.
    chain.0[1].0.sign(&home.identity(None).expect("a key"), Label::SIG_ORDER, fingerprint);
    chain.0[1].0.sign(&IdentityKey::from_seed(&[9; 32]), Label::SIG_ROSTER, fingerprint);
    fs::write(&file, chain.to_text()).expect("it can be written");
    let text =
        pending(&quorate(Some(&laid.at("operator-2")), &["cluster", "sign", &file, "--yes"]));
    assert!(text.contains("signed: 1 of 2"), "{text}");
}

#[test]
fn init_suggests_commands_that_enough_operators_sign() {
    for (operators, commands) in [
        ("1", "operator-1 key create demo --purpose wrap --client client\n"),
        ("3", "operator-1 key create demo --purpose wrap --client client\n"),
        ("3", "operator-2 order approve ID\n"),
        ("5", "operator-3 order approve ID\n"),
    ] {
        let dir = tempfile::tempdir().expect("a directory");
        let root = dir.path().join("c");
        let root = root.to_str().expect("a path");
        let init =
            ["cluster", "init", "--local", "4", "--threshold", "3", "--operators", operators];
        let said = ok(&quorate(None, &[&init[..], &["--dir", root]].concat()));
        assert!(said.contains(commands), "{said}");
    }
}
