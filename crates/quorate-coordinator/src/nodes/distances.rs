//! The round trip to each node, as the regular visits measure it.

use super::Nodes;
use crate::timing::PROGRESS_TIMEOUT;
use quorate_host::sync::lock;
use quorate_rpc::{Deadline, distance::Distance, haste::ping};
use quorate_types::NodeIndex;
use std::{
    collections::BTreeMap,
    sync::{Arc, Mutex},
    time::Duration,
};
use tokio::time::Instant;

/// The pings to a node that has just started or returned. One of so many meets no busy moment.
const FIRST_PINGS: usize = 5;

/// The distances of the nodes that have answered their last visit.
#[derive(Debug, Default)]
pub(super) struct Distances(Mutex<BTreeMap<NodeIndex, Distance>>);

impl Nodes {
    /// Returns the round trip to a node, unless the node is away.
    pub(crate) fn distance(&self, node: NodeIndex) -> Option<Duration> {
        let distance = lock(&self.distances.0).get(&node)?.get();
        distance.filter(|_| !self.pool.is_silent(node))
    }

    /// Records the duration of a visit's first call. A node that `is_back` may stand elsewhere now.
    pub(crate) fn note_round_trip(
        self: &Arc<Self>,
        node: NodeIndex,
        took: Duration,
        is_back: bool,
    ) {
        {
            let mut distances = lock(&self.distances.0);
            let distance = distances.entry(node).or_default();
            if is_back {
                *distance = Distance::default();
            }
            distance.note(Instant::now(), took, 0);
        }
        // That call has paid for a connection, and the next visits are seconds away.
        if is_back {
            tokio::spawn(Arc::clone(self).measure(node));
        }
    }

    pub(crate) fn forget_distance(&self, node: NodeIndex) {
        lock(&self.distances.0).remove(&node);
    }

    async fn measure(self: Arc<Self>, node: NodeIndex) -> Option<()> {
        for _ in 0..FIRST_PINGS {
            let (channel, begun) = (self.pool.channel(node)?, Instant::now());
            ping(channel, Deadline::after(PROGRESS_TIMEOUT)).await.then_some(())?;
            lock(&self.distances.0).get_mut(&node)?.note(Instant::now(), begun.elapsed(), 0);
        }
        Some(())
    }
}
