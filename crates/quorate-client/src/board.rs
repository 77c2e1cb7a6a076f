//! The board: freezes, cooling-off, the inbox, mandates and approvals (`docs/protocol/board.md`).

pub use quorate_operator::{
    draft::{FreezeList, FreezeTarget, Frozen, HybridRule, NewMandate},
    read::{CoolingOff, CoolingRule, CoolingStage, Veto, Waiting},
    submit::{Inbox, Papers, Pending, PendingOrders, Stage},
};
pub use quorate_sdk::{
    MandateError, Mandated,
    board::{ApprovalRule, MandateStage, MandateStatus, OwnerRule},
};

#[doc(hidden)]
pub use quorate_operator::{
    read::Board,
    submit::{PlanStep, Rollback},
};
#[doc(hidden)]
pub use quorate_sdk::board::{OwnUse, Posted, UseStage};

/// Not a stable interface.
#[doc(hidden)]
pub use quorate_operator::read::Reading;
/// Not a stable interface.
#[doc(hidden)]
pub use quorate_operator::{draft::describe_target, submit::renewed};
