//! The command `quorate`, for operators and users of a cluster.
//!
//! [`args`] defines the command line, and [`run`] dispatches it to a module in [`cmd`]. A command
//! opens its home through [`session`], builds orders with [`compose`], formats results with
//! [`render`], and returns an [`output::Report`] or a [`failure::Failure`].

/// Replaces the standard macro, which panics on a closed stderr: `2>&1 | head` must not end a
/// command half-way.
macro_rules! eprintln {
    ($($line:tt)*) => { $crate::output::tell(format_args!($($line)*)) };
}

pub mod args;
pub mod armored;
pub mod bench;
pub mod cmd;
pub mod compose;
mod console;
pub mod demo;
pub mod destination;
pub mod dev;
mod drill;
pub mod failure;
pub mod findings;
pub mod floor;
mod hint;
pub mod layout;
mod legal;
pub mod local;
mod ordering;
pub mod output;
pub mod partial;
mod passphrase;
mod past;
pub mod program;
mod prompt;
pub mod render;
pub mod session;
pub mod signature;
pub mod text_file;
pub mod text_stream;
pub mod time;
mod timing;

use args::{Audit, Cli, Client, Cluster, Command, Global, Key, Operator, Order, Share};
use failure::Failure;
use output::Report;
use quorate_client::Role;

/// Carries out a command line.
///
/// # Errors
/// [`Failure`] with its exit code.
pub async fn run(cli: &Cli) -> Result<(), Failure> {
    let global = &cli.global;
    let report = match &cli.command {
        // Commands that stream their output return early; the others produce a report.
        Command::Demo(args) => return demo::run(args).await,
        Command::Dev(args) => return dev::run(global, args).await,
        Command::Console(args) => return console::run(global, args).await,
        Command::Encrypt(args) => return cmd::crypt::encrypt(global, args).await,
        Command::Decrypt(args) => return cmd::crypt::decrypt(global, args).await,
        Command::Reencrypt(args) => return cmd::crypt::reencrypt(global, args).await,
        Command::Datakey(args) => return cmd::datakey::run(global, args).await,
        Command::Derive(args) => return cmd::derive::run(global, args).await,
        Command::Sign(args) => return cmd::sign::sign(global, args).await,
        Command::SignWith { args, options } => {
            return cmd::sign::sign_with(global, args, *options).await;
        }
        Command::Csr(args) => return cmd::x509::csr(global, args).await,
        Command::Ca(command) => return cmd::x509::ca(global, command).await,
        Command::Verify(args) => match cmd::verify::run(global, args).await? {
            Some(report) => report,
            None => return Ok(()),
        },
        Command::Cluster(command) => run_cluster(global, command).await?,
        Command::Operator(Operator::Keygen(args)) => cmd::keygen::run(args, Role::Operator)?,
        Command::Operator(Operator::Backup { out }) => cmd::paper::backup(global, out.as_deref())?,
        Command::Operator(Operator::Restore(args)) => cmd::paper::restore(args, Role::Operator)?,
        Command::Client(command) => run_client(global, command).await?,
        Command::Group(group) => cmd::group::run(global, group).await?,
        Command::Key(command) => match run_key(global, command).await? {
            Some(report) => report,
            None => return Ok(()),
        },
        Command::Share(command) => run_share(global, command).await?,
        Command::Order(command) => run_order(global, command).await?,
        Command::Canary(command) => cmd::canary::run(global, command).await?,
        Command::Custody(args) => cmd::who_owns::run(global, args).await?,
        Command::WhoOwns { key } => cmd::key::who_owns(global, key).await?,
        Command::Audit(Audit::Query(args)) => return cmd::audit::query(global, args).await,
        Command::Audit(Audit::Export(args)) => return cmd::audit::export(global, args).await,
        Command::Audit(Audit::Watch(args)) => return cmd::audit::watch(global, args).await,
        Command::Audit(Audit::Reconcile(args)) => cmd::audit::reconcile(global, args).await?,
        Command::Audit(Audit::Verify(args)) => cmd::audit_verify::verify(global, args).await?,
        Command::Audit(Audit::Witnesses) => cmd::witnesses::show(global).await?,
        Command::Audit(Audit::Tail { index, count }) => {
            cmd::audit::tail(global, *index, *count).await?
        }
        Command::Drill(command) => drill::run(global, command).await?,
        Command::Audit(Audit::Archive(args)) => cmd::audit_archive::run(global, args).await?,
        Command::Completions { shell } => return cmd::manual::completions(*shell),
        Command::Man { dir } => cmd::manual::man(dir)?,
        Command::Bench(args) => bench::run(global, args).await?,
    };
    finish(global, report)
}

/// Prints a command's report, and returns the failure with which it ends, if it has one.
fn finish(global: &Global, report: Report) -> Result<(), Failure> {
    report.print(global.output).map_err(|e| Failure::io("stdout", &e))?;
    // After printing, so that `--check` shows its findings before it sets the exit code.
    report.ends.map_or(Ok(()), Err)
}

