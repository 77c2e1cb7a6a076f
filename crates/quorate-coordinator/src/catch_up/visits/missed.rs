//! The catch-ups of a visit. A node gets one when it comes back, when a peer comes back, when it
//! lacks its seal, and at long intervals.

use super::{Findings, Visit};
use crate::{catch_up::CatchUp, nodes::summaries::Summaries, timing};
use quorate_host::sync::lock;
use quorate_rpc::{Deadline, v1::CheckpointResponse};
use quorate_types::NodeIndex;
use std::{sync::Arc, time::Duration};
use tokio::time::{Instant, sleep};

/// The most rounds of a background catch-up.
const MAX_ROUNDS: usize = 20;

impl Visit {
    /// Brings a returning node up to date and charges its budget. If the result has `held_since`,
    /// the node is still behind and must stay in quarantine.
    pub(super) async fn catch_up_after_return(
        &self,
        last: &Findings,
        quarantined: bool,
    ) -> Findings {
        let begun = Instant::now();
        let delivered = bring(&self.catch_up, self.node, timing::QUICK_CATCH_UP_TIMEOUT).await;
        // A missing order could be a revocation, and a superseded share must not be served.
        let held_since = if quarantined && delivered < Delivered::AllOrders {
            self.hold(last.held_since.unwrap_or(begun))
        } else {
            None
        };
        if held_since.is_some() {
            // The next visit repeats the catch-up of a node that counts as away.
            self.catch_up.nodes.away().insert(self.node);
        } else {
            self.catch_up.nodes.away().remove(&self.node);
            // A slow catch-up may have missed the orders of a peer that hangs.
            if delivered != Delivered::Everything || begun.elapsed() > timing::SLOW_CATCH_UP {
                tokio::spawn(bring_all(Arc::clone(&self.catch_up), self.node));
            }
        }
        let charge =
            begun.elapsed().clamp(timing::MIN_CATCH_UP_CHARGE, timing::MAX_CATCH_UP_CHARGE);
        // Charging tenfold limits the catch-ups of one node to a tenth of the time.
        let used = Some(last.used.unwrap_or(begun).max(begun) + 10 * charge);
        Findings { used, held_since, fruitless: last.fruitless.saturating_add(1), ..last.clone() }
    }

    /// Returns `since` while another catch-up is worth a longer quarantine. The time begins again
    /// whenever the node takes a part of a long backlog.
    fn hold(&self, since: Instant) -> Option<Instant> {
        let since =
            lock(&self.catch_up.advanced).get(&self.node).map_or(since, |at| since.max(*at));
        // No catch-up crosses a fork of rosters, which only operators can resolve.
        if since.elapsed() < timing::MAX_QUARANTINE_HOLD
            && !self.catch_up.nodes.is_forked(self.node)
        {
            return Some(since);
        }
        tracing::warn!(node = %self.node, "a node may leave quarantine although it is behind");
        None
    }

    /// Returns false only if the summaries show that the node holds the same orders as its peers.
    pub(super) async fn may_differ(&self) -> bool {
        let summaries =
            self.catch_up.nodes.summaries(Deadline::after(timing::LOOKUP_TIMEOUT)).await;
        summaries.is_none_or(|summaries| !summaries.has_all_orders(self.node))
    }

    /// Performs the regular comparison, if any node differs or has changed since. With few keys
    /// that is a whole catch-up. With many it leaves out their epochs, which take minutes to compare,
    /// and which only an absent node misses.
    pub(super) async fn compare_orders(&self, next: &mut Findings) {
        let (catch_up, node) = (&self.catch_up, self.node);
        let summaries = catch_up.nodes.summaries(Deadline::after(timing::LOOKUP_TIMEOUT)).await;
        // A node may have refused an order for a reason that passes without a commit, such as its clock.
        let equal = summaries.as_ref().filter(|summaries| summaries.has_all_orders(node));
        if Summaries::are_unchanged(equal, lock(&catch_up.compared).get(&node)) {
            return;
        }
        if !catch_up.orders.inventory.is_large() {
            next.lacks = true;
        } else if !next.lacks && !next.quarantined {
            let begun = Instant::now();
            let deadline = Deadline::after(timing::QUICK_CATCH_UP_TIMEOUT);
            // What one comparison leaves, the next one brings.
            if catch_up.bring_orders_by(node, summaries.as_ref(), deadline).await {
                lock(&catch_up.compared).extend(summaries.map(|summaries| (node, summaries)));
            }
            next.charge(begun);
        }
    }

    /// Brings a serving node the orders that it may lack, if its budget allows that.
    pub(super) async fn bring_missed(&self, next: &mut Findings) {
        let begun = Instant::now();
        if next.lacks && next.has_budget() && !next.quarantined {
            let delivered = bring(&self.catch_up, self.node, timing::QUICK_CATCH_UP_TIMEOUT).await;
            if delivered != Delivered::Everything {
                tokio::spawn(bring_all(Arc::clone(&self.catch_up), self.node));
            }
            next.charge(begun);
            next.lacks = false;
        }
    }

    /// Carries the node's inquiry to its peers. Returns whether the node lacks its seal or, in an
    /// earlier release, orders that they hold.
    pub(super) async fn bring_reports(&self, shown: CheckpointResponse) -> bool {
        if shown.inquiry.is_empty() {
            return shown.lacks;
        }
        let deadline = Deadline::after(timing::SIGHTING_TIMEOUT);
        let carried =
            self.catch_up.nodes.pool.carry_inquiry(self.node, &shown.inquiry, deadline).await;
        carried.map_or(shown.lacks, |shown| shown.lacks)
    }
}

