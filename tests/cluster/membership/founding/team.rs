//! The parties of a small cluster on loopback, who run commands and read codes to each other.

use super::dialogue::{Dialogue, PATIENCE, POLL, invitation, spoken_answer};
use quorate_crypto::{IdentityKey, envelope::Cost};
use quorate_tests::{binary, reserved_address, wait_for_room};
use quorate_types::{
    Fingerprint, Format, RosterChain,
    armor::{self, Title},
    keyfile,
    roster::fingerprint,
};
use std::{
    collections::BTreeMap,
    fs,
    path::PathBuf,
    process::Command,
    thread,
    time::{Duration, Instant},
};
use tempfile::TempDir;

pub(super) const RELAY: &str = "coordinator-1";
pub(super) const NODES: [&str; 3] = ["node-1", "node-2", "node-3"];
pub(super) const GUESTS: [&str; 7] = [RELAY, "bob", "node-1", "node-2", "node-3", "dave", "erin"];
pub(super) const FOUND: &str = "found ../founding.toml --yes";

/// The operators alice and bob, one coordinator, three nodes, and the custodians dave and erin.
pub(super) struct Team {
    pub(super) running: BTreeMap<&'static str, Dialogue>,
    pub(super) services: BTreeMap<&'static str, Dialogue>,
    /// The output of each party's latest command.
    pub(super) screens: BTreeMap<&'static str, String>,
    pub(super) exits: BTreeMap<&'static str, i32>,
    /// The parties that leave their questions unanswered.
    pub(super) silent: Vec<&'static str>,
    /// The longest time for which an undisturbed meeting has printed nothing.
    pub(super) longest_pause: Duration,
    pub(super) dir: TempDir,
}

impl Team {
    pub(super) fn new() -> Self {
        wait_for_room();
        let dir = tempfile::tempdir().unwrap();
        let node = |(node, place)| {
            format!(
                "[[node]]\nname = '{node}'\nendpoint = '{}'\nprovider = 'Host of {place}'\n\
                 home_jurisdiction = '{place}'\nlocation = '{place}'\n",
                reserved_address()
            )
        };
        let text = format!(
            "name = 'test'\noperators = ['alice', 'bob']\n\
             coordinator = [{{ name = '{RELAY}', endpoint = '{}' }}]\n\
             custodian = [{{ name = 'dave', jurisdiction = 'IS' }}, {{ name = 'erin', jurisdiction = 'NZ' }}]\n\
             [backup]\nacknowledge_fragile = true\n\
             [accept]\noperators = 'we are \"two\"'\narchive = 'a test'\n{}",
            reserved_address(),
            NODES.into_iter().zip(["DE", "CH", "NO"]).map(node).collect::<String>()
        );
        fs::write(dir.path().join("founding.toml"), text).unwrap();
        let (running, services, screens, exits, silent) = Default::default();
        Self { running, services, screens, exits, silent, longest_pause: Duration::ZERO, dir }
    }

    pub(super) fn remove_custodians_and_waivers(&self) {
        let path = self.dir.path().join("founding.toml");
        let text = fs::read_to_string(&path).unwrap();
        let (start, end) = (text.find("custodian =").unwrap(), text.find("[[node]]").unwrap());
        fs::write(path, format!("{}{}", &text[..start], &text[end..])).unwrap();
    }

    /// Starts a founding and its relay, and waits until guests can enter.
    pub(super) fn invite(&mut self, command: &str) {
        self.start("alice", command);
        // A repeated `join` gives up on a room that stays closed, as it may on a loaded machine.
        self.until(|team| {
            if !team.running.contains_key(RELAY) {
                team.join(RELAY);
            }
            let mut awaited = team.screens["alice"].split("waiting for ").skip(1);
            awaited.any(|names| GUESTS.iter().any(|guest| names.starts_with(guest)))
        });
    }

    pub(super) fn invitation(&mut self, guest: &str) -> String {
        self.running.get_mut("alice").unwrap().wait_for(|text| invitation(text, guest))
    }

    pub(super) fn join(&mut self, guest: &'static str) {
        let invitation = self.invitation(guest);
        self.join_with(guest, &invitation);
    }

