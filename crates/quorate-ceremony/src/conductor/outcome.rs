//! The inputs and outputs of a conductor.

use crate::{DealingLie, StepKind, bundle::party, timing};
use quorate_types::{EpochName, KeyRecord, Millis, NodeIndex};
use std::sync::Arc;
use thiserror::Error;

/// A conductor's time limits, in milliseconds.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Pace {
    /// The time from the start of a step after which a quorum suffices.
    pub patience: u64,
    /// The time from the start of a step after which the ceremony fails without a quorum.
    pub give_up: u64,
    /// The pause before an unreachable member is asked again.
    pub retry_after: u64,
    /// The time after which a request counts as lost. Must exceed the transport's deadline.
    pub answer_within: u64,
}

impl Default for Pace {
    fn default() -> Self {
        Self {
            patience: timing::SLOW_MEMBER_WAIT,
            give_up: timing::STEP_TIMEOUT,
            retry_after: timing::RETRY_INTERVAL,
            answer_within: timing::ANSWER_TIMEOUT,
        }
    }
}

/// A request to carry to one member. Its answer comes back with the same ticket.
#[derive(Clone, Debug)]
pub struct Send {
    /// The recipient and the step.
    pub ticket: Ticket,
    /// The step's request, canonical bytes; the same for all members.
    pub request: Arc<[u8]>,
}

/// Ties an answer to its request.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct Ticket {
    /// The member that is asked.
    pub node: NodeIndex,
    /// The step of the request.
    pub step: StepKind,
    /// The attempt's epoch number.
    pub number: u64,
    pub(super) round: u32,
}

/// The reason why a request got no answer.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Failure {
    /// The node returned a [`crate::Fault`]. It is unsigned, so it shows only that the node will
    /// not perform the step.
    Fault {
        /// The fault's [`crate::Fault::code`].
        code: u16,
        /// The fault's text, for operators.
        message: String,
    },
    /// The node could not be reached, did not answer in time, or was overloaded.
    Unreachable,
}

/// The progress of a ceremony.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Progress {
    /// The step that is under way.
    pub step: StepKind,
    /// The attempt's epoch number.
    pub number: u64,
    /// Members that have done the step.
    pub done: usize,
    /// Members that are asked.
    pub of: usize,
    /// Members that the step needs.
    pub needed: usize,
    /// Members that have not answered. Silence never makes a member a culprit.
    pub waiting_for: Vec<NodeIndex>,
    /// Members that broke the rules.
    pub culprits: Vec<Culprit>,
}

/// A member that broke the rules.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Culprit {
    /// The index of the member.
    pub node: NodeIndex,
    /// The rule that it broke.
    pub blame: Blame,
    /// The request that the culprit or its victim answered.
    pub request: Arc<[u8]>,
    /// The answer that shows the violation. [`Blame`] states whether others can verify it.
    pub answer: Vec<u8>,
}

/// A culprit's violation of the rules.
#[derive(Clone, Debug, PartialEq, Eq, Error)]
pub enum Blame {
    /// An invalid answer. The conductor knows the sender from the connection, but cannot prove it
    /// to others.
    #[error("its answer to the {step} step is wrong: {rule}")]
    Answer {
        /// The step that was answered.
        step: StepKind,
        /// The rule that the answer breaks.
        rule: String,
    },
    /// Proven by the dealer's signature ([`crate::bundle::verify_dealing`]).
    #[error("it dealt against the rules: {0}")]
    Dealing(DealingLie),
    /// Proven by a receiver's complaint ([`crate::bundle::judge`]).
    #[error("it dealt a bad value to node {receiver}, whose complaint proves it")]
    BadValue {
        /// The receiver of the bad value.
        receiver: NodeIndex,
    },
    /// Proven by its own complaint ([`crate::bundle::judge`]).
    #[error("it complained about {} without cause", party(*.dealer))]
    FalseComplaint {
        /// The accused, who is innocent.
        dealer: NodeIndex,
    },
}

/// The result of a ceremony.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Outcome {
    /// The key version is created.
    Born {
        /// The version's birth certificate.
        record: Box<KeyRecord>,
        /// Whether the conductor's order created the version, and not an earlier order.
        as_ordered: bool,
        /// Members that have not yet stored the proof.
        absent: Vec<NodeIndex>,
        /// Members that broke the rules during the ceremony.
        culprits: Vec<Culprit>,
    },
    /// The new epoch is current. Earlier epochs are unusable once their shares are erased.
    Moved {
        /// The proof: the retire certificate of every lower epoch.
        record: Box<KeyRecord>,
        /// Members of the new committee that have not reported that they serve it. The
        /// next reshare repairs them, if they do not catch up before.
        absent: Vec<NodeIndex>,
        /// Members of the old committee that have not reported that they erased its shares.
        unerased: Vec<NodeIndex>,
        /// Members that broke the rules during the ceremony.
        culprits: Vec<Culprit>,
    },
    /// No key was created, or no share has moved. Nothing needs to be cleaned up.
    Failed {
        /// The cause of the failure.
        reason: FailReason,
        /// Members that broke the rules.
        culprits: Vec<Culprit>,
        /// Whether this version can never be created, so that operators must order the next.
        burnt: bool,
    },
}

