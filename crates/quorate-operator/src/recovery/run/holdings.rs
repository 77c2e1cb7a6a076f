//! Which versions of a recovery the new nodes prove to hold.

use crate::operator::Operator;
use quorate_quorum::share_audit::Shortfall;
use quorate_recovery::{Recovery, VersionId};
use quorate_sdk::Error;
use quorate_types::{NodeIndex, Reshare, VerifiedOrder, order::NUMBERS_PER_ORDER};
use std::collections::BTreeMap;

/// The verified proofs of shares, each against the verified record of its epoch.
pub(in crate::recovery) struct Holdings(BTreeMap<VersionId, Shortfall>);

impl Holdings {
    pub(in crate::recovery) async fn prove(
        operator: &Operator,
        recovery: &Recovery,
    ) -> Result<Self, Error> {
        let audit = operator.prove_shares(None).await?;
        let moves = recovery.moves().iter().filter_map(VerifiedOrder::reshare);
        // The nodes also know each version's first epoch, of which they hold nothing.
        let least = moves.map(|to| to.first_number).min().unwrap_or_default();
        let recovered = audit.results().filter(|result| result.share.epoch.number >= least);
        Ok(Self(recovered.map(|r| ((r.share.key.clone(), r.share.version), r.clone())).collect()))
    }

    /// Returns whether `q` members prove their share, or `t` if the version has moved on since.
    pub(in crate::recovery) fn is_back(&self, to: &Reshare) -> bool {
        self.result(to).is_some_and(|result| {
            result.proven.len() >= if self.has_moved(to) { result.threshold } else { to.q.into() }
        })
    }

    /// Returns whether `t` members prove their share. The record shows that `q` have had theirs.
    pub(in crate::recovery) fn can_serve(&self, to: &Reshare) -> bool {
        self.result(to).is_some_and(|result| result.proven.len() >= result.threshold)
    }

    /// Returns whether a later order has made the version's newest epoch.
    pub(in crate::recovery) fn has_moved(&self, to: &Reshare) -> bool {
        let number = self.result(to).map(|result| result.share.epoch.number);
        number.is_some_and(|number| number - to.first_number >= NUMBERS_PER_ORDER)
    }

    /// Returns the members without a proof.
    pub(in crate::recovery) fn lacking(&self, to: &Reshare) -> Vec<NodeIndex> {
        match self.result(to) {
            Some(result) => result.failed.keys().copied().collect(),
            None => to.committee.indices().collect(),
        }
    }

    /// Returns the moves in which one of these nodes may still have a step to take.
    pub(super) fn unfinished(
        &self,
        recovery: &Recovery,
        present: &[NodeIndex],
    ) -> Vec<VerifiedOrder> {
        let is_open = |to: &Reshare| {
            !self.is_back(to) || self.lacking(to).iter().any(|node| present.contains(node))
        };
        recovery
            .moves()
            .iter()
            .filter(|order| order.reshare().is_some_and(is_open))
            .cloned()
            .collect()
    }

    fn result(&self, to: &Reshare) -> Option<&Shortfall> {
        let result = self.0.get(&(to.name.clone(), to.version));
        result.filter(|result| result.share.epoch.number >= to.first_number)
    }
}
