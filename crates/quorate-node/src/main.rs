//! `quorate-node`: one node as a process.
//!
//! Exit codes: see [`EXIT_CODES`]. A panic ends it with SIGABRT.

// Its `println!` and `eprintln!` escape what a terminal would not show.
#[macro_use]
extern crate quorate_host;

mod freeze_commands;
mod join_command;
mod recovery_commands;
mod release_command;
mod renewal_commands;

use clap::{Args, Parser, Subcommand};
use quorate_crypto::PublicKey;
use quorate_host::{TRY_AGAIN, log_queue};
use quorate_node::{
    Config, ConfigError, Honest, InitOptions, KekSource, LogFormat, Node, StartError,
    enrol::{enrol, keep_roster},
    founding::name_founders,
    harden::{SilentAtThreadExit, abort_on_panic, harden},
    init, kek,
    kek_command::KekCommand,
    probe,
    succession::Succession,
};
use quorate_rpc::listen_address;
use quorate_types::{
    Endpoint, Fingerprint, Jurisdiction, NodeIndex, PartyName, ProviderName,
    armor::{self, Title},
    cluster_bundle::{self, parse_founder},
};
use std::{
    error::Error,
    fmt::Display,
    net::SocketAddr,
    path::{Path, PathBuf},
    process::ExitCode,
    sync::Arc,
};
use tokio::signal::unix::{SignalKind, signal};
use tracing_subscriber::{layer::SubscriberExt, util::SubscriberInitExt};

/// A Quorate node: holds one share of each key.
#[derive(Parser)]
#[command(about, after_help = EXIT_CODES)]
#[command(version = quorate_host::version::text())]
struct Cli {
    #[command(subcommand)]
    command: Command,
}

const EXIT_CODES: &str = "Exit codes: 0 done, 1 not healthy, 64 usage, 65 corrupt store, \
    70 a write has failed, 74 unreadable disk, 75 trouble that may pass: start it again, \
    78 configuration";

#[derive(Subcommand)]
enum Command {
    /// Takes part in a bootstrap, an identity rotation or a recovery, with an operator's
    /// invitation.
    ///
    /// The command prints a code to read to the operators, and asks for theirs. No files have to be
    /// exchanged. For a recovery, stop the node first; its old home is kept in a directory of the
    /// new one.
    #[command(after_help = examples::JOIN)]
    Join(Box<join_command::JoinArgs>),
    /// Creates a node's home and keys, and prints its enrolment file (.card) for the roster.
    #[command(after_help = examples::INIT)]
    Init(Box<InitArgs>),
    /// Joins the cluster of a roster: pins its fingerprint and creates the store.
    #[command(after_help = examples::ENROL)]
    Enrol(EnrolArgs),
    /// Runs the node until SIGTERM or SIGINT.
    #[command(after_help = examples::RUN)]
    Run(RunArgs),
    /// Checks the running node for a supervisor: exits 0 if it serves, or waits for its peers.
    ///
    /// After a start a node waits in quarantine until a coordinator delivers its peers' statements.
    /// A restart would only repeat that wait, so the node counts as healthy. So does one that waits
    /// for the correct time. The command prints the reason and exits 1 if the node is in quarantine
    /// permanently, knows that it has left the roster, is stopping, or does not answer.
    #[command(after_help = examples::HEALTHCHECK)]
    Healthcheck(HomeArgs),
    /// Prints the state, number of keys and version of the running node.
    #[command(after_help = examples::STATUS)]
    Status(HomeArgs),
    /// Checks that a program prints this node's key-encryption key, before it replaces the key file.
    #[command(after_help = examples::CHECK_KEK)]
    CheckKek(CheckKekArgs),
    /// Stops key operations at this node immediately. No operator can undo that.
    ///
    /// The node also deals the keys to no other committee and to no custodian, and exports none.
    /// Other nodes keep serving: a key stops when fewer than its threshold are left.
    #[command(after_help = examples::FREEZE)]
    Freeze(freeze_commands::FreezeArgs),
    /// Ends the freezes of this node's administrator, or one of them.
    #[command(after_help = examples::THAW)]
    Thaw(freeze_commands::ThawArgs),
    /// Lets an owner node serve after a start, while no other owner node runs.
    ///
    /// You vouch that its disk is not an old image, which the provider nodes alone cannot prove.
    /// The release lasts until the node's next start.
    #[command(after_help = examples::RELEASE)]
    Release(HomeArgs),
    /// Begins an identity rotation: makes the node's next identity in the same home, and prints its
    /// enrolment file (.card) and its code.
    ///
    /// The node keeps serving. It switches by itself once operators have put the enrolment file
    /// (.card) into the roster with `quorate cluster renew`, and keeps the old identity and store
    /// in HOME/former.
    #[command(after_help = examples::RENEW)]
    Renew(renewal_commands::RenewArgs),
    /// Erases HOME/former once all of its keys are reshared, and keeps its log for readers.
    ///
    /// The node must run. The command names the keys that are not reshared yet, and then exits with
    /// 1.
    #[command(after_help = examples::ERASE_FORMER)]
    EraseFormer(renewal_commands::EraseArgs),
    /// Recovers keys from old disks or custodians, on a node with a new identity.
    #[command(subcommand, after_help = examples::RECOVERY)]
    Recovery(recovery_commands::Command),
    /// Prints every setting of node.toml with its description and default.
    #[command(after_help = examples::CONFIG)]
    Config,
}