    pub(super) fn join_all(&mut self, guests: &[&'static str]) {
        for guest in guests {
            self.join(guest);
        }
    }

    pub(super) fn join_with(&mut self, guest: &'static str, arguments: &str) {
        let option = match program(guest) {
            "quorate" => "--yes",
            "quorate-node" => "--kek-file kek",
            _ => "",
        };
        self.start(guest, &format!("join {arguments} {option}"));
    }

    /// Starts a party's command, after it has stopped the one before.
    pub(super) fn start(&mut self, party: &'static str, arguments: &str) {
        self.running.remove(party);
        self.exits.remove(party);
        self.screens.insert(party, String::new());
        self.running.insert(party, self.spawn(party, arguments));
    }

    pub(super) fn serve(&mut self, servers: &[&'static str]) {
        for server in servers {
            self.services.insert(server, self.spawn(server, "run"));
        }
    }

    pub(super) fn await_nodes(&mut self) {
        self.until(|team| team.spawn("alice", "cluster status").finish().1.contains("3 serve"));
    }

    pub(super) fn spawn(&self, party: &str, arguments: &str) -> Dialogue {
        let (folder, mut command) = (self.file(party, ""), Command::new(binary(program(party))));
        fs::create_dir_all(&folder).unwrap();
        command.args(arguments.split_whitespace()).env("QUORATE_HOME", "home").current_dir(folder);
        Dialogue::start(command)
    }

    /// Repeats a command until it has this exit code, and returns its output.
    pub(super) fn repeat(&self, party: &str, arguments: &str, code: i32) -> String {
        let begun = Instant::now();
        loop {
            let (exit, text) = self.spawn(party, arguments).finish();
            if exit == code {
                return text;
            }
            assert!(begun.elapsed() < PATIENCE, "{arguments}: {exit}\n{text}");
            thread::sleep(25 * POLL);
        }
    }

    /// Answers all questions until the condition holds.
    pub(super) fn until(&mut self, mut is_reached: impl FnMut(&mut Self) -> bool) {
        let begun = Instant::now();
        while !is_reached(self) {
            assert!(begun.elapsed() < PATIENCE, "nothing goes on: {:#?}", self.screens);
            thread::sleep(POLL);
            for (party, dialogue) in &mut self.running {
                self.exits.extend(dialogue.exit_code().map(|code| (*party, code)));
                self.screens.insert(party, dialogue.text());
                let answer = spoken_answer(&dialogue.unanswered(), |other| self.screens.get(other));
                if let Some(answer) = answer.filter(|_| !self.silent.contains(party)) {
                    dialogue.answer(&answer);
                }
            }
            self.running.retain(|party, _| !self.exits.contains_key(party));
        }
    }

    pub(super) fn until_shown(&mut self, party: &str, part: &str) {
        self.until(|team| team.screens[party].contains(part) || team.exits.contains_key(party));
        assert!(self.screens[party].contains(part), "{party}, {part}: {:#?}", self.screens);
    }

    /// Waits for the end of a party's command, and checks its exit code and a part of its output.
    pub(super) fn ends(&mut self, party: &str, code: i32, part: &str) {
        self.until(|team| team.exits.contains_key(party));
        self.until_shown(party, part);
        assert_eq!(self.exits[party], code, "{party}: {:#?}", self.screens);
    }

    /// Returns the fingerprint of the roster in a file of a party's home, if that exists.
    pub(super) fn cluster_in(&self, party: &str, name: &str) -> Option<Fingerprint> {
        let text = fs::read_to_string(self.file(party, "home").join(name)).ok()?;
        Some(fingerprint(&RosterChain::from_text(&text).unwrap().0[0].0.body))
    }

    pub(super) fn read<F: Format>(&self, party: &str, name: &str, title: Title) -> F {
        armor::read(title, &fs::read_to_string(self.file(party, name)).unwrap()).unwrap()
    }

    pub(super) fn key(&self, party: &str, name: &str) -> IdentityKey {
        keyfile::read(&fs::read_to_string(self.file(party, name)).unwrap(), None, &Cost::FLOOR)
            .unwrap()
    }

    pub(super) fn file(&self, party: &str, name: &str) -> PathBuf {
        self.dir.path().join(party).join(name)
    }
}

fn program(party: &str) -> &'static str {
    match party {
        RELAY => "quorate-coordinator",
        _ if party.starts_with("node-") => "quorate-node",
        _ => "quorate",
    }
}
