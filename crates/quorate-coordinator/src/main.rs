//! `quorate-coordinator`: gathers quorums, holds no share.

// Its `println!` and `eprintln!` escape what a terminal would not show.
#[macro_use]
extern crate quorate_host;

use clap::{Args, Parser, Subcommand};
use quorate_coordinator::{
    Coordinator, LogFormat, StartError,
    config::Config,
    founding,
    healthcheck::probe,
    init::{Init, card_text, init},
    join::ListenWithoutEffect,
    server::{BACKUP_DIR_VARIABLE, BACKUP_FOLDER, read_key},
    timing,
};
use quorate_crypto::PublicKey;
use quorate_host::{TRY_AGAIN, log_queue};
use quorate_quorum::{Peer, Pool};
use quorate_rpc::{Deadline, DialOptions, everywhere, listen_address};
use quorate_types::{
    Endpoint, NodeIndex, PartyName,
    cluster_bundle::{self, parse_founder},
    invitation::Invitation,
};
use std::{net::SocketAddr, path::PathBuf, process::ExitCode, time::Duration};
use tokio::signal::unix::{SignalKind, signal};

/// Relays requests to Quorate nodes and coordinates ceremonies. It holds no share and can read no
/// result.
#[derive(Parser)]
#[command(name = "quorate-coordinator", after_help = HELP)]
#[command(version = quorate_host::version::text())]
struct Cli {
    #[command(subcommand)]
    command: Command,
}

const HELP: &str = "\
Examples:
  quorate-coordinator init --home coordinator --name c-1 --endpoint keys.example.com:7500
  quorate-coordinator run --home coordinator --roster roster.json

Exit codes:
  0   success
  1   failure
  64  wrong usage
  75  temporary problem: start it again
  78  wrong configuration: a person must change it";

const INIT_HELP: &str = "\
Example:
  quorate-coordinator init --home coordinator --name c-1 \\
      --endpoint keys.example.com:7500 --public-out c-1.card";

const RUN_HELP: &str = "\
Examples:
  quorate-coordinator run --home coordinator
  RUST_LOG=debug quorate-coordinator run --home coordinator --roster roster.json";

#[derive(Subcommand)]
enum Command {
    /// Take part in a bootstrap or a recovery, with an operator's invitation
    ///
    /// The command prints a code to read to the operators, and asks for theirs. If the invitation
    /// names this coordinator as the relay, the command relays everybody's enrolment files until it
    /// ends.
    #[command(after_help = "Example:\n  quorate-coordinator join $INVITATION")]
    Join(JoinArgs),
    /// Create a home with a TLS key and a configuration, and print the enrolment file (.card) for
    /// the roster
    #[command(after_help = INIT_HELP)]
    Init(InitArgs),
    /// Serve in the foreground until SIGTERM or SIGINT
    #[command(after_help = RUN_HELP)]
    Run(RunArgs),
    /// Exit 0 if the coordinator of this home answers
    #[command(after_help = "Example:\n  quorate-coordinator healthcheck --home coordinator")]
    Healthcheck {
        /// The coordinator's home directory
        #[arg(long, env = "QUORATE_HOME", value_name = "DIR")]
        home: PathBuf,
    },
    /// Print the annotated configuration with its defaults
    #[command(
        after_help = "Example:\n  quorate-coordinator config | diff - coordinator/coordinator.toml"
    )]
    Config,
}

#[derive(Args)]
struct JoinArgs {
    /// The invitation from an operator: qinv_…
    #[arg(env = "QUORATE_INVITATION", hide_env_values = true)]
    invitation: String,
    /// The home directory to create
    #[arg(
        long,
        env = "QUORATE_HOME",
        value_name = "DIR",
        default_value = "/var/lib/quorate-coordinator"
    )]
    home: PathBuf,
    /// The address to listen on (default: the endpoint's port on all addresses)
    #[arg(long, value_name = "HOST:PORT", value_parser = listen_address)]
    listen: Option<SocketAddr>,
}

#[derive(Args)]
struct InitArgs {
    /// The home directory to create
    #[arg(long, env = "QUORATE_HOME", value_name = "DIR")]
    home: PathBuf,
    /// The coordinator's name in the roster
    #[arg(long)]
    name: PartyName,
    /// The address that clients and operators dial
    #[arg(long, value_name = "HOST:PORT")]
    endpoint: Endpoint,
    /// The address to listen on (default: the endpoint's port on all addresses)
    #[arg(long, value_name = "HOST:PORT", value_parser = listen_address)]
    listen: Option<SocketAddr>,
    /// Write the coordinator's enrolment file to this file instead of stdout (a copy is in
    /// HOME/coordinator.card)
    #[arg(long, value_name = "FILE")]
    public_out: Option<PathBuf>,
    /// An operator who bootstraps the cluster, as printed by `quorate operator keygen`
    /// (repeatable). The coordinator can then start before the cluster exists, and waits for
    /// HOME/cluster.bundle signed by all of these operators. In a cluster that exists, it waits for
    /// the HOME/roster.json that names it
    #[arg(long, value_name = "NAME=KEY", value_parser = parse_founder, value_delimiter = ',')]
    founder: Vec<PublicKey>,
}

