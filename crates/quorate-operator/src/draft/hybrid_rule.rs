//! The rule that requires hybrid keys (`docs/post-quantum.md`).

use crate::operator::Operator;
use quorate_board::{Notice, Section, cooling::Stage, hybrid};
use quorate_quorum::{board::Reading, cooling::stages};
use quorate_sdk::{Error, board::Posted};
use quorate_types::{Hash, NodeIndex};
use std::time::Duration;

/// The nodes' signed word on whether new versions that wrap or decrypt must be hybrid.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct HybridRule {
    /// The nodes that refuse other versions.
    pub enforced_by: Vec<NodeIndex>,
    /// The nodes that answered, and do not.
    pub lacking: Vec<NodeIndex>,
}

impl HybridRule {
    pub(crate) fn new(reading: &Reading) -> Self {
        let mut rule = Self::default();
        for (node, stages) in stages(reading) {
            let has_passed = |hash: &Hash| stages.0.get(hash) == Some(&Stage::Passed);
            match hybrid::in_force(&reading.sheet_of(node), has_passed) {
                Some(_) => rule.enforced_by.push(node),
                None => rule.lacking.push(node),
            }
        }
        rule
    }

    /// Returns whether most of the nodes that answered enforce the rule.
    #[must_use]
    pub fn is_in_force(&self) -> bool {
        self.enforced_by.len() > self.lacking.len()
    }
}

impl Operator {
    /// Signs and posts the rule that requires hybrid keys, or its end. Either needs a quorum's
    /// signatures, and the end waits for any cooling-off.
    ///
    /// # Errors
    /// Fails if no node takes the rule.
    pub async fn require_hybrid(&self, is_required: bool, life: Duration) -> Result<Posted, Error> {
        let notice = Notice::HybridRule(hybrid::Rule { is_required });
        self.post(&self.draft_posting(notice, life).await?).await
    }

    /// Asks every node whether it requires hybrid keys. Only operators are shown the rule.
    ///
    /// # Errors
    /// Fails if no node answers, unless the cluster is too old to have a board.
    pub async fn hybrid_rule(&self) -> Result<HybridRule, Error> {
        Ok(HybridRule::new(&self.client().read_board(Section::Cooling, None).await?))
    }
}
