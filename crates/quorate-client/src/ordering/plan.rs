//! Reviews and delivers a plan, step by step.

use super::{
    Ordering, OrderingError, Outcome, Receipt, Review, State, advance::KEYS_AT_ONCE,
    orders::Repeated,
};
use crate::board::{Papers, PlanStep};
use quorate_board::Notice;
use quorate_types::{Action, Format, Hash, KeyVersion, Order, SignedOrder};
use std::collections::BTreeSet;

impl Ordering<'_> {
    /// Reviews each step. An order that builds on another of the plan cannot be compared with the nodes'
    /// values yet; its submission does that.
    pub(super) async fn compare_plan(&self, steps: &[PlanStep], review: &mut Review) {
        let (mut earlier, mut new_keys) = (BTreeSet::<Hash>::new(), BTreeSet::new());
        let mut is_later = false;
        for PlanStep { papers, awaits_effect } in steps {
            is_later |= awaits_effect;
            let alone = Review::new(papers.clone(), review.cluster.clone(), self.admin.now());
            let foreign = (!belongs(papers)).then(|| objection("it has an order that no plan has"));
            review.objection = review.objection.take().or(alone.objection).or(foreign);
            let mut first = papers.clone();
            if let Papers::Orders(orders) = &mut first {
                let is_first = |order: &Order| {
                    !earlier.contains(&order.predecessor)
                        && order.action.key().is_none_or(|key| !new_keys.contains(key))
                };
                orders
                    .retain(|signed| Order::from_bytes(&signed.0.body).is_ok_and(|o| is_first(&o)));
            }
            earlier.extend(papers.hashes(&review.cluster));
            new_keys.extend(
                papers.each_order().filter_map(|o| Some(o.action.create_key()?.name.clone())),
            );
            if review.objection.is_some() || first.hashes(&review.cluster).is_empty() {
                continue;
            }
            let step = Box::pin(self.review(first)).await;
            review.objection = step.objection;
            review.consequences.extend(step.consequences.into_iter().map(|c| c.in_step(is_later)));
            for warning in step.warnings {
                if !review.warnings.contains(&warning) {
                    review.warnings.push(warning);
                }
            }
        }
    }

    /// Delivers the steps in sequence, until one fails or has to await a cooling-off. A repeated call
    /// continues there.
    pub(super) async fn deliver_plan(&self, steps: &[PlanStep]) -> Outcome {
        let (mut state, mut submitted) = (State::InEffect, 0);
        let replaced = self.replaced_in(steps).await;
        // A backup order needs every node, and nothing builds on it.
        let mut backup = State::InEffect;
        for PlanStep { papers, awaits_effect } in steps {
            let is_held_up = *awaits_effect && !matches!(state, State::InEffect);
            if is_held_up || matches!(state, State::Incomplete(_)) {
                break;
            }
            let own = self.deliver_step(papers, &replaced).await.unwrap_or_else(State::Incomplete);
            match papers {
                Papers::Backup(_) => backup = own,
                _ => state = state.and(own),
            }
            submitted += 1;
        }
        let receipt = Receipt::Plan { submitted, left: steps.len() - submitted };
        Outcome { state: backup.and(state), receipt }
    }

    async fn deliver_step(
        &self,
        papers: &Papers,
        replaced: &BTreeSet<Hash>,
    ) -> Result<State, OrderingError> {
        let Papers::Orders(orders) = papers else {
            return Ok(Box::pin(self.deliver(papers, Repeated::Skip)).await?.state);
        };
        let hashes = papers.hashes(&self.operator.cluster());
        let open = orders.iter().zip(hashes).filter(|(_, hash)| !replaced.contains(hash));
        let open: Vec<SignedOrder> = open.map(|(order, _)| order.clone()).collect();
        match Box::pin(self.submit_many(&open, KEYS_AT_ONCE)).await? {
            Outcome { receipt: Receipt::Many(mut tally), .. } if !tally.failed.is_empty() => {
                let (key, _, error) = tally.failed.swap_remove(0);
                tracing::warn!(target: "quorate_client::ordering", "the plan has stopped at {key}; orders that failed: {}", tally.failed.len() + 1);
                Err(error)
            }
            outcome => Ok(outcome.state),
        }
    }

    /// Returns the orders on which the nodes hold a later one of the plan. They are not submitted again.
    async fn replaced_in(&self, steps: &[PlanStep]) -> BTreeSet<Hash> {
        let (plan, cluster) = (Papers::Plan(steps.to_vec()), self.operator.cluster());
        let own: BTreeSet<Hash> = plan.hashes(&cluster).into_iter().collect();
        let later = plan.each_order().filter(|order| own.contains(&order.predecessor));
        let hash =
            |order: &Order| quorate_types::order::order_hash(&order.fingerprint, &order.to_bytes());
        let (hashes, before): (Vec<Hash>, Vec<Hash>) =
            later.map(|o| (hash(&o), o.predecessor)).unzip();
        // Without an answer all are submitted, and the first that is out of date ends the plan.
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

/// Returns whether papers are of a kind that signers are shown in a plan's text.
fn belongs(papers: &Papers) -> bool {
    match papers {
        Papers::Orders(_) => papers.each_order().all(|order| match order.action {
            Action::CreateKey(create) => create.version == KeyVersion::FIRST,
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
