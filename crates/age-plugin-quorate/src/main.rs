//! The program that age starts for Quorate's recipients and identities.

// Its `println!` and `eprintln!` escape what a terminal would not show.
#[macro_use]
extern crate quorate_host;

use age_plugin_quorate::{CertifiedRecipient, Error, Recipient, unwrap_file_keys, wrap_file_keys};
use clap::Parser;
use std::{
    env,
    io::{self, Write},
    path::PathBuf,
    process::ExitCode,
};
use tokio::runtime::Builder;

/// Lets age, rage and SOPS encrypt to keys of a Quorate cluster. They start it from PATH.
#[derive(Parser)]
#[command(arg_required_else_help = true, after_help = EXAMPLE)]
#[command(version = quorate_host::version::text())]
#[command(group = clap::ArgGroup::new("task").required(true))]
struct Arguments {
    /// The part of the plugin protocol to speak on stdin and stdout
    #[arg(long, value_name = "STATE_MACHINE", group = "task")]
    age_plugin: Option<StateMachine>,
    /// Print a recipient that carries the certificate of this key
    #[arg(long, value_name = "NAME", group = "task")]
    recipient: Option<String>,
    /// The home of a client or an operator, for --recipient [default: QUORATE_HOME]
    #[arg(long, value_name = "DIR", conflicts_with_all = ["age_plugin", "inspect"])]
    home: Option<PathBuf>,
    /// Verify a recipient's certificate offline, and print its cluster, key and version
    #[arg(long, value_name = "RECIPIENT", group = "task")]
    inspect: Option<String>,
}

#[derive(Clone, clap::ValueEnum)]
enum StateMachine {
    RecipientV1,
    IdentityV1,
}

fn main() -> ExitCode {
    quorate_host::version::set_commit(quorate_commit::commit!());
    let arguments = Arguments::parse();
    // A worker thread keeps connections alive while the main thread waits for age.
    let result = match Builder::new_multi_thread().worker_threads(1).enable_all().build() {
        Ok(runtime) => runtime.block_on(run(arguments)),
        Err(error) => Err(io::Error::other(format!("cannot start threads: {error}"))),
    };
    match result {
        Ok(()) => ExitCode::SUCCESS,
        // age hangs up once it has shown an error of ours. A second message would only distract.
        Err(error) if error.kind() == io::ErrorKind::BrokenPipe => ExitCode::FAILURE,
        Err(error) => {
            eprintln!("age-plugin-quorate: {error}");
            ExitCode::FAILURE
        }
    }
}

async fn run(arguments: Arguments) -> io::Result<()> {
    match arguments.age_plugin {
        Some(StateMachine::RecipientV1) => wrap_file_keys(io::stdin().lock(), io::stdout()).await,
        Some(StateMachine::IdentityV1) => unwrap_file_keys(io::stdin().lock(), io::stdout()).await,
        None => match describe(arguments).await {
            Ok(text) => writeln!(io::stdout(), "{text}"),
            Err(error) => Err(io::Error::other(error)),
        },
    }
}

/// Returns the output of `--recipient` or `--inspect`.
async fn describe(Arguments { recipient, home, inspect, .. }: Arguments) -> Result<String, Error> {
    let Some(name) = recipient else {
        // `--inspect` needs no home, because the recipient's text carries its key.
        let certified: CertifiedRecipient = inspect.unwrap_or_default().trim().parse()?;
        let key = certified.key();
        return Ok(format!(
            "cluster {}\nkey {}\nversion {}",
            key.cluster(),
            key.name(),
            key.version()
        ));
    };
    let home = home.or_else(|| env::var_os("QUORATE_HOME").map(PathBuf::from));
    let text = CertifiedRecipient::fetch(&home.ok_or(Error::NoHome)?, &name).await?.to_string();
    if let Some(hint) = Recipient::length_hint(&text) {
        eprintln!("{hint}");
    }
    Ok(text)
}

const EXAMPLE: &str = "\
Example:
  quorate key show backups --age > recipient.txt
  quorate key show backups --age-identity > identity.txt
  age -R recipient.txt -o notes.age notes.txt
  age -d -i identity.txt notes.age";
