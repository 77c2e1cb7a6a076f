//! Delivers orders in sequence, and holds each against the nodes' own statements.

use super::{
    Ordering, OrderingError, Outcome, Receipt, State,
    targets::{Missed, missed_error},
};
use crate::{
    draft::{AdminError, Notice},
    submit::CarriedOut,
};
use quorate_sdk::Error;
use quorate_types::{
    Action, ImportKey, KeyName, KeyVersion, SignedOrder, VerifiedOrder,
    authority::{lineage::is_marked, proof::stated_effect},
};

/// What becomes of an order that has created its epoch already.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Repeated {
    Skip,
    /// It is skipped too. A creation is stale if another order has created its key: the ceremony would
    /// blame an offline node, whose return does not help.
    InPlan,
    /// If it has a schedule, the shares move again.
    Submit,
}

impl Ordering<'_> {
    /// Delivers a set in its author's sequence, in which a client comes before its grant. A failure
    /// ends it. A cooling-off does not, so that all its orders wait at the same time.
    pub(super) async fn deliver_orders(
        &self,
        orders: &[SignedOrder],
        repeated: Repeated,
    ) -> Result<Outcome, OrderingError> {
        let (mut state, mut results, mut missed) = (State::InEffect, Vec::new(), Missed::new());
        for (position, signed) in orders.iter().enumerate() {
            let delivered = self.deliver_order(signed, repeated).await;
            if let Err(error) = &delivered {
                Box::pin(self.operator.apply_after_stall(error, &orders[position..])).await;
            }
            state = state.and(match delivered {
                Ok((state, result)) => {
                    missed.extend(Box::pin(self.missed_target(signed, result.as_ref())).await?);
                    results.push(result);
                    state
                }
                Err(error) if position == 0 => State::from_wait(error)?,
                Err(error) => State::from_wait(error).unwrap_or_else(State::Incomplete),
            });
            if matches!(state, State::Incomplete(_)) {
                break;
            }
        }
        if !matches!(state, State::Incomplete(_)) {
            state = missed_error(&missed).map_or(state, State::Incomplete);
        }
        Ok(Outcome { state, receipt: Receipt::Orders(results) })
    }

    pub(super) async fn deliver_order(
        &self,
        signed: &SignedOrder,
        repeated: Repeated,
    ) -> Result<(State, Option<CarriedOut>), OrderingError> {
        let order = self.admin.verify(signed).await?;
        if repeated != Repeated::Submit && self.is_carried_out(&order, repeated).await? {
            return Ok((State::InEffect, None));
        }
        self.admin.admit(&order).await.map_err(|error| match error {
            // A bare lack of a quorum would say that the order acts at some nodes.
            AdminError::Call(cause @ Error::NoQuorum { .. }) if is_marked(order.order()) => {
                OrderingError::NotSubmitted(cause)
            }
            error => error.into(),
        })?;
        let imported = self.imported.filter(|_| order.import().is_some());
        let result = self.admin.deliver(signed, imported, self.progress).await?;
        // The record of a ceremony is its proof.
        if result != CarriedOut::Applied {
            return Ok((State::InEffect, Some(result)));
        }
        let mut state = self.prove(&order).await;
        if !self.is_just_drafted && !matches!(state, State::Incomplete(_)) {
            self.admin.still_stands(&order).await?;
        }
        if epoch_of(&order.order().action).is_some() {
            state = state
                .and(State::Stalled("the order is stored, and its ceremony has not run".into()));
        }
        Ok((state, Some(result)))
    }

    /// Continues an order that was submitted before: brings it to more nodes if too few hold it.
    ///
    /// # Errors
    /// Fails if the nodes cannot be asked.
    pub async fn complete(&self, order: &VerifiedOrder) -> Result<State, Error> {
        let operator = self.operator;
        if !operator.accepts_unproven() && operator.prove(order).await?.shortfall.is_some() {
            // An order that has expired spreads by itself. The proof decides in either case.
            let _ = Box::pin(operator.submit(order.signed(), |_| {})).await;
        }
        Ok(self.prove(order).await)
    }

    async fn prove(&self, order: &VerifiedOrder) -> State {
        let proof = match self.admin.proof(order).await {
            Ok(Some(proof)) => proof,
            Ok(None) => return State::Unproven,
            Err(error) => return State::Incomplete(error.into()),
        };
        let Some(cause) = proof.shortfall else { return State::InEffect };
        let (effect, is_marked) = (stated_effect(order.order()), is_marked(order.order()));
        let is_stated = is_marked || order.order().action.revises().is_none();
        let takes_away = is_stated && (effect.withdraws || effect.cancels);
        let holders = Vec::from_iter(proof.acknowledged);
        // Whoever names one node asks for no more. Only a withdrawal would be a false success there.
        if self.operator.is_single_node() && !takes_away && !holders.is_empty() {
            let cluster = self.operator.cluster();
            let names =
                holders.iter().filter_map(|at| Some(cluster.roster().node(*at)?.name.clone()));
            self.admin.notice(Notice::HeldOnlyAt { order: order.hash(), nodes: names.collect() });
            return State::Unproven;
        }
        let (cancels, cause) = (effect.cancels && is_marked, Box::new(cause));
        State::Incomplete(OrderingError::Shortfall { order: order.hash(), holders, cancels, cause })
    }

    async fn is_carried_out(
        &self,
        order: &VerifiedOrder,
        repeated: Repeated,
    ) -> Result<bool, OrderingError> {
        // Orders without a ceremony are idempotent, so they are simply submitted.
        let Some((name, version)) = epoch_of(&order.order().action) else { return Ok(false) };
        match self.operator.version_in_force(name, version).await {
            // A later reshare replaces the epoch's order, so the creating order is checked too.
            Ok(key) => {
                let creation = key.verified().order().hash();
                let is_done = [creation, key.epoch().order().hash()].contains(&order.hash());
                if !is_done && repeated == Repeated::InPlan && order.create_key().is_some() {
                    let reason = format!("order {} has created key {name}", creation.short());
                    return Err(AdminError::Stale(reason).into());
                }
                Ok(is_done)
            }
            // The order may be the one that creates the key.
            Err(error) if error.is_key_unseen() => Ok(false),
            Err(error) => Err(error.into()),
        }
    }
}

/// Returns the key version for which an order creates an epoch.
fn epoch_of(action: &Action) -> Option<(&KeyName, KeyVersion)> {
    match action {
        Action::Reshare(to) => Some((&to.name, to.version)),
        Action::CreateKey(create) | Action::ImportKey(ImportKey { create, .. }) => {
            Some((&create.name, create.version))
        }
        _ => None,
    }
}
