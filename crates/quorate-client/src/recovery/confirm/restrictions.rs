//! Gives the freezes and rules of the old cluster to the board of the new one.

use crate::{
    operator::Operator,
    recovery::RecoveryError,
    timing::{ORDER_LIFE, now},
};
use quorate_board::{
    Notice, VerifiedPosting, approvals,
    lasting::{self, Lasting},
};
use quorate_recovery::Recovery;
use quorate_types::{Cluster, Hash, VerifiedOrder};
use std::{sync::Arc, time::Duration};

/// The fewest digits that name a restriction to drop.
const MIN_DIGITS: usize = 8;

/// The lasting postings that were in force before a recovery. Not a stable interface.
#[derive(Debug, Default)]
#[non_exhaustive]
pub struct Restrictions {
    /// The freezes and rules that a confirmation gives again.
    pub renewed: Vec<Arc<VerifiedPosting>>,
    /// Those that the operator has dropped.
    pub dropped: Vec<Arc<VerifiedPosting>>,
    /// The mandates. They name the old nodes, so operators must give new ones.
    pub mandates: Vec<Arc<VerifiedPosting>>,
}

impl Restrictions {
    /// Sorts what was in force. `dropped` has the first digits of hashes.
    pub(super) fn new(
        cluster: &Cluster,
        frames: &[Lasting],
        dropped: &[String],
    ) -> Result<Self, RecoveryError> {
        let names = |digits: &String, posting: &VerifiedPosting| {
            digits.len() >= MIN_DIGITS && posting.hash().to_string().starts_with(digits.as_str())
        };
        let mut sorted = Self::default();
        for posting in lasting::in_force(cluster, frames, now()) {
            if matches!(posting.notice(), Notice::Mandate(_)) {
                sorted.mandates.push(posting);
            } else if dropped.iter().any(|digits| names(digits, &posting)) {
                sorted.dropped.push(posting);
            } else {
                sorted.renewed.push(posting);
            }
        }
        let is_unknown = |digits: &&String| !sorted.dropped.iter().any(|p| names(digits, p));
        if let Some(digits) = dropped.iter().find(is_unknown) {
            let text = format!("the sources have no restriction {digits:?} to drop");
            return Err(crate::error::Error::Invalid(text).into());
        }
        Ok(sorted)
    }

    /// Proposes or signs each restriction. Returns those that do not bind the new nodes yet.
    pub(super) async fn renew(
        &self,
        operator: &Operator,
        recovery: &Recovery,
    ) -> Result<Vec<Hash>, RecoveryError> {
        let moves = recovery.moves().iter().filter_map(VerifiedOrder::reshare);
        let threshold = moves.map(|to| to.committee.threshold().as_usize()).min().unwrap_or(1);
        // The nodes without a restriction must be too few to use any key.
        let needed = (operator.cluster().roster().nodes.len() + 1).saturating_sub(threshold);
        let mut open = Vec::new();
        for old in &self.renewed {
            if !renew(operator, anew(old.notice()), needed).await? {
                open.push(old.hash());
            }
        }
        Ok(open)
    }
}

/// Returns whether `needed` nodes have confirmed the notice.
async fn renew(operator: &Operator, notice: Notice, needed: usize) -> Result<bool, RecoveryError> {
    let reading = operator.client().read_board(notice.section(), None).await?;
    let confirmations = |hash| reading.holders(hash).filter(|(_, e)| e.confirmed.is_some()).count();
    let mut postings = reading.postings.values();
    if postings.any(|p| covers(p.notice(), &notice) && confirmations(p.hash()) >= needed) {
        return Ok(true);
    }
    // The operator has reviewed this notice, and signs no other.
    let proposed = (reading.postings.values())
        .filter(|p| *p.notice() == notice && p.posting().check_fresh(now()).is_ok())
        .max_by_key(|p| p.operators().len());
    let signed = if let Some(proposed) = proposed {
        let mut signed = proposed.signed().clone();
        operator.sign_posting(&mut signed)?;
        signed
    } else {
        let life = ORDER_LIFE.min(Duration::from_millis(notice.max_life()));
        operator.draft_posting(notice, life).await?
    };
    Ok(operator.post(&signed).await?.confirmations() >= needed)
}

/// Returns a notice without its references to the old board.
fn anew(notice: &Notice) -> Notice {
    match notice {
        Notice::ApprovalRule(rule) => {
            Notice::ApprovalRule(approvals::Rule { replaces: Vec::new(), ..rule.clone() })
        }
        other => other.clone(),
    }
}

/// Returns whether a notice makes the wanted one needless. An old wait must not shorten a new one.
fn covers(given: &Notice, wanted: &Notice) -> bool {
    match (given, wanted) {
        (Notice::Rule(given), Notice::Rule(wanted)) => {
            given.key == wanted.key && given.wait >= wanted.wait
        }
        _ => given == wanted,
    }
}
