//! Gathers orders in a cluster that has too many to read them all from every node.
//!
//! Each node reports a digest for each bucket of its orders. Each distinct bucket is read from one
//! node that holds it, and compared with the digest. If that node withholds an order or hangs, all
//! other holders are asked. So the result has the orders of every honest node that answers.

use super::{Gathered, Gathering, read};
use crate::{nodes::summaries::Summaries, order::NodeOrders};
use quorate_host::sync::lock;
use quorate_quorum::reads::Read;
use quorate_rpc::{
    Deadline, Fault, FaultKind, MAX_REQUEST_BYTES, bounded,
    v1::{ListOrdersRequest, OrderDigestsRequest, lookups_client::LookupsClient},
};
use quorate_types::{
    NodeIndex, VerifiedOrder,
    order_buckets::{self, BUCKETS, Digest, EMPTY},
};
use std::{
    collections::{BTreeMap, BTreeSet},
    sync::{
        Arc, Mutex,
        atomic::{AtomicBool, Ordering},
    },
};
use tokio::time::{Instant, timeout_at};

/// The digests of all buckets, for each node that has reported them.
pub(crate) type Digests = BTreeMap<NodeIndex, Vec<Digest>>;

/// The buckets that remain to be read, each with the nodes that hold it.
pub(crate) type Wanted = BTreeMap<(u32, Digest), Vec<NodeIndex>>;

/// A coordinator's knowledge about the amount of orders.
#[derive(Debug, Default)]
pub(crate) struct Inventory {
    /// Whether a node has reported many orders. A lie only selects the other correct method.
    is_large: AtomicBool,
    /// The latest digests, with the time at which the nodes were asked.
    latest: tokio::sync::Mutex<Option<(Instant, Option<Arc<Digests>>)>>,
}

impl Inventory {
    pub(crate) fn is_large(&self) -> bool {
        self.is_large.load(Ordering::Relaxed)
    }

    /// Learns the amount of orders from summaries.
    pub(crate) fn note(&self, summaries: &Summaries) {
        self.is_large.fetch_or(summaries.most_orders() > MANY_ORDERS, Ordering::Relaxed);
    }
}

impl NodeOrders {
    /// Asks these nodes whether the cluster has many orders, unless that is known.
    pub(crate) async fn measure_orders(&self, nodes: &[NodeIndex], deadline: Deadline) {
        if !self.inventory.is_large() {
            self.ask_digests(nodes, deadline).await;
        }
    }

    /// Returns the current digests of a large cluster, unless a node is of an earlier release.
    pub(crate) async fn digests(&self, deadline: Deadline) -> Option<Arc<Digests>> {
        if !self.inventory.is_large() {
            return None;
        }
        let called = Instant::now();
        // A caller may have to wait for one round before its own.
        let patience = (deadline.remaining() / 2).min(crate::timing::DIGEST_TIMEOUT);
        let Ok(mut latest) = timeout_at(called + patience, self.inventory.latest.lock()).await
        else {
            // The running round takes too long, so this caller asks on its own.
            return self.ask_digests(&self.nodes.all(), deadline).await.map(Arc::new);
        };
        // After a start all nodes are caught up at once, and they share a round. A round that began
        // before this call could lack an order that the caller must see.
        if latest.as_ref().is_none_or(|(asked, _)| *asked < called) {
            let fetched_at = Instant::now();
            let digests = self.ask_digests(&self.nodes.all(), Deadline::after(patience)).await;
            *latest = Some((fetched_at, digests.map(Arc::new)));
        }
        latest.as_ref()?.1.clone()
    }

