//! Finds the options that have no effect in a command line.
//!
//! A command's own option is then a usage error: the command would do something else than it was told.
//! A global option only gets a warning, since aliases and wrappers pass those to every command.

use crate::{
    commands::sign::SignFormat,
    lab::{bench::Workload, dev::DEV_HOME},
};
use clap::{ArgMatches, parser::ValueSource};
use quorate_client::Home;
use quorate_records::Location;
use std::path::{Path, PathBuf};

/// Describes each of the command's own options that has no effect.
pub(super) fn own_options(matches: &ArgMatches) -> Vec<String> {
    find(OWN_RULES, matches)
}

/// Describes each global option that has no effect.
pub(super) fn global_options(matches: &ArgMatches) -> Vec<String> {
    find(GLOBAL_RULES, matches)
}

fn find(rules: &[Rule], matches: &ArgMatches) -> Vec<String> {
    // clap copies global options down, so the innermost matches contain every option.
    let mut path = Vec::new();
    let mut inner = matches;
    while let Some((name, matches)) = inner.subcommand() {
        path.push(name);
        inner = matches;
    }
    let command = Stated { path: path.join(" "), matches: inner };
    let rules = rules.iter().filter(|rule| rule.commands.contains(&command.path.as_str()));
    let found = rules.filter(|rule| (rule.applies)(&command)).flat_map(|rule| {
        let stated = rule.options.iter().filter(|option| command.has(option));
        stated.map(|option| format!("--{} has no effect: {}", option.replace('_', "-"), rule.why))
    });
    found.collect()
}

/// A command's path with its parsed options.
struct Stated<'a> {
    path: String,
    matches: &'a ArgMatches,
}

impl Stated<'_> {
    /// Returns whether the user typed the option; defaults and environment variables do not count.
    fn has(&self, option: &str) -> bool {
        self.matches.value_source(option) == Some(ValueSource::CommandLine)
    }

    fn value<T: Clone + Send + Sync + 'static>(&self, option: &str) -> Option<&T> {
        self.matches.get_one(option)
    }

    fn measures(&self, workloads: &[Workload]) -> bool {
        self.value("workload").is_some_and(|workload| workloads.contains(workload))
    }

    /// Returns whether `dev` will start an existing cluster, which has another value than `option`.
    fn contradicts_layout(&self, option: &str, laid_out: fn(&Home) -> Option<u16>) -> bool {
        let root = self.value("home").map_or(Path::new(DEV_HOME), PathBuf::as_path);
        if self.has("temporary") || !root.join("coordinator").exists() {
            return false;
        }
        let operator = Home::open(root.join("operator-1"));
        operator.ok().and_then(|home| laid_out(&home)).as_ref() != self.value(option)
    }
}

/// Options that some commands ignore, always or in a combination.
struct Rule {
    commands: &'static [&'static str],
    options: &'static [&'static str],
    applies: fn(&Stated<'_>) -> bool,
    why: &'static str,
}

