//! The background task that compares rosters with the nodes and updates nodes that have left the
//! roster. [`crate::visits`] does the rest for current nodes.

use crate::{state::State, timing};
use quorate_rpc::Deadline;
use quorate_types::NodeEntry;
use std::{collections::BTreeSet, sync::Arc};
use tokio_util::sync::CancellationToken;

/// Watches until `stop` is cancelled.
pub(crate) async fn watch(state: Arc<State>, stop: CancellationToken) {
    let mut cluster = state.cluster();
    let mut former = BTreeSet::new();
    // The roster file may be outdated, so ask the nodes before anything else.
    state.learn_rosters(Deadline::after(timing::ROSTER_INTERVAL)).await;
    loop {
        let newest = state.cluster();
        // A new node, or the replacement of one, holds no orders yet.
        let new = |n: &&NodeEntry| !cluster.names(n.index, &n.identity);
        state.away().extend(newest.roster().nodes.iter().filter(new).map(|n| n.index));
        cluster = newest;
        // This call refreshes the pool's estimates of reachability and latency.
        state.node_health(Deadline::after(timing::ROSTER_INTERVAL)).await;
        // Absent nodes are left to the catch-up, which interleaves rosters and orders correctly.
        let away = state.away().clone();
        state.exchange_rosters(&away, Deadline::after(timing::ROSTER_INTERVAL)).await;
        let reachable = state.update_former_nodes(Deadline::after(timing::ROSTER_INTERVAL)).await;
        for node in reachable.difference(&former) {
            // A node that has left erases its shares once it sees the newer epochs.
            state.bring_epochs(*node, Deadline::after(timing::CATCH_UP_TIMEOUT)).await;
        }
        former = reachable;
        tokio::select! {
            () = tokio::time::sleep(timing::ROSTER_INTERVAL) => {}
            () = stop.cancelled() => return,
        }
    }
}
