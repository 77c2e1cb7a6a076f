//! Types a page's commands on the machines that its prompts name, each at a terminal, and answers
//! their questions as people would who hear each other on the phone.

use super::dialogue::{Dialogue, HOST, PATIENCE, POLL, invitation, own_code, spoken_answer, word};
use crate::installation::deployment::{NODES, Step, stands_for};
use quorate_tests::Machines;
use std::{
    collections::{BTreeMap, VecDeque},
    thread,
    time::{Duration, Instant},
};

/// The variables that stand for an ID, each with the words after which a command prints it.
const IDS: [(&str, &str); 2] =
    [("$ORDER", "quorate order approve "), ("$FREEZE", "quorate freeze lift ")];
const REPETITION_PAUSE: Duration = Duration::from_millis(500);
/// The provider and the country of each node, for the founding with files.
const SITES: [(&str, &str); 5] = [
    ("Rheinland Rechenzentrum", "DE"),
    ("Helvetia Hosting", "CH"),
    ("Nordlys Cloud", "NO"),
    ("Maple Compute", "CA"),
    ("Straits Data", "SG"),
];
/// The exit code of an order that cools off.
const WAITING: i32 = 8;

pub(crate) struct Reader {
    /// The commands that run, by machine. They end before the machines.
    running: BTreeMap<String, (Step, Dialogue)>,
    pub(crate) machines: Machines,
    names: Vec<String>,
    steps: VecDeque<Step>,
    /// The output of each machine's latest command.
    shown: BTreeMap<String, String>,
    /// The pages that custodians have written down.
    papers: BTreeMap<String, String>,
    /// The lines `NAME=KEY` that `keygen` has printed, in order.
    pub(crate) keys: Vec<String>,
    /// The latest value of each of [`IDS`].
    ids: BTreeMap<&'static str, String>,
    commands: usize,
    prompts: usize,
}

impl Reader {
    /// Returns `None` where no namespaces can be made.
    pub(crate) fn new(others: &[&str]) -> Option<Self> {
        let servers = NODES.iter().chain(&["coordinator-1", "coordinator-2"]);
        let names: Vec<String> = servers.chain(others).map(|name| (*name).to_owned()).collect();
        Some(Self {
            running: BTreeMap::new(),
            machines: Machines::named(&names)?,
            names,
            steps: VecDeque::new(),
            shown: BTreeMap::new(),
            papers: BTreeMap::new(),
            keys: Vec::new(),
            ids: BTreeMap::new(),
            commands: 0,
            prompts: 0,
        })
    }

    /// Follows all these steps.
    pub(crate) fn follow(&mut self, steps: Vec<Step>) {
        self.steps.extend(steps);
        self.finish();
    }

    /// Follows these steps up to the first that contains `part`. [`Self::finish`] does the rest.
    pub(crate) fn follow_until(&mut self, steps: Vec<Step>, part: &str) {
        self.steps.extend(steps);
        while !self.steps.front().expect("a step has this part").command.contains(part) {
            self.advance();
        }
        self.wait_until(|reader| reader.running.is_empty());
    }

    pub(crate) fn finish(&mut self) {
        while !self.steps.is_empty() {
            self.advance();
        }
        self.wait_until(|reader| reader.running.is_empty());
    }

    /// Returns the commands and prompts of all people since the last call.
    pub(crate) fn take_counts(&mut self) -> (usize, usize) {
        (std::mem::take(&mut self.commands), std::mem::take(&mut self.prompts))
    }

    /// Returns the invitation that the host's latest command has printed for a machine.
    pub(super) fn invitation(&self, machine: &str) -> String {
        self.heard(HOST, |text| invitation(text, machine)).unwrap()
    }

    /// Runs a command that no page has, and returns its exit code and output.
    pub(crate) fn run(&self, machine: &str, line: &str) -> (i32, String) {
        Dialogue::start(self.machines.shell(machine, '$', line, false)).finish()
    }

    /// Runs a command that no page has, and that must succeed.
    pub(crate) fn must(&self, machine: &str, line: &str) -> String {
        let (code, text) = self.run(machine, line);
        assert_eq!(code, 0, "{machine}$ {line}\n{text}");
        text
    }

    /// Repeats a command that no page has, until its exit code and output fit.
    pub(crate) fn repeat(&self, machine: &str, line: &str, fits: impl Fn(i32, &str) -> bool) {
        let begun = Instant::now();
        loop {
            let (code, text) = self.run(machine, line);
            if fits(code, &text) {
                return;
            }
            assert!(begun.elapsed() < PATIENCE, "{line}: {code}\n{text}\n{}", self.machines.logs());
            thread::sleep(REPETITION_PAUSE);
        }
    }

    fn advance(&mut self) {
        let step = self.steps.pop_front().unwrap();
        for machine in stands_for(&step.machine, &self.names) {
            self.wait_until(|reader| !reader.running.contains_key(&machine));
            println!("{machine}{} {}", step.prompt, step.command);
            self.commands += 1;
            if let Some(arguments) = step.command.strip_prefix("systemctl ") {
                self.systemctl(&machine, arguments);
            } else if step.is_repeated() {
                self.wait_until(|reader| reader.running.is_empty());
                let line = self.with_values(&machine, step.without_comment()) + " </dev/null";
                self.repeat(&machine, &line, |code, text| {
                    code == 0 && step.missing(text).is_none()
                });
            } else {
                self.start(&machine, &step);
            }
        }
    }

