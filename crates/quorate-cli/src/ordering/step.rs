//! Has the SDK take one step of any papers, shows its progress, and turns its state into an exit code.

use super::{
    advice,
    awaited::{self, Unreached},
    effect, ordering, partial, warn_of_culprits,
};
use crate::{
    error::{Failure, code},
    io::{output::Progress, pace::progress_line},
};
use quorate_client::{
    Operator,
    admin::Notice,
    board::{Papers, Pending},
    ordering::{Ordering, OrderingError, Outcome, Receipt, Review, State},
};
use quorate_host::sync::lock;
use quorate_types::{SignedOrder, VerifiedOrder, authority::proof::stated_effect};
use std::sync::Mutex;

/// A call of [`Ordering`].
pub(crate) enum Step<'a> {
    Advance,
    Submit,
    SubmitMany { orders: &'a [SignedOrder], at_once: usize },
    Approve(&'a Pending, Box<Review>),
}

/// What a step has achieved, and the failure with which the command ends.
pub(crate) struct Taken {
    pub(crate) receipt: Receipt,
    pub(crate) failure: Option<Failure>,
    /// Whether signed papers may not act yet, although the command need not fail.
    pub(super) is_held_back: bool,
    /// Whether the orders are carried out, although the command fails.
    pub(crate) is_spent: bool,
}

pub(crate) async fn take(ordering: Ordering<'_>, papers: &Papers, step: Step<'_>) -> Taken {
    let operator = ordering.operator();
    let (line, keys) = (Mutex::new(Progress::new()), Mutex::new(progress_line("keys")));
    let unreached = Unreached::default();
    let on_step = |step: &quorate_client::Progress| show(step, &mut lock(&line), &unreached);
    let on_key = |progress| (*lock(&keys))(progress);
    let on_notice = |notice: &Notice| {
        lock(&line).clear();
        match notice {
            Notice::Blamed(node, what) => warn_of_culprits(operator, &[(*node, what.clone())]),
            _ => advice::tell(notice),
        }
    };
    let ordering = ordering.on_notice(&on_notice).on_progress(&on_step, &on_key);
    let taken = Box::pin(async {
        let outcome = match step {
            Step::Advance => ordering.advance(papers).await,
            Step::Submit => ordering.submit(papers).await,
            Step::SubmitMany { orders, at_once } => ordering.submit_many(orders, at_once).await,
            Step::Approve(pending, review) => ordering.approve(pending, *review).await,
        };
        match outcome {
            Ok(outcome) => Taken::new(operator, papers, outcome),
            Err(e) => Taken {
                receipt: Receipt::None,
                failure: Some(advice::failure(e, operator)),
                is_held_back: false,
                is_spent: false,
            },
        }
    });
    let mut taken = awaited::outcome(operator, papers, &unreached, taken).await;
    if let Receipt::Plan { unfinished, .. } = &taken.receipt
        && let Some(failure) = taken.failure.take_if(|failure| failure.code != code::WAITING)
    {
        let explained = partial::explain(operator, papers, unfinished, failure);
        taken.failure = Some(Box::pin(explained).await);
    }
    taken
}

fn show(step: &quorate_client::Progress, line: &mut Progress, unreached: &Unreached) {
    // Later steps also list the nodes that are merely still computing.
    if step.step == "deliver" {
        unreached.set(&step.waiting_for);
    }
    let mut text = format!("{} {} of {}", step.step, step.done, step.of);
    // At the start of a step every node is awaited, which is not worth showing.
    if !step.waiting_for.is_empty() && step.done > 0 {
        let nodes: Vec<String> = step.waiting_for.iter().map(ToString::to_string).collect();
        text += &format!(", waiting for node {}", nodes.join(", "));
    }
    line.show(&text);
    // The order has succeeded, but the operator must learn which nodes missed it.
    if step.step == "done" && !step.message.is_empty() {
        line.clear();
        eprintln!("{}", step.message);
    }
}

impl Taken {
    pub(super) fn new(operator: &Operator, papers: &Papers, outcome: Outcome) -> Self {
        let is_held_back =
            matches!(outcome.state, State::Waiting(_) | State::Stalled(_) | State::Unproven);
        let is_spent =
            matches!(outcome.state, State::Incomplete(OrderingError::TargetMissed { .. }));
        let failure = exit(operator, papers, outcome.state, &outcome.receipt).err();
        Self { receipt: outcome.receipt, failure, is_held_back, is_spent }
    }

    /// Returns the receipt, unless any part has failed or waits.
    pub(crate) fn whole(self) -> Result<Receipt, Failure> {
        self.failure.map_or(Ok(self.receipt), Err)
    }
}

/// The one table from states to exit codes. After what it only notes, the command still reports.
fn exit(
    operator: &Operator,
    papers: &Papers,
    state: State,
    receipt: &Receipt,
) -> Result<(), Failure> {
    match (state, receipt) {
        (State::InEffect, _) => {}
        (State::Proposed, Receipt::Inbox(entry)) => {
            effect::note_unsubmitted(papers, Some(entry.short_id()))
        }
        (State::Proposed, Receipt::Posting(posted)) => {
            effect::note_unsubmitted(papers, Some(posted.posting.hash().to_string()));
        }
        (State::Waiting(text), Receipt::Plan { left, .. }) => {
            let rest = if *left > 0 {
                "; the rest follows when any operator runs quorate apply after that"
            } else {
                ""
            };
            let (first, all) = (
                text.lines().next().unwrap_or_default(),
                "quorate order waiting lists all that waits",
            );
            return Err(Failure::with_code(code::WAITING, format!("{first}\n{all}{rest}")));
        }
        // The report of a rule names the nodes that hold it, and its ID.
        (State::Waiting(text), Receipt::Posting(_)) => effect::note(code::WAITING, &text),
        (State::Waiting(text), _) => return Err(Failure::with_code(code::WAITING, text)),
        (State::Stalled(why), _) => effect::note(code::PENDING, &format!("not in effect: {why}")),
        (State::Incomplete(error), _) => return Err(advice::failure(error, operator)),
        _ => effect::note(
            code::NO_QUORUM,
            "it is submitted, and the nodes have not proven its effect",
        ),
    }
    Ok(())
}

/// Succeeds if an earlier order is in effect, and submits it again if too few nodes hold it.
pub(crate) async fn complete(operator: &Operator, order: &VerifiedOrder) -> Result<(), Failure> {
    let state = ordering(operator).complete(order).await?;
    exit(operator, &Papers::Orders(vec![order.signed().clone()]), state, &Receipt::None)
}

/// Completes the order that has already taken away what a command names, in case it lacks its proof.
pub(crate) async fn complete_withdrawal(
    operator: &Operator,
    order: Option<&VerifiedOrder>,
) -> Result<(), Failure> {
    let stated = |order: &VerifiedOrder| stated_effect(order.order());
    match order.filter(|order| stated(order).withdraws || stated(order).cancels) {
        Some(order) if !operator.accepts_unproven() => complete(operator, order).await,
        _ => Ok(()),
    }
}