/// The examples under each command's help.
mod examples {
    pub(super) const JOIN: &str = "Examples:
  quorate-node join $INVITATION --archive /var/lib/quorate-archive";
    pub(super) const INIT: &str = r"Examples:
  quorate-node init --home /var/lib/quorate-node --name node-1 --endpoint node-1.example.org:7400 \
    --provider Nordlys --home-jurisdiction NO --location DE --kek-file /etc/quorate/kek \
    --public-out node-1.card";
    pub(super) const ENROL: &str = "Examples:
  quorate-node enrol --home /var/lib/quorate-node --roster roster.json --fingerprint $FINGERPRINT";
    pub(super) const RUN: &str = "Examples:
  quorate-node run --home /var/lib/quorate-node
  quorate-node run --home /var/lib/quorate-node --roster /etc/quorate/roster.json";
    pub(super) const HEALTHCHECK: &str = "Examples:
  quorate-node healthcheck --home /var/lib/quorate-node";
    pub(super) const STATUS: &str = "Examples:
  quorate-node status --home /var/lib/quorate-node";
    pub(super) const CHECK_KEK: &str = "Examples:
  quorate-node check-kek --home /var/lib/quorate-node --kek-command /etc/quorate/kek.new";
    pub(super) const FREEZE: &str = "Examples:
  quorate-node freeze --home /var/lib/quorate-node --reason stolen-operator-keys
  quorate-node freeze --home /var/lib/quorate-node --key payroll --hours 12 --reason audit";
    pub(super) const THAW: &str = "Examples:
  quorate-node thaw --home /var/lib/quorate-node";
    pub(super) const RELEASE: &str = "Examples:
  quorate-node release --home /var/lib/quorate-node";
    pub(super) const RENEW: &str = "Examples:
  quorate-node renew --home /var/lib/quorate-node
  quorate-node renew --home /var/lib/quorate-node --roster roster.json";
    pub(super) const ERASE_FORMER: &str = "Examples:
  quorate-node erase-former --home /var/lib/quorate-node";
    pub(super) const RECOVERY: &str = "Examples:
  quorate-node recovery prepare --home new --from old --out node-3.qvol
  quorate-node recovery deal recovery --home new --from old";
    pub(super) const CONFIG: &str = "Examples:
  quorate-node config";
}

#[derive(Args)]
struct HomeArgs {
    /// The directory with the node's configuration and keys.
    #[arg(long, env = "QUORATE_HOME")]
    home: PathBuf,
}

