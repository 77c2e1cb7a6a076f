//! Gathers the orders of all nodes: reads them page by page, verifies them and removes duplicates.
//! Memory is bounded regardless of what nodes send, and the result reports a truncation.

mod buckets;

pub(crate) use buckets::Inventory;

use super::NodeOrders;
use crate::paging::MAX_PAGE_SIZE;
use quorate_host::sync::lock;
use quorate_quorum::reads::Read;
use quorate_rpc::{
    Channel, Deadline, Fault, MAX_REQUEST_BYTES, bounded,
    v1::{ListOrdersRequest, orders_client::OrdersClient},
};
use quorate_types::{
    Cluster, Format, Hash, NodeIndex, Revised, SignedOrder, VerifiedOrder,
    authority::lineage::is_marked, order::order_hash,
};
use std::{
    collections::{BTreeMap, BTreeSet, HashSet},
    sync::{Arc, Mutex},
};

/// The bounds of one gathering.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Limits {
    /// The most orders that are read from one node.
    pub(crate) per_node: usize,
    /// The most bytes of orders that are held at once.
    pub(crate) bytes: usize,
}

/// Enough for years of orders: a thousand pages from each node, in the spare memory of a small
/// machine.
pub(crate) const LIMITS: Limits = Limits { per_node: 1_000_000, bytes: 128 * 1024 * 1024 };

/// Orders that were gathered.
#[derive(Debug, Default)]
pub(crate) struct Gathered {
    /// The distinct orders by time of issue. Resolutions of forks come first, so that a node does
    /// not take the losing order for a new fork.
    pub(crate) orders: Vec<Vec<u8>>,
    /// Whether a limit was reached, so that orders are missing.
    pub(crate) cut: bool,
    /// Whether at least half of the nodes were not read to the end in time, so that orders are
    /// probably missing. Fewer may be liars that hang.
    pub(crate) is_late: bool,
}

impl NodeOrders {
    /// Returns the orders that any node holds and `keep` accepts. All nodes are asked, because each
    /// may have missed some. `keep` sees each verified order once.
    pub(crate) async fn gather(
        &self,
        deadline: Deadline,
        keep: impl FnMut(&VerifiedOrder) -> bool + Send + 'static,
    ) -> Result<Gathered, Fault> {
        match self.digests(Deadline::after(deadline.remaining() / 2)).await {
            Some(digests) => {
                let gathering = Gathering::new(LIMITS, keep);
                let wanted = buckets::distinct(&digests);
                let gathered = self.gather_buckets(&digests, wanted, deadline, gathering).await;
                // Nodes list their oldest orders first, so a part would lack the newest revocations.
                if gathered.is_late {
                    return Err(Fault::unavailable("the nodes' orders could not be read in time"));
                }
                Ok(gathered)
            }
            // With few orders, or with a node of an earlier release, every node's list is read.
            None => self.gather_filtered(ListOrdersRequest::default(), deadline, keep).await,
        }
    }

    /// Returns the orders that another node holds and `node` lacks; `None` if they cannot be read.
    pub(crate) async fn gather_missed(
        &self,
        node: NodeIndex,
        deadline: Deadline,
    ) -> Option<Gathered> {
        // Each phase gets only a part of the time, because a node that hangs uses all it gets.
        let part = |divisor: u32| Deadline::after(deadline.remaining() / divisor);
        self.measure_orders(&[node], part(4)).await;
        let Some(digests) = self.digests(part(2)).await else {
            let known = self.known_at(node, Vec::new(), part(4)).await;
            let lacks = move |order: &VerifiedOrder| !known.contains(&order.hash());
            return self.gather_filtered(ListOrdersRequest::default(), part(3), lacks).await.ok();
        };
        let node_digests = digests.get(&node)?;
        let mut wanted = buckets::distinct(&digests);
        // A bucket with the same digest as the node's own has nothing that the node lacks.
        wanted.retain(|(bucket, digest), _| node_digests[*bucket as usize] != *digest);
        if wanted.is_empty() {
            return Some(Gathered::default());
        }
        let mut differing: Vec<u32> = wanted.keys().map(|(bucket, _)| *bucket).collect();
        // The map is sorted by bucket, so equal numbers are adjacent.
        differing.dedup();
        // The node's own orders come first in every list. They count as seen, and so cost no
        // verification.
        let seen = self.known_at(node, differing, part(4)).await;
        let gathering = Gathering { seen, ..Gathering::new(LIMITS, |_: &VerifiedOrder| true) };
        let reading = part(3);
        let mut gathered = self.gather_buckets(&digests, wanted, reading, gathering).await;
        // A long backlog takes several rounds, each of which leaves fewer buckets that differ.
        gathered.cut |= reading.remaining().is_zero();
        Some(gathered)
    }

