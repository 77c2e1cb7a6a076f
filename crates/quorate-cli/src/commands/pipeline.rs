//! Runs a step for many items concurrently, with a progress line.

use crate::{failure::Failure, io::output::Progress};
use quorate_client::admin::{Batch, BatchProgress, internal::run_batch};
use std::time::Duration;

/// The results of all items, in order of completion.
pub(super) type Outcome<R> = Batch<R, Failure>;

/// Does [`run_batch`] with a task for each step, and shows the progress.
pub(super) async fn run<T, R, F, S>(
    items: impl IntoIterator<Item = (String, T)>,
    unit: &str,
    at_once: usize,
    did_work: fn(&R) -> bool,
    step: S,
) -> Outcome<R>
where
    T: Clone + Send + 'static,
    R: Send + 'static,
    F: Future<Output = Result<R, Failure>> + Send + 'static,
    S: Fn(T) -> F,
{
    let spawn = |item| {
        let task = tokio::spawn(step(item));
        async move { task.await.unwrap_or_else(|panic| Err(Failure::new(panic))) }
    };
    run_batch(items.into_iter().collect(), at_once, did_work, spawn, progress_line(unit)).await
}

/// Returns a receiver of progress that keeps a line on the terminal until it is dropped.
pub(super) fn progress_line(unit: &str) -> impl FnMut(BatchProgress) + Send {
    let mut line = Progress::new();
    move |BatchProgress { finished, failed, total, elapsed, .. }| {
        if total > 0 {
            let pace = pace(finished, total, elapsed, unit);
            line.show(&format!("{finished} of {total} {unit}{pace}, {failed} failed"));
        }
    }
}

/// States the average rate so far and the remaining time, once an item has finished.
fn pace(finished: usize, total: usize, elapsed: Duration, unit: &str) -> String {
    if finished == 0 || elapsed.is_zero() {
        return String::new();
    }
    let rate = finished as f64 / elapsed.as_secs_f64();
    let rest = total.saturating_sub(finished) as f64 / rate;
    let decimals = usize::from(rate < 10.0);
    format!(", {rate:.decimals$} {unit}/s, {rest:.0} s to go")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn no_estimate_precedes_the_first_result() {
        let elapsed = Duration::from_secs(5);
        assert_eq!(pace(0, 5, elapsed, "nodes"), "");
        assert_eq!(pace(1, 5, elapsed, "nodes"), ", 0.2 nodes/s, 20 s to go");
        assert_eq!(pace(100, 200, elapsed, "keys"), ", 20 keys/s, 5 s to go");
    }
}
