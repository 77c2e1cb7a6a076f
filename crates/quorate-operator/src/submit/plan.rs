//! Reviews a plan, and delivers it along the dependencies of its decisions.

use super::{
    Ordering, OrderingError, Outcome, Receipt, Review, State, advance::KEYS_AT_ONCE,
    orders::Repeated,
};
use crate::{
    draft::batch::run_batch,
    submit::{Papers, Pending, PlanStep, Stage},
    timing::CONSEQUENCE_LOOKUP,
};
use quorate_board::Notice;
use quorate_control::{
    decision::Step,
    desired::Subject,
    plan::{Progress, hindrance, needs},
};
use quorate_types::{Action, Format, Hash, KeyVersion, Order};
use std::collections::BTreeSet;

impl Ordering<'_> {
    /// Marks an open plan as stale if its review would object. A listing leaves that out, since a plan
    /// can have thousands of orders. Not a stable interface.
    #[doc(hidden)]
    pub async fn check_plan(&self, pending: &mut Pending) {
        if !matches!((&pending.papers, &pending.stage), (Papers::Plan(_), Stage::Open)) {
            return;
        }
        let compare = Box::pin(self.compare(pending.papers.clone()));
        // Without an answer it is not marked. The approval makes these checks in any case.
        if let Ok(review) = tokio::time::timeout(CONSEQUENCE_LOOKUP, compare).await {
            review.mark_stale_plan(pending);
        }
    }

    /// Reviews each step. An order that builds on another of the plan cannot be compared with the nodes'
    /// values yet; its submission does that.
    pub(super) async fn compare_plan(&self, steps: &[PlanStep], review: &mut Review) {
        let (mut earlier, mut new_keys) = (BTreeSet::<Hash>::new(), BTreeSet::new());
        // A new client may take the name of one that the plan revokes.
        let mut frees_names = false;
        for PlanStep { papers, .. } in steps {
            let alone = Review::new(papers.clone(), review.cluster.clone(), self.admin.now());
            let foreign = (!belongs(papers)).then(|| objection("it has an order that no plan has"));
            review.objection = review.objection.take().or(alone.objection).or(foreign);
            let mut first = papers.clone();
            if let Papers::Orders(orders) = &mut first {
                let is_first = |order: &Order| {
                    !earlier.contains(&order.predecessor)
                        && (!frees_names || !matches!(order.action, Action::AddClient { .. }))
                        && order.action.key().is_none_or(|key| !new_keys.contains(key))
                };
                orders
                    .retain(|signed| Order::from_bytes(&signed.0.body).is_ok_and(|o| is_first(&o)));
            }
            frees_names |=
                papers.each_order().any(|o| matches!(o.action, Action::RevokeClient { .. }));
            earlier.extend(papers.hashes(&review.cluster));
            new_keys.extend(
                papers.each_order().filter_map(|o| Some(o.action.create_key()?.name.clone())),
            );
            if review.objection.is_some() || first.hashes(&review.cluster).is_empty() {
                continue;
            }
            let step = Box::pin(self.compare(first)).await;
            review.objection = step.objection;
            for warning in step.warnings {
                if !review.warnings.contains(&warning) {
                    review.warnings.push(warning);
                }
            }
        }
    }

    /// Delivers each decision whose needs are met. One that fails or cools off stops only those that
    /// depend on it, and a repeated call continues with them. The plan's failure is
    /// [stale](OrderingError::is_stale) only if all its failures are.
    pub(super) async fn deliver_plan(&self, steps: &[PlanStep]) -> Outcome {
        let cluster = self.operator.cluster();
        let decided = Papers::Plan(steps.to_vec()).steps(&cluster);
        let needs = needs(&decided);
        if needs.len() != steps.iter().map(|step| step.papers.hashes(&cluster).len()).sum::<usize>()
        {
            let damaged = OrderingError::unverified("a step of the plan cannot be decoded");
            return Outcome { state: State::Incomplete(damaged), receipt: Receipt::None };
        }
        let replaced = self.replaced_in(&decided).await;
        let (mut state, mut progress, mut left) = (State::InEffect, Vec::new(), 0);
        for (step, decided) in steps.iter().zip(&decided) {
            let (first, mut ready) = (progress.len(), Vec::new());
            for (at, decision) in decided.decisions.iter().enumerate() {
                let is_replaced = replaced.contains(&decision.stamp.order);
                let hindrance = hindrance(&needs[first + at], &progress).filter(|_| !is_replaced);
                ready.extend((hindrance.is_none() && !is_replaced).then_some(at));
                progress.push(hindrance.unwrap_or(Progress::InEffect));
            }
            left += usize::from(progress[first..].iter().any(|own| *own != Progress::InEffect));
            for (at, own) in Box::pin(self.deliver_step(&step.papers, ready)).await {
                progress[first + at] = match own {
                    State::InEffect => Progress::InEffect,
                    State::Waiting(_) | State::Unproven => Progress::Waiting,
                    State::Proposed | State::Stalled(_) | State::Incomplete(_) => Progress::Failed,
                };
                state = reported(state, own);
            }
        }
        let all = decided.iter().flat_map(|step| &step.decisions).zip(progress);
        let open = all.filter(|(_, progress)| *progress != Progress::InEffect);
        let open: BTreeSet<_> =
            open.filter_map(|(decision, _)| Subject::from_decision(decision)).collect();
        let unfinished = open.iter().map(ToString::to_string).collect();
        Outcome {
            state,
            receipt: Receipt::Plan { submitted: steps.len() - left, left, unfinished },
        }
    }

    /// Delivers the papers at these positions of a step, and returns the state of each.
    async fn deliver_step(&self, papers: &Papers, ready: Vec<usize>) -> Vec<(usize, State)> {
        let orders = match papers {
            _ if ready.is_empty() => return Vec::new(),
            Papers::Orders(orders) => orders,
            _ => {
                let outcome = Box::pin(self.deliver(papers, Repeated::Skip)).await;
                return vec![(0, outcome.map_or_else(State::Incomplete, |outcome| outcome.state))];
            }
        };
        // Orders about clients can share one chain.
        let at_once =
            if papers.each_order().any(|o| o.action.client().is_some()) { 1 } else { KEYS_AT_ONCE };
        let deliver = |at: usize| async move {
            let own = vec![orders[at].clone()];
            let lane = self.spawn_lane(self.operator, String::new(), own, Repeated::InPlan).await;
            lane.map(|lane| (at, lane.state)).map_err(|(_, error)| (at, State::Incomplete(error)))
        };
        let ready = ready.into_iter().map(|at| (String::new(), at)).collect();
        let batch =
            run_batch(ready, at_once, |_| true, deliver, |p| (self.batch_progress)(p)).await;
        batch.done.into_iter().chain(batch.failed.into_iter().map(|(_, failed)| failed)).collect()
    }

    /// Returns the orders on which the nodes hold a later one of the plan. They are not submitted again.
    async fn replaced_in(&self, steps: &[Step]) -> BTreeSet<Hash> {
        let decisions = || steps.iter().flat_map(|step| &step.decisions);
        let own: BTreeSet<Hash> = decisions().map(|decision| decision.stamp.order).collect();
        let links =
            decisions().filter_map(|later| Some((later.stamp.order, later.order()?.predecessor)));
        let (hashes, before): (Vec<Hash>, Vec<Hash>) =
            links.filter(|(_, before)| own.contains(before)).unzip();
        // Without an answer all are submitted, and one that is out of date stops its dependants.
        let holders = self.operator.acknowledgements(&hashes).await.unwrap_or_default();
        let is_held = |hash: &Hash| holders.get(hash).is_some_and(|nodes| nodes.len() > 1);
        hashes
            .iter()
            .zip(before)
            .filter(|(hash, _)| is_held(hash))
            .map(|(_, before)| before)
            .collect()
    }
}

