//! The backup order in force, as the nodes have signed it just now.

use super::{BackupError, Backups};
use quorate_quorum::recovery::Registers;
use quorate_recovery::{BackupOrder, GenerationAccount, Pause, VerifiedDecree};
use quorate_rpc::{Fault, FaultKind};
use quorate_sdk::{Error, Missing, NodeRef};
use quorate_types::{Cluster, NodeIndex, text::one_line};
use std::sync::Arc;

/// The backup orders and notes of a cluster, from the signed registers of most of its nodes.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct Arrangement {
    /// The roster chain under which the registers were verified.
    pub cluster: Arc<Cluster>,
    /// The nodes' answers.
    pub registers: Registers,
}

/// Whether nodes deal to custodians.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum BackupState {
    /// Backups were never ordered, or the newest order ends them.
    Off,
    /// Most nodes that answer obey the newest order.
    On,
    /// The newest order names custodians, and most nodes do not obey it.
    Paused(Pause),
}

impl BackupState {
    /// The state's name in reports.
    #[must_use]
    pub const fn word(self) -> &'static str {
        match self {
            Self::Off => "off",
            Self::On => "on",
            Self::Paused(_) => "paused",
        }
    }
}

impl Backups<'_> {
    /// Reads the nodes' registers.
    ///
    /// # Errors
    /// [`Error::NoQuorum`] unless most nodes answer; [`BackupError::Withheld`].
    pub async fn arrangement(&self) -> Result<Arrangement, BackupError> {
        let arrangement = self.partial_arrangement().await?;
        let Arrangement { cluster, registers } = &arrangement;
        let (needed, got) = (cluster.roster().nodes.len() / 2 + 1, registers.by.len());
        if got < needed {
            return Err(Error::NoQuorum { missing: arrangement.silent(), needed, got }.into());
        }
        // A withheld order may be the newest one.
        match registers.withheld {
            0 => Ok(arrangement),
            withheld => Err(BackupError::Withheld(withheld)),
        }
    }

 