//! `quorate apply`: continues, approves or proposes the plan of a file, whichever is next.

use super::{FILE, compare, read, report};
use crate::{
    commands::{
        order::{approve::carry_on, submit},
        review,
    },
    context::{Context, require_operator},
    error::{Failure, code},
    io::output::{Report, joined},
    ordering::{
        advice::{self, unsigned},
        effect, ordering, rollback,
        step::Step,
    },
    render,
};
use clap::Args;
use quorate_client::{
    Operator,
    board::{Pending, Rollback},
    ordering::{Ordering, Review},
    planning::{Comparison, Retirement},
};
use quorate_control::{
    desired::{RemarkKind, Source},
    plan::{Phase, Plan},
};
use quorate_crypto::PublicKey;
use quorate_types::Hash;
use serde_json::json;
use std::{
    cmp::Reverse,
    path::{Path, PathBuf},
};

#[derive(Debug, Default, Args)]
pub(crate) struct Apply {
    /// The file that describes the desired state of the cluster
    #[arg(default_value = FILE)]
    file: PathBuf,
    /// Do not ask for confirmation
    #[arg(long)]
    yes: bool,
}

pub(crate) async fn apply(cx: &Context, args: &Apply) -> Result<Report, Failure> {
    let source = read(&args.file)?;
    let operator = cx.operator()?;
    let (comparison, failure) = Box::pin(resume(cx, &operator, &source)).await?;
    comparison
        .plan
        .unfinished
        .iter()
        .filter_map(report::passed_over)
        .for_each(|note| eprintln!("{note}"));
    reject(&comparison, own_leftovers(&comparison, &operator)).await;
    let ordering = ordering(&operator).observed(&comparison.observation);
    let mut run = Run {
        cx,
        ordering,
        comparison: &comparison,
        retirement: comparison.retirement(),
        yes: args.yes,
    };
    let mut has_changes = comparison.plan.proposed().next().is_some();
    match comparison.matching().filter(|plan| plan.is_signed()).last().zip(failure) {
        Some((_, failure)) if failure.code == code::WAITING => has_changes = false,
        // New papers would fail alike while a node is offline. A restriction may have failed for another reason.
        Some((_, failure)) if is_outage(&comparison, &failure) && !comparison.plan.restricts() => {
            run.stop().await?;
            let creates = comparison.plan.proposed().any(|item| item.phase == Phase::Create);
            let hint =
                if creates { "\nfor a new key, the file can state allow_absent" } else { "" };
            return Err(failure.reworded(|why| format!("{why}{hint}")));
        }
        Some((plan, failure)) => {
            eprintln!(
                "warning: plan {} cannot go on, so what is left is planned anew: {failure}",
                plan.short_id()
            );
            run.retirement.plans.push(plan);
        }
        None => {}
    }
    let report = if has_changes {
        // Noted first, so that a missing signature or a wait takes its place.
        if comparison.drift().is_some_and(|drift| drift.by_hand + drift.unlisted > 0) {
            let text = "the plan leaves the differences that it marks BY HAND or UNLISTED";
            effect::note(code::PENDING, text);
        }
        let mut result = Box::pin(run.approve_or_propose()).await;
        let is_signed = result.as_ref().err().is_none_or(|failure| failure.code == code::WAITING);
        if is_signed && !comparison.plan.postponed.is_empty() {
            let vetoed = Box::pin(veto_postponed(&operator, &source, &comparison.plan)).await;
            let missing =
                |why: &str| format!("a veto may be missing, so run quorate apply again: {why}");
            run.retirement.orders.extend(vetoed.map_err(|failure| failure.reworded(missing))?);
        }
        // Another operator may have announced an order meanwhile, without this signature.
        if is_signed
            && comparison.snapshot().rules.as_ref().is_ok_and(|r| !r.rollbacks.0.is_empty())
        {
            let signed = async {
                let rollbacks = compare(&operator, &source).await?.rollbacks().await?;
                let advice = rollback::advice(&operator, &rollbacks);
                sign_rollbacks(&operator, rollbacks, args.yes).await.map(|_| advice)
            };
            match Box::pin(signed).await {
                Ok(advice) => {
                    result = result.map_err(|f| f.reworded(|why| format!("{why}{advice}")))
                }
                Err(failure) => {
                    eprintln!("warning: a quick rollback may lack your signature: {failure}");
                }
            }
        }
        let report = result?;
        effect::set_stopgap(comparison.plan.stopgap(comparison.snapshot()));
        let diagnostics = json!({ "diagnostics": report::diagnostics(&comparison) });
        Report { json: joined([report.json, diagnostics]), ..report }
    } else if run.stop().await?
        | Box::pin(sign_rollbacks(&operator, Box::pin(comparison.rollbacks()).await?, args.yes))
            .await?
    {
        conclusion(&compare(&operator, &source).await?, &args.file)
    } else {
        conclusion(&comparison, &args.file)
    };
    let Retirement { plans, orders } = run.retirement;
    let opposed =
        orders.into_iter().chain(plans.iter().map(|plan| plan.id)).map(|id| id.to_string());
    Ok(Report {
        json: joined([report.json, json!({ "opposed": Vec::from_iter(opposed) })]),
        ..report
    })
}

