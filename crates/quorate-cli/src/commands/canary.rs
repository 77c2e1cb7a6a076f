//! `quorate canary`: operators appoint a node's administrator, who declares or withdraws.

use crate::{
    context::{self, Context},
    error::{Failure, code},
    io::{
        output::{Render, joined, table},
        prompt, text_file,
    },
    ordering::effect,
    render::{self, canaries},
    time::{now, seconds},
};
use clap::{Args, Subcommand};
use quorate_client::{Client, Operator};
use quorate_types::{
    Appointment, Canaries, Canary, CanaryError, Cluster, NodeEntry, NodeIndex, PartyName,
    VerifiedCanary,
    armor::{self, Title},
    canary::DECLARATION,
    ids::parse_public_key,
};
use serde_json::{Value, json};
use std::{
    path::{Path, PathBuf},
    sync::Arc,
    time::Duration,
};

#[derive(Debug, Subcommand)]
pub(crate) enum CanaryCommand {
    /// Appoint the person who signs a node's canary (operators)
    Appoint(CanaryAppoint),
    /// Review an appointment and add this operator's signature to its file
    Approve(CanaryApprove),
    /// Declare that nothing compels you (a node's administrator)
    Sign(CanarySign),
    /// End a node's canary until operators appoint again (a node's administrator)
    Withdraw(CanaryWithdraw),
    /// Publish an appointment or a withdrawal from a file
    Submit(CanarySubmit),
    /// Show the canary of every node
    List,
}

#[derive(Debug, Default, Args)]
pub(crate) struct CanaryAppoint {
    /// The node's name or index
    #[arg(value_name = "NODE")]
    pub(crate) index: u16,
    /// The administrator, as their `quorate client keygen` prints it
    #[arg(value_name = "NAME=KEY")]
    pub(crate) administrator: String,
    /// Write the appointment to this file for other operators, instead of publishing it
    #[arg(long, value_name = "FILE")]
    pub(crate) out: Option<PathBuf>,
}

#[derive(Debug, Default, Args)]
pub(crate) struct CanaryApprove {
    /// The file from `quorate canary appoint --out`
    pub(crate) file: PathBuf,
    /// Sign without asking
    #[arg(long)]
    pub(crate) yes: bool,
}

#[derive(Debug, Default, Args)]
pub(crate) struct CanarySign {
    /// The node's name or index
    #[arg(value_name = "NODE")]
    pub(crate) index: u16,
    /// Time until the declaration lapses, at most 92d
    #[arg(long, value_name = "DURATION", default_value = "30d", value_parser = seconds)]
    pub(crate) valid_for: u32,
    /// Sign without asking
    #[arg(long)]
    pub(crate) yes: bool,
}

#[derive(Debug, Default, Args)]
pub(crate) struct CanaryWithdraw {
    /// The node's name or index
    #[arg(value_name = "NODE")]
    pub(crate) index: u16,
    /// Write the canary's withdrawal to this file, which another person can submit at any time
    #[arg(long, value_name = "FILE")]
    pub(crate) out: Option<PathBuf>,
    /// Sign without asking
    #[arg(long)]
    pub(crate) yes: bool,
}

#[derive(Debug, Default, Args)]
pub(crate) struct CanarySubmit {
    /// The file from `--out`
    pub(crate) file: PathBuf,
}

pub(crate) async fn run(cx: &Context, command: &CanaryCommand) -> Result<CanaryReport, Failure> {
    match command {
        CanaryCommand::Appoint(CanaryAppoint { index, administrator, out }) => {
            appoint(cx, *index, administrator, out.as_deref()).await
        }
        CanaryCommand::Approve(CanaryApprove { file, yes }) => approve(cx, file, *yes).await,
        CanaryCommand::Sign(CanarySign { index, valid_for, yes }) => {
            sign(&cx.client()?, *index, *valid_for, *yes).await
        }
        CanaryCommand::Withdraw(CanaryWithdraw { index, out, yes }) => {
            withdraw(&cx.client()?, *index, out.as_deref(), *yes).await
        }
        CanaryCommand::Submit(CanarySubmit { file }) => {
            let canary = text_file::read_armored(TITLE, file)?;
            publish(&cx.client()?, &canary).await
        }
        CanaryCommand::List => list(&cx.client()?).await,
    }
}

