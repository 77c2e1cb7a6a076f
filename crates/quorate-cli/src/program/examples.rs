//! The examples in each command's help and manual page.
//!
//! `examples.txt` has a section for each command, which runs from `[path]` to an empty line.

use clap::Command;
use std::{collections::BTreeMap, sync::LazyLock};

const EXAMPLES: &str = include_str!("examples.txt");

/// The example lines for a path such as `key create`. The empty path is `quorate` itself.
pub(crate) fn lines(path: &str) -> impl Iterator<Item = &'static str> {
    // Each start of the program asks for every command, so the text is read only once.
    static SECTIONS: LazyLock<BTreeMap<&str, &str>> = LazyLock::new(|| {
        let section = |text: &'static str| text.trim_start().strip_prefix('[')?.split_once("]\n");
        EXAMPLES.split("\n\n").filter_map(section).collect()
    });
    SECTIONS.get(path.trim()).copied().unwrap_or_default().lines()
}

/// Adds examples to the help of the command at `path`, and of all its subcommands.
pub(super) fn attach(command: Command, path: &str) -> Command {
    // `{style}` turns on the style of clap's headings, and `{style:#}` resets it.
    let style = command.get_styles().get_header();
    let mut help = format!("{style}Examples:{style:#}");
    help.extend(lines(path).map(|line| format!("\n  {line}")));
    // `after_help` replaces an existing footer, so carry that over.
    if let Some(footer) = command.get_after_help() {
        help = format!("{help}\n\n{footer}");
    }
    command.after_help(help).mut_subcommands(|subcommand| {
        let path = format!("{path} {}", subcommand.get_name());
        attach(subcommand, &path)
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::program::{cli::Cli, line::parse};
    use clap::CommandFactory;
    use std::ffi::OsString;

    fn paths(command: &Command, path: &str) -> Vec<String> {
        let below = command
            .get_subcommands()
            .flat_map(|sub| paths(sub, format!("{path} {}", sub.get_name()).trim()));
        below.chain([path.to_owned()]).collect()
    }

    /// The call of `quorate` in a line of shell, without pipe and redirection.
    fn invocation(line: &str) -> Option<&str> {
        line.split(['|', '>']).map(str::trim).find(|part| part.starts_with("quorate "))
    }

    /// Splits a call at its spaces, except between double quotes.
    fn words(call: &str) -> Vec<OsString> {
        let parts = call.split('"').enumerate().flat_map(|(at, part)| match at % 2 {
            0 => part.split_whitespace().collect(),
            _ => vec![part],
        });
        parts.map(Into::into).collect()
    }

    #[test]
    fn every_command_has_an_example() {
        let paths = paths(&Cli::command(), "");
        for path in &paths {
            let start = format!("quorate {path}");
            let found = lines(path).filter_map(invocation).any(|call| call.starts_with(&start));
            assert!(found, "examples.txt lacks [{path}]");
        }
        let sections = EXAMPLES.lines().filter(|line| line.starts_with('['));
        assert_eq!(sections.count(), paths.len(), "a section belongs to no command");
    }

    #[test]
    #[ignore = "ci"]
    fn every_example_parses_without_a_warning() {
        for call in EXAMPLES.lines().filter_map(invocation) {
            let line =
                parse(&words(call), |_| Ok(1)).unwrap_or_else(|error| panic!("{call}: {error}"));
            assert!(line.ineffective.is_empty(), "{call}: {:?}", line.ineffective);
        }
    }

    /// clap wraps a longer line, which then cannot be pasted.
    #[test]
    fn examples_fit_eighty_columns() {
        for line in EXAMPLES.lines() {
            assert!(line.len() + 2 <= 80, "{line}");
        }
    }
}
