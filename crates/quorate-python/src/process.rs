//! The runtime of this process, which is lost at a `fork` and when the program closes its descriptors.
//!
//! What belongs to a lost runtime is never run or dropped, and the next call starts a new one. The SDK
//! also has caches for the whole process, which a child does use: a fork waits until no thread can
//! hold their locks.

use crate::{
    descriptors::Descriptors,
    gate::{Gate, SETTLE_PATIENCE},
};
use pyo3::prelude::*;
use std::{
    cell::Cell,
    io, mem,
    os::fd::RawFd,
    panic,
    sync::{
        Mutex, MutexGuard, PoisonError,
        atomic::{AtomicU32, Ordering},
        mpsc,
    },
    thread,
    time::Duration,
};
use tokio::runtime::{Builder, Runtime};

/// All runtimes of this process and its ancestors, oldest first. Locked only under the interpreter's
/// lock, and so never during a fork. None is dropped, so the end of the process waits for no task.
static STARTED: Mutex<Vec<Threads>> = Mutex::new(Vec::new());
/// The number of forks that lead to this process. A process ID alone can repeat in a descendant.
static FORKS: AtomicU32 = AtomicU32::new(0);

thread_local! {
    /// The state of the runtime to which this thread belongs.
    static OWN: Cell<Option<&'static State>> = const { Cell::new(None) };
}

/// Returns whether this process has a runtime that is not lost.
#[pyfunction]
pub(crate) fn is_running() -> bool {
    Threads::running().is_ok()
}

/// Starts a runtime unless one runs. Its threads inherit the caller's signal mask, and its poller
/// gets descriptors above `floor`.
#[pyfunction]
pub(crate) fn start(floor: RawFd) -> io::Result<()> {
    if is_running() {
        return Ok(());
    }
    let mut started = lock(&STARTED);
    // A thread of a lost runtime may poll once more, and must not find the new poller.
    let places = started.iter().map(|threads| &threads.state.descriptors);
    let floor =
        places.filter(|place| !place.are_open()).map(Descriptors::end).fold(floor, RawFd::max);
    let (descriptors, padding) = Descriptors::reserve(floor)?;
    // Tokio keeps the number of its first runtime's signal socket, and each later one reads from it.
    if started.first().is_some_and(|first| !first.state.descriptors.are_ours(&padding)) {
        return Err(io::Error::other("the program has closed and reused the engine's descriptors"));
    }
    // Tokio panics if it gets no thread.
    drop(thread::Builder::new().spawn(|| ())?.join());
    if started.is_empty() {
        halt_lost_threads_at_panics();
    }
    started.push(Threads::start(descriptors)?);
    Ok(())
}

/// Lets the tasks finish that the last call has left, so that the program may close descriptors next.
#[pyfunction]
pub(crate) fn settle() {
    if let Ok(threads) = Threads::running() {
        threads.gate().settle();
    }
}

/// Waits until the runtime's threads rest, and keeps them so. It holds the interpreter's lock, so
/// that no further call gives them work.
#[pyfunction]
pub(crate) fn before_fork() {
    if let Ok(threads) = Threads::running() {
        threads.gate().close();
    }
}

/// Lets the runtime's threads continue.
#[pyfunction]
pub(crate) fn after_fork_in_parent() {
    if let Ok(threads) = Threads::running() {
        threads.gate().open();
    }
}

/// Marks all that exists as the parent's.
#[pyfunction]
pub(crate) fn after_fork_in_child() {
    FORKS.fetch_add(1, Ordering::Relaxed);
}

/// A value that is used and dropped only until its runtime is lost.
pub(crate) struct Local<T> {
    pub(crate) owner: Threads,
    value: Option<T>,
}

impl<T> Local<T> {
    pub(crate) fn new(owner: Threads, value: T) -> Self {
        Self { owner, value: Some(value) }
    }

    pub(crate) fn get(&self) -> Option<&T> {
        self.value.as_ref().filter(|_| !self.owner.is_lost())
    }

    /// Returns the value also after the loss. The caller must wake no task and touch no descriptor.
    pub(crate) fn get_unchecked(&self) -> Option<&T> {
        self.value.as_ref()
    }
}

impl<T: Send + 'static> Local<T> {
    /// Drops the value, and lets the tasks finish that this wakes, such as those of connections.
    pub(crate) fn dispose(mut self) {
        if self.owner.is_lost() || self.owner.gate().has_calls() {
            return;
        }
        let (value, (sender, dropped)) = (self.value.take(), mpsc::channel::<()>());
        self.owner.runtime.spawn(async move { drop((value, sender)) });
        let _ = dropped.recv_timeout(SETTLE_PATIENCE);
        self.owner.gate().settle();
    }
}

impl<T> Drop for Local<T> {
    fn drop(&mut self) {
        if self.owner.is_lost() {
            // A drop could take a lock, close a file of the program, or remove the parent's sockets
            // from the poller that both share.
            mem::forget(self.value.take());
        }
    }
}

/// A runtime, which may be lost.
#[derive(Clone, Copy)]
pub(crate) struct Threads {
    pub(crate) runtime: &'static Runtime,
    state: &'static State,
}

struct State {
    process: (u32, u32),
    descriptors: Descriptors,
    gate: Gate,
}

impl Threads {
    pub(crate) fn running() -> io::Result<Self> {
        let newest = lock(&STARTED).last().copied().filter(|threads| !threads.is_lost());
        newest.ok_or_else(|| io::Error::other("the native engine does not run in this process"))
    }

    pub(crate) fn gate(self) -> &'static Gate {
        &self.state.gate
    }

    pub(crate) fn is_inherited(self) -> bool {
        self.state.process != this_process()
    }

    fn is_lost(self) -> bool {
        self.is_inherited() || !self.state.descriptors.are_open()
    }

    fn start(descriptors: Descriptors) -> io::Result<Self> {
        let state = State { process: this_process(), descriptors, gate: Gate::default() };
        let state: &'static State = Box::leak(Box::new(state));
        let runtime = Builder::new_multi_thread()
            .enable_all()
            .thread_name("quorate")
            .on_thread_start(move || {
                OWN.set(Some(state));
                state.gate.enter(false);
            })
            .on_thread_park(move || state.gate.leave())
            .on_thread_unpark(move || {
                state.gate.enter(true);
                halt_if_lost();
            })
            .on_thread_stop(move || state.gate.leave())
            // A thread for blocking work has no hook for its rest, so it ends instead.
            .thread_keep_alive(Duration::from_millis(1))
            .build()?;
        Ok(Self { runtime: Box::leak(Box::new(runtime)), state })
    }
}

/// The ID also shows a fork by C code, which runs no hooks.
fn this_process() -> (u32, u32) {
    (std::process::id(), FORKS.load(Ordering::Relaxed))
}

/// Tokio panics when it finds its poller closed, and that would end the process. This library has a
/// panic hook of its own, so no other module notices.
fn halt_lost_threads_at_panics() {
    let report = panic::take_hook();
    panic::set_hook(Box::new(move |panic| {
        halt_if_lost();
        report(panic);
    }));
}

/// Stops a thread of a lost runtime permanently. Ending it would drop its tasks, and their sockets.
fn halt_if_lost() {
    if OWN.get().is_some_and(|state| !state.descriptors.are_open()) {
        loop {
            thread::park();
        }
    }
}

/// Locks a mutex whose value is valid at every point, also after a panic.
pub(crate) fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}
