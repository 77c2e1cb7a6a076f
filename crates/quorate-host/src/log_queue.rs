//! The bounded queues through which a server writes to stderr and stdout.
//!
//! A write blocks while its reader stalls, as a container's log driver may. So only a thread of its
//! own writes, and a full queue drops its oldest lines: the newest say why a process has ended.
//! Until [`start`](crate::log_queue::start), and in programs that never call it, lines are written directly.

use crate::sync::lock;
use std::{
    backtrace::{Backtrace, BacktraceStatus},
    collections::VecDeque,
    io::{self, Write},
    mem,
    sync::{Condvar, Mutex, MutexGuard, OnceLock},
    thread::{self, ThreadId},
    time::Duration,
};

/// The queue of diagnostic logs and error messages.
pub static STDERR: Queue = Queue::new(|text| io::stderr().write_all(text.as_bytes()));
/// The queue of a server's announcements, such as `ready`. Both streams may be the same stalled pipe.
pub static STDOUT: Queue = Queue::new(|text| io::stdout().write_all(text.as_bytes()));

/// The message with which programs log the number of dropped lines.
pub const DROPPED: &str = "log lines were dropped, because stderr did not take them";

/// The most bytes that wait in a queue: several thousand lines.
const CAPACITY: usize = 1024 * 1024;
/// The longest wait for a line's own write. Only a line that finds the queue empty waits, so a stall
/// costs this once. While the reader keeps up, a killed process then loses no line.
const HAND_OVER: Duration = Duration::from_millis(20);
/// The longest wait for a queue at the exit, far below a supervisor's time between its two signals.
const LAST_LINES: Duration = Duration::from_secs(1);

/// Starts the queues. `report` must log the number of dropped lines, once stderr takes lines again.
///
/// This replaces the panic hook, since the standard one writes directly. Wrap the hook afterwards.
pub fn start(report: fn(u64)) {
    STDERR.start(report);
    STDOUT.start(|_| {});
    std::panic::set_hook(Box::new(|panic| {
        let (thread, trace) = (thread::current(), Backtrace::capture());
        STDERR.write(format!("thread '{}' {panic}\n", thread.name().unwrap_or("<unnamed>")));
        if trace.status() == BacktraceStatus::Captured {
            STDERR.write(format!("{trace}\n"));
        }
        flush();
    }));
}

/// Waits for a limited time until the queued lines are written. Call it before the process ends.
pub fn flush() {
    for queue in [&STDERR, &STDOUT] {
        queue.wait_until_idle(lock(&queue.state), LAST_LINES);
    }
}

/// The lines on their way to one stream.
#[derive(Debug)]
pub struct Queue {
    sink: fn(&str) -> io::Result<()>,
    writer: OnceLock<ThreadId>,
    state: Mutex<State>,
    has_lines: Condvar,
    is_idle: Condvar,
}

#[derive(Debug)]
struct State {
    lines: VecDeque<String>,
    bytes: usize,
    /// Whether a line is queued or being written.
    is_busy: bool,
    dropped: u64,
    /// The dropped lines that no report has counted yet.
    unreported: u64,
}

impl Queue {
    const fn new(sink: fn(&str) -> io::Result<()>) -> Self {
        let lines = VecDeque::new();
        Self {
            sink,
            writer: OnceLock::new(),
            state: Mutex::new(State { lines, bytes: 0, is_busy: false, dropped: 0, unreported: 0 }),
            has_lines: Condvar::new(),
            is_idle: Condvar::new(),
        }
    }

    /// Writes or queues a line. A closed stream is no reason to stop, so this never fails.
    pub fn write(&self, line: String) {
        // The writer's own report must come before the lines that wait.
        if self.writer.get().is_none_or(|writer| *writer == thread::current().id()) {
            let _ = (self.sink)(&line);
            return;
        }
        let mut state = lock(&self.state);
        while state.bytes + line.len() > CAPACITY && state.take().is_some() {
            state.count_drop();
        }
        state.bytes += line.len();
        state.lines.push_back(line);
        if !mem::replace(&mut state.is_busy, true) {
            self.has_lines.notify_one();
            self.wait_until_idle(state, HAND_OVER);
        }
    }

    /// Returns the number of lines that found no room, or that the stream has refused.
    pub fn dropped(&self) -> u64 {
        lock(&self.state).dropped
    }

    pub(crate) fn is_started(&self) -> bool {
        self.writer.get().is_some()
    }

    fn start(&'static self, report: fn(u64)) {
        // Without a thread, lines are still written, only directly.
        if !self.is_started()
            && let Ok(writer) =
                thread::Builder::new().name("log".into()).spawn(move || self.run(report))
        {
            let _ = self.writer.set(writer.thread().id());
        }
    }

    fn run(&self, report: fn(u64)) {
        let mut state = lock(&self.state);
        loop {
            let Some(line) = state.take() else {
                state.is_busy = false;
                self.is_idle.notify_all();
                state = self.has_lines.wait(state).unwrap_or_else(|poisoned| poisoned.into_inner());
                continue;
            };
            drop(state);
            let is_written = (self.sink)(&line).is_ok();
            state = lock(&self.state);
            if !is_written {
                state.count_drop();
            } else if state.unreported > 0 {
                // The stream has just taken a line, so its reader is back.
                let lines = mem::take(&mut state.unreported);
                drop(state);
                report(lines);
                state = lock(&self.state);
            }
        }
    }

    fn wait_until_idle(&self, state: MutexGuard<'_, State>, limit: Duration) {
        drop(self.is_idle.wait_timeout_while(state, limit, |state| state.is_busy));
    }
}

impl State {
    fn take(&mut self) -> Option<String> {
        self.lines.pop_front().inspect(|line| self.bytes -= line.len())
    }

    fn count_drop(&mut self) {
        self.dropped += 1;
        self.unreported += 1;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn settle(queue: &Queue) {
        queue.wait_until_idle(lock(&queue.state), Duration::from_secs(60));
    }

    #[test]
    fn stalled_reader_loses_the_oldest_lines_and_learns_how_many() {
        static READ: Mutex<Vec<String>> = Mutex::new(Vec::new());
        static QUEUE: Queue = Queue::new(|line| {
            lock(&READ).push(line.trim().to_owned());
            Ok(())
        });
        QUEUE.start(|lines| QUEUE.write(format!("{lines} dropped")));
        let stall = lock(&READ);
        QUEUE.write("first".into());
        while !lock(&QUEUE.state).lines.is_empty() {
            thread::yield_now();
        }
        for number in 0..10 {
            QUEUE.write(number.to_string() + &" ".repeat(CAPACITY / 2 - 1));
        }
        assert_eq!(QUEUE.dropped(), 8);
        drop(stall);
        settle(&QUEUE);
        assert_eq!(*lock(&READ), ["first", "8 dropped", "8", "9"]);
    }

    #[test]
    fn refused_lines_are_counted() {
        static REPORTS: Mutex<Vec<u64>> = Mutex::new(Vec::new());
        static QUEUE: Queue = Queue::new(|line| match line {
            "refused" => Err(io::ErrorKind::StorageFull.into()),
            _ => Ok(()),
        });
        QUEUE.start(|lines| lock(&REPORTS).push(lines));
        for line in ["refused", "refused", "taken", "taken"] {
            QUEUE.write(line.into());
        }
        settle(&QUEUE);
        assert_eq!((QUEUE.dropped(), lock(&REPORTS).clone()), (2, vec![2]));
    }
}
