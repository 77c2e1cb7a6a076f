//! The top of the command line, which starts the handler of a command.

use super::manual::{self, Completions, ManPages};
use crate::{
    commands::{
        self,
        audit::Audit,
        backup::Backup,
        canary::CanaryCommand,
        cluster::Cluster,
        custodian::CustodianCommand,
        data::{
            crypt::{Decrypt, Encrypt, Reencrypt},
            datakey::DataKey,
            derive::Derive,
        },
        key::Key,
        order::Order,
        party::{Client, Operator, group::Group, issuer::Issuer},
        recovery::Recovery,
        running::{Running, boxed},
        share::Share,
        sign::{
            Sign,
            jwt::Jwt,
            verify::Verify,
            x509::{Ca, Csr},
        },
        who_owns::WhoOwns,
    },
    console::Console,
    context::Context,
    error::{Failure, exit_codes},
    lab::{self, bench::Bench, demo::Demo, dev::Dev, drill::Drill},
    ordering::effect,
};
use clap::{Parser, Subcommand};
use std::future::ready;

/// Quorate is a threshold key management service (KMS). No single party holds a key, can use it
/// alone, or can be forced to hand it over
#[derive(Debug, Parser)]
#[command(name = "quorate", max_term_width = 100, after_help = exit_codes())]
#[command(version = quorate_host::version::text())]
pub(crate) struct Cli {
    /// Options that every command accepts.
    #[command(flatten)]
    pub(crate) context: Context,
    /// The command to run.
    #[command(subcommand)]
    pub(crate) command: Command,
}

impl Cli {
    /// Returns how much to log. A server logs its events even without `-v`.
    pub(crate) fn verbosity(&self) -> u8 {
        let is_server = matches!(self.command, Command::Issuer(Issuer::Serve(_)));
        self.context.verbose.max(is_server.into())
    }

    /// Returns whether the command serves others, who must not wait for the reader of its stderr.
    pub(crate) fn queues_log(&self) -> bool {
        match self.command {
            Command::Issuer(Issuer::Serve(_))
            | Command::Dev(_)
            | Command::Audit(Audit::Watch(_)) => true,
            // A terminal shows what is to be signed, of which no line may be dropped.
            Command::Console(_) => !std::io::IsTerminal::is_terminal(&std::io::stderr()),
            _ => false,
        }
    }

    /// Runs the command, and prints its report.
    pub(crate) async fn run(&self) -> Result<(), Failure> {
        let (report, noted) = effect::watch(|| self.command.start(&self.context)).await;
        let mut report = match report {
            Ok(Some(report)) => report,
            // Demonstrations and servers report nothing, and the orders that they give decide no exit code.
            Ok(None) => return Ok(()),
            Err(failure) => return Err(effect::outcome(noted, failure)),
        };
        noted.iter().for_each(|noted| noted.name_in(&mut report));
        report.print(self.context.output).map_err(|e| Failure::io("stdout", &e))?;
        // After printing, so that `--check` shows its findings before it sets the exit code.
        match report.ends {
            Some(failure) => Err(effect::outcome(noted, failure)),
            None => noted.map_or(Ok(()), |noted| Err(noted.into_failure())),
        }
    }
}

