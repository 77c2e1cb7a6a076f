//! Reads orders by topic from all nodes. Nothing is kept between calls, and one page of each node
//! during a call.

mod merge;

use super::NodeOrders;
use crate::{paging::page_size, timing};
use merge::Merge;
use quorate_quorum::reads::Read;
use quorate_rpc::{
    Deadline, Fault, FaultKind, MAX_CEREMONY_BYTES, MAX_REQUEST_BYTES, bounded,
    v1::{ArrivalsRequest, ArrivalsResponse, ReadHistoryRequest, history_client::HistoryClient},
};
use quorate_types::{
    Format, NodeIndex, OrderError, SignedOrder, VerifiedOrder,
    history::{Position, Topic},
};
use std::collections::HashMap;

/// A page of the orders that any node holds.
pub(crate) struct Page {
    /// The orders, newest first.
    pub(crate) orders: Vec<VerifiedOrder>,
    /// The position after which the next page begins, if there is one.
    pub(crate) next: Option<Position>,
    pub(crate) has_unregistered: bool,
}

/// What the coordinator has decided about the bytes that nodes sent as an order.
enum Received {
    /// Operators signed the order.
    Valid {
        order: Box<VerifiedOrder>,
        /// Whether readers get the order. An honest node can hold one that they do not get.
        is_passed_on: bool,
    },
    /// No honest node on this coordinator's roster chain sends these bytes.
    Invalid,
}

impl NodeOrders {
    /// Returns a page of the orders of some topics.
    ///
    /// # Errors
    /// `UNIMPLEMENTED` while half of the nodes lack the service, `UNAVAILABLE` if none answers.
    pub(crate) async fn history(
        &self,
        topics: &[Topic],
        after: Option<Position>,
        size: u32,
        deadline: Deadline,
    ) -> Result<Page, Fault> {
        let request = ReadHistoryRequest {
            topics: topics.iter().map(ToString::to_string).collect(),
            after: after.map(Position::to_vec).unwrap_or_default(),
            page_size: page_size(size),
        };
        // A node that hangs would delay every page of a long list.
        let nodes = if after.is_some() { self.nodes.informed() } else { self.nodes.all() };
        let soon = deadline.within(timing::HISTORY_TIMEOUT);
        let outcome = self.nodes.pool.read(Read::Report, &nodes, soon, |_, channel| {
            let request = soon.request(request.clone());
            async move {
                let mut node = bounded!(HistoryClient::new(channel), MAX_REQUEST_BYTES);
                Ok(node.read(request?).await?.into_inner())
            }
        });
        let outcome = outcome.await;
        check_release(outcome.answers.len(), &outcome.failures)?;
        let sent = outcome.answers.iter().flat_map(|(_, page)| &page.orders).collect();
        let received = self.receive_orders(sent, deadline).await;
        let mut merge = Merge::new(topics, after, request.page_size as usize, &received);
        for (node, page) in &outcome.answers {
            if !merge.add(page) {
                tracing::debug!(%node, "a node's page of orders is invalid and left out");
            }
        }
        // An empty result would claim that there are no orders.
        merge.end().ok_or_else(|| Fault::unavailable("no node could be asked for its orders"))
    }

    /// Relays the nodes' pages of arrivals, with only the orders that readers get.
    pub(crate) async fn arrivals(
        &self,
        request: &ArrivalsRequest,
        deadline: Deadline,
    ) -> Result<ArrivalsResponse, Fault> {
        let from = |node: NodeIndex| request.nodes.iter().find(|f| f.node == u32::from(node.get()));
        let nodes: Vec<_> = self.nodes.all().into_iter().filter(|n| from(*n).is_some()).collect();
        let soon = deadline.within(timing::HISTORY_TIMEOUT);
        let outcome = self.nodes.pool.read(Read::Report, &nodes, soon, |node, channel| {
            let request =
                soon.request(ArrivalsRequest { nodes: Vec::from_iter(from(node).copied()) });
            async move {
                let mut node = bounded!(HistoryClient::new(channel), MAX_ARRIVALS_BYTES);
                Ok(node.arrivals(request?).await?.into_inner())
            }
        });
        let outcome = outcome.await;
        check_release(outcome.answers.len(), &outcome.failures)?;
        // A node speaks only for itself.
        let own = outcome.answers.iter().filter_map(|(node, answer)| {
            answer.pages.iter().find(|page| page.node == u32::from(node.get()))
        });
        let received = self
            .receive_orders(own.clone().flat_map(|page| &page.orders).collect(), deadline)
            .await;
        let mut response = ArrivalsResponse::default();
        let mut bytes = 0;
        for page in own {
            bytes += prost::Message::encoded_len(page);
            // A page that is left out keeps its reader's position, so nothing is lost.
            let is_invalid = |order: &Vec<u8>| matches!(received[order], Received::Invalid);
            if bytes > MAX_CEREMONY_BYTES - MAX_ARRIVALS_BYTES || page.orders.iter().any(is_invalid)
            {
                continue;
            }
            let mut page = page.clone();
            page.orders.retain(|order| {
                matches!(received[order], Received::Valid { is_passed_on: true, .. })
            });
            response.pages.push(page);
        }
        Ok(response)
    }

    /// Judges every order that nodes send to this service, each once however many nodes sent it.
    async fn receive_orders<'a>(
        &self,
        sent: Vec<&'a Vec<u8>>,
        deadline: Deadline,
    ) -> HashMap<&'a Vec<u8>, Received> {
        let verify = |bytes: &[u8]| -> Result<VerifiedOrder, OrderError> {
            VerifiedOrder::verify(&self.nodes.cluster(), &SignedOrder::from_bytes(bytes)?)
        };
        let mut received = HashMap::new();
        let mut has_asked = false;
        for bytes in sent {
            if received.contains_key(bytes) {
                continue;
            }
            let mut order = verify(bytes);
            if matches!(order, Err(OrderError::Roster(_))) && !has_asked {
                // The nodes may know a newer roster than this coordinator.
                has_asked = true;
                self.nodes.learn_rosters(deadline).await;
                order = verify(bytes);
            }
            let valid = |order: VerifiedOrder| {
                // A seal leaves out the moves of shares that later ones have replaced.
                let is_passed_on = order.reshare().is_some() || self.nodes.believes_order(&order);
                Received::Valid { order: Box::new(order), is_passed_on }
            };
            received.insert(bytes, order.map_or(Received::Invalid, valid));
        }
        received
    }
}

/// Sends the reader to the list of all orders while half of the nodes run an earlier release. Fewer
/// count as absent, or one liar could make every command read everything.
fn check_release(answers: usize, failures: &[(NodeIndex, Fault)]) -> Result<(), Fault> {
    // A node of an earlier release calls a newer topic invalid.
    let is_earlier = |kind| matches!(kind, FaultKind::Unimplemented | FaultKind::InvalidArgument);
    let earlier = failures.iter().filter(|(_, fault)| is_earlier(fault.kind)).count();
    if earlier > 0 && earlier >= answers {
        return Err(Fault::new(FaultKind::Unimplemented, "the nodes keep no index of orders"));
    }
    Ok(())
}

/// The largest page of arrivals: a node ends it after 48 KiB, and one more order may have 256 KiB.
const MAX_ARRIVALS_BYTES: usize = 320 * 1024;
