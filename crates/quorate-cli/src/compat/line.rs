//! Parses and runs a whole command line in the released types.

use super::{
    args::{Command, Global},
    mirror::Unmatched,
    own,
};
use crate::{context::Context, failure::Failure};
use clap::{Args, CommandFactory, Error};
use std::{
    ffi::OsString,
    path::PathBuf,
    sync::{Mutex, PoisonError},
};

/// The `--journal` that [`CommandLine::read`] saw last. [`Global`] has no field for it, and it was
/// released as a setting of the whole process.
static JOURNAL: Mutex<Option<PathBuf>> = Mutex::new(None);

#[derive(Debug, Clone)]
pub struct Cli {
    pub global: Global,
    pub command: Command,
}

#[derive(Debug)]
pub struct CommandLine {
    pub cli: Cli,
    pub ineffective: Vec<String>,
}

pub async fn run(cli: &Cli) -> Result<(), Failure> {
    // This variant is a shorter report, which the program does not have.
    if let Command::WhoOwns { key } = &cli.command {
        let report = super::cmd::key::who_owns(&cli.global, key).await?;
        return report.print(cli.global.output).map_err(|e| Failure::io("stdout", &e));
    }
    Ok(own::Cli::try_from(cli.clone())?.run().await?)
}

pub(super) fn context(global: &Global) -> Context {
    let journal = JOURNAL.lock().unwrap_or_else(PoisonError::into_inner).clone();
    Context { journal, ..global.clone().into() }
}

impl CommandLine {
    pub async fn read<W: Into<OsString>>(
        words: impl IntoIterator<Item = W>,
    ) -> Result<Self, Error> {
        let words: Vec<OsString> = words.into_iter().map(Into::into).collect();
        let own::CommandLine { cli, mut ineffective, .. } = own::CommandLine::read(&words).await?;
        JOURNAL.lock().unwrap_or_else(PoisonError::into_inner).clone_from(&cli.context.journal);
        let stated = format!("{cli:#?}");
        let cli = Cli::try_from(cli)?;
        // An option without a released field does not survive the way there and back.
        let kept = format!("{:#?}", own::Cli::try_from(cli.clone())?);
        if kept != stated {
            let warning = |name| format!("{name} has no effect: only the program `quorate` has it");
            ineffective.extend(dropped(&words, &stated, &kept).into_iter().map(warning));
        }
        Ok(Self { cli, ineffective })
    }
}

/// Names the options whose fields differ between two `{:#?}` texts of a command line.
fn dropped(words: &[OsString], stated: &str, kept: &str) -> Vec<String> {
    let root = own::Cli::command();
    let mut commands = vec![&root];
    for word in words.iter().skip(1) {
        commands.extend(commands.last().copied().and_then(|last| last.find_subcommand(word)));
    }
    let names: Vec<String> = (commands.into_iter().flat_map(clap::Command::get_arguments))
        .filter(|arg| field(stated, arg.get_id().as_str()) != field(kept, arg.get_id().as_str()))
        .map(|arg| match arg.get_long() {
            Some(long) => format!("--{long}"),
            None => arg.get_id().as_str().to_uppercase(),
        })
        .collect();
    if names.is_empty() { vec!["an option".into()] } else { names }
}

/// Returns the lines of the fields with this name. A struct of further options is no such field.
fn field<'a>(text: &'a str, name: &str) -> Vec<&'a str> {
    let start = format!("{name}: ");
    let mut depth = None;
    let is_inside = |line: &&str| {
        let indent = line.len() - line.trim_start().len();
        if depth.is_none_or(|depth| indent <= depth) {
            depth =
                (line.trim_start().starts_with(&start) && !line.ends_with('{')).then_some(indent);
        }
        depth.is_some()
    };
    text.lines().filter(is_inside).collect()
}

impl TryFrom<Cli> for own::Cli {
    type Error = Unmatched;

    fn try_from(cli: Cli) -> Result<Self, Unmatched> {
        Ok(Self { context: context(&cli.global), command: cli.command.try_into()? })
    }
}

impl TryFrom<own::Cli> for Cli {
    type Error = Unmatched;

    fn try_from(cli: own::Cli) -> Result<Self, Unmatched> {
        Ok(Self { global: cli.context.into(), command: cli.command.try_into()? })
    }
}

impl clap::Parser for Cli {}

impl CommandFactory for Cli {
    fn command() -> clap::Command {
        own::Cli::command()
    }

    fn command_for_update() -> clap::Command {
        own::Cli::command_for_update()
    }
}

impl Args for Cli {
    fn augment_args(command: clap::Command) -> clap::Command {
        own::Cli::augment_args(command)
    }

    fn augment_args_for_update(command: clap::Command) -> clap::Command {
        own::Cli::augment_args_for_update(command)
    }
}

parsed_as!(Cli, own::Cli);
