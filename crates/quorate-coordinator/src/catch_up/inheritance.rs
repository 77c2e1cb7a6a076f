//! Brings a member the rules that guard a share before it takes that share, and carries the dealers'
//! statements of policy by which it checks them.

use super::{CatchUp, withdrawals::bring_withdrawals};
use crate::timing;
use quorate_ceremony::message::ReceiveRequest;
use quorate_host::sync::lock;
use quorate_quorum::authority::client;
use quorate_rpc::{Deadline, Fault, v1::VouchRequest};
use quorate_types::{
    Attested, Format, Hash, NodeIndex,
    authority::{
        About, Query,
        policy::{Policy, dealing_nonce},
    },
};
use std::{
    collections::BTreeMap,
    sync::{Arc, Mutex},
};
use tokio::time::{Instant, sleep};

/// How often a statement is fetched and shown. An order that is just being delivered makes it fail once.
const ATTEMPTS: usize = 3;

/// The end of the last delivery of each kind to each node. A wave of ceremonies shares one delivery.
#[derive(Debug, Default)]
pub(super) struct Briefed(Mutex<BTreeMap<(NodeIndex, Delivery), Arc<LastDelivery>>>);

type LastDelivery = tokio::sync::Mutex<Option<Instant>>;

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Delivery {
    Postings,
    OrdersAndPostings,
}

impl CatchUp {
    /// Brings a receiver the freezes and rules that it is not known to have. Dealers cannot always
    /// state them: an import has none, and those of a new key may all be new.
    pub(crate) async fn brief(&self, receiver: NodeIndex, deadline: Deadline) {
        if self.board.may_lack_rules(receiver) {
            self.deliver(receiver, Delivery::Postings, deadline).await;
        }
    }

    /// Shows a receiver the policy of each dealer in its request. Returns the dealers whose policy it
    /// cannot get, each with the reason.
    pub(crate) async fn hand_over(
        &self,
        receiver: NodeIndex,
        request: &[u8],
        deadline: Deadline,
    ) -> Vec<(NodeIndex, Fault)> {
        let Ok(request) = ReceiveRequest::from_bytes(request) else { return Vec::new() };
        let mut unmatched = Vec::new();
        for dealing in &request.bundle {
            let dealer = dealing.dealer;
            if [receiver, NodeIndex::OWNER].contains(&dealer) {
                continue;
            }
            let about = About::Policy(request.subject.key.clone());
            let query = Query { nonce: dealing_nonce(dealing), about }.to_bytes();
            let mut shown = self.show(dealer, receiver, &query, deadline).await;
            for _ in 1..ATTEMPTS {
                if shown.is_err() {
                    sleep(timing::POLICY_RETRY).await;
                    shown = self.show(dealer, receiver, &query, deadline).await;
                }
            }
            unmatched.extend(shown.err().map(|fault| (dealer, fault)));
        }
        unmatched
    }

    /// Shows one statement. After a refusal, it brings what the next attempt needs.
    async fn show(
        &self,
        dealer: NodeIndex,
        receiver: NodeIndex,
        query: &[u8],
        deadline: Deadline,
    ) -> Result<(), Fault> {
        let (pool, soon) = (&self.nodes.pool, deadline.within(timing::HEADS_TIMEOUT));
        let answers = pool.ask_authority(&[dealer], query, soon).await.answers;
        let Some(Ok(policy)) = answers.first().map(|bytes| Attested::<Policy>::from_bytes(bytes))
        else {
            return Err(Fault::unavailable(format!("dealer {dealer} does not state its policy")));
        };
        let channel = pool.channel(receiver).ok_or_else(|| Fault::unavailable("no such node"))?;
        let request = deadline.request(VouchRequest { query: query.to_vec(), answers })?;
        let vouched =
            tokio::time::timeout_at(deadline.instant(), client(channel).vouch(request)).await;
        let vouched = vouched.map_err(|_| Fault::unavailable("the node does not answer"))?;
        let vouched = vouched.map(drop).map_err(Fault::from);
        if vouched.as_ref().is_err_and(|fault| fault.kind.is_decision()) {
            self.deliver(receiver, Delivery::OrdersAndPostings, deadline).await;
            let orders: Vec<Hash> = policy.body.orders.iter().map(|stated| stated.order).collect();
            let soon = deadline.within(timing::BRIEFING_TIMEOUT);
            bring_withdrawals(&self.nodes, (dealer, receiver), &orders, soon).await;
        }
        vouched
    }

    async fn deliver(&self, node: NodeIndex, delivery: Delivery, deadline: Deadline) {
        let last = Arc::clone(lock(&self.briefed.0).entry((node, delivery)).or_default());
        let mut last = last.lock().await;
        if last.is_some_and(|at| at.elapsed() < timing::BRIEFING_PAUSE) {
            return;
        }
        if delivery == Delivery::OrdersAndPostings {
            Box::pin(self.bring_orders(node, deadline.within(timing::BRIEFING_TIMEOUT))).await;
        }
        Box::pin(self.board.spread(&[node], deadline.within(timing::BRIEFING_TIMEOUT))).await;
        *last = Some(Instant::now());
    }
}
