//! The subcommands of `quorate order`.

mod again;
pub(crate) mod approve;
pub(crate) mod directory;
pub(crate) mod file;
pub(crate) mod history;
mod pending;
pub(crate) mod resolve;
pub(crate) mod submit;
pub(crate) mod veto;
pub(crate) mod waiting;
mod watch;

use self::{
    approve::{OrderApprove, OrderReject},
    file::{OrderShow, OrderSign},
    history::OrderList,
    pending::OrderPending,
    resolve::OrderResolve,
    submit::OrderSubmit,
};
use super::running::{Running, boxed};
use crate::context::Context;
use clap::Subcommand;

// The help lists them in this sequence, which is that of an order's life.
#[derive(Debug, Subcommand)]
pub(crate) enum Order {
    /// List the orders that await signatures, or report them to a program or webhook
    Pending(OrderPending),
    /// Read and sign a pending order; the last signature submits it
    ///
    /// For an order that has its signatures, the command submits it again.
    Approve(OrderApprove),
    /// Say why you will not sign a pending order, or withdraw your own
    ///
    /// The other operators can still approve it, as long as they are enough.
    Reject(OrderReject),
    /// List the orders that wait in their cooling-off (time lock), and what they change
    Waiting(waiting::OrderWaiting),
    /// Stop a waiting order, or all of them; one operator is enough
    Veto(veto::OrderVeto),
    /// Submit an order whose cooling-off is over
    ///
    /// Coordinators do so by themselves, except for a roster or an import.
    Resume(waiting::OrderResume),
    /// List the cluster's orders: who signed, when, and what changed
    List(OrderList),
    /// Show exactly what an order changes, and who has signed it
    ///
    /// If the order reshares a key, the output lists the nodes that join and leave, and who could
    /// use the key before and after. The nodes prove the current epoch.
    Show(OrderShow),
    /// Add this operator's signature to an order
    Sign(OrderSign),
    /// Submit a signed order to the cluster
    Submit(OrderSubmit),
    /// Propose the change of an overtaken or expired order again (order)
    ///
    /// This works for grants, groups and the state of keys. What other orders have changed
    /// meanwhile stays.
    Again(again::OrderAgain),
    /// Resolve a fork: choose between two orders with the same predecessor (order)
    ///
    /// Until then, nodes that have seen both accept no further order in that chain.
    Resolve(OrderResolve),
}

impl Order {
    pub(crate) fn start<'a>(&'a self, cx: &'a Context) -> Running<'a> {
        match self {
            Self::Pending(args) => boxed(pending::run(cx, args)),
            Self::Approve(args) => boxed(approve::approve(cx, args)),
            Self::Reject(args) => boxed(approve::reject(cx, args)),
            // A directory selects all orders in it.
            Self::Show(args) if args.file.is_dir() => boxed(directory::show(cx, args)),
            Self::Sign(args) if args.file.is_dir() => boxed(directory::sign(cx, args)),
            Self::Show(args) => boxed(file::show(cx, args)),
            Self::Sign(args) => boxed(file::sign(cx, args)),
            Self::Submit(args) => boxed(submit::run(cx, args)),
            Self::Resolve(args) => boxed(resolve::run(cx, args)),
            Self::List(args) => boxed(history::list(cx, args)),
            Self::Waiting(args) => boxed(waiting::list(cx, args)),
            Self::Veto(args) => boxed(veto::veto(cx, args)),
            Self::Resume(args) => boxed(waiting::resume(cx, args)),
            Self::Again(args) => boxed(again::run(cx, args)),
        }
    }
}
