//! Lets the interpreter wait until the runtime's threads rest.

use crate::process::lock;
use std::{
    cell::Cell,
    sync::{Condvar, Mutex, PoisonError},
    time::{Duration, Instant},
};

thread_local! {
    /// Whether `Counts::workers` includes this thread.
    static IS_WOKEN: Cell<bool> = const { Cell::new(false) };
}

/// Counts the threads that run the SDK's code, and admits none during a fork.
#[derive(Default)]
pub(crate) struct Gate {
    counts: Mutex<Counts>,
    changed: Condvar,
}

#[derive(Default)]
struct Counts {
    threads: usize,
    /// Those of the threads that run tasks, as opposed to blocking work.
    workers: usize,
    calls: usize,
    forks: usize,
    /// The time at which threads continue although a fork has not ended.
    reopens: Option<Instant>,
    is_settling: bool,
}

/// Counts as a running call until it is dropped.
pub(crate) struct Ticket(&'static Gate);

impl Gate {
    pub(crate) fn enter(&self, is_worker: bool) {
        let mut counts = lock(&self.counts);
        while counts.forks > 0 && counts.reopens.is_none_or(|at| Instant::now() < at) {
            let waited = self.changed.wait_timeout(counts, HOOK_PATIENCE);
            counts = waited.unwrap_or_else(PoisonError::into_inner).0;
        }
        counts.threads += 1;
        counts.workers += usize::from(is_worker);
        IS_WOKEN.set(is_worker);
    }

    pub(crate) fn leave(&self) {
        let mut counts = lock(&self.counts);
        counts.threads -= 1;
        counts.workers -= usize::from(IS_WOKEN.take());
        if counts.forks > 0 || counts.is_settling {
            self.changed.notify_all();
        }
    }

    pub(crate) fn close(&self) {
        let mut counts = lock(&self.counts);
        counts.forks += 1;
        counts.reopens = None;
        let waited = self.changed.wait_timeout_while(counts, FORK_PATIENCE, |c| c.threads > 0);
        let mut counts = waited.unwrap_or_else(PoisonError::into_inner).0;
        counts.reopens = Some(Instant::now() + HOOK_PATIENCE);
    }

    pub(crate) fn open(&self) {
        let mut counts = lock(&self.counts);
        // Another thread may have started the runtime between a fork's hooks.
        counts.forks = counts.forks.saturating_sub(1);
        self.changed.notify_all();
    }

    pub(crate) fn ticket(&'static self) -> Ticket {
        lock(&self.counts).calls += 1;
        Ticket(self)
    }

    pub(crate) fn has_calls(&self) -> bool {
        lock(&self.counts).calls > 0
    }

    /// Waits until no task is ready to run, unless a call is still running.
    pub(crate) fn settle(&self) {
        let mut counts = lock(&self.counts);
        counts.is_settling = true;
        let is_busy = |counts: &mut Counts| counts.calls == 0 && counts.workers > 0;
        let waited = self.changed.wait_timeout_while(counts, SETTLE_PATIENCE, is_busy);
        waited.unwrap_or_else(PoisonError::into_inner).0.is_settling = false;
    }
}

impl Drop for Ticket {
    fn drop(&mut self) {
        lock(&self.0.counts).calls -= 1;
    }
}

/// The longest that a fork waits. It exceeds the ten seconds of a home's `renew` command, and keeps
/// a hanging disk from stopping the whole interpreter.
const FORK_PATIENCE: Duration = Duration::from_secs(15);
/// How long threads rest for a fork. The program's own fork hooks run meanwhile, and may wait for a call.
const HOOK_PATIENCE: Duration = Duration::from_secs(2);
/// The longest wait for the tasks that a call leaves behind, which is reached only under overload.
pub(crate) const SETTLE_PATIENCE: Duration = Duration::from_secs(1);
