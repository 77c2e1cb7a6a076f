//! The state of keys as operators ordered it, and the resolution of aliases.
//!
//! Operators give an alias to a key with an order, and remove it with another. The client pins the
//! order of each alias that it uses. It accepts another key for the alias only together with a
//! newer order that removes the alias from the first key.

use crate::{
    client::{Client, Inner, key_name},
    disk::pins::StatePin,
    error::Error,
    key::watch::Destruction,
    network::{
        failover::Failures,
        routes::Route,
        transport::{KeyStates, Transport},
    },
    trust::{
        belief::{Judged, Verdict, void},
        facts::or_none,
    },
};
use quorate_board::retirement::public_part;
use quorate_rpc::{BoxFuture, Deadline, Fault, FaultKind};
use quorate_types::{
    Action, Destroyed, DestroyedReceipt, Disabled, Format, Hash, KeyName, KeyVersion, Millis,
    NodeIndex, Order, OrderError, SetKeyState, SignedOrder, VerifiedOrder,
    version_deletion::VersionReceipt,
};
use std::collections::{BTreeMap, BTreeSet};

/// The state of a key, as operators ordered it and as each node reports it.
#[derive(Clone, Debug)]
pub struct KeyState {
    /// The ordered state; revision 0 if operators have ordered none.
    pub state: SetKeyState,
    /// The hash of the order that set the state.
    pub order: Option<Hash>,
    /// Each node's report about itself.
    pub nodes: Vec<NodeKeyState>,
}

impl KeyState {
    /// Returns whether operators ordered the key's deletion and a node has signed its destruction.
    #[must_use]
    pub fn is_destroyed(&self) -> bool {
        // The order is required too, or a single node could declare a key destroyed.
        self.state.deletion.is_some() && self.nodes.iter().any(|n| n.destroyed.is_some())
    }
}

/// A node's report about the state of a key.
#[derive(Clone, Debug)]
pub struct NodeKeyState {
    /// The node that reports.
    pub node: NodeIndex,
    /// The revision that the node claims to have applied.
    pub revision: u64,
    /// The node's verified receipt for the destruction of all that it held of the key.
    pub destroyed: Option<Destroyed>,
    /// The reason for which the node gave no report.
    pub silent: Option<String>,
}

/// The state of a key.
impl Client {
    /// Fetches the verified state of a key, with the nodes' reports about it.
    ///
    /// # Errors
    /// [`Error::Verification`] if a party sends an older order than the pinned one.
    pub async fn key_state(&self, name: &str) -> Result<KeyState, Error> {
        self.0.key_state(&key_name(name)?).await
    }

    /// Fetches the verified receipts of the nodes that have destroyed single versions of a key, at
    /// most one for each node. A node that has destroyed the whole key reports only that.
    ///
    /// # Errors
    /// As [`Client::key_state`].
    pub async fn version_receipts(&self, name: &str) -> Result<Vec<VersionReceipt>, Error> {
        Ok(self.0.fetch_states(&key_name(name)?).await?.receipts)
    }

    /// Fetches the verified receipts for the whole key, and those for single versions. Without an
    /// order to delete, there are none.
    ///
    /// # Errors
    /// As [`Client::key_state`].
    #[doc(hidden)]
    pub async fn destruction_receipts(
        &self,
        state: &SetKeyState,
    ) -> Result<(Vec<DestroyedReceipt>, Vec<VersionReceipt>), Error> {
        if state.deletion.is_none() && state.version_deletions().is_empty() {
            return Ok((Vec::new(), Vec::new()));
        }
        let VerifiedStates { key_receipts, receipts, .. } =
            self.0.fetch_states(&state.name).await?;
        Ok((key_receipts, receipts))
    }

    /// Fetches the versions that a state deletes, each in its last epoch. A pin may have an earlier
    /// one, with other members.
    ///
    /// # Errors
    /// As [`Client::key`].
    #[doc(hidden)]
    pub async fn last_epochs(&self, state: &SetKeyState) -> Result<Vec<crate::Key>, Error> {
        let mut deleted: Vec<KeyVersion> = state.version_deletions().into_keys().collect();
        if state.deletion.is_some() {
            let newest = self.0.newest_key(&state.name, false).await?.version();
            deleted = (1..=newest.get()).filter_map(KeyVersion::new).collect();
        }
        let mut versions = Vec::new();
        for version in deleted {
            match self.0.fresh_version(&state.name, version).await {
                Ok(key) => versions.push(key),
                // It was never created, or a recovery has left it out.
                Err(error) if error.is_key_unseen() => {}
                Err(error) => return Err(error),
            }
        }
        Ok(versions)
    }

