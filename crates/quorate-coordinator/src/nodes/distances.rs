//! The round trip to each node, as the regular visits measure it.

use quorate_host::sync::lock;
use quorate_rpc::distance::Distance;
use quorate_types::NodeIndex;
use std::{collections::BTreeMap, sync::Mutex, time::Duration};
use tokio::time::Instant;

/// The distances of the nodes that have answered their last visit.
#[derive(Debug, Default)]
pub(crate) struct Distances(Mutex<BTreeMap<NodeIndex, Distance>>);

impl Distances {
    /// Records the duration of a call, or `None` if it has failed.
    pub(crate) fn note(&self, node: NodeIndex, took: Option<Duration>) {
        let mut nodes = lock(&self.0);
        match took {
            Some(took) => nodes.entry(node).or_default().note(Instant::now(), took, 0),
            // The node may return at another place.
            None => drop(nodes.remove(&node)),
        }
    }

    pub(crate) fn get(&self, node: NodeIndex) -> Option<Duration> {
        lock(&self.0).get(&node)?.get()
    }
}
