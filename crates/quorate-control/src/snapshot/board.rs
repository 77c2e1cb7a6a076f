//! The parts of a snapshot that are not orders about keys and clients.

pub use quorate_diagnostic::rules::MandateState;

use super::Snapshot;
use crate::decision::{Decision, Stamp, Step};
use quorate_board::{
    Notice,
    cooling::{Stage, Veto, Waits},
    freeze::Target,
};
use quorate_crypto::PublicKey;
use quorate_recovery::{BackupOrder, Pause};
use quorate_types::{
    GroupMember, Hash, KeyName, Millis, NodeIndex, mandate::Mandate, owner::OwnNodes,
};

/// The rules about the whole cluster.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Rules {
    /// The cooling-off times; none is 0.
    pub waits: Waits,
    /// The short waits of quick rollbacks, for the cooling-off times that allow them.
    pub rollbacks: Waits,
    /// The seconds between two refreshes of a version.
    pub refresh: Option<u32>,
    /// Whether new versions must be hybrid.
    pub is_hybrid: bool,
    pub owner: Option<OwnNodes>,
    pub readers: Vec<GroupMember>,
    /// The vetoes that still cover new announcements.
    pub vetoes: Vec<Veto>,
}

/// What a lasting posting sets or ends.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum RuleName {
    /// The cooling-off time of a key, or of the cluster.
    Wait(Option<KeyName>),
    /// The quick rollback under that cooling-off.
    Rollback(Option<KeyName>),
    Refresh,
    Hybrid,
    Owner,
    Readers,
    /// The rules about approvals for a key.
    Approvals(KeyName),
    /// The mandate for a prefix.
    Mandate(KeyName),
}

impl RuleName {
    /// Returns what a notice sets or ends; `None` if it is no rule.
    #[must_use]
    pub fn from_notice(notice: &Notice) -> Option<Self> {
        Some(match notice {
            Notice::Rule(rule) => Self::Wait(rule.key.clone()),
            Notice::RollbackRule(rule) => Self::Rollback(rule.key.clone()),
            Notice::RefreshRule(_) => Self::Refresh,
            Notice::HybridRule(_) => Self::Hybrid,
            Notice::OwnerRule(_) => Self::Owner,
            Notice::Readers(_) => Self::Readers,
            Notice::ApprovalRule(rule) => Self::Approvals(rule.key.clone()),
            Notice::Mandate(mandate) => Self::Mandate(mandate.prefix.clone()),
            Notice::EndMandate(end) => Self::Mandate(end.prefix.clone()),
            _ => return None,
        })
    }
}

/// A mandate that has taken effect.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct HeldMandate {
    pub mandate: Mandate,
    /// The operators who have signed it.
    pub signers: Vec<PublicKey>,
    /// The keys that count against its quota.
    pub used: u32,
}

/// A freeze that some node obeys.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Freeze {
    /// The operators' order; `None` for the freeze of a node's administrator.
    pub order: Option<Hash>,
    /// The node whose own freeze it is.
    pub node: Option<NodeIndex>,
    pub target: Target,
    /// The names of those who uphold it.
    pub by: Vec<String>,
    /// Its end; `None` if it lasts until it is lifted.
    pub until: Option<Millis>,
}

/// The newest backup order.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Backup {
    /// Without a generation, it has ended the backups.
    pub order: BackupOrder,
    pub stamp: Stamp,
    /// The operators who have signed it.
    pub signers: Vec<PublicKey>,
    /// Why most nodes do not obey it.
    pub pause: Option<Pause>,
}

/// A decision that was announced, and has not taken effect.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Waiting {
    /// The hash by which a veto names it.
    pub order: Hash,
    /// `None` if nobody has supplied its text.
    pub decision: Option<Decision>,
    /// Its stage at the node where it is nearest to taking effect.
    pub stage: Stage,
}

impl Waiting {
    /// Returns whether it can still take effect.
    #[must_use]
    pub fn is_open(&self) -> bool {
        matches!(self.stage, Stage::Waits(_) | Stage::Due)
    }
}

/// An entry of the inbox that can still be signed or submitted.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Proposal {
    pub id: Hash,
    /// All its steps, also those that are done. Only a plan has several.
    pub steps: Vec<Step>,
    pub is_plan: bool,
    /// Whether it has a quorum's signatures.
    pub is_signed: bool,
    pub authors: Vec<PublicKey>,
}

impl Snapshot {
    /// Returns whether the holder of a mandate can act.
    #[must_use]
    pub fn mandate_state(&self, held: &HeldMandate) -> MandateState {
        let mandate = &held.mandate;
        if mandate.until.is_some_and(|until| self.now > until) {
            MandateState::Expired
        } else if self.is_void(&mandate.holder) {
            MandateState::HolderRevoked
        } else if !mandate.seats.iter().all(|seat| self.has_members(&seat.committee)) {
            MandateState::Stranded
        } else if self.is_quorum(&held.signers) {
            MandateState::InForce
        } else {
            MandateState::Unsigned
        }
    }

    /// Returns the decisions that are known to cool off, oldest first.
    pub fn cooling(&self) -> impl Iterator<Item = &Decision> {
        let open = self.waiting.iter().flatten().filter(|waiting| waiting.is_open());
        open.filter_map(|waiting| waiting.decision.as_ref())
    }

    pub(crate) fn is_quorum(&self, signers: &[PublicKey]) -> bool {
        let operators = signers.iter().filter(|key| self.roster.is_operator(key));
        operators.count() >= usize::from(self.roster.quorum)
    }
}
