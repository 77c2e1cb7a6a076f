//! Brings the new nodes the freezes and vetoes of single operators that have not expired.

use crate::operator::Operator;
use quorate_board::{
    Section, VerifiedPosting,
    lasting::{self, key_of},
};
use quorate_recovery::{Recovery, Remains};
use quorate_sdk::{Error, internal::now};
use quorate_types::{Hash, VerifiedOrder};

/// The postings of some sources that need no new signature.
#[derive(Debug)]
pub(super) struct Unexpired(Vec<VerifiedPosting>);

impl Unexpired {
    pub(super) fn new(recovery: &Recovery, sources: &Remains) -> Self {
        let frames: Vec<_> = sources.all().collect();
        let mut acting = lasting::unexpired(recovery.cluster(), sources.all(), &frames, now());
        acting.retain(|posting| !has_lapsed(recovery, posting));
        Self(acting)
    }

    /// Posts them, and returns those that too few nodes hold.
    pub(super) async fn post(
        &self,
        operator: &Operator,
        recovery: &Recovery,
    ) -> Result<Vec<Hash>, Error> {
        if self.0.is_empty() {
            return Ok(Vec::new());
        }
        // Operators may have lifted or replaced some on the new board.
        let (mut all, mut lasting) = (Vec::new(), Vec::new());
        for section in [Section::Freezes, Section::Cooling] {
            for held in operator.client().read_board(section, None).await?.sheet().0.into_values() {
                let signed = held.posting.signed().clone();
                match held.ends() {
                    Some(_) => all.push(signed),
                    None => lasting.push(lasting::Lasting { signed, has_passed: false }),
                }
            }
        }
        all.extend(self.0.iter().map(|posting| posting.signed().clone()));
        let mut acting = lasting::unexpired(&operator.cluster(), all.into_iter(), &lasting, now());
        acting.retain(|posting| self.0.iter().any(|own| own.hash() == posting.hash()));
        let mut open = Vec::new();
        for posting in acting {
            // A copy in this home would be a source that the other signers lack.
            let posted = operator.pass_on(posting.signed()).await?;
            if posted.holders.len() < blocking(operator, recovery) {
                open.push(posting.hash());
            }
        }
        Ok(open)
    }
}

/// Returns the number of nodes without which the others are too few to use any key.
pub(super) fn blocking(operator: &Operator, recovery: &Recovery) -> usize {
    let moves = recovery.moves().iter().filter_map(VerifiedOrder::reshare);
    let threshold = moves.map(|to| to.committee.threshold().as_usize()).min().unwrap_or(1);
    (operator.cluster().roster().nodes.len() + 1).saturating_sub(threshold)
}

/// Returns whether a restriction guarded a key that this recovery leaves out, or an earlier one did.
pub(super) fn has_lapsed(recovery: &Recovery, posting: &VerifiedPosting) -> bool {
    let Some(key) = key_of(posting.notice()) else { return false };
    let survey = recovery.plan().survey();
    if recovery.holds().iter().any(|hold| hold.order().action.key() == Some(key)) {
        return survey.was_namesake(key, posting.posting().roster_version);
    }
    // A name that no key has had may be guarded in advance.
    survey.orders_of(key).next().is_some()
}
