//! The parts of a draft that are no orders: rules, mandates and the backup.

use super::{Drafter, indices, is_same_time};
use crate::error::Failure;
use quorate_board::{Notice, approvals, cooling, hybrid, owner, readers, refresh};
use quorate_client::{
    admin::Threshold,
    backup::{BackupState, Backups, CustodianCard, Pause},
    board::{NewMandate, Papers},
};
use quorate_crypto::PublicKey;
use quorate_types::{NodeIndex, Suite, mandate::Mandate};
use std::collections::BTreeSet;

impl Drafter<'_> {
    pub(super) fn rules_of_the_cluster(&mut self) -> Result<(), Failure> {
        let (wanted, has) = (&self.wanted.rules, &self.state.rules);
        if let Some((every, at)) =
            wanted.refresh.as_ref().filter(|(every, _)| *every != has.refresh.unwrap_or(0))
        {
            self.notice(Notice::RefreshRule(refresh::Rule { every: *every }), at)?;
            self.draft.warnings.push(match every {
                0 => "earlier clients that the refresh rule has locked out stay so until quorate share refresh --all",
                _ => "the refresh rule locks out clients of release 0.1.1 or earlier; quorate doctor names those that have lately called",
            });
        }
        if let Some(is_required) = wanted.is_hybrid.filter(|wanted| *wanted != has.is_hybrid) {
            self.notice(Notice::HybridRule(hybrid::Rule { is_required }), &(0..0))?;
        }
        if let Some((own, at)) = &wanted.own
            && has.own.as_ref() != Some(own).filter(|(nodes, _)| !nodes.is_empty())
        {
            let rule = self.own_nodes().map(|(own, least)| owner::Rule::new(own, least));
            self.notice(Notice::OwnerRule(rule.unwrap_or_default()), at)?;
        }
        let readers =
            has.readers.iter().filter(|reader| !self.state.revoked.contains_key(&reader.client));
        if let Some(named) = wanted.readers.as_ref().filter(|named| !named.iter().eq(readers)) {
            self.notice(Notice::Readers(readers::Rule(named.clone())), &(0..0))?;
        }
        Ok(())
    }

    /// Returns the owner's nodes and their least threshold, as they are to be.
    pub(super) fn own_nodes(&self) -> Option<(Vec<PublicKey>, u16)> {
        let (own, least) =
            self.wanted.rules.own.as_ref().map(|(own, _)| own).or(self.state.rules.own.as_ref())?;
        let identities =
            own.iter().filter_map(|index| Some(self.state.cluster.roster().node(*index)?.identity));
        (!own.is_empty()).then(|| (identities.collect(), *least))
    }

    pub(super) fn cooling_off(&mut self) -> Result<(), Failure> {
        let (wanted, waits) = (self.wanted, &self.state.rules.waits);
        let own = wanted.keys.iter().map(|(name, key)| (Some(name), key.wait, &key.at));
        for (key, wait, at) in own
            .chain(wanted.rules.wait.iter().map(|(wait, at)| (None, u64::from(*wait) * 1000, at)))
        {
            if wait != waits.own(key) {
                self.notice(Notice::Rule(cooling::Rule { key: key.cloned(), wait }), at)?;
            }
        }
        Ok(())
    }

    /// Drafts the first rules about their subjects, or else those that replace or end one. So grants are
    /// never wider than their rules on either side.
    pub(super) async fn approvals(&mut self, replacing: bool) -> Result<(), Failure> {
        let (state, wanted) = (self.state, self.wanted);
        let terms = |rule: &approvals::Rule| {
            (rule.needed, rule.approvers.iter().map(|a| a.key).collect::<BTreeSet<_>>())
        };
        for (name, key) in &wanted.keys {
            let known = || state.rules.approvals.iter().filter(|rule| rule.key == *name);
            let mut rules = key.approvals.clone();
            rules.retain(|rule| {
                let mut same = known().filter(|other| other.has_subject_of(rule)).peekable();
                same.peek().is_some() == replacing
                    && (!replacing || same.any(|other| terms(other) != terms(rule)))
            });
            for old in known().filter(|old| {
                replacing && !old.grantee.as_ref().is_some_and(|to| state.is_void(to))
            }) {
                if !key.approvals.iter().chain(&rules).any(|rule| rule.has_subject_of(old)) {
                    rules.push(approvals::Rule { needed: 0, approvers: Vec::new(), ..old.clone() });
                }
            }
            for rule in rules {
                let notice = self
                    .operator
                    .approval_notice(rule)
                    .await
                    .map_err(|e| self.refused(&key.at, e))?;
                self.notice(notice, &key.at)?;
            }
        }
        Ok(())
    }

    pub(super) async fn mandates(&mut self) -> Result<(), Failure> {
        let (state, wanted) = (self.state, self.wanted);
        for (prefix, (new, at)) in &wanted.mandates {
            let notice = match (new, state.mandates.get(prefix)) {
                (Some(new), Some((known, true))) if self.is_stated(known, new) => continue,
                (Some(new), _) => Box::pin(self.admin.mandate_notice(new)).await,
                (None, Some(_)) => Box::pin(self.admin.mandate_end_notice(prefix)).await,
                (None, None) => continue,
            };
            self.notice(notice.map_err(|e| self.refused(at, e))?, at)?;
        }
        Ok(())
    }

    fn is_stated(&self, known: &Mandate, new: &NewMandate) -> bool {
        let all: Vec<u16> =
            self.state.cluster.roster().nodes.iter().map(|node| node.index.get()).collect();
        let has_seats = known.seats.len() == new.committees.len()
            && known.seats.iter().zip(&new.committees).all(|(seat, nodes)| {
                let (committee, nodes) = (
                    &seat.committee,
                    Some(indices(nodes)).filter(|n| !n.is_empty()).unwrap_or(&all),
                );
                committee.indices().map(NodeIndex::get).eq(nodes.iter().copied())
                    && Threshold::Exactly(committee.threshold().get()) == new.threshold
                    && committee.size() == usize::from(seat.q + new.tolerance.allow_absent)
                    && Some(committee.seating().is_some()) == new.hybrid
            });
        let is_allowed = |suite: &Suite| new.suites.is_empty() || new.suites.contains(suite);
        has_seats
            && known.holder.matches(&new.holder)
            && Suite::ALL.iter().all(|suite| known.suites.contains(suite) == is_allowed(suite))
            && (known.quota, &known.grant_within, known.quick_deletion)
                == (new.quota, &new.grant_within, new.quick_deletion)
            && is_same_time(known.until, new.until)
            && (known.danger_concentrated, known.acknowledge_fragile)
                == (new.tolerance.danger_concentrated, new.tolerance.acknowledge_fragile)
    }

    pub(super) async fn backup(&mut self) -> Result<(), Failure> {
        let Some((wanted, at)) = &self.wanted.backup else { return Ok(()) };
        let backups = Backups::new(self.operator).order_life(self.draft.life);
        let seeds = |cards: &[CustodianCard]| {
            cards.iter().map(|card| *card.author()).collect::<BTreeSet<_>>()
        };
        let proposal = match (wanted, &self.state.backup) {
            (None, None) => return Ok(()),
            (None, Some(_)) => backups.stop().await,
            (Some(new), Some((order, state)))
                if order.generation.as_ref().is_some_and(|has| {
                    (seeds(has.custodians()), has.threshold().get())
                        == (seeds(&new.custodians), new.threshold)
                }) =>
            {
                match state {
                    BackupState::Paused(Pause::Recovery) => {
                        let text = "backups are paused since a recovery: each custodian makes a new seed with \
                                    quorate custodian keygen, and the new cards replace those in the file";
                        self.draft.by_hand.push(text.into());
                        return Ok(());
                    }
                    BackupState::On if new.coverage.as_ref() == Some(&order.coverage) => {
                        return Ok(());
                    }
                    _ => backups.cover(new.coverage.clone()).await,
                }
            }
            (Some(new), _) => backups.start(new).await,
        };
        self.step(Papers::Backup(Box::new(proposal.map_err(|e| self.refused(at, e))?)));
        Ok(())
    }
}