#[derive(Debug, Subcommand)]
pub(crate) enum Command {
    /// Run a guided demonstration on five local nodes, and check each step
    Demo(Demo),
    /// Run a local cluster in the foreground, with a client and a key ready to use
    Dev(Dev),
    /// Bootstrap a cluster: invite every party, confirm their codes, and write cluster.toml
    ///
    /// The first coordinator relays the enrolment files and the roster (the signed membership
    /// list), and does not have to be trusted. After an interruption, run the command again.
    Found(commands::found::Found),
    /// Accept an invitation to a bootstrap or a recovery, as an operator or a custodian
    Join(commands::relay::Join),
    /// Show how the cluster differs from cluster.toml, and who would gain or lose access
    Plan(commands::plan::Plan),
    /// Change the cluster to match cluster.toml, with one approval from each signing operator
    ///
    /// The first operator's run proposes the plan. Another operator's run approves it, if their own
    /// file asks for the same. Any operator's run continues a plan that was interrupted, or whose
    /// cooling-off (time lock) is over. The command vetoes a signed plan or a waiting order that
    /// grants what the file revokes.
    Apply(commands::plan::apply::Apply),
    /// Check whether the cluster is safe, and list each problem with its remedy, worst first
    Doctor(commands::doctor::Doctor),
    /// Create, inspect and change a cluster
    #[command(subcommand)]
    Cluster(Cluster),
    /// Create, back up and restore an operator's identity
    #[command(subcommand)]
    Operator(Operator),
    /// Manage clients, the applications that use keys
    #[command(subcommand)]
    Client(Client),
    /// Manage groups of clients, which get grants together
    #[command(subcommand)]
    Group(Group),
    /// Admit pods, CI jobs and people to groups by their OIDC tokens (workload identity)
    #[command(subcommand)]
    Issuer(Issuer),
    /// Create, grant, rotate, import, export and delete keys
    #[command(subcommand)]
    Key(Key),
    /// Refresh (rotate), reshare and repair the shares of keys
    #[command(subcommand)]
    Share(Share),
    /// Review and approve orders, the changes that m of k operators must sign (dual control)
    #[command(subcommand)]
    Order(Order),
    /// Block a key, a client or all keys immediately; one operator is enough
    #[command(subcommand)]
    Freeze(commands::freeze::Freeze),
    /// Set a time lock on orders that widen access, so that one operator can veto them
    #[command(subcommand)]
    CoolingOff(commands::cooling::Cooling),
    /// Delegate key management: let applications create their own keys under a prefix
    #[command(subcommand)]
    Mandate(commands::mandate::Mandate),
    /// Back up keys to offline custodians, and copy and verify the files
    #[command(subcommand)]
    Backup(Backup),
    /// Act as a backup custodian, who keeps a seed on paper; works offline
    #[command(subcommand)]
    Custodian(CustodianCommand),
    /// Recover keys after a disaster, from old disks, snapshots or backup custodians
    #[command(subcommand)]
    Recovery(Recovery),
    /// Encrypt stdin or a file; only a wrap key needs nodes for this
    ///
    /// An RSA key takes one short message, and gives a bare OAEP ciphertext, as OpenSSL does.
    Encrypt(Encrypt),
    /// Decrypt stdin or a file; needs a quorum of nodes
    ///
    /// An RSA-OAEP ciphertext, raw or in base64, needs --key and the sender's parameters. Nodes log
    /// its --context, but the ciphertext is not bound to one.
    Decrypt(Decrypt),
    /// Decrypt under one key and encrypt under another, or under a newer version
    ///
    /// The plaintext never leaves this process.
    Reencrypt(Reencrypt),
    /// Generate 32-byte data keys for envelope encryption, as plaintext and encrypted
    Datakey(DataKey),
    /// Derive a secret of 64 bytes from stdin or a file; needs a quorum of nodes
    ///
    /// The same key, version, input and context always give the same secret. No node sees the input
    /// or the secret. Every byte of the input counts, including a final newline.
    Derive(Derive),
    /// Sign stdin or a file (Ed25519, ECDSA, RSA); needs a quorum of nodes
    ///
    /// Any verifier of the algorithm accepts the signature. Nodes get a message of at most 64 KiB.
    /// The SSH and minisign formats sign a local hash of the file, so they accept any size. An
    /// ECDSA key signs a larger file by its SHA-256, if the grant names sign-digest.
    Sign(Sign),
    /// Verify a signature under a key of this cluster; needs no quorum
    ///
    /// A version that is disabled or scheduled for deletion is refused. If the cluster does not
    /// answer, the last state that this home has seen decides for three days.
    Verify(Verify),
    /// Issue a JSON Web Token; needs a quorum of nodes
    Jwt(Box<Jwt>),
    /// Create a certificate request (PKCS#10) for a signing key; needs a quorum of nodes
    Csr(Box<Csr>),
    /// Run a certificate authority (CA) whose key nobody holds
    #[command(subcommand)]
    Ca(Box<Ca>),
    /// Show who holds a key, and which coalitions could use it
    WhoOwns(WhoOwns),
    /// Manage warrant canaries, in which node administrators declare that nothing compels them
    #[command(subcommand)]
    Canary(CanaryCommand),
    /// Read the audit logs of nodes
    #[command(subcommand)]
    Audit(Audit),
    /// Serve the web console, by default on the loopback interface
    ///
    /// The page shows the nodes, keys, key operations and evidence that this home's identity may
    /// read. The CLI checks the signatures, and the page marks unverified reports. An operator can
    /// approve, reject, veto and freeze there, and confirms each signature on this terminal.
    Console(Console),
    /// Rehearse the seizure or the loss of nodes, or a restore, without harm to the cluster
    #[command(subcommand)]
    Drill(Drill),
    /// Measure latency and throughput, and compare them with the cost of the cryptography
    Bench(Bench),
    /// Print a completion script for a shell
    Completions(Completions),
    /// Write a manual page for every command
    Man(ManPages),
}

