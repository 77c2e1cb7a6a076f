//! Names the owner's nodes, without one of which no key can be used (`docs/owner.md`).

mod checks;

use crate::operator::Operator;
use quorate_board::{Notice, owner::Rule};
use quorate_crypto::PublicKey;
use quorate_sdk::{Error, board::Posted};
use std::time::Duration;

impl Operator {
    /// Signs and posts the rule that names the own nodes by their identities. No key may then have a
    /// lower `threshold`, and the roster has fewer outside nodes than that. The rule needs a quorum's
    /// signatures, and waits for any cooling-off if it replaces another.
    ///
    /// # Errors
    /// [`Error::Invalid`] if the roster cannot keep the rule; fails if no node takes it.
    pub async fn name_own_nodes(
        &self,
        own: &[PublicKey],
        threshold: u16,
        life: Duration,
    ) -> Result<Posted, Error> {
        let rule = Rule::new(own.to_vec(), threshold);
        if rule.is_end() {
            return Err(Error::Invalid("the owner's rule names no node".into()));
        }
        let signed = self.draft_posting(Notice::OwnerRule(rule.clone()), life).await?;
        match checks::rule_objection(&self.cluster(), &rule) {
            Some(objection) => Err(Error::Invalid(objection)),
            None => self.post(&signed).await,
        }
    }

    /// Signs and posts the end of the owner's rule. It needs a quorum's signatures, and waits for any
    /// cooling-off.
    ///
    /// # Errors
    /// Fails if no node takes it.
    pub async fn end_owner_rule(&self, life: Duration) -> Result<Posted, Error> {
        self.post(&self.draft_posting(Notice::OwnerRule(Rule::default()), life).await?).await
    }
}
