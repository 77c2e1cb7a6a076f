//! The layer of a hybrid key: a secret for each set of `n − t + 1` [seats](crate::seats), which
//! every seat of the set holds (`docs/protocol/hybrid.md`).
//!
//! A set's secret consists of one contribution from each of its seats. It gives the key of a
//! pseudorandom function (Naor, Pinkas and Reingold, EUROCRYPT 1999). A seat's own contributions
//! give its ML-KEM key. Nothing here is committed to by a point, so no discrete logarithm helps.

pub mod dealing;
pub mod deposit;
mod secret;
mod sharing;
mod values;

pub use secret::{SeatSecret, SetSecret};
pub use sharing::Sharing;
pub use values::{SetKeys, Values};

use crate::seats::Layout;

/// A contribution, a commitment or a value.
type Word = [u8; 32];

/// Returns `w`, the number of answers that must agree before data is wrapped. They withstand `w − t`
/// liars.
#[must_use]
pub fn agreement(layout: Layout) -> usize {
    let (t, n) = (layout.threshold(), layout.seats());
    (n + t).div_ceil(2).min(2 * t - 1)
}

/// Returns the number of sets that each seat is in.
#[must_use]
pub fn sets_of_seat(layout: Layout) -> usize {
    layout.sets_of(0).count()
}

/// Returns the length of a set's secret.
#[must_use]
pub fn set_len(layout: Layout) -> usize {
    32 * (layout.seats() - layout.threshold() + 1)
}
