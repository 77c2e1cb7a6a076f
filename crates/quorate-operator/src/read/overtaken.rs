//! Finds the rules and mandates that another one has overtaken between proposal and approval.
//!
//! Nodes rank such postings by their text, not by their arrival, so the last signature on an
//! overtaken one changes nothing.

use crate::{operator::Operator, timing::CONSEQUENCE_LOOKUP};
use quorate_board::{
    Held, Notice, Section, VerifiedPosting, approvals::Rule, cooling::Stage as CoolingStage,
};
use quorate_sdk::Error;
use quorate_types::{Hash, Millis};

impl Operator {
    /// Says why a posting cannot take effect. `None` also if the nodes do not answer in time.
    pub(crate) async fn overtaken(&self, posting: &VerifiedPosting) -> Option<String> {
        let find = async {
            match posting.notice() {
                Notice::Mandate(_) | Notice::EndMandate(_) => self.later_mandate(posting).await,
                Notice::Rule(_) | Notice::RollbackRule(_) | Notice::HybridRule(_) => {
                    self.later_rule(posting).await
                }
                Notice::OwnerRule(_) | Notice::RefreshRule(_) | Notice::Readers(_) => {
                    self.later_rule(posting).await
                }
                // A rule that demands approvals acts beside any other.
                Notice::ApprovalRule(end) if end.needed == 0 => self.surviving_rule(end).await,
                _ => Ok(None),
            }
        };
        let other = tokio::time::timeout(CONSEQUENCE_LOOKUP, Box::pin(find)).await.ok()?.ok()??;
        Some(format!("order {} came first, and stays in force: make this one again", other.short()))
    }

    async fn later_mandate(&self, posting: &VerifiedPosting) -> Result<Option<Hash>, Error> {
        let rank = |posting: &VerifiedPosting| match posting.notice() {
            Notice::Mandate(given) => {
                Some((given.prefix.clone(), (given.revision, posting.posting().issued_at)))
            }
            // An end covers every mandate of its revision.
            Notice::EndMandate(end) => Some((end.prefix.clone(), (end.revision, Millis(u64::MAX)))),
            _ => None,
        };
        let (own, mandates) = (rank(posting), self.client().mandates().await?);
        let later = mandates.iter().filter(|status| status.is_current()).find(|status| {
            let pair = own.clone().zip(rank(&status.posting));
            pair.is_some_and(|(own, other)| own.0 == other.0 && own.1 < other.1)
        });
        Ok(later.map(|status| status.order))
    }

    /// Returns a later rule about the same wait, or about hybrid keys, that has passed.
    async fn later_rule(&self, posting: &VerifiedPosting) -> Result<Option<Hash>, Error> {
        let rank = |posting: &VerifiedPosting| (posting.posting().issued_at, posting.hash());
        let is_later = |held: &&Held| {
            let has_same_subject = match (posting.notice(), held.posting.notice()) {
                (Notice::Rule(own), Notice::Rule(other)) => own.key == other.key,
                (Notice::RollbackRule(own), Notice::RollbackRule(other)) => own.key == other.key,
                (Notice::HybridRule(_), Notice::HybridRule(_)) => true,
                (Notice::OwnerRule(_), Notice::OwnerRule(_)) => true,
                (Notice::RefreshRule(_), Notice::RefreshRule(_)) => true,
                (Notice::Readers(_), Notice::Readers(_)) => true,
                _ => false,
            };
            has_same_subject && held.confirmed.is_some() && rank(posting) < rank(&held.posting)
        };
        let sheet = self.client().read_board(Section::Cooling, None).await?.sheet();
        let later: Vec<Hash> =
            sheet.0.values().filter(is_later).map(|held| held.posting.hash()).collect();
        if later.is_empty() {
            return Ok(None);
        }
        let cooling = self.cooling_off().await?;
        Ok(later.into_iter().find(|hash| {
            let stage = cooling.order(hash).map(|rule| rule.stage);
            matches!(stage, None | Some(CoolingStage::Due | CoolingStage::Passed))
        }))
    }

    /// Returns a rule about the same key and grantee that an end does not name.
    async fn surviving_rule(&self, end: &Rule) -> Result<Option<Hash>, Error> {
        let rules = self.client().approval_rules(Some(end.key.as_str())).await?;
        let surviving = rules.iter().find(|other| {
            !other.is_replaced
                && other.rule.has_subject_of(end)
                && !end.replaces.contains(&other.id)
        });
        Ok(surviving.map(|other| other.id))
    }
}
