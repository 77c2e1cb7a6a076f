//! Signs and submits a holder's orders, and learns from the nodes what became of them.

use super::{MandateError, MandateStage, MandateStatus, Mandated};
use crate::{
    error::{Error, kind::ErrorKind},
    network::api::Progress,
    proposals::version::draft,
    timing::{CEREMONY_TIMEOUT, MANDATE_PAUSE},
    trust::mandated::Reports,
};
use quorate_board::mandate::{Facts, Report, Ruling};
use quorate_host::sync::lock;
use quorate_rpc::{Deadline, Fault, FaultKind};
use quorate_types::{
    Action, Committee, Grantee, Hash, KeyName, Millis, NodeIndex, OrderError, VerifiedOrder,
    mandate::{ORDER_LIFE, Warrant},
    text::one_line,
};
use std::{collections::BTreeSet, time::Duration};

/// The most orders that one call signs, and the most times that it asks nodes which disagree.
pub(super) const ATTEMPTS: u32 = 6;

/// The mandate under which one call acts on one key.
pub(super) struct Errand<'a> {
    pub(super) holder: &'a Mandated,
    pub(super) name: &'a KeyName,
    pub(super) warrant: Warrant,
}

/// What follows from the nodes' word about an order that was not carried out.
pub(super) enum Next {
    /// The mandate, the roster or the key has changed, so a new order may succeed.
    Again,
    /// The name or the version is taken.
    Exists,
}

impl Mandated {
    /// Finds the mandate over a name. Asks the nodes unless one is known.
    pub(super) async fn errand<'a>(
        &'a self,
        name: &'a KeyName,
    ) -> Result<Errand<'a>, MandateError> {
        let inner = &self.client.0;
        let known =
            || lock(&inner.trusted.mandates).iter().find(|w| w.mandate().covers(name)).cloned();
        if known().is_none() {
            self.learn().await?;
        }
        let mut warrant = known().ok_or_else(|| MandateError::NoMandate(name.clone()))?;
        if let Grantee::Group(group) = &warrant.mandate().holder {
            let statements = inner.viewer().await?.map(|viewer| viewer.statements);
            let own = statements.into_iter().flatten().find(|s| s.membership.group == *group);
            warrant.statement = own;
        }
        Ok(Errand { holder: self, name, warrant })
    }

    /// Replaces the known mandates by those that the nodes state.
    async fn learn(&self) -> Result<(), Error> {
        self.learn_from(&self.client.mandates().await?)
    }

    /// Takes the mandates from a list that the caller has just read. Not a stable interface.
    ///
    /// # Errors
    /// Fails for a mandate that cannot be decoded.
    #[doc(hidden)]
    pub fn learn_from(&self, mandates: &[MandateStatus]) -> Result<(), Error> {
        let (inner, me) = (&self.client.0, self.client.identity());
        let mut warrants = Vec::new();
        // An operator sees all mandates, and holds none.
        for status in mandates {
            if status.is_current
                && status.stage != MandateStage::Expired
                && !inner.cluster().roster().is_operator(&me)
            {
                warrants.push(Warrant::new(status.posting.signed().0.clone(), me, None)?);
            }
        }
        *lock(&inner.trusted.mandates) = warrants;
        Ok(())
    }
}

