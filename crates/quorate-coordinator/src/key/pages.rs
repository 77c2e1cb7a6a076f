//! Reads pages of keys from the nodes, and drops those with which a liar could end or stall a list.

use super::{
    KeyDirectory,
    list::{is_created, merge_pages},
};
use crate::{paging::MAX_PAGE_BYTES, timing};
use prost::Message;
use quorate_quorum::reads::Read;
use quorate_rpc::{
    Deadline, Fault, MAX_REQUEST_BYTES, bounded,
    v1::{
        HeadsRequest, KeySummary, ListKeysRequest, ListKeysResponse, node_client::NodeClient,
        orders_client::OrdersClient,
    },
};
use quorate_types::{Format, KeyName, NodeIndex, SignedOrder, VerifiedOrder};

impl KeyDirectory {
    /// Returns one page of the keys of all nodes, since a node that was away may lack the newest.
    ///
    /// The cursor names a key that exists. Otherwise a liar could invent names without end, and the
    /// reader would never reach the keys behind them.
    pub(crate) async fn list_keys(
        &self,
        request: ListKeysRequest,
        deadline: Deadline,
    ) -> Result<ListKeysResponse, Fault> {
        let nodes = self.nodes.all();
        let mut pages = self.read_pages(&nodes, &request, phase(deadline)).await;
        if pages.is_empty() {
            return Err(Fault::unavailable("no node could be asked for its keys"));
        }
        let mut merged = merge_pages(&pages, request.page_size);
        // Only its members know that a key was created, so those that were too slow are asked again.
        let unheard = unheard_members(&merged, &pages, &nodes);
        if !unheard.is_empty() {
            pages.extend(self.read_pages(&unheard, &request, phase(deadline)).await);
            merged = merge_pages(&pages, request.page_size);
        }
        // Each turn drops at least one page, because some node has reported the cursor.
        loop {
            let sources = pages.iter().filter(|(_, page)| mentions(page, &merged.next));
            let sources: Vec<_> = sources.map(|(node, _)| *node).collect();
            // A cursor that most nodes report needs no proof, which saves a round of calls.
            if merged.next.is_empty()
                || 2 * sources.len() > pages.len()
                || self.proves_key(&sources, &merged.next, phase(deadline)).await
            {
                return Ok(merged);
            }
            // The cursor is unproven, so merge again without the pages that contain it.
            pages.retain(|(node, _)| !sources.contains(node));
            merged = merge_pages(&pages, request.page_size);
        }
    }

    /// Returns the well-formed pages that arrive in time.
    async fn read_pages(
        &self,
        nodes: &[NodeIndex],
        request: &ListKeysRequest,
        deadline: Deadline,
    ) -> Vec<(NodeIndex, ListKeysResponse)> {
        let outcome = self.nodes.pool.read(Read::Report, nodes, deadline, |_, channel| {
            let request = deadline.request(request.clone());
            async move {
                let mut node = bounded!(NodeClient::new(channel), MAX_REQUEST_BYTES);
                Ok(node.list_keys(request?).await?.into_inner())
            }
        });
        let mut pages = outcome.await.answers;
        pages.retain(|(_, page)| is_well_formed(page, request));
        pages
    }

    /// Returns whether one of the nodes shows an order that operators have signed for this key.
    async fn proves_key(&self, nodes: &[NodeIndex], name: &str, deadline: Deadline) -> bool {
        let outcome = self.nodes.pool.read(Read::Report, nodes, deadline, |_, channel| {
            let request = deadline.request(HeadsRequest { key: name.to_owned() });
            async move {
                let mut orders = bounded!(OrdersClient::new(channel), MAX_REQUEST_BYTES);
                Ok(orders.heads(request?).await?.into_inner().key_order)
            }
        });
        let answers = outcome.await.answers;
        let cluster = self.nodes.cluster();
        // One valid order is enough, since a node cannot forge the operators' signatures.
        answers
            .iter()
            .filter_map(|(_, order)| SignedOrder::from_bytes(order).ok())
            .filter_map(|signed| VerifiedOrder::verify(&cluster, &signed).ok())
            .any(|order| order.order().action.key().is_some_and(|key| key.as_str() == name))
    }
}

/// Returns the members of the keys that look pending because none of their members has sent a page.
fn unheard_members(
    merged: &ListKeysResponse,
    pages: &[(NodeIndex, ListKeysResponse)],
    nodes: &[NodeIndex],
) -> Vec<NodeIndex> {
    let is_member = |key: &KeySummary, node: NodeIndex| key.committee.contains(&node.get().into());
    let unknown: Vec<_> = (merged.keys.iter())
        .filter(|key| !is_created(key) && !pages.iter().any(|(node, _)| is_member(key, *node)))
        .collect();
    nodes.iter().copied().filter(|node| unknown.iter().any(|key| is_member(key, *node))).collect()
}

/// Returns the limit for one question, so that a node that hangs leaves time for the next.
fn phase(deadline: Deadline) -> Deadline {
    deadline.for_collecting().within(timing::LOOKUP_TIMEOUT)
}

/// Returns whether a page keeps its limits, and has only valid names that follow the requested one.
fn is_well_formed(page: &ListKeysResponse, request: &ListKeysRequest) -> bool {
    let follows = |name: &str| *name > *request.after && KeyName::new(name).is_ok();
    page.keys.len() <= request.page_size as usize
        && page.keys.iter().all(|key| follows(&key.name) && key.encoded_len() <= MAX_PAGE_BYTES)
        && (page.next.is_empty() || follows(&page.next))
}

fn mentions(page: &ListKeysResponse, name: &str) -> bool {
    page.next == name || page.keys.iter().any(|key| key.name == name)
}
