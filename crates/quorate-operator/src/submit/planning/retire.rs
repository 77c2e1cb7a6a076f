//! Stops the plans and waiting orders that would give what a file has taken back.

use super::{AT_ONCE, Comparison};
use crate::submit::{Inbox, OrderingError, Pending};
use futures_util::{StreamExt, stream};
use quorate_control::plan::Standing;
use quorate_sdk::Error;
use quorate_types::{Hash, order::MAX_ORDER_LIFE};
use std::time::Duration;

/// What one operator stops for a file. That needs no quorum, and gives nobody more than the file states.
#[derive(Debug)]
pub struct Retirement<'a> {
    /// Signed plans, and open ones that have this operator's signature.
    pub plans: Vec<&'a Pending>,
    /// Orders that cool off.
    pub orders: Vec<Hash>,
}

impl Comparison<'_> {
    /// Returns what contradicts the file, and what this operator can stop.
    #[must_use]
    pub fn retirement(&self) -> Retirement<'_> {
        let own = self.operator.identity().public();
        let superseded = self.plan.unfinished.iter().filter(|p| p.standing == Standing::Superseded);
        let plans = superseded.filter_map(|other| self.pending(other.id));
        Retirement {
            plans: plans.filter(|plan| plan.is_signed() || plan.signers.contains(&own)).collect(),
            orders: self.plan.unwanted.iter().map(|(order, _)| *order).collect(),
        }
    }

    /// Vetoes the orders and the signed plans, and rejects all the plans. One failure spares no other.
    ///
    /// # Errors
    /// The first failure; [`OrderingError::NotSpread`] if a node lacks the veto of an order.
    pub async fn retire(&self, retirement: &Retirement<'_>) -> Result<(), OrderingError> {
        let veto =
            |order| self.operator.veto(Some(order), REASON, Duration::from_millis(MAX_ORDER_LIFE));
        let vetoes: Vec<_> = retirement.orders.iter().map(|order| Box::pin(veto(*order))).collect();
        let vetoes: Vec<_> = stream::iter(vetoes).buffered(AT_ONCE).collect().await;
        let is_spread = vetoes.iter().flatten().all(|posted| posted.missing.is_empty());
        let mut failures: Vec<Error> = vetoes.into_iter().filter_map(Result::err).collect();
        for plan in &retirement.plans {
            if plan.is_signed() {
                failures.extend(Box::pin(veto(plan.id)).await.err());
            }
            // Earlier releases continue a vetoed plan, but not one that a signer has rejected.
            failures.extend(Box::pin(Inbox::new(self.operator).reject(plan, REASON)).await.err());
        }
        match failures.into_iter().next() {
            Some(failure) => Err(failure.into()),
            None => is_spread.then_some(()).ok_or(OrderingError::NotSpread),
        }
    }
}

const REASON: &str = "quorate apply has replaced it by what the cluster's file states";
