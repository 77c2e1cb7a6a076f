//! The policy records that concern an application: approvals, mandates and the owner's rule
//! (`docs/protocol/board.md`).
//!
//! Nodes keep them on the *board*, as signed *postings* beside their orders.

pub(crate) mod approvals;
pub(crate) mod exchange;
pub(crate) mod mandates;
mod owner;

pub use approvals::ApprovalRule;
#[doc(hidden)]
pub use approvals::{OwnUse, UseStage};
#[doc(hidden)]
pub use exchange::Posted;
pub use mandates::{MandateError, MandateStage, MandateStatus, Mandated};
pub use owner::OwnerRule;
