//! The reasons why a node refuses a step, grouped by the party to blame. A fault leaves the state
//! untouched, except for [`Fault::Impersonated`], which freezes the key.

use crate::{bundle::BundleFault, chain::ChainFault, prepare_list::ListFault, state::Frozen};
use quorate_types::{CertificateError, CodecError, NodeIndex, OrderError};
use thiserror::Error;

/// The reason why a node refuses a step.
#[derive(Debug, Clone, PartialEq, Eq, Error)]
pub enum Fault {
    // The conductor is to blame.
    /// The request does not decode.
    #[error(transparent)]
    Malformed(#[from] CodecError),
    /// The order is refused.
    #[error(transparent)]
    Order(#[from] OrderError),
    /// The order makes no epoch, or needs another kind of ceremony.
    #[error("the order makes no key and moves no shares, or the request is not of its kind")]
    WrongAction,
    /// The key, version or number does not match the order or the loaded state.
    #[error("key, version or number are not those that the order states")]
    Subject,
    /// The number is outside the order's range.
    #[error("the order allows epoch numbers {first} to {last}, got {got}")]
    NumberRange {
        /// The first allowed number.
        first: u64,
        /// The last allowed number.
        last: u64,
        /// The number in the request.
        got: u64,
    },
    /// The node has used the number for a different attempt.
    #[error("this node has used epoch number {number} for something else; take the next")]
    NumberUsed {
        /// The number in the request.
        number: u64,
        /// Members that signed two different answers for this number.
        equivocators: Vec<NodeIndex>,
    },
    /// The order is not the newest of its chain, or not the next.
    #[error(transparent)]
    Chain(#[from] ChainFault),
    /// The order was signed under another roster than the newest known here.
    #[error("the order names roster version {order}, the newest here is {here}; make a new order")]
    Roster {
        /// The node's newest roster version.
        here: u32,
        /// The order's roster version.
        order: u32,
    },
    /// The committee does not have this node with this identity.
    #[error("this node is not in the order's committee with its identity")]
    NotMember,
    /// The node has not prepared, or dealt, in this attempt.
    #[error("this node has not done the {missing} step of this attempt; begin there")]
    TooEarly {
        /// The missing step: "prepare" or "deal".
        missing: &'static str,
    },
    /// The attempt was ended by a birth or retire certificate.
    #[error("this attempt is over: another epoch is in force")]
    Closed,
    /// Too many attempts wait at this node.
    #[error("more than {max} attempts for this key version are open here; make a new version")]
    TooMany {
        /// The limit on open attempts.
        max: usize,
    },
    /// A prepare answer or dealing has this node's index, but not its signature.
    #[error("the {what} in this node's name is not its own")]
    NotMine {
        /// "prepare answer" or "dealing".
        what: &'static str,
    },
    /// The certificate or record does not verify.
    #[error(transparent)]
    Certificate(#[from] CertificateError),
    /// The record contradicts the version's birth certificate.
    #[error("this key version was created here with another epoch")]
    OtherBirth,

    /// The parent belongs to another key, was made by the same order, is not below the number, or
    /// is not the one on which the node has prepared.
    #[error("the parent epoch is not one that this order and attempt can reshare")]
    Parent,
    /// The schedule's next ceremony is not due yet, or the schedule has ended.
    #[error("the schedule allows the next move between {from} and {until} (ms since 1970)")]
    NotDue {
        /// The earliest time, in milliseconds since 1970.
        from: u64,
        /// The latest time, in milliseconds since 1970.
        until: u64,
    },
    /// The node was not chosen to deal, or has no share of the parent epoch.
    #[error("this node does not deal in this attempt")]
    NotDealer,
    /// The node's prepare answer is not in the list, so nothing was sealed to it.
    #[error(
        "nothing is sealed to this node in this attempt: its prepare answer is not in the list"
    )]
    NotReceiver,

    // A peer or the conductor is to blame: see `culprits`.
    /// The list of prepare answers is refused.
    #[error(transparent)]
    List(#[from] ListFault),
    /// The bundle is refused.
    #[error(transparent)]
    Bundle(#[from] BundleFault),

    // The problem is at this node.
    /// Somebody signs with this node's identity. The key is frozen here from now on.
    #[error("somebody else signs with this node's identity ({}): the key is frozen here; \
             replace the node: quorate cluster replace NODE --invite", .0.what)]
    Impersonated(Box<Frozen>),
    /// The key was frozen here earlier.
    #[error("the key is frozen on this node: somebody else has signed with its identity")]
    Frozen,
    /// The store lacks a secret that the attempt's state requires.
    #[error("alarm: the {0} of this attempt is missing in this node's store")]
    SecretMissing(&'static str),
    /// An internal invariant is broken.
    #[error("alarm: {0}")]
    Alarm(&'static str),
}

/// The party to blame for a fault.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Whose {
    /// The conductor sent a request that is not allowed.
    Conductor,
    /// A committee member broke the rules, and its signature shows it.
    Peer,
    /// The node itself cannot continue.
    Ours,
}

/// A conductor's reaction to a fault.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Advice {
    /// The same request may succeed later.
    Retry,
    /// The same order may succeed under the next number.
    NextNumber,
    /// The node's refusal is final.
    Stop,
}

impl Advice {
    /// The former name of [`Self::from_code`].
    #[doc(hidden)]
    #[must_use]
    pub fn of(code: u16) -> Self {
        Self::from_code(code)
    }

    /// Returns the advice for a fault's code. Codes outside 1 to 95 count as temporary.
    #[must_use]
    pub fn from_code(code: u16) -> Self {
        match code {
            // These faults concern one attempt, so the order itself may still succeed.
            NUMBER_USED | TOO_EARLY | CLOSED | PARENT => Self::NextNumber,
            1..=95 => Self::Stop,
            _ => Self::Retry,
        }
    }
}

/// A driver's code for a failed store or a timeout. The request may be repeated.
pub const UNAVAILABLE: u16 = 96;
/// The code of a member that must be shown its dealers' policy before it takes a share.
pub const AWAITS_POLICY: u16 = 98;
/// A driver's code in quarantine. The conductor treats the node as temporarily unreachable.
pub const QUARANTINED: u16 = 97;
/// A driver's code for a deleted key, whose shares the node has destroyed.
pub const DESTROYED: u16 = 68;
/// A driver's code for a new key whose name is another key's alias.
pub const NAME_TAKEN: u16 = 22;
/// A driver's code while an open export of the key blocks new epochs.
pub const EXPORTING: u16 = 20;
/// A coordinator's code for an import whose owner is absent.
pub const NO_OWNER: u16 = 21;
/// The code of [`Fault::Chain`]: the node may lack orders that others have.
pub const CHAIN: u16 = 7;
/// The code of an order that the node refuses.
pub const ORDER: u16 = 2;
/// The code of [`Fault::Roster`]: the node or the conductor may lack a roster.
pub const ROSTER: u16 = 8;
const NUMBER_USED: u16 = 6;
const TOO_EARLY: u16 = 10;
const CLOSED: u16 = 11;
const PARENT: u16 = 16;
/// The refusal of an order that names the wrong public key.
pub const OTHER_PUBLIC_KEY: &str = "the order is about another public key than the key has: it \
    moves nothing, and was not applied. Make it again (`quorate share refresh`), from what the \
    cluster knows";
/// The code of [`Fault::NotDue`], which is normal under a schedule.
pub const NOT_DUE: u16 = 18;

impl Fault {
    /// The stable code on the wire: 1 to 63 blame the conductor or a peer, 64 to 95 this node.
    #[must_use]
    pub fn code(&self) -> u16 {
        match self {
            Self::Malformed(_) => 1,
            Self::Order(_) => ORDER,
            Self::WrongAction => 3,
            Self::Subject => 4,
            Self::NumberRange { .. } => 5,
            Self::NumberUsed { .. } => NUMBER_USED,
            Self::Chain(_) => CHAIN,
            Self::Roster { .. } => ROSTER,
            Self::NotMember => 9,
            Self::TooEarly { .. } => TOO_EARLY,
            Self::Closed => CLOSED,
            Self::TooMany { .. } => 12,
            Self::NotMine { .. } => 13,
            Self::Certificate(_) => 14,
            Self::OtherBirth => 15,
            Self::Parent => PARENT,
            Self::NotDealer => 17,
            Self::NotDue { .. } => NOT_DUE,
            Self::NotReceiver => 19,
            Self::List(_) => 32,
            Self::Bundle(_) => 33,
            Self::Impersonated(_) => 64,
            Self::Frozen => 65,
            Self::SecretMissing(_) => 66,
            Self::Alarm(_) => 67,
        }
    }

    /// Returns the party to blame.
    #[must_use]
    pub fn whose(&self) -> Whose {
        match self.code() {
            64.. => Whose::Ours,
            // A peer is blamed only on its own signature. All else is the sender's doing.
            _ if self.culprits().is_empty() => Whose::Conductor,
            _ => Whose::Peer,
        }
    }

    /// Members whose own signatures show that they broke the rules.
    #[must_use]
    pub fn culprits(&self) -> Vec<NodeIndex> {
        match self {
            Self::NumberUsed { equivocators, .. } => equivocators.clone(),
            Self::List(fault) => fault.culprit().into_iter().collect(),
            Self::Bundle(BundleFault::Lie { dealer, .. }) => vec![*dealer],
            _ => Vec::new(),
        }
    }
}
