//! `docs/deployment.md`, followed as a stranger would: each command is read from the page and run on the
//! machine that the prompt names, and must show what the page shows.

use quorate_tests::Machines;
use std::{
    fs,
    path::Path,
    time::{Duration, Instant},
};

/// How long the cluster may take to show what the page shows.
const SOON: Duration = Duration::from_secs(90);
/// How long the whole page may take, which needs half a minute on two idle cores.
const LONGEST: Duration = Duration::from_secs(600);
/// Commands of ours that found the cluster, from the first key to the first look at it.
const FOUNDING: usize = 15;

/// A command with what stands below it.
#[derive(Debug)]
pub(crate) struct Step {
    /// The line of the page, from 1.
    at: usize,
    pub(crate) machine: String,
    /// `#` for root.
    prompt: char,
    pub(crate) command: String,
    shown: Vec<String>,
}

#[test]
fn page_founds_a_working_cluster() {
    let steps = steps(&page());
    let names = machines(&steps);
    let Some(mut machines) = Machines::named(&names) else { return };
    let begun = Instant::now();
    let mut founders: Vec<String> = Vec::new();
    for step in &steps {
        assert!(begun.elapsed() < LONGEST, "line {} is reached too late", step.at);
        let on = names.iter().filter(|name| step.is_on(name));
        for machine in on {
            let text = follow(&mut machines, machine, step);
            // Who reads the page puts these two lines in the place of $FOUNDERS.
            if step.command.contains("operator keygen") && founders.len() < 2 {
                founders.extend(text.lines().next().map(str::to_owned));
                names.iter().for_each(|name| machines.set(name, "FOUNDERS", &founders.join(",")));
            }
        }
    }
}

#[test]
fn founding_takes_fifteen_commands() {
    let steps = steps(&page());
    let is_ours = |step: &&Step| step.command.starts_with("quorate");
    let first_key = steps.iter().position(|step| step.command.contains("key create"));
    let founding = &steps[..first_key.expect("the page makes a key")];
    assert_eq!(founding.iter().filter(is_ours).count(), FOUNDING);
}

fn page() -> String {
    let path = Path::new(env!("CARGO_MANIFEST_DIR")).join("../docs/deployment.md");
    fs::read_to_string(path).expect("the page")
}

/// Runs a step on one machine until it shows what the page shows. Only looking may take several times.
fn follow(machines: &mut Machines, machine: &str, step: &Step) -> String {
    let begun = Instant::now();
    let Step { at, command, .. } = step;
    println!("{machine}{} {command}", step.prompt);
    if let Some(unit) = command.strip_prefix("systemctl ") {
        let done = match unit.split_whitespace().collect::<Vec<_>>()[..] {
            ["enable", "--now", unit] | ["start", unit] => machines.start(machine, unit),
            ["stop", unit] => machines.stop(machine, unit),
            _ => Err("the test does not know this command".into()),
        };
        done.unwrap_or_else(|why| panic!("line {at}, on {machine}: {command}: {why}"));
        return String::new();
    }
    let typed = step.shown.iter().any(|line| line.ends_with("[y/N] y")).then_some("y\n");
    loop {
        let ran = machines.run(machine, step.prompt, command, typed);
        let missing = step.missing(&ran.text);
        if ran.success && missing.is_none() {
            return ran.text;
        }
        let looks = command == "quorate cluster status";
        assert!(
            looks && begun.elapsed() < SOON,
            "line {at} of the page, on {machine}: {command}\nended well: {}; not shown: {missing:?}\n{}\n{}",
            ran.success,
            ran.text,
            machines.logs()
        );
        std::thread::sleep(Duration::from_millis(500));
    }
}

impl Step {
    /// `node-*` is every machine whose name begins so.
    fn is_on(&self, machine: &str) -> bool {
        match self.machine.strip_suffix('*') {
            Some(begin) => machine.starts_with(begin),
            None => self.machine == machine,
        }
    }

    /// The first line of the page that a command did not print, in the page's order. `…` stands for
    /// anything, and so does white space.
    fn missing(&self, printed: &str) -> Option<&String> {
        // What is typed is not shown behind the question.
        let printed = printed.replace("[y/N] ", "[y/N]\n");
        let mut printed = printed.lines().map(even);
        self.shown.iter().filter(|shown| *shown != "…").find(|shown| {
            let shown = even(shown.trim_end_matches("] y"));
            !printed.any(|line| holds(&line, &shown))
        })
    }
}

/// Whether the parts between the `…` of `shown` stand in a line, in order.
fn holds(line: &str, shown: &str) -> bool {
    let mut rest = line;
    shown.split('…').map(str::trim).all(|part| match rest.split_once(part) {
        Some((_, after)) => {
            rest = after;
            true
        }
        None => false,
    })
}

fn even(line: &str) -> String {
    line.split_whitespace().collect::<Vec<_>>().join(" ")
}

/// The machines that a page names, in its order.
fn machines(steps: &[Step]) -> Vec<String> {
    let mut names: Vec<String> = Vec::new();
    for step in steps.iter().filter(|step| !step.machine.ends_with('*')) {
        if !names.contains(&step.machine) {
            names.push(step.machine.clone());
        }
    }
    names
}

fn steps(page: &str) -> Vec<Step> {
    let steps = console_steps(page);
    assert!(steps.len() > 30, "the page has lost its commands");
    steps
}

/// The commands in the page's `console` blocks.
pub(crate) fn console_steps(page: &str) -> Vec<Step> {
    let mut steps: Vec<Step> = Vec::new();
    let (mut inside, mut goes_on) = (false, false);
    for (at, line) in (1..).zip(page.lines()) {
        if line.starts_with("```") {
            inside = line == "```console";
            continue;
        }
        if !inside {
            continue;
        }
        match (steps.last_mut(), command(line)) {
            (Some(step), _) if goes_on => {
                step.command.truncate(step.command.len() - 1);
                step.command.push_str(line.trim_start());
            }
            (_, Some((machine, prompt, command))) => steps.push(Step {
                at,
                machine: machine.to_owned(),
                prompt,
                command: command.to_owned(),
                shown: Vec::new(),
            }),
            (Some(step), None) => step.shown.push(line.to_owned()),
            (None, None) => panic!("line {at} of the page is no command: {line}"),
        }
        goes_on =
            steps.last().is_some_and(|step| step.shown.is_empty() && step.command.ends_with('\\'));
    }
    steps
}

/// `machine$ command` or `machine# command`.
fn command(line: &str) -> Option<(&str, char, &str)> {
    let at = line.find(['$', '#'])?;
    let (machine, rest) = line.split_at(at);
    let is_name = |c: char| c.is_ascii_lowercase() || c.is_ascii_digit() || matches!(c, '-' | '*');
    let command = rest[1..].strip_prefix(' ')?;
    (!machine.is_empty() && machine.chars().all(is_name))
        .then(|| (machine, if rest.starts_with('#') { '#' } else { '$' }, command))
}