async fn appoint(
    cx: &Context,
    index: u16,
    administrator: &str,
    out: Option<&Path>,
) -> Result<CanaryReport, Failure> {
    let (name, key) = administrator.trim().split_once('=').ok_or_else(|| {
        Failure::usage("give the administrator as NAME=KEY, as `quorate client keygen` prints it")
    })?;
    let name = PartyName::new(name).map_err(Failure::usage)?;
    let key = parse_public_key(key).map_err(Failure::usage)?;
    let operator = cx.up_to_date().await?;
    let known = operator.client().canaries().await?;
    let node = node(operator.client(), index)?;
    // A new appointment states which administrator it replaces.
    let previous = known.get(node.index).map(VerifiedCanary::appointment);
    let appointment =
        Appointment::new(operator.cluster().roster(), &node, name, key, previous, now());
    sign_appointment(&operator, Canary::new(&appointment), out).await
}

async fn approve(cx: &Context, file: &Path, yes: bool) -> Result<CanaryReport, Failure> {
    let canary: Canary = text_file::read_armored(TITLE, file)?;
    let appointment = canary.appointment().map_err(Failure::verification)?;
    let operator = cx.up_to_date().await?;
    if !appointment.is_current(&operator.cluster()) {
        return Err(Failure::verification(CanaryError::Roster));
    }
    // Show what the signature approves before asking for it.
    eprintln!("node           {}", render::node(operator.cluster().roster(), appointment.node));
    eprintln!("administrator  {}={}", appointment.name, appointment.administrator);
    if let Some(previous) = appointment.replaces {
        eprintln!("replaces       {previous}");
    }
    confirm(yes)?;
    sign_appointment(&operator, canary, Some(file)).await
}

/// Adds the operator's signature, and writes the appointment to a file or else publishes it.
async fn sign_appointment(
    operator: &Operator,
    mut canary: Canary,
    out: Option<&Path>,
) -> Result<CanaryReport, Failure> {
    context::require_operator(operator)?;
    operator.sign(canary.signed_appointment(), quorate_crypto::hash::Label::SIG_APPOINTMENT)?;
    // Too few signatures are no error if the file can go on to the next operator.
    match (canary.verify(&operator.cluster()), out) {
        (Ok(_), None) => publish(operator.client(), &canary).await,
        (Ok(_), Some(file)) => write(file, &canary, "to publish it: quorate canary submit FILE"),
        (Err(error @ CanaryError::Operators { .. }), Some(file)) => write(
            file,
            &canary,
            &format!("{error}; the next one runs: quorate canary approve FILE"),
        ),
        (Err(error @ CanaryError::Operators { .. }), None) => {
            Err(Failure::usage(format!("{error}: use --out FILE, and pass the file on")))
        }
        (Err(error), _) => Err(Failure::usage(error)),
    }
}

async fn sign(
    client: &Client,
    index: u16,
    seconds: u32,
    yes: bool,
) -> Result<CanaryReport, Failure> {
    client.refresh_roster().await?;
    let node = node(client, index)?;
    // The administrator must see the declaration's full wording before signing it.
    eprintln!(
        "As the administrator of {}, for {}:\n{DECLARATION}",
        node.name,
        render::span(seconds)
    );
    confirm(yes)?;
    let declared = client.declare_canary(node.index, Duration::from_secs(seconds.into())).await?;
    publish(client, declared.canary()).await
}

async fn withdraw(
    client: &Client,
    index: u16,
    out: Option<&Path>,
    yes: bool,
) -> Result<CanaryReport, Failure> {
    let node = node(client, index)?;
    eprintln!("A published withdrawal ends the canary of {}. You cannot undo it.", node.name);
    confirm(yes)?;
    let withdrawn = client.withdraw_canary(node.index).await?;
    match out {
        // A withdrawal in a file has no effect until somebody submits it.
        Some(file) => write(file, withdrawn.canary(), "to publish it: quorate canary submit FILE"),
        None => publish(client, withdrawn.canary()).await,
    }
}

