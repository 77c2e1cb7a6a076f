//! The steps of a renewal before its roster is in effect. Each returns `None` once it is.
//!
//! A signer signs the sequel first. So a roster that has its signatures never lacks those of its moves.

use super::{
    ClusterRenew, describe,
    guards::{self, CHECKING, PROVING},
    read_identities, read_sequel, sign_papers, told,
};
use crate::{
    commands::{
        cluster::roster::{PROPOSAL_DAYS, report::RosterReport},
        review,
    },
    error::{Failure, code},
    io::output::Report,
    ordering::{
        admin,
        advice::unsigned,
        caution, effect, ordering,
        step::{self, Step, Taken},
    },
    render::roster::describe_roster,
};
use quorate_client::{
    Operator,
    admin::RosterDraft,
    board::{Papers, Pending},
    custody::Identities,
    ordering::{Ordering, Receipt},
    renewal::{Awaits, Upcoming},
};
use quorate_types::{Millis, NodeCard, NodeEntry, Roster};
use serde_json::json;
use std::time::Duration;

const DELIVERING: &str = "bringing the roster to the nodes";

/// Drafts and signs the renewal that a card asks for.
pub(super) async fn propose(
    operator: &Operator,
    card: NodeCard,
    args: &ClusterRenew,
) -> Result<Option<Report>, Failure> {
    let identities = read_identities(operator).await?;
    let node = chosen(&identities, &card, args)?;
    let (checked, delay) =
        Box::pin(guards::check_roster(operator, &identities, node, card, args)).await?;
    let admin = admin(operator);
    let draft = told(operator, PROVING, admin.seal_roster(checked)).await?;
    let mut lines = roster_lines(&draft);
    lines.extend(delay);
    let checking = admin.check_renewal(draft.roster(), !args.accept_no_spare, &[]);
    lines.extend(told(operator, CHECKING, checking).await?);
    told(operator, CHECKING, caution(operator, &Papers::Roster(draft.chain()))).await;
    sign_sequel(operator, draft.roster(), Some(lines), args).await?;
    let papers = Papers::Roster(admin.sign_roster(&draft)?.chain);
    // Signing the sequel takes time, so the guards run again.
    let life = Duration::from_millis(PROPOSAL_DAYS * Millis::DAY);
    let taking = step::take(consenting(operator, args).proposal_life(life), &papers, Step::Advance);
    standing(operator, node, told(operator, DELIVERING, taking).await, args)
}

/// Adds this operator's signatures to a renewal that another has begun, and submits it if it is due.
pub(super) async fn join(
    operator: &Operator,
    next: &Upcoming,
    args: &ClusterRenew,
) -> Result<Option<Report>, Failure> {
    // Either command continues either procedure, and the proposer has said which one it is.
    let replacing = !told(operator, CHECKING, operator.is_renewal(&next.roster)).await?;
    let kind = &ClusterRenew { replacing, index: Some(next.node.index.get()), ..args.clone() };
    let (ordering, own) = (consenting(operator, args), operator.identity().public());
    let pending = match &next.awaits {
        Awaits::Signatures(pending) => pending,
        Awaits::CoolingOff(_) => {
            let warnings = told(operator, CHECKING, check(operator, next, kind)).await?;
            warnings.iter().for_each(|line| eprintln!("{line}"));
            told(operator, CHECKING, caution(operator, &next.papers)).await;
            sign_sequel(operator, &next.roster, None, kind).await?;
            let taking = step::take(ordering, &next.papers, Step::Submit);
            return standing(operator, &next.node, told(operator, DELIVERING, taking).await, kind);
        }
    };
    let has_signed = pending.signers.contains(&own);
    if !pending.is_signed() && (has_signed || args.code.is_none()) {
        if has_signed {
            sign_sequel(operator, &next.roster, None, kind).await?;
        }
        return Ok(Some(awaiting(&next.node, pending, args)));
    }
    let review =
        told(operator, CHECKING, ordering.review_pending(pending)).await.map_err(unsigned)?;
    let mut lines = review.roster().filter(|_| !pending.is_signed()).map(roster_lines);
    let mut warnings = told(operator, CHECKING, check(operator, next, kind)).await?;
    warnings.extend(review::cautions(&review));
    match &mut lines {
        Some(lines) => lines.extend(warnings),
        None => warnings.iter().for_each(|line| eprintln!("{line}")),
    }
    sign_sequel(operator, &next.roster, lines, kind).await?;
    let taking = step::take(ordering, &next.papers, Step::Approve(pending, Box::new(review)));
    standing(operator, &next.node, told(operator, DELIVERING, taking).await, kind)
}

