//! Brings a node the withdrawals of orders that were vetoed or overtaken while they waited.
//!
//! Peers obey that part, and do not list such an order, so no comparison of orders finds it.

use super::missed::bring;
use crate::{
    nodes::{Nodes, authority::parse_order},
    timing,
};
use quorate_rpc::Deadline;
use quorate_types::{
    Attested, Format, Hash, NodeIndex,
    authority::{
        About, Acknowledgement, Holds, Query,
        query::{Committees, MAX_ORDERS},
    },
};

/// Brings those of these orders of which a peer obeys only the withdrawals. The node checks them all.
pub(super) async fn bring_withdrawals(
    nodes: &Nodes,
    (peer, node): (NodeIndex, NodeIndex),
    orders: &[Hash],
    deadline: Deadline,
) -> Option<()> {
    let ask = |about| async move {
        let query = Query { nonce: rand::random(), about }.to_bytes();
        nodes.pool.ask_authority(&[peer], &query, deadline.within(timing::HEADS_TIMEOUT)).await
    };
    for orders in orders.chunks(MAX_ORDERS) {
        let answers = ask(About::Orders(orders.to_vec(), Committees::None)).await.answers;
        let holds = Attested::<Acknowledgement>::from_bytes(answers.first()?).ok()?.body.holds;
        let narrowing = orders.iter().zip(holds).filter(|(_, holds)| *holds == Holds::Withdrawals);
        let narrowing: Vec<Hash> = narrowing.map(|(order, _)| *order).collect();
        nodes.vouch(node, &narrowing, deadline).await;
        for hash in narrowing {
            let signed = ask(About::Show(hash)).await.attached.pop()?;
            let order = parse_order(&signed)?;
            // A node that lacks the rules would take all of a timely order. That has its announcement.
            if order.roster_hash != nodes.cluster().roster_hash()
                || order.expires_at < crate::clock::now()
            {
                // The node reports a refusal also when it has stored the withdrawals.
                let delivery = bring(nodes.pool.channel(node)?, signed, deadline);
                let _ = tokio::time::timeout_at(deadline.instant(), delivery).await;
            }
        }
    }
    Some(())
}
