//! Delivers backup orders and custodians' notes, and reads their effect from the nodes' registers.

use super::{Arrangement, BackupError, Backups, Proposal, review::withdraws};
use futures_util::future::join_all;
use quorate_board::cooling::Announcement;
use quorate_quorum::cooling::must_wait;
use quorate_recovery::{Call, CustodianCard, Paper, SignedNote, VerifiedDecree, identifier};
use quorate_rpc::Fault;
use quorate_sdk::Missing;
use quorate_types::{NodeIndex, order::ORDER_CLOCK_SLACK};
use std::collections::BTreeMap;

impl Backups<'_> {
    /// Submits a signed order. Succeeds once every node has signed that it obeys it. Repeating the
    /// call is harmless.
    ///
    /// # Errors
    /// [`BackupError::Order`] and [`BackupError::Stale`] before anything is sent;
    /// [`BackupError::NotObeyed`].
    pub async fn submit(&self, proposal: &Proposal) -> Result<(), BackupError> {
        let before = self.arrangement().await?;
        let order = VerifiedDecree::verify(&before.cluster, proposal.signed())?.hash();
        before.admit(proposal, self.now())?;
        let faults = self.deliver(&before, Paper::Decree(proposal.signed().clone())).await;
        let after = self.partial_arrangement().await?;
        // Another operator may have submitted a rival at the same moment.
        after.admit(proposal, self.now())?;
        let obeying = after.registers.obeying(&order);
        let missing = after.others(&obeying, &faults);
        if missing.is_empty() {
            return Ok(());
        }
        if obeying.is_empty() && faults.values().any(must_wait) {
            let announced = Announcement::Decree(order, proposal.signed().0.clone());
            let expires_at = proposal.decree().expires_at;
            return Err(Box::pin(self.operator.announce(announced, expires_at)).await.into());
        }
        // A node that has missed this order may have missed several.
        let mut earlier = before.registers.papers.decrees().filter_map(VerifiedDecree::backup);
        let withdraws =
            earlier.any(|old| old.generation.is_some() && withdraws(old, proposal.order()));
        Err(BackupError::NotObeyed { order, obeying: obeying.len(), missing, withdraws })
    }

    /// Submits a custodian's note, and returns that custodian's card. Succeeds once every node has
    /// signed that it keeps the note.
    ///
    /// # Errors
    /// [`BackupError::ForeignNote`]; [`BackupError::Stale`] if the custodian has made a newer note;
    /// [`BackupError::EarlyNote`]; [`BackupError::NotKept`].
    pub async fn submit_note(&self, note: &SignedNote) -> Result<CustodianCard, BackupError> {
        let (at, now) = (note.body().at, self.now());
        if at > now.plus(ORDER_CLOCK_SLACK) {
            return Err(BackupError::EarlyNote(at, now));
        }
        let before = self.arrangement().await?;
        let mut papers = before.registers.papers.clone();
        papers.add_note(note.clone()).map_err(|_| BackupError::ForeignNote)?;
        let account = papers.generation(&note.body().generation).ok_or(BackupError::ForeignNote)?;
        let mut cards = account.generation.custodians().iter();
        let card = cards.find(|c| c.author() == note.author()).ok_or(BackupError::ForeignNote)?;
        if !account.checks.values().chain(account.destroyed.values()).any(|kept| kept == note) {
            let name = &card.body().name;
            return Err(BackupError::Stale(format!("the nodes have a newer note of {name}")));
        }
        let faults = self.deliver(&before, Paper::Note(note.clone())).await;
        let after = self.partial_arrangement().await?;
        let missing = after.others(&after.registers.holders(&identifier(note)), &faults);
        if missing.is_empty() { Ok(card.clone()) } else { Err(BackupError::NotKept(missing)) }
    }

    /// Hands a paper to every node, and returns the unsigned faults.
    async fn deliver(&self, current: &Arrangement, paper: Paper) -> BTreeMap<NodeIndex, Fault> {
        // With its peers' registers, a node that was away also takes an order that has expired.
        let vouchers = current.registers.by.values().cloned().collect();
        let call = &Call::Keep { paper, nonce: current.registers.nonce, vouchers };
        let nodes = current.cluster.roster().nodes.iter().map(|node| async move {
            Some((node.index, self.operator.call_node(node.index, call).await.err()?))
        });
        join_all(nodes).await.into_iter().flatten().collect()
    }
}

impl Arrangement {
    /// Describes the nodes that are not among `signed`.
    fn others(&self, signed: &[NodeIndex], faults: &BTreeMap<NodeIndex, Fault>) -> Vec<Missing> {
        let nodes = self.cluster.roster().nodes.iter().map(|node| node.index);
        let fault = |node: NodeIndex| faults.get(&node).or(self.registers.silent.get(&node));
        nodes.filter(|node| !signed.contains(node)).map(|n| self.missing(n, fault(n))).collect()
    }
}
