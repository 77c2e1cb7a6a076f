//! What an operator must know about a file beside the steps of its plan.

use super::Subject;
use crate::{
    decision::Stamp,
    snapshot::{Doubt, Part, Unknown},
};
use quorate_board::freeze::Target;
use quorate_types::{Grantee, Hash, KeyName, Millis, PartyName, Scheme};
use thiserror::Error;

/// How a remark counts.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum RemarkKind {
    /// The plan reverses an earlier decision, which the file's author may not have seen.
    Undoes,
    /// The cluster differs from the file, and this plan does not change that.
    ByHand,
    /// The comparison lacks evidence, which counts as drift.
    Unknown,
    /// The cluster has access or a rule that the file omits. It is drift from an authoritative file.
    Unlisted,
    Warning,
}

/// One finding of the comparison of a file with a cluster.
#[derive(Clone, Debug, PartialEq, Eq, Error)]
pub enum Remark {
    #[error("order {} of {} restricted {subject}, and this plan reverses that", .by.order.short(), .by.at)]
    Restores { subject: Subject, by: Stamp },
    #[error("order {} of {} last set {subject}, and this plan relaxes that", .by.order.short(), .by.at)]
    Relaxes { subject: Subject, by: Stamp },
    #[error("an operator vetoed order {} about {subject}, and this plan asks again", .order.short())]
    Vetoed { subject: Subject, order: Hash },
    #[error("an operator vetoed plan {}, and this plan does the same", .0.short())]
    VetoedPlan(Hash),
    #[error(
        "{subject} would put shares on {node}, which may have been left out on purpose, as by a drain"
    )]
    Drained { subject: Subject, node: String },

    #[error(
        "{0} is deleted, or is to be: take it out of the file, or quorate key cancel-deletion {0}"
    )]
    Deleted(KeyName),
    #[error(
        "{0} was lost in a recovery, and is not created anew: recover it, take it out of the file, or \
         quorate key create {0} --reuse-lost-name"
    )]
    Lost(KeyName),
    #[error("{0} is disabled: state disabled = true, or disabled = false to enable it")]
    Disabled(KeyName),
    #[error("a present or scheduled version of {key} is on {threshold} of {}: correct the file, or quorate share reshare {key} {}", .nodes.join(", "), .options.join(" "))]
    Committee { key: KeyName, threshold: u16, nodes: Vec<String>, options: Vec<String> },
    #[error(
        "{key} has allow_absent = {actual}: correct the file, or quorate share refresh {key} --allow-absent {stated}"
    )]
    Absences { key: KeyName, actual: u16, stated: u16 },
    #[error("{0} is {1}: see quorate key rotate --help")]
    Scheme(KeyName, Scheme),
    #[error("{0} was made with other rights, which stay: correct the file")]
    Rights(KeyName),
    #[error("{key} has requires = {actual:?}: state that, or see quorate key require --help")]
    Demands { key: KeyName, actual: Vec<String>, is_stated: bool },
    #[error("own_threshold has no effect without own_nodes: name the nodes, or remove the line")]
    NoOwnNodes,
    #[error(
        "backups are paused since a recovery: each custodian makes a new seed with quorate \
         custodian keygen, and the new cards replace those in the file"
    )]
    SpentSeeds,
    #[error(
        "`lasts` applies only to new seeds, and the custodians' present ones last until {ends_at}"
    )]
    SeedLife { ends_at: Millis, is_longer: bool },
    #[error("the backup has {0} = {1}, which changes only with new seeds: correct the file")]
    BackupWaiver(&'static str, bool),
    #[error(
        "a change of {0} needs an order that still cools off: run quorate apply after the wait"
    )]
    Deferred(Subject),
    #[error(
        "the file changes grants that still cool off, so of its changes to grants only losses are \
         planned: apply it again once they are done"
    )]
    OnlyLosses,
    #[error("the change of {0} is left out, so that it delays no restriction: {1}")]
    LeftOut(Subject, String),

    #[error("{0} could not be read: {1}")]
    Unobserved(Part, Unknown),
    #[error(transparent)]
    Doubt(Doubt),

    #[error("the file does not show {0}")]
    Unlisted(Subject),
    #[error("the file does not show client {0}")]
    UnlistedClient(PartyName),
    #[error("the file does not show that key {0} has {1} = true")]
    UnlistedRight(KeyName, &'static str),
    #[error(
        "the file does not show that mandate {0} omits some nodes, as after a drain: state its `committees`"
    )]
    UnlistedCommittees(KeyName),
    /// It is drift only if all versions have one threshold, which a file can state, and that is lower.
    #[error(
        "the file does not show that key {key} has threshold = {actual}, and not that of [defaults]"
    )]
    UnlistedThreshold { key: KeyName, actual: u16, is_drift: bool },
    #[error("the file does not show that key {0} is on {1}, which [defaults] omits")]
    UnlistedNode(KeyName, String),

    #[error(
        "claim {claim:?} in a grant of {key} has an empty list, which accepts EVERY value: remove the grant, or write \"any\""
    )]
    EmptyClaim { key: KeyName, claim: String },
    #[error("approver {approver} of {key} is neither an operator nor a client of the file")]
    FormerApprover { key: KeyName, approver: PartyName },
    #[error("{0} is frozen, which no file changes: see quorate freeze list")]
    Frozen(Target),
    #[error("mandate {0} allows nothing: its end, {1}, has passed")]
    ExpiredMandate(KeyName, Millis),
    #[error(
        "the veto of the waiting mandate for {0} gives the earlier one back to its holder, until this plan has its signatures"
    )]
    MandateReturns(KeyName),
    #[error("some versions of {0} are disabled, which only quorate key enable changes")]
    DisabledVersions(KeyName),
    #[error(
        "the empty list of {setting} for {entry} stands for ALL {setting}: name some, or remove it"
    )]
    EmptyList { entry: String, setting: &'static str },
    #[error("the grant of {key} to {to} allows nothing: its end, {until}, has passed")]
    Expired { key: KeyName, to: Grantee, until: Millis },
    #[error(
        "the grant of {key} to {to} allows nothing: its context demands two values of one name"
    )]
    Unsatisfiable { key: KeyName, to: Grantee },
    #[error(
        "no single grant covers all that client {client} keeps of {key}, so some of its requests may be refused until the plan is finished"
    )]
    Interrupted { key: KeyName, client: PartyName },
    #[error(
        "the refresh rule locks out clients of release 0.1.1 or earlier; quorate doctor names those that have lately called"
    )]
    RefreshBegins,
    #[error(
        "earlier clients that the refresh rule has locked out stay so until quorate share refresh --all"
    )]
    RefreshEnds,
}

