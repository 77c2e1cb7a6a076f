//! Brings a node the part of an order chain that it has missed, one page at a time.
//!
//! The orders are read from other nodes, newest first. For each page, the node names the order that
//! it needs before that page. Only the first hash of each page stays in memory. Once a page joins
//! the node's own chain, the later pages are read and delivered a second time.

use super::CatchUp;
use crate::{order::chains::read, timing};
use futures_util::future::join_all;
use quorate_host::sync::lock;
use quorate_rpc::{
    Channel, Deadline, Fault, FaultKind, MAX_REQUEST_BYTES, array32, bounded,
    v1::{FollowChainRequest, FollowChainResponse, ReadChainRequest, chains_client::ChainsClient},
};
use quorate_types::{ChainId, Hash, KeyName, NodeIndex, VerifiedOrder, fork::fallen};
use std::collections::BTreeSet;
use tokio::time::Instant;

/// The most pages of one chain, which is as many as a node remembers.
const MAX_PAGES: usize = 4096;

/// The orders of a backlog for which the peers' word is fetched together.
pub(super) const PART: usize = 256;

/// The most keys whose orders are delivered concurrently. A node admits 32 calls about orders.
const AT_ONCE: usize = 16;

/// The result of delivering the orders that a node lacked.
#[derive(Debug, Default)]
pub(crate) struct Brought {
    /// The number of orders that the node has applied.
    pub(crate) applied: u64,
    /// The newest order of each chain that could not be delivered, with the reason.
    pub(crate) refused: Vec<(VerifiedOrder, String)>,
}

impl CatchUp {
    /// Brings a node the earlier orders on which `order` depends.
    pub(crate) async fn bring_before(
        &self,
        node: NodeIndex,
        order: &VerifiedOrder,
        deadline: Deadline,
    ) {
        if order.order().chain().is_some()
            && let Ok((_, None)) = self.bring_chain(node, &order.hash(), deadline).await
        {
            return;
        }
        // The node may lack orders of another chain, or run a release without the `Chains` service.
        self.bring_orders(node, deadline).await;
    }

    /// Delivers orders that a node has refused for their age, as part of the chains that its peers
    /// hold. Returns whether the node has applied any, or `None` if it does not answer.
    pub(crate) async fn bring_refused(
        &self,
        node: NodeIndex,
        refused: &[Vec<u8>],
        deadline: Deadline,
    ) -> Option<bool> {
        let orders = self.nodes.verified_orders(refused, usize::MAX);
        if orders.is_empty() {
            return Some(false);
        }
        let delivery = match self.bring_chains(node, orders, deadline).await {
            Ok(brought) => brought,
            // An older release has answered, so it must not be treated as absent.
            Err(fault) if fault.kind == FaultKind::Unimplemented => return Some(false),
            Err(_) => return None,
        };
        if delivery.applied > 0 {
            tracing::info!(%node, orders = delivery.applied, "delivered older orders to a node");
        }
        // The node still refuses these, so log what operators can do.
        for (order, why) in &delivery.refused {
            let Some(chain) = order.order().chain() else { continue };
            let order = order.hash();
            let next = remedy(&chain, node);
            tracing::info!(%node, %order, why, next, "a node does not take orders that it lacks");
        }
        Some(delivery.applied > 0)
    }

    /// Returns whether the node runs a release that accepts chains in pages.
    pub(crate) async fn takes_chains(&self, node: NodeIndex, deadline: Deadline) -> bool {
        let Some(channel) = self.nodes.pool.channel(node) else { return false };
        // No order has this hash: any decision but `UNIMPLEMENTED` shows that the service exists.
        let probe = ReadChainRequest { order: vec![0; 32], page_size: 1 };
        let answer = read(channel, probe, deadline.within(timing::CHAIN_PAGE_TIMEOUT)).await;
        answer
            .err()
            .is_none_or(|fault| fault.kind.is_decision() && fault.kind != FaultKind::Unimplemented)
    }

    /// Brings a node these orders and all their predecessors.
    ///
    /// # Errors
    /// The node does not answer, or runs a release without the `Chains` service.
    pub(crate) async fn bring_chains(
        &self,
        node: NodeIndex,
        orders: Vec<VerifiedOrder>,
        deadline: Deadline,
    ) -> Result<Brought, Fault> {
        // Only the newest order of each chain is needed, since it brings its predecessors along.
        let mut left: Vec<_> = newest(orders).into_iter().map(|o| (o, String::new())).collect();
        let (mut delivery, mut is_first) = (Brought::default(), true);
        // The two chains of a key depend on each other, so progress in one can unblock the other.
        loop {
            let mut applied = 0;
            let mut refused = Vec::new();
            // A backlog can outlast the deadline, so nothing is prepared for more than its next part.
            for part in left.chunks(PART) {
                if is_first {
                    let hashes = Vec::from_iter(part.iter().map(|(order, _)| order.hash()));
                    self.nodes.vouch(node, &hashes, deadline).await;
                }
                for orders in independent(part, |(order, _)| order.order().action.key().cloned()) {
                    if deadline.remaining().is_zero() {
                        return Err(Fault::unavailable("the time for the catch-up is over"));
                    }
                    let hashes = Vec::from_iter(orders.iter().map(|(order, _)| order.hash()));
                    let calls = hashes.iter().map(|hash| self.bring_chain(node, hash, deadline));
                    for ((order, _), result) in
                        orders.iter().zip(join_all(Vec::from_iter(calls)).await)
                    {
                        let (count, refusal) = result?;
                        applied += count;
                        refused.extend(refusal.map(|reason| (order.clone(), reason)));
                    }
                    self.note_progress(node, applied);
                }
            }
            (delivery.applied, is_first) = (delivery.applied + applied, false);
            if applied == 0 || refused.is_empty() {
                delivery.refused = refused;
                return Ok(delivery);
            }
            // A node takes the ancestors of a value newest first, each named by the one before.
            refused.reverse();
            left = refused;
        }
    }