    async fn ask_digests(&self, nodes: &[NodeIndex], deadline: Deadline) -> Option<Digests> {
        let outcome =
            self.nodes.pool.read(Read::Report, nodes, deadline, |_, channel| async move {
                let mut node = bounded!(LookupsClient::new(channel), MAX_REQUEST_BYTES);
                match node
                    .order_digests(deadline.request(OrderDigestsRequest {})?)
                    .await
                    .map_err(Fault::from)
                {
                    // The pool must not count an earlier release as a failing node.
                    Err(fault) if fault.kind == FaultKind::Unimplemented => Ok(None),
                    answer => Ok(Some(answer?.into_inner())),
                }
            });
        let mut by_node = Digests::new();
        for (node, answer) in outcome.await.answers {
            // A node without digests could hold any order, so the caller must read the full lists.
            let answer = answer?;
            self.inventory.is_large.fetch_or(answer.orders > MANY_ORDERS, Ordering::Relaxed);
            // A node that sends anything but one digest for each bucket is left out.
            if let (digests, []) = answer.digests.as_chunks()
                && digests.len() == BUCKETS
            {
                by_node.insert(node, digests.to_vec());
            }
        }
        Some(by_node)
    }

    /// Reads the wanted buckets into a gathering, and ends it.
    pub(super) async fn gather_buckets(
        &self,
        digests: &Digests,
        mut wanted: Wanted,
        deadline: Deadline,
        gathering: Gathering<impl FnMut(&VerifiedOrder) -> bool + Send + 'static>,
    ) -> Gathered {
        let gathering = Arc::new(Mutex::new(gathering));
        lock(&gathering).received = Some(BTreeMap::new());
        let mut assigned: BTreeMap<NodeIndex, Vec<u32>> = BTreeMap::new();
        // First round: ask one holder for each bucket. The bucket's number spreads the load.
        for ((bucket, _), holders) in &wanted {
            assigned.entry(holders[*bucket as usize % holders.len()]).or_default().push(*bucket);
        }
        self.read_buckets(&assigned, &gathering, Deadline::after(deadline.remaining() * 2 / 3))
            .await;
        // Only verified orders count as received, so a broken signature is a withheld order.
        let received = lock(&gathering).received.take().unwrap_or_default();
        for hashes in received.into_values() {
            for bucket in (0..).zip(order_buckets::digests(hashes)) {
                wanted.remove(&bucket);
            }
        }
        // Second round: ask all holders of the buckets that did not match their digests.
        assigned.clear();
        for ((bucket, _), holders) in wanted {
            holders.into_iter().for_each(|node| assigned.entry(node).or_default().push(bucket));
        }
        let finished = self.read_buckets(&assigned, &gathering, deadline).await;
        let gathered = lock(&gathering).end();
        // A reading that stopped at a limit has finished, and is reported as cut.
        let unread = assigned.len() - finished.len();
        Gathered { is_late: 2 * unread >= digests.len(), ..gathered }
    }

    /// Reads each node's buckets into a gathering, and returns the nodes that have finished.
    async fn read_buckets(
        &self,
        asked: &BTreeMap<NodeIndex, Vec<u32>>,
        gathering: &Arc<Mutex<Gathering<impl FnMut(&VerifiedOrder) -> bool + Send + 'static>>>,
        deadline: Deadline,
    ) -> BTreeSet<NodeIndex> {
        let nodes: Vec<NodeIndex> = asked.keys().copied().collect();
        let outcome = self.nodes.pool.read(Read::Report, &nodes, deadline, |node, channel| {
            let filter = ListOrdersRequest { buckets: asked[&node].clone(), ..Default::default() };
            let gathering = Arc::clone(gathering);
            let cluster = self.nodes.cluster();
            read(channel, filter, deadline, move |page| lock(&gathering).take(&cluster, node, page))
        });
        outcome.await.answers.into_iter().map(|(node, ())| node).collect()
    }
}

/// Lists the distinct buckets of all nodes.
pub(crate) fn distinct(digests: &Digests) -> Wanted {
    let mut wanted = Wanted::new();
    for (node, digests) in digests {
        // The key is a bucket's number and digest, so nodes with equal content share it.
        for bucket in (0..).zip(digests.iter().copied()).filter(|(_, digest)| *digest != EMPTY) {
            wanted.entry(bucket).or_default().push(*node);
        }
    }
    wanted
}

/// The orders of a node above which comparing digests is cheaper than reading: two pages.
const MANY_ORDERS: u64 = 2000;
