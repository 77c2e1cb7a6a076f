//! Reads the schedules from the nodes, because other coordinators take orders too.

use super::{Scheduler, Schedules, Slot, StandingOrder, first_number};
use crate::{
    clock::{millis, monotonic, now},
    nodes::summaries::Summaries,
    timing,
};
use quorate_host::{rest, sync::lock};
use quorate_rpc::{Deadline, Fault, FaultKind, v1::ListSchedulesRequest};
use quorate_types::{ChainId, Hash, Millis, VerifiedOrder, fork::fallen};
use std::{collections::BTreeMap, sync::Arc};

/// The most pages of one reading: enough for millions of keys, and an end if most nodes lie.
const MAX_PAGES: usize = 4096;
/// The keys that a node examines for a full page.
const PAGE_KEYS: usize = 2048;

/// A complete reading, which is not repeated while nothing changes.
struct Reading {
    summaries: Summaries,
    basis: (Hash, bool),
    begun: Millis,
    pages: usize,
}

/// Reads the schedules at intervals, until the future is dropped.
pub(super) async fn run(scheduler: Arc<Scheduler>) {
    let mut last: Option<Reading> = None;
    loop {
        let (basis, begun) = (scheduler.basis(), now());
        let soon = || Deadline::after(timing::DIGEST_TIMEOUT);
        let summaries = scheduler.nodes.summaries(soon()).await;
        // The count of orders decides how other tasks read them, and must not grow stale.
        match &summaries {
            Some(summaries) => scheduler.orders.inventory.note(summaries),
            None => scheduler.orders.measure_orders(&scheduler.nodes.all(), soon()).await,
        }
        // A clock that was ahead has taken schedules for expired.
        last = last.filter(|last| {
            last.basis == basis
                && last.begun <= begun
                && Summaries::are_unchanged(summaries.as_ref(), Some(&last.summaries))
        });
        let read = match &last {
            Some(last) => Ok(Some(last.pages)),
            None => scheduler.read_schedules().await,
        };
        let pause = match read {
            Ok(pages) => {
                let reading = |(summaries, pages)| Reading { summaries, basis, begun, pages };
                last = last.or(summaries.zip(pages).map(reading));
                // Ends come nearer without any change at a node.
                if let Err(fault) = scheduler.count_ends(MAX_PAGES).await {
                    tracing::debug!(%fault, "the ends of schedules could not be read");
                }
                // Each key was examined twice.
                millis(rest::after(2 * pages.unwrap_or(0) * PAGE_KEYS, timing::SCHEDULE_RELOAD))
            }
            Err(fault) => {
                tracing::debug!(%fault, "the schedules could not be read");
                timing::MIN_SCHEDULE_RETRY_MILLIS
            }
        };
        // A clock that was set back must not postpone the next reading.
        let last_read = now();
        while (last_read..last_read.plus(pause)).contains(&now()) && scheduler.basis() == basis {
            tokio::time::sleep(timing::SCHEDULE_TICK).await;
        }
    }
}

impl Scheduler {
    /// Returns what a reading rests on: the newest roster, and whether most nodes are up to date. A
    /// roster can void schedules or make them verifiable, and a few nodes may not have them all.
    fn basis(&self) -> (Hash, bool) {
        let (nodes, away) = (self.nodes.all().len(), self.nodes.away().len());
        (self.nodes.cluster().roster_hash(), 2 * away < nodes)
    }

    /// Returns the number of full pages, if most nodes have answered for each.
    async fn read_schedules(&self) -> Result<Option<usize>, Fault> {
        let begun = monotonic();
        let pages = match self.read_listed(begun).await {
            Err(fault) if fault.kind == FaultKind::Unimplemented => {
                self.read_heads(begun).await.map(|()| None)
            }
            result => result,
        }?;
        // The nodes list these no more, so an order or their last attempt has ended them.
        lock(&self.schedules.0).retain(|_, standing| standing.seen >= begun);
        Ok(pages)
    }

    async fn read_listed(&self, begun: Millis) -> Result<Option<usize>, Fault> {
        let mut after = String::new();
        let mut is_agreed = true;
        for full in 0..MAX_PAGES {
            let request = ListSchedulesRequest { after, ..ListSchedulesRequest::default() };
            let page = self.schedule_page(request, Deadline::after(timing::ORDER_TIMEOUT)).await?;
            for (slot, order) in page.schedules {
                if let Some(order) = order {
                    self.schedules.confirm(slot, &order, begun);
                }
            }
            is_agreed &= 2 * page.answers > self.nodes.all().len();
            if page.next.is_empty() {
                return Ok(is_agreed.then_some(full));
            }
            after = page.next;
        }
        Err(Fault::unavailable("the nodes' list of schedules has no end"))
    }

    /// Finds the schedules among all orders, while every node runs a release that lists none. Such
    /// nodes follow only the head of each chain.
    async fn read_heads(&self, begun: Millis) -> Result<(), Fault> {
        let deadline = Deadline::after(timing::CEREMONY_TIMEOUT);
        let counts = |o: &VerifiedOrder| o.resolves().is_some() || Slot::from_order(o).is_some();
        let gathered = self.orders.gather(deadline, counts).await?;
        if gathered.cut {
            tracing::warn!("too many orders to read all schedules: upgrade the nodes");
        }
        let mut orders = self.nodes.verified_orders(&gathered.orders, usize::MAX);
        let fallen = fallen(&orders);
        orders.retain(|order| !fallen.contains(&order.hash()));
        orders.sort_by_key(first_number);
        let by_chain = orders.iter().filter_map(|order| Some((order.order().chain()?, order)));
        let mut heads: BTreeMap<ChainId, &VerifiedOrder> = BTreeMap::new();
        heads.extend(by_chain);
        for order in heads.into_values() {
            if let Some(slot) = Slot::from_order(order) {
                self.schedules.confirm(slot, order, begun);
            }
        }
        Ok(())
    }
}

impl Schedules {
    /// Registers an order that the nodes have listed in a reading that began at `begun`.
    fn confirm(&self, slot: Slot, order: &VerifiedOrder, begun: Millis) {
        let mut schedules = lock(&self.0);
        match schedules.get_mut(&slot) {
            Some(known) if known.order.hash() == order.hash() => known.seen = monotonic(),
            // An order that was delivered during the reading is newer than the list.
            Some(known) if known.seen >= begun => {}
            // Only the nodes know when the last ceremony ran, so a new schedule is tried at once.
            _ => schedules.extend(StandingOrder::new(&slot, order, now()).map(|new| (slot, new))),
        }
    }
}
