//! Share indices and thresholds. Each value is checked when it is made.

use std::{fmt, num::NonZeroU16};

/// The largest committee. It bounds every message and every loop over members.
pub const MAX_COMMITTEE: usize = 64;

/// The reason for which a number is not a share index or a threshold.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum IndexError {
    /// The index is 0, where the polynomial has the secret itself.
    #[error("a share index must be 1 to 65535, got 0: the share at 0 is the key")]
    Zero,
    /// The threshold does not fit the committee. Below 2 one node would hold the key; above the
    /// committee's size no group of nodes could use it.
    #[error("a threshold must be 2 to {n} for a committee of {n}, got {t}")]
    Threshold {
        /// The threshold that was requested.
        t: u16,
        /// The size of the committee.
        n: usize,
    },
}

/// The x-coordinate of a share, 1 to 65535.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct ShareIndex(NonZeroU16);

impl ShareIndex {
    /// Returns the index with this number.
    ///
    /// # Errors
    /// [`IndexError::Zero`] for 0.
    pub const fn new(index: u16) -> Result<Self, IndexError> {
        match NonZeroU16::new(index) {
            Some(i) => Ok(Self(i)),
            // The polynomial's value at 0 is the secret itself.
            None => Err(IndexError::Zero),
        }
    }

    /// The last index. It identifies the owner of an imported key, who deals and holds no share.
    pub const OWNER: Self = Self(NonZeroU16::MAX);

    /// Returns the number, 1 to 65535.
    #[must_use]
    pub const fn get(self) -> u16 {
        self.0.get()
    }
}

impl fmt::Display for ShareIndex {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(f)
    }
}

impl fmt::Debug for ShareIndex {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(f)
    }
}

/// The number of shares that together use a key: 2 to the committee's size.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Threshold(NonZeroU16);

impl Threshold {
    /// Returns a threshold for a committee of `n`.
    ///
    /// # Errors
    /// [`IndexError::Threshold`] unless `2 <= t <= n`.
    pub fn new(t: u16, n: usize) -> Result<Self, IndexError> {
        match NonZeroU16::new(t) {
            // With t = 1 the polynomial is constant, and every share would be the key.
            Some(value) if t >= 2 && usize::from(t) <= n => Ok(Self(value)),
            _ => Err(IndexError::Threshold { t, n }),
        }
    }

    /// Returns the number of shares.
    #[must_use]
    pub const fn get(self) -> u16 {
        self.0.get()
    }

    /// Returns the number of shares, for comparison with lengths.
    #[must_use]
    pub const fn as_usize(self) -> usize {
        self.0.get() as usize
    }
}

impl fmt::Display for Threshold {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(f)
    }
}

impl fmt::Debug for Threshold {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(f)
    }
}
