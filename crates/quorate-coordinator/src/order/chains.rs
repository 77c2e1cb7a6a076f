//! Reads an order chain from the nodes, newest first, one verified page at a time.

use super::NodeOrders;
use crate::{nodes::authority::parse_order, timing};
use quorate_ceremony::message::MAX_EARLIER;
use quorate_quorum::reads::Read;
use quorate_rpc::{
    Channel, Deadline, Fault, MAX_REQUEST_BYTES, bounded,
    v1::{ReadChainRequest, ReadChainResponse, chains_client::ChainsClient},
};
use quorate_types::{
    Cluster, Format, Hash, NodeIndex, SignedOrder, VerifiedOrder, order::order_hash,
};
use std::{collections::BTreeMap, sync::Arc};

/// The most orders on a page that a node accepts.
const MAX_PAGE_ORDERS: usize = 256;

impl NodeOrders {
    /// Returns the predecessors of an order, oldest first, for nodes that have missed them.
    pub(crate) async fn earlier(
        &self,
        order: &VerifiedOrder,
        deadline: Deadline,
    ) -> Vec<SignedOrder> {
        let Some(chain_id) = order.order().chain() else { return Vec::new() };
        let of_chain = move |o: &VerifiedOrder| o.order().chain().as_ref() == Some(&chain_id);
        let mut before = order.order().predecessor;
        if before == Hash::default() {
            return Vec::new();
        }
        let is_first = |bytes: &Vec<u8>| {
            parse_order(bytes).is_some_and(|order| order.predecessor == Hash::default())
        };
        let page = self.page(&self.nodes.all(), &before, deadline).await;
        let orders = match page.filter(|p| p.len() >= MAX_EARLIER || p.last().is_some_and(is_first))
        {
            Some(page) => page,
            // A node that joined late sends a short page, and one of an earlier release none.
            None => self.gather(deadline, of_chain).await.unwrap_or_default().orders,
        };
        let mut by_hash: BTreeMap<Hash, SignedOrder> = BTreeMap::new();
        for signed in orders.iter().filter_map(|bytes| SignedOrder::from_bytes(bytes).ok()) {
            by_hash.insert(order_hash(self.nodes.cluster().fingerprint(), &signed.0.body), signed);
        }
        let mut chain = Vec::new();
        // Follow the hashes back, which leaves out the orders on another branch of a fork.
        while let Some(signed) = by_hash.remove(&before) {
            let Ok(link) = VerifiedOrder::verify(&self.nodes.cluster(), &signed) else { break };
            before = link.order().predecessor;
            chain.push(signed);
            // Each ceremony message has room for only this many earlier orders.
            if chain.len() >= MAX_EARLIER {
                break;
            }
        }
        chain.reverse();
        chain
    }

    /// Reads a page of a chain from any of these nodes that has it.
    pub(crate) async fn page(
        &self,
        nodes: &[NodeIndex],
        from: &Hash,
        deadline: Deadline,
    ) -> Option<Vec<Vec<u8>>> {
        // The pool asks a node that hangs last from then on, so it does not delay every page.
        let outcome = self.nodes.pool.read(Read::Page, nodes, deadline, |_, channel| {
            read_page(
                channel,
                self.nodes.cluster(),
                *from,
                deadline.within(timing::CHAIN_PAGE_TIMEOUT),
            )
        });
        outcome.await.answers.pop().map(|(_, orders)| orders)
    }
}

/// Reads the page that begins with the order `from`, and verifies it.
async fn read_page(
    channel: Channel,
    cluster: Arc<Cluster>,
    from: Hash,
    deadline: Deadline,
) -> Result<Vec<Vec<u8>>, Fault> {
    // Size 0 asks for the node's largest page.
    let request = ReadChainRequest { order: from.as_bytes().to_vec(), page_size: 0 };
    let mut orders = read(channel, request, deadline).await?.orders;
    orders.truncate(MAX_PAGE_ORDERS);
    // The receiver verifies the page too, but its refusal would end the catch-up. An error here
    // makes the pool ask another node.
    let linked = orders.iter().try_fold(from, |expected, bytes| {
        let order = VerifiedOrder::verify(&cluster, &SignedOrder::from_bytes(bytes).ok()?).ok()?;
        (order.hash() == expected).then(|| order.order().predecessor)
    });
    if orders.is_empty() || linked.is_none() {
        return Err(Fault::unavailable("the node's page is not part of the chain"));
    }
    Ok(orders)
}

pub(crate) async fn read(
    channel: Channel,
    request: ReadChainRequest,
    deadline: Deadline,
) -> Result<ReadChainResponse, Fault> {
    let mut node = bounded!(ChainsClient::new(channel), MAX_REQUEST_BYTES);
    Ok(node.read(deadline.request(request)?).await?.into_inner())
}