    /// Reads the orders that pass a request's filter from every node.
    pub(crate) async fn gather_filtered(
        &self,
        filter: ListOrdersRequest,
        deadline: Deadline,
        keep: impl FnMut(&VerifiedOrder) -> bool + Send + 'static,
    ) -> Result<Gathered, Fault> {
        // All nodes are read concurrently, and their pages merge into one bounded collection.
        let gathering = Arc::new(Mutex::new(Gathering::new(LIMITS, keep)));
        let cluster = self.nodes.cluster();
        let outcome = self
            .nodes
            .pool
            .read(Read::Report, &self.nodes.all(), deadline, |node, channel| {
                let gathering = Arc::clone(&gathering);
                let cluster = Arc::clone(&cluster);
                read(channel, filter.clone(), deadline, move |page| {
                    lock(&gathering).take(&cluster, node, page)
                })
            })
            .await;
        // An empty result would claim that there are no orders.
        if outcome.answers.is_empty() {
            return Err(Fault::unavailable("no node could be asked for its orders"));
        }
        let gathered = lock(&gathering).end();
        if gathered.cut {
            tracing::warn!(
                per_node = LIMITS.per_node,
                bytes = LIMITS.bytes,
                "the nodes hold more orders than can be gathered at once: the rest was skipped"
            );
        }
        Ok(gathered)
    }

    /// Returns the hashes of the orders that one node lists before the deadline: those in `buckets`,
    /// or all if there are none.
    async fn known_at(
        &self,
        node: NodeIndex,
        buckets: Vec<u32>,
        deadline: Deadline,
    ) -> HashSet<Hash> {
        let known = Arc::new(Mutex::new(HashSet::new()));
        let cluster = self.nodes.cluster();
        let only = [node];
        let outcome = self.nodes.pool.ask_all(&only, deadline, |_, channel| {
            let known = Arc::clone(&known);
            let cluster = Arc::clone(&cluster);
            let filter = ListOrdersRequest { buckets: buckets.clone(), ..Default::default() };
            async move {
                read(channel, filter, deadline, |page| {
                    let mut known = lock(&known);
                    let signed = page.iter().filter_map(|o| SignedOrder::from_bytes(o).ok());
                    known.extend(signed.map(|o| order_hash(cluster.fingerprint(), &o.0.body)));
                    // Returning false stops the reading, which bounds what one node can send.
                    known.len() < LIMITS.per_node
                })
                .await
            }
        });
        // An incomplete list only means that the node gets some orders twice.
        outcome.await;
        std::mem::take(&mut *lock(&known))
    }
}

/// Reads a node's orders to the end, or as long as `take` wants more.
async fn read(
    channel: Channel,
    filter: ListOrdersRequest,
    deadline: Deadline,
    mut take: impl FnMut(Vec<Vec<u8>>) -> bool,
) -> Result<(), Fault> {
    let mut node = bounded!(OrdersClient::new(channel), MAX_REQUEST_BYTES);
    let mut after = 0;
    loop {
        let request = ListOrdersRequest { page_size: MAX_PAGE_SIZE, after, ..filter.clone() };
        let page = node.list(deadline.request(request)?).await?.into_inner();
        // A lying node could keep this loop running with empty pages or a cursor that goes back.
        let ends = page.next <= after || page.orders.is_empty();
        if !take(page.orders) || ends {
            return Ok(());
        }
        after = page.next;
    }
}

/// The sort key of an order: resolutions of forks first, then by time of issue, then by hash.
type SortKey = (bool, u64, Hash);

/// The most revisions of one key's access, or of one group, that are listed.
const REVISIONS: usize = 16;

