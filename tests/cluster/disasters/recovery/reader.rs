//! Types the runbook's lines into a shell. Only names, paths, addresses and `systemctl` are mapped to
//! the test's cluster.

use super::{
    desk,
    route::{Route, line},
};
use crate::installation::deployment::Step;
use quorate_client::Home;
use quorate_tests::{Cluster, binary, eventually, stderr};
use quorate_types::{NodeEntry, Roster};
use std::{
    collections::{BTreeMap, VecDeque},
    net::TcpStream,
    process::{Command, Stdio},
    time::{Duration, Instant},
};

const KEK: &str = "/etc/quorate/kek";

/// Follows one route to its end, and pauses wherever the test wants to look.
pub(crate) struct Reader<'a> {
    pub(super) cluster: &'a mut Cluster,
    /// The roster from before the disaster. New machines take over its addresses and providers.
    roster: Roster,
    steps: VecDeque<Step>,
    /// What people have told each other.
    variables: BTreeMap<&'static str, String>,
    durations: Vec<(String, Duration)>,
    /// Whether even the last confirmation leaves something undone.
    pub(super) stays_unconfirmed: bool,
}

/// Somebody who types a line.
enum Party {
    Operator(&'static str),
    Custodian(&'static str),
    Node(u16),
    Coordinator,
}

impl<'a> Reader<'a> {
    pub(crate) fn new(cluster: &'a mut Cluster, route: &Route) -> Self {
        let roster = Home::open(cluster.home("client")).unwrap().cluster().roster().clone();
        let (steps, variables) = (route.steps().into(), BTreeMap::new());
        Self { cluster, roster, steps, variables, durations: Vec::new(), stays_unconfirmed: false }
    }

    /// Returns the value of `$NAME`.
    pub(super) fn variable(&self, name: &str) -> &str {
        &self.variables[name]
    }

    pub(crate) fn set(&mut self, name: &'static str, value: &str) {
        self.variables.insert(name, value.to_owned());
    }

    /// Adds an option to the remaining lines that contain `part`, where the prose asks for it.
    pub(super) fn add_option(&mut self, part: &str, option: &str) {
        for step in self.steps.iter_mut().filter(|step| line(step).contains(part)) {
            step.command = format!("{} {option}", step.command);
        }
    }

    /// Runs the lines before the next one that contains `part`.
    pub(super) fn stop_before(&mut self, part: &str) {
        let at = self.steps.iter().position(|step| line(step).contains(part));
        for _ in 0..at.unwrap_or_else(|| panic!("no remaining line has `{part}`")) {
            self.advance();
        }
    }

    /// Runs the lines up to the next one that contains `part`, and returns that one's output.
    pub(super) fn stop_after(&mut self, part: &str) -> String {
        self.stop_before(part);
        self.advance()
    }

    /// Runs the remaining lines. Returns how long each command has taken, since the route's start.
    pub(crate) fn finish(mut self) -> Vec<(String, Duration)> {
        while !self.steps.is_empty() {
            self.advance();
        }
        std::mem::take(&mut self.durations)
    }

    /// Returns the next line as its first party would run it, and stays before that line.
    pub(super) fn attempt(&self) -> Command {
        let step = &self.steps[0];
        let party = &self.parties(step)[0];
        self.shell(party, &format!("exec {}", self.translate(&step.command, party)))
    }

    fn advance(&mut self) -> String {
        let step = self.steps.pop_front().unwrap();
        let (command, service) = match step.command.split_once("systemctl ") {
            Some((command, service)) => (command.trim_end_matches(" && "), Some(service)),
            None => (step.command.as_str(), None),
        };
        let mut printed = String::new();
        for party in self.parties(&step) {
            if !command.is_empty() {
                printed += &self.run(&party, command);
            }
            if let Some(service) = service {
                self.systemctl(&party, service);
            }
        }
        self.listen(&printed);
        printed
    }

    fn parties(&self, step: &Step) -> Vec<Party> {
        match step.machine.as_str() {
            "alice" => vec![Party::Operator("operator-1")],
            "bob" => vec![Party::Operator("operator-2")],
            "carol" => vec![Party::Custodian("carol"), Party::Custodian("dave")],
            "node-3" => self.roster.nodes.iter().map(|n| Party::Node(n.index.get())).collect(),
            "coordinator-3" => vec![Party::Coordinator],
            other => panic!("the test does not know {other}"),
        }
    }

    fn run(&mut self, party: &Party, command: &str) -> String {
        let (command, begun) = (self.translate(command, party), Instant::now());
        let output = self.shell(party, &command).output().unwrap();
        let printed = format!("{}{}", stderr(&output), String::from_utf8_lossy(&output.stdout));
        let code = if self.is_pending_after(&command) { 9 } else { 0 };
        assert_eq!(output.status.code(), Some(code), "{}: {command}\n{printed}", party.home());
        self.durations.push((format!("{}: {command}", party.home()), begun.elapsed()));
        printed
    }

    /// Returns whether the command that was just taken from the steps leaves its effect to a later one.
    fn is_pending_after(&self, command: &str) -> bool {
        if command.contains("recovery confirm") {
            let is_last = !self.steps.iter().any(|step| step.command.contains("recovery confirm"));
            return !is_last || self.stays_unconfirmed;
        }
        let writes_plan = command.contains("recovery plan") && command.contains("--out ");
        writes_plan
            || ["recovery sign", "order sign", "--order-out"]
                .iter()
                .any(|part| command.contains(part))
    }

    fn shell(&self, party: &Party, command: &str) -> Command {
        let programs = binary("quorate").parent().unwrap().display().to_string();
        let mut shell = self.cluster.command(&party.home(), "sh");
        shell.args(["-uc", command]).current_dir(desk(self.cluster)).stdin(Stdio::null());
        shell.env("PATH", format!("{programs}:{}", std::env::var("PATH").unwrap()));
        shell.envs(&self.variables).env("HOME", desk(self.cluster)).env_remove("QUORATE_HOME");
        if let Party::Operator(home) = party {
            shell.env("QUORATE_HOME", self.cluster.home(home));
        }
        shell
    }

    fn translate(&self, command: &str, party: &Party) -> String {
        let home = self.cluster.home(&party.home()).display().to_string();
        match party {
            Party::Operator(name) => {
                let option = format!("--name {name}");
                let command = command.replace("~/.quorate", &home);
                command.replace("--name alice", &option).replace("--name bob", &option)
            }
            Party::Custodian(name) => command.replace("carol", name),
            Party::Node(index) => {
                let node = self.roster.nodes.iter().find(|node| node.index.get() == *index);
                // The old homes of a local cluster have their keys inside, so the prose asks for one.
                let lacks_kek = command.contains("recovery prepare") && !command.contains(KEK);
                let option = if lacks_kek { format!(" --kek-file {KEK}") } else { String::new() };
                as_node(&format!("{command}{option}"), node.unwrap())
                    .replace(KEK, &format!("{home}.kek"))
                    .replace(" --from /var/lib/quorate-node", &self.old_disks(*index))
                    .replace("/var/lib/quorate-node", &home)
            }
            Party::Coordinator => command
                .replace("coordinator-3.example.org:7500", &loopback(&self.coordinator_address()))
                .replace("/var/lib/quorate-coordinator", &home),
        }
    }

    /// Returns one `--from` for each copy that an administrator has: the home, and `node-N.copy`.
    fn old_disks(&self, index: u16) -> String {
        let disks = ["", ".copy"].map(|end| self.cluster.home(&format!("node-{index}{end}")));
        let disks = disks.iter().filter(|disk| disk.exists());
        disks.map(|disk| format!(" --from {}", disk.display())).collect()
    }

    fn coordinator_address(&self) -> String {
        self.roster.coordinators[0].endpoint.to_string()
    }

    /// Returns from a start when the service is ready, as systemd does.
    fn systemctl(&mut self, party: &Party, arguments: &str) {
        match (party, arguments) {
            (Party::Node(index), "stop quorate-node") => {
                if self.cluster.is_started(*index) {
                    self.cluster.stop(*index);
                }
            }
            (Party::Node(index), "start quorate-node") => {
                assert!(!self.cluster.is_started(*index), "the old node {index} still runs");
                self.cluster.start_node(*index);
                eventually("a node's start", || self.cluster.is_healthy(*index));
            }
            (Party::Node(_), "restart quorate-node") => {
                self.systemctl(party, "stop quorate-node");
                self.systemctl(party, "start quorate-node");
            }
            (Party::Coordinator, "start quorate-coordinator") => {
                self.cluster.start_coordinator();
                let address = self.coordinator_address();
                eventually("the coordinator's start", || TcpStream::connect(&address).is_ok());
            }
            _ => panic!("the test does not know `systemctl {arguments}`"),
        }
    }

    /// Notes the digits that people pass on by telephone.
    fn listen(&mut self, printed: &str) {
        for (name, word) in [("CODES", "code "), ("RECOVERY", "recovery ")] {
            let digits = printed.lines().filter_map(|line| line.strip_prefix(word)?.get(..16));
            let digits = digits.filter(|digits| digits.bytes().all(|b| b.is_ascii_hexdigit()));
            let digits: Vec<&str> = digits.collect();
            if !digits.is_empty() {
                self.variables.entry(name).or_insert_with(|| digits.join(","));
            }
        }
    }
}

impl Drop for Reader<'_> {
    fn drop(&mut self) {
        // A command counts as tested because it is on a route, so no route may end early.
        assert!(self.steps.is_empty() || std::thread::panicking(), "not run: {:?}", self.steps);
    }
}

impl Party {
    fn home(&self) -> String {
        match self {
            Self::Operator(name) | Self::Custodian(name) => (*name).to_owned(),
            Self::Node(index) => format!("node-{index}"),
            Self::Coordinator => "coordinator".to_owned(),
        }
    }
}

/// Replaces the example's settings with those of a node.
fn as_node(command: &str, node: &NodeEntry) -> String {
    command
        .replace("node-3.example.org:7400", &loopback(node.endpoint.as_str()))
        .replace("node-3", node.name.as_str())
        .replace("--index 3", &format!("--index {}", node.index))
        .replace("Nordlys Cloud", &node.provider.to_string())
        .replace("--home-jurisdiction NO", &format!("--home-jurisdiction {}", node.home))
        .replace("--location NO", &format!("--location {}", node.location))
}

/// Returns the value of `--endpoint`, and keeps the server off the machine's other interfaces.
fn loopback(address: &str) -> String {
    format!("{address} --listen {address}")
}