#[derive(Args)]
struct InitArgs {
    #[command(flatten)]
    home: HomeArgs,
    /// The node's name in the roster.
    #[arg(long)]
    name: PartyName,
    /// The address that others dial: host:port.
    #[arg(long)]
    endpoint: Endpoint,
    /// The company that runs the machine.
    #[arg(long)]
    provider: ProviderName,
    /// The country in which the provider is based, as a code such as US.
    #[arg(long, value_parser = Jurisdiction::assigned)]
    home_jurisdiction: Jurisdiction,
    /// The country in which the machine is located, as a code such as DE.
    #[arg(long, value_parser = Jurisdiction::assigned)]
    location: Jurisdiction,
    /// The listen address: IP address or name, and port. Default: all interfaces, on the endpoint's
    /// port.
    #[arg(long, value_parser = listen_address)]
    listen: Option<SocketAddr>,
    /// The index that the node would like; the operators decide.
    #[arg(long, default_value_t = 1, value_parser = clap::value_parser!(u16).range(1..))]
    index: u16,
    /// The address on which to serve metrics over plain HTTP.
    #[arg(long, value_parser = listen_address)]
    metrics_listen: Option<SocketAddr>,
    /// The key-encryption key: a file of 32 bytes, made if it is missing. Keep it outside the home,
    /// such as in /etc/quorate/kek. This or one of the next two options is required.
    #[arg(long, conflicts_with = "passphrase_file")]
    kek_file: Option<PathBuf>,
    /// A file that names a program which prints the key: command = ["PROGRAM", "ARGUMENT"].
    #[arg(long, value_name = "FILE", conflicts_with_all = ["kek_file", "passphrase_file"])]
    kek_command: Option<PathBuf>,
    /// A file with a passphrase in place of a key file.
    #[arg(long)]
    passphrase_file: Option<PathBuf>,
    /// Writes the public part, the node's enrolment file, to this file as well as to
    /// HOME/node.card.
    #[arg(long)]
    public_out: Option<PathBuf>,
    /// An operator who bootstraps the cluster, as `quorate operator keygen` prints it (repeat). The
    /// node can then be started before the cluster exists: it waits for HOME/cluster.bundle, signed
    /// by all of these operators. In a cluster that exists, it waits for the HOME/roster.json that
    /// names it.
    #[arg(long, value_name = "NAME=KEY", value_parser = parse_founder, value_delimiter = ',')]
    founder: Vec<PublicKey>,
}

#[derive(Args)]
struct CheckKekArgs {
    #[command(flatten)]
    home: HomeArgs,
    /// The file that names the program.
    #[arg(long, value_name = "FILE")]
    kek_command: PathBuf,
}

#[derive(Args)]
struct EnrolArgs {
    #[command(flatten)]
    home: HomeArgs,
    /// The roster chain, or the cluster's bundle. It is copied to the configured path.
    #[arg(long)]
    roster: Option<PathBuf>,
    /// The cluster's fingerprint, obtained from an operator. A roster with another one is refused.
    #[arg(long)]
    fingerprint: Option<Fingerprint>,
}

#[derive(Args)]
struct RunArgs {
    #[command(flatten)]
    home: HomeArgs,
    /// The roster chain, in place of the configured file.
    #[arg(long)]
    roster: Option<PathBuf>,
    /// A directory of orders, in place of the configured one.
    #[arg(long)]
    orders: Option<PathBuf>,
}

/// `EX_USAGE`, `EX_SOFTWARE`, `EX_CONFIG` of sysexits.h.
const USAGE: u8 = 64;
const FAIL_STOP: u8 = 70;
const CONFIG: u8 = 78;

