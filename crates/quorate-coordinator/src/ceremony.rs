//! Conducts the ceremonies in which nodes create and move shares.

mod births;
pub(crate) mod conduct;
mod imports;
pub(crate) mod progress;
mod refusals;
mod silence;

use crate::{
    backup::Backups, catch_up::CatchUp, key::KeyDirectory, nodes::Nodes, order::NodeOrders,
};
use imports::Imports;
use quorate_types::NodeIndex;
use std::{
    collections::BTreeSet,
    sync::{Arc, Mutex},
    time::Duration,
};

/// The ceremonies of submitted orders and of schedules.
#[derive(Debug)]
pub(crate) struct Ceremonies {
    nodes: Arc<Nodes>,
    orders: Arc<NodeOrders>,
    directory: Arc<KeyDirectory>,
    backups: Arc<Backups>,
    catch_up: Arc<CatchUp>,
    /// The time for which a step waits for a silent node.
    step_patience: Duration,
    /// Nodes that have let a ceremony wait in vain.
    silent: Mutex<BTreeSet<NodeIndex>>,
    /// The dealings that imports wait for.
    pub(crate) imports: Imports,
}

impl Ceremonies {
    pub(crate) fn new(
        nodes: Arc<Nodes>,
        orders: Arc<NodeOrders>,
        directory: Arc<KeyDirectory>,
        backups: Arc<Backups>,
        catch_up: Arc<CatchUp>,
        step_patience: Duration,
    ) -> Self {
        Self {
            nodes,
            orders,
            directory,
            backups,
            catch_up,
            step_patience,
            silent: Mutex::default(),
            imports: Imports::default(),
        }
    }
}
