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
    sync::{Arc, Mutex, Weak},
};
use tokio::{
    sync::OnceCell,
    time::{Instant, sleep},
};

/// How often a statement is fetched and shown. An order that is just being delivered makes it fail once.
const ATTEMPTS: usize = 3;

/// What concurrent steps share.
#[derive(Debug, Default)]
pub(super) struct Briefed {
    /// The end of the last delivery of each kind to each node. A wave of ceremonies shares one.
    deliveries: Mutex<BTreeMap<(NodeIndex, Delivery), Arc<LastDelivery>>>,
    /// The statements that are being shown, by their queries. The receivers of a dealing share one.
    statements: Mutex<BTreeMap<Vec<u8>, Weak<Statement>>>,
}

/// A dealer's answers to a query for its policy, once they are fetched.
type Statement = OnceCell<Vec<Vec<u8>>>;

impl Briefed {
    fn statement(&self, query: &[u8]) -> Arc<Statement> {
        let mut statements = lock(&self.statements);
        statements.get(query).and_then(Weak::upgrade).unwrap_or_else(|| {
            let new = Arc::default();
            statements.retain(|_, statement| statement.strong_count() > 0);
            statements.insert(query.to_vec(), Arc::downgrade(&new));
            new
        })
    }
}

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
        let dealings = request.bundle.iter();
        let wanted =
            dealings.filter(|d| ![receiver, NodeIndex::OWNER].contains(&d.dealer)).map(|dealing| {
                let about = About::Policy(request.subject.key.clone());
                let query = Query { nonce: dealing_nonce(dealing), about }.to_bytes();
                (dealing.dealer, self.briefed.statement(&query), query)
            });
        // All are held to the end, for the receivers that come a little later.
        let (wanted, mut unmatched) = (wanted.collect::<Vec<_>>(), Vec::new());
        for (dealer, shared, query) in &wanted {
            let dealer = *dealer;
            let mut shown = self.show(dealer, receiver, query, shared, deadline).await;
            for _ in 1..ATTEMPTS {
                if shown.is_err() {
                    sleep(timing::POLICY_RETRY).await;
                    shown = self.show(dealer, receiver, query, &Statement::new(), deadline).await;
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
        statement: &Statement,
        deadline: Deadline,
    ) -> Result<(), Fault> {
        let (pool, soon) = (&self.nodes.pool, deadline.within(timing::HEADS_TIMEOUT));
        let fetch = async move { pool.ask_authority(&[dealer], query, soon).await.answers };
        let answers = statement.get_or_init(|| fetch).await.clone();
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
        let last = Arc::clone(lock(&self.briefed.deliveries).entry((node, delivery)).or_default());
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