fn main() -> ExitCode {
    quorate_host::version::set_commit(quorate_commit::commit!());
    let arguments = quorate_types::invitation::join_arguments(std::env::args_os());
    let cli = match Cli::try_parse_from(arguments) {
        Ok(cli) => cli,
        Err(error) => {
            // clap returns help and version as errors too, but prints them to stdout.
            let _ = error.print();
            return if error.use_stderr() { USAGE.into() } else { ExitCode::SUCCESS };
        }
    };
    // Other commands than `run` read the KEK too.
    if let Err(error) = harden() {
        return Failure(format!("cannot harden the process: {error}").into(), CONFIG).report();
    }
    let result = match cli.command {
        Command::Join(args) => join_command::run(&args),
        Command::Init(args) => create_home(*args),
        Command::Enrol(args) => join(&args),
        Command::Run(args) => Ok(run(args)),
        Command::Healthcheck(args) => probe_node(&args.home, false),
        Command::Status(args) => probe_node(&args.home, true),
        Command::CheckKek(args) => check_kek(&args),
        Command::Freeze(args) => freeze_commands::freeze(args),
        Command::Thaw(args) => freeze_commands::thaw(args),
        Command::Release(args) => release_command::run(&args),
        Command::Renew(args) => renewal_commands::renew(&args),
        Command::EraseFormer(args) => renewal_commands::erase(&args),
        Command::Recovery(command) => recovery_commands::run(command),
        Command::Config => {
            print!("{}", Config::MANUAL);
            Ok(ExitCode::SUCCESS)
        }
    };
    let code = result.unwrap_or_else(|failure| failure.report());
    log_queue::flush();
    code
}

/// The error that ends the program, with its exit code.
struct Failure(Box<dyn Error>, u8);

impl Failure {
    fn config(error: impl Into<Box<dyn Error>>) -> Self {
        Self(error.into(), CONFIG)
    }

    /// Wraps an error in the configuration, which may be temporary.
    fn from_config(error: ConfigError) -> Self {
        let code = if error.passes() { TRY_AGAIN } else { CONFIG };
        Self(error.into(), code)
    }

    /// Wraps an error that prevents the node from starting.
    fn from_start(error: StartError) -> Self {
        let code = error.exit_code();
        Self(error.into(), code)
    }

    fn report(&self) -> ExitCode {
        print_error(&self.0);
        self.1.into()
    }
}

const NO_KEK: &str = "name the key-encryption key, outside the home that it protects: --kek-file \
    /etc/quorate/kek, --kek-command FILE or --passphrase-file FILE";

fn create_home(args: InitArgs) -> Result<ExitCode, Failure> {
    // A missing key file would be made, so a mistyped path must fail here.
    args.kek_command.as_deref().map(KekCommand::from_file).transpose().map_err(Failure::config)?;
    let home = args.home.home.clone();
    let kek = match (args.kek_file.or(args.kek_command), args.passphrase_file) {
        (_, Some(file)) => KekSource::PassphraseFile(absolute(&file)?),
        (Some(file), None) => key_file(&home, &file)?,
        (None, None) => return Err(Failure(NO_KEK.into(), USAGE)),
    };
    let options = InitOptions {
        index: NodeIndex::new(args.index).map_err(Failure::config)?,
        listen: args.listen,
        metrics_listen: args.metrics_listen,
        public_out: args.public_out,
        ..InitOptions::new(
            args.home.home,
            args.name,
            args.endpoint,
            args.provider,
            args.home_jurisdiction,
            args.location,
            kek,
        )
    };
    let card = init(&options).map_err(Failure::config)?;
    // The card goes to stdout and advice to stderr, so the card can be redirected to a file.
    print!("{}", armor::write(Title::NODE, &card));
    if !args.founder.is_empty() {
        name_founders(&home, &args.founder).map_err(Failure::config)?;
        let bundle = home.join(cluster_bundle::FILE);
        eprintln!("The node can be started. It waits for {} or roster.json", bundle.display());
    }
    Ok(ExitCode::SUCCESS)
}

fn check_kek(args: &CheckKekArgs) -> Result<ExitCode, Failure> {
    let config = Config::load(&args.home.home).map_err(Failure::from_config)?;
    let key = KekCommand::from_file(&args.kek_command).and_then(|command| command.fetch_twice());
    kek::open_identity(&config.identity, &key.map_err(Failure::config)?).map_err(|error| {
        Failure::config(format!(
            "the program's key does not open this node, so keep the present one: {error}"
        ))
    })?;
    println!(
        "the program's key opens this node: {} can replace the key file",
        args.kek_command.display()
    );
    Ok(ExitCode::SUCCESS)
}

