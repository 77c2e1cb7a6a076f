//! `quorate-node recovery`: the options, the prompt and the output. Part of the program, not of the
//! library.

use crate::{Failure, absolute, key_file, print_error};
use clap::{Args, Subcommand};
use quorate_node::{
    Config, KekSource,
    clock::{Clock, SystemClock},
    recovery::{self, Dealing, MIN_CONSENT, NewHome, RecoveryError},
};
use quorate_rpc::listen_address;
use quorate_types::{Endpoint, Jurisdiction, NodeEntry, NodeIndex, PartyName, ProviderName};
use std::{
    io::{self, BufRead, IsTerminal, Read},
    net::SocketAddr,
    path::PathBuf,
    process::ExitCode,
};

#[derive(Subcommand)]
pub(crate) enum Command {
    /// Makes a new home, and writes an offer with its public keys and a list of what old homes hold.
    ///
    /// The offer has no secret, and the old homes stay unchanged. Their nodes must be stopped. The new
    /// home takes the first old home's settings, unless options replace them. A second run writes the
    /// offer again.
    #[command(after_help = PREPARE)]
    Prepare(Box<PrepareArgs>),
    /// Deals the shares of old homes to the nodes of a signed plan, and gives the new home its roster.
    ///
    /// The old homes never start again, but another recovery can still read them. Without --from, the
    /// command only installs the roster.
    #[command(after_help = DEAL)]
    Deal(DealArgs),
}

const PREPARE: &str = r"Examples:
  quorate-node recovery prepare --home /var/lib/quorate-new --from /var/lib/quorate-node --out node-3.qvol
  quorate-node recovery prepare --from /mnt/snapshot --out snapshot.qvol
  quorate-node recovery prepare --home /var/lib/quorate-node --index 3 --name node-3 \
    --endpoint node-3.example.org:7400 --provider Nordlys --home-jurisdiction NO --location DE \
    --kek-file /etc/quorate/kek --out node-3.qvol";

const DEAL: &str = "Examples:
  quorate-node recovery deal recovery --home /var/lib/quorate-new --from /var/lib/quorate-node
  quorate-node recovery deal recovery --home /var/lib/quorate-node";

#[derive(Args)]
pub(crate) struct PrepareArgs {
    /// The directory of the new node. Without it, the offer only lists old homes.
    #[arg(long, required_unless_present = "from")]
    home: Option<PathBuf>,
    /// The home of a stopped node, or a copy of any age (repeat).
    #[arg(long, value_name = "OLD_HOME")]
    from: Vec<PathBuf>,
    /// The offer to write, such as node-3.qvol.
    #[arg(long)]
    out: PathBuf,
    /// The node's name in the roster.
    #[arg(long, requires = "home")]
    name: Option<PartyName>,
    /// The index of the node that this one succeeds.
    #[arg(long, requires = "home", value_parser = clap::value_parser!(u16).range(1..))]
    index: Option<u16>,
    /// The address that others dial: host:port.
    #[arg(long, requires = "home")]
    endpoint: Option<Endpoint>,
    /// The company that runs the machine.
    #[arg(long, requires = "home")]
    provider: Option<ProviderName>,
    /// The country in which the provider is based, as a code such as US.
    #[arg(long, requires = "home", value_parser = Jurisdiction::assigned)]
    home_jurisdiction: Option<Jurisdiction>,
    /// The country in which the machine is located, as a code such as DE.
    #[arg(long, requires = "home", value_parser = Jurisdiction::assigned)]
    location: Option<Jurisdiction>,
    /// The listen address. Default: the old one, or with another endpoint all interfaces on its port.
    #[arg(long, requires = "home", value_parser = listen_address)]
    listen: Option<SocketAddr>,
    /// The address on which to serve metrics over plain HTTP.
    #[arg(long, requires = "home", value_parser = listen_address)]
    metrics_listen: Option<SocketAddr>,
    /// The new key-encryption key: a file of 32 bytes, made if it is missing. Keep it outside the
    /// home. This or one of the next two options is required, unless the old key lies outside its home.
    #[arg(long, requires = "home", group = "kek")]
    kek_file: Option<PathBuf>,
    /// A file with a passphrase in place of a key file.
    #[arg(long, requires = "home", group = "kek")]
    passphrase_file: Option<PathBuf>,
    /// The name of a systemd credential in place of a key file.
    #[arg(long, requires = "home", group = "kek", value_name = "NAME")]
    kek_credential: Option<String>,
}

