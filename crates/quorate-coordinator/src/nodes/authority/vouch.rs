//! Shows a node its peers' acknowledgements, so that it accepts orders which it missed in their time.

use crate::{nodes::Nodes, timing};
use quorate_quorum::{Pool, authority::client};
use quorate_rpc::{Deadline, v1::VouchRequest};
use quorate_types::{
    Format, Hash, NodeIndex,
    authority::{
        About, Query,
        query::{Committees, MAX_ORDERS},
    },
};

impl Nodes {
    /// Asks a node's peers which of these orders they have applied, and delivers their answers. If
    /// that fails, the node refuses the late orders among them, which shows it.
    pub(crate) async fn vouch(&self, node: NodeIndex, orders: &[Hash], deadline: Deadline) {
        self.vouch_through(&self.pool, node, orders, deadline).await;
    }

    /// Does [`Self::vouch`] for a node of this pool, which may have left the roster.
    pub(crate) async fn vouch_through(
        &self,
        pool: &Pool,
        node: NodeIndex,
        orders: &[Hash],
        deadline: Deadline,
    ) {
        let peers: Vec<NodeIndex> = self.all().into_iter().filter(|n| *n != node).collect();
        for orders in orders.chunks(MAX_ORDERS) {
            let about = About::Orders(orders.to_vec(), Committees::None);
            let query = Query { nonce: rand::random(), about }.to_bytes();
            // A peer that hangs must leave time for the delivery.
            let soon = deadline.within(timing::LOOKUP_TIMEOUT.min(deadline.remaining() / 2));
            let mut answers = self.pool.ask_authority(&peers, &query, soon).await.answers;
            // An honest answer has a byte for each order, a signature and a few hashes.
            answers.retain(|answer| answer.len() <= 2 * MAX_ORDERS);
            let request = VouchRequest { query, answers };
            let only = [node];
            let delivery = pool.ask_all(&only, deadline, |_, channel| {
                let request = deadline.request(request.clone());
                async move { Ok(client(channel).vouch(request?).await?.into_inner()) }
            });
            if delivery.await.answers.is_empty() {
                return;
            }
        }
    }
}
