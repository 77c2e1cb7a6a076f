//! The number of calls that run at once while no overload is known.
//!
//! Like TCP's slow start, it begins small and doubles in each round. Many clients that start together
//! thus fill the coordinator's queue gradually, and learn of an overload before they have deepened it.
//! Rounds are long at a distance, so there a burst has a head start while its calls meet no queue.

use crate::timing::{DELAY_MARGIN, FLOOD_DELAY, SLOW_CALL, WINDOW_MEMORY};
use quorate_rpc::{MAX_STREAMS, distance::Distance};
use std::time::Duration;
use tokio::time::Instant;

/// The turns of a new client. Those of a hundred clients fit into a coordinator's queue.
const FIRST_TURNS: usize = 4;
/// The most turns near the nodes, where more would only wait there.
pub(super) const NEAR_TURNS: usize = MAX_STREAMS as usize;
/// The most turns that distance alone adds. A batch of 256 requests then takes two rounds.
const MAX_HEAD_START: usize = 128;

pub(super) struct Window {
    /// The turns that calls have earned.
    earned: f64,
    /// The turns that stand in for calls which seem to hang.
    lent: usize,
    /// The most turns at any distance.
    most: usize,
    distance: Distance,
    /// Whether the last served call took much longer than the distance explains.
    is_delayed: bool,
    used_at: Instant,
}

impl Window {
    pub(super) fn new(most: usize) -> Self {
        let (distance, used_at) = (Distance::default(), Instant::now());
        Self { earned: FIRST_TURNS as f64, lent: 0, most, distance, is_delayed: false, used_at }
    }

    pub(super) fn turns(&self, is_burst: bool) -> usize {
        // A handshake or a queue can pass for distance, so a flood's many clients must get none.
        let head_start = if is_burst && !self.is_delayed { self.distance.window(0) / 2 } else { 0 };
        (self.earned() + self.lent + head_start.min(MAX_HEAD_START)).min(self.limit())
    }

    pub(super) fn earned(&self) -> usize {
        (self.earned as usize).min(self.limit())
    }

    /// Returns the width at which the window stops growing.
    pub(super) fn limit(&self) -> usize {
        self.distance.window(NEAR_TURNS).min(self.most)
    }

    pub(super) fn is_delayed(&self) -> bool {
        self.is_delayed
    }

    /// Sets the earned turns, but no fewer than a new client has.
    pub(super) fn set(&mut self, turns: usize) {
        (self.earned, self.used_at) = (turns.max(FIRST_TURNS) as f64, Instant::now());
    }

    /// Adds a turn if one of the client's `calls` lacks one. Unused turns would be untested.
    pub(super) fn widen(&mut self, calls: usize) {
        self.earned += f64::from(self.earned() < calls.min(self.limit()));
        self.used_at = Instant::now();
    }

    /// Lends a turn for a call that is overdue, if that can let all `calls` run.
    pub(super) fn lend(&mut self, calls: usize) {
        self.lent += usize::from(self.earned() + self.lent < calls && calls <= self.limit());
    }

    /// Records a served call that began beside `others`. Only a small one shows the distance.
    pub(super) fn note_served(&mut self, took: Duration, others: usize, is_small: bool) {
        if is_small {
            self.distance.note(Instant::now(), took, others);
        }
        self.is_delayed = self.delay(took) > DELAY_MARGIN;
        // Overdue calls stood in a queue, then, which further turns only lengthen.
        if took >= SLOW_CALL {
            self.lent = 0;
        }
    }

    /// Follows a delayed call of a flood: halves the window in a round of long delays, and otherwise
    /// adds a turn in a round. Clients that share a bottleneck thus arrive at even windows.
    pub(super) fn balance(&mut self, took: Duration) {
        let step = if self.delay(took) > FLOOD_DELAY { -0.5 } else { self.earned.recip() };
        self.earned = (self.earned + step).min(self.limit() as f64).max(FIRST_TURNS as f64);
        self.used_at = Instant::now();
    }

    /// Returns the part of a call's duration that the distance does not explain.
    fn delay(&self, took: Duration) -> Duration {
        // A client that starts in an overload has seen only queues, and must not take them for distance.
        took.saturating_sub(self.distance.get().unwrap_or_default().min(SLOW_CALL) * 3 / 2)
    }

    pub(super) fn restart_if_stale(&mut self) {
        if self.used_at.elapsed() >= WINDOW_MEMORY {
            self.set(FIRST_TURNS);
            (self.lent, self.is_delayed) = (0, false);
        }
    }
}
