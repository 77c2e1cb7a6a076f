//! Reviews, signs and submits with several operators.
//!
//! [`quorate_operator::submit`] has the introduction.

pub use quorate_operator::{
    read::feed,
    submit::{
        EpochBefore, Ordering, OrderingError, Outcome, Receipt, Review, ReviewedOrder, State, Tally,
    },
};

#[doc(hidden)]
pub use quorate_operator::read::Past;