#[derive(Args)]
pub(crate) struct DealArgs {
    /// The directory with the plan and the operators' signatures. The dealt files are written
    /// there.
    dir: PathBuf,
    /// The new home that `recovery prepare` has made.
    #[arg(long)]
    home: PathBuf,
    /// The home of a stopped node, or a copy of any age (repeat).
    #[arg(long, value_name = "OLD_HOME")]
    from: Vec<PathBuf>,
    /// Go on without the old disk that the plan expects, because it is gone.
    #[arg(long, conflicts_with = "from")]
    without_disk: bool,
    /// The first 12 or more digits of the recovery, as an operator has told them to you. Without this
    /// option, the command asks for them.
    #[arg(long, value_name = "HASH")]
    consent: Option<String>,
}

/// An earlier release takes the code of a whole offer for that of a stranger's node.
pub(crate) const SIGNERS_RELEASE: &str = "The code below covers the whole offer, so release 0.1.2 refuses \
    it as wrong. An operator with that release upgrades quorate first.";

pub(crate) fn run(command: Command) -> Result<ExitCode, Failure> {
    match command {
        Command::Prepare(args) => prepare(&args),
        Command::Deal(args) => deal(args),
    }
    .map(|()| ExitCode::SUCCESS)
}

fn prepare(args: &PrepareArgs) -> Result<(), Failure> {
    let new = args.home.clone().map(|home| new_home(home, args)).transpose()?;
    if let Some(new) = &new {
        check_kept(&new.home, new.listen, new.metrics_listen, new.kek.as_ref())?;
    }
    let offer = recovery::prepare(new.as_ref(), &args.from, &args.out).map_err(failure)?;
    if let Some(node) = &offer.node {
        println!("new {}", describe(node));
    }
    for disk in &offer.disks {
        let (home, name) = (disk.home.display(), &disk.node.name);
        println!("{home}: {name}, {} shares, {} log entries", disk.shares, disk.log_length);
    }
    offer.warnings.iter().for_each(warn);
    println!("Wrote {}. Give it to an operator for `quorate recovery plan`.", args.out.display());
    if let Some(code) = offer.code {
        println!("{SIGNERS_RELEASE}");
        let code = &code.to_string()[..16];
        println!("code {code}: tell it to every operator yourself, not through the one who plans");
    }
    Ok(())
}

/// Refuses settings that differ from those of an existing home, which a command leaves as it is.
pub(crate) fn check_kept(
    home: &std::path::Path,
    listen: Option<SocketAddr>,
    metrics: Option<SocketAddr>,
    kek: Option<&KekSource>,
) -> Result<(), Failure> {
    // The options have absolute paths, but for a key file in the home.
    let place = absolute(home)?;
    let Ok(config) = Config::load(&place) else { return Ok(()) };
    let kek = kek.map(|kek| match kek {
        KekSource::File(file) => KekSource::File(place.join(file)),
        other => other.clone(),
    });
    let options = [
        ("--listen", listen.is_some_and(|address| address != config.listen)),
        ("--metrics-listen", metrics.is_some_and(|address| Some(address) != config.metrics_listen)),
        ("the option for the key-encryption key", kek.is_some_and(|kek| kek != config.kek)),
    ];
    let Some((option, _)) = options.into_iter().find(|(_, differs)| *differs) else {
        return Ok(());
    };
    let home = home.display();
    let text =
        format!("{option} has no effect: {home} exists, and its node.toml has another value");
    Err(Failure(text.into(), crate::USAGE))
}

