//! The number of calls that a client admits after coordinators have refused one for overload.
//!
//! One refusal limits the client only for the pause that it asks for. If the overload outlasts the
//! pause, the limit stays and grows by one for each round of served calls, like TCP's congestion
//! window. The client then refuses surplus calls itself, at once and at no cost to the cluster.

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
    /// Whether the overload has outlasted a pause.
    is_lasting: bool,
}

impl Allowance {
    /// Returns the allowance after a refusal, at which `calls` other calls were running.
    pub(crate) fn after_refusal(earlier: Option<Self>, calls: usize, pause: Duration) -> Self {
        let now = Instant::now();
        // Calls that were sent together are refused together, which shows no lasting overload.
        let is_lasting = earlier
            .filter(Self::is_recent)
            .is_some_and(|earlier| earlier.is_lasting || now >= earlier.pause_end);
        // Always admit one call, which may find the overload over.
        Self { calls: calls.max(1), served: 0, pause, pause_end: now + pause, is_lasting }
    }

    /// Returns the allowance after a served call; `None` once it exceeds `most`.
    pub(crate) fn after_success(mut self, most: usize) -> Option<Self> {
        self.served += usize::from(self.pause_end().is_none());
        if self.served >= self.calls {
            self.calls += 1;
            self.served = 0;
        }
        (self.calls <= most).then_some(self)
    }

    /// Returns the end of the requested pause, while it lasts.
    pub(crate) fn pause_end(&self) -> Option<Instant> {
        (self.pause_end > Instant::now()).then_some(self.pause_end)
    }

    /// Returns the time to retry, if no further call may join `calls` others.
    pub(crate) fn refuses(&self, calls: usize) -> Option<Duration> {
        if calls < self.calls {
            return None;
        }
        match self.pause_end() {
            Some(end) => Some(end - Instant::now()),
            None => (self.is_lasting && self.is_recent()).then_some(self.pause),
        }
    }

    fn is_recent(&self) -> bool {
        self.pause_end.elapsed() < OVERLOAD_MEMORY
    }
}
