//! A node's part in backups and recoveries (`docs/protocol/recovery.md`).
//!
//! A running node answers the calls of `Recovery.Call`. On a stopped node's machine, `prepare` makes
//! a new home and an offer, and [`Dealing`] deals the old disks. Both work through [`disk`].
//!
//! Not a stable interface.

mod back;
mod calls;
mod deal;
pub mod disk;
mod error;
pub(crate) mod leftover;
mod offered;
mod old_home;
mod paths;
mod prepare;
mod steps;

pub(crate) use calls::call;
pub use deal::{Dealing, Dealt, DealtDisk, MIN_CONSENT, names};
pub use error::RecoveryError;
pub use old_home::{BEFORE_RECOVERY, DiskSummary, earlier_homes};
pub use prepare::{NewHome, Offer, prepare};
