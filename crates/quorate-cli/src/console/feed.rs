//! The newest result of a repeated look-up, with its age and the last error.

use crate::{time::now, timing::CONSOLE_STALE_AFTER};
use quorate_client::Error;
use quorate_types::Millis;
use serde_json::{Value, json};
use std::{sync::Arc, time::Duration};
use tokio::sync::watch;

pub(super) struct Feed<T>(watch::Sender<Reading<T>>);

struct Reading<T> {
    /// The last success and its time. The wall clock counts, since it runs while a laptop sleeps.
    value: Option<(Arc<T>, Millis)>,
    error: Option<Error>,
    /// The time until the next look-up.
    pause: Duration,
}

impl<T> Feed<T> {
    pub(super) fn new() -> Self {
        Self(watch::Sender::new(Reading { value: None, error: None, pause: Duration::ZERO }))
    }

    /// Stores a result. A failure keeps the last value, which the page then marks as stale.
    pub(super) fn put(&self, result: Result<T, Error>, pause: Duration) {
        self.0.send_modify(|reading| match result {
            Ok(value) => {
                *reading = Reading { value: Some((Arc::new(value), now())), error: None, pause }
            }
            Err(error) => reading.error = Some(error),
        });
    }

    pub(super) fn value(&self) -> Option<Arc<T>> {
        self.0.borrow().value.as_ref().map(|(value, _)| Arc::clone(value))
    }

    /// Waits for the first success.
    pub(super) async fn ready(&self) {
        // The sender is `self`, so the channel cannot close.
        let _ = self.0.subscribe().wait_for(|reading| reading.value.is_some()).await;
    }

    pub(super) fn json(&self, render: impl FnOnce(&T) -> Value) -> Value {
        let reading = self.0.borrow();
        json!({
            "state": reading.state(now()),
            "at": reading.value.as_ref().map(|(_, at)| at.0),
            "error": reading.error.as_ref().map(ToString::to_string),
            "data": reading.value.as_ref().map(|(value, _)| render(value)),
        })
    }
}

impl<T> Reading<T> {
    fn state(&self, now: Millis) -> &'static str {
        let is_recent = |at: Millis| {
            // With `abs_diff`, a clock that was set back cannot keep old data fresh.
            Duration::from_millis(now.0.abs_diff(at.0)) < 2 * self.pause + CONSOLE_STALE_AFTER
        };
        match (&self.value, &self.error) {
            // A failed verification must show even if an older value exists.
            (_, Some(Error::Verification { .. })) => "invalid",
            (None, None) => "loading",
            (None, Some(_)) => "failed",
            (Some((_, at)), None) if is_recent(*at) => "fresh",
            (Some(_), _) => "stale",
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn age_or_failure_makes_a_value_stale() {
        let feed = Feed::new();
        let state = |later| feed.0.borrow().state(now().plus(later));
        assert_eq!(state(0), "loading");
        feed.put(Ok(7), Duration::from_secs(60));
        assert_eq!([state(0), state(Millis::DAY)], ["fresh", "stale"]);
        feed.put(Err(Error::Invalid("down".into())), Duration::ZERO);
        assert_eq!((state(0), feed.value()), ("stale", Some(Arc::new(7))));
    }
}
