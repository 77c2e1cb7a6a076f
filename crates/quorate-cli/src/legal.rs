//! The options `--legal-*` of the commands that use a key.
//!
//! Existing programs name all fields of those commands' arguments, so the options are no fields.
//! The process reaches the client through the task that runs the command.

use crate::failure::Failure;
use clap::{Arg, ArgAction, ArgMatches};
use quorate_client::Client;
use quorate_types::LegalProcess;

tokio::task_local! {
    /// The legal process of the running command.
    pub(crate) static PROCESS: Option<LegalProcess>;
}

/// Defines the options.
pub(crate) fn options() -> [Arg; 3] {
    let option = |name: &'static str| Arg::new(name).long(name).help_heading("Legal process");
    // Authority and reference require each other, so a process is never half stated.
    [
        option(AUTHORITY)
            .value_name("NAME")
            .requires(REFERENCE)
            .help("The court or agency that demands this use; nodes log it"),
        option(REFERENCE).value_name("TEXT").requires(AUTHORITY).help("Its case or file number"),
        option(GAGGED)
            .action(ArgAction::SetTrue)
            .requires(AUTHORITY)
            .help("Record that the process forbids telling; the logs show it regardless"),
    ]
}

/// Returns the process that a command line states.
pub(crate) fn stated(matches: &ArgMatches) -> Option<LegalProcess> {
    let (_, command) = matches.subcommand()?;
    // `get_one` would panic in debug builds for a command that lacks these options.
    let text = |name| command.try_get_one::<String>(name).ok().flatten();
    Some(LegalProcess::new(text(AUTHORITY)?, text(REFERENCE)?, !command.get_flag(GAGGED)))
}

/// Makes a client state the running command's process, if it has one.
pub(crate) fn attach(client: Client) -> Result<Client, Failure> {
    match PROCESS.try_with(Clone::clone) {
        Ok(Some(process)) => client.with_legal_process(&process).map_err(Failure::usage),
        // A program that calls `run` itself has set no task-local value.
        _ => Ok(client),
    }
}

const AUTHORITY: &str = "legal-authority";
const REFERENCE: &str = "legal-reference";
const GAGGED: &str = "legal-gagged";