#[derive(Args)]
struct RunArgs {
    /// The coordinator's home directory
    #[arg(long, env = "QUORATE_HOME", value_name = "DIR")]
    home: PathBuf,
    /// Read the roster from this file instead of the configured one
    #[arg(long, value_name = "FILE")]
    roster: Option<PathBuf>,
    /// Seconds between two proofs that all nodes still hold their shares; 0 means never
    #[arg(long, value_name = "SECONDS", default_value_t = 86_400)]
    #[arg(env = "QUORATE_PROVE_SHARES_EVERY")]
    prove_shares_every: u64,
    /// The directory for the backup, once operators order one (default: HOME/backup)
    #[arg(long, value_name = "DIR", env = BACKUP_DIR_VARIABLE)]
    backup_dir: Option<PathBuf>,
}

// Exit codes. A supervisor decides by them whether to restart the process.
const FAILED: u8 = 1;
const USAGE: u8 = 64;
const CONFIG: u8 = 78;

fn main() -> ExitCode {
    quorate_host::version::set_commit(quorate_commit::commit!());
    let arguments = quorate_types::invitation::join_arguments(std::env::args_os());
    let cli = match Cli::try_parse_from(arguments) {
        Ok(cli) => cli,
        Err(e) => {
            // clap returns help and version as errors too, but prints them to stdout.
            let code = if e.use_stderr() { USAGE } else { 0 };
            // Nothing is left to do if even this cannot be printed.
            let _ = e.print();
            return ExitCode::from(code);
        }
    };
    let result = match cli.command {
        Command::Join(args) => join(&args),
        Command::Init(args) => make_home(args),
        Command::Run(args) => run(args),
        Command::Healthcheck { home } => check(home),
        Command::Config => {
            print!("{}", quorate_coordinator::config::MANUAL);
            Ok(())
        }
    };
    let code = match result {
        Ok(()) => ExitCode::SUCCESS,
        Err((code, message)) => {
            eprintln!("quorate-coordinator: {message}");
            ExitCode::from(code)
        }
    };
    log_queue::flush();
    code
}

/// The result of a command: on failure, the exit code and a message.
type CommandResult = Result<(), (u8, String)>;

fn failed(error: impl ToString) -> (u8, String) {
    (FAILED, error.to_string())
}

fn start_threads() -> Result<tokio::runtime::Runtime, (u8, String)> {
    tokio::runtime::Runtime::new().map_err(|error| failed(format!("cannot start threads: {error}")))
}

fn refused(error: StartError) -> (u8, String) {
    let code = match error {
        _ if error.passes() => TRY_AGAIN,
        StartError::Listen { .. } => FAILED,
        _ => CONFIG,
    };
    (code, error.to_string())
}

fn join(args: &JoinArgs) -> CommandResult {
    let invitation = Invitation::from_text(&args.invitation, quorate_rpc::room::now());
    let invitation = invitation.map_err(|why| (CONFIG, why))?;
    let runtime = start_threads()?;
    runtime.block_on(quorate_coordinator::join::join(&args.home, invitation, args.listen)).map_err(
        |error| {
            let code = if error.is::<ListenWithoutEffect>() { USAGE } else { FAILED };
            (code, error.to_string())
        },
    )
}

fn make_home(args: InitArgs) -> CommandResult {
    let everywhere = || everywhere(args.endpoint.as_str(), args.endpoint.port());
    let listen = args.listen.unwrap_or_else(everywhere);
    let card = init(&args.home, &Init { name: args.name, endpoint: args.endpoint, listen })
        .map_err(failed)?;
    match args.public_out {
        Some(path) => std::fs::write(path, card_text(&card)).map_err(failed)?,
        None => print!("{}", card_text(&card)),
    }
    // With named founders, the coordinator can start before the roster exists.
    if !args.founder.is_empty() {
        founding::name_founders(&args.home, &args.founder).map_err(failed)?;
        let bundle = args.home.join(cluster_bundle::FILE);
        eprintln!(
            "The coordinator can be started. It waits for {} or roster.json",
            bundle.display()
        );
    }
    Ok(())
}

