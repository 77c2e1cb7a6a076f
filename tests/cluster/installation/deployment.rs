//! The commands of the manual's pages, and the bootstrap of `docs/operate/offline-bootstrap.md`. Each command
//! runs on the machine that its prompt names, and must show what the page shows.

#![allow(clippy::unwrap_used, reason = "helpers of tests, outside of `#[test]` functions")]

use crate::{
    keys::holders::assert_has,
    membership::founding::{GUIDED_FOUNDING, reader::Reader},
};
use quorate_tests::repository;
use std::fs;

pub(crate) const NODES: [&str; 5] = ["node-1", "node-2", "node-3", "node-4", "node-5"];
pub(crate) const INSTALL: &str = "1. Install";
pub(crate) const USE: &str = "6. Encrypt and decrypt";
const FAILURE: &str = "7. Test a node failure";
const OFFLINE: &str = "operate/offline-bootstrap";
/// Commands of ours that found the cluster with files, from the first key to the first look at it.
const FOUNDING: usize = 15;

/// A command with what stands below it.
#[derive(Clone, Debug)]
pub(crate) struct Step {
    pub(crate) machine: String,
    /// `#` for root.
    pub(crate) prompt: char,
    pub(crate) command: String,
    shown: Vec<String>,
}

#[test]
#[ignore = "ci"]
fn page_founds_a_working_cluster() {
    let others = ["alice", "bob", "carol", "shop", "payroll", "files"];
    let Some(mut reader) = Reader::new(&others) else { return };
    let guide = page("operate/deployment");
    reader.follow(sections(&guide, &[INSTALL]));
    reader.follow(console_steps(&page(OFFLINE)));
    reader.follow(sections(&guide, &[USE, FAILURE]));
    let opened = reader.must("payroll", "scp shop:invoice.qrt . && quorate decrypt invoice.qrt");
    assert_has(&opened, "joined cluster example; its fingerprint, to compare with an operator");
    assert_has(&opened, "invoice 42: 1,200 EUR");
}

#[test]
#[ignore = "ci"]
fn founding_takes_fifteen_commands() {
    let steps = console_steps(&page(OFFLINE));
    let founding = steps.iter().take_while(|step| !step.command.contains("key create"));
    let ours = founding.filter(|step| {
        ["quorate", "sudo -u quorate"].iter().any(|ours| step.command.starts_with(ours))
    });
    assert_eq!(ours.flat_map(|step| stands_for(&step.machine, &[])).count(), FOUNDING);
}

#[test]
fn some_test_follows_every_command() {
    let page = page("operate/deployment");
    let followed = sections(&page, &[&[INSTALL, USE, FAILURE][..], &GUIDED_FOUNDING].concat());
    assert_eq!(followed.len(), console_steps(&page).len());
}

pub(crate) fn page(name: &str) -> String {
    fs::read_to_string(repository().join(format!("docs/{name}.md"))).expect("the page")
}

/// Returns the commands under these headings.
pub(crate) fn sections(page: &str, titles: &[&str]) -> Vec<Step> {
    let steps = |title: &&str| {
        let mut sections = page.trim_start_matches("# ").split("\n## ");
        let section = sections.find(|section| section.lines().next() == Some(title));
        console_steps(section.unwrap_or_else(|| panic!("the page has no section `{title}`")))
    };
    titles.iter().flat_map(steps).collect()
}

/// Returns the machines that a prompt names, among all of a test.
pub(crate) fn stands_for(prompt: &str, all: &[String]) -> Vec<String> {
    let is_other =
        |name: &&str| !["node-", "coordinator-", "files"].iter().any(|n| name.starts_with(n));
    let names = match prompt {
        "node-*" => NODES.to_vec(),
        "kept-*" => NODES[3..].to_vec(),
        "coordinator-*" => vec!["coordinator-1", "coordinator-2"],
        "app-*" => vec!["shop", "payroll"],
        "other-*" => all.iter().map(String::as_str).filter(is_other).collect(),
        name => vec![name],
    };
    names.into_iter().map(str::to_owned).collect()
}

impl Step {
    pub(crate) fn without_comment(&self) -> &str {
        self.command.split(" #").next().unwrap_or_default().trim_end()
    }

    /// Returns the exit code that the command's comment announces, or else 0.
    pub(crate) fn exit_code(&self) -> i32 {
        self.command.split_once("# exits with ").map_or(0, |(_, rest)| rest[..1].parse().unwrap())
    }

    /// Whether people repeat the command until it shows what the page shows.
    pub(crate) fn is_repeated(&self) -> bool {
        self.command == "quorate cluster status" || self.command.ends_with("# after the wait")
    }

    pub(crate) fn prints_invitations(&self) -> bool {
        self.shown.iter().any(|line| line.contains(" join qinv_"))
    }

    /// The first line of the page that a command did not print, in the page's order. `…` stands for
    /// anything, and so does white space.
    pub(crate) fn missing(&self, printed: &str) -> Option<&String> {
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
                machine: machine.to_owned(),
                prompt,
                command: command.to_owned(),
                shown: Vec::new(),
            }),
            (Some(step), None) => step.shown.push(line.to_owned()),
            (None, None) => panic!("line {at} of the section is no command: {line}"),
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
