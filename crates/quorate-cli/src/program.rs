//! The process around a command: its runtime, its log and its exit code.

pub(crate) mod cli;
mod elsewhere;
mod examples;
mod familiar;
mod help;
mod ineffective;
pub(crate) mod line;
pub(crate) mod manual;
mod overwrites;

use self::line::CommandLine;
use crate::{
    context::author,
    error::{Failure, code},
    io::output::{Output, tell},
};
use quorate_host::{
    log_queue,
    visible::{self, LogWriter},
};
use std::{ffi::OsStr, io::ErrorKind, process::ExitCode};
use tracing::Subscriber;
use tracing_subscriber::{
    fmt::{MakeWriter, format::debug_fn},
    layer::SubscriberExt,
    util::SubscriberInitExt,
};

/// Runs the command line of this process, and prints a failure.
pub fn main() -> ExitCode {
    let runtime = match tokio::runtime::Builder::new_multi_thread().enable_all().build() {
        Ok(runtime) => runtime,
        Err(error) => {
            // The arguments are not parsed yet, so the output format comes from the raw words.
            let output = if asks_for_json() { Output::Json } else { Output::Text };
            return fail(&Failure::io("no threads can be started", &error), output);
        }
    };
    let arguments = quorate_types::invitation::join_arguments(std::env::args_os());
    // Parsing needs the runtime, because resolving a node's name can fetch a newer roster.
    let CommandLine { cli, ineffective, files, need } =
        match runtime.block_on(CommandLine::read(arguments)) {
            Ok(line) => line,
            // Help and version are errors to clap too, but go to stdout and stay text.
            Err(error) if error.use_stderr() && asks_for_json() => {
                let text = error.render().to_string();
                return fail(&Failure::usage(text.trim_end()), Output::Json);
            }
            // clap quotes the argument that it refuses, which may have been pasted from anywhere.
            Err(error) if error.use_stderr() && hides_text(&error.render().to_string()) => {
                eprint!("{}", error.render());
                return ExitCode::from(code::USAGE);
            }
            Err(error) => {
                return match error.print() {
                    // A closed pipe, as in `quorate --help | head`, is no failure.
                    Err(e) if !error.use_stderr() && e.kind() != ErrorKind::BrokenPipe => {
                        fail(&Failure::io("stdout", &e), Output::Text)
                    }
                    _ if error.use_stderr() => ExitCode::from(code::USAGE),
                    _ => ExitCode::SUCCESS,
                };
            }
        };
    ineffective.iter().for_each(|line| tell(format_args!("warning: {line}")));
    start_log(cli.verbosity());
    if cli.queues_log() {
        // A plain warning shows no fields.
        log_queue::start(|lines| tracing::warn!("{lines} {}", log_queue::DROPPED));
    }
    let command = author::watch(need, Box::pin(cli.run()));
    let code = match files.check(&cli.context).and_then(|()| runtime.block_on(command)) {
        Ok(()) => ExitCode::SUCCESS,
        Err(failure) => fail(&failure, cli.context.output),
    };
    log_queue::flush();
    code
}

fn hides_text(text: &str) -> bool {
    visible::text(text) != text
}

fn fail(failure: &Failure, output: Output) -> ExitCode {
    match output {
        // The reader has gone, as with `| head`: stay silent like a program ended by SIGPIPE.
        _ if failure.code == code::UNREAD => {}
        Output::Text => tell(format_args!("quorate: {failure}")),
        Output::Json => tell(visible::json(&failure.json().to_string())),
    }
    ExitCode::from(failure.code)
}

/// Returns whether the command line asks for JSON, for failures that occur before it is parsed.
fn asks_for_json() -> bool {
    let arguments: Vec<_> = std::env::args_os().collect();
    arguments.windows(2).any(|pair| pair[0] == "--output" && pair[1] == "json")
        || arguments.iter().any(|word| word == OsStr::new("--output=json"))
}

/// Starts logging to stderr: events with `-v`, details with `-vv`.
fn start_log(verbose: u8) {
    let level = match verbose {
        0 => return plain_warnings(|| LogWriter).init(),
        1 => "info",
        _ => "debug",
    };
    tracing_subscriber::fmt()
        .with_env_filter(level)
        .with_writer(|| LogWriter)
        .with_ansi(false)
        // The subscriber reports a failed write with `eprintln!`, which panics on a closed stderr.
        .log_internal_errors(false)
        // `demo`, `dev` and `drill` run nodes in this process.
        .finish()
        .with(quorate_node::harden::SilentAtThreadExit)
        .init();
}

/// Prints the SDK's warnings that users need without `-v`, in the form of the command's own: an
/// unwritable home, a canary, and the reason why a first ECDSA signature or an SSH agent waits.
fn plain_warnings(
    writer: impl for<'a> MakeWriter<'a> + Send + Sync + 'static,
) -> impl Subscriber + Send + Sync {
    let message = debug_fn(|line, field, value| match field.name() {
        "message" => write!(line, "warning: {value:?}"),
        _ => Ok(()),
    });
    tracing_subscriber::fmt()
        .with_env_filter(
            "off,quorate_client::state=warn,quorate_client::disk::statements=warn,\
             quorate_client::canary=warn,quorate_client::pairing=warn,quorate_client::ssh_agent=warn,\
             quorate_client::ordering=warn,quorate_client::audit=warn,quorate_cli::program=warn,\
             quorate_client::operator::withdrawals=warn",
        )
        .with_writer(writer)
        .with_ansi(false)
        .log_internal_errors(false)
        .without_time()
        .with_level(false)
        .with_target(false)
        .fmt_fields(message)
        .finish()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn warnings_are_plain_lines() {
        let file = tempfile::NamedTempFile::new().unwrap();
        tracing::subscriber::with_default(plain_warnings(file.reopen().unwrap()), || {
            tracing::warn!(target: "quorate_client::pairing", key = "k", "signers are pairing up");
            tracing::warn!(target: "quorate_client::other", "a detail");
        });
        assert_eq!(std::fs::read_to_string(&file).unwrap(), "warning: signers are pairing up\n");
    }
}
