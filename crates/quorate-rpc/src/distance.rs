//! The time that a call takes without any queue, and the window that this time calls for.

use crate::timing::{DISTANCE_SPAN, NEAR};
use std::time::Duration;
use tokio::time::Instant;

/// The most calls in flight on one path: 5,000 a second at a round trip of 100 ms.
pub const MAX_CALLS: usize = 512;

/// The most calls at once that do not delay one another much.
pub const FEW_CALLS: usize = 4;

/// The calls that a millisecond of distance adds to a window: about what two cores serve in it.
const CALLS_PER_MILLI: usize = 4;

/// The shortest duration of a small call in the last minute or two. Load only adds to a duration, so
/// a window that follows the shortest one does not grow with the queues that it causes.
#[derive(Clone, Copy, Debug, Default)]
pub struct Distance {
    /// The start of the current span, and its shortest call.
    current: Option<(Instant, Duration)>,
    previous: Option<Duration>,
}

impl Distance {
    /// Records a successful call that began beside `others`. A call in a crowd can only shorten the
    /// distance, or a lasting overload would come to look like one.
    pub fn note(&mut self, now: Instant, took: Duration, others: usize) {
        match &mut self.current {
            Some((begun, shortest)) if others >= FEW_CALLS || now < *begun + DISTANCE_SPAN => {
                *shortest = took.min(*shortest);
            }
            current => self.previous = current.replace((now, took)).map(|(_, shortest)| shortest),
        }
    }

    /// Returns the distance, once a call has succeeded.
    #[must_use]
    pub fn get(&self) -> Option<Duration> {
        self.current.map(|(_, shortest)| self.previous.map_or(shortest, |old| old.min(shortest)))
    }

    /// Returns the window at this distance, for a path that has `near` calls in one building.
    #[must_use]
    pub fn window(&self, near: usize) -> usize {
        let millis = self.get().unwrap_or_default().saturating_sub(NEAR).as_millis();
        let more = usize::try_from(millis).unwrap_or(usize::MAX).saturating_mul(CALLS_PER_MILLI);
        near.saturating_add(more).min(MAX_CALLS).max(near)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn window_follows_distance_and_not_load() {
        let (mut now, mut distance) = (Instant::now(), Distance::default());
        let mut window = |millis, others| {
            now += DISTANCE_SPAN;
            distance.note(now, Duration::from_millis(millis), others);
            distance.window(64)
        };
        assert_eq!([window(900, 0), window(3, 60)], [MAX_CALLS, 64]);
        assert_eq!([window(800, 60), window(800, 60), window(800, 60)], [64; 3]);
        // One slow call changes nothing. The nodes have moved away if the next span agrees.
        assert_eq!([window(100, 0), window(100, 0)], [64, 424]);
    }
}