    /// Returns the versions of a key that operators have deleted one by one, and whose destruction
    /// has begun at the nodes.
    ///
    /// # Errors
    /// As [`Client::key_state`].
    pub async fn destroyed_versions(&self, name: &str) -> Result<BTreeSet<KeyVersion>, Error> {
        self.0.destroyed_versions(&key_name(name)?).await
    }

    /// Returns the nodes that have signed a version's destruction, once the operators' date for it has
    /// passed. Before that date, one node's word must not write off a version that could be saved.
    ///
    /// Not a stable interface.
    #[doc(hidden)]
    pub async fn destroyers(&self, name: &KeyName, version: KeyVersion) -> Vec<NodeIndex> {
        let Ok(mut states) = self.0.fetch_states(name).await else { return Vec::new() };
        let receipts = std::mem::take(&mut states.receipts);
        let KeyState { state, nodes, .. } = states.into_state(name);
        let is_due = |date: Option<Millis>| date.is_some_and(|date| date <= (self.0.clock)());
        let of_key = nodes.iter().filter(|n| n.destroyed.is_some() && is_due(state.deletion));
        let is_listed = is_due(state.version_deletions().get(&version).copied());
        let of_version = receipts.iter().filter(|r| is_listed && r.of(version).is_some());
        of_key.map(|n| n.node).chain(of_version.map(|r| r.node)).collect()
    }
}

/// The newest verified order for each key of a response, with the nodes' reports.
pub(super) struct VerifiedStates {
    orders: BTreeMap<KeyName, VerifiedOrder>,
    nodes: Vec<NodeKeyState>,
    receipts: Vec<VersionReceipt>,
    key_receipts: Vec<DestroyedReceipt>,
    /// The public parts of the orders that were pinned before. A lower state has passed them only if a
    /// seal or a recovery has voided them.
    pub(super) pinned: Vec<SetKeyState>,
}

impl VerifiedStates {
    pub(super) fn states(&self) -> impl Iterator<Item = &SetKeyState> {
        self.orders.values().filter_map(VerifiedOrder::key_state)
    }

    /// Returns what the receipts of a roster with so many `nodes` state.
    pub(super) fn destruction(&self, nodes: usize) -> Destruction {
        let of_key = self.key_receipts.iter().map(|_| Disabled::All);
        let of_versions = self.receipts.iter().map(|receipt| {
            Disabled::Versions(receipt.versions.iter().map(|entry| entry.version).collect())
        });
        Destruction { reports: of_key.chain(of_versions).collect(), nodes }
    }

    /// Returns whether too few of the roster's `nodes` have reported for a read to end before its limit.
    /// A coordinator waits for more than half and lists the silent ones; a direct read ends with half.
    pub(super) fn lacks_nodes(&self, nodes: usize) -> bool {
        let (heard, half) = (self.heard(), nodes.div_ceil(2));
        let silent = self.nodes.len() - heard;
        // A release without the call reports about no node at all.
        silent >= half || (1..half).contains(&heard)
    }

    /// Returns the number of nodes that have reported.
    pub(super) fn heard(&self) -> usize {
        self.nodes.iter().filter(|node| node.silent.is_none()).count()
    }

    pub(super) fn into_state(mut self, name: &KeyName) -> KeyState {
        let order = self.orders.remove(name);
        let state = order.as_ref().and_then(|o| o.key_state()).cloned();
        KeyState {
            state: state.unwrap_or_else(|| SetKeyState::initial(name.clone())),
            order: order.map(|o| o.hash()),
            nodes: self.nodes,
        }
    }
}

impl Inner {
    pub async fn destroyed_versions(&self, name: &KeyName) -> Result<BTreeSet<KeyVersion>, Error> {
        let VerifiedStates { orders, receipts, .. } = self.fetch_states(name).await?;
        let state = orders.get(name).and_then(VerifiedOrder::key_state);
        let mut deletions = state.map(SetKeyState::version_deletions).unwrap_or_default();
        let (now, half) = ((self.clock)(), self.cluster().roster().nodes.len() / 2);
        // Before its time, a few nodes must not be able to keep a version out of moves and repairs.
        deletions.retain(|version, at| {
            let signed = receipts.iter().filter_map(|receipt| receipt.of(*version)).count();
            signed > if *at <= now { 0 } else { half }
        });
        Ok(deletions.into_keys().collect())
    }

    pub async fn key_state(&self, name: &KeyName) -> Result<KeyState, Error> {
        Ok(self.fetch_states(name).await?.into_state(name))
    }

