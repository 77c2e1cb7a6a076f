//! Inspects a cluster, and submits orders and rosters.
//!
//! [`quorate_operator::read`] has the introduction.

pub use quorate_operator::{
    Beside, Operator, Via,
    draft::{Difference, Disputed, SealDraft},
    read::{
        AccessOrders, Branch, ClientEntry, Current, HistoryBounds, KeyFilter, NEVER, OrderCursor,
    },
    submit::{CarriedOut, Moved, NodeStanding, Proof},
};

#[doc(hidden)]
pub use quorate_operator::read::{EarlierClients, ListedSchedule, ScheduleEnd, ScheduleScope};