const ALWAYS: fn(&Stated<'_>) -> bool = |_| true;
const LAID_OUT: &str = "the cluster of this home was laid out before; name another --home";

const GLOBAL_RULES: &[Rule] = &[
    Rule {
        commands: &[
            "demo",
            "dev",
            "completions",
            "man",
            "cluster init",
            "cluster show",
            "operator keygen",
            "operator backup",
            "operator restore",
            "client keygen",
            "client backup",
            "client restore",
            "client id",
            "client pass",
            "client issue",
            "issuer serve",
            "issuer check",
            "issuer home",
            "key export-keygen",
            "backup verify",
            "custodian keygen",
            "custodian check",
            "custodian deal",
            "custodian destroy",
        ],
        options: &["coordinator", "direct", "node", "unproven", "ask_approval"],
        applies: ALWAYS,
        why: "this command does not contact a cluster",
    },
    Rule {
        commands: &["drill seize"],
        options: &["coordinator", "direct", "node", "unproven", "ask_approval"],
        applies: |line| !line.has("outside"),
        why: "this command does not contact a cluster",
    },
    Rule {
        commands: &["demo", "key export-keygen", "completions", "man"],
        options: &["home"],
        applies: ALWAYS,
        why: "this command uses no home",
    },
    Rule {
        commands: &["operator keygen", "operator restore", "client keygen", "client restore"],
        options: &["home"],
        applies: ALWAYS,
        why: "the new home is --dir",
    },
    Rule {
        commands: &["demo", "completions"],
        options: &["output"],
        applies: ALWAYS,
        why: "this command has no JSON output",
    },
    Rule {
        commands: &["dev"],
        options: &["output"],
        applies: |line| !line.has("temporary"),
        why: "this command has no JSON output without --temporary",
    },
    Rule {
        commands: &["dev"],
        options: &["home"],
        applies: |line| line.has("temporary"),
        why: "a temporary cluster is created in TMPDIR",
    },
    Rule {
        commands: &[
            "encrypt",
            "decrypt",
            "reencrypt",
            "datakey",
            "derive",
            "sign",
            "verify",
            "csr",
            "ca root",
            "ca issue",
            "ca list",
            "ca revoke",
            "ca crl",
            "jwt",
            "who-owns",
            "key show",
            "key access",
        ],
        options: &["node"],
        applies: ALWAYS,
        why: "it is for orders; to use keys without a coordinator, use --direct",
    },
    Rule {
        commands: &["encrypt", "decrypt", "reencrypt", "datakey", "derive", "sign", "verify"],
        options: &["unproven"],
        applies: ALWAYS,
        why: "it is for orders",
    },
    Rule {
        commands: &["verify"],
        options: &["ask_approval", "journal"],
        applies: ALWAYS,
        why: "a verification needs only the public key",
    },
    Rule {
        commands: &["key show"],
        options: &["output"],
        applies: |line| {
            ["pem", "ssh", "minisign", "raw", "age", "age_identity"].iter().any(|id| line.has(id))
        },
        why: "the key is printed in the form that you named",
    },
    Rule {
        commands: &["drill restore"],
        options: &["direct", "node"],
        applies: ALWAYS,
        why: "this command asks every node and coordinator that answers",
    },
    Rule {
        commands: &["client tls-root"],
        options: &["direct", "node"],
        applies: ALWAYS,
        why: "only coordinators have such certificates",
    },
    Rule {
        commands: &["custodian keygen"],
        options: &["output"],
        applies: ALWAYS,
        why: "the page is text",
    },
];

const OWN_RULES: &[Rule] = &[
    Rule {
        commands: &["share schedule"],
        options: &["end_schedule"],
        applies: ALWAYS,
        why: "this command sets a schedule; `share refresh --end-schedule` ends one",
    },
    Rule {
        commands: &["sign"],
        options: &["namespace"],
        applies: |line| line.value("format") != Some(&SignFormat::Ssh),
        why: "it goes with --format ssh",
    },
    Rule {
        commands: &["sign"],
        options: &["trusted_comment"],
        applies: |line| line.value("format") != Some(&SignFormat::Minisign),
        why: "it goes with --format minisign",
    },
    Rule {
        commands: &["verify"],
        options: &["namespace"],
        applies: |line| line.has("jsonl"),
        why: "lines have raw signatures",
    },
    Rule {
        commands: &["share refresh", "share schedule"],
        options: &["skip_moved_within", "at_once"],
        applies: |line| line.has("key"),
        why: "it is for many keys (--all)",
    },
    Rule {
        commands: &["order submit"],
        options: &["at_once"],
        applies: |line| line.value("file").is_some_and(|file: &PathBuf| !file.is_dir()),
        why: "it is for a directory of orders",
    },
    Rule {
        commands: &["cluster resolve"],
        options: &["roster_out", "yes", "drop", "without_node"],
        applies: |line| !line.has("stays"),
        why: "without STAYS the two rosters are only shown",
    },
    Rule {
        commands: &["cluster resolve"],
        options: &["drop", "without_node"],
        applies: |line| line.has("stays") && line.has("roster_out"),
        why: "a file does not record it; give it to `cluster submit`",
    },
    Rule {
        commands: &["key schedule-rotation"],
        options: &["danger_concentrated", "acknowledge_fragile"],
        applies: |line| line.has("end") || line.has("again"),
        why: "no nodes are chosen",
    },
    Rule {
        commands: &["key import"],
        options: &["hybrid", "reuse_lost_name"],
        applies: |line| line.has("signed"),
        why: "the order states the key's terms",
    },
    Rule {
        commands: &["cluster init"],
        options: &["operator_name", "client_name"],
        applies: |line| line.has("operator"),
        why: "with --operator no home is created",
    },
    Rule {
        commands: &["ca root", "ca issue", "ca list", "ca revoke", "ca crl"],
        options: &["store_key"],
        applies: |line| line.value("records").is_none_or(|at: &Location| at.path().is_some()),
        why: "it guards a database, and the records are in a directory",
    },
    Rule {
        commands: &["key export"],
        options: &["danger_no_cooling_off"],
        applies: |line| line.has("close"),
        why: "an export is closed at once",
    },
    Rule {
        commands: &["dev"],
        options: &["nodes"],
        applies: |line| {
            let nodes = |home: &Home| u16::try_from(home.cluster().roster().nodes.len()).ok();
            line.contradicts_layout("nodes", nodes)
        },
        why: LAID_OUT,
    },
    Rule {
        commands: &["dev"],
        options: &["threshold"],
        applies: |line| line.contradicts_layout("threshold", |home| home.config().threshold),
        why: LAID_OUT,
    },
    Rule {
        commands: &["bench"],
        options: &["batch"],
        applies: |line| {
            !line.measures(&[Workload::BatchDecrypt, Workload::Compare, Workload::Overload])
        },
        why: "it goes with batch-decrypt",
    },
    Rule {
        commands: &["bench"],
        options: &["rate", "in_flight"],
        applies: |line| line.measures(&[Workload::Encrypt, Workload::Stream, Workload::Refresh]),
        why: "this is measured one after the other",
    },
    Rule {
        commands: &["bench"],
        options: &["rate", "in_flight"],
        applies: |line| line.measures(&[Workload::Compare, Workload::Overload]),
        why: "each row of the table sets its own load",
    },
    Rule {
        commands: &["bench"],
        options: &["size"],
        applies: |line| line.measures(&[Workload::Refresh]),
        why: "a refresh has no plaintext",
    },
];

#[cfg(test)]
mod tests {
    use super::*;
    use crate::program::cli::Cli;
    use clap::{Arg, CommandFactory};

    #[test]
    fn rules_are_about_options_of_their_commands() {
        let mut tree = Cli::command();
        tree.build();
        let global = GLOBAL_RULES.iter().map(|rule| (rule, true));
        for (rule, is_global) in global.chain(OWN_RULES.iter().map(|rule| (rule, false))) {
            for path in rule.commands {
                let command = path.split(' ').fold(&tree, |command, name| {
                    command.find_subcommand(name).unwrap_or_else(|| panic!("{path}"))
                });
                for option in rule.options {
                    let known = command.get_arguments().find(|arg| arg.get_id() == option);
                    assert_eq!(known.map(Arg::is_global_set), Some(is_global), "{path} --{option}");
                }
            }
        }
    }
}