impl Errand<'_> {
    /// Returns the committee that the mandate fixes for the name.
    pub(super) fn committee(&self) -> &Committee {
        let mandate = self.warrant.mandate();
        &mandate.seats[mandate.seat_of(self.name)].committee
    }

    pub(super) fn now(&self) -> Millis {
        (self.holder.client.0.clock)()
    }

    /// Fetches roster and mandate again. Returns whether either has changed.
    pub(super) async fn has_changed(&self) -> Result<bool, MandateError> {
        let inner = &self.holder.client.0;
        let roster = inner.cluster().roster_hash();
        inner.refresh_roster().await?;
        self.holder.learn().await?;
        let newest = self.holder.errand(self.name).await?.warrant;
        Ok(newest != self.warrant || roster != inner.cluster().roster_hash())
    }

    /// Signs an order. Returns `None` if the mandate did not allow it, and has changed since.
    pub(super) async fn sign(
        &self,
        action: Action,
        predecessor: Hash,
        issued_at: Millis,
        nonce: [u8; 32],
    ) -> Result<Option<VerifiedOrder>, MandateError> {
        let (inner, life) = (&self.holder.client.0, Duration::from_millis(ORDER_LIFE));
        let cluster = inner.cluster();
        let order = draft(&cluster, action, predecessor, issued_at, life, nonce);
        let signed = self.warrant.clone().sign(order, &inner.identity);
        match VerifiedOrder::verify(&cluster, &signed) {
            Ok(order) => Ok(Some(order)),
            Err(OrderError::Rule(_)) if self.has_changed().await? => Ok(None),
            Err(OrderError::Rule(rule)) => Err(MandateError::Outside(rule)),
            Err(error) => Err(Error::from(error).into()),
        }
    }

    /// Submits an order through the first coordinator that can be reached. Returns that party and its
    /// last step, which proves nothing.
    pub(super) async fn submit(&self, order: &VerifiedOrder) -> Result<(String, Progress), Error> {
        let mut failure = None;
        for route in self.holder.client.0.routes.in_order() {
            let party = route.transport().party();
            match route.transport().submit(order, Deadline::after(CEREMONY_TIMEOUT)).await {
                Ok(last) if last.step == "done" => return Ok((party, last)),
                Ok(last) => return Err(Error::ceremony(&last.message, &[])),
                Err(fault) if fault.kind == FaultKind::Unavailable => {
                    failure = Some(Error::party(&party, fault));
                }
                // The order may still be running there, so no second conductor is started.
                Err(fault) => return Err(Error::party(&party, fault)),
            }
        }
        Err(failure.unwrap_or_else(|| Error::Invalid("no coordinator is known".into())))
    }

    /// Asks the nodes through each route, until the reports are enough.
    pub(super) async fn inspect(
        &self,
        order: Option<&VerifiedOrder>,
        is_enough: &(dyn Fn(&Reports) -> bool + Sync),
    ) -> Result<Reports, Error> {
        let (inner, mut all) = (&self.holder.client.0, Reports::default());
        for route in inner.routes.in_order() {
            let reports = inner.inspect(route.transport(), self.name, order, is_enough).await?;
            all.by.extend(reports.by);
            all.fault = reports.fault;
            if all.fault.is_none() || is_enough(&all) {
                break;
            }
        }
        Ok(all)
    }

    /// Returns the key's orders as `t` nodes report them alike, and those nodes. `None` if they know
    /// no such key of this holder.
    pub(super) async fn facts(&self) -> Result<Option<(Facts, BTreeSet<NodeIndex>)>, Error> {
        let needed = self.committee().threshold().as_usize();
        let mut fault = None;
        for attempt in 0..ATTEMPTS {
            let reports = self.inspect(None, &|_| false).await?;
            let newest = agreed(&reports, needed, |report| Some(report.facts.clone()));
            let progress = |facts: &Facts| {
                (facts.first_number, facts.state.value.revision, facts.access.value.revision)
            };
            if let Some((facts, nodes)) =
                newest.into_iter().max_by_key(|(facts, _)| facts.as_ref().map(progress))
            {
                return Ok(facts.map(|facts| (facts, nodes)));
            }
            fault = reports.fault;
            if reports.by.len() < needed {
                break;
            }
            // Another order is on its way to the nodes.
            pause(attempt).await;
        }
        let text = format!("fewer than {needed} nodes report key {} alike", self.name);
        Err(Error::party("the cluster", fault.unwrap_or_else(|| Fault::unavailable(text))))
    }

    /// Asks the nodes why an order was not carried out. `failure` is the coordinator's account, and the
    /// result unless `t` nodes sign one reason.
    pub(super) async fn explain(
        &self,
        order: &VerifiedOrder,
        failure: Error,
    ) -> Result<Next, MandateError> {
        let (needed, name) = (self.committee().threshold().as_usize(), self.name.clone());
        for attempt in 0..ATTEMPTS {
            let reports = self.inspect(Some(order), &|_| false).await?;
            let mut verdicts = agreed(&reports, needed, |report| report.verdict.clone());
            // After an outage, no rival's order is on its way that could explain more.
            let is_settled = !verdicts.is_empty() && failure.kind() == ErrorKind::Unavailable;
            verdicts.retain(|(verdict, _)| verdict.ruling != Ruling::Open || is_settled);
            let Some((verdict, _)) = verdicts.into_iter().min_by_key(|(v, _)| v.ruling) else {
                if reports.by.len() < needed {
                    let denial = reports.fault.filter(|f| f.kind == FaultKind::PermissionDenied);
                    let denial = denial.map(|fault| Error::party("the cluster", fault));
                    return Err(denial.unwrap_or(failure).into());
                }
                // The rival that came first may not have reached all nodes yet.
                pause(attempt).await;
                continue;
            };
            let reason = one_line(&verdict.reason);
            return match verdict.ruling {
                Ruling::Exists => Ok(Next::Exists),
                Ruling::Stale => Ok(Next::Again),
                Ruling::NoMandate | Ruling::Behind if self.has_changed().await? => Ok(Next::Again),
                Ruling::NoMandate => Err(MandateError::NoMandate(name)),
                // The start of the text decides about the error's kind, so no node may choose it.
                Ruling::Behind => Err(Error::Invalid(format!("a node reports: {reason}")).into()),
                Ruling::Outside => Err(MandateError::Outside(reason)),
                Ruling::Quota => Err(MandateError::Quota(reason)),
                Ruling::Barred => Err(MandateError::Barred(reason)),
                Ruling::NoKey => Err(MandateError::NoKey(name)),
                Ruling::Held | Ruling::Open => Err(failure.into()),
            };
        }
        Err(failure.into())
    }
}

/// Returns the values that enough nodes report alike, each with those nodes.
fn agreed<T: PartialEq>(
    reports: &Reports,
    needed: usize,
    value: impl Fn(&Report) -> Option<T>,
) -> Vec<(T, BTreeSet<NodeIndex>)> {
    let mut groups: Vec<(T, BTreeSet<NodeIndex>)> = Vec::new();
    for (node, report) in &reports.by {
        let Some(value) = value(report) else { continue };
        match groups.iter_mut().find(|(known, _)| *known == value) {
            Some((_, nodes)) => drop(nodes.insert(*node)),
            None => groups.push((value, BTreeSet::from([*node]))),
        }
    }
    groups.retain(|(_, nodes)| nodes.len() >= needed);
    groups
}

/// Waits longer after each attempt, and for a random part more, so that rivals fall out of step.
pub(super) async fn pause(attempt: u32) {
    let pause = MANDATE_PAUSE * (1 << attempt);
    tokio::time::sleep(pause + pause.mul_f64(rand::random())).await;
}
