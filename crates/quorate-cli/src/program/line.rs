//! Parses a command line, resolves node names to indices, and finds options without effect.

use super::{cli::Cli, elsewhere, examples, familiar, help, ineffective, overwrites::Files};
use crate::{
    context::{Context, author::Need},
    timing,
};
use clap::{
    Arg, ArgMatches, Command, CommandFactory, Error, FromArgMatches,
    builder::{PathBufValueParser, TypedValueParser, ValueParser},
    error::ErrorKind,
};
use quorate_types::{Purpose, Roster, Scheme};
use std::{
    ffi::OsString,
    path::PathBuf,
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
    },
};
use tokio::time::timeout;

/// Value names of the arguments that take nodes. Their fields are indices.
const NODES: [&str; 2] = ["NODE", "NODES"];

/// A valid, parsed command line.
#[derive(Debug)]
pub(crate) struct CommandLine {
    /// The command and its options.
    pub(crate) cli: Cli,
    /// A warning for each global option that has no effect.
    pub(crate) ineffective: Vec<String>,
    /// The files that it reads and writes.
    pub(super) files: Files,
    /// Its need for an operator's home.
    pub(super) need: Option<Need>,
}

impl CommandLine {
    /// Parses a command line, in which nodes may be given by name or index.
    ///
    /// # Errors
    /// As [`clap::Parser::try_parse_from`]; also for a name that the roster does not have.
    pub(crate) async fn read<W: Into<OsString>>(
        words: impl IntoIterator<Item = W>,
    ) -> Result<Self, Error> {
        let words: Vec<OsString> = words.into_iter().map(Into::into).collect();
        // Resolving a name needs the roster, and finding the roster needs `--home`. So a first pass
        // accepts any name as index 0, and a second pass runs only if there was a name.
        let has_names = Arc::new(AtomicBool::new(false));
        let seen = Arc::clone(&has_names);
        let line = parse(&words, move |text: &str| {
            index(text).unwrap_or_else(|| {
                seen.store(true, Ordering::Relaxed);
                Ok(0)
            })
        })?;
        if !has_names.load(Ordering::Relaxed) {
            return Ok(line);
        }
        let roster = roster(&line.cli.context).await;
        parse(&words, move |text: &str| {
            index(text).unwrap_or_else(|| named(roster.as_ref().map_err(Clone::clone)?, text))
        })
    }
}

/// Parses a command line, using `node` for the arguments that name nodes.
pub(super) fn parse(
    words: &[OsString],
    node: impl Fn(&str) -> Result<u16, String> + Clone + Send + Sync + 'static,
) -> Result<CommandLine, Error> {
    let node = ValueParser::new(node);
    let build = || with_parser(examples::attach(Cli::command(), ""), &node);
    let mut command = build();
    let parsed = command.try_get_matches_from_mut(words);
    let matches = parsed.map_err(|error| {
        let is_brief = match error.kind() {
            ErrorKind::DisplayHelp => words.iter().any(|word| word == "-h"),
            ErrorKind::DisplayHelpOnMissingArgumentOrSubcommand => true,
            ErrorKind::InvalidSubcommand => return familiar::with_tip(error, words),
            _ => return elsewhere::with_place(error, &command, words),
        };
        // The layout hides commands and options, which the tips for a mistake still need.
        help::arrange(build(), is_brief).try_get_matches_from(words).err().unwrap_or(error)
    })?;
    // Check the combinations of values that clap has let through.
    if let Some(text) = suite_conflict(&matches) {
        return Err(command.error(ErrorKind::ArgumentConflict, text));
    }
    let refused = ineffective::own_options(&matches);
    if !refused.is_empty() {
        return Err(Error::raw(ErrorKind::ArgumentConflict, refused.join("\n") + "\n"));
    }
    let ineffective = ineffective::global_options(&matches);
    let cli = Cli::from_arg_matches(&matches).map_err(|error| error.format(&mut command))?;
    Ok(CommandLine { cli, ineffective, files: Files::new(&matches), need: Need::new(&matches) })
}

/// Describes a contradiction between `--suite` and a stated `--purpose`, if there is one.
fn suite_conflict(matches: &ArgMatches) -> Option<String> {
    if let Some((_, inner)) = matches.subcommand() {
        return suite_conflict(inner);
    }
    // The first `?` leaves if the command has no such option, the second if it is unset.
    let scheme: &Scheme = matches.try_get_one("suite").ok()??;
    let purpose: Purpose = *matches.try_get_one("purpose").ok()??;
    let fits = scheme.suite().allows(purpose) || (scheme.is_rsa() && purpose == Purpose::Decrypt);
    (!fits).then(|| format!("--suite {scheme} cannot be used with --purpose {purpose}"))
}

