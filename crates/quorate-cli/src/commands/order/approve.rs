//! `quorate order approve|reject`: an operator's answer to an order in the inbox.

use super::pending::note_partial_view;
use super::submit::{self, standing};
use crate::{
    commands::{
        cluster::roster::{Dropping, Losing},
        plan, review,
    },
    context::Context,
    error::Failure,
    io::output::{Report, joined},
    ordering::{advice::unsigned, ordering, rollback, step::Step},
    render,
};
use clap::Args;
use quorate_client::{
    Operator,
    board::{Inbox, Papers, Pending},
    ordering::{Ordering, Review},
};
use serde_json::json;

/// The fewest digits of an ID with `--yes`, where nobody sees that a typo has hit another order.
const BLIND_DIGITS: usize = 8;

#[derive(Debug, Default, Args)]
pub(crate) struct OrderApprove {
    /// The order's ID from `order pending`: at least 4 digits, and 8 with --yes
    pub(crate) id: String,
    /// Do not ask for confirmation
    #[arg(long)]
    pub(crate) yes: bool,
    #[command(flatten)]
    pub(crate) losing: Losing,
    /// For a roster: invalidate the orders that leaving operators have signed since it was written
    #[arg(long)]
    pub(crate) void_late_orders: bool,
    #[command(flatten)]
    pub(crate) dropping: Dropping,
    /// For a plan: sign only if it leads to the state that this file asks for
    #[arg(long, value_name = "FILE")]
    pub(crate) file: Option<std::path::PathBuf>,
}

pub(crate) async fn approve(cx: &Context, args: &OrderApprove) -> Result<Report, Failure> {
    if args.yes && args.id.len() < BLIND_DIGITS {
        return Err(Failure::usage(format!("with --yes, give {BLIND_DIGITS} digits of the ID")));
    }
    let operator = cx.operator()?;
    let found = Inbox::new(&operator).find_on_board(&args.id).await;
    let (pending, board) = found.inspect_err(|_| note_partial_view(&operator))?;
    let observation = match &args.file {
        Some(file) => Some(Box::pin(plan::require_match(&operator, &pending, file)).await?),
        None => None,
    };
    let mut consent = args.losing.consent();
    consent.void_late_orders = args.void_late_orders;
    let dropping = args.dropping.consent();
    let ordering = ordering(&operator).consent(consent).fork_consent(&dropping).having_read(&board);
    let ordering = observation.as_ref().map_or(ordering, |seen| ordering.observed(seen));
    let (review, mut lines) = read(ordering, &pending).await?;
    if !pending.is_signed() && pending.signers.contains(&operator.identity().public()) {
        lines.push(
            "note: it has your signature already, and waits for that of somebody else".into(),
        );
    }
    // Without the nodes' answer it is only submitted again, and the review has said so.
    let signed = pending.papers.signed_orders().filter(|_| pending.is_signed()).cloned().collect();
    let rollbacks = Box::pin(operator.rollbacks(&board, signed)).await.unwrap_or_default();
    let rollbacks = rollback::awaiting(&operator, rollbacks);
    let signs = !pending.is_signed() || !rollbacks.is_empty();
    review::ask(&lines, if signs { "Sign this" } else { "Submit it" }, args.yes)?;
    rollback::sign(&operator, rollbacks).await?;
    carry_on(cx, ordering, &pending, review).await
}

/// Returns the review of an entry that this home may sign, and all that its signer must read.
pub(crate) async fn read(
    ordering: Ordering<'_>,
    pending: &Pending,
) -> Result<(Box<Review>, Vec<String>), Failure> {
    let review = Box::new(ordering.review_pending(pending).await.map_err(unsigned)?);
    if let Some(lines) = review::brief::lines(pending, &review) {
        return Ok((review, lines));
    }
    let mut lines = review::lines(Some(ordering.operator()), &review).await;
    lines.push(format!("PENDING ORDER {}", pending.short_id()));
    lines.extend(render::inbox::standing(pending, &review.cluster));
    // The last line names this command.
    lines.pop();
    Ok((review, lines))
}

/// Signs the reviewed bytes, and submits them if that completes the signatures.
pub(crate) async fn carry_on(
    cx: &Context,
    ordering: Ordering<'_>,
    pending: &Pending,
    review: Box<Review>,
) -> Result<Report, Failure> {
    let step = Step::Approve(pending, review);
    let report = submit::take(cx, ordering, &pending.papers, step).await?;
    Ok(Report { json: joined([report.json, json!({ "order": pending.id.to_string() })]), ..report })
}

#[derive(Debug, Default, Args)]
pub(crate) struct OrderReject {
    /// The order's ID from `order pending`, at least 4 digits
    pub(crate) id: String,
    /// The reason, which the other operators read (at most 200 bytes)
    #[arg(long, value_name = "TEXT")]
    pub(crate) reason: String,
}

pub(crate) async fn reject(cx: &Context, args: &OrderReject) -> Result<Report, Failure> {
    let operator = cx.operator()?;
    let found = Inbox::new(&operator).find(&args.id).await;
    let pending = found.inspect_err(|_| note_partial_view(&operator))?;
    sign_rejection(&operator, &pending, &args.reason).await
}

/// Rejects an order, and says what that does not undo.
pub(crate) async fn sign_rejection(
    operator: &Operator,
    before: &Pending,
    reason: &str,
) -> Result<Report, Failure> {
    let after = Inbox::new(operator).reject(before, reason).await?;
    if matches!(before.papers, Papers::Posting(_)) && !before.is_use() {
        eprintln!(
            "note: what it does without a quorum goes on; `quorate freeze lift` ends a freeze"
        );
    }
    if before.is_signed()
        && before.orders().iter().any(|o| matches!(o.action, quorate_types::Action::Reshare(_)))
    {
        eprintln!(
            "note: nodes keep a reshare that was submitted, even if its ceremony has failed, and the \
             refresh rule finishes it. `quorate share status KEY` shows that; to go back, order the \
             present nodes and threshold with `quorate share reshare`"
        );
    }
    if before.signers.contains(&operator.identity().public()) && !before.is_use() {
        let end = render::time(before.expires_at);
        eprintln!("note: whoever has copied your signature can use it until {end}");
    }
    Ok(standing(&after, &operator.cluster()))
}