/// The state of a gathering, shared by the calls to all nodes.
struct Gathering<K> {
    limits: Limits,
    keep: K,
    /// The hashes of verified orders. An invalid order is not recorded, or a node could hide an
    /// order by sending it first with broken signatures.
    seen: HashSet<Hash>,
    /// The accepted orders in the sequence of the result.
    held: BTreeMap<SortKey, Vec<u8>>,
    revised: BTreeMap<Revised, BTreeSet<(u64, SortKey)>>,
    bytes: usize,
    read: BTreeMap<NodeIndex, usize>,
    /// The verified orders that each node has sent, while a digest must be compared with them.
    received: Option<BTreeMap<NodeIndex, Vec<Hash>>>,
    /// The nodes whose lists were cut off at a limit.
    cut: BTreeSet<NodeIndex>,
}

impl<K: FnMut(&VerifiedOrder) -> bool> Gathering<K> {
    fn new(limits: Limits, keep: K) -> Self {
        Self {
            limits,
            keep,
            seen: HashSet::new(),
            held: BTreeMap::new(),
            revised: BTreeMap::new(),
            bytes: 0,
            read: BTreeMap::new(),
            received: None,
            cut: BTreeSet::new(),
        }
    }

    /// Adds a node's page, and returns whether there is room for more.
    fn take(&mut self, cluster: &Cluster, node: NodeIndex, page: Vec<Vec<u8>>) -> bool {
        for bytes in page {
            let read = self.read.entry(node).or_default();
            if *read >= self.limits.per_node {
                self.cut.insert(node);
                return false;
            }
            // Invalid and repeated orders count too, or a node could send them without end.
            *read += 1;
            let Ok(signed) = SignedOrder::from_bytes(&bytes) else { continue };
            let hash = order_hash(cluster.fingerprint(), &signed.0.body);
            if !self.take_one(cluster, &signed, hash, bytes) {
                self.cut.insert(node);
                return false;
            }
            // If the caller wants to know, record which node holds this order.
            if let Some(received) = &mut self.received
                && self.seen.contains(&hash)
            {
                received.entry(node).or_default().push(hash);
            }
        }
        true
    }

    /// Adds one order, and returns false if there is no room for it.
    fn take_one(
        &mut self,
        cluster: &Cluster,
        signed: &SignedOrder,
        hash: Hash,
        bytes: Vec<u8>,
    ) -> bool {
        // All nodes send mostly the same orders, and signatures are costly to verify.
        if self.seen.contains(&hash) {
            return true;
        }
        // A node cannot add an order that operators did not sign.
        let Ok(order) = VerifiedOrder::verify(cluster, signed) else { return true };
        if !(self.keep)(&order) {
            // An unwanted order is remembered too, so that it is not verified again for each node.
            self.seen.insert(hash);
            return true;
        }
        if self.bytes + bytes.len() > self.limits.bytes {
            return false;
        }
        self.bytes += bytes.len();
        self.seen.insert(hash);
        // `false` sorts first, which puts resolutions before the orders that they decide.
        let is_link = order.resolves().is_none();
        let place = (is_link, order.order().issued_at.0, hash);
        self.held.insert(place, bytes);
        self.supersede(&order, place);
        true
    }

    /// Drops the oldest revision of a key's access or of a group. These orders are large, and each
    /// replaces the one before.
    fn supersede(&mut self, order: &VerifiedOrder, place: SortKey) {
        let Some((subject @ (Revised::Access(_) | Revised::Group(_)), revision)) =
            order.order().action.revises()
        else {
            return;
        };
        // A node needs every order that states its lineage, to tell an ancestor from a fork.
        if is_marked(order.order()) {
            return;
        }
        let places = self.revised.entry(subject).or_default();
        places.insert((revision, place));
        // The set is sorted by revision, so its first element is the oldest.
        if places.len() > REVISIONS
            && let Some((_, oldest)) = places.pop_first()
            && let Some(bytes) = self.held.remove(&oldest)
        {
            self.bytes -= bytes.len();
        }
    }

    fn end(&mut self) -> Gathered {
        let orders = std::mem::take(&mut self.held).into_values().collect();
        Gathered { orders, cut: !self.cut.is_empty(), is_late: false }
    }
}

#[cfg(test)]
mod tests;