/// The reason why a ceremony failed.
#[derive(Clone, Debug, PartialEq, Eq, Error)]
pub enum FailReason {
    /// An indispensable party broke the rules: any member of a genesis, or an import's owner.
    #[error(
        "the ceremony needs this member, and {} broke the rules: {}", party(.0.node), .0.blame
    )]
    Culprit(Box<Culprit>),
    /// A member refused a step.
    #[error("{} refuses the {step} step (code {code}): {message}", party(*.node))]
    Refused {
        /// The member that refused.
        node: NodeIndex,
        /// The step that it refused.
        step: StepKind,
        /// The fault's [`crate::Fault::code`].
        code: u16,
        /// The fault's text, as the node sent it.
        message: String,
    },
    /// Members did not answer. The same order can be tried again.
    #[error("{}", silent(*.step, .nodes))]
    Silent {
        /// The step that timed out.
        step: StepKind,
        /// The members that did not answer.
        nodes: Vec<NodeIndex>,
    },
    /// Too few members hold a share of a reshare's parent epoch.
    #[error("{}", few_shares(*.epoch, .holders, *.needed, .silent))]
    FewShares {
        /// The current epoch.
        epoch: u64,
        /// Members that offered to deal.
        holders: Vec<NodeIndex>,
        /// The number of dealers needed.
        needed: usize,
        /// Members that gave no valid answer. If there are none, the key is lost.
        silent: Vec<NodeIndex>,
    },
    /// Too many members refuse or hold no share.
    #[error("only {possible} of the {needed} members that the {step} step needs can do it")]
    TooFew {
        /// The step that failed.
        step: StepKind,
        /// Members that have done it or may still.
        possible: usize,
        /// Members that the step needs.
        needed: usize,
    },
    /// Every number of the order is used.
    #[error("every epoch number of this order is used; make another order")]
    NumbersUsed,
    /// Concurrent reshares of this key keep finishing first.
    #[error(
        "other epochs keep coming into force; see who else moves the shares of this key: `quorate \
         order list`"
    )]
    Overtaken,
    /// Members have signed an epoch active, which blocks other attempts. It needs more signatures,
    /// but the remaining members hold no share or refuse.
    #[error(
        "members have signed epoch {epoch} active, and nodes {nodes:?}, whose signatures it \
         needs, do not; try again when they do, or order the next version"
    )]
    Undecided {
        /// The epoch that could have been finished.
        epoch: EpochName,
        /// The members that could still sign.
        nodes: Vec<NodeIndex>,
    },
    /// An attempt that was repeated for members without a share gave a different bundle.
    #[error(
        "a member has changed its answer since the first time, so the bundle of a certified \
         epoch cannot be made again (it would be {epoch}); try again, or order the next version"
    )]
    Changed {
        /// The epoch of the different bundle.
        epoch: EpochName,
    },
    /// Members have signed different epochs active, so that none can have enough.
    #[error(
        "the members have signed different keys active ({0} and others); order the next version"
    )]
    Split(EpochName),
}

fn silent(step: StepKind, nodes: &[NodeIndex]) -> String {
    if nodes == [NodeIndex::OWNER] {
        return "the key's owner has not dealt it: `quorate key import` again, with the same order, \
                where the key is"
            .to_owned();
    }
    format!("no answer to the {step} step from nodes {nodes:?}; try again when they are back")
}

fn list(nodes: &[NodeIndex]) -> String {
    match nodes {
        [] => "none".to_owned(),
        nodes => nodes.iter().map(ToString::to_string).collect::<Vec<_>>().join(", "),
    }
}

fn few_shares(epoch: u64, holders: &[NodeIndex], needed: usize, silent: &[NodeIndex]) -> String {
    let shortage = format!(
        "{needed} shares of epoch {epoch} are needed to move them, and {} are offered (nodes: {})",
        holders.len(),
        list(holders)
    );
    // The key is declared lost only if no silent node could still hold a share.
    match silent {
        [] => format!(
            "{shortage}: KEY LOST, since every other node has answered that it holds none. No share \
             can be made from fewer; old disks, snapshots or custodians may have more: quorate \
             recovery plan"
        ),
        silent => format!(
            "{shortage}; none came from nodes {}. Try again when they are back; if their disks are gone, \
             the key is lost",
            list(silent)
        ),
    }
}

impl Pace {
    /// Returns the time at which to ask an unreachable member again.
    pub(super) fn retry_at(&self, now: Millis) -> Millis {
        now.plus(self.retry_after)
    }
}
