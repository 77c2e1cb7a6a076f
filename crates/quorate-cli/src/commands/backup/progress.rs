//! The progress lines of backups.

use crate::{io::output::Progress, timing::WORKING_TICK};
use quorate_client::{
    Error,
    backup::{BackupStatus, Backups},
};
use quorate_types::Hash;
use std::{
    sync::mpsc::{RecvTimeoutError, channel},
    time::Instant,
};

/// The width of a bar, in characters.
const WIDTH: usize = 24;

/// Waits for a coordinator's pass under a progress bar.
pub(super) async fn wait(backups: Backups<'_>, order: &Hash) -> Result<BackupStatus, Error> {
    let mut line = Progress::new();
    backups.wait(order, |status| line.show(&pass(status))).await
}

pub(super) fn pass(status: &BackupStatus) -> String {
    bar(status.backed_up, status.covered, "versions backed up; Ctrl-C loses nothing")
}

/// `[######------] 5 of 10 files`.
pub(super) fn bar(done: u64, total: u64, unit: &str) -> String {
    let filled = (u128::from(done.min(total)) * WIDTH as u128).checked_div(total.into());
    let filled = filled.and_then(|filled| usize::try_from(filled).ok()).unwrap_or(0);
    format!("[{}{}] {done} of {total} {unit}", "#".repeat(filled), "-".repeat(WIDTH - filled))
}

/// Runs a computation that reports no steps, and shows how long it has taken so far.
pub(crate) fn working<T>(activity: &str, work: impl FnOnce() -> T) -> T {
    let (running, ended) = channel::<()>();
    std::thread::scope(|scope| {
        scope.spawn(move || {
            let (mut line, begun) = (Progress::new(), Instant::now());
            while ended.recv_timeout(WORKING_TICK) == Err(RecvTimeoutError::Timeout) {
                line.show(&format!("{activity} … {} s", begun.elapsed().as_secs()));
            }
        });
        // Dropped at the end of this closure, also in a panic, which ends the thread.
        let _running = running;
        work()
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_bar_keeps_its_width_for_any_numbers() {
        assert_eq!(bar(1, 4, "files"), "[######------------------] 1 of 4 files");
        for (done, total) in [(0, 0), (9, 2), (u64::MAX, u64::MAX)] {
            assert_eq!(bar(done, total, "files").find(']'), Some(WIDTH + 1));
        }
    }
}
