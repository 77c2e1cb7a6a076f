//! Decides when a test may start its processes.
//!
//! One test for each core may always run. Many tests mostly wait for a timeout or a schedule, so
//! another one may start while the processors are idle. A slow or loaded machine is never idle, and
//! so gets no more tests than it has cores. `build.rs` provides the threads.

use std::{
    cell::OnceCell,
    fs,
    sync::{
        Mutex, PoisonError,
        atomic::{AtomicUsize, Ordering::SeqCst},
    },
    thread,
    time::{Duration, Instant},
};

/// Prefixes of the tests that fill the processors in bursts, or check how fast a process reacts.
/// No additional test starts beside them.
const SENSITIVE: [&str; 4] = [
    "operations::ecdsa::",
    "failures::faults::",
    "performance::load::",
    "failures::partitions::requests_are_served",
];

/// The time over which idleness is measured. It also spaces the starts of additional tests.
const WINDOW: Duration = Duration::from_secs(1);
/// The share of processor time that must be idle for an additional test to start.
const IDLE_SHARE: f64 = 0.35;
const POLL_INTERVAL: Duration = Duration::from_millis(20);

static RUNNING: AtomicUsize = AtomicUsize::new(0);
static RUNNING_SENSITIVE: AtomicUsize = AtomicUsize::new(0);

/// Blocks until the machine has room for the calling test, which keeps it until its thread ends.
pub fn wait_for_room() {
    thread_local!(static ADMISSION: OnceCell<Admission> = const { OnceCell::new() });
    ADMISSION.with(|admission| {
        admission.get_or_init(Admission::wait);
    });
}

/// A test that counts as running.
struct Admission {
    is_sensitive: bool,
}

impl Admission {
    fn wait() -> Self {
        // Only the first in line measures, or all would start in the same idle second.
        static LINE: Mutex<()> = Mutex::new(());
        let _first = LINE.lock().unwrap_or_else(PoisonError::into_inner);
        let cores = thread::available_parallelism().map_or(1, usize::from);
        while !has_room_within_window(cores) {}

        // The test runner names each thread after its test.
        let test = thread::current().name().unwrap_or_default().to_owned();
        let is_sensitive = SENSITIVE.iter().any(|prefix| test.starts_with(prefix));
        RUNNING.fetch_add(1, SeqCst);
        RUNNING_SENSITIVE.fetch_add(is_sensitive.into(), SeqCst);
        Self { is_sensitive }
    }
}

impl Drop for Admission {
    fn drop(&mut self) {
        RUNNING_SENSITIVE.fetch_sub(self.is_sensitive.into(), SeqCst);
        RUNNING.fetch_sub(1, SeqCst);
    }
}

fn has_room_within_window(cores: usize) -> bool {
    let (begun, before) = (Instant::now(), Ticks::read(cores));
    while begun.elapsed() < WINDOW {
        if RUNNING.load(SeqCst) < cores {
            return true;
        }
        thread::sleep(POLL_INTERVAL);
    }
    let Some((before, after)) = before.zip(Ticks::read(cores)) else { return false };
    let is_idle = after.idle - before.idle > IDLE_SHARE * (after.total - before.total);
    is_idle && RUNNING_SENSITIVE.load(SeqCst) == 0
}

/// The processor time since the machine's start. A wait for the disk does not count as idle.
struct Ticks {
    idle: f64,
    total: f64,
}

impl Ticks {
    /// Returns `None` outside Linux, and in a container that may use only some of the processors.
    fn read(cores: usize) -> Option<Self> {
        let stat = fs::read_to_string("/proc/stat").ok()?;
        let mut rows = stat.lines().filter(|line| line.starts_with("cpu"));
        // The first row is the sum: user, nice, system, idle, iowait, irq, softirq, steal.
        let sum = rows.next()?.split_whitespace().skip(1).take(8);
        let ticks: Vec<f64> = sum.map(str::parse).collect::<Result<_, _>>().ok()?;
        let idle = *ticks.get(3)?;
        (rows.count() == cores).then(|| Self { idle, total: ticks.iter().sum() })
    }
}