impl Review {
    /// Marks the reviewed entry as stale, if it is an open plan that nobody could sign. Not a stable
    /// interface.
    #[doc(hidden)]
    pub fn mark_stale_plan(&self, pending: &mut Pending) {
        if let (Papers::Plan(_), Stage::Open, Some(OrderingError::Objection(reason))) =
            (&pending.papers, &pending.stage, &self.objection)
        {
            pending.stage = Stage::Stale(format!("{reason}; quorate apply makes a new plan"));
        }
    }
}

/// Returns the state of a plan after its next decision. The first failure is the one to report, since
/// restrictions come first. A stale order may have lost its purpose, so it hides no other failure.
fn reported(plan: State, next: State) -> State {
    match (plan, next) {
        (State::Incomplete(first), State::Incomplete(next))
            if first.is_stale() && !next.is_stale() =>
        {
            State::Incomplete(next)
        }
        (failed @ State::Incomplete(_), _) => failed,
        (plan, next) => plan.and(next),
    }
}

/// Returns whether papers are of a kind that signers are shown in a plan's text.
fn belongs(papers: &Papers) -> bool {
    match papers {
        Papers::Orders(_) => papers.each_order().all(|order| match order.action {
            Action::CreateKey(create) => create.version == KeyVersion::FIRST,
            Action::SetKeyState(state) => state.deletion.is_none(),
            Action::AddClient { .. }
            | Action::RevokeClient { .. }
            | Action::SetAccess(_)
            | Action::SetGroup(_)
            | Action::RotateKey(_) => true,
            _ => false,
        }),
        Papers::Posting(posting) => {
            posting.notice().lasts()
                && !matches!(posting.notice(), Notice::Freeze(_) | Notice::Thaw(_))
        }
        Papers::Backup(_) => true,
        Papers::Roster(_) | Papers::Plan(_) => false,
    }
}

fn objection(why: &str) -> OrderingError {
    OrderingError::Objection(why.into())
}