/// Continues the signed plan that leads to the file's state. Returns the cluster afterwards, and why
/// that plan is not finished.
async fn resume<'a>(
    cx: &Context,
    operator: &'a Operator,
    source: &Source,
) -> Result<(Comparison<'a>, Option<Failure>), Failure> {
    // The observation fetches the roster that decides who is an operator.
    let observed = compare(operator, source).await;
    require_operator(operator)?;
    let (mut comparison, mut failure) = (observed?, None);
    for _ in 0..MAX_ATTEMPTS {
        let Some(plan) = comparison.matching().filter(|plan| plan.is_signed()).last() else {
            break;
        };
        // Another plan may have done the rest, and this one's orders would then be refused. While a node
        // is silent, only the submission shows whether the plan's restrictions have their proof.
        let snapshot = comparison.snapshot();
        if comparison.plan.is_carried_out(snapshot) && snapshot.silent.is_empty() {
            ordering(operator).close(plan).await;
            (comparison, failure) = (compare(operator, source).await?, None);
            continue;
        }
        eprintln!("continuing plan {}, which has its signatures", plan.short_id());
        // Its signers may not have seen these decisions.
        report::remarks(&comparison, RemarkKind::Undoes)
            .iter()
            .for_each(|text| eprintln!("UNDOES   {text}"));
        let ordering = ordering(operator).observed(&comparison.observation);
        let review = Box::new(ordering.review_pending(plan).await.map_err(unsigned)?);
        failure = Box::pin(submit::take(cx, ordering, &plan.papers, Step::Approve(plan, review)))
            .await
            .err();
        let own = plan.papers.hashes(&operator.cluster());
        let mut after = compare(operator, source).await?;
        let is_carried_out = after.plan.is_carried_out(after.snapshot());
        if failure.take_if(|failure| failure.details.is_stale && is_carried_out).is_some() {
            eprintln!("note: other orders have done the rest of plan {}", plan.short_id());
            ordering.close(plan).await;
            after = compare(operator, source).await?;
        }
        comparison = after;
        // Meanwhile a wait may have ended, or a coordinator may have submitted a due order of the plan.
        let is_final = |failure: &Failure| match failure.code {
            code::WAITING => comparison.snapshot().cooling().any(|d| own.contains(&d.stamp.order)),
            // While every node answers, a missing proof may be of an order that is still on its way.
            _ => !comparison.snapshot().silent.is_empty(),
        };
        if failure.as_ref().is_some_and(is_final) {
            break;
        }
    }
    Ok((comparison, failure))
}

/// Signs the waiting rollbacks that serve the file. Returns whether there were any.
async fn sign_rollbacks(
    operator: &Operator,
    rollbacks: Vec<Rollback>,
    yes: bool,
) -> Result<bool, Failure> {
    let rollbacks = rollback::awaiting(operator, rollbacks);
    if rollbacks.is_empty() {
        return Ok(false);
    }
    review::ask(&rollback::lines(operator, &rollbacks), "Sign this rollback", yes)?;
    rollback::sign(operator, rollbacks).await.map(|()| true)
}

fn own_leftovers<'a>(comparison: &'a Comparison<'_>, operator: &Operator) -> Vec<&'a Pending> {
    let own = operator.identity().public();
    comparison.leftovers().filter(|plan| plan.signers.contains(&own)).collect()
}

/// Issues those postponed vetoes of a plan that its submission has made harmless, and returns their orders.
async fn veto_postponed(
    operator: &Operator,
    source: &Source,
    plan: &Plan,
) -> Result<Vec<Hash>, Failure> {
    let after = compare(operator, source).await?;
    let due = plan.postponed.iter().filter(|order| after.plan.unwanted.contains(order));
    let due = Retirement { plans: Vec::new(), orders: due.map(|(order, _)| *order).collect() };
    Box::pin(after.retire(&due)).await.map_err(|error| advice::failure(error, operator))?;
    Ok(due.orders)
}

/// Rejects open plans whose work another has done, which withdraws this operator's own.
async fn reject(comparison: &Comparison<'_>, plans: Vec<&Pending>) {
    for plan in plans {
        let (id, alone) = (plan.short_id(), Retirement { plans: vec![plan], orders: Vec::new() });
        match Box::pin(comparison.retire(&alone)).await {
            Ok(()) => eprintln!("note: plan {id} is no longer needed, so you have rejected it"),
            Err(error) => eprintln!("warning: plan {id} is no longer needed, and stays: {error}"),
        }
    }
}

fn is_outage(comparison: &Comparison<'_>, failure: &Failure) -> bool {
    !failure.details.is_stale
        && (failure.code == code::NO_QUORUM || !comparison.snapshot().silent.is_empty())
}

