//! The comparisons of orders that follow a node's return.
//!
//! One catch-up is not enough. It ends with the answers of a majority, so it can miss the only node
//! that holds a revocation, and a node can refuse an order for a reason that passes.

use crate::timing::{COMPARISON_INTERVAL, FIRST_RECHECK};
use std::time::Duration;
use tokio::time::Instant;

/// The time of a node's next recheck, and the backoff after it.
#[derive(Default)]
pub(super) struct Rechecks(Option<(Instant, Duration)>);

impl Rechecks {
    /// Resets the backoff. It postpones nothing, or a node that keeps returning would prevent all rechecks.
    pub(super) fn restart(&mut self, now: Instant) {
        let first = now + FIRST_RECHECK;
        self.0 = Some((self.0.map_or(first, |(due, _)| due.min(first)), 2 * FIRST_RECHECK));
    }

    /// Returns whether a recheck is due, and plans the next until the regular comparison takes over.
    pub(super) fn take_due(&mut self, now: Instant) -> bool {
        let Some((_, backoff)) = self.0.filter(|(due, _)| *due <= now) else { return false };
        self.0 = (backoff < COMPARISON_INTERVAL).then(|| (now + backoff, 2 * backoff));
        true
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns the seconds of an hour at which rechecks are due.
    fn due(has_return: impl Fn(u64) -> bool) -> Vec<u64> {
        let (start, mut rechecks) = (Instant::now(), Rechecks::default());
        let is_due = |second: &u64| {
            let now = start + Duration::from_secs(*second);
            if has_return(*second) {
                rechecks.restart(now);
            }
            rechecks.take_due(now)
        };
        (0..3600).filter(is_due).collect()
    }

    #[test]
    fn rechecks_back_off_and_end() {
        assert_eq!(due(|second| second == 0), [5, 15, 35, 75, 155, 315, 635]);
        assert!(due(|_| false).is_empty());
    }

    #[test]
    fn flapping_node_neither_prevents_nor_floods_rechecks() {
        assert_eq!(due(|_| true)[..3], [5, 11, 17]);
    }
}
