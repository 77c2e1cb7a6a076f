//! The board: freezes, cooling-off, the inbox, mandates and approvals (`docs/protocol/board.md`).
//!
//! Nodes keep signed *postings* beside their orders. One operator's signature puts a posting on the
//! board, and a quorum's confirms it.

mod approval_rules;
mod approvals;
mod cooling;
mod exchange;
mod freezes;
mod hybrid;
mod inbox;
mod mandates;
mod mandating;
mod overtaken;
mod owner;
mod owner_rule;
mod pending;
mod plan;
pub(crate) mod waiting;

pub use hybrid::HybridRule;
pub use inbox::{Inbox, PendingOrders};
pub use owner::OwnerRule;
pub use pending::{Papers, Pending, Stage};
#[doc(hidden)]
pub use plan::PlanStep;

/// Not a stable interface.
#[doc(hidden)]
pub use pending::renewed;
pub(crate) use pending::replaced;

/// Not a stable interface.
#[doc(hidden)]
pub use freezes::describe_target;

#[doc(hidden)]
pub use cooling::Rollback;
pub use cooling::{CoolingOff, CoolingRule, Veto};
pub use freezes::{FreezeList, Frozen};
pub use quorate_board::cooling::Stage as CoolingStage;
pub use quorate_board::freeze::Target as FreezeTarget;
pub use waiting::Waiting;

pub(crate) use mandates::mandates_in;
pub use mandates::{MandateError, MandateStage, MandateStatus, Mandated};
pub use mandating::NewMandate;
pub(crate) use mandating::giving_command;
pub(crate) use mandating::highest as highest_mandate_revision;

pub(crate) use approval_rules::replacing_command;
pub use approvals::ApprovalRule;
pub(crate) use approvals::rules as approval_rules_in;
#[doc(hidden)]
pub use approvals::{OwnUse, UseStage};
#[doc(hidden)]
pub use exchange::Posted;

/// Not a stable interface.
#[doc(hidden)]
pub use quorate_quorum::board::Reading;

/// The sections that a command has read, and need not read again. Not a stable interface.
#[doc(hidden)]
pub type Board = std::collections::BTreeMap<quorate_board::Section, Reading>;
