//! Brings a node the orders that it has missed, with the rosters that they were made under.

use super::{
    CatchUp,
    chains::{PART, independent},
};
use crate::{
    key::state::drop_superseded,
    nodes::{authority::parse_order, summaries::Summaries},
    order::gather::Gathered,
};
use futures_util::future::join_all;
use quorate_rpc::{
    Channel, Deadline, Fault, FaultKind, MAX_REQUEST_BYTES, bounded,
    v1::{SubmitOrderRequest, orders_client::OrdersClient},
};
use quorate_types::{
    Fingerprint, Format, Hash, NodeIndex, Revised, authority::lineage::is_marked, order::order_hash,
};
use std::collections::{BTreeSet, HashMap};

/// The number of missed orders above which chains are delivered in pages.
const PAGING_THRESHOLD: usize = 64;

impl CatchUp {
    /// Brings a node every order that another node holds, so that a missed revocation does not wait
    /// for the next order. Returns false if the node or the deadline cut this short.
    pub(crate) async fn bring_orders(&self, node: NodeIndex, deadline: Deadline) -> bool {
        self.bring_orders_by(node, None, deadline).await
    }

    /// Does [`Self::bring_orders`], and reads no order if the summaries show that none is missing.
    pub(super) async fn bring_orders_by(
        &self,
        node: NodeIndex,
        summaries: Option<&Summaries>,
        deadline: Deadline,
    ) -> bool {
        let has_all = summaries.is_some_and(|summaries| summaries.has_all_orders(node));
        summaries.into_iter().for_each(|summaries| self.orders.inventory.note(summaries));
        // A gathering is bounded, so a long backlog takes several rounds.
        loop {
            match self.bring_orders_once(node, has_all, deadline).await {
                Some(true) => {}
                Some(false) => return true,
                None => return false,
            }
        }
    }

    /// Runs one round, and returns whether another is useful: orders remain and the node has made
    /// progress. Returns `None` if the node is away or the time has run out.
    async fn bring_orders_once(
        &self,
        node: NodeIndex,
        has_all: bool,
        deadline: Deadline,
    ) -> Option<bool> {
        // A node that has all orders may still lack a roster or its seal.
        let Gathered { mut orders, cut, is_late } = match has_all {
            true => Gathered::default(),
            false => self.orders.gather_missed(node, deadline).await?,
        };
        let versions = self.nodes.learn_rosters(deadline).await;
        self.nodes.bring_seal(&self.nodes.pool, node, deadline).await;
        // A node that still lacks the newest roster would take what former operators have signed.
        if self.nodes.cluster().sealing_roster().version > 1 {
            orders.retain(|order| {
                !self.nodes.verified_orders(std::slice::from_ref(order), 1).is_empty()
            });
        }
        drop_unneeded(self.nodes.cluster().fingerprint(), &mut orders);
        // A node that is silent, or on the other side of a roster fork, is not in this list.
        let (_, mut version) = versions.into_iter().find(|(n, _)| *n == node)?;
        // A node accepts orders under its newest roster, so the orders of each roster must arrive
        // before the next roster.
        if version < self.nodes.cluster().roster().version {
            // The sort is stable, so the orders of one roster keep their sequence.
            orders.sort_by_key(|bytes| roster_version(bytes));
        }
        put_unmarked_first(&mut orders);
        let mut any_applied = false;
        let mut refused = Vec::new();
        // A single order costs a call and a flush, while a page shares both among its orders.
        if orders.len() > PAGING_THRESHOLD && self.takes_chains(node, deadline).await {
            // A page can span several rosters, so here the node needs all of them first.
            let newest = self.nodes.cluster().roster().version;
            version =
                self.nodes.bring_rosters(&self.nodes.pool, node, version, newest, deadline).await;
            let (chained, unchained): (Vec<_>, Vec<_>) =
                orders.into_iter().partition(|bytes| is_chained(bytes));
            any_applied = self.bring_refused(node, &chained, deadline).await?;
            let (applied, left) = self.bring_backlog(node, &unchained, deadline).await?;
            (any_applied, refused, orders) = (any_applied || applied > 0, left, Vec::new());
        }
        for order in orders {
            let needed = roster_version(&order);
            if version < needed {
                version = self
                    .nodes
                    .bring_rosters(&self.nodes.pool, node, version, needed, deadline)
                    .await;
            }
            match self.offer(node, &order, deadline).await? {
                true => any_applied = true,
                false => refused.push(order),
            }
        }
        // The loop has brought only the rosters that some missed order names.
        let newest = self.nodes.cluster().roster().version;
        self.nodes.bring_rosters(&self.nodes.pool, node, version, newest, deadline).await;
        // An order that is too old alone may be accepted as part of its chain.
        any_applied |= self.bring_refused(node, &refused, deadline).await?;
        if is_late && !any_applied {
            return None; // the missed orders may be among those that were not read
        }
        // Without progress, another round would gather the same orders again.
        Some((cut || is_late) && any_applied)
    }