fn with_parser(command: Command, node: &ValueParser) -> Command {
    command.mut_args(|arg| adapt(arg, node)).mut_subcommands(|command| with_parser(command, node))
}

fn adapt(arg: Arg, node: &ValueParser) -> Arg {
    let arg = if takes_nodes(&arg) { arg.value_parser(node.clone()) } else { arg };
    let takes_path = arg.get_value_parser().type_id() == ValueParser::path_buf().type_id();
    let arg = if takes_path {
        arg.value_parser(PathBufValueParser::new().map(expand_tilde))
    } else {
        arg
    };
    // Compose and shells pass an unset variable on as an empty one, so treat both alike.
    let is_empty = arg.get_env().and_then(std::env::var_os).is_some_and(|value| value.is_empty());
    if is_empty { arg.env(None::<&'static str>) } else { arg }
}

/// Expands the `~` that shells leave in `--dir=~/new`, unless the literal path exists.
fn expand_tilde(path: PathBuf) -> PathBuf {
    match (path.strip_prefix("~"), std::env::home_dir()) {
        (Ok(rest), Some(home)) if !path.exists() => home.join(rest),
        _ => path,
    }
}

fn takes_nodes(arg: &Arg) -> bool {
    let mut names = arg.get_value_names().unwrap_or_default().iter();
    names.any(|name| NODES.contains(&name.as_str()))
}

/// Parses a node's index. Returns `None` if the text is not a number, and therefore a name.
fn index(text: &str) -> Option<Result<u16, String>> {
    let is_number = !text.is_empty() && text.bytes().all(|b| b.is_ascii_digit());
    is_number.then(|| text.parse().map_err(|_| "indices of nodes are 1 to 65535".to_owned()))
}

fn named(roster: &Roster, name: &str) -> Result<u16, String> {
    let node = roster.nodes.iter().find(|node| node.name.as_str() == name);
    node.map(|node| node.index.get()).ok_or_else(|| {
        let names: Vec<&str> = roster.nodes.iter().map(|node| node.name.as_str()).collect();
        format!("the roster has no node of this name; it has {}", names.join(", "))
    })
}

/// The newest roster available. The home's copy may lack a name, or map it to a replaced node.
async fn roster(cx: &Context) -> Result<Roster, String> {
    let home = cx.home().map_err(|failure| {
        format!("to find a node by name, a home's roster is needed: {failure}")
    })?;
    // Skip the refresh for a sealed home, or the user would have to type the passphrase twice.
    if !home.is_sealed().unwrap_or(true)
        && let Ok(client) = cx.client()
        && let Ok(Ok(())) = timeout(timing::NAME_LOOKUP_TIMEOUT, client.refresh_roster()).await
    {
        return Ok(client.cluster().roster().clone());
    }
    Ok(home.cluster().roster().clone())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn node_arguments(command: &Command, path: &str, found: &mut Vec<String>) {
        for arg in command.get_arguments().filter(|arg| takes_nodes(arg)) {
            found.push(format!("{path}{}", arg.get_id()));
        }
        for sub in command.get_subcommands() {
            node_arguments(sub, &format!("{path}{} ", sub.get_name()), found);
        }
    }

    #[test]
    fn only_node_arguments_accept_names() {
        let mut found = Vec::new();
        node_arguments(&Cli::command(), "", &mut found);
        let expected = [
            "cluster check committee",
            "cluster remove index",
            "cluster replace index",
            "cluster renew index",
            "cluster endpoint index",
            "cluster owner own",
            "key create committee",
            "key rotate committee",
            "key schedule-rotation committee",
            "key import committee",
            "share reshare committee",
            "share repair index",
            "share drain index",
            "share drain to",
            "freeze dealings index",
            "recovery lead without",
            "recovery plan without",
            "canary appoint index",
            "canary sign index",
            "canary withdraw index",
            "audit tail index",
        ];
        assert_eq!(found, expected);
    }

    /// A positional argument with the name of a global option would set that too.
    #[test]
    fn named_coordinator_is_not_asked() {
        for words in
            ["remove second", "endpoint second 127.0.0.1:1", "replace second --coordinator-file f"]
        {
            let line = format!("quorate cluster coordinator {words}");
            let cli =
                <Cli as clap::Parser>::try_parse_from(line.split(' ')).expect("a command line");
            assert_eq!(cli.context.coordinator, None, "{line}");
        }
    }
}
