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

    /// Reads the registers of however many nodes answer.
    pub(super) async fn partial_arrangement(&self) -> Result<Arrangement, Error> {
        let registers = self.operator.registers().await?;
        Ok(Arrangement { cluster: self.operator.cluster(), registers })
    }
}

impl Arrangement {
    /// Returns the newest backup order, which is the only one that nodes may obey.
    #[must_use]
    pub fn newest(&self) -> Option<&VerifiedDecree> {
        self.registers.papers.newest_backup()
    }

    /// Returns the content of that order.
    #[must_use]
    pub fn order(&self) -> Option<&BackupOrder> {
        self.newest()?.backup()
    }

    /// Returns the generation that the newest order names.
    #[must_use]
    pub fn current(&self) -> Option<&GenerationAccount> {
        self.registers.papers.generation(&self.order()?.generation.as_ref()?.hash())
    }

    /// Returns the other generations of which `k` seeds may still exist, oldest first.
    #[must_use]
    pub fn lingering(&self) -> Vec<&GenerationAccount> {
        let current = self.current().map(|account| &account.generation);
        let mut accounts = self.registers.papers.generations();
        accounts.retain(|account| Some(&account.generation) != current && !account.has_ended());
        accounts
    }

    /// Returns whether nodes deal to custodians.
    #[must_use]
    pub fn state(&self) -> BackupState {
        let Some(newest) = self.newest().filter(|_| self.current().is_some()) else {
            return BackupState::Off;
        };
        if 2 * self.obeying().len() > self.registers.by.len() {
            return BackupState::On;
        }
        BackupState::Paused(
            Pause::from_rosters(&self.cluster, newest).unwrap_or(Pause::Undelivered),
        )
    }

    /// Returns the nodes that obey the newest order.
    #[must_use]
    pub fn obeying(&self) -> Vec<NodeIndex> {
        self.newest().map_or_else(Vec::new, |newest| self.registers.obeying(&newest.hash()))
    }

    /// Returns the nodes that have sent no register, each with the unsigned reason.
    #[must_use]
    pub fn silent(&self) -> Vec<Missing> {
        let silent = self.registers.silent.iter();
        silent.map(|(node, fault)| self.missing(*node, Some(fault))).collect()
    }

    /// Describes a node that lacks a paper.
    pub(super) fn missing(&self, node: NodeIndex, fault: Option<&Fault>) -> Missing {
        let reason = match fault {
            Some(fault) if fault.kind == FaultKind::Unimplemented => {
                "runs an earlier release without backups, or the coordinator does".to_owned()
            }
            Some(fault) => one_line(&fault.to_string()),
            None => "has not signed for it".to_owned(),
        };
        Missing { node: NodeRef::from_roster(self.cluster.roster(), node), reason }
    }
}
