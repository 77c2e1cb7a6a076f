//! The number of calls that a client admits after the cluster has refused one for overload.
//!
//! It works like TCP's congestion window. It begins at the number of calls that the cluster has
//! accepted, and after the requested pause it grows by one in each round of served calls. The client
//! refuses surplus calls itself, at no cost to the cluster.

use crate::timing::OVERLOAD_MEMORY;
use std::time::Duration;
use tokio::time::Instant;

#[derive(Clone, Copy)]
pub(crate) struct Allowance {
    calls: usize,
    /// The calls that were served since `calls` last changed.
    served: usize,
    pause: Duration,
    pause_end: Instant,
    /// The time at which the overload is forgotten.
    end: Instant,
}

impl Allowance {
    /// Returns the allowance after a refusal, at which `calls` other calls were running.
    pub(crate) fn after_refusal(calls: usize, pause: Duration) -> Self {
        let pause_end = Instant::now() + pause;
        Self { calls, served: 0, pause, pause_end, end: pause_end + OVERLOAD_MEMORY }
    }

    /// Returns the allowance after a served call; `None` once it exceeds `most`.
    pub(crate) fn after_success(mut self, most: usize, has_backlog: bool) -> Option<Self> {
        // New calls would lengthen a queue that the overload has left behind.
        if has_backlog {
            self.end = self.end.max(Instant::now() + OVERLOAD_MEMORY);
        }
        self.served += usize::from(self.pause_end().is_none());
        if self.served >= self.calls.max(1) {
            self.calls = self.calls.max(1) + 1;
            self.served = 0;
        }
        (self.calls <= most).then_some(self)
    }

    /// Returns the number of calls that may run at once, until the overload is forgotten.
    pub(crate) fn turns(&self) -> Option<usize> {
        // After the pause one call may always find out whether the overload is over.
        (Instant::now() < self.end).then_some(self.calls.max(1))
    }

    /// Returns whether the cluster has accepted none of the running calls.
    pub(crate) fn is_zero(&self) -> bool {
        self.calls == 0
    }

    /// Returns the end of the requested pause, while it lasts.
    pub(crate) fn pause_end(&self) -> Option<Instant> {
        (self.pause_end > Instant::now()).then_some(self.pause_end)
    }

    /// Returns the time to retry, if no further call may join `calls` others.
    pub(crate) fn refuses(&self, calls: usize) -> Option<Duration> {
        match self.pause_end() {
            Some(end) => (calls >= self.calls).then(|| end - Instant::now()),
            None => (calls >= self.turns()?).then_some(self.pause),
        }
    }
}