/// Makes a command-line path absolute, since `node.toml` would resolve it against the home.
fn absolute(path: &Path) -> Result<PathBuf, Failure> {
    std::path::absolute(path).map_err(Failure::config)
}

/// Returns the setting for a key file. One that the administrator puts into the home moves with it.
fn key_file(home: &Path, file: &Path) -> Result<KekSource, Failure> {
    let file = absolute(file)?;
    Ok(KekSource::File(file.strip_prefix(absolute(home)?).unwrap_or(&file).to_owned()))
}

fn join(args: &EnrolArgs) -> Result<ExitCode, Failure> {
    let configured = Config::load(&args.home.home).map_err(Failure::from_config)?;
    let mut config = configured.clone();
    if let Some(roster) = &args.roster {
        config.roster.clone_from(roster);
    }
    let fingerprint = enrol(&args.home.home, &config, args.fingerprint.as_ref())
        .map_err(|error| Failure::from_start(error.into()))?;
    // Copy the roster only after it has been verified.
    if let Some(roster) = &args.roster {
        keep_roster(&configured, roster).map_err(Failure::config)?;
    }
    println!("{fingerprint}");
    Ok(ExitCode::SUCCESS)
}

fn probe_node(home: &Path, print: bool) -> Result<ExitCode, Failure> {
    let config = Config::load(home).map_err(Failure::from_config)?;
    let runtime = tokio::runtime::Builder::new_current_thread()
        .enable_all()
        .build()
        .map_err(|e| Failure(e.into(), FAIL_STOP))?;
    let health = runtime.block_on(probe::status(&config)).map_err(|e| Failure(e.into(), 1))?;
    if print {
        println!("node {} ({}): {}", health.node, health.name, health.state);
        println!("keys: {}", health.keys);
        println!("version: {}", health.version);
        if !health.detail.is_empty() {
            println!("{}", health.detail);
        }
    }
    let well = is_healthy(&health.state, &health.quarantine);
    // A quiet probe still reports why it fails.
    if !well && !print {
        eprintln!("quorate-node: {}: {}", health.state, health.detail);
    }
    Ok(if well { ExitCode::SUCCESS } else { 1.into() })
}

/// Returns whether a supervisor should leave the node running, by the same rule as `/healthz`.
fn is_healthy(state: &str, quarantine: &str) -> bool {
    // A restart would bring neither sightings nor the correct time.
    matches!(state, "serving" | "wrong clock") || quarantine == "waiting"
}

/// Sets up configuration, tracing and the runtime, and then serves.
fn run(args: RunArgs) -> ExitCode {
    log_queue::start(|lines| tracing::warn!(lines, "{}", log_queue::DROPPED));
    let config = match Config::load(&args.home.home) {
        Ok(mut config) => {
            // Options on the command line override the file.
            config.roster = args.roster.unwrap_or(config.roster);
            config.orders = args.orders.unwrap_or(config.orders);
            config
        }
        Err(error) => return Failure::from_config(error).report(),
    };
    abort_on_panic();
    if let Err(error) = trace(&config) {
        return Failure(error, CONFIG).report();
    }
    let runtime = match network_runtime() {
        Ok(runtime) => runtime,
        Err(error) => {
            return Failure(format!("cannot start threads: {error}").into(), FAIL_STOP).report();
        }
    };
    let code = runtime.block_on(serve(&args.home.home, config));
    // After a failed write nothing may wait for the disk any more.
    runtime.shutdown_background();
    code
}

/// Builds a runtime with a thread for every second core, unless `TOKIO_WORKER_THREADS` is set.
fn network_runtime() -> std::io::Result<tokio::runtime::Runtime> {
    let mut builder = tokio::runtime::Builder::new_multi_thread();
    if std::env::var_os("TOKIO_WORKER_THREADS").is_none() {
        // These threads only carry messages; cryptography and disk have their own. A spare one is
        // woken for each message, and finds no work.
        let cores = std::thread::available_parallelism().map_or(1, usize::from);
        builder.worker_threads(cores.div_ceil(2));
    }
    builder.enable_all().build()
}

