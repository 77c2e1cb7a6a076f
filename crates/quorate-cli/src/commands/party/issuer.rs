//! `quorate issuer`: the server that admits workloads by their OIDC tokens, and their homes.

use crate::{
    commands::running::{Running, boxed},
    context::{self, Context},
    error::Failure,
    io::{hangup, output::Render},
    time::now,
};
use clap::{ArgGroup, Args, Subcommand};
use quorate_client::{Error, Home, IdentityKey, TokenSource, Workload};
use quorate_issuer::Rules;
use quorate_types::Endpoint;
use serde_json::{Value, json};
use std::{future::ready, net::SocketAddr, path::PathBuf};
use tokio::signal::unix::{SignalKind, signal};

#[derive(Debug, Subcommand)]
pub(crate) enum Issuer {
    /// Admit workloads to groups by their OIDC tokens, until interrupted
    ///
    /// This home's key signs the statements. Operators make it an issuer of each group in the rules
    /// with `quorate group issuer`. The server stores nothing, so several can share one key.
    Serve(Serve),
    /// Check a file of rules and list them, without contacting a provider
    Check(RulesFile),
    /// Write a home without secrets, for workloads that use this home's issuer
    ///
    /// It holds the fingerprint, the roster, and the issuer's public key and addresses. Any number
    /// of workloads can share it, also read-only. Each makes its own identity in memory.
    Home(WorkloadHome),
}

impl Issuer {
    pub(crate) fn start<'a>(&'a self, cx: &'a Context) -> Running<'a> {
        match self {
            Self::Serve(args) => boxed(serve(cx, args)),
            Self::Check(file) => boxed(ready(file.load().map(|rules| RuleList(rules.lines())))),
            Self::Home(args) => boxed(ready(write_home(cx, args))),
        }
    }
}

/// Opens the issuer's own home.
fn open_home(cx: &Context) -> Result<(Home, IdentityKey), Failure> {
    let home = cx.home()?;
    let identity = context::identity(&home)?;
    // Whoever breaks into a server that faces strangers must not get an operator's key.
    if home.cluster().roster().is_operator(&identity.public()) {
        let text =
            "this is an operator's home: make one for the issuer with `quorate client keygen`";
        return Err(Failure::usage(text));
    }
    Ok((home, identity))
}

#[derive(Debug, Args)]
pub(crate) struct RulesFile {
    /// The TOML file with providers and their rules
    #[arg(value_name = "RULES")]
    rules: PathBuf,
}

impl RulesFile {
    fn load(&self) -> Result<Rules, Failure> {
        Rules::load(&self.rules).map_err(Failure::usage)
    }
}

pub(crate) struct RuleList(Vec<String>);

impl Render for RuleList {
    fn text(&self) -> String {
        self.0.join("\n")
    }

    fn json(&self) -> Value {
        json!({ "rules": self.0 })
    }
}

#[derive(Debug, Args)]
pub(crate) struct Serve {
    #[command(flatten)]
    file: RulesFile,
    /// The address to listen at
    #[arg(long, value_name = "IP:PORT", value_parser = quorate_rpc::listen_address)]
    listen: SocketAddr,
}

async fn serve(cx: &Context, args: &Serve) -> Result<(), Failure> {
    let rules = args.file.load()?;
    let (home, identity) = open_home(cx)?;
    let handle = |kind| signal(kind).map_err(|e| Failure::io("waiting for signals", &e));
    let mut terminate = handle(SignalKind::terminate())?;
    let mut interrupt = handle(SignalKind::interrupt())?;
    // Renewal hooks send SIGHUP. Rules, keys and certificates are read again without it.
    hangup::ignore()?;
    let shutdown = async move {
        tokio::select! {
            _ = terminate.recv() => {}
            _ = interrupt.recv() => {}
        }
    };
    quorate_host::raise_open_files();
    let listener = quorate_rpc::listen(args.listen).map_err(|e| Failure::io(args.listen, &e))?;
    let address = listener.local_addr().map_err(|e| Failure::io(args.listen, &e))?;
    rules.lines().iter().for_each(|rule| tracing::info!(rule, "loaded a rule"));
    tracing::info!(%address, key = %identity.public(), "the issuer is listening");
    let issuer = quorate_issuer::Issuer::new(identity, *home.cluster().fingerprint(), rules, now);
    issuer.serve(listener, shutdown).await.map_err(Failure::new)
}

#[derive(Debug, Args)]
#[command(group(ArgGroup::new("token").required(true)))]
pub(crate) struct WorkloadHome {
    /// The directory of the new home
    #[arg(value_name = "DIR")]
    dir: PathBuf,
    /// An address at which workloads reach the issuer (repeatable)
    #[arg(long, value_name = "HOST:PORT", required = true)]
    address: Vec<Endpoint>,
    /// Where a workload finds its token; a relative path begins at its home
    #[arg(long, value_name = "FILE", group = "token")]
    token_file: Option<PathBuf>,
    /// Get tokens for this audience from GitHub Actions
    #[arg(long, value_name = "AUDIENCE", group = "token")]
    github_audience: Option<String>,
}

fn write_home(cx: &Context, args: &WorkloadHome) -> Result<Written, Failure> {
    let (home, identity) = open_home(cx)?;
    let token = match (args.token_file.clone(), args.github_audience.clone()) {
        (Some(path), _) => TokenSource::File(path),
        (None, audience) => {
            TokenSource::GitHubActions { audience: audience.expect("clap demands one of the two") }
        }
    };
    let (first, others) = args.address.split_first().expect("clap demands an address");
    let workload = Workload::new(identity.public(), first.clone(), token);
    let workload = others.iter().cloned().fold(workload, Workload::address);
    Home::create_for_workload(&args.dir, home.cluster(), &workload).map_err(Error::from)?;
    Ok(Written(args.dir.clone()))
}

pub(crate) struct Written(PathBuf);

impl Render for Written {
    fn text(&self) -> String {
        format!(
            "wrote {}, which holds no secret: give it to workloads as their home",
            self.0.display()
        )
    }

    fn json(&self) -> Value {
        json!({ "home": self.0.display().to_string() })
    }
}
