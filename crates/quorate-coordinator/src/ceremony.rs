//! Conducts the ceremonies in which nodes create and move shares.

mod births;
pub(crate) mod conduct;
mod imports;
pub(crate) mod progress;
mod refusals;

use crate::{
    backup::Backups, catch_up::CatchUp, key::KeyDirectory, nodes::Nodes, order::NodeOrders,
};
use imports::Imports;
use std::{sync::Arc, time::Duration};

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
            imports: Imports::default(),
        }
    }
}