impl Command {
    pub(crate) fn start<'a>(&'a self, cx: &'a Context) -> Running<'a> {
        match self {
            Self::Demo(args) => boxed(lab::demo::run(args)),
            Self::Dev(args) => boxed(lab::dev::run(cx, args)),
            Self::Found(args) => boxed(commands::found::run(cx, args)),
            Self::Join(args) => boxed(commands::join::run(cx, args)),
            Self::Plan(args) => boxed(commands::plan::run(cx, args)),
            Self::Apply(args) => boxed(commands::plan::apply::apply(cx, args)),
            Self::Doctor(args) => boxed(commands::doctor::run(cx, args)),
            Self::Cluster(command) => command.start(cx),
            Self::Operator(command) => command.start(cx),
            Self::Client(command) => command.start(cx),
            Self::Group(args) => boxed(commands::party::group::run(cx, args)),
            Self::Issuer(command) => command.start(cx),
            Self::Key(command) => command.start(cx),
            Self::Share(command) => command.start(cx),
            Self::Order(command) => command.start(cx),
            Self::Freeze(command) => command.start(cx),
            Self::Mandate(command) => command.start(cx),
            Self::CoolingOff(command) => command.start(cx),
            Self::Backup(command) => command.start(cx),
            Self::Custodian(command) => command.start(),
            Self::Recovery(command) => command.start(cx),
            Self::Encrypt(args) => boxed(commands::data::crypt::encrypt(cx, args)),
            Self::Decrypt(args) => boxed(commands::data::crypt::decrypt(cx, args)),
            Self::Reencrypt(args) => boxed(commands::data::crypt::reencrypt(cx, args)),
            Self::Datakey(args) => boxed(commands::data::datakey::run(cx, args)),
            Self::Derive(args) => boxed(commands::data::derive::run(cx, args)),
            Self::Sign(args) => boxed(commands::sign::run(cx, args)),
            Self::Verify(args) => boxed(commands::sign::verify::run(cx, args)),
            Self::Jwt(args) => boxed(commands::sign::jwt::run(cx, args)),
            Self::Csr(args) => boxed(commands::sign::x509::csr(cx, args)),
            Self::Ca(args) => boxed(commands::sign::x509::ca(cx, args)),
            Self::WhoOwns(args) => boxed(commands::who_owns::run(cx, args)),
            Self::Canary(args) => boxed(commands::canary::run(cx, args)),
            Self::Audit(command) => command.start(cx),
            Self::Console(args) => boxed(crate::console::run(cx, args)),
            Self::Drill(args) => boxed(lab::drill::run(cx, args)),
            Self::Bench(args) => boxed(lab::bench::run(cx, args)),
            Self::Completions(args) => boxed(ready(manual::completions(args))),
            Self::Man(args) => boxed(ready(manual::man(args))),
        }
    }
}
