//! Decides whether an order about a value applies, and how far.
//!
//! Nodes call [`judge`] for each order that arrives, and a recovery for each order that it finds.
//! Three rules hold for any orders in any sequence:
//!
//! 1. An order that is not believed, or not proven, changes nothing.
//! 2. An order that has expired or has to wait gives nothing of its own.
//! 3. What such an order withdraws ends at once, unless a later order has replaced it.

use super::{
    Link, Value,
    lineage::is_marked,
    proof::{Admission, stated_effect},
    value::{Lookup, MAX_NARROWING, Outcome},
};
use crate::orders::action::Action;

/// What a party knows about an order beside its text. Not a stable interface.
#[doc(hidden)]
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Standing {
    /// How far its signatures, its age and the nodes' acknowledgements carry it.
    pub admission: Admission,
    /// Whether it needs a cooling-off that has not passed, or that a veto has ended.
    pub must_wait: bool,
    /// How it fits the rest of the party's state.
    pub fit: Fit,
}

impl Standing {
    /// Returns the standing of an order that needs no wait and meets no conflict.
    #[must_use]
    pub fn new(admission: Admission) -> Self {
        Self { admission, must_wait: false, fit: Fit::Free }
    }
}

/// How an order fits the keys, aliases and revisions that a party holds. Not a stable interface.
#[doc(hidden)]
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Fit {
    /// Nothing is in its way.
    Free,
    /// All that it orders is so already.
    Fulfilled,
    /// Its key is missing, or its alias or its revision is taken.
    Conflict,
}

/// How far an order applies. Not a stable interface.
#[doc(hidden)]
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Verdict {
    /// All of it acts: it is the value's new base.
    Applies,
    /// Another order has done the same.
    Repeats,
    /// The value descends from it, so it only completes the history.
    Precedes,
    /// Only its withdrawals act.
    Narrows {
        /// Whether another order has taken its revision. Until then no node may list it: peers
        /// would take that for the end of its wait, and no coordinator would bring it again.
        has_lost: bool,
    },
    /// None of it acts.
    Refused,
}

impl Verdict {
    /// Returns whether the party stores the order, for its [`Lookup`] to find from then on.
    #[must_use]
    pub fn is_stored(self) -> bool {
        !matches!(self, Self::Repeats | Self::Refused)
    }
}

/// Returns a subject's value after an order, and how far the order applies. `initial` is what the
/// subject allows before its first order. Not a stable interface.
#[doc(hidden)]
#[must_use]
pub fn judge(
    before: &Value,
    order: &Link,
    standing: Standing,
    initial: &Action,
    lookup: Lookup<'_>,
) -> (Value, Verdict) {
    let may_give = match standing.admission {
        Admission::Unbelieved | Admission::Unproven => return (before.clone(), Verdict::Refused),
        _ if standing.must_wait => return while_waiting(before, order, initial, lookup),
        Admission::Withdrawals => false,
        Admission::Whole => true,
    };
    let mut after = before.clone();
    let verdict = match (after.take(order, may_give, initial, lookup), standing.fit) {
        // Later orders can name a marked one by its hash, so even a repetition is kept.
        (Outcome::Ancestor, _) if is_marked(&order.order) => Verdict::Precedes,
        (_, Fit::Fulfilled) => Verdict::Repeats,
        (Outcome::Ancestor, _) => Verdict::Precedes,
        (Outcome::Applied, Fit::Free) => Verdict::Applies,
        (Outcome::Narrows, _) => Verdict::Narrows { has_lost: has_lost(before, order) },
        (Outcome::Applied, Fit::Conflict) | (Outcome::Refused, _) => Verdict::Refused,
    };
    (if verdict.is_stored() { after } else { before.clone() }, verdict)
}

/// Lets the withdrawals of an order act, and leaves the base as it is.
fn while_waiting(
    before: &Value,
    order: &Link,
    initial: &Action,
    lookup: Lookup<'_>,
) -> (Value, Verdict) {
    let narrows = Verdict::Narrows { has_lost: false };
    let may_narrow =
        stated_effect(&order.order).withdraws && before.narrowing.len() < MAX_NARROWING;
    let mut after = before.clone();
    match after.take(order, false, initial, lookup) {
        Outcome::Narrows => (after, narrows),
        Outcome::Applied if before.narrowing.contains(order) => (before.clone(), narrows),
        // Its gain lies outside this value, as when a member leaves a group that needs approvals.
        Outcome::Applied if may_narrow => {
            let mut narrowed = before.clone();
            narrowed.narrowing.push(order.clone());
            (narrowed, narrows)
        }
        Outcome::Applied | Outcome::Ancestor | Outcome::Refused => {
            (before.clone(), Verdict::Refused)
        }
    }
}

fn has_lost(value: &Value, order: &Link) -> bool {
    value.base.as_ref().is_some_and(|base| base.rank().revision >= order.rank().revision)
}