    /// Returns the key that has this alias, if there is one.
    pub(crate) fn resolve<'a>(
        &'a self,
        alias: &'a KeyName,
    ) -> BoxFuture<'a, Result<Option<KeyName>, Error>> {
        Box::pin(async move {
            let mut orders = self.fetch_states(alias).await?.orders;
            let now = (self.clock)();
            let is_not_due = |state: &SetKeyState| state.deletion.is_none_or(|at| now < at);
            let before = self.pinned_alias(alias)?;
            let mut destroyed = 0;
            if let Some(before) = &before {
                // Fetch the current state of the alias's previous key. Otherwise a coordinator could
                // redirect the alias by showing only an old order about another key.
                let known = orders.get(before).and_then(|o| o.key_state());
                if !known.is_some_and(is_not_due) {
                    let VerifiedStates { orders: previous_orders, nodes, .. } =
                        self.fetch_states(before).await?;
                    orders.extend(previous_orders);
                    destroyed = nodes.iter().filter(|node| node.destroyed.is_some()).count();
                }
            }
            // A deleted key releases its aliases. The previous key counts as deleted only with receipts
            // of most nodes, because a coordinator could withhold a cancellation.
            let is_previous_destroyed = destroyed > self.cluster().roster().nodes.len() / 2;
            let surviving = before.filter(|_| !is_previous_destroyed);
            let mut found = orders.into_values().filter(|order| {
                order.key_state().is_some_and(|state| {
                    let exists = is_not_due(state) || surviving.as_ref() == Some(&state.name);
                    exists && state.aliases.contains(alias)
                })
            });
            let Some(order) = found.next() else { return Ok(None) };
            let Some(state) = order.key_state() else { return Ok(None) };
            // A guess between two keys could encrypt data for the wrong readers.
            if let Some(other) = found.next().and_then(|o| o.key_state().map(|s| s.name.clone())) {
                let offence =
                    format!("shows {alias} as an alias of two keys, {} and {other}", state.name);
                return Err(Error::coordinator("the cluster", offence));
            }
            // The next resolution starts from this order, and an offline client uses it as it is.
            self.pins.put_alias(alias, &StatePin { order: order.signed().clone() })?;
            Ok(Some(state.name.clone()))
        })
    }

    /// Returns the key that had this alias when the client last used it.
    pub(crate) fn pinned_alias(&self, alias: &KeyName) -> Result<Option<KeyName>, Error> {
        let Some(pin) = self.pins.alias(alias)? else { return Ok(None) };
        let order = self.pinned_order(&pin)?;
        Ok(order.as_ref().and_then(|o| o.key_state()).map(|state| state.name.clone()))
    }

    /// Like [`Self::pinned_alias`], for use without the cluster: a part of the seal that a party has
    /// withheld must not keep a former operator's alias alive.
    pub(crate) fn believed_alias(&self, alias: &KeyName) -> Result<Option<KeyName>, Error> {
        let Some(pin) = self.pins.alias(alias)? else { return Ok(None) };
        let order = self.pinned_order(&pin)?;
        let order = order.filter(|order| self.judge(Judged::Order(order)) == Verdict::Believed);
        Ok(order.as_ref().and_then(|o| o.key_state()).map(|state| state.name.clone()))
    }

    /// Verifies a pinned order again. It counts until a seal proves it void, or a recovery ends it.
    pub(crate) fn pinned_order(&self, pin: &StatePin) -> Result<Option<VerifiedOrder>, Error> {
        match VerifiedOrder::verify(&self.cluster(), &pin.order) {
            Ok(order) if self.has_lapsed(&order)? => Ok(None),
            Ok(order) => Ok((self.judge(Judged::Order(&order)) != Verdict::Void).then_some(order)),
            // The order's roster was on the discarded branch of a fork, so the pin is void.
            Err(OrderError::Roster(_)) => Ok(None),
            Err(error) => Err(error.into()),
        }
    }

    /// Fetches states from the first party whose orders verify and are not older than the pins.
    fn fetch_states<'a>(
        &'a self,
        name: &'a KeyName,
    ) -> BoxFuture<'a, Result<VerifiedStates, Error>> {
        let fetch = move |route: Route| async move {
            route.transport().key_state(name.clone(), Deadline::after(self.timeout)).await
        };
        let verify = move |route: Route, shown: Result<KeyStates, Fault>| async move {
            let shown = or_none(route.transport(), shown)?;
            self.verify_states(route.transport(), name, shown).await
        };
        Box::pin(async move {
            let asked = std::time::Instant::now();
            let states = self.look_up(fetch, verify).await?;
            // Any unknown name is tried as an alias, and must not fill the table.
            if self.is_watched(name) {
                self.learn(name, &states, asked);
            }
            Ok(states)
        })
    }

    pub(super) async fn verify_states(
        &self,
        transport: &dyn Transport,
        name: &KeyName,
        KeyStates { orders: shown, nodes }: KeyStates,
    ) -> Result<VerifiedStates, Error> {
        let party = transport.party();
        let mut orders: BTreeMap<KeyName, VerifiedOrder> = BTreeMap::new();
        for order in self.verify_orders(transport, &party, &shown).await? {
            let Some(state) = order.key_state() else {
                // A coordinator is accountable for its whole response. One bad node is skipped.
                if transport.is_relay() {
                    let offence = "sent another order for a key's state";
                    return Err(Error::coordinator(&party, offence));
                }
                continue;
            };
            // A recovery states every saved key anew, so an earlier state is a replay.
            if self.predates_recovery(&order) {
                continue;
            }
            // Nodes may be at different revisions, and the highest rank counts.
            let known = orders.get(&state.name).and_then(|o| o.key_state());
            if known.is_none_or(|k| k.rank() < state.rank()) {
                orders.insert(state.name.clone(), order);
            }
        }
        // A pin gives way to a lower revision only if the seal proves it void.
        let mut pinned = Vec::new();
        for name in orders.keys().chain([name]) {
            if let Some(pin) = self.pins.state(name)?
                && let Ok(Order { action: Action::SetKeyState(state), .. }) =
                    Order::from_bytes(&pin.order.0.body)
            {
                pinned.push(public_part(&state));
            }
            if let Some(pinned) = self.pinned_state(name)? {
                self.believes(transport, Judged::Order(&pinned)).await?;
                if self.predates_recovery(&pinned) {
                    self.judge_newest_pins(transport, name).await?;
                }
            }
        }
        // From here on the pinned order counts, which differs if both have the same revision.
        for (name, order) in &mut orders {
            *order = self.pin_state(&party, name, order.clone())?;
            // Another process may have written this pin, so the cache is dropped in any case.
            self.demands.forget(name);
        }
        // The demands of a lost key must not pass to a new key of its name.
        self.demands.forget(name);
        // Withholding the order is a rollback too: the key would appear in its initial state.
        if !orders.contains_key(name)
            && let Some(seen) = self.pinned_state(name)?
        {
            return Err(self.missing_state(&party, name, &seen));
        }
        // Callers count receipts, so a repeated report must not pass for several nodes.
        let mut reported = BTreeSet::new();
        let reports = nodes.into_iter().filter(|report| reported.insert(report.node));
        let reports: Vec<_> = reports.collect();
        let receipts = reports.iter().filter_map(|r| self.version_receipt(name, r)).collect();
        let key_receipts: Vec<_> =
            reports.iter().filter_map(|r| self.key_receipt(name, r)).collect();
        let nodes = reports.into_iter().map(|report| node_state(report, &key_receipts)).collect();
        Ok(VerifiedStates { orders, nodes, receipts, key_receipts, pinned })
    }

    /// Explains why a party shows no state of a key, although `seen` is pinned.
    fn missing_state(&self, party: &str, name: &KeyName, seen: &VerifiedOrder) -> Error {
        if self.predates_recovery(seen) {
            let text =
                format!("key {name} is not back yet; operators finish `quorate recovery run`");
            // Not an outage, for which the advice would be to bypass the coordinator.
            return Error::party(party, Fault::new(FaultKind::FailedPrecondition, text));
        }
        let revision = revision(seen);
        let offence =
            format!("shows no state of key {name}, of which revision {revision} was seen");
        Error::coordinator(party, offence)
    }

    /// Verifies the orders of a response. Without a coordinator they come from several nodes, and
    /// invalid ones are skipped if any valid one remains.
    pub(crate) async fn verify_orders(
        &self,
        transport: &dyn Transport,
        party: &str,
        shown: &[Vec<u8>],
    ) -> Result<Vec<VerifiedOrder>, Error> {
        let mut orders = Vec::new();
        let mut failures = Failures::default();
        // All orders share this flag, so the roster is refreshed at most once.
        let mut refreshed = false;
        for bytes in shown {
            match self.verify_order(transport, party, bytes, &mut refreshed).await {
                Ok(order) => orders.push(order),
                // A coordinator is the only source of its response, so one bad order discredits it.
                Err(error) if transport.is_relay() => return Err(error),
                Err(error) => failures.add(error),
            }
        }
        match failures.into_option() {
            Some(error) if orders.is_empty() => Err(error),
            _ => Ok(orders),
        }
    }

    /// Verifies that `m` operators signed an order under a roster of the pinned cluster.
    async fn verify_order(
        &self,
        transport: &dyn Transport,
        party: &str,
        bytes: &[u8],
        refreshed: &mut bool,
    ) -> Result<VerifiedOrder, Error> {
        let bad = |e: OrderError| {
            Error::coordinator(party, format!("sent a key's state that does not verify: {e}"))
        };
        let signed = SignedOrder::from_bytes(bytes).map_err(|e| bad(e.into()))?;
        let order = match VerifiedOrder::verify(&self.cluster(), &signed) {
            // One fetch brings all newer rosters, so later orders must not trigger another.
            Err(OrderError::Roster(_)) if !*refreshed => {
                *refreshed = true;
                self.refresh_roster_from(transport).await?;
                VerifiedOrder::verify(&self.cluster(), &signed)
            }
            other => other,
        };
        let order = order.map_err(bad)?;
        if !self.believes_shown(transport, Judged::Order(&order)).await? {
            return Err(void(party, format_args!("order {}", order.hash().short())));
        }
        self.confirm_mandated(transport, &order).await?;
        Ok(order)
    }

    /// Pins an order about a key's state. Fails if a higher revision is pinned.
    pub(crate) fn pin_state(
        &self,
        party: &str,
        name: &KeyName,
        order: VerifiedOrder,
    ) -> Result<VerifiedOrder, Error> {
        // Comparing and storing are one step, or a concurrent call could pin an older revision
        // last.
        let _turn = self.trusted.lock();
        if let Some(seen) = self.pinned_state(name)? {
            let seen_at = revision(&seen);
            let received = revision(&order);
            if received < seen_at {
                let offence = format!(
                    "shows revision {received} of the state of key {name}, of which {seen_at} was seen"
                );
                return Err(Error::coordinator(party, offence));
            }
            // Nodes follow the same rule: the first order of a revision stays, unless only the
            // second keeps the key.
            if order.key_state().map(SetKeyState::rank) <= seen.key_state().map(SetKeyState::rank) {
                return Ok(seen);
            }
        }
        self.pins.put_state(name, &StatePin { order: order.signed().clone() })?;
        Ok(order)
    }

    /// Returns the pinned order about a key's state, verified again.
    pub(crate) fn pinned_state(&self, name: &KeyName) -> Result<Option<VerifiedOrder>, Error> {
        let Some(pin) = self.pins.state(name)? else { return Ok(None) };
        let order = self.pinned_order(&pin)?;
        // A pin file could contain a valid order about another key.
        Ok(order.filter(|o| o.key_state().is_some_and(|s| s.name == *name)))
    }

    /// Returns a report's receipt for single versions, if its node has signed it for this key.
    fn version_receipt(
        &self,
        name: &KeyName,
        report: &crate::network::transport::NodeSaid,
    ) -> Option<VersionReceipt> {
        let receipt = VersionReceipt::from_bytes(&report.receipt).ok()?;
        let cluster = self.cluster();
        receipt
            .verify(cluster.fingerprint(), &cluster.roster().node(report.node)?.identity)
            .ok()?;
        (receipt.node == report.node && receipt.key == *name).then_some(receipt)
    }

    /// Returns a report's receipt for the whole key, if its node has signed it for this key.
    fn key_receipt(
        &self,
        name: &KeyName,
        report: &crate::network::transport::NodeSaid,
    ) -> Option<DestroyedReceipt> {
        let receipt = DestroyedReceipt::from_bytes(&report.receipt).ok()?;
        let cluster = self.cluster();
        receipt
            .verify(cluster.fingerprint(), &cluster.roster().node(report.node)?.identity)
            .ok()?;
        (receipt.node == report.node && receipt.destroyed.key == *name).then_some(receipt)
    }
}

/// Converts a node's report, with its receipt if that is among the verified ones.
fn node_state(
    report: crate::network::transport::NodeSaid,
    verified: &[DestroyedReceipt],
) -> NodeKeyState {
    NodeKeyState {
        node: report.node,
        revision: report.revision,
        destroyed: verified.iter().find(|r| r.node == report.node).map(|r| r.destroyed.clone()),
        silent: Some(report.reason).filter(|reason| !reason.is_empty()),
    }
}

fn revision(order: &VerifiedOrder) -> u64 {
    order.key_state().map_or(0, |state| state.revision)
}
