//! The errors of a change of roster.

use super::ForkLosses;
use quorate_sdk::Error;
use quorate_types::{KeyName, KeyVersion, PartyName, VerifiedOrder};
use std::fmt;
use thiserror::Error;

/// A roster that is refused, or whose effect is not proven.
#[derive(Debug, Error)]
#[non_exhaustive]
pub enum RosterChangeError {
    /// A call to the cluster failed.
    #[error(transparent)]
    Call(#[from] Error),
    /// The change breaks the rule that the text states.
    #[error("{0}")]
    Invalid(String),
    /// The newest known roster does not name this operator.
    #[error("this home's key is no operator's of the cluster")]
    NoOperator,
    /// The cluster denies this operator its roster.
    #[error("this home's key is no operator's of the cluster any more: {0}")]
    Removed(Error),
    /// A newer roster has arrived since the edit began.
    #[error("the roster has changed meanwhile: edit the newest one")]
    Stale,
    /// The chain has used up its version numbers.
    #[error("no version left")]
    NoVersionLeft,
    /// A chain to sign does not continue the known one, for this reason.
    #[error("the roster chain: {0}")]
    BadChain(String),
    /// No roster of a fork has a hash with this prefix.
    #[error("no side of a fork begins with {0}")]
    UnknownSide(String),

    /// A new node's identity is, or was, a member's.
    #[error("this identity has been in the roster before: make a new home")]
    FormerNode,
    /// A new operator's key is a former operator's, and may have been stolen.
    #[error("this key was an operator's before: make a new one")]
    FormerOperator,
    /// The roster would have no operator.
    #[error(
        "this is the only operator: without one nobody could change anything any more. Add another \
         first"
    )]
    OnlyOperator,
    /// The roster would have no coordinator.
    #[error("this is the only coordinator: nobody would be served any more. Add another first")]
    OnlyCoordinator,
    /// The quorum would depend on keys that nobody is known to hold.
    #[error("{quorum} must sign, and {can_sign} can for certain: add operators by their cards")]
    #[non_exhaustive]
    UnprovenKeys {
        /// The number of operators that must sign.
        quorum: u16,
        /// The number of operators who are known to have their keys.
        can_sign: usize,
        /// The new operators without a card.
        names: Vec<PartyName>,
    },

    /// Fewer than `t` nodes that prove a share and serve would be left.
    #[error("this would lose keys for good: {}", list(.keys))]
    #[non_exhaustive]
    LosesKeys {
        /// The key versions at risk.
        keys: Vec<KeyAtRisk>,
        /// Each member that stays and does not count, with the reason.
        reasons: Vec<String>,
        /// Whether the return of members that stay could end the risk.
        may_pass: bool,
    },
    /// A renewal would be unsafe, or could not finish. The text names the way forward.
    #[error("{0}")]
    Obstructed(String),
    /// The nodes cannot be asked for their shares.
    #[error("cannot find out whether this would lose keys: {0}")]
    LossUnknown(Error),

    /// A seal is asked of an operator who accepts a coordinator's word.
    #[error("an operator who accepts unproven effects writes no seal")]
    SealWithoutProof,
    /// An earlier seal has put something aside at these nodes, which would be lost.
    #[error(
        "orders or epochs are put aside at {0}, and would be lost with these nodes. Adopt or dismiss \
         them first"
    )]
    Undecided(String),
    /// Too few of this key's nodes report what they hold.
    #[error(
        "fewer than its threshold of the nodes of key {0} answer, so its newest orders may be missed"
    )]
    ShortKey(KeyName),
    /// The roster removes an operator or a node, and its seal failed for this reason.
    #[error("the roster cannot be sealed, so the keys that it removes would still count: {0}")]
    Unsealable(Box<Self>),
    /// The nodes lack the roster's seal, and each would refuse all uses.
    #[error("the roster's seal is not to be had ({0}); write the roster again")]
    SealLost(Error),
    /// The roster would void these orders, of which at most 32 are listed.
    #[error(
        "nothing is submitted: operators who leave have signed orders since the roster was written, \
         and it would void them"
    )]
    LateOrders(Vec<VerifiedOrder>),
    /// Late orders cannot be looked for, for this reason.
    #[error(
        "nothing is submitted: the roster may void orders that were given since it was written, and \
         these cannot be looked for: {0}"
    )]
    LateOrdersUnknown(String),
    /// The roster ends a fork, and what the discarded side has withdrawn would return.
    #[error("nothing is submitted: the end of the fork would undo withdrawals: {0}")]
    UndoesWithdrawals(Box<ForkLosses>),
    /// The roster is submitted, and too few nodes have signed that they follow it.
    #[error("roster version {version} is submitted, and its effect is not proven: {cause}")]
    #[non_exhaustive]
    Unproven {
        /// The version of the roster.
        version: u32,
        /// What the proof lacks.
        cause: Error,
    },
}

/// A key that a roster could lose.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct KeyAtRisk {
    /// The name of the key.
    pub key: KeyName,
    /// The version that would keep too few shares; `None` if the key's current holders are unknown.
    pub version: Option<KeyVersion>,
    /// Whether the committee that holds it has more than `t + 1` members.
    pub(crate) has_spare_member: bool,
}

impl RosterChangeError {
    pub(super) fn invalid(rule: impl ToString) -> Self {
        Self::Invalid(rule.to_string())
    }
}

impl fmt::Display for KeyAtRisk {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let key = &self.key;
        match self.version.map(KeyVersion::get) {
            Some(1) => write!(f, "{key}"),
            Some(version) => write!(f, "{key} version {version}"),
            None => write!(
                f,
                "{key} (its current holders are unknown: start its nodes first, also if it was only \
                 ordered and never created)"
            ),
        }
    }
}

fn list(keys: &[KeyAtRisk]) -> String {
    keys.iter().map(KeyAtRisk::to_string).collect::<Vec<_>>().join(", ")
}
