//! A running operation, and the events that it sends to its caller.

use crate::{
    bell::{Bell, Wire},
    failure::Failure,
    process::{Local, Threads, lock},
    values::Secret,
};
use pyo3::{IntoPyObjectExt, prelude::*};
use std::{
    collections::VecDeque,
    sync::{Arc, Condvar, Mutex, PoisonError},
    time::Duration,
};
use tokio::{sync::mpsc, task::AbortHandle};

/// An operation that runs on the runtime until it ends, or is cancelled or dropped.
///
/// An event is a pair of kind and value. The last one is `done` or `failed`.
#[pyclass(frozen, module = "quorate._native")]
pub(crate) struct Call(Local<Running>);

struct Running {
    events: Events,
    input: mpsc::UnboundedSender<Secret>,
    task: AbortHandle,
}

/// The caller's replies to the events `read`, one for each.
pub(crate) type Input = mpsc::UnboundedReceiver<Secret>;

/// A value that becomes a Python object once a thread of the interpreter takes it.
pub(crate) trait Output: for<'py> IntoPyObject<'py> + Send + 'static {}

impl<T: for<'py> IntoPyObject<'py> + Send + 'static> Output for T {}

impl Call {
    pub(crate) fn start<T: Output, F>(
        threads: Threads,
        work: impl FnOnce(Events, Input) -> F + Send + 'static,
    ) -> Self
    where
        F: Future<Output = Result<T, Failure>> + Send + 'static,
    {
        let (events, (input, replies)) = (Events::default(), mpsc::unbounded_channel());
        let (sender, ending) = (events.clone(), Ending(Some(events.clone())));
        let ticket = threads.gate().ticket();
        let task = threads.runtime.spawn(async move {
            let result = work(sender, replies).await;
            drop(ticket);
            ending.send(result);
        });
        Self(Local::new(threads, Running { events, input, task: task.abort_handle() }))
    }
}

#[pymethods]
impl Call {
    /// Returns the next event. If there is none, rings the bell with this token when one comes.
    #[pyo3(signature = (bell = None, token = 0))]
    fn poll(
        &self,
        py: Python<'_>,
        bell: Option<PyRef<'_, Bell>>,
        token: u64,
    ) -> PyResult<Option<Py<PyAny>>> {
        let Some(running) = self.0.get() else {
            let is_inherited = self.0.owner.is_inherited();
            let failure = if is_inherited { Failure::inherited() } else { Failure::cut_off() };
            return ("failed", failure).into_py_any(py).map(Some);
        };
        let mut queue = lock(&running.events.0.queue);
        let event = queue.events.pop_front();
        let wire = bell.filter(|_| event.is_none()).and_then(|bell| bell.0.get().cloned());
        queue.bell = wire.map(|wire| (wire, token));
        drop(queue);
        event.map(|event| event(py)).transpose()
    }

    /// Waits briefly for an event, without the interpreter's lock.
    fn wait(&self, py: Python<'_>) {
        let Some(running) = self.0.get() else { return };
        let mailbox = &*running.events.0;
        py.detach(|| {
            let is_empty = |queue: &mut Queue| queue.events.is_empty();
            let waited = mailbox.arrived.wait_timeout_while(lock(&mailbox.queue), SLICE, is_empty);
            drop(waited.unwrap_or_else(PoisonError::into_inner));
        });
    }

    /// Answers an event `read`. No bytes mean the end of the input.
    fn feed(&self, bytes: Secret) {
        if let Some(running) = self.0.get() {
            // A task that has ended reports why.
            let _ = running.input.send(bytes);
        }
    }

    fn cancel(&self) {
        if let Some(running) = self.0.get() {
            running.task.abort();
        }
    }
}

impl Drop for Running {
    fn drop(&mut self) {
        self.task.abort();
    }
}

/// The sending end of a call's events.
#[derive(Clone, Default)]
pub(crate) struct Events(Arc<Mailbox>);

#[derive(Default)]
struct Mailbox {
    queue: Mutex<Queue>,
    arrived: Condvar,
}

#[derive(Default)]
struct Queue {
    events: VecDeque<Event>,
    bell: Option<(Arc<Wire>, u64)>,
}

type Event = Box<dyn FnOnce(Python<'_>) -> PyResult<Py<PyAny>> + Send>;

impl Events {
    pub(crate) fn send(&self, kind: &'static str, value: impl Output) {
        let mut queue = lock(&self.0.queue);
        queue.events.push_back(Box::new(move |py| (kind, value).into_py_any(py)));
        let bell = queue.bell.take();
        drop(queue);
        match bell {
            Some((wire, token)) => wire.ring(token),
            None => self.0.arrived.notify_one(),
        }
    }
}

/// Sends a call's last event, also if its task panics.
struct Ending(Option<Events>);

impl Ending {
    fn send(mut self, result: Result<impl Output, Failure>) {
        let Some(events) = self.0.take() else { return };
        match result {
            Ok(value) => events.send("done", value),
            Err(failure) => events.send("failed", failure),
        }
    }
}

impl Drop for Ending {
    fn drop(&mut self) {
        if let Some(events) = self.0.take() {
            events.send("failed", Failure::unfinished());
        }
    }
}

/// The longest wait before the interpreter can handle signals.
const SLICE: Duration = Duration::from_millis(100);
