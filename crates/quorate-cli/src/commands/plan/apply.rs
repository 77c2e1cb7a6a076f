//! `quorate apply`: takes the next step toward a file, whichever that is.

use super::{Difference, FILE, describe, file::Source};
use crate::{
    commands::{
        order::{approve::carry_on, submit},
        review,
    },
    context::{Context, require_operator},
    failure::{Failure, code},
    io::output::{Report, joined},
    ordering::{advice::unsigned, ordering, step::Step, strict},
    render,
};
use clap::Args;
use quorate_client::{
    Operator,
    board::{Inbox, Papers, Pending, Stage},
};
use serde_json::json;
use std::path::PathBuf;

/// The most times that one run continues signed plans: once, and once after each of a plan's two waits.
const MAX_PASSES: usize = 3;

#[derive(Debug, Default, Args)]
pub(crate) struct Apply {
    /// The file that states the cluster
    #[arg(default_value = FILE)]
    file: PathBuf,
    /// Do not ask for confirmation
    #[arg(long)]
    yes: bool,
}

pub(crate) async fn apply(cx: &Context, args: &Apply) -> Result<Report, Failure> {
    let source = Source::read(&args.file)?;
    let operator = cx.operator()?;
    let mut passes = 0;
    let (plans, difference) = loop {
        passes += 1;
        let mut plans = Inbox::new(&operator).list().await?.orders;
        require_operator(&operator)?;
        plans.retain(|pending| matches!(pending.papers, Papers::Plan(_)));
        let mut waits = false;
        for signed in plans.iter().filter(|pending| pending.stage == Stage::Ready) {
            waits |= Box::pin(resume(cx, &operator, signed)).await?;
        }
        let difference = Box::pin(Difference::find(&operator, &source, true)).await?;
        // A wait may have ended just now. The rest of that plan is signed, and must not be proposed again.
        let may_go_on =
            waits && !difference.state.has_queued_steps() && !difference.draft.steps.is_empty();
        if !may_go_on || passes == MAX_PASSES {
            break (plans, difference);
        }
    };
    if difference.draft.steps.is_empty() {
        match (difference.state.waiting.is_empty(), difference.drift()) {
            (_, None) => {}
            (false, Some(drift)) => strict::note(code::WAITING, &drift),
            (true, Some(drift)) => strict::note(code::PENDING, &drift),
        }
        let (report, done) = (difference.report(), json!({ "done": difference.drift().is_none() }));
        return Ok(Report { json: joined([report.json, done]), ..report });
    }
    for open in plans.iter().filter(|pending| pending.stage == Stage::Open) {
        if difference.rows_of(open) != difference.rows {
            eprintln!(
                "note: plan {} awaits signatures, and differs from this file",
                open.short_id()
            );
        } else if let Some(report) =
            Box::pin(join(cx, &operator, open, &difference, args.yes)).await?
        {
            return Ok(report);
        }
    }
    Box::pin(propose(cx, &operator, difference, args.yes)).await
}

/// Continues a plan that has its signatures, and returns whether it cools off. One that the cluster has
/// overtaken is left behind.
async fn resume(cx: &Context, operator: &Operator, plan: &Pending) -> Result<bool, Failure> {
    let (ordering, id) = (ordering(operator), plan.short_id());
    eprintln!("continuing plan {id}, which has its signatures");
    let attempt = || async move {
        let review = ordering.review_pending(plan).await.map_err(unsigned)?;
        Ok::<_, Failure>(Box::pin(carry_on(cx, ordering, plan, Box::new(review))).await)
    };
    let mut result = attempt().await?;
    // A coordinator may have submitted a due order of the plan while this run repeated the one before it.
    if result.as_ref().is_err_and(|f| ![code::WAITING, code::NO_QUORUM].contains(&f.code)) {
        result = attempt().await?;
    }
    match result {
        // What cools off must not hold up a new withdrawal.
        Err(failure) if failure.code == code::WAITING => Ok(true),
        Err(failure) if failure.code != code::NO_QUORUM => {
            let why = failure.to_string();
            let why = why.split("; `quorate order approve").next().unwrap_or_default();
            eprintln!("warning: plan {id} cannot go on, so what is left is planned anew: {why}");
            eprintln!("its author takes it off the list: quorate order reject {id} --reason TEXT");
            Ok(false)
        }
        result => result.map(|_| false),
    }
}

/// Approves a proposed plan that does what this file asks for. Returns `None` if it is stale.
async fn join(
    cx: &Context,
    operator: &Operator,
    plan: &Pending,
    difference: &Difference,
    yes: bool,
) -> Result<Option<Report>, Failure> {
    let ordering = ordering(operator);
    let Ok(review) = ordering.review_pending(plan).await else { return Ok(None) };
    if plan.signers.contains(&operator.identity().public()) {
        strict::note_unsubmitted(&plan.papers, Some(plan.short_id()));
        return Ok(Some(submit::standing(plan, &review.cluster)));
    }
    let mut lines =
        [describe::lines(&difference.rows), difference.notes(), review::cautions(&review)].concat();
    lines.push(format!("PLAN {} does exactly this, as your file states it", plan.short_id()));
    lines.extend(render::inbox::standing(plan, &review.cluster));
    lines.pop();
    review::ask(&lines, "Approve it", yes)?;
    carry_on(cx, ordering, plan, Box::new(review)).await.map(Some)
}

async fn propose(
    cx: &Context,
    operator: &Operator,
    difference: Difference,
    yes: bool,
) -> Result<Report, Failure> {
    let ordering = ordering(operator).proposal_life(difference.draft.life);
    let review = ordering.review(Papers::Plan(difference.draft.steps.clone())).await;
    let review = ordering.signable(review).map_err(unsigned)?;
    let lines =
        [describe::lines(&difference.rows), difference.notes(), review::cautions(&review)].concat();
    review::ask(&lines, "Sign this plan", yes)?;
    submit::take(cx, ordering, &ordering.sign(review)?, Step::Advance).await
}
