//! Follows the orders that nodes apply.
//!
//! An order can reach nodes weeks after its issue, so a time cannot mark a reader's place. Each node
//! numbers the orders as they arrive, and a cursor has one number for each node.

use crate::operator::Operator;
use quorate_rpc::{BoxFuture, Deadline, Fault};
use quorate_sdk::{
    Error,
    internal::{Arrived, CALL_TIMEOUT, Failures},
};
use quorate_types::{Cluster, VerifiedOrder, order::ORDER_CLOCK_SLACK};
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet, VecDeque};

/// The place of a reader who follows orders. The default begins at the present.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct OrderCursor {
    /// The last number that was read of each node.
    positions: BTreeMap<u32, u64>,
    /// The version of the roster under which they were last read. Earlier releases stored none.
    #[serde(default)]
    roster: u32,
    /// The hashes of the orders that the reader got last. Other nodes will report them too.
    recent: VecDeque<String>,
    /// A time before which every node's arrivals have been read.
    complete_until: u64,
    #[serde(skip)]
    pass: Option<Pass>,
}

/// One reading of all nodes to their ends.
#[derive(Clone, Debug, PartialEq, Eq)]
struct Pass {
    begun: u64,
    /// The nodes that have more to send.
    open: BTreeSet<u32>,
    /// Whether every node has answered so far.
    is_complete: bool,
    rounds: usize,
}

impl OrderCursor {
    /// Returns whether the last call of [`Operator::next_orders`] has left orders unread.
    #[must_use]
    pub fn has_more(&self) -> bool {
        self.pass.is_some()
    }

    /// Notes orders that the reader has got in another way, so that they do not come again.
    pub fn skip(&mut self, orders: &[VerifiedOrder]) {
        for order in &orders[orders.len().saturating_sub(MAX_RECENT)..] {
            self.is_news(order);
        }
    }

    /// A new identity numbers its orders anew. If no node is left to report what the old positions
    /// would skip, as after a recovery, the reader starts over.
    fn follow(&mut self, cluster: &Cluster) {
        let newest = cluster.roster();
        // Positions that an earlier release has stored can be as old as the first roster.
        let version = if self.positions.is_empty() { self.roster } else { self.roster.max(1) };
        if let Some((known, _)) = cluster.roster_at(version)
            && known.nodes.iter().all(|node| newest.node_by_identity(&node.identity).is_none())
        {
            self.positions = newest.nodes.iter().map(|node| (node.index.get().into(), 0)).collect();
        }
        self.roster = self.roster.max(newest.version);
    }

    /// Returns whether the reader lacks an order, and remembers it.
    fn is_news(&mut self, order: &VerifiedOrder) -> bool {
        // A node that catches up applies whole chains which the others had long ago. Orders outside
        // the chains can act after their expiry, and so always count.
        let is_old = order.order().chain().is_some()
            && order.order().expires_at.plus(ORDER_CLOCK_SLACK).0 < self.complete_until;
        let hash = order.hash().to_string();
        if is_old || self.recent.contains(&hash) {
            return false;
        }
        if self.recent.len() >= MAX_RECENT {
            self.recent.pop_front();
        }
        self.recent.push_back(hash);
        true
    }
}

impl Operator {
    /// Returns the next orders that nodes have applied, and moves the cursor beyond them. Call again
    /// at once while [`OrderCursor::has_more`]. An order can come twice, and the reader cannot detect
    /// one that a party withholds.
    ///
    /// # Errors
    /// [`Error::Party`] if no node answers, also for an earlier release and for a reader who is no
    /// operator; [`Error::Verification`] for an order that does not verify. The cursor then stays.
    pub fn next_orders<'a>(
        &'a self,
        cursor: &'a mut OrderCursor,
    ) -> BoxFuture<'a, Result<Vec<VerifiedOrder>, Error>> {
        Box::pin(async move {
            self.client().inner().ask_roster_once().await?;
            cursor.follow(&self.cluster());
            let mut pass = cursor.pass.take().unwrap_or_else(|| Pass {
                begun: self.client().inner().now().0,
                open: self.cluster().roster().nodes.iter().map(|n| n.index.get().into()).collect(),
                is_complete: true,
                rounds: 0,
            });
            let pages = self.ask_arrivals(pass.open.clone(), cursor).await?;
            pass.is_complete &= pages.len() == pass.open.len();
            pass.open = pages.iter().filter(|(p, _)| p.has_more).map(|(p, _)| p.node).collect();
            pass.rounds += 1;
            let mut news = Vec::new();
            for (page, orders) in pages {
                cursor.positions.insert(page.node, page.last);
                news.extend(orders.into_iter().filter(|order| cursor.is_news(order)));
            }
            if pass.open.is_empty() && pass.is_complete {
                // Whole hours keep the cursor of an idle reader from changing with every call.
                cursor.complete_until = pass.begun - pass.begun % HOUR;
            }
            cursor.pass = Some(pass).filter(|p| !p.open.is_empty() && p.rounds < MAX_ROUNDS);
            news.sort_by_key(|order| order.order().issued_at);
            Ok(news)
        })
    }

    /// Asks the parties in turn for the nodes that are still missing, since a node answers only for
    /// itself.
    async fn ask_arrivals(
        &self,
        mut missing: BTreeSet<u32>,
        cursor: &OrderCursor,
    ) -> Result<Vec<(Arrived, Vec<VerifiedOrder>)>, Error> {
        let links = self.reader.links();
        let mut pages = Vec::new();
        let mut failures = Failures::default();
        for (_, party) in links.detour.in_turn(&links.orders) {
            if missing.is_empty() {
                break;
            }
            let from = missing.iter().map(|node| (*node, cursor.positions.get(node).copied()));
            let arrived = match party.arrivals(from.collect(), Deadline::after(CALL_TIMEOUT)).await
            {
                Ok(arrived) if arrived.is_empty() => {
                    Err(Fault::unavailable("no node could be asked for its orders"))
                }
                other => other,
            };
            let arrived = arrived.unwrap_or_else(|fault| {
                failures.add(Error::party(&party.party, fault));
                Vec::new()
            });
            for page in arrived {
                match self.reader.receive_orders(&party.party, &page.orders).await {
                    Ok(orders) if missing.remove(&page.node) => pages.push((page, orders)),
                    Ok(_) => {}
                    Err(error) => failures.add(error),
                }
            }
        }
        if pages.is_empty() { Err(failures.into_error()) } else { Ok(pages) }
    }
}

/// The most hashes in a cursor: twenty pages, by which one node may lag without causing repetitions.
const MAX_RECENT: usize = 2048;
/// The most calls in a pass, enough for a million orders. A liar cannot keep a reader for longer.
const MAX_ROUNDS: usize = 10_000;
const HOUR: u64 = 60 * 60 * 1000;
