//! The time limits of the store.

use std::time::Duration;

/// The time for which the lock of a store or an archive is awaited. An exiting process releases it
/// soon. So does a forked child, which shares all open files until it runs its program.
pub(crate) const LOCK_TIMEOUT: Duration = Duration::from_secs(2);

/// The pause between two tries for the lock, since `flock` has no timeout.
pub(crate) const LOCK_POLL_INTERVAL: Duration = Duration::from_millis(10);

/// The pause between two checks that sled's threads have released its file. They normally need
/// less than one pause.
pub(crate) const RELEASE_POLL_INTERVAL: Duration = Duration::from_millis(1);

/// The most such checks, about five seconds in all, so that a stuck thread cannot block an exit.
pub(crate) const RELEASE_POLLS: u32 = 5000;

/// The age at which a flush is first nudged; each further nudge comes at twice the age. A good disk
/// flushes within a millisecond, and a process must exit within a second of a failed write.
pub(crate) const FIRST_NUDGE_DELAY: Duration = Duration::from_millis(100);

/// The watcher's polling interval: half of [`FIRST_NUDGE_DELAY`], so that no nudge is very late.
pub(crate) const WATCH_TICK: Duration = Duration::from_millis(50);

/// The ticks without a flush after which the watcher sleeps, so that an idle store uses no CPU.
pub(crate) const WATCH_IDLE_TICKS: u32 = 20;

/// The time after which a search of the audit log begins no further segment, and returns what it
/// has. A call then stays well within its deadline, however long the log is.
pub(crate) const SEARCH_SLICE: Duration = Duration::from_millis(250);