async fn publish(client: &Client, canary: &Canary) -> Result<CanaryReport, Failure> {
    let holders = client.publish_canary(canary).await?;
    let cluster = client.cluster();
    let canary = Box::new(canary.verify(&cluster).map_err(Failure::verification)?);
    let node = canary.appointment().node;
    // No coordinator can bring a node an appointment whose signers have left.
    if !holders.contains(&node)
        && canary.canary().check_approval(cluster.fingerprint(), cluster.roster()).is_err()
    {
        eprintln!(
            "warning: {} has not stored its own canary. If it has missed the appointment, \
             operators must repeat that: quorate canary appoint {node} NAME=KEY",
            render::node(cluster.roster(), node)
        );
    }
    Ok(CanaryReport::Published { cluster, canary, holders: holders.into_iter().collect() })
}

async fn list(client: &Client) -> Result<CanaryReport, Failure> {
    let known = client.canaries().await?;
    Ok(CanaryReport::Listed { cluster: client.cluster(), known })
}

/// Names the members that a demand for canaries would exclude from a key at once.
pub(super) async fn warn_of_missing(client: &Client, name: &str) {
    // This is only a warning, so a failed lookup must not stop the order.
    let (Ok(key), Ok(known)) = tokio::join!(client.key(name), client.canaries()) else { return };
    let committee = &key.public().committee;
    let missing: Vec<_> = committee.indices().filter(|i| !known.state(*i, now()).holds()).collect();
    if !missing.is_empty() {
        eprintln!(
            "warning: no valid canary at {}; {name} is left with {} of its nodes, and needs {}",
            render::nodes(client.cluster().roster(), &missing),
            committee.size() - missing.len(),
            committee.threshold()
        );
    }
}

fn node(client: &Client, index: u16) -> Result<NodeEntry, Failure> {
    let cluster = client.cluster();
    let node = cluster.roster().nodes.iter().find(|node| node.index.get() == index);
    node.cloned().ok_or_else(|| Failure::usage(format!("the roster has no node {index}")))
}

fn confirm(yes: bool) -> Result<(), Failure> {
    let agrees = yes || prompt::confirmed("Sign this? [y/N] ")?;
    agrees.then_some(()).ok_or_else(|| Failure::new("nothing was signed"))
}

fn write(file: &Path, canary: &Canary, next: &str) -> Result<CanaryReport, Failure> {
    text_file::write(file, &armor::write(TITLE, canary))?;
    effect::note(code::PENDING, "this is not in effect until its file is submitted");
    Ok(CanaryReport::Written { file: file.display().to_string(), next: next.to_owned() })
}

pub(crate) enum CanaryReport {
    Written { file: String, next: String },
    Published { cluster: Arc<Cluster>, canary: Box<VerifiedCanary>, holders: Vec<NodeIndex> },
    Listed { cluster: Arc<Cluster>, known: Canaries },
}

impl Render for CanaryReport {
    fn text(&self) -> String {
        match self {
            Self::Written { file, next } => format!("wrote {file}; {next}"),
            Self::Published { cluster, canary, holders } => format!(
                "canary of {}: {}\nstored by {} of {} nodes",
                render::nodes(cluster.roster(), [&canary.appointment().node]),
                canaries::describe(Some(canary), canary.state(now())),
                holders.len(),
                cluster.roster().nodes.len()
            ),
            Self::Listed { cluster, known } => {
                let mut rows = vec![vec!["NODE".into(), "CANARY".into()]];
                rows.extend(cluster.roster().nodes.iter().map(|node| {
                    let state = known.state(node.index, now());
                    vec![node.name.to_string(), canaries::describe(known.get(node.index), state)]
                }));
                table(&rows)
            }
        }
    }

    fn json(&self) -> Value {
        match self {
            Self::Written { file, .. } => json!({ "file": file }),
            Self::Published { canary, holders, .. } => joined([
                canaries::json(canary.appointment().node, Some(canary), canary.state(now())),
                json!({ "stored_by": holders.iter().map(|node| node.get()).collect::<Value>() }),
            ]),
            Self::Listed { cluster, known } => canaries::all_json(known, cluster.roster(), now()),
        }
    }
}

const TITLE: Title = Title("QUORATE CANARY");