    /// Brings many orders outside chains to a node that has all rosters. Returns the number that it has
    /// applied, and those that it refuses. It works in parts, or the refusals of old orders alone could
    /// use up the time of every round.
    async fn bring_backlog(
        &self,
        node: NodeIndex,
        orders: &[Vec<u8>],
        deadline: Deadline,
    ) -> Option<(u64, Vec<Vec<u8>>)> {
        let (mut applied, mut refused, mut tried) = (0, Vec::new(), 0);
        for run in independent(orders, |bytes| parse_order(bytes)?.action.key().cloned()) {
            let offers = Vec::from_iter(run.iter().map(|order| self.offer(node, order, deadline)));
            for (order, is_taken) in run.iter().zip(join_all(offers).await) {
                match is_taken? {
                    true => applied += 1,
                    false => refused.push(order.clone()),
                }
            }
            if refused.len() >= tried + PART {
                let part = self.nodes.verified_orders(&refused.split_off(tried), usize::MAX);
                let brought = self.bring_chains(node, part, deadline).await.ok()?;
                refused.extend(brought.refused.iter().map(|(order, _)| order.signed().to_bytes()));
                (applied, tried) = (applied + brought.applied, refused.len());
            }
            self.note_progress(node, applied);
        }
        Some((applied, refused))
    }

    /// Returns whether a node takes an order; `None` after an outage, which ends the round.
    async fn offer(&self, node: NodeIndex, order: &[u8], deadline: Deadline) -> Option<bool> {
        let only = [node];
        let call = |_, channel| bring(channel, order.to_vec(), deadline);
        let delivery = self.nodes.pool.ask_all(&only, deadline, call).await;
        let has_decided = delivery.failures.iter().all(|(_, fault)| fault.kind.is_decision());
        has_decided.then_some(!delivery.answers.is_empty())
    }
}

/// Drops the revisions that a node would refuse as superseded. It needs those that state their lineage,
/// and their predecessors, to see that its own value is no side of a fork.
fn drop_unneeded(fingerprint: &Fingerprint, orders: &mut Vec<Vec<u8>>) {
    let marked = orders.iter().filter_map(|bytes| parse_order(bytes)).filter(is_marked);
    let named: BTreeSet<Hash> = marked.map(|order| order.predecessor).collect();
    drop_superseded(orders, |bytes| {
        let order = parse_order(bytes).filter(|order| !is_marked(order))?;
        let is_named = named.contains(&order_hash(fingerprint, &order.to_bytes()));
        order.action.revises().filter(|_| !is_named)
    });
}

/// Moves each revision without a lineage before those with one that reach its number. A node would
/// refuse it after them, as it would a recovery's restatement after a withdrawal that was found late.
fn put_unmarked_first(orders: &mut Vec<Vec<u8>>) {
    let mut marked: HashMap<Revised, Vec<(u64, usize)>> = HashMap::new();
    let mut placed = Vec::with_capacity(orders.len());
    for (at, bytes) in orders.drain(..).enumerate() {
        let order = parse_order(&bytes);
        let mut rival = None;
        if let Some((subject, revision)) = order.as_ref().and_then(|order| order.action.revises()) {
            let earlier = marked.entry(subject).or_default();
            if order.as_ref().is_some_and(is_marked) {
                earlier.push((revision, at));
            } else {
                rival = earlier.iter().find(|(other, _)| *other >= revision).map(|(_, at)| *at);
            }
        }
        placed.push(((rival.unwrap_or(at), rival.is_none()), bytes));
    }
    placed.sort_by_key(|(place, _)| *place);
    orders.extend(placed.into_iter().map(|(_, bytes)| bytes));
}

fn roster_version(bytes: &[u8]) -> u32 {
    parse_order(bytes).map_or(0, |order| order.roster_version)
}

fn is_chained(bytes: &[u8]) -> bool {
    parse_order(bytes).is_some_and(|order| order.chain().is_some())
}

/// Brings one order to one node.
pub(super) async fn bring(
    channel: Channel,
    order: Vec<u8>,
    deadline: Deadline,
) -> Result<(), Fault> {
    let mut node = bounded!(OrdersClient::new(channel), MAX_REQUEST_BYTES);
    let request = deadline.request(SubmitOrderRequest { order, deals: false })?;
    let mut progress = node.submit(request).await?.into_inner();
    while let Some(step) = progress.message().await? {
        // A failure can also arrive as a progress message, in a call that ends without an error.
        if step.step == "failed" {
            return Err(Fault::new(FaultKind::FailedPrecondition, step.message));
        }
    }
    Ok(())
}
