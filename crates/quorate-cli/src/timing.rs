//! The time limits and intervals of the command line, each with its reason.
//!
//! The deadlines of requests and orders belong to the SDKs.

use std::time::Duration;

/// The time that `who-owns` gives a search of the logs. It then reports the other facts alone.
pub(crate) const HISTORY_TIMEOUT: Duration = Duration::from_secs(30);

/// The time that `ca crl` gives a search of the logs. It then refuses, so this is enough to scan
/// millions of entries, back to the key's creation.
pub(crate) const LIST_SEARCH_TIMEOUT: Duration = Duration::from_secs(600);

/// Limit on fetching a newer roster to resolve node names. It is short because the home's roster is
/// a good fallback, and the command itself reports silent parties.
pub(crate) const NAME_LOOKUP_TIMEOUT: Duration = Duration::from_secs(3);

/// The least time between two such look-ups by one command, since some clients have no name.
pub(crate) const NAME_LOOKUP_PAUSE: Duration = Duration::from_secs(60);

/// Limit on reading the grants of all keys for the question before a revocation, which is urgent.
pub(crate) const GRANTS_TIMEOUT: Duration = Duration::from_secs(1);

/// Interval of the checks for unreachable nodes while a key is created. Two checks must agree, so a
/// restart causes no warning, and the user still has most of the coordinator's minute to react.
pub(crate) const NODE_POLL_INTERVAL: Duration = Duration::from_secs(2);

/// The time in which a watch's program or webhook must accept a delivery, such as sending a mail.
pub(crate) const DELIVERY_TIMEOUT: Duration = Duration::from_secs(60);

/// The pause between checks whether that program has ended, or a pipe is read.
pub(crate) const PROGRAM_POLL: Duration = Duration::from_millis(10);

/// The shortest pause of a watch, so that it floods neither nodes nor its receiver.
pub(crate) const SHORTEST_WATCH_PAUSE: Duration = Duration::from_millis(250);

/// The longest pause between deliveries, which is also the delay after a receiver has returned.
pub(crate) const LONGEST_REDELIVERY_PAUSE: Duration = Duration::from_secs(30);

/// The longest pause that a receiver's `Retry-After` gets, so that a wrong one mutes no alarm for days.
pub(crate) const LONGEST_RETRY_AFTER: Duration = Duration::from_secs(15 * 60);

/// The pause between a watch's readings of all schedules, whose ends are known days ahead.
pub(crate) const SCHEDULE_WATCH_PAUSE: Duration = Duration::from_secs(10 * 60);

/// Days until a new cluster's first orders expire. This is the maximum of `--order-days`, because
/// machines may be started long after the cluster was founded.
pub(crate) const FIRST_ORDERS_DAYS: u64 = 30;

/// Limit for the nodes of `dev` and `demo` to leave quarantine. That takes a few calls on loopback;
/// the rest is a margin for a loaded machine.
pub(crate) const LOCAL_START_TIMEOUT: Duration = Duration::from_mins(2);

/// Interval of the checks during that wait. It is short because the user is waiting too.
pub(crate) const LOCAL_POLL_INTERVAL: Duration = Duration::from_millis(10);

/// Interval in which `dev --temporary` checks for the end of its test, which may be waiting for it.
pub(crate) const OWNER_POLL_INTERVAL: Duration = Duration::from_millis(50);

/// Limit for a request of `demo` to reach the lying node, which has just restarted.
pub(crate) const DEMO_LIAR_TIMEOUT: Duration = Duration::from_secs(30);

/// Deadline of the forged request in `demo`. Running nodes refuse it at once, so this only bounds
/// the wait for a node that is switched off.
pub(crate) const DEMO_FORGERY_TIMEOUT: Duration = Duration::from_secs(5);

/// Interval at which `drill restore` looks for the custodians' files, which people copy by hand.
pub(crate) const DRILL_POLL_INTERVAL: Duration = Duration::from_secs(1);

/// The longest `--wait` for them. It is well within the 30 days for which a plan is valid.
pub(crate) const DRILL_LONGEST_WAIT: Duration = Duration::from_secs(7 * 24 * 3600);

/// Interval of the console's look-ups for what people watch change: health, keys, uses and moves.
pub(crate) const CONSOLE_BRISK: Duration = Duration::from_secs(2);