fn run(args: RunArgs) -> CommandResult {
    log_queue::start(|lines| tracing::warn!(lines, "{}", log_queue::DROPPED));
    let mut settings = Config::read(&args.home).map_err(|e| refused(e.into()))?;
    if let Some(roster) = args.roster {
        settings.roster = roster;
    }
    // Harden before the TLS key is read.
    harden();
    start_log(settings.log);
    let runtime = start_threads()?;
    runtime.block_on(async {
        let mut term = signal(SignalKind::terminate()).map_err(failed)?;
        let mut int = signal(SignalKind::interrupt()).map_err(failed)?;
        // SIGHUP asks for a reload, which does not exist here. Without a handler it would end the
        // process.
        let _ignored = signal(SignalKind::hangup()).map_err(failed)?;
        // The wait for the cluster's bundle has no limit, so signals must interrupt it.
        tokio::select! {
            found = founding::wait_for_cluster(&args.home, &mut settings) => found.map_err(refused)?,
            _ = term.recv() => return Ok(()),
            _ = int.recv() => return Ok(()),
        }
        let backup_dir = args.backup_dir.unwrap_or_else(|| args.home.join(BACKUP_FOLDER));
        let coordinator = Coordinator::start_with_backup_dir(settings, backup_dir).await.map_err(refused)?;
        coordinator.prove_shares_every(Duration::from_secs(args.prove_shares_every));
        tokio::select! {
            _ = term.recv() => {}
            _ = int.recv() => {}
        }
        tracing::info!("draining");
        coordinator.stop().await;
        tracing::info!("stopped");
        Ok(())
    })
}

/// Forbids core dumps and debuggers of the same user, and aborts on a panic, so that a supervisor
/// starts a clean process.
fn harden() {
    // Keep the previous hook, so that the panic's message is printed before the abort.
    let print = std::panic::take_hook();
    std::panic::set_hook(Box::new(move |panic| {
        print(panic);
        std::process::abort();
    }));
    if quorate_host::forbid_core_dumps().is_err() {
        eprintln!("quorate-coordinator: core dumps could not be switched off");
    }
}

/// Sets up logging with the filter in `RUST_LOG`, or with "info" if that is unset or invalid.
fn start_log(format: LogFormat) {
    let wanted = std::env::var("RUST_LOG").ok().filter(|directives| !directives.trim().is_empty());
    let wanted = wanted.and_then(|directives| {
        let filter = quorate_host::log_filter(&directives).and_then(|directives| {
            tracing_subscriber::EnvFilter::try_new(directives).map_err(|error| error.to_string())
        });
        let unknown = |error| eprintln!("quorate-coordinator: RUST_LOG: {error}; logging \"info\"");
        filter.map_err(unknown).ok()
    });
    let filter = wanted.unwrap_or_else(|| tracing_subscriber::EnvFilter::new("info"));
    let log = tracing_subscriber::fmt()
        .with_env_filter(filter)
        .with_writer(|| quorate_host::visible::LogWriter)
        // If stderr is closed, printing an error about that would panic.
        .log_internal_errors(false);
    match format {
        // Lines go to journals and files, which show escape codes as they are.
        LogFormat::Text => log.with_ansi(false).init(),
        LogFormat::Json => log.json().init(),
    }
}

fn check(home: PathBuf) -> CommandResult {
    let config = Config::read(&home).map_err(failed)?;
    let key = read_key(&config.tls_key).map_err(failed)?;
    let runtime =
        tokio::runtime::Builder::new_current_thread().enable_all().build().map_err(failed)?;
    runtime.block_on(async {
        // The roster is not needed: the server must prove the key of this home.
        let address = SocketAddr::from(([127, 0, 0, 1], config.listen.port()));
        let host = if config.listen.ip().is_unspecified() { address } else { config.listen };
        let pool = Pool::new(&key, DialOptions::default()).map_err(failed)?;
        // The pool names its peers by index. This one has a single peer, so any index will do.
        let index = NodeIndex::new(1).map_err(failed)?;
        let endpoint = Endpoint::new(host.to_string()).map_err(failed)?;
        pool.set_peers([Peer { index, endpoint, key: key.public() }]).map_err(failed)?;
        let deadline = Deadline::after(timing::HEALTHCHECK_TIMEOUT);
        let outcome = pool.ask_all(&[index], deadline, |_, channel| probe(channel, deadline)).await;
        match outcome.failures.into_iter().next() {
            None => Ok(()),
            Some((_, fault)) => Err(failed(&fault)),
        }
    })
}