fn new_home(home: PathBuf, args: &PrepareArgs) -> Result<NewHome, Failure> {
    let kek = match (&args.kek_file, &args.passphrase_file) {
        (Some(file), _) => Some(key_file(&home, file)?),
        (None, Some(file)) => Some(KekSource::PassphraseFile(absolute(file)?)),
        (None, None) => args.kek_credential.clone().map(KekSource::Credential),
    };
    Ok(NewHome {
        home,
        name: args.name.clone(),
        index: args.index.map(NodeIndex::new).transpose().map_err(Failure::config)?,
        endpoint: args.endpoint.clone(),
        provider: args.provider.clone(),
        home_jurisdiction: args.home_jurisdiction.clone(),
        location: args.location.clone(),
        listen: args.listen,
        metrics_listen: args.metrics_listen,
        kek,
    })
}

fn deal(args: DealArgs) -> Result<(), Failure> {
    let clock = SystemClock::start();
    let dealing = Dealing::open(&args.dir, &args.home, &args.from, clock.now().wall, warn);
    let dealing = dealing.map_err(failure)?;
    if dealing.lacks_disk() && !args.without_disk {
        let text = "the plan expects your old disk: add --from OLD_HOME. If the disk is gone, tell \
                    the operators, and add --without-disk";
        return Err(Failure(text.into(), crate::USAGE));
    }
    print_stakes(&dealing);
    let hash = dealing.recovery().decree().hash().to_string();
    let consent = args.consent.or_else(|| dealing.needs_consent().then(ask).flatten());
    let dealt = dealing.deal(consent.as_deref(), clock.now().wall).map_err(failure)?;
    // The digits appear only after consent, so that it cannot be copied from the screen.
    if consent.is_some() {
        println!("recovery {}", &hash[..16]);
    }
    for dealt in &dealt.disks {
        let (home, file) = (dealt.disk.home.display(), dealt.file.display());
        let retired = if dealt.is_retired { "; the home is retired" } else { "" };
        println!("{home}: dealt {} shares into {file}{retired}", dealt.disk.shares);
    }
    dealt.warnings.iter().for_each(warn);
    if !dealt.disks.is_empty() {
        println!("Give the dealt files to an operator for `quorate recovery run`.");
    }
    println!("Start the new node: quorate-node run --home {}", args.home.display());
    Ok(())
}

pub(crate) fn print_stakes(dealing: &Dealing) {
    let recovery = dealing.recovery();
    let (cluster, order) = (recovery.cluster(), recovery.order());
    let roster = cluster.roster();
    let signers = recovery.decree().signed().signers(cluster.fingerprint(), roster);
    let signers = roster.operators.iter().filter(|operator| signers.contains(&operator.key));
    let signers: Vec<String> = signers.map(|operator| operator.plain_name().to_string()).collect();
    println!("cluster {}, fingerprint {}", roster.cluster, cluster.fingerprint());
    println!("signed by {}", signers.join(", "));
    println!("These nodes will hold the keys:");
    for node in &roster.nodes {
        let own = if node == dealing.node() { " (this machine)" } else { "" };
        println!("  {}{own}", describe(node));
    }
    println!("key versions that come back: {}", recovery.versions().len());
    println!("known key versions that are lost: {}", order.lost);
    println!("deleted keys that are revived: {}", order.revived);
    println!("newest order in the plan: {}; earlier ones may be missing too", order.state_at);
    println!("keys created after the plan's disks and backups are unknown, and lost");
}

fn describe(node: &NodeEntry) -> String {
    let NodeEntry { index, name, endpoint, provider, location, home, identity } = node;
    let identity = &identity.to_string()[..16];
    format!(
        "node {index}: {name} at {endpoint}, {provider} ({home}), located in {location}, {identity}"
    )
}

/// Asks for the digits of the recovery, if a person is there to answer.
fn ask() -> Option<String> {
    if !io::stdin().is_terminal() {
        return None;
    }
    eprint!(
        "Whoever controls enough of these nodes has the keys. Ask an operator whom you know for the \
         digits of this recovery.\nType the first {MIN_CONSENT} or more to deal: "
    );
    let mut line = String::new();
    io::stdin().lock().take(256).read_line(&mut line).ok().map(|_| line)
}

pub(crate) fn warn(text: impl std::fmt::Display) {
    print_error(format_args!("warning: {text}"));
}

pub(crate) fn failure(error: RecoveryError) -> Failure {
    let code = error.exit_code();
    Failure(error.into(), code)
}
