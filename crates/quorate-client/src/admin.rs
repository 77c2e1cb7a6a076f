//! Drafts the orders of an operator.
//!
//! [`quorate_operator::draft`] has the introduction.

pub use quorate_operator::{
    draft::{
        Admin, AdminError, Batch, BatchProgress, Change, Clients, DraftedMove, Ended, ForkConsent,
        ForkLosses, ForkSide, KeyAtRisk, KeyMoves, ManyMoves, MovedVersion, NewExport, NewGrant,
        NewKey, NewOperator, NewShares, NewVersion, NextRoster, Nodes, Notice, Plan, PlannedMove,
        Reconstruction, RefreshCoverage, RefreshSchedule, Renewals, RosterChangeError, RosterDraft,
        RosterFork, Rotation, RotationSchedule, ScheduleGaps, SealState, SignedChain, SilentNode,
        Threshold, Tolerance,
    },
    read::Health,
    submit::{RosterConsent, SubmittedRoster},
};
pub use quorate_sdk::{Finding, Severity};

#[doc(hidden)]
pub use quorate_operator::{internal, read::hint};
