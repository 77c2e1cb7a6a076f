//! Drafts the orders that begin, change and end backups.

use super::{Arrangement, BackupError, Backups, Proposal, millis};
use crate::timing::GENERATION_LIFE;
use quorate_recovery::{
    BackupOrder, Coverage, CustodianCard, Decree, Decreed, Generation, SignedDecree,
};
use std::time::Duration;

/// The options of a new generation.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct NewGeneration {
    /// The custodians' cards. Each must have a new seed.
    pub custodians: Vec<CustodianCard>,
    /// The number `k` of custodians that restore.
    pub threshold: u16,
    /// The keys that are backed up. By default they are those of the order in force, or else all.
    pub coverage: Option<Coverage>,
    /// The time after which the seeds are due to be replaced; 365 days by default.
    pub lasts: Duration,
    /// Permits one jurisdiction to have `k` custodians.
    pub danger_concentrated: bool,
    /// Confirms that fewer than `k` custodians remain without one jurisdiction.
    pub acknowledge_fragile: bool,
}

impl NewGeneration {
    /// Names the custodians, of whom `threshold` restore.
    #[must_use]
    pub fn new(custodians: Vec<CustodianCard>, threshold: u16) -> Self {
        Self {
            custodians,
            threshold,
            coverage: None,
            lasts: GENERATION_LIFE,
            danger_concentrated: false,
            acknowledge_fragile: false,
        }
    }
}

impl Backups<'_> {
    /// Drafts the order for the next generation.
    ///
    /// # Errors
    /// [`BackupError::UsedSeed`], a broken rule, and those of [`Self::arrangement`].
    pub async fn start(&self, new: &NewGeneration) -> Result<Proposal, BackupError> {
        let arrangement = self.arrangement().await?;
        let number = arrangement.last_number().saturating_add(1);
        let ends_at = self.now().plus(millis(new.lasts));
        let generation = Generation::new(number, new.threshold, new.custodians.clone(), ends_at)?;
        // Replacing the seeds must not hand the custodians keys that were left out on purpose.
        let kept = arrangement.order().filter(|order| order.generation.is_some());
        let coverage = new.coverage.as_ref().or(kept.map(|order| &order.coverage));
        let order = BackupOrder {
            revision: arrangement.next_revision(),
            generation: Some(generation),
            coverage: coverage.cloned().unwrap_or_else(Coverage::all),
            danger_concentrated: new.danger_concentrated,
            acknowledge_fragile: new.acknowledge_fragile,
        };
        self.draft(&arrangement, order)
    }

    /// Drafts an order that keeps the custodians, and covers other keys. Without `coverage` it only
    /// renews the signatures.
    ///
    /// # Errors
    /// [`BackupError::Off`], [`BackupError::SpentSeeds`] after a recovery, and those of [`Self::arrangement`].
    pub async fn cover(&self, coverage: Option<Coverage>) -> Result<Proposal, BackupError> {
        let arrangement = self.arrangement().await?;
        let before = arrangement.order().filter(|order| order.generation.is_some());
        let before = before.ok_or(BackupError::Off)?.clone();
        let coverage = coverage.unwrap_or_else(|| before.coverage.clone());
        let order = BackupOrder { revision: arrangement.next_revision(), coverage, ..before };
        self.draft(&arrangement, order)
    }

    /// Drafts the order that ends backups. What was dealt stays with its custodians.
    ///
    /// # Errors
    /// [`BackupError::Off`] if there is nothing to end, and those of [`Self::arrangement`].
    pub async fn stop(&self) -> Result<Proposal, BackupError> {
        let arrangement = self.arrangement().await?;
        // An earlier end is ordered again while some node has not confirmed it.
        let is_obeyed = arrangement.obeying().len() == arrangement.cluster.roster().nodes.len();
        if arrangement.order().is_none_or(|order| order.generation.is_none() && is_obeyed) {
            return Err(BackupError::Off);
        }
        let order = BackupOrder {
            revision: arrangement.next_revision(),
            generation: None,
            coverage: Coverage::default(),
            danger_concentrated: false,
            acknowledge_fragile: false,
        };
        self.draft(&arrangement, order)
    }

    fn draft(&self, current: &Arrangement, order: BackupOrder) -> Result<Proposal, BackupError> {
        let (now, life) = (self.now(), millis(self.life));
        let decree = Decree::new(&current.cluster, now, life, Decreed::Backup(order));
        let proposal = Proposal::new(SignedDecree::unsigned(&decree))?;
        current.admit(&proposal, now)?;
        Ok(proposal)
    }
}

impl Arrangement {
    /// Returns the highest number of a generation, or 0.
    pub(super) fn last_number(&self) -> u32 {
        self.registers.papers.generations().last().map_or(0, |last| last.generation.number())
    }

    fn next_revision(&self) -> u64 {
        self.order().map_or(1, |order| order.revision.saturating_add(1))
    }
}
