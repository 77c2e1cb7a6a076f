//! The wall clock, for times that others state, and the monotonic clock, for durations.

use crate::timing::{MAX_CLOCK_STEP, NONCE_LIFETIME};
use quorate_types::Millis;
use std::time::{Duration, Instant, SystemTime, UNIX_EPOCH};

/// A reading of both clocks.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Now {
    /// The operating system's time, which may jump.
    pub wall: Millis,
    /// The time since a fixed moment of this process, which never jumps.
    pub steady: Duration,
}

impl Now {
    /// Returns whether the wall clock has moved against the monotonic one since `earlier`. It does
    /// when a memory image resumes, since only the wall clock counts the time in between.
    pub(crate) fn has_jumped_since(self, earlier: Self) -> bool {
        let offset = |now: Self| i128::from(now.wall.0) - now.steady.as_millis().cast_signed();
        offset(self).abs_diff(offset(earlier)) > MAX_CLOCK_STEP.as_millis()
    }

    /// Returns whether a nonce pair or presignature that was `drawn` then must not sign any more.
    /// After a jump this process may be a copy, whose original has signed with it.
    pub(crate) fn outlives_nonce(self, drawn: Self) -> bool {
        self.steady >= drawn.steady + NONCE_LIFETIME || self.has_jumped_since(drawn)
    }
}

/// 2025-01-01, when no release was out yet.
const FIRST_RELEASE: Millis = Millis(1_735_689_600_000);

/// Returns whether a wall clock shows a time before this program was written. A machine with a dead
/// clock battery does so until it reaches a time server.
pub(crate) fn is_impossible(wall: Millis) -> bool {
    wall < FIRST_RELEASE
}

/// The advice for a node whose clock [`is_impossible`].
pub(crate) const IMPOSSIBLE: &str = "this machine's clock is years behind: every request is refused until \
    it is set right (timedatectl set-ntp true)";

/// A source of time, which tests replace.
pub trait Clock: Send + Sync {
    /// Reads both clocks.
    fn now(&self) -> Now;
}

/// The operating system's clocks.
#[derive(Debug)]
pub struct SystemClock(Instant);

impl SystemClock {
    /// Starts the monotonic clock at zero.
    #[must_use]
    pub fn start() -> Self {
        Self(Instant::now())
    }
}

impl Clock for SystemClock {
    fn now(&self) -> Now {
        // A clock before 1970 is wrong by half a century: every request will be refused.
        let wall = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
        let wall = Millis(u64::try_from(wall.as_millis()).unwrap_or(u64::MAX));
        Now { wall, steady: self.0.elapsed() }
    }
}
