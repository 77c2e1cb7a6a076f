//! The calls for orders by topic, to a coordinator or directly to one node.

use super::{orders::OrdersApi, reading::Reading};
use quorate_rpc::{
    Channel, Deadline, Fault, MAX_CEREMONY_BYTES, bounded,
    v1::{self, history_client::HistoryClient},
};
use quorate_types::history::{Position, Topic};

/// A page of orders that are not verified yet.
pub(crate) struct HistoryPage {
    pub(crate) orders: Vec<Vec<u8>>,
    pub(crate) next: Option<Position>,
    /// Whether a grant names a client that no order has added or revoked.
    pub(crate) has_unregistered: bool,
}

/// The orders that one node has applied lately, not verified yet.
pub struct Arrived {
    /// The index of the node.
    pub node: u32,
    /// The signed orders, in the sequence of their arrival.
    pub orders: Vec<Vec<u8>>,
    /// The node's number for the end of these orders.
    pub last: u64,
    /// Whether further orders follow.
    pub has_more: bool,
}

impl OrdersApi {
    pub(crate) async fn history(
        &self,
        topics: &[Topic],
        after: Option<Position>,
        page_size: u32,
        deadline: Deadline,
    ) -> Result<HistoryPage, Fault> {
        let reading = Reading::new(&self.statements, deadline).await;
        let request = reading.request(v1::ReadHistoryRequest {
            topics: topics.iter().map(ToString::to_string).collect(),
            after: after.map(Position::to_vec).unwrap_or_default(),
            page_size,
        })?;
        let page = self.within(deadline, self.history_client().read(request)).await?;
        let next = Position::from_slice(&page.next);
        // Taking such a cursor for the end would cut the list short.
        if !page.next.is_empty() && next <= after {
            return Err(Fault::invalid("the cursor of a page of orders does not advance"));
        }
        Ok(HistoryPage { orders: page.orders, next, has_unregistered: page.has_unregistered })
    }

    /// Fetches the arrivals at some nodes, each after its number or else from the present.
    pub async fn arrivals(
        &self,
        nodes: Vec<(u32, Option<u64>)>,
        deadline: Deadline,
    ) -> Result<Vec<Arrived>, Fault> {
        let nodes = nodes.into_iter().map(|(node, after)| v1::ArrivalsFrom { node, after });
        let request = deadline.request(v1::ArrivalsRequest { nodes: nodes.collect() })?;
        let pages = self.within(deadline, self.history_client().arrivals(request)).await?.pages;
        let arrived = |v1::ArrivalsPage { node, orders, last, has_more }| Arrived {
            node,
            orders,
            last,
            has_more,
        };
        Ok(pages.into_iter().map(arrived).collect())
    }

    fn history_client(&self) -> HistoryClient<Channel> {
        bounded!(HistoryClient::new(self.channel.clone()), MAX_CEREMONY_BYTES)
    }
}
