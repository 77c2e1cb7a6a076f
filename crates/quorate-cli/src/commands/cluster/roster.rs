//! `quorate cluster sign|submit`, and the path of every new roster: draft, sign, submit.

mod advice;
mod mandates;
pub(crate) mod nodes;
pub(crate) mod report;
pub(crate) mod resolve;
pub(crate) mod seal;

use self::report::{RosterReport, SignReport, Submission};
use super::init::bundle;
use crate::{
    commands::schedules::Ending,
    context::Context,
    failure::Failure,
    io::{prompt::confirmed, text_file},
    ordering::{admin, inbox},
    render::{differences, roster::describe_roster},
};
use clap::Args;
use quorate_client::{
    Operator,
    admin::{
        NextRoster, RosterChangeError, RosterConsent, RosterDraft,
        internal::{Known, findings},
    },
    board::Papers,
};
use quorate_types::{Millis, Roster, RosterChain, armor::Title};
use std::{
    io::IsTerminal,
    path::{Path, PathBuf},
    time::Duration,
};

/// The days for which a roster stays in the inbox, as long as an order does by default.
const PROPOSAL_DAYS: u64 = 7;

/// Options of every command that creates a roster.
#[derive(Debug, Default, Args)]
pub(crate) struct RosterOut {
    /// Write the signed roster to this file for other operators, instead of proposing or submitting it
    #[arg(long, value_name = "FILE")]
    pub(crate) roster_out: Option<PathBuf>,
}

/// Options for signing a roster change.
#[derive(Debug, Default, Args)]
pub(crate) struct Changing {
    #[command(flatten)]
    pub(crate) out: RosterOut,
    /// Do not ask for confirmation. Scripts need this to remove or replace a party, or to change
    /// the number of operators that sign
    #[arg(long)]
    pub(crate) yes: bool,
}

/// Consent to remove a node that a key depends on.
#[derive(Debug, Default, Args)]
pub(crate) struct Losing {
    /// Continue even if keys are PERMANENTLY LOST, because too few nodes still hold a share
    #[arg(long)]
    pub(crate) accept_lost_keys: bool,
}

impl Losing {
    pub(crate) fn consent(&self) -> RosterConsent {
        let mut consent = RosterConsent::default();
        consent.accept_lost_keys = self.accept_lost_keys;
        consent
    }
}

#[derive(Debug, Default, Args)]
pub(crate) struct ClusterSign {
    /// The roster's file; changed in place
    pub(crate) file: PathBuf,
    /// Do not ask for confirmation
    #[arg(long)]
    pub(crate) yes: bool,
    #[command(flatten)]
    pub(crate) losing: Losing,
}

/// Adds this operator's signature to a roster that others have written.
///
/// # Errors
/// Fails if the roster does not follow the newest known one, or the user declines.
pub(crate) async fn sign(cx: &Context, args: &ClusterSign) -> Result<SignReport, Failure> {
    let chain = read(&args.file)?;
    // A single roster founds a cluster, which this operator's home may not know yet.
    if chain.0.len() == 1 {
        return bundle::sign(cx, &args.file, args.yes).map(SignReport::Bundle);
    }
    let operator = cx.operator()?;
    let (draft, lines) = review(&operator, chain, args.losing.consent()).await?;
    eprintln!("{}", lines.join("\n"));
    if !args.yes {
        ask()?;
    }
    let signed = admin(&operator).sign_roster(&draft)?;
    write(&args.file, &signed.chain)?;
    Ok(SignReport::Roster { version: draft.roster().version, signed })
}

/// Checks another operator's roster, and describes what it changes, including the schedules that it
/// ends.
pub(crate) async fn review(
    operator: &Operator,
    chain: RosterChain,
    consent: RosterConsent,
) -> Result<(RosterDraft, Vec<String>), Failure> {
    let draft = admin(operator).review_roster(chain, consent).await?;
    let mut lines = describe_roster(draft.follows(), draft.roster());
    lines.extend(Ending::for_roster(operator, draft.roster()).await.warning());
    lines.extend(mandates::warnings(operator, draft.roster()).await);
    lines.extend(seal::describe(draft.seal(), operator.cluster().roster()));
    Ok((draft, lines))
}

#[derive(Debug, Default, Args)]
pub(crate) struct ClusterSubmit {
    /// The roster's file
    pub(crate) file: PathBuf,
    #[command(flatten)]
    pub(crate) losing: Losing,
    /// Void the orders that leaving operators have signed since the roster was written
    #[arg(long)]
    pub(crate) void_late_orders: bool,
}

/// Submits a signed roster to the cluster.
///
/// # Errors
/// Fails if the roster lacks signatures, or no party accepts it.
pub(crate) async fn submit(cx: &Context, args: &ClusterSubmit) -> Result<RosterReport, Failure> {
    let chain = read(&args.file)?;
    let operator = cx.operator()?;
    let mut consent = args.losing.consent();
    consent.void_late_orders = args.void_late_orders;
    submit_chain(&operator, &chain, consent).await
}