pub(super) fn consenting<'a>(operator: &'a Operator, args: &ClusterRenew) -> Ordering<'a> {
    let mut consent = args.consent;
    consent.accept_no_spare = args.accept_no_spare;
    ordering(operator).consent(consent)
}

/// Repeats the proposer's checks, and returns the warnings. The submission counts the spare shares.
async fn check(
    operator: &Operator,
    next: &Upcoming,
    kind: &ClusterRenew,
) -> Result<Vec<String>, Failure> {
    let mut warnings = Vec::new();
    if !kind.replacing {
        warnings = Box::pin(admin(operator).check_renewal(&next.roster, false, &[])).await?;
    }
    warnings.extend(guards::delay(operator, &next.node).await);
    Ok(warnings)
}

/// Asks once for the sequel and, if it comes with its lines, for the roster. Signs only the sequel.
pub(super) async fn sign_sequel(
    operator: &Operator,
    roster: &Roster,
    roster_lines: Option<Vec<String>>,
    args: &ClusterRenew,
) -> Result<(), Failure> {
    let mut sequel = read_sequel(operator, roster).await?;
    let losses = guards::refuse_stuck(operator, &sequel, roster, args)?;
    sequel.changes.extend(losses);
    sequel.declares_renewal = !args.replacing;
    let awaiting = sequel.awaiting(&operator.identity().public());
    if roster_lines.is_none() && awaiting.is_empty() {
        describe(&sequel, &awaiting).iter().for_each(|line| eprintln!("{line}"));
        return Ok(());
    }
    let lines = [roster_lines.unwrap_or_default(), describe(&sequel, &awaiting)].concat();
    review::ask(&lines, &format!("Sign this {}", args.noun()), args.yes)?;
    sign_papers(operator, &mut sequel).await
}

pub(super) fn roster_lines(draft: &RosterDraft) -> Vec<String> {
    let mut lines = describe_roster(draft.follows(), draft.roster());
    lines.extend(review::seal::describe(draft.seal(), draft.follows().roster()));
    lines
}

/// Returns the named node, or the one that is due. A card for another node is a mix-up.
fn chosen<'a>(
    identities: &'a Identities,
    card: &NodeCard,
    args: &ClusterRenew,
) -> Result<&'a NodeEntry, Failure> {
    let meant = match args.index {
        Some(index) => identities.current.iter().find(|known| known.node.index.get() == index),
        None => identities.due_next(),
    };
    let node = &meant.ok_or_else(|| Failure::usage("the roster has no such node"))?.node;
    if node.name == card.entry.name {
        return Ok(node);
    }
    let role = if args.index.is_some() { "you have named" } else { "the node that is due is" };
    let (name, other) = (&node.name, &card.entry.name);
    Err(Failure::usage(format!("the card is for {other}, and {role} {name}")))
}

/// Says where a step has left the roster, unless it is in effect.
pub(super) fn standing(
    operator: &Operator,
    node: &NodeEntry,
    taken: Taken,
    args: &ClusterRenew,
) -> Result<Option<Report>, Failure> {
    if let Receipt::Inbox(pending) = &taken.receipt {
        return Ok(Some(awaiting(node, pending, args)));
    }
    // A proof that is missing does not keep the keys from moving, and the closing demands it again.
    RosterReport::submitted(operator.cluster(), None, taken).map(|_| None).map_err(|failure| {
        let when = if failure.code == code::WAITING { "afterwards" } else { "to continue" };
        failure.reworded(|why| format!("{why}\n{when}, any operator runs: {}", args.command()))
    })
}

fn awaiting(node: &NodeEntry, pending: &Pending, args: &ClusterRenew) -> Report {
    let (name, got, needed) = (&node.name, pending.signers.len(), pending.needed);
    let noun = args.noun();
    let command =
        if args.replacing { args.command() } else { format!("quorate cluster renew {name}") };
    let text = format!(
        "the {noun} of {name} is proposed as order {}, and signed by {got} of {needed}\nnext, by \
         another signer, with the code from the node's administrator: {command} --code CODE{}",
        pending.short_id(),
        args.repeated_options()
    );
    effect::note(code::PENDING, &format!("the {noun} needs further signatures"));
    let json = json!({
        "done": false, "stage": "signatures", "node": node.index.get(),
        "order": pending.id.to_string(), "signatures": got, "needed": needed,
    });
    Report::new(text, json)
}