fn print_error(line: impl Display) {
    eprintln!("quorate-node: {line}");
}

async fn serve(home: &Path, config: Config) -> ExitCode {
    // SIGHUP would end the process, but its sender expects only a reload or a new log file.
    let _ignored = signal(SignalKind::hangup());
    // Install the handlers before the start, so that an early signal ends it cleanly.
    let terminate = signal(SignalKind::terminate());
    let interrupt = signal(SignalKind::interrupt());
    let (mut terminate, mut interrupt) = match (terminate, interrupt) {
        (Ok(terminate), Ok(interrupt)) => (terminate, interrupt),
        (Err(error), _) | (_, Err(error)) => return Failure(error.into(), FAIL_STOP).report(),
    };
    let succession = Succession::new(home, &config);
    loop {
        // A start can wait indefinitely for the cluster's bundle, so signals must interrupt it.
        let node = tokio::select! {
            started = Node::start(home, config.clone(), Arc::new(Honest)) => match started {
                Ok(node) => node,
                Err(error) => return Failure::from_start(error).report(),
            },
            _ = terminate.recv() => return ExitCode::SUCCESS,
            _ = interrupt.recv() => return ExitCode::SUCCESS,
        };
        let end = tokio::select! {
            () = node.failed() => {
                // No destructor may touch the disk.
                print_error("a write to the store has failed; nothing more is written");
                log_queue::flush();
                std::process::exit(FAIL_STOP.into());
            }
            // The process goes on, so a renewal depends on no supervisor's policy.
            () = node.renewed(&succession) => None,
            error = node.damaged() => Some(Err(error)),
            _ = terminate.recv() => Some(Ok(())),
            _ = interrupt.recv() => Some(Ok(())),
        };
        tracing::info!("draining");
        node.stop().await;
        match end {
            None => {}
            Some(Ok(())) => return ExitCode::SUCCESS,
            // Damage in the old log allows a clean stop, but the exit code must still report it.
            Some(Err(error)) => {
                let code = u8::try_from(error.exit_code()).unwrap_or(FAIL_STOP);
                return Failure(error.into(), code).report();
            }
        }
    }
}

fn trace(config: &Config) -> Result<(), Box<dyn Error + Send + Sync>> {
    let filter = tracing_subscriber::EnvFilter::try_new(&config.log_filter)?;
    let lines = tracing_subscriber::fmt()
        .with_env_filter(filter)
        .with_writer(|| quorate_host::visible::LogWriter)
        // If stderr is closed, printing an error about that would panic.
        .log_internal_errors(false);
    match config.log_format {
        LogFormat::Text => lines.with_ansi(false).finish().with(SilentAtThreadExit).try_init()?,
        LogFormat::Json => lines.json().finish().with(SilentAtThreadExit).try_init()?,
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;
    use clap::CommandFactory;

    #[test]
    fn wrong_clock_causes_no_restart() {
        assert!(is_healthy("wrong clock", ""));
        assert!(is_healthy("quarantined", "waiting"));
        assert!(!is_healthy("quarantined", "rolled_back"));
        assert!(!is_healthy("removed", ""));
    }

    #[test]
    fn every_command_has_examples_that_parse() {
        let fingerprint = Fingerprint([7; 32]).to_string();
        for command in Cli::command().get_subcommands() {
            let help = command.get_after_help().expect("examples").to_string();
            let help = help.replace("\\\n", "");
            for example in help.strip_prefix("Examples:\n").unwrap().lines() {
                let words = example
                    .split_whitespace()
                    .map(|word| word.replace("$FINGERPRINT", &fingerprint));
                let matches = Cli::command().try_get_matches_from(words).expect(example);
                assert_eq!(matches.subcommand_name(), Some(command.get_name()));
            }
        }
    }
}
