//! The text that a signer reads, and the signing of a file, for every kind of papers.

pub(crate) mod brief;
pub(crate) mod seal;
pub(crate) mod summary;

use self::summary::Summary;
use super::{backup::describe, schedules::Ending};
use crate::{
    error::Failure,
    io::{
        output::{Render, Report},
        prompt::confirmed,
    },
    ordering::{advice::unsigned, rewrite},
    render::{self, Before, history::Explanation, roster::describe_roster, rotation},
};
use quorate_client::{
    Operator,
    board::{Papers, renewed},
    ordering::{Ordering, Review, ReviewedOrder},
};
use quorate_control::replay::Replay;
use quorate_types::Cluster;
use serde_json::{Value, json};
use std::path::Path;

/// Shows papers to their signer, asks, and writes them back to their file with the signature.
pub(crate) async fn sign_file(
    ordering: Ordering<'_>,
    papers: Papers,
    file: &Path,
    yes: bool,
) -> Result<Report, Failure> {
    let operator = ordering.operator();
    let review = ordering.signable(ordering.review(papers).await).map_err(unsigned)?;
    let version = review.roster().map(|draft| draft.roster().version);
    let question = if version.is_some() { "Sign this roster" } else { "Sign this order" };
    ask(&lines(Some(operator), &review).await, question, yes)?;
    let papers = ordering.sign(review)?;
    rewrite(file, &papers)?;
    let (signers, needed) = papers.signers(&operator.cluster());
    let json = json!({ "signatures": signers.len(), "needed": needed });
    let mut report = Report::new(format!("signed: {} of {needed}", signers.len()), json);
    if let Some(version) = version {
        report.text = format!("roster version {version} {}", report.text);
        report.json["version"] = version.into();
    }
    Ok(report)
}

/// Prints a review, even with `--yes`, so that a script's log records what it signed.
pub(crate) fn ask(lines: &[String], question: &str, yes: bool) -> Result<(), Failure> {
    eprintln!("{}", lines.join("\n"));
    let agrees = yes || confirmed(&format!("{question}? [y/N] "))?;
    if agrees { Ok(()) } else { Err(Failure::new("not signed")) }
}

/// Describes papers beside the state that they change, and ends with who loses what.
pub(crate) async fn lines(operator: Option<&Operator>, review: &Review) -> Vec<String> {
    with_traffic(operator, review).await.0
}

/// Does [`lines`], and also returns the replay of logged requests as JSON.
pub(crate) async fn with_traffic(
    operator: Option<&Operator>,
    review: &Review,
) -> (Vec<String>, Value) {
    let (cluster, replay) = (&review.cluster, review.replay.as_deref().cloned());
    let (traffic, json) = traffic(operator, replay).await;
    let mut lines = match (review.papers(), review.roster().zip(operator)) {
        (papers, _) if papers.are_moves() => {
            Summary::new(review).text().lines().map(str::to_owned).collect()
        }
        (Papers::Plan(_), _) if review.gaps.is_empty() => {
            let [rows, traffic] = [&review.rows, &traffic].map(|rows| render::diff::lines(rows));
            return ([rows, traffic, cautions(review)].concat(), json);
        }
        (Papers::Orders(_), _) => review.orders.iter().flat_map(|o| order(o, review)).collect(),
        (Papers::Backup(proposal), _) => {
            let mut lines = describe::order(proposal, review.replaces.as_ref(), cluster);
            lines.extend(proposal.order().generation.as_ref().map(|_| CARDS.into()));
            lines
        }
        (_, Some((draft, operator))) => {
            let mut lines = describe_roster(draft.follows(), draft.roster());
            lines.extend(Ending::for_roster(operator, draft.roster()).await.warning());
            lines.extend(seal::describe(draft.seal(), cluster.roster()));
            lines.extend(renewed(draft.follows().roster(), draft.roster()).map(|node| {
                format!(
                    "warning: only the administrator of {name} can tell you that this identity is \
                     theirs. For a renewal, sign with their code instead, which also signs the moves: \
                     quorate cluster renew {name} --code CODE; for an invited machine: quorate cluster \
                     replace {name} --code CODE",
                    name = node.name
                )
            }));
            lines
        }
        (papers, None) => content(papers, cluster),
    };
    lines.extend(review.lifts.iter().map(|(hash, freeze)| match freeze {
        Some(freeze) => format!("  LIFTS         {}", freeze.line()),
        None => format!("  no node that answers obeys freeze {} any more", hash.short()),
    }));
    lines.extend(render::diff::fields(&[rows(review), traffic].concat()));
    lines.extend(cautions(review));
    (lines, json)
}

/// Replays recent requests against a restriction, and returns the rows and the JSON of the result.
pub(crate) async fn traffic(
    operator: Option<&Operator>,
    replay: Option<Replay>,
) -> (Vec<render::diff::Row>, Value) {
    let Some((operator, replay)) = operator.zip(replay) else { return Default::default() };
    let replay = Box::pin(operator.replay(replay)).await;
    (replay.rows(), replay.json())
}

/// Returns the before-and-after of a review, and what it leaves out.
pub(crate) fn rows(review: &Review) -> Vec<render::diff::Row> {
    [&review.rows[..], &review.gaps].concat()
}

pub(crate) fn cautions(review: &Review) -> Vec<String> {
    let consequences = review.consequences.iter().map(ToString::to_string);
    let orders = Vec::from_iter(review.papers().each_order());
    let versions = orders.iter().filter_map(|order| rotation::further_version(&order.action));
    review
        .warnings
        .iter()
        .cloned()
        .chain(consequences)
        .chain(rotation::warnings(versions))
        .map(|text| format!("warning: {text}"))
        .collect()
}

/// Describes papers alone.
pub(crate) fn content(papers: &Papers, cluster: &Cluster) -> Vec<String> {
    match papers {
        Papers::Orders(_) => {
            papers.each_order().flat_map(|o| render::order_after(&o, cluster, None).0).collect()
        }
        Papers::Roster(chain) => vec![format!("ROSTER version {}", chain.0.len())],
        Papers::Backup(proposal) => describe::order(proposal, None, cluster),
        Papers::Posting(posting) => render::postings::lines(posting, cluster),
        Papers::Plan(steps) => {
            steps.iter().flat_map(|step| content(&step.papers, cluster)).collect()
        }
        _ => vec!["an order of a kind that this command cannot show: do not sign it".into()],
    }
}

fn order(reviewed: &ReviewedOrder, review: &Review) -> Vec<String> {
    let (ReviewedOrder { order, hash, grants, .. }, cluster) = (reviewed, &review.cluster);
    let (mut lines, _) =
        render::order_after(order, cluster, Before::from_review(reviewed).as_ref());
    if let Some(Ok(access)) = grants {
        let text = render::under_access(&lines.join("\n"), order, access);
        lines = text.lines().map(str::to_owned).collect();
    }
    match &review.past {
        _ if !reviewed.needs_past() => {}
        Ok(past) => lines.extend(Explanation::new(order, past, cluster).lines()),
        Err(why) => lines.push(format!("  changes       unknown: {why}")),
    }
    lines.extend(grants.iter().flat_map(|before| render::access::against(before, order, hash)));
    lines.push(format!("  hash          {hash}"));
    lines
}

/// The advice for the signer of an order that names custodians.
const CARDS: &str = "Anybody can make a card: have each custodian tell you the digits of the seed.";
