//! Inspects a cluster, and submits orders and rosters. See [`quorate_operator::read`].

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
