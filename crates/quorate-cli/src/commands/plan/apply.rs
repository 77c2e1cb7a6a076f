//! `quorate apply`: takes the next step toward a file, whichever that is.

use super::{
    Difference, FILE, describe,
    file::Source,
    state::State,
    wanted::{self, Wanted},
};
use crate::{
    commands::{
        order::{approve::carry_on, submit},
        review,
    },
    context::{Context, require_operator},
    error::{Failure, code},
    io::output::{Report, joined},
    ordering::{advice::unsigned, ordering, step::Step, strict},
    render,
};
use clap::Args;
use quorate_board::Notice;
use quorate_client::{
    Operator,
    board::{Inbox, Papers, Pending, Stage},
};
use quorate_types::{Action, Grantee};
use serde_json::json;
use std::{collections::BTreeMap, path::PathBuf};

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
        let (mut waits, mut stopped) = (false, Vec::new());
        for signed in plans.iter().filter(|pending| pending.stage == Stage::Ready) {
            let state = Box::pin(State::read(&operator)).await?.expected();
            if !is_stated(signed, &wanted::resolve(&source, &state)?) {
                let id = signed.short_id();
                eprintln!(
                    "note: plan {id} has its signatures, and gives what this file does not: it is not continued"
                );
                continue;
            }
            match Box::pin(resume(cx, &operator, signed)).await? {
                Resumed::Done => {}
                Resumed::Waits => waits = true,
                Resumed::Stopped(failure) => stopped.push((signed, failure)),
            }
        }
        let difference = Box::pin(Difference::find(&operator, &source, true)).await?;
        for (plan, failure) in stopped {
            let (id, rows) = (plan.short_id(), difference.rows_of(plan));
            // The same papers would fail again for as long as the node is away.
            let is_same = difference.rows.iter().all(|row| row.is_among(&rows));
            if is_same && !difference.rows.is_empty() && !difference.state.silent.is_empty() {
                return Err(failure.reworded(|why| {
                    format!("{why}\nfor a new key, the file can state allow_absent")
                }));
            }
            let why = failure.to_string();
            let why = why.split("; `quorate order approve").next().unwrap_or_default();
            eprintln!("warning: plan {id} cannot go on, so what is left is planned anew: {why}");
            eprintln!("its author takes it off the list: quorate order reject {id} --reason TEXT");
        }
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

/// Returns whether a file states every key, client and mandate of a plan, and all access that it ends with.
fn is_stated(plan: &Pending, wanted: &Wanted) -> bool {
    let Papers::Plan(steps) = &plan.papers else { return false };
    let (mut grantees, mut groups) = (BTreeMap::<_, Vec<Grantee>>::new(), BTreeMap::new());
    for order in plan.papers.each_order() {
        match order.action {
            Action::AddClient { name, .. } if !wanted.clients.contains_key(&name) => return false,
            Action::CreateKey(create) => {
                let grants = create.grants.into_iter();
                let to =
                    grants.map(|grant| Grantee::Client { client: grant.client, name: grant.name });
                grantees.insert(create.name, to.collect());
            }
            Action::SetAccess(access) => {
                grantees.insert(access.name, access.grants.into_iter().map(|g| g.to).collect());
            }
            Action::SetGroup(group) => drop(groups.insert(group.name.clone(), group)),
            _ => {}
        }
    }
    let has_keys = grantees.iter().all(|(name, all)| {
        let stated = wanted.keys.get(name).map(|key| &key.access.grants);
        stated.is_some_and(|grants| all.iter().all(|to| grants.iter().any(|g| g.to.matches(to))))
    });
    let has_groups = groups.iter().all(|(name, group)| {
        wanted.groups.get(name).is_some_and(|stated| {
            group.members.iter().all(|member| stated.contains(&member.client))
                && group.issuers.iter().all(|issuer| stated.issuers.contains(issuer))
        })
    });
    let has_mandates = steps.iter().all(|step| match &step.papers {
        Papers::Posting(posting) => match posting.notice() {
            Notice::Mandate(mandate) => {
                matches!(wanted.mandates.get(&mandate.prefix), Some((Some(_), _)))
            }
            _ => true,
        },
        _ => true,
    });
    has_keys && has_groups && has_mandates
}

enum Resumed {
    Done,
    Waits,
    /// The cluster has overtaken it, or cannot carry it out.
    Stopped(Failure),
}

/// Continues a plan that has its signatures.
async fn resume(cx: &Context, operator: &Operator, plan: &Pending) -> Result<Resumed, Failure> {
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
        Err(failure) if failure.code == code::WAITING => Ok(Resumed::Waits),
        Err(failure) if failure.code != code::NO_QUORUM => Ok(Resumed::Stopped(failure)),
        result => result.map(|_| Resumed::Done),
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
