//! Looks up what each order replaces, and why nodes would refuse it.

use super::{Ordering, OrderingError, Review};
use crate::{read::Past, submit::execute::outdated, timing::EXPLANATION_TIMEOUT};
use futures_util::{StreamExt, stream};
use quorate_sdk::Home;
use quorate_types::{
    Action, Cluster, Format, Hash, KeyVersion, Millis, Order, Revised, SetAccess, SignedOrder,
    Terms, VerifiedEpoch,
    order::{check_rules, order_hash},
};
use tokio::time::timeout;

/// An order with the state that it replaces. An `Err` has the reason why that state is unknown.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct ReviewedOrder {
    /// The order.
    pub order: Order,
    /// Its hash.
    pub hash: Hash,
    /// The reason for which nodes would refuse it, whatever they hold.
    pub objection: Option<String>,
    /// The reason for which it no longer fits today's value.
    pub stale: Option<String>,
    /// The key's epoch, if the order moves its shares or ends its being hybrid.
    pub epoch: Option<Result<EpochBefore, String>>,
    /// The key's grants, if the order changes them, or creates versions that they cover.
    pub grants: Option<Result<SetAccess, String>>,
}

/// The epoch with which an order is compared.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct EpochBefore {
    /// The verified epoch.
    pub epoch: VerifiedEpoch,
    /// If it comes from this home's pins: the reason why no node has confirmed it.
    pub seen_last: Option<String>,
}

impl ReviewedOrder {
    pub(super) fn new(
        signed: &SignedOrder,
        cluster: &Cluster,
        now: Millis,
    ) -> Result<Self, OrderingError> {
        let order = Order::from_bytes(&signed.0.body).map_err(OrderingError::unverified)?;
        Ok(Self {
            hash: order_hash(cluster.fingerprint(), &signed.0.body),
            objection: fault(&order, cluster, now),
            stale: None,
            epoch: matches!(order.action, Action::Reshare(_)).then(|| Err(NOT_ASKED.into())),
            grants: concerns_grants(&order).then(|| Err(NOT_ASKED.into())),
            order,
        })
    }

    /// Returns whether the order says too little alone: a revocation has no name, and a key's state
    /// or a group is stated whole. Not a stable interface.
    #[doc(hidden)]
    #[must_use]
    pub fn needs_past(&self) -> bool {
        matches!(
            self.order.action,
            Action::RevokeClient { .. } | Action::SetKeyState(_) | Action::SetGroup(_)
        )
    }

    /// Replaces an unknown epoch by the one that the home saw last.
    pub(super) fn fall_back_on_pin(&mut self, home: &Home) {
        let (Action::Reshare(to), Some(Err(why))) = (&self.order.action, &self.epoch) else {
            return;
        };
        let Ok(Some(pin)) = home.pin(&to.name, to.version) else { return };
        // A key whose shares never moved has only its first record.
        let newest = pin.newest.as_ref().unwrap_or(&pin.record);
        // The pin is only a file, so it is verified again before an operator relies on it.
        self.epoch = Some(match newest.verify_epoch(home.cluster()) {
            Ok(epoch) => Ok(EpochBefore { epoch, seen_last: Some(why.clone()) }),
            Err(_) => Err(format!("{why}; what this home has seen last does not verify")),
        });
    }
}

impl Ordering<'_> {
    pub(super) async fn compare_orders(&self, review: &mut Review) {
        let mut waiting = review.orders.iter_mut();
        let mut under_way = stream::FuturesUnordered::new();
        loop {
            while under_way.len() < AT_ONCE
                && let Some(order) = waiting.next()
            {
                under_way.push(self.compare_order(order));
            }
            if under_way.next().await.is_none() {
                break;
            }
        }
        drop(under_way);
        let terse: Vec<&Order> =
            review.orders.iter().filter(|o| o.needs_past()).map(|o| &o.order).collect();
        if !terse.is_empty() {
            review.past = match timeout(EXPLANATION_TIMEOUT, Past::fetch(self.operator, &terse))
                .await
            {
                Ok(past) => past.map_err(|e| format!("the earlier orders are unavailable ({e})")),
                Err(_) => Err("the earlier orders did not arrive in time".into()),
            };
        }
        review.warnings = self.order_warnings(&review.orders).await;
    }

    async fn compare_order(&self, reviewed: &mut ReviewedOrder) {
        let (order, is_valid) = (&reviewed.order, reviewed.objection.is_none());
        let stale = async {
            if is_valid { self.admin.objection(order).await.ok().flatten() } else { None }
        };
        (reviewed.stale, reviewed.grants, reviewed.epoch) = tokio::join!(
            Box::pin(stale),
            Box::pin(self.grants_before(order)),
            Box::pin(self.epoch_before(order))
        );
        if let Some(home) = self.operator.client().inner().home() {
            reviewed.fall_back_on_pin(home);
        }
    }

    /// Looks up the grants that will cover new versions. Those that an order replaces are observed.
    async fn grants_before(&self, order: &Order) -> Option<Result<SetAccess, String>> {
        let name = order
            .action
            .key()
            .filter(|_| concerns_grants(order) && order.action.revises().is_none())?;
        match self.operator.current(&Revised::Access(name.clone())).await.map(|c| c.value) {
            Ok(Action::SetAccess(grants)) => Some(Ok(grants)),
            Ok(_) => None,
            Err(error) => Some(Err(format!("the current grants are unavailable ({error})"))),
        }
    }

    async fn epoch_before(&self, order: &Order) -> Option<Result<EpochBefore, String>> {
        let key = if let Action::Reshare(to) = &order.action {
            self.operator.version_in_force(&to.name, to.version).await
        } else {
            let terms = Terms::stated(&order.action)?;
            let is_end = matches!(&order.action, Action::RotateKey(rotate) if rotate.times == 0);
            let is_plain = terms.purpose.can_be_hybrid() && !terms.scheme().is_hybrid();
            if is_end || !is_plain || terms.version == KeyVersion::FIRST {
                return None;
            }
            let newest = self.operator.key_in_force(order.action.key()?).await.ok();
            Ok(newest.filter(|key| key.scheme().is_hybrid() && key.version() < terms.version)?)
        };
        let before = key.map(|key| EpochBefore { epoch: key.epoch().clone(), seen_last: None });
        Some(before.map_err(|error| error.to_string()))
    }
}

/// Returns the reason for which every node of the cluster would refuse an order.
fn fault(order: &Order, cluster: &Cluster, now: Millis) -> Option<String> {
    if order.fingerprint != *cluster.fingerprint() {
        return Some("the order is for another cluster".into());
    }
    outdated(order, cluster)
        .or_else(|| {
            (order.expires_at <= now).then(|| format!("it expired at {}", order.expires_at))
        })
        .or_else(|| check_rules(order, cluster.roster()).err().map(|rule| rule.to_string()))
}

/// Returns whether an order's effect on access shows only beside the key's current grants.
fn concerns_grants(order: &Order) -> bool {
    match &order.action {
        Action::SetAccess(_) => true,
        Action::CreateKey(create) => create.version > KeyVersion::FIRST,
        Action::RotateKey(rotate) => rotate.times > 0,
        _ => false,
    }
}

pub(super) const NOT_ASKED: &str =
    "the cluster was not asked; `quorate order sign` asks before it signs";
/// The number of orders that are looked up concurrently, each with up to four questions.
const AT_ONCE: usize = 8;
