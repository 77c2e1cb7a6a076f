//! `quorate cluster sign|submit`, and the path of every new roster: draft, sign, submit.

pub(crate) mod nodes;
pub(crate) mod report;
pub(crate) mod resolve;
pub(crate) mod seal;

use self::report::RosterReport;
use super::init::bundle;
use crate::{
    commands::{review, schedules::Ending},
    context::Context,
    error::Failure,
    io::{
        output::{Render, Report},
        text_file,
    },
    ordering::{
        Handed, OrderOut, admin, caution, hand_on, ordering,
        step::{self, Step},
    },
    render::differences,
};
use clap::Args;
use quorate_client::{
    Operator,
    admin::{
        ForkConsent, NextRoster, RosterConsent,
        internal::{Known, findings, hash_prefix},
    },
    board::Papers,
};
use quorate_types::{Format, Roster, RosterChain, armor::Title};
use std::{
    io::IsTerminal,
    path::{Path, PathBuf},
};

/// The days for which a roster stays in the inbox, as long as an order does by default.
pub(super) const PROPOSAL_DAYS: u64 = 7;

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

/// Consent to undo what the discarded side of a fork has withdrawn.
#[derive(Debug, Default, Args)]
pub(crate) struct Dropping {
    /// For a roster that ends a fork: undo this withdrawal of the discarded side, named by the ID
    /// that the refusal lists (repeat)
    #[arg(long, value_name = "ID", value_parser = hash_prefix)]
    pub(crate) drop: Vec<String>,
    /// For a roster that ends a fork: continue although this node's orders cannot be read, and undo
    /// any withdrawal that only it holds (repeat)
    // The value is no `NODE`, since this home's roster may lack a node of the discarded side.
    #[arg(long, value_name = "NAME")]
    pub(crate) without_node: Vec<String>,
}

impl Dropping {
    pub(crate) fn consent(&self) -> ForkConsent {
        let mut consent = ForkConsent::default();
        consent.dropped.clone_from(&self.drop);
        consent.without_nodes.clone_from(&self.without_node);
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
pub(crate) async fn sign(cx: &Context, args: &ClusterSign) -> Result<Report, Failure> {
    let chain = read(&args.file)?;
    // A single roster founds a cluster, which this operator's home may not know yet.
    if chain.0.len() == 1 {
        return bundle::sign(cx, &args.file, args.yes).map(|bundle| bundle.report());
    }
    let operator = cx.operator()?;
    let ordering = ordering(&operator).consent(args.losing.consent());
    review::sign_file(ordering, Papers::Roster(chain), &args.file, args.yes).await
}

#[derive(Debug, Default, Args)]
pub(crate) struct ClusterSubmit {
    /// The roster's file
    pub(crate) file: PathBuf,
    #[command(flatten)]
    pub(crate) losing: Losing,
    /// Invalidate the orders that leaving operators have signed since the roster was written
    #[arg(long)]
    pub(crate) void_late_orders: bool,
    #[command(flatten)]
    pub(crate) dropping: Dropping,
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
    let papers = Papers::Roster(chain);
    let (known, ending) = (operator.cluster(), ending(&operator, &papers).await);
    if ending.is_some() {
        caution(&operator, &papers).await;
    }
    let dropping = args.dropping.consent();
    let ordering = ordering(&operator).consent(consent).fork_consent(&dropping);
    let taken = step::take(ordering, &papers, Step::Submit).await;
    RosterReport::submitted(known, ending, taken)
}

/// Finds the schedules that papers make wait, if they are a roster that is not current yet.
pub(crate) async fn ending(operator: &Operator, papers: &Papers) -> Option<Ending> {
    let Papers::Roster(RosterChain(chain)) = papers else { return None };
    let next = Roster::from_bytes(&chain.last()?.0.body).ok()?;
    if operator.cluster().roster_at(next.version).is_some_and(|(held, _)| *held == next) {
        return None;
    }
    Some(Ending::for_roster(operator, &next).await)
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
    let draft = admin.seal_roster(checked).await?;
    // Show the consequences, including those that the roster's text does not state.
    let roster = draft.roster();
    let mut shown = differences(before, roster);
    shown.extend(ending.warning());
    shown.extend(new_findings(before, roster));
    shown.extend(review::seal::describe(draft.seal(), before));
    caution(operator, &Papers::Roster(draft.chain())).await;
    let asks = asks && (may_lock_out(before, roster) || std::io::stdin().is_terminal());
    // The report of a roster that others must sign has these lines too.
    if asks || (out.roster_out.is_none() && before.quorum == 1) {
        review::ask(&shown, "Sign this roster", !asks)?;
    }
    let (known, papers) = (operator.cluster(), Papers::Roster(admin.sign_roster(&draft)?.chain));
    let out = OrderOut { order_out: out.roster_out.clone(), order_days: PROPOSAL_DAYS };
    match hand_on(operator, &papers, &out, "--roster-out FILE").await? {
        Handed::Submitted(taken) => RosterReport::submitted(known, Some(ending), *taken),
        Handed::Left(next) => {
            let is_read = asks && out.order_out.is_none();
            let text = if is_read { next } else { format!("{}\n{next}", shown.join("\n")) };
            Ok(RosterReport::Left { version: roster.version, text, ending })
        }
    }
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

fn read(file: &Path) -> Result<RosterChain, Failure> {
    text_file::read_armored(Title::ROSTER, file)
}
