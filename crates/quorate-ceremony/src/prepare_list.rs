//! The list of prepare answers. Before anybody deals, it fixes the dealers, the receivers' ceremony
//! keys and, in a genesis, the dealers' commitments.

use crate::{Plan, PrepareAnswer};
use quorate_crypto::{EncodedPoint, dealing::Receivers};
pub use quorate_types::dealing::list_hash;
use quorate_types::{Hash, NodeIndex, codec::ascending};
use thiserror::Error;

/// The reason why prepare answers are not a valid list. The conductor assembles the list, so it is
/// to blame unless [`Self::culprit`] names a node.
#[derive(Debug, Clone, PartialEq, Eq, Error)]
pub enum ListFault {
    /// Answers are missing, out of order, or from nodes that take no part.
    #[error(
        "a list has one prepare answer of each member and no other; in a reshare or with absences \
         allowed, of q members at least and of every dealer"
    )]
    Members,
    /// The dealers are too few, out of order, or not entitled to deal.
    #[error(
        "dealers are all listed members in a genesis, the owner in an import; in a reshare t who \
         hold the parent epoch"
    )]
    Dealers,
    /// An answer lacks its node's signature for this attempt.
    #[error("the prepare answer of node {0} is not signed by it for this attempt")]
    Unsigned(NodeIndex),
    /// A signed answer has an unusable ceremony key.
    #[error("the ceremony key of node {0} is not a canonical point other than the identity")]
    CeremonyKey(NodeIndex),
    /// A signed answer's commitment is missing, or does not fit the attempt.
    #[error("node {0} has not committed to what it will deal, or deals nothing here")]
    Commitment(NodeIndex),
}

impl ListFault {
    /// The node whose signed answer is invalid, if any.
    #[must_use]
    pub fn culprit(&self) -> Option<NodeIndex> {
        match self {
            Self::Members | Self::Dealers | Self::Unsigned(_) => None,
            Self::CeremonyKey(node) | Self::Commitment(node) => Some(*node),
        }
    }
}

/// Verified prepare answers, with the chosen dealers.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PrepareList {
    answers: Vec<PrepareAnswer>,
    dealers: Vec<NodeIndex>,
    receivers: Receivers,
    hash: Hash,
    ctx: Hash,
}

impl PrepareList {
    /// Verifies answers as the list of this attempt.
    ///
    /// # Errors
    /// [`ListFault`].
    pub fn verify(
        plan: &Plan,
        answers: Vec<PrepareAnswer>,
        dealers: Vec<NodeIndex>,
    ) -> Result<Self, ListFault> {
        // Strict order rules out duplicates, so no node counts twice.
        ascending(&answers, "answers", |a| a.node).map_err(|_| ListFault::Members)?;
        ascending(&dealers, "dealers", |d| *d).map_err(|_| ListFault::Dealers)?;
        let mut receivers = Vec::with_capacity(answers.len());
        for answer in &answers {
            let key = verify_answer(plan, answer)?;
            // A node outside the new committee gets no share, and may be listed only as a dealer.
            if plan.committee().member(answer.node).is_some() {
                receivers.push((answer.node, key));
            } else if !dealers.contains(&answer.node) {
                return Err(ListFault::Members);
            }
        }
        if receivers.len() < plan.least_receivers() {
            return Err(ListFault::Members);
        }
        // In an import the owner deals, but has no prepare answer and receives nothing.
        let owner = plan.owner().is_some();
        if owner && dealers != [NodeIndex::OWNER] {
            return Err(ListFault::Dealers);
        }
        if owner && answers.len() != receivers.len() {
            return Err(ListFault::Members);
        }
        for dealer in dealers.iter().filter(|_| !owner) {
            let at = answers.binary_search_by_key(dealer, |a| a.node);
            let at = at.map_err(|_| ListFault::Dealers)?;
            // A dealer must have offered to deal in its signed answer. The conductor cannot appoint
            // one.
            if answers[at].commitment.is_none() || !plan.may_deal(*dealer) {
                return Err(ListFault::Dealers);
            }
        }
        // Too few dealers would not reproduce an old key, or could all collude on a new one.
        if dealers.len() < plan.least_dealers() {
            return Err(ListFault::Dealers);
        }
        // So no member takes a share of a new key that it has not helped to choose.
        if plan.terms().is_genesis() && dealers.len() != answers.len() {
            return Err(ListFault::Dealers);
        }
        let receivers = Receivers::new(receivers).map_err(|_| ListFault::Members)?;
        // Every proof and receipt binds this hash through `ctx`. So nodes that were shown different
        // lists refuse each other's dealings.
        let hash = list_hash(plan.fingerprint(), &answers, &dealers);
        let ctx = plan.context(hash).hash();
        Ok(Self { answers, dealers, receivers, hash, ctx })
    }

    /// The dealers, in ascending order.
    #[must_use]
    pub fn dealers(&self) -> &[NodeIndex] {
        &self.dealers
    }

    /// The answers, sorted by node.
    #[must_use]
    pub fn answers(&self) -> &[PrepareAnswer] {
        &self.answers
    }

    /// Every receiver's ceremony key.
    #[must_use]
    pub fn receivers(&self) -> &Receivers {
        &self.receivers
    }

    /// The hash of the answers and the dealers.
    #[must_use]
    pub fn hash(&self) -> &Hash {
        &self.hash
    }

    /// Hash of the ceremony context, which the list completes.
    #[must_use]
    pub fn ctx(&self) -> &Hash {
        &self.ctx
    }

    /// The commitment in a dealer's prepare answer.
    #[must_use]
    pub fn commitment(&self, dealer: NodeIndex) -> Option<&[u8; 32]> {
        let at = self.answers.binary_search_by_key(&dealer, |a| a.node).ok()?;
        self.answers[at].commitment.as_ref()
    }
}

/// Verifies one answer and returns its ceremony key.
///
/// # Errors
/// [`ListFault`]; [`ListFault::Members`] for a node that is not in the committee.
pub fn verify_answer(plan: &Plan, answer: &PrepareAnswer) -> Result<EncodedPoint, ListFault> {
    let identity = plan.identity(answer.node).ok_or(ListFault::Members)?;
    // The signature comes first, because the faults below blame the node.
    if !answer.verifies(&plan.id(), identity) {
        return Err(ListFault::Unsigned(answer.node));
    }
    if !plan.may_offer(answer.node, answer.commitment.as_ref()) {
        return Err(ListFault::Commitment(answer.node));
    }
    EncodedPoint::decode(&answer.ceremony_key).map_err(|_| ListFault::CeremonyKey(answer.node))
}
