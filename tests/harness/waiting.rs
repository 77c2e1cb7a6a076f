//! Waits for the background work of a cluster.

use std::{
    thread,
    time::{Duration, Instant},
};

/// Long enough for a loaded machine, and shorter than the servers' periodic comparisons, which would
/// hide a missed event.
const PATIENCE: Duration = Duration::from_secs(180);
const FIRST_BACKOFF: Duration = Duration::from_millis(50);
/// Most conditions start a process, which takes CPU time from the work that is awaited.
const MAX_BACKOFF: Duration = Duration::from_millis(500);

/// Waits until a condition holds. Pass the very condition that the test asserts, not an earlier sign of it.
///
/// # Panics
/// If it does not hold within three minutes.
#[track_caller]
pub fn eventually(what: &str, mut holds: impl FnMut() -> bool) {
    let (begun, mut backoff) = (Instant::now(), FIRST_BACKOFF);
    while !holds() {
        assert!(begun.elapsed() < PATIENCE, "never: {what}");
        thread::sleep(backoff);
        backoff = (2 * backoff).min(MAX_BACKOFF);
    }
}
