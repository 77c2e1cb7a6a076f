//! The withdrawals that turn up after the plan was written, and the proof that nodes hold them all.

use crate::{
    operator::Operator,
    read::AccessOrders,
    recovery::{RecoveryError, new_nodes::NewNodes, progress::Observer, run::carried},
};
use quorate_crypto::PublicKey;
use quorate_recovery::{Recovery, Remains};
use quorate_sdk::internal::withdrawals::is_withdrawal;
use quorate_types::{
    Action, Cluster, Hash, KeyName, SetKeyState, SignedOrder, VerifiedOrder,
    authority::proof::stated_effect,
};
use std::collections::{BTreeMap, BTreeSet};

/// The withdrawals about clients, groups and recovered keys that the plan lacks.
pub(super) struct LateFinds {
    /// Revocations, and orders about access and groups, by revision.
    access: Vec<VerifiedOrder>,
    /// Orders about states. The holds replace them, so they act through the confirmation alone.
    states: Vec<VerifiedOrder>,
}

/// What the nodes have signed about the withdrawals.
pub(super) struct Delivered {
    /// The clients whose revocation is proven.
    pub(super) revoked: BTreeSet<PublicKey>,
    /// The late finds that a node has refused, or that too few acknowledge.
    pub(super) doubtful: Vec<VerifiedOrder>,
}

impl LateFinds {
    pub(super) fn new(cluster: &Cluster, recovery: &Recovery, found: &Remains) -> Self {
        let (plan, saved) = (recovery.plan(), saved_keys(recovery));
        let mut seen: BTreeSet<Hash> = plan.survey().orders().map(VerifiedOrder::hash).collect();
        let orders =
            found.all::<SignedOrder>().filter_map(|o| VerifiedOrder::verify(cluster, &o).ok());
        let late = orders.filter(|order| {
            // The new nodes would take all of an order under their roster, submitted or not.
            let could_give = order.order().roster_version >= plan.roster().version
                && stated_effect(order.order()).gives;
            is_withdrawal(order.order())
                && !could_give
                && !plan.survey().is_about_namesake(order.order())
                && order.order().action.key().is_none_or(|key| saved.contains(key))
                && seen.insert(order.hash())
        });
        let (mut states, mut access): (Vec<_>, Vec<_>) =
            late.partition(|o| o.key_state().is_some());
        // The holds and whatever follows them are no states from before the recovery.
        states.retain(|order| order.order().roster_version < plan.roster().version);
        access.sort_by_key(|o| (o.order().action.revises().map(|(_, r)| r), o.order().issued_at));
        Self { access, states }
    }

    pub(super) fn orders(&self) -> impl Iterator<Item = &VerifiedOrder> {
        self.access.iter().chain(&self.states)
    }

    /// Returns a key's state by the plan, and with the late finds.
    pub(super) fn states(&self, recovery: &Recovery, key: &KeyName) -> [SetKeyState; 2] {
        let survey = recovery.plan().survey();
        // A late find can only narrow, so it counts whichever operators have signed it.
        [survey.state(key), survey.state_with(key, &self.about_state(key))]
    }

    pub(super) fn about_state(&self, key: &KeyName) -> Vec<&VerifiedOrder> {
        self.states.iter().filter(|order| order.order().action.key() == Some(key)).collect()
    }

    /// Returns whether a late find has changed a key's state under this roster version or a later one.
    pub(super) fn has_state_since(&self, key: &KeyName, roster_version: u32) -> bool {
        let mut orders = self.states.iter().map(VerifiedOrder::order);
        orders.any(|o| o.action.key() == Some(key) && o.roster_version >= roster_version)
    }

    /// Sends the late finds to the nodes, and asks for acknowledgements of every known withdrawal.
    pub(super) async fn deliver(
        &self,
        operator: &Operator,
        recovery: &Recovery,
        observer: Observer<'_>,
    ) -> Result<Delivered, RecoveryError> {
        let planned = planned(recovery);
        if let Some(order) = operator.unproven_withdrawals(&planned).await?.first() {
            let order = order.short();
            let text = format!("too few nodes acknowledge withdrawal {order} of the plan");
            return Err(RecoveryError::Unproven(text));
        }
        let nodes = NewNodes::new(operator, BTreeMap::new());
        let refusals = nodes.deliver(&self.access.iter().collect::<Vec<_>>(), observer).await?;
        // Operators may have revoked clients since the recovery, as its report advises.
        let mut orders = AccessOrders::about_clients(operator).await?.0;
        orders.retain(|order| revoked_client(order).is_some());
        orders.extend(self.access.iter().cloned());
        let unproven: BTreeSet<Hash> =
            operator.unproven_withdrawals(&orders).await?.into_iter().collect();
        let proven =
            planned.iter().chain(&orders).filter(|order| !unproven.contains(&order.hash()));
        // Only a subject's newest order is asked about, so for the others a refusal counts too.
        let absent = nodes.absent();
        let is_refused = |order: &Hash| {
            refusals.get(order).is_some_and(|by| by.keys().any(|node| !absent.contains_key(node)))
        };
        let doubtful =
            self.access.iter().filter(|o| unproven.contains(&o.hash()) || is_refused(&o.hash()));
        Ok(Delivered {
            revoked: proven.filter_map(revoked_client).collect(),
            doubtful: doubtful.cloned().collect(),
        })
    }
}

/// Returns the plan's revocations, and its orders about groups and the access to recovered keys.
fn planned(recovery: &Recovery) -> Vec<VerifiedOrder> {
    let saved = saved_keys(recovery);
    let decides = |order: &&VerifiedOrder| match &order.order().action {
        Action::SetAccess(access) => saved.contains(&access.name),
        Action::SetGroup(_) | Action::RevokeClient { .. } => true,
        _ => false,
    };
    carried(recovery).into_iter().chain(recovery.restatements()).filter(decides).cloned().collect()
}

fn saved_keys(recovery: &Recovery) -> BTreeSet<&KeyName> {
    recovery.holds().iter().filter_map(|hold| hold.order().action.key()).collect()
}

fn revoked_client(order: &VerifiedOrder) -> Option<PublicKey> {
    match order.order().action {
        Action::RevokeClient { client } => Some(client),
        _ => None,
    }
}