async fn run_cluster(global: &Global, command: &Cluster) -> Result<Report, Failure> {
    match command {
        // With the parties' cards, `init` makes a bundle for the operators to sign.
        Cluster::Init(args) if !args.cards.is_empty() => cmd::bundle::init(global, args),
        Cluster::Init(args) => cmd::founding::run(args),
        Cluster::Show => cmd::cluster::show(global),
        Cluster::Check { threshold, committee, check } => {
            cmd::cluster::examine(global, *threshold, committee, *check).await
        }
        Cluster::Status { check } => cmd::cluster::status_checking(global, *check).await,
        Cluster::Add { node, out } => cmd::roster::add(global, node, out).await,
        Cluster::Remove { index, losing, out } => {
            cmd::roster::remove(global, *index, losing, out).await
        }
        Cluster::Replace { index, node, losing, out } => {
            cmd::roster::replace(global, *index, node, losing, out).await
        }
        Cluster::Endpoint { index, endpoint, out } => {
            cmd::roster::endpoint(global, *index, endpoint, out).await
        }
        Cluster::Operator(args) => cmd::members::operator(global, args).await,
        Cluster::Coordinator(args) => cmd::members::coordinator(global, args).await,
        Cluster::Resolve { stays, how } => {
            cmd::roster_resolve::run(global, stays.as_deref(), how).await
        }
        Cluster::Sign { file, yes } => cmd::roster::sign(global, file, *yes).await,
        Cluster::Submit { file } => cmd::roster::submit(global, file).await,
        Cluster::Plan => cmd::plan::plan(global).await,
        Cluster::Apply(args) => cmd::plan::apply(global, args).await,
    }
}

async fn run_client(global: &Global, command: &Client) -> Result<Report, Failure> {
    match command {
        Client::Keygen(args) => cmd::keygen::run(args, Role::Client),
        Client::Backup { out } => cmd::paper::backup(global, out.as_deref()),
        Client::Restore(args) => cmd::paper::restore(args, Role::Client),
        Client::Add { name, key, order } => {
            cmd::client::add_pasted(global, name, key.as_deref(), order).await
        }
        Client::Id => cmd::client::id(global),
        Client::TlsRoot { name } => cmd::grpc::tls_root(global, name.as_deref()).await,
        Client::Pass { name } => cmd::grpc::pass(global, name.as_deref()),
        Client::Revoke { client, yes, order } => {
            cmd::client::revoke_asking(global, client, *yes, order).await
        }
        Client::Issue(args) => cmd::group::issue(global, args),
        Client::List => cmd::client::list(global).await,
    }
}

/// Returns `None` if the command has printed its output itself.
async fn run_key(global: &Global, command: &Key) -> Result<Option<Report>, Failure> {
    Ok(Some(match command {
        Key::Create(args) => cmd::key::create(global, args).await?,
        Key::CreatePlaced { args, size } => cmd::key::create_on(global, args, Some(*size)).await?,
        Key::Rotate(args) => cmd::rotate::run(global, args).await?,
        Key::ScheduleRotation(args) => cmd::schedule_rotation::run(global, args).await?,
        Key::Grant(args) => cmd::access::grant(global, args).await?,
        Key::Ungrant(args) => cmd::access::ungrant(global, args).await?,
        Key::Access { name } => cmd::access::show(global, name).await?,
        Key::Disable(args) => cmd::key_state::disable(global, args).await?,
        Key::Enable(args) => cmd::key_state::enable(global, args).await?,
        Key::Require(args) => cmd::key_state::require(global, args).await?,
        Key::Describe(args) => cmd::key_state::describe(global, args).await?,
        Key::ScheduleDeletion(args) => cmd::key_state::schedule_deletion(global, args).await?,
        Key::CancelDeletion(args) => cmd::key_state::cancel_deletion(global, args).await?,
        Key::List(args) => cmd::key::list(global, args).await?,
        Key::Import(args) => cmd::import::run(global, args).await?,
        Key::Export(args) => cmd::export::export(global, args).await?,
        Key::ExportKeygen { out } => cmd::export::keygen(out)?,
        Key::Combine(args) => cmd::export::run_combine(global, args).await?,
        Key::ShowJwk(args) => cmd::key::show_jwk(global, args).await?,
        Key::Show(args) => return cmd::key::show(global, args).await,
    }))
}

async fn run_share(global: &Global, command: &Share) -> Result<Report, Failure> {
    match command {
        Share::Refresh(args) => cmd::share::refresh(global, args).await,
        Share::RefreshPaced { args, pace } => cmd::share::refresh_paced(global, args, *pace).await,
        Share::Reshare(args) => cmd::share::reshare(global, args).await,
        Share::Schedule(args) => cmd::share::schedule(global, args).await,
        Share::Repair(args) => cmd::share::repair(global, args).await,
        Share::Drain(args) => cmd::share::drain(global, args).await,
        Share::Inspect(args) if args.prove => cmd::share::prove::run(global, &args.status).await,
        Share::Status(args) | Share::Inspect(args::ShareInspect { status: args, .. }) => {
            match &args.key {
                Some(key) => cmd::share::status::run_checking(global, key, args.check).await,
                None => cmd::share::overview::run(global, args).await,
            }
        }
    }
}

async fn run_order(global: &Global, command: &Order) -> Result<Report, Failure> {
    match command {
        // A directory selects all orders in it.
        Order::Show { file } if file.is_dir() => cmd::order::directory::show(global, file).await,
        Order::Sign { file, yes } if file.is_dir() => {
            cmd::order::directory::sign(global, file, *yes).await
        }
        Order::Submit { file, at_once } if file.is_dir() => {
            cmd::order::submit_directory::run(global, file, *at_once).await
        }
        Order::Show { file } => cmd::order::show(global, file).await,
        Order::Sign { file, yes } => cmd::order::sign(global, file, *yes).await,
        Order::Submit { file, .. } => cmd::order::submit_file(global, file).await,
        Order::Resolve { stays, falls, order } => {
            cmd::order::resolve::run(global, stays, falls, order).await
        }
        Order::List => cmd::order::list(global).await,
    }
}