    /// Notes that a node is working off a backlog, once one delivery has brought it a part of that.
    pub(super) fn note_progress(&self, node: NodeIndex, applied: u64) {
        if applied >= PART as u64 {
            lock(&self.advanced).insert(node, Instant::now());
        }
    }

    /// Brings a node one order and all its predecessors. Returns the number of applied orders, and
    /// the reason if some were not applied.
    ///
    /// # Errors
    /// As [`Self::bring_chains`].
    pub(crate) async fn bring_chain(
        &self,
        node: NodeIndex,
        newest: &Hash,
        deadline: Deadline,
    ) -> Result<(u64, Option<String>), Fault> {
        let channel = self.nodes.pool.channel(node);
        let channel = channel.ok_or_else(|| Fault::unavailable("the node is not in the roster"))?;
        let peers: Vec<NodeIndex> = self.nodes.all().into_iter().filter(|n| *n != node).collect();
        // A stack of the pages still to deliver, each named by its newest order.
        let mut pages = vec![*newest];
        let mut applied = 0;
        while let Some(from) = pages.last() {
            let Some(orders) = self.orders.page(&peers, from, deadline).await else {
                return Ok((
                    applied,
                    Some(format!("no other node that answers holds order {from}")),
                ));
            };
            let request = FollowChainRequest { orders };
            let answer = match follow(channel.clone(), request, deadline).await {
                Ok(answer) => answer,
                // This counts as a decision too, but callers must be able to recognise an older
                // release.
                Err(fault) if fault.kind == FaultKind::Unimplemented => return Err(fault),
                Err(fault) if fault.kind.is_decision() => {
                    return Ok((applied, Some(fault.message)));
                }
                Err(fault) => return Err(fault),
            };
            applied += u64::from(answer.applied);
            if !answer.refused.is_empty() {
                return Ok((applied, Some(answer.refused)));
            }
            if answer.missing.is_empty() {
                // This page has joined the node's chain, so the next newer one can follow.
                pages.pop();
                continue;
            }
            let missing = Hash(array32("missing", &answer.missing)?);
            // A lying node could keep asking for earlier orders.
            if pages.len() >= MAX_PAGES || pages.contains(&missing) {
                return Ok((applied, Some("the node keeps asking for more orders".into())));
            }
            // The current page stays on the stack, and is sent again once the gap before it is
            // closed.
            pages.push(missing);
        }
        Ok((applied, None))
    }
}

/// Splits orders into runs that a node can take concurrently, because each is about another key.
pub(super) fn independent<T>(orders: &[T], key: impl Fn(&T) -> Option<KeyName>) -> Vec<&[T]> {
    let (mut runs, mut rest) = (Vec::new(), orders);
    while !rest.is_empty() {
        let mut keys = BTreeSet::new();
        let distinct = rest.iter().take(AT_ONCE).map_while(&key);
        let length = distinct.take_while(|key| keys.insert(key.clone())).count();
        let (run, later) = rest.split_at(length.max(1));
        runs.push(run);
        rest = later;
    }
    runs
}

/// Returns a command that adds an order to the chain. A new order vouches for all its predecessors,
/// so the node then accepts them.
fn remedy(chain: &ChainId, node: NodeIndex) -> String {
    match chain {
        ChainId::Key(_) => format!("quorate share repair {node}"),
        ChainId::Rotation(name) => format!("quorate key schedule-rotation {name}"),
        ChainId::Policy => "quorate client add".into(),
    }
}

async fn follow(
    channel: Channel,
    request: FollowChainRequest,
    deadline: Deadline,
) -> Result<FollowChainResponse, Fault> {
    let mut node = bounded!(ChainsClient::new(channel), MAX_REQUEST_BYTES);
    Ok(node.follow(deadline.request(request)?).await?.into_inner())
}

/// Returns the orders that have no successor among `orders` and have not lost a fork.
fn newest(orders: Vec<VerifiedOrder>) -> Vec<VerifiedOrder> {
    let fallen = fallen(&orders);
    // A fallen order is no successor, or it would hide the last valid order of its chain.
    let followed: BTreeSet<(ChainId, Hash)> = orders
        .iter()
        .filter(|order| !fallen.contains(&order.hash()))
        .filter_map(|order| Some((order.order().chain()?, order.order().predecessor)))
        .collect();
    let is_newest = |order: &VerifiedOrder| {
        let chain = order.order().chain();
        !fallen.contains(&order.hash())
            && chain.is_none_or(|chain| !followed.contains(&(chain, order.hash())))
    };
    orders.into_iter().filter(is_newest).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn orders_about_one_key_or_about_none_keep_their_sequence() {
        let key = |name: &&str| name.parse().ok();
        let runs = independent(&["a", "b", "a", "", "c", "d"], key);
        assert_eq!(runs, [&["a", "b"][..], &["a"], &[""], &["c", "d"]]);
    }
}
