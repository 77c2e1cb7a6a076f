//! Signs and submits drafted orders, and holds each against the nodes' own statements.

use crate::{
    draft::{Admin, AdminError, Notice},
    import::OwnedKey,
    submit::{CarriedOut, Proof},
};
use quorate_crypto::hash::Label;
use quorate_sdk::{Error, Progress};
use quorate_types::{
    Action, Cluster, ExportStep, Format, Order, Signed, SignedOrder, VerifiedOrder,
    authority::{lineage::is_marked, meet::effect, proof::stated_effect},
    order::{check_rules, order_hash},
};

impl Admin<'_> {
    /// Signs and submits an order, in a cluster in which one operator decides.
    ///
    /// # Errors
    /// As [`Admin::sign`] and [`Admin::submit`].
    pub async fn execute(&self, order: &Order) -> Result<CarriedOut, AdminError> {
        self.submit(&self.sign(order)?).await
    }

    /// Gives an order this operator's signature. [`armor`](quorate_types::armor) writes the result as
    /// the file that `quorate order sign` reads.
    ///
    /// # Errors
    /// [`AdminError::Invalid`] with the rule for which nodes would refuse the order.
    pub fn sign(&self, order: &Order) -> Result<SignedOrder, AdminError> {
        let cluster = self.operator.cluster();
        check_rules(order, cluster.roster()).map_err(AdminError::invalid)?;
        let mut signed = SignedOrder(Signed::unsigned(order.to_bytes()));
        self.operator.sign(&mut signed.0, Label::SIG_ORDER)?;
        self.operator.keep_withdrawal(&signed);
        Ok(signed)
    }

    /// Adds this operator's signature to another's order, if `approve` accepts its content. The
    /// signature is this operator's decision, so `approve` must check every field that matters.
    ///
    /// # Errors
    /// [`AdminError::Stale`]; [`AdminError::Invalid`] if the order is invalid or not approved.
    pub async fn cosign(
        &self,
        signed: &mut SignedOrder,
        approve: impl FnOnce(&Order) -> bool,
    ) -> Result<(), AdminError> {
        let order = Order::from_bytes(&signed.0.body).map_err(AdminError::invalid)?;
        // Operators can sign without a network. The submission makes this check in any case.
        if let Ok(Some(objection)) = self.objection(&order).await {
            return Err(AdminError::Stale(objection));
        }
        let cluster = self.operator.cluster();
        if order.fingerprint != *cluster.fingerprint() {
            return Err(AdminError::invalid("the order is for another cluster"));
        }
        check_rules(&order, cluster.roster()).map_err(AdminError::invalid)?;
        if !approve(&order) {
            return Err(AdminError::invalid("the order is not approved"));
        }
        self.operator.sign(&mut signed.0, Label::SIG_ORDER)?;
        self.operator.keep_withdrawal(signed);
        Ok(())
    }

    /// Submits an order with enough signatures. It succeeds only with proof: the record of the order's
    /// ceremony, or enough nodes' signatures that they hold it. An order can be submitted again.
    ///
    /// # Errors
    /// [`AdminError::Stale`], [`AdminError::Unproven`], [`AdminError::Replaced`];
    /// [`AdminError::Call`] as for [`Operator::submit`](crate::Operator::submit).
    pub async fn submit(&self, signed: &SignedOrder) -> Result<CarriedOut, AdminError> {
        let order = self.verify(signed).await?;
        self.admit(&order).await?;
        let outcome = self.deliver(signed, None, &|_| {}).await?;
        if outcome == CarriedOut::Applied {
            let shortfall = match self.proof(&order).await? {
                Some(proof) => proof.shortfall,
                None if self.operator.accepts_unproven() => None,
                None => Some(Error::Invalid("nodes prove an order only to operators".into())),
            };
            if let Some(cause) = shortfall {
                return Err(AdminError::Unproven(order.hash(), Box::new(cause)));
            }
            self.still_stands(&order).await?;
        }
        Ok(outcome)
    }

    pub(crate) async fn verify(&self, signed: &SignedOrder) -> Result<VerifiedOrder, Error> {
        self.operator.client().inner().ask_roster_once().await?;
        Ok(VerifiedOrder::verify(&self.operator.cluster(), signed)?)
    }

    /// Sends an order, and names the nodes that are blamed. With `imported`, also deals that key.
    pub(crate) async fn deliver(
        &self,
        signed: &SignedOrder,
        imported: Option<&OwnedKey>,
        progress: &(dyn Fn(&Progress) + Sync),
    ) -> Result<CarriedOut, Error> {
        let mut blames = Vec::new();
        let follow = |step: &Progress| {
            blames.clone_from(&step.blames);
            progress(step);
        };
        let outcome = match imported {
            Some(key) => self.operator.import(signed, key, follow).await,
            None => self.operator.submit(signed, follow).await,
        };
        // Culprits matter most when the order fails.
        blames.into_iter().for_each(|(node, offence)| self.notice(Notice::Blamed(node, offence)));
        outcome
    }

    /// Collects the acknowledgements of a delivered order; `None` if nodes are not asked.
    pub(crate) async fn proof(&self, order: &VerifiedOrder) -> Result<Option<Proof>, AdminError> {
        if !self.can_prove() {
            self.notice(Notice::Unproven);
            return Ok(None);
        }
        let proof = self.operator.prove(order).await;
        proof.map(Some).map_err(|cause| AdminError::Unproven(order.hash(), Box::new(cause)))
    }

    /// Returns whether nodes are asked for proof. Anybody may submit a signed order, but nodes answer
    /// only operators about it. Not a stable interface.
    #[doc(hidden)]
    #[must_use]
    pub fn can_prove(&self) -> bool {
        let own = self.operator.identity().public();
        !self.operator.accepts_unproven() && self.operator.cluster().roster().is_operator(&own)
    }

    /// Returns why an order no longer fits what it builds on, unless nodes hold it already.
    /// Not a stable interface.
    ///
    /// # Errors
    /// Fails if the nodes cannot be asked.
    #[doc(hidden)]
    pub async fn objection(&self, order: &Order) -> Result<Option<String>, Error> {
        let operator = self.operator;
        if operator.accepts_unproven() || !is_marked(order) {
            return Ok(None);
        }
        let objection = match (&order.action, order.action.revises()) {
            (_, Some((subject, _))) => operator.current(&subject).await?.objection(order),
            // Orders about clients do not collide, so two of them could give one name to two keys.
            (Action::AddClient { name, client }, _) => {
                let known = operator.added_clients().await?;
                let is_taken = known.iter().any(|(other, key)| other == name && key != client);
                is_taken.then(|| format!("another client is called {name} by now"))
            }
            _ => None,
        };
        let Some(objection) = objection else { return Ok(None) };
        let hash = order_hash(&order.fingerprint, &order.to_bytes());
        let holders = operator.acknowledgements(&[hash]).await?;
        Ok(holders.values().all(|nodes| nodes.is_empty()).then_some(objection))
    }

    /// Refuses an order that is stale, or whose effect nobody could prove afterwards.
    /// Not a stable interface.
    ///
    /// # Errors
    /// [`AdminError::Stale`], [`AdminError::Call`].
    #[doc(hidden)]
    pub async fn admit(&self, order: &VerifiedOrder) -> Result<(), AdminError> {
        // The record of a ceremony is its proof, also from an earlier release.
        if order.terms().is_some() || !self.can_prove() {
            return Ok(());
        }
        if !is_marked(order.order()) {
            return Ok(self.operator.acknowledgements(&[order.hash()]).await.map(drop)?);
        }
        self.objection(order.order()).await?.map_or(Ok(()), |why| Err(AdminError::Stale(why)))
    }

    /// Fails for an order that nodes hold, if a later one has gone the other way since.
    /// Not a stable interface.
    ///
    /// # Errors
    /// [`AdminError::Replaced`], [`AdminError::Call`].
    #[doc(hidden)]
    pub async fn still_stands(&self, order: &VerifiedOrder) -> Result<(), AdminError> {
        let action = &order.order().action;
        let Some((subject, revision)) = action.revises().filter(|_| self.can_prove()) else {
            return Ok(());
        };
        let current = self.operator.current(&subject).await?;
        let is_later =
            |base: &VerifiedOrder| base.order().action.revises().is_some_and(|(_, r)| r > revision);
        let Some(later) = current.base.filter(is_later) else { return Ok(()) };
        let (own, since) = (stated_effect(order.order()), effect(action, &current.value));
        if own.withdraws && (since.gives || since.cancels)
            || (own.gives || own.cancels) && since.withdraws
        {
            return Err(AdminError::Replaced { order: order.hash(), by: later.hash() });
        }
        Ok(())
    }
}

/// Explains that a newer roster has invalidated an order, if it has.
#[must_use]
pub fn outdated(order: &Order, cluster: &Cluster) -> Option<String> {
    // Nodes still accept an order that only removes access, if its signers remain operators.
    let outlives_roster = match &order.action {
        Action::ExportKey(export) => matches!(export.step, ExportStep::Close { .. }),
        action => matches!(action, Action::RevokeClient { .. }),
    };
    let (then, now) = (order.roster_version, cluster.roster().version);
    (!outlives_roster && order.roster_hash != cluster.roster_hash())
        .then(|| format!("it was made under roster version {then}, and {now} holds: make it again"))
}
