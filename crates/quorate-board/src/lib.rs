//! The board: signed postings that every node keeps beside its orders (`docs/protocol/board.md`).
//!
//! One operator's signature puts a [`Posting`] on the board until it expires. Further signatures
//! gather there, and a quorum's *confirms* it. Each kind of [`Notice`] says what it does before and
//! after that. The crate is pure: time is an argument. Its formats are stable and its Rust items
//! are not; programs use the SDK.

/// Not a stable interface.
#[doc(hidden)]
pub mod approvals;

/// Not a stable interface.
#[doc(hidden)]
pub mod call;

/// Not a stable interface.
#[doc(hidden)]
pub mod cooling;

/// Not a stable interface.
#[doc(hidden)]
pub mod ended;

/// Not a stable interface.
#[doc(hidden)]
pub mod freeze;

/// Not a stable interface.
#[doc(hidden)]
pub mod hybrid;

/// Not a stable interface.
#[doc(hidden)]
pub mod inbox;

/// Not a stable interface.
#[doc(hidden)]
pub mod lasting;

/// Not a stable interface.
#[doc(hidden)]
pub mod logged;

/// Not a stable interface.
#[doc(hidden)]
pub mod mandate;

/// Not a stable interface.
#[doc(hidden)]
pub mod news;
pub mod retirement;

/// Not a stable interface.
#[doc(hidden)]
pub mod notice;

/// Not a stable interface.
#[doc(hidden)]
pub mod owner;

/// Not a stable interface.
#[doc(hidden)]
pub mod plan;

/// Not a stable interface.
#[doc(hidden)]
pub mod posting;

/// Not a stable interface.
#[doc(hidden)]
pub mod readers;

/// Not a stable interface.
#[doc(hidden)]
pub mod refresh;

/// Not a stable interface.
#[doc(hidden)]
pub mod renewal;

/// Not a stable interface.
#[doc(hidden)]
pub mod rollback;

/// Not a stable interface.
#[doc(hidden)]
pub mod sequel;

/// Not a stable interface.
#[doc(hidden)]
pub mod sheet;

/// Not a stable interface.
#[doc(hidden)]
pub mod vetoed;

/// Not a stable interface.
#[doc(hidden)]
pub mod widening;

/// Not a stable interface.
#[doc(hidden)]
pub use self::{
    notice::{Kind, Notice, Section},
    posting::{Posting, PostingError, SignedPosting, VerifiedPosting},
    sheet::{Held, Sheet},
};