impl Remark {
    #[must_use]
    pub fn kind(&self) -> RemarkKind {
        match self {
            Self::Restores { .. }
            | Self::Relaxes { .. }
            | Self::Vetoed { .. }
            | Self::VetoedPlan(_)
            | Self::Drained { .. } => RemarkKind::Undoes,
            Self::Deleted(_)
            | Self::Lost(_)
            | Self::Disabled(_)
            | Self::Committee { .. }
            | Self::Absences { .. }
            | Self::Scheme(..)
            | Self::Rights(_)
            | Self::Demands { is_stated: true, .. }
            | Self::NoOwnNodes
            | Self::SpentSeeds
            | Self::SeedLife { is_longer: true, .. }
            | Self::BackupWaiver(..)
            | Self::Deferred(_)
            | Self::OnlyLosses
            | Self::LeftOut(..) => RemarkKind::ByHand,
            Self::Unobserved(..) | Self::Doubt(_) => RemarkKind::Unknown,
            Self::Unlisted(_)
            | Self::Demands { .. }
            | Self::UnlistedClient(_)
            | Self::UnlistedRight(..)
            | Self::UnlistedThreshold { is_drift: true, .. }
            | Self::UnlistedNode(..)
            | Self::UnlistedCommittees(_) => RemarkKind::Unlisted,
            Self::SeedLife { .. }
            | Self::UnlistedThreshold { .. }
            | Self::Frozen(_)
            | Self::ExpiredMandate(..)
            | Self::MandateReturns(_)
            | Self::EmptyClaim { .. }
            | Self::FormerApprover { .. }
            | Self::DisabledVersions(_)
            | Self::Interrupted { .. }
            | Self::EmptyList { .. }
            | Self::Expired { .. }
            | Self::Unsatisfiable { .. }
            | Self::RefreshBegins
            | Self::RefreshEnds => RemarkKind::Warning,
        }
    }
}
