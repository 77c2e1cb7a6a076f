//! Hands signed papers to the SDK's [`Ordering`] or to a file, and words what becomes of them.
//!
//! Commands build on this module; it knows none of them.

pub(crate) mod advice;
mod awaited;
pub(crate) mod checks;
pub(crate) mod compose;
pub(crate) mod effect;
pub(crate) mod inbox;
mod partial;
pub(crate) mod posting;
pub(crate) mod revision;
pub(crate) mod rollback;
pub(crate) mod step;
mod unfinished;

pub(crate) use self::{advice::with_options, revision::Revision, unfinished::Unfinished};

use self::step::{Step, Taken};
use crate::{
    context::{author, require_operator},
    error::Failure,
    io::{output::Render, text_file},
    render::{self, Before, ordered::Ordered},
};
use clap::Args;
use quorate_client::{
    CarriedOut, Consequence, Onset, Operator, OwnedKey,
    admin::Admin,
    board::Papers,
    ordering::{Ordering, Receipt},
};
use quorate_types::{Format, Millis, Order, SignedOrder, armor::Title};
use serde_json::{Value, json};
use std::{
    path::{Path, PathBuf},
    time::Duration,
};

/// Options of every command that creates an order.
#[derive(Debug, Default, Args)]
pub(crate) struct OrderOut {
    /// Write the signed order to this file for other operators, instead of proposing or submitting it
    #[arg(long, value_name = "FILE")]
    pub(crate) order_out: Option<PathBuf>,
    /// Days until an unapplied order expires
    #[arg(long, default_value_t = 7, value_parser = clap::value_parser!(u64).range(1..=30))]
    #[arg(value_name = "N")]
    pub(crate) order_days: u64,
}

/// The outcome of a command that creates an order.
#[derive(Debug)]
pub enum Fate {
    /// The order is in the inbox or in a file, for other operators. The text describes it and the next
    /// step.
    Written(String),
    /// The cluster carried the order out.
    Done(CarriedOut),
}

/// Signs a drafted order. Writes it to `--order-out` if that is given, and submits it otherwise.
///
/// # Errors
/// Fails if the order is invalid or refused.
pub(crate) async fn give(
    operator: &Operator,
    order: &Order,
    out: &OrderOut,
) -> Result<Fate, Failure> {
    carry_out(operator, order, &sign(operator, order)?, out, None).await
}

/// Returns the SDK's administration, with its notices on stderr.
pub(crate) fn admin(operator: &Operator) -> Admin<'_> {
    Admin::new(operator).on_notice(&advice::tell)
}

/// Returns [`admin`] for drafts that last as `--order-days` says.
pub(crate) fn drafter<'a>(operator: &'a Operator, out: &OrderOut) -> Admin<'a> {
    admin(operator).order_life(life(out))
}

/// Returns the SDK's path of papers, with its notices on stderr.
pub(crate) fn ordering(operator: &Operator) -> Ordering<'_> {
    Ordering::new(operator).on_notice(&advice::tell)
}

/// Where an author's papers have gone.
pub(crate) enum Handed {
    /// To a file or the inbox. The text names the next step.
    Left(String),
    Submitted(Box<Taken>),
}

/// Writes the papers that a command has just signed to `--order-out`, or else advances them.
/// `instead` tells how to write files if the inbox fails.
pub(crate) async fn hand_on(
    operator: &Operator,
    papers: &Papers,
    out: &OrderOut,
    instead: &str,
) -> Result<Handed, Failure> {
    // A home that has never seen the owner's rule leaves this to the next signer and the nodes.
    if (matches!(papers, Papers::Posting(_)) || operator.client().known_owner_rule().is_some())
        && let Some(objection) = Box::pin(operator.owner_objection(papers)).await
    {
        return Err(Failure::usage(objection));
    }
    let quorum = operator.cluster().roster().quorum;
    if let Some(file) = &out.order_out {
        write(file, papers)?;
        let next = match papers {
            Papers::Roster(_) if quorum == 1 => "quorate cluster submit",
            Papers::Roster(_) => "quorate cluster sign, then quorate cluster submit",
            Papers::Backup(_) => "quorate backup sign, then quorate backup submit",
            _ => "quorate order sign, then quorate order submit",
        };
        return Ok(Handed::Left(format!("written to {}; next: {next}", file.display())));
    }
    let ordering = ordering(operator).just_drafted().proposal_life(life(out));
    let mut taken = step::take(ordering, papers, Step::Advance).await;
    if let Receipt::Inbox(pending) = &taken.receipt {
        let (got, needed, id) = (pending.signers.len(), pending.needed, pending.short_id());
        return Ok(Handed::Left(format!(
            "proposed, and signed by {got} of {needed}; next, by another operator: quorate order \
             approve {id}"
        )));
    }
    if !matches!(papers, Papers::Posting(_)) {
        let is_operator = require_operator(operator).is_ok();
        let reword = |cause: &str| advice::not_given(cause, quorum, is_operator, instead);
        taken.failure = taken.failure.map(|failure| failure.reworded(reword));
    }
    Ok(Handed::Submitted(Box::new(taken)))
}

