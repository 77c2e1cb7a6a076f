//! The command line.

use crate::{
    base::StartError,
    config::{Config, Shared},
    doors::DoorSettings,
    plugin::opentofu,
    process, store_commands,
};
use clap::{
    CommandFactory, Parser, Subcommand,
    error::{ContextKind, ContextValue},
};
use std::{io::Write, path::PathBuf, process::ExitCode};

/// Serves the protocols of other key services with a Quorate cluster.
#[derive(Debug, Parser)]
#[command(name = "quorate-gateway", after_help = EXAMPLES)]
#[command(version = quorate_host::version::text())]
struct Cli {
    #[command(subcommand)]
    command: Command,
    #[command(flatten)]
    shared: Shared,
}

#[derive(Debug, Subcommand)]
enum Command {
    #[command(flatten)]
    Door(DoorSettings),
    /// Answer one request as OpenTofu's external key provider
    Opentofu(opentofu::Settings),
    /// Run every gateway that has a section in a TOML file
    Run {
        /// The file; its settings take precedence over flags and the environment
        #[arg(long, value_name = "FILE")]
        config: PathBuf,
    },
    /// Create or copy the store of `kmip`, `transit` and certificate authorities
    Store(store_commands::Settings),
    /// Create a credential for `xks`, and print the JSON that the AWS console imports
    XksCredentials(crate::xks::ConsoleFile),
    /// Create a credential for `aws-kms`, and print it as a profile for ~/.aws/credentials
    AwsCredentials(crate::aws::new_credential::NewCredential),
    /// Print a script that completes commands and options
    Completions {
        /// The shell that will read the script
        shell: clap_complete::Shell,
    },
}

/// Runs `quorate-gateway` with the arguments of this process.
pub fn main() -> ExitCode {
    let cli = match Cli::try_parse().map_err(with_upgrade) {
        Ok(cli) => cli,
        Err(error) => {
            // Help and version arrive here too.
            let _ = error.print();
            return if error.use_stderr() { USAGE.into() } else { ExitCode::SUCCESS };
        }
    };
    let code = run(cli).map_or_else(report, |()| ExitCode::SUCCESS);
    quorate_host::log_queue::flush();
    code
}

/// Tells a unit of an earlier release what to do about an option that is gone.
fn with_upgrade(mut error: clap::Error) -> clap::Error {
    if error.get(ContextKind::InvalidArg) == Some(&ContextValue::String("--strict-tokens".into())) {
        let tip = "remove '--strict-tokens': since 0.2.0, a token with the policy `default` can \
                   always only look up, renew and revoke itself";
        error.remove(ContextKind::SuggestedArg);
        error.insert(ContextKind::Suggested, ContextValue::StyledStrs(vec![tip.into()]));
    }
    error
}

fn report(error: StartError) -> ExitCode {
    // The exit code must be right even if stderr is closed.
    quorate_host::visible::eprint(format_args!("quorate-gateway: {error}\n"));
    error.exit_code()
}

fn run(Cli { command, shared }: Cli) -> Result<(), StartError> {
    match command {
        Command::Door(door) => process::run(Config { shared, doors: vec![door] }),
        Command::Opentofu(settings) => {
            opentofu::run(&settings, &shared.client).map_err(StartError::failed)
        }
        Command::Run { config } => process::run(Config::load(&config, shared)?),
        Command::Store(settings) => store_commands::run(settings, &shared.client),
        Command::XksCredentials(file) => file.print(),
        Command::AwsCredentials(credential) => credential.print_profile(),
        Command::Completions { shell } => print_completions(shell),
    }
}

fn print_completions(shell: clap_complete::Shell) -> Result<(), StartError> {
    // The generator panics if a write fails, so it writes to memory.
    let mut script = Vec::new();
    clap_complete::generate(shell, &mut Cli::command(), "quorate-gateway", &mut script);
    // For bash, clap_complete spells the hyphen of the program's name in two ways that must match.
    let script =
        String::from_utf8_lossy(&script).replace("quorate__subcmd__gateway", "quorate__gateway");
    std::io::stdout().write_all(script.as_bytes()).map_err(|error| StartError::io("stdout", &error))
}

/// `EX_USAGE` of sysexits.h.
const USAGE: u8 = 64;

const EXAMPLES: &str = "Examples:
  quorate-gateway api --home /etc/quorate/client --socket /run/quorate/api.sock
  quorate-gateway run --config /etc/quorate/gateway.toml";

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn flags_of_all_doors_are_consistent() {
        Cli::command().debug_assert();
    }
}