impl Findings {
    pub(super) fn has_budget(&self) -> bool {
        self.used.is_none_or(|until| until <= Instant::now())
    }

    /// Charges a catch-up of a serving node. The cap keeps it from delaying the one after a restart.
    fn charge(&mut self, begun: Instant) {
        let until = begun + 10 * begun.elapsed().min(timing::CATCH_UP_BURST / 10);
        self.used = self.used.max(Some(until));
    }
}

/// The extent of a catch-up.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Delivered {
    /// The node may still lack an order, such as a revocation.
    SomeOrders,
    /// The node has all orders, but was cut short in erasing superseded shares.
    SomeErasures,
    /// The node may still lack the records of epochs.
    AllOrders,
    Everything,
}

/// Brings a node the orders, rosters and epochs that it has missed.
async fn bring(catch_up: &CatchUp, node: NodeIndex, patience: Duration) -> Delivered {
    // A slow peer gets about as long for its summary as it would for its orders.
    let summaries = catch_up.nodes.summaries_with_epochs(Deadline::after(patience / 4)).await;
    let orders =
        catch_up.bring_orders_by(node, summaries.as_ref(), Deadline::after(patience)).await;
    // A missing posting could be a freeze or a veto.
    let orders = catch_up.board.spread(&[node], Deadline::after(patience)).await && orders;
    // Epochs are brought even if orders remain, so that the node erases superseded shares.
    let deadline = Deadline::after(patience);
    let delivered = if summaries.as_ref().is_some_and(|summaries| summaries.has_all_epochs(node)) {
        Delivered::Everything
    } else if catch_up.orders.inventory.is_large() {
        // Listing all keys would outlast the visit, so `behind::sweep` brings the other records.
        lock(&catch_up.unswept).insert(node);
        match catch_up.erase_superseded(node, deadline).await {
            Some(()) => Delivered::Everything,
            None => Delivered::SomeErasures,
        }
    } else if catch_up.bring_epochs(node, deadline).await {
        Delivered::Everything
    } else {
        Delivered::AllOrders
    };
    if orders && delivered == Delivered::Everything {
        lock(&catch_up.compared).extend(summaries.map(|summaries| (node, summaries)));
    }
    if orders { delivered } else { Delivered::SomeOrders }
}

/// Repeats [`bring`] until it finishes or the node is away again.
pub(super) async fn bring_all(catch_up: Arc<CatchUp>, node: NodeIndex) {
    // A node that restarts repeatedly must not cause more than one such task.
    if !catch_up.catching_up().insert(node) {
        return;
    }
    for round in 1..=MAX_ROUNDS {
        let delivered = bring(&catch_up, node, timing::CATCH_UP_TIMEOUT).await;
        if delivered == Delivered::Everything
            || catch_up.nodes.away().contains(&node)
            || catch_up.nodes.is_forked(node)
        {
            break;
        }
        sleep(timing::CATCH_UP_PAUSE).await;
        if round == MAX_ROUNDS && delivered == Delivered::SomeOrders {
            // Orders are never given up: the next visit starts over.
            catch_up.nodes.away().insert(node);
        }
    }
    catch_up.catching_up().remove(&node);
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::tests::{
        estate::Estate,
        fixtures::node,
        mock::{Behaviour, start},
    };
    use std::sync::atomic::Ordering;

    #[tokio::test]
    async fn complete_catch_up_lets_quarantine_end() {
        let visit =
            Visit { catch_up: Arc::clone(&start(Behaviour::Honest).catch_up), node: node(1) };
        assert!(visit.look(&Findings::default()).await.unwrap().shown.is_some());
    }

    #[tokio::test]
    async fn large_catch_up_erases_despite_a_liar() {
        let (estate, state) = Estate::start(8, 2100);
        assert!(
            bring(&state.catch_up, node(3), timing::CATCH_UP_TIMEOUT).await
                == Delivered::Everything
        );
        assert!(state.orders.inventory.is_large());
        let mut retired = lock(&estate.retired).clone();
        retired.sort();
        assert_eq!(retired, [0, 700, 1400].map(|number| (Estate::name(number), 1)));
    }

    #[tokio::test]
    async fn regular_comparison_of_many_keys_reads_only_orders() {
        let (estate, state) = Estate::start(8, 2100);
        state.orders.measure_orders(&[node(3)], Deadline::after(timing::CATCH_UP_TIMEOUT)).await;
        let visit = Visit { catch_up: Arc::clone(&state.catch_up), node: node(2) };
        let mut next = Findings::default();
        visit.compare_orders(&mut next).await;
        visit.bring_missed(&mut next).await;
        assert!(estate.orders_sent.load(Ordering::Relaxed) > 0, "node 2 lacks an order");
        assert!(lock(&state.catch_up.unswept).is_empty() && lock(&estate.retired).is_empty());
    }

    #[tokio::test]
    async fn failed_catch_up_prolongs_quarantine_within_limit() {
        let visit =
            Visit { catch_up: Arc::clone(&start(Behaviour::DropsOrders).catch_up), node: node(1) };
        let held = visit.look(&Findings::default()).await.unwrap();
        assert!(held.shown.is_none(), "peers were asked for their statements");
        assert!(visit.catch_up.nodes.away().contains(&node(1)));

        let held_since = held.held_since.map(|since| since - timing::MAX_QUARANTINE_HOLD);
        let released = visit.look(&Findings { held_since, used: None, ..held }).await.unwrap();
        assert!(released.shown.is_some());
        assert!(visit.catch_up.catching_up().contains(&node(1)), "nothing repeats the catch-up");
    }
}
