//! The end of the demonstration: every node is wiped, and custodians bring the file back.

use super::Stage;
use crate::{
    error::Failure,
    lab::total_loss::{self, Restoration, StandIn},
};
use quorate_client::{Error, backup::NewGeneration};
use quorate_types::RefusalReason;

/// Custodians, and how many of them restore.
const CUSTODIANS: usize = 3;
const NEEDED: u16 = 2;
/// The keys that the earlier steps have created.
const KEYS: usize = 3;

impl Stage {
    pub(super) async fn back_up(&mut self) -> Result<Vec<StandIn>, Failure> {
        let custodians = StandIn::several(CUSTODIANS)?;
        let cards: Vec<_> = custodians.iter().map(|custodian| custodian.card.clone()).collect();
        let places: Vec<_> = cards.iter().map(|c| c.body().jurisdiction.to_string()).collect();
        self.story.announce(&format!(
            "Three custodians ({}) each keep a seed, and need not be online.",
            places.join(", ")
        ));
        self.story.work("backing up …");
        let saved = total_loss::back_up(&self.cluster, &NewGeneration::new(cards, NEEDED)).await?;
        self.story.check(
            &format!("The keys are backed up, still split: {NEEDED} of {CUSTODIANS} restore them."),
            saved == KEYS,
        )?;
        Ok(custodians)
    }

    pub(super) async fn wipe_and_restore(&mut self, custodians: &[StandIn]) -> Result<(), Failure> {
        total_loss::wipe(&mut self.cluster).await?;
        self.story
            .announce("All five nodes are wiped. The operator signs a plan; two custodians deal.");
        self.story.work("restoring onto new nodes …");
        let dir = self.cluster.home("recovery");
        let restoration = Restoration::begin(&mut self.cluster, &dir).await?;
        for custodian in custodians.iter().take(NEEDED.into()) {
            restoration.deal(custodian)?;
        }
        let dealings = restoration.dealings(&self.cluster)?;
        restoration.run(&self.cluster, &dealings).await?;
        // Here a successful decryption is the failure.
        let is_refused = match self.try_decrypt_file(&self.sealed).await {
            Ok(()) => false,
            Err(Error::Refused { reason: RefusalReason::Disabled, .. }) => true,
            Err(error) => return Err(error.into()),
        };
        self.story.check(
            "Five new nodes have the keys, and refuse them until the operator confirms access.",
            is_refused,
        )?;
        self.story.work("confirming and decrypting …");
        restoration.confirm(&self.cluster, &dealings).await?;
        total_loss::end_backups(&self.cluster).await?;
        let is_intact = self.decrypt_file(&self.sealed).await?;
        self.story
            .check("Confirmed: the same client decrypts the same file, byte for byte.", is_intact)
    }
}
