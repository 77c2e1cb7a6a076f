//! The runtime of this process, and what a `fork` does to it.
//!
//! A child has its parent's memory, but none of its threads. So it neither uses nor drops what the
//! parent has made. The SDK also has caches for the whole process, which a child does use: a fork
//! waits until no thread can hold their locks.

use pyo3::prelude::*;
use std::{
    io, mem,
    sync::{
        Arc, Condvar, Mutex, MutexGuard, PoisonError,
        atomic::{AtomicU32, Ordering},
    },
    time::Duration,
};
use tokio::runtime::{Builder, Handle, Runtime};

/// Locked only under the interpreter's lock, and so never during a fork. A static is not dropped,
/// so the end of the process waits for no task.
static THREADS: Mutex<Option<Local<Threads>>> = Mutex::new(None);
/// The number of forks that lead to this process. A process ID alone can repeat in a descendant.
static FORKS: AtomicU32 = AtomicU32::new(0);

/// A value that only the process which has made it uses and drops.
pub(crate) struct Local<T> {
    owner: (u32, u32),
    value: Option<T>,
}

impl<T> Local<T> {
    pub(crate) fn new(value: T) -> Self {
        Self { owner: this_process(), value: Some(value) }
    }

    /// Returns the value, or `None` in a descendant.
    pub(crate) fn get(&self) -> Option<&T> {
        self.value.as_ref().filter(|_| self.owner == this_process())
    }
}

impl<T> Drop for Local<T> {
    fn drop(&mut self) {
        if self.owner != this_process() {
            // A drop could take a lock, or remove the parent's sockets from the poller that both share.
            mem::forget(self.value.take());
        }
    }
}

/// The ID also shows a fork by C code, which runs no hooks.
fn this_process() -> (u32, u32) {
    (std::process::id(), FORKS.load(Ordering::Relaxed))
}

/// Returns the runtime of this process, and starts it if necessary.
pub(crate) fn runtime(_: Python<'_>) -> io::Result<Handle> {
    let mut current = lock(&THREADS);
    if let Some(threads) = current.as_ref().and_then(Local::get) {
        return Ok(threads.runtime.handle().clone());
    }
    let threads = Threads::start()?;
    let handle = threads.runtime.handle().clone();
    *current = Some(Local::new(threads));
    Ok(handle)
}

/// Waits until the runtime's threads rest, and keeps them so. It holds the interpreter's lock, so
/// that no further call gives them work.
#[pyfunction]
pub(crate) fn before_fork() {
    if let Some(gate) = gate() {
        gate.close();
    }
}

/// Lets the runtime's threads continue.
#[pyfunction]
pub(crate) fn after_fork_in_parent() {
    if let Some(gate) = gate() {
        gate.open();
    }
}

/// Marks all that exists as the parent's.
#[pyfunction]
pub(crate) fn after_fork_in_child() {
    FORKS.fetch_add(1, Ordering::Relaxed);
}

fn gate() -> Option<Arc<Gate>> {
    Some(Arc::clone(&lock(&THREADS).as_ref()?.get()?.gate))
}

struct Threads {
    runtime: Runtime,
    gate: Arc<Gate>,
}

impl Threads {
    fn start() -> io::Result<Self> {
        let gate = Arc::<Gate>::default();
        let hook = |step: fn(&Gate)| {
            let gate = Arc::clone(&gate);
            move || step(&gate)
        };
        let runtime = Builder::new_multi_thread()
            .enable_all()
            .thread_name("quorate")
            .on_thread_start(hook(Gate::enter))
            .on_thread_park(hook(Gate::leave))
            .on_thread_unpark(hook(Gate::enter))
            .on_thread_stop(hook(Gate::leave))
            // A thread for blocking work has no hook for its rest, so it ends instead.
            .thread_keep_alive(Duration::from_millis(1))
            .build()?;
        Ok(Self { runtime, gate })
    }
}

/// Counts the threads that run the SDK's code, and admits none during a fork.
#[derive(Default)]
struct Gate {
    counts: Mutex<Counts>,
    changed: Condvar,
}

#[derive(Default)]
struct Counts {
    threads: usize,
    forks: usize,
}

impl Gate {
    fn enter(&self) {
        let counts = self.changed.wait_while(lock(&self.counts), |counts| counts.forks > 0);
        counts.unwrap_or_else(PoisonError::into_inner).threads += 1;
    }

    fn leave(&self) {
        let mut counts = lock(&self.counts);
        counts.threads -= 1;
        if counts.forks > 0 {
            self.changed.notify_all();
        }
    }

    fn close(&self) {
        let mut counts = lock(&self.counts);
        counts.forks += 1;
        drop(self.changed.wait_timeout_while(counts, FORK_PATIENCE, |counts| counts.threads > 0));
    }

    fn open(&self) {
        let mut counts = lock(&self.counts);
        // Another thread may have started the runtime between a fork's hooks.
        counts.forks = counts.forks.saturating_sub(1);
        self.changed.notify_all();
    }
}

/// Locks a mutex whose value is valid at every point, also after a panic.
pub(crate) fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

/// The longest that a fork waits. It exceeds the ten seconds of a home's `renew` command, and keeps
/// a hanging disk from stopping the whole interpreter.
const FORK_PATIENCE: Duration = Duration::from_secs(15);
