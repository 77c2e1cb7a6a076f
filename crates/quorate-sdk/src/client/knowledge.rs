//! What a client passes to its successor, such as the one that a child process opens.

use crate::{
    client::Client,
    disk::{owner_rule::OwnerPin, pins::Pins, statements::Cache},
};
use quorate_types::Cluster;
use std::sync::Arc;

/// The rosters, pins and statements that a client's home may not supply again. It contains nothing
/// that belongs to a runtime. Not a stable interface.
#[doc(hidden)]
#[derive(Clone)]
pub struct Knowledge {
    pub(super) cluster: Arc<Cluster>,
    pub(super) pins: Pins,
    pub(super) owner_pin: OwnerPin,
    pub(super) statements: Cache,
}

impl Client {
    /// Returns what a successor on the same home starts with. Not a stable interface.
    #[doc(hidden)]
    #[must_use]
    pub fn knowledge(&self) -> Knowledge {
        Knowledge {
            cluster: self.cluster(),
            pins: self.0.pins.clone(),
            owner_pin: self.0.owner_pin.clone(),
            statements: self.0.statements.cached(),
        }
    }

    /// Copies the pins into memory, for a process that may lose the right to read them. Not a
    /// stable interface.
    #[doc(hidden)]
    pub fn copy_pins(&self) {
        self.0.pins.copy_folders();
        self.0.owner_pin.copy_file(&self.cluster());
    }
}
