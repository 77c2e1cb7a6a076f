//! The progress line of a step for many items.

use super::output::Progress;
use quorate_client::admin::BatchProgress;
use std::time::Duration;

/// Returns a receiver of progress that keeps a line on the terminal until it is dropped.
pub(crate) fn progress_line(unit: &str) -> impl FnMut(BatchProgress) + Send {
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
