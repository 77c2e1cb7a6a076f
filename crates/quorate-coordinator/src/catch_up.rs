//! Finds out what a node has missed, and brings it the rosters, orders and epochs.

mod behind;
pub(crate) mod board;
mod chains;
mod inheritance;
mod missed;
mod outsiders;
mod superseded;
pub(crate) mod visits;
pub(crate) mod watch;
mod withdrawals;

use crate::{
    key::KeyDirectory,
    nodes::{Nodes, summaries::Summaries},
    order::NodeOrders,
};
use quorate_host::sync::lock;
use quorate_types::NodeIndex;
use std::{
    collections::{BTreeMap, BTreeSet},
    sync::{Arc, Mutex, MutexGuard},
};

/// The visits to nodes, and the catch-ups that they start.
#[derive(Debug)]
pub(crate) struct CatchUp {
    pub(crate) nodes: Arc<Nodes>,
    orders: Arc<NodeOrders>,
    directory: Arc<KeyDirectory>,
    pub(crate) board: board::Spreader,
    briefed: inheritance::Briefed,
    /// Nodes that wait for the next comparison of all epochs.
    unswept: Mutex<BTreeSet<NodeIndex>>,
    /// The time at which each node last took a part of a long backlog.
    advanced: Mutex<BTreeMap<NodeIndex, tokio::time::Instant>>,
    /// The summaries with which the last complete catch-up of each node began.
    compared: Mutex<BTreeMap<NodeIndex, Summaries>>,
    /// Nodes whose catch-up is running in a background task.
    catching_up: Mutex<BTreeSet<NodeIndex>>,
}

impl CatchUp {
    pub(crate) fn new(
        nodes: Arc<Nodes>,
        orders: Arc<NodeOrders>,
        directory: Arc<KeyDirectory>,
    ) -> Self {
        let board = board::Spreader::new(Arc::clone(&nodes));
        Self {
            nodes,
            orders,
            directory,
            board,
            briefed: inheritance::Briefed::default(),
            unswept: Mutex::default(),
            advanced: Mutex::default(),
            compared: Mutex::default(),
            catching_up: Mutex::default(),
        }
    }

    fn catching_up(&self) -> MutexGuard<'_, BTreeSet<NodeIndex>> {
        lock(&self.catching_up)
    }
}