/// Interval of its look-ups for checkpoints, canaries and coordinators, which change more slowly.
pub(crate) const CONSOLE_SLOW: Duration = Duration::from_secs(5);

/// Interval of its look-ups for the doctor's answer, which repeat most of the others.
pub(crate) const CONSOLE_DOCTOR: Duration = Duration::from_secs(30);

/// Interval at which it searches the logs again for earlier uses that had no verdict at its start.
pub(crate) const CONSOLE_REVIEW: Duration = Duration::from_secs(15);

/// The console rests this many times as long as a look-up took, so a long list occupies the cluster
/// for a tenth of the time.
pub(crate) const CONSOLE_REST_FACTOR: u32 = 9;

/// Limit on that rest, so that one slow answer does not freeze a part of the page.
pub(crate) const CONSOLE_LONGEST_PAUSE: Duration = Duration::from_secs(60);

/// Age beyond two pauses at which the console calls data stale. A call times out after as long.
pub(crate) const CONSOLE_STALE_AFTER: Duration = Duration::from_secs(10);

/// Limit for a browser to send its next request, so that idle connections free their places.
pub(crate) const CONSOLE_HEADER_TIMEOUT: Duration = Duration::from_secs(10);

/// Limit for the answer to the console's question. A forgotten one must not block a freeze for long.
pub(crate) const CONSOLE_QUESTION: Duration = Duration::from_secs(300);

/// Wait after a failed accept. Without descriptors, accepting again at once would spin.
pub(crate) const CONSOLE_ACCEPT_RETRY: Duration = Duration::from_millis(100);

/// Interval at which a progress line shows that a long computation goes on.
pub(crate) const WORKING_TICK: Duration = Duration::from_secs(1);

/// Time that `bench` runs before it measures, so that connections and sessions are established.
pub(crate) const BENCH_WARM_UP: Duration = Duration::from_secs(1);

/// The load between two measurements of the floor. It is long beside a request, so that the start
/// and end of a slice cost little throughput.
pub(crate) const BENCH_SLICE: Duration = Duration::from_millis(500);

/// The pause after an overload. Clients remember one for 3 seconds.
pub(crate) const BENCH_RECOVERY: Duration = Duration::from_secs(4);

/// The wait for a renewed node that has switched to leave its quarantine, which grows with the keys.
pub(crate) const RENEWAL_CATCH_UP: Duration = Duration::from_secs(600);

/// The wait for a renewed node to switch, and for slow members to erase old shares. Both take seconds,
/// and the command can be repeated.
pub(crate) const RENEWAL_WAIT: Duration = Duration::from_secs(30);

/// The pause between the checks in that wait, each of which calls every node.
pub(crate) const RENEWAL_POLL_INTERVAL: Duration = Duration::from_millis(500);

/// The time after which a step of a renewal says what it does. With few keys and all nodes, none takes it.
pub(crate) const RENEWAL_QUIET: Duration = Duration::from_secs(3);

/// The wait for the before-and-after of listed orders. It outlasts that for one node that hangs.
pub(crate) const CHANGES_LOOKUP: Duration = Duration::from_secs(6);

/// The wait for a look-up beside a freeze or a veto, which goes on without it.
pub(crate) const FREEZE_LOOKUP: Duration = Duration::from_secs(2);

/// The pause between two readings of the inbox, while a generated key waits for signatures.
pub(crate) const SIGNATURE_POLL_INTERVAL: Duration = Duration::from_secs(1);

/// The pause between two submissions, while a generated key waits for a cooling-off to end.
pub(crate) const COOLING_POLL_INTERVAL: Duration = Duration::from_secs(15);

/// The life of an invitation, in milliseconds: a weekend, for parties on several continents.
pub(crate) const INVITATION_MILLIS: u64 = 3 * quorate_types::Millis::DAY;
/// The time in which a server must take a connection, to count as running.
pub(crate) const RELAY_PROBE: Duration = Duration::from_secs(3);
/// The pause between two looks at the new nodes of a recovery, while their administrators start them.
pub(crate) const RECOVERY_POLL: Duration = Duration::from_secs(1);

/// Pause before `share status` reads a version again whose epoch is changing.
pub(crate) const EPOCH_CHANGE: Duration = Duration::from_millis(150);

/// The longest wait for the past of an announced order, which is then shown without it.
pub(crate) const PAST_LOOKUP_TIMEOUT: Duration = Duration::from_secs(10);
