//! Bounds the wait in a client's queue by the pace that the client measures itself.
//!
//! The cluster refuses a flood only once its own queues are full, and never if the bottleneck lies
//! before them. By then ten times the capacity has left ten seconds of work for each second. So the
//! client takes a burst, and then only as many calls as it finishes in the longest wait.

use crate::timing::{BURST_GAP, BURST_ONSET, BURST_SPAN};
use std::time::Duration;
use tokio::time::Instant;

/// The finished calls after which the pace is known, however fast new calls arrive.
const ENOUGH_SAMPLES: u32 = 256;
/// The calls within [`BURST_ONSET`] that make a burst sudden.
const SUDDEN: usize = 32;

pub(super) struct Backlog {
    longest_wait: Duration,
    /// The number of calls that have room at any pace.
    reserved: usize,
    /// The finished calls, each of which fades over the longest wait, and the time of the last.
    /// A stall leaves this as it is, so steady traffic outlasts one.
    finished: (f64, Instant),
    /// `None` while the window has room for every call.
    period: Option<Period>,
}

/// A time in which there are more calls than turns.
struct Period {
    begun: Instant,
    finished: u32,
    /// The most calls at once.
    peak: usize,
    is_sudden: bool,
    /// Whether calls have kept coming after the burst, faster than they finish.
    is_flood: bool,
    has_refused: bool,
}

impl Backlog {
    pub(super) fn new(longest_wait: Duration) -> Self {
        // The time is a divisor.
        let longest_wait = longest_wait.max(BURST_SPAN);
        Self { longest_wait, reserved: 0, finished: (0.0, Instant::now()), period: None }
    }

    /// Keeps room for this many calls, whatever the pace is.
    pub(super) fn reserve(&mut self, calls: usize) {
        self.reserved = calls;
    }

    /// Records the number of calls, after one has joined or left.
    pub(super) fn note_calls(&mut self, calls: usize, turns: usize) {
        if calls <= turns {
            self.period = None;
            return;
        }
        let begin = || Period {
            begun: Instant::now(),
            finished: 0,
            peak: 0,
            is_sudden: false,
            is_flood: false,
            has_refused: false,
        };
        let period = self.period.get_or_insert_with(begin);
        period.peak = period.peak.max(calls);
        period.is_sudden |= calls >= SUDDEN && period.begun.elapsed() < BURST_ONSET;
    }

    /// Records a call that the cluster has served or denied.
    pub(super) fn note_finished(&mut self) {
        let (count, at) = self.finished;
        let kept = (-at.elapsed().div_duration_f64(self.longest_wait)).exp();
        self.finished = (count * kept + 1.0, Instant::now());
        if let Some(period) = &mut self.period {
            period.finished = period.finished.saturating_add(1);
        }
    }

    /// Returns the time to retry, if a call behind `calls` others would wait for too long.
    pub(super) fn refuses(&mut self, calls: usize, is_delayed: bool) -> Option<Duration> {
        // While calls meet no queue, the pace shows only how far the window has opened.
        let period = self.period.as_mut().filter(|period| is_delayed || period.has_refused)?;
        let age = period.begun.elapsed();
        // A loop that starts thousands of calls needs time for that, and slows their service down.
        let is_dense = age < BURST_SPAN + BURST_GAP.mul_f64(calls as f64);
        let is_burst = age < BURST_SPAN || (is_dense && period.finished < ENOUGH_SAMPLES);
        // Callers that wait for their results limit themselves, however many they are.
        let is_replacement = !period.has_refused && calls < period.peak;
        if is_burst || is_replacement {
            return None;
        }
        period.is_flood = true;
        let mut room = self.finished.0;
        if age < self.longest_wait {
            room = room.max(f64::from(period.finished) * self.longest_wait.div_duration_f64(age));
        }
        let is_late = calls >= self.reserved && calls as f64 >= room;
        period.has_refused |= is_late;
        is_late.then(|| self.longest_wait / 5)
    }

    /// Returns whether the window has room for every call.
    pub(super) fn is_empty(&self) -> bool {
        self.period.is_none()
    }

    /// Returns whether the waiting calls came all at once, as those of a batch do.
    pub(super) fn is_sudden_burst(&self) -> bool {
        self.period.as_ref().is_some_and(|period| period.is_sudden && !period.is_flood)
    }

    /// Returns whether the queue has outgrown a burst since the window last had room.
    pub(super) fn is_flood(&self) -> bool {
        self.period.as_ref().is_some_and(|period| period.is_flood)
    }
}