/// Tells an author who loses what, before the papers leave this process.
pub(crate) async fn caution(operator: &Operator, papers: &Papers) {
    if author::is_wrong_home() {
        return;
    }
    // An author who needs no other signer submits the papers, and its proof counts these keys anyway.
    let has_successor = operator.cluster().roster().quorum > 1;
    let report = async { if has_successor { operator.report_unheard(papers).await } else { None } };
    let (losses, unheard) = tokio::join!(Box::pin(operator.consequences(papers)), Box::pin(report));
    warn_of(operator, &losses);
    unheard.into_iter().for_each(|warning| eprintln!("warning: {warning}"));
}

/// Prints losses. Another home cannot read what decides most of them, and leaves that to the signers.
pub(crate) fn warn_of(operator: &Operator, consequences: &[Consequence]) {
    let is_operator = require_operator(operator).is_ok();
    for consequence in consequences.iter().filter(|c| is_operator || c.when != Onset::Unknown) {
        eprintln!("warning: {consequence}");
    }
}

/// Does [`hand_on`] for a set of orders, after the warnings for their author.
pub(crate) async fn hand_on_orders(
    operator: &Operator,
    orders: Vec<SignedOrder>,
    out: &OrderOut,
    instead: &str,
) -> Result<Handed, Failure> {
    let papers = Papers::Orders(orders);
    caution(operator, &papers).await;
    if (out.order_out.is_some() || inbox::is_needed(operator, out))
        && let Some(warning) = ordering(operator).expiry_warning(&papers).await
    {
        eprintln!("warning: {warning}");
    }
    hand_on(operator, &papers, out, instead).await
}

/// Hands on one signed order, and describes it if others have to sign.
pub(crate) async fn carry_out(
    operator: &Operator,
    order: &Order,
    signed: &SignedOrder,
    out: &OrderOut,
    before: Option<&Before>,
) -> Result<Fate, Failure> {
    match hand_on_orders(operator, vec![signed.clone()], out, "--order-out FILE").await? {
        Handed::Left(next) => {
            let (lines, _) = render::order_after(order, &operator.cluster(), before);
            Ok(Fate::Written(format!("{}\n{next}", lines.join("\n"))))
        }
        Handed::Submitted(taken) => result(taken.whole()?, 0).map(Fate::Done),
    }
}

/// Returns the result of the order at this position of a submitted set.
fn result(receipt: Receipt, position: usize) -> Result<CarriedOut, Failure> {
    let Receipt::Orders(results) = receipt else { return Err(unexpected()) };
    results.into_iter().nth(position).flatten().ok_or_else(unexpected)
}

/// The failure for a receipt that does not fit its papers.
pub(crate) fn unexpected() -> Failure {
    Failure::new("the order was applied, with an unexpected result")
}

/// Adds this operator's signature to a drafted order.
///
/// # Errors
/// Fails if the order breaks a rule.
pub(crate) fn sign(operator: &Operator, order: &Order) -> Result<SignedOrder, Failure> {
    Ok(admin(operator).sign(order)?)
}

/// Returns the time for which an order can be submitted.
pub(crate) fn life(out: &OrderOut) -> Duration {
    Duration::from_millis(out.order_days.saturating_mul(Millis::DAY))
}

/// Submits the order of an import, and deals the key.
pub(crate) async fn deal(
    operator: &Operator,
    order: &SignedOrder,
    key: &OwnedKey,
) -> Result<CarriedOut, Failure> {
    let papers = Papers::Orders(vec![order.clone()]);
    result(step::take(ordering(operator).importing(key), &papers, Step::Submit).await.whole()?, 0)
}

/// Names the nodes that the coordinator blames. A ceremony can succeed without them, so nothing
/// else would.
pub(crate) fn warn_of_culprits(operator: &Operator, blames: &[(quorate_types::NodeIndex, String)]) {
    for (node, offence) in blames {
        let node = render::node(operator.cluster().roster(), *node);
        eprintln!(
            "warning: the coordinator says that {node} broke the ceremony's rules: {offence}"
        );
    }
}

/// Reads an order's file without verifying its signatures.
pub(crate) fn read(file: &Path) -> Result<(SignedOrder, Order), Failure> {
    let signed: SignedOrder = text_file::read_armored(Title::ORDER, file)?;
    let order = Order::from_bytes(&signed.0.body)
        .map_err(|e| Failure::verification(format!("{}: {e}", file.display())))?;
    Ok((signed, order))
}

/// Writes papers that are no set to the file for their next signer.
pub(crate) fn write(file: &Path, papers: &Papers) -> Result<(), Failure> {
    effect::note_unsubmitted(papers, None);
    text_file::write(file, &papers.to_texts().concat())
}

/// Writes papers back to the file that they were read from, and keeps the rest of that file.
pub(crate) fn rewrite(file: &Path, papers: &Papers) -> Result<(), Failure> {
    effect::note_unsubmitted(papers, None);
    text_file::update(file, &papers.to_texts().concat())
}

/// Reports the fate of an order, with the text `done` if it was carried out.
pub(crate) fn report_fate(fate: Fate, done: String) -> Ordered<Done> {
    match fate {
        Fate::Written(text) => Ordered::Pending(text),
        Fate::Done(_) => Ordered::Done(Done(done)),
    }
}

/// The report of an order that is in effect, and of which programs need no details.
pub(crate) struct Done(pub(crate) String);

impl Render for Done {
    fn text(&self) -> String {
        self.0.clone()
    }

    fn json(&self) -> Value {
        json!({ "done": true })
    }
}