    fn start(&mut self, machine: &str, step: &Step) {
        let is_guest = step.command.contains("$INVITATION");
        if is_guest {
            self.wait_until(|reader| {
                reader.heard(HOST, |text| invitation(text, machine)).is_some()
            });
        } else {
            self.wait_until(|reader| reader.running.is_empty());
        }
        let line = self.with_values(machine, &step.command);
        let dialogue = Dialogue::start(self.machines.shell(machine, step.prompt, &line, true));
        self.shown.remove(machine);
        self.running.insert(machine.to_owned(), (step.clone(), dialogue));
        // The parties of a meeting wait for each other.
        if !is_guest && !step.prints_invitations() {
            self.wait_until(|reader| reader.running.is_empty());
        }
    }

    /// Puts in what the page's prose says of its variables.
    fn with_values(&self, machine: &str, command: &str) -> String {
        let site = || SITES[NODES.iter().position(|node| *node == machine).unwrap()];
        let fingerprint = || word(&self.must(HOST, "cat cluster.toml"), "cluster = \"", "\"");
        let values: [(&str, &dyn Fn() -> Option<String>); 8] = [
            ("$INVITATION", &|| Some(self.invitation(machine))),
            ("$CODE", &|| self.heard("node-3", own_code)),
            ("$FINGERPRINT", &fingerprint),
            ("$FOUNDERS", &|| Some(self.keys[..2].join(","))),
            ("$NAME", &|| Some(machine.into())),
            ("$PROVIDER", &|| Some(site().0.into())),
            ("$COUNTRY", &|| Some(site().1.into())),
            // The test makes its edits itself.
            ("$EDITOR", &|| Some("test -w".into())),
        ];
        let used = values.iter().filter(|(name, _)| command.contains(name));
        let line =
            self.ids.iter().fold(command.to_owned(), |line, (name, id)| line.replace(name, id));
        used.fold(line, |line, (name, value)| line.replace(name, &value().unwrap()))
    }

    fn systemctl(&mut self, machine: &str, arguments: &str) {
        let done = match arguments.split_whitespace().collect::<Vec<_>>()[..] {
            ["enable", "--now", unit] | ["start", unit] => self.machines.start(machine, unit),
            ["stop", unit] => self.machines.stop(machine, unit),
            _ => Err("the test does not know this command".into()),
        };
        done.unwrap_or_else(|why| panic!("{machine}# systemctl {arguments}: {why}"));
    }

    fn wait_until(&mut self, is_reached: impl Fn(&Self) -> bool) {
        let begun = Instant::now();
        while !is_reached(self) {
            assert!(begun.elapsed() < PATIENCE, "nothing goes on\n{}", self.screens());
            thread::sleep(POLL);
            for machine in self.running.keys().cloned().collect::<Vec<_>>() {
                self.attend(&machine);
            }
        }
    }

    /// Reads a machine's screen, and answers its question or checks its result.
    fn attend(&mut self, machine: &str) {
        let (_, dialogue) = self.running.get_mut(machine).unwrap();
        let (code, unanswered, text) =
            (dialogue.exit_code(), dialogue.unanswered(), dialogue.text());
        if text.contains("CUSTODIAN'S SEED") {
            self.papers.insert(machine.to_owned(), text.clone());
        }
        self.shown.insert(machine.to_owned(), text.clone());
        let Some(code) = code else {
            if let Some(answer) = self.answer(machine, &unanswered) {
                self.running.get_mut(machine).unwrap().1.answer(&answer);
                self.prompts += 1;
            }
            return;
        };
        let step = &self.running[machine].0;
        // The test's short cooling-off may be over already.
        let has_waited = (step.exit_code(), code) == (WAITING, 0);
        if has_waited
            && self.steps.front().is_some_and(|next| next.command.contains("order resume"))
        {
            self.steps.pop_front();
        }
        let ends_well = code == step.exit_code() || has_waited;
        let missing = step.missing(&text);
        assert!(
            ends_well && missing.is_none(),
            "on {machine}: {}\nexit code {code}; not shown: {missing:?}\n{}",
            step.command,
            self.screens()
        );
        if step.command.contains("keygen") {
            self.keys.extend(text.lines().next().map(str::to_owned));
        }
        let id = |(name, before)| Some((name, word(&text, before, "\n")?));
        self.ids.extend(IDS.into_iter().filter_map(id));
        self.running.remove(machine);
    }

    /// Returns the answer to the question at the end of a screen, once somebody has read it out.
    fn answer(&self, machine: &str, screen: &str) -> Option<String> {
        if screen.ends_with("[y/N] ") {
            return Some("y".into());
        }
        if screen.ends_with("press Enter, which clears the screen.\n") {
            return Some(String::new());
        }
        spoken_answer(screen, |other| self.shown.get(other)).or_else(|| {
            let number: u8 = screen.strip_suffix(": ")?.rsplit_once("line ")?.1.parse().ok()?;
            word(self.papers.get(machine)?, &format!("\n    {number}  "), "\n")
        })
    }

    fn heard(&self, machine: &str, find: impl Fn(&str) -> Option<String>) -> Option<String> {
        find(self.shown.get(machine)?)
    }

    fn screens(&self) -> String {
        let screen = |(machine, (_, dialogue)): (&String, &(Step, Dialogue))| {
            format!("--- {machine}\n{}\n", dialogue.text())
        };
        self.running.iter().map(screen).chain([self.machines.logs()]).collect()
    }
}