/// Submits a chain that ends in a roster with enough signatures.
pub(crate) async fn submit_chain(
    operator: &Operator,
    chain: &RosterChain,
    consent: RosterConsent,
) -> Result<RosterReport, Failure> {
    if let Err(error) = admin(operator).admit_roster(&chain.0, consent).await {
        let RosterChangeError::LateOrders(orders) = &error else { return Err(error.into()) };
        let late = seal::late_orders(orders, operator.cluster().roster()).join("\n");
        return Err(Failure::new(format!(
            "{error}:\n{late}\nWrite the roster again to keep them, or say --void-late-orders"
        )));
    }
    // A roster that is already current ends no further schedules.
    let ending = match admin(operator).pending_roster(&chain.0) {
        Some(roster) => Some(Ending::for_roster(operator, &roster).await),
        None => None,
    };
    deliver(operator, chain, ending).await
}

/// Applies `edit` to the newest roster, shows the changes, signs, and submits or writes the result.
///
/// With `asks` it asks for confirmation. Without a terminal, only changes that risk a lockout fail
/// for lack of it.
pub(super) async fn change(
    cx: &Context,
    out: &RosterOut,
    asks: bool,
    edit: impl FnOnce(&mut NextRoster) -> Result<(), Failure>,
) -> Result<RosterReport, Failure> {
    change_as(&cx.operator()?, out, asks, edit).await
}

/// Does the same for an operator whose home is open.
pub(super) async fn change_as(
    operator: &Operator,
    out: &RosterOut,
    asks: bool,
    edit: impl FnOnce(&mut NextRoster) -> Result<(), Failure>,
) -> Result<RosterReport, Failure> {
    let admin = admin(operator);
    let mut next = admin.next_roster().await?;
    let before = &next.roster().clone();
    // A file may be written on a computer without a network.
    next.accept_unsealed = out.roster_out.is_some();
    edit(&mut next)?;
    let checked = admin.check_roster(next).await?;
    // Before the seal, which leaves out whatever is ordered after it.
    let ending = Ending::for_roster(operator, checked.roster()).await;
    let pausing = mandates::warnings(operator, checked.roster()).await;
    let draft = admin.seal_roster(checked).await?;
    // Show the consequences, including those that the roster's text does not state.
    let roster = draft.roster();
    let mut shown = differences(before, roster);
    shown.extend(ending.warning());
    shown.extend(pausing);
    shown.extend(new_findings(before, roster));
    shown.extend(seal::describe(draft.seal(), before));
    let shown = shown.join("\n");
    let asks = asks && (may_lock_out(before, roster) || std::io::stdin().is_terminal());
    if asks {
        eprintln!("{shown}");
        ask()?;
    }
    // Sign, then pass the chain on in a file or through the inbox, or submit it.
    let chain = admin.sign_roster(&draft)?.chain;
    if let Some(file) = out.roster_out.clone() {
        write(&file, &chain)?;
        let (version, needed) = (roster.version, before.quorum);
        return Ok(RosterReport::Written { file, version, needed, shown, ending });
    }
    if before.quorum > 1 {
        let life = Duration::from_millis(PROPOSAL_DAYS * Millis::DAY);
        let next =
            inbox::propose(operator, &Papers::Roster(chain), life, "--roster-out FILE").await?;
        let text = if asks { next } else { format!("{shown}\n{next}") };
        return Ok(RosterReport::Proposed { version: roster.version, text, ending });
    }
    // With a question, the changes were already printed above.
    if !asks {
        eprintln!("{shown}");
    }
    deliver(operator, &chain, Some(ending)).await
}

fn ask() -> Result<(), Failure> {
    if confirmed("Sign this roster? [y/N] ")? { Ok(()) } else { Err(Failure::new("not signed")) }
}

/// Returns whether the change could leave nobody able to undo it: it alters the quorum, or removes
/// an operator or a coordinator.
fn may_lock_out(before: &Roster, after: &Roster) -> bool {
    before.quorum != after.quorum
        || before.operators.iter().any(|o| !after.keeps(o))
        || before.coordinators.iter().any(|c| !after.is_coordinator(&c.tls_key))
}

/// The single points of failure that the change introduces.
fn new_findings(before: &Roster, after: &Roster) -> Vec<String> {
    let found = |roster| findings(Known::from_roster(roster));
    let known = found(before);
    let new = found(after).into_iter().filter(|finding| !known.contains(finding));
    new.map(|finding| format!("  NO SPARE     {}", finding.line())).collect()
}

async fn deliver(
    operator: &Operator,
    chain: &RosterChain,
    ending: Option<Ending>,
) -> Result<RosterReport, Failure> {
    // Taken before the submission, which replaces the operator's roster.
    let known = operator.cluster();
    let (submitted, unproven) = admin(operator).deliver_roster(&chain.0).await?;
    let unproven = unproven.map(Failure::from);
    Ok(RosterReport::Submitted(Submission { known, submitted, ending, unproven }))
}

fn read(file: &Path) -> Result<RosterChain, Failure> {
    text_file::read_armored(Title::ROSTER, file)
}

fn write(file: &Path, chain: &RosterChain) -> Result<(), Failure> {
    text_file::write(file, &chain.to_text())
}
