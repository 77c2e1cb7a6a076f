//! The steps of a renewal before its roster is in effect. Each returns `None` once it is.
//!
//! A signer signs the sequel first. So a roster that has its signatures never lacks those of its moves.

use super::{
    ClusterRenew, SHOWN, describe, read_identities, read_sequel, sign_papers, stuck, told,
};
use crate::{
    commands::{
        cluster::roster::{PROPOSAL_DAYS, report::RosterReport},
        review,
    },
    error::{Failure, code},
    io::output::{Report, count},
    ordering::{
        admin,
        advice::unsigned,
        caution, ordering,
        step::{self, Step, Taken},
        strict,
    },
    render::roster::describe_roster,
};
use quorate_client::{
    Operator,
    admin::{KeyAtRisk, RosterDraft},
    board::{Papers, Pending},
    custody::Identities,
    ordering::{Ordering, Receipt},
    renewal::{Awaits, Sequel, Upcoming},
};
use quorate_types::{Millis, NodeCard, NodeEntry, Roster};
use serde_json::json;
use std::time::Duration;

const CHECKING: &str = "checking what the renewal would affect";
const DELIVERING: &str = "bringing the roster to the nodes";

/// Drafts and signs the renewal that a card asks for.
pub(super) async fn propose(
    operator: &Operator,
    card: NodeCard,
    args: &ClusterRenew,
) -> Result<Option<Report>, Failure> {
    let identities = read_identities(operator).await?;
    let node = chosen(&identities, &card, args)?;
    refuse_open(&identities)?;
    let admin = admin(operator);
    let drafting = admin.draft_renewal(node.index, card);
    let (draft, without_spare) =
        told(operator, "having the nodes prove their shares and orders", drafting).await?;
    let delay = told(operator, CHECKING, delay(operator, node)).await;
    if !args.accept_no_spare {
        refuse_without_spare(&without_spare, delay.as_deref())?;
    }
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
    warnings.extend(delay(operator, &next.node).await);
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
    refuse_stuck(&sequel, args)?;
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

/// Until keys have moved, they lack the share of one node. A second renewal would take another.
fn refuse_open(identities: &Identities) -> Result<(), Failure> {
    let Some(open) = identities.open.iter().find(|open| !open.is_unconfirmed()) else {
        return Ok(());
    };
    let text = format!(
        "the renewal of {} is still open: {}. Finish it first: quorate cluster renew",
        open.old.node.name,
        open.lacking()
    );
    Err(Failure::with_code(code::REFUSED, text))
}

/// Names the other nodes that the move would wait for. It is only advice, so a coordinator's word does.
async fn delay(operator: &Operator, renewed: &NodeEntry) -> Option<String> {
    let (status, index) = (operator.status().await.ok()?, u32::from(renewed.index.get()));
    let away = status.nodes.iter().filter(|node| node.node != index && !node.is_serving());
    let away: Vec<&str> = away.map(|node| node.name.as_str()).collect();
    (!away.is_empty()).then(|| {
        format!(
            "THE MOVE WAITS for {}: a key needs all of its nodes to move, unless its terms \
             allow absences, and lacks the share of {} until then. Renew when all nodes serve, and \
             replace a lost one first",
            away.join(", "),
            renewed.name
        )
    })
}

pub(super) fn refuse_without_spare(
    versions: &[KeyAtRisk],
    delay: Option<&str>,
) -> Result<(), Failure> {
    if versions.is_empty() {
        return Ok(());
    }
    let named: Vec<_> = versions.iter().take(SHOWN).map(ToString::to_string).collect();
    let advice = match delay {
        Some(delay) => format!("{delay}; --accept-no-spare does not end that wait"),
        None => {
            "Bring back absent nodes (see quorate cluster status), or check the backup and add \
             --accept-no-spare"
                .to_owned()
        }
    };
    let text = format!(
        "until the move, the loss of one more node would stop {}: {}. {advice}",
        count(versions.len(), "key version", "key versions"),
        named.join(", ")
    );
    Err(Failure::with_code(code::REFUSED, text))
}

/// Stops before the roster if a version would lose the node's share, and keep the renewal open. A lost
/// node's share is gone already.
fn refuse_stuck(sequel: &Sequel, args: &ClusterRenew) -> Result<(), Failure> {
    let (reasons, fate) = if !sequel.misplaced.is_empty() {
        (
            &sequel.misplaced,
            "could not move to these nodes; quorate share reshare changes its terms",
        )
    } else if !sequel.immovable.is_empty() && !args.replacing {
        (&sequel.immovable, "would lose the node's share for good")
    } else if sequel.is_interrupted && !args.consent.accept_lost_keys {
        // The roster would go ahead, and the moves of the unread keys would not.
        let text = format!(
            "nothing is signed, since not every key could be read; run this command again:\n{}",
            stuck(sequel).join("\n")
        );
        return Err(Failure::with_code(code::NO_QUORUM, text));
    } else {
        return Ok(());
    };
    let text = format!(
        "nothing is signed, since {} {fate}:\n{}",
        count(reasons.len(), "key version", "key versions"),
        reasons[..reasons.len().min(SHOWN)].join("\n")
    );
    Err(Failure::with_code(code::REFUSED, text))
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
         another signer, with the code from the node's administrator: {command} --code CODE",
        pending.short_id()
    );
    strict::note(code::PENDING, &format!("the {noun} needs further signatures"));
    let json = json!({
        "done": false, "stage": "signatures", "node": node.index.get(),
        "order": pending.id.to_string(), "signatures": got, "needed": needed,
    });
    Report::new(text, json)
}