/// Reports a cluster for which there is nothing to propose.
fn conclusion(comparison: &Comparison<'_>, file: &Path) -> Report {
    let (report, drift) = (report::report(comparison, file, &[]), comparison.drift());
    if let Some(drift) = drift {
        let code = if drift.waiting > 0 { code::WAITING } else { code::PENDING };
        effect::note(code, &report::drift(drift));
    }
    Report { json: joined([report.json, json!({ "done": drift.is_none() })]), ..report }
}

/// The part of a run that needs the operator's consent.
struct Run<'a> {
    cx: &'a Context,
    ordering: Ordering<'a>,
    comparison: &'a Comparison<'a>,
    retirement: Retirement<'a>,
    yes: bool,
}

impl Run<'_> {
    async fn approve_or_propose(&self) -> Result<Report, Failure> {
        let own = self.ordering.operator().identity().public();
        let mut equal: Vec<_> = self.comparison.matching().filter(|p| !p.is_signed()).collect();
        // The plan that this signature brings furthest comes first. In a tie nothing more is signed.
        equal.sort_by_key(|plan| Reverse((signatures(plan, own), plan.signers.contains(&own))));
        for open in &equal {
            // A stale plan fails its review.
            let Ok(review) = self.ordering.review_pending(open).await else { continue };
            let result = Box::pin(self.approve(open, review)).await;
            let has_failed = result.as_ref().is_err_and(|failure| failure.code != code::WAITING);
            if !has_failed && signatures(open, own) >= open.needed {
                let mut others = equal.clone();
                others.retain(|other| other.id != open.id);
                reject(self.comparison, others).await;
            }
            return result;
        }
        let ordering = self.ordering.proposal_life(self.comparison.life());
        let papers = Box::pin(self.comparison.papers()).await;
        let papers = papers.map_err(|error| advice::failure(error, ordering.operator()))?;
        let review = ordering.signable(ordering.review(papers).await).map_err(unsigned)?;
        self.confirm(self.lines(&review).await, "Sign this plan").await?;
        submit::take(self.cx, ordering, &ordering.sign(review)?, Step::Advance).await
    }

    async fn approve(&self, plan: &Pending, review: Review) -> Result<Report, Failure> {
        if plan.signers.contains(&self.ordering.operator().identity().public()) {
            self.stop().await?;
            effect::note_unsubmitted(&plan.papers, Some(plan.short_id()));
            return Ok(submit::standing(plan, &review.cluster));
        }
        let mut lines = self.lines(&review).await;
        lines.push(format!("PLAN {} does exactly this, as your file states it", plan.short_id()));
        lines.extend(render::inbox::standing(plan, &review.cluster));
        // The last line names the command that approves it.
        lines.pop();
        self.confirm(lines, "Approve it").await?;
        carry_on(self.cx, self.ordering, plan, Box::new(review)).await
    }

    async fn lines(&self, review: &Review) -> Vec<String> {
        let replay = review.replay.as_deref().cloned();
        let (traffic, _) = review::traffic(Some(self.ordering.operator()), replay).await;
        [
            render::diff::lines(&review.rows),
            render::diff::lines(&traffic),
            report::notes(self.comparison),
            review::cautions(review),
        ]
        .concat()
    }

    /// Stops what contradicts the file in a run that signs no plan. Returns whether there was anything.
    async fn stop(&self) -> Result<bool, Failure> {
        if self.retirement.plans.is_empty() && self.retirement.orders.is_empty() {
            return Ok(false);
        }
        let stopped =
            self.confirm(report::notes(self.comparison), "Stop what contradicts the file");
        stopped
            .await
            .map_err(|failure| failure.reworded(|why| format!("nothing is vetoed: {why}")))?;
        Ok(true)
    }

    /// Asks, and then stops what contradicts the file. A failure of that holds up no new plan.
    async fn confirm(&self, mut lines: Vec<String>, question: &str) -> Result<(), Failure> {
        let plans = self.retirement.plans.iter().map(|plan| plan.short_id());
        lines.extend(plans.map(|id| format!("STOPS    plan {id}, which this file replaces")));
        review::ask(&lines, question, self.yes)?;
        if let Err(error) = Box::pin(self.comparison.retire(&self.retirement)).await {
            let text = "a veto or rejection is incomplete, see quorate order waiting";
            eprintln!("warning: {text}: {error}");
            // What the file revokes may yet be granted, even if the new plan takes effect.
            effect::note(advice::failure(error, self.ordering.operator()).code, text);
        }
        Ok(())
    }
}

/// Counts the signatures that a plan has once this operator has signed it.
fn signatures(plan: &Pending, own: PublicKey) -> usize {
    plan.signers.len() + usize::from(!plan.signers.contains(&own))
}

/// The most times that one run continues a signed plan: once, and once after each of its two waits.
const MAX_ATTEMPTS: usize = 3;
