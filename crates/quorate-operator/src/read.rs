//! What a cluster holds and how it runs: keys, orders, clients, waiting changes and health.
//!
//! Most calls are methods of [`Operator`](crate::Operator). Each says whether its result is verified.

mod arrivals;
pub(crate) mod authority;
mod branches;
mod cancellations;
mod clients;
pub(crate) mod cooling;
mod coordinators;
pub mod feed;
pub(crate) mod findings;
mod health;
#[doc(hidden)]
pub mod hint;
mod keys;
#[doc(hidden)]
pub mod observe;
mod orders;
mod overtaken;
mod past;
mod releases;
mod schedules;
mod share_proofs;
mod share_reports;
mod traffic;
pub(crate) mod waiting;

pub use crate::{
    renewal::identities::{Identities, Lack, NodeIdentity, OpenRenewal},
    witnesses::tail::LogTail,
};
pub use arrivals::OrderCursor;
pub use authority::Current;
pub use branches::Branch;
pub use clients::AccessOrders;
pub use cooling::{CoolingOff, CoolingRule, Veto};
pub use health::Health;
pub use keys::KeyFilter;
pub use quorate_board::cooling::Stage as CoolingStage;
pub use quorate_quorum::share_audit::{Loss, NodeTally, ShareAudit, Shortfall};
pub use quorate_sdk::internal::{ClientEntry, HistoryBounds, NEVER};
pub use waiting::Waiting;

#[doc(hidden)]
pub use past::Past;
#[doc(hidden)]
pub use releases::EarlierClients;
#[doc(hidden)]
pub use schedules::{ListedSchedule, ScheduleEnd, ScheduleScope};

/// Not a stable interface.
#[doc(hidden)]
pub use quorate_quorum::board::Reading;

/// The sections that a command has read, and need not read again. Not a stable interface.
#[doc(hidden)]
pub type Board = std::collections::BTreeMap<quorate_board::Section, Reading>;
