//! The node's fixed time limits, each with its reason. The clock window and the drain time are
//! settings in [`crate::Config`].

use quorate_types::Millis;
use std::time::Duration;

// Requests

/// The longest time for a use of a key, about ten times the cost of a large batch.
pub(crate) const REQUEST_TIMEOUT: Duration = Duration::from_secs(2);

/// The time for one page of uses, which may have to index a part of the log first.
pub(crate) const SEARCH_TIMEOUT: Duration = Duration::from_secs(10);
/// The time after which a page begins no further search, well below [`SEARCH_TIMEOUT`].
pub(crate) const PAGE_SEARCH: Duration = Duration::from_secs(1);
/// The time after which a page of keys ends, well below that for which a coordinator awaits it.
pub(crate) const LIST_SLICE: Duration = Duration::from_millis(500);
/// The time after which a pass over archived bundles returns to its caller.
pub(crate) const ARCHIVE_SLICE: Duration = Duration::from_millis(500);
/// The time in which the running uses of keys should be finished. Further ones wait in a fair order.
pub(crate) const USE_HORIZON: Duration = Duration::from_millis(250);
/// The longest wait for a place in a class of calls. After that, another node would answer sooner.
pub(crate) const QUEUE_TIMEOUT: Duration = Duration::from_millis(50);
/// The time for which a nonce pair or presignature waits for its message. It lets clients draw in
/// advance, and frees what they leave behind. Clients drop theirs a little earlier.
pub(crate) const NONCE_LIFETIME: Duration = Duration::from_secs(600);
/// The largest step of the wall clock that leaves nonces and presignatures valid. A leap second and
/// the corrections of a time server stay below it.
pub(crate) const MAX_CLOCK_STEP: Duration = Duration::from_secs(2);
/// The extra time for which the replay cache keeps a request that it accepted while the clock was
/// ahead. Waiting for the stated time could occupy the cache for years.
pub(crate) const FUTURE_REQUEST_RETENTION: Duration = Duration::from_secs(600);
/// The time by which an answer key is backdated, for clients whose clocks are behind.
pub(crate) const ANSWER_KEY_BACKDATING_MS: u64 = 5 * 60 * 1000;
/// The time before its expiry at which an answer key is replaced, so that no client sees an expired
/// one.
pub(crate) const ANSWER_KEY_MARGIN_MS: u64 = 60 * 60 * 1000;
/// The notice before a grant expires, long enough for several operators to sign a new one.
pub(crate) const GRANT_WARNING_MS: u64 = 30 * Millis::DAY;

// ECDSA

/// The longest wait of a carrier's call for a round, well below [`REQUEST_TIMEOUT`].
pub(crate) const ROUND_POLL: Duration = Duration::from_secs(1);
/// The time without a call after which a carrier counts as gone. It may be waiting for a slow peer,
/// but closes the request before this.
pub(crate) const EXCHANGE_IDLE: Duration = Duration::from_secs(15);
/// The longest time from the decision about a request to its last round. A carrier cannot keep a
/// granted request for later.
pub(crate) const EXCHANGE_LIFETIME: Duration = Duration::from_secs(60);
/// The pause between searches for expired exchanges and presignatures, each of which reads all.
pub(crate) const ECDSA_SWEEP_INTERVAL: Duration = Duration::from_secs(5);
/// The pause with a peer after its first failed check, which may be a fault of its hardware.
pub(crate) const FIRST_SIGNER_PAUSE: Duration = Duration::from_secs(1);
/// The length at which that pause stops doubling. A repaired peer waits no longer.
pub(crate) const LONGEST_SIGNER_PAUSE: Duration = Duration::from_secs(3600);
/// The time after a pause in which another failure doubles it. Waiting for its end gives a liar
/// fewer guesses than the longest pause does.
pub(crate) const SIGNER_PROBATION: Duration = Duration::from_secs(24 * 3600);

// Cosigning

/// The time without a fresh checkpoint after which a peer's log counts as withheld. An idle
/// coordinator sweeps at least twice in it.
pub(crate) const LOG_OVERDUE: Duration = Duration::from_secs(15 * 60);
/// The shortest time between two records of the peers' checkpoints in the node's own log. It is the
/// default interval of an archive.
pub(crate) const WITNESS_RECORD: Duration = Duration::from_secs(10 * 60);
/// The longest time for which a carrier's call stays open. Its response reports the log's growth.
pub(crate) const CARRIER_POLL: Duration = Duration::from_secs(5);
/// The time for which only the usual carrier learns of a waiting answer, about one release.
pub(crate) const CARRIER_HEAD_START: Duration = Duration::from_millis(250);

// Inquiries and deletions

/// The pause between searches for due deletions. Each also advances the open inquiry, so it is well
/// below [`INQUIRY_TIMEOUT`].
pub(crate) const SWEEP_INTERVAL: Duration = Duration::from_secs(1);
/// The time that peers get to answer an inquiry: five visits of a coordinator.
pub(crate) const INQUIRY_TIMEOUT: Duration = Duration::from_secs(10);
/// The pause after an inquiry without agreement. A peer can be down for weeks, and asking without a
/// pause would only load the others.
pub(crate) const INQUIRY_RETRY: Duration = Duration::from_secs(30);
/// The days for which all peers must agree to a destruction. A silent peer may be the only one that
/// knows of a cancellation, and gets the same week as operators.
pub(crate) const UNANIMOUS_DAYS: u32 = 7;
/// The days after which one agreeing peer is enough instead of `t − 1`. This equals the longest
/// waiting period of a deletion.
pub(crate) const QUORUM_DAYS: u32 = 30;
/// The time for which a refused key state blocks a deletion. Peers that hold the state renew it
/// with every report, so only a state that no node applied lapses.
pub(crate) const OBJECTION_LIFETIME: Duration = Duration::from_secs(24 * 3600);
/// The pause between searches for deletions that are postponed too far. The first search waits as
/// long, so that a machine can set its clock after a start.
pub(crate) const POSTPONED_SEARCH_INTERVAL: Duration = Duration::from_secs(3600);

// Background tasks

/// The pause between updates of `grpc.health.v1`, shorter than a load balancer's usual probe.
pub(crate) const HEALTH_INTERVAL: Duration = Duration::from_millis(250);
/// The pause between writes of usage counts. It bounds the audit entries that a start must count.
pub(crate) const USAGE_SAVE_INTERVAL: Duration = Duration::from_secs(30);
/// The least time between two tallies of one party's refusals, and the most that a crash loses.
pub(crate) const TALLY_INTERVAL: Duration = Duration::from_secs(60);
/// The pause between searches for due tallies, and so the delay of a party's first one.
pub(crate) const TALLY_POLL: Duration = Duration::from_secs(1);
/// The shortest pause between counts of expiring grants. A count reads every key, and warns weeks
/// ahead.
pub(crate) const OUTLOOK_INTERVAL: Duration = Duration::from_secs(600);
/// The pause after a failed read of the audit log. All retries give a network disk almost a minute.
pub(crate) const LOG_READ_RETRY: Duration = Duration::from_secs(10);

/// The time between two extensions of the search index. A search indexes the rest itself.
pub(crate) const INDEX_INTERVAL: Duration = Duration::from_secs(5);

/// The time between two looks at the log's budget. The fastest log grows by 50 MB meanwhile.
pub(crate) const ARCHIVE_POLL: Duration = Duration::from_secs(5);

/// The pause after an archive has failed, which also spaces the warnings.
pub(crate) const ARCHIVE_RETRY: Duration = Duration::from_secs(60);

/// The time between two forecasts of the disk's space, each of which reads some dozen log entries.
pub(crate) const FORECAST_INTERVAL: Duration = Duration::from_secs(600);

/// The time after which an upload command counts as hung. It suffices for 30 MB at 35 KB/s.
pub(crate) const UPLOAD_TIMEOUT: Duration = Duration::from_secs(15 * 60);

/// The time between two looks at a running upload command, and so the delay of a stop.
pub(crate) const UPLOAD_POLL: Duration = Duration::from_millis(20);
/// The pause between checks for the cluster's bundle, short because its administrator is waiting.
pub(crate) const BUNDLE_POLL_INTERVAL: Duration = Duration::from_secs(1);
/// The pause between a replacement's questions for its roster. Its operators wait for half a minute.
pub(crate) const ROSTER_POLL_INTERVAL: Duration = Duration::from_secs(2);
/// The time for one of those questions, after which the next coordinator is asked.
pub(crate) const ROSTER_CALL_TIMEOUT: Duration = Duration::from_secs(5);

// Repairs

/// The life of a permit for an early refresh. It is short, so that permits cannot be saved up.
pub(crate) const EARLY_PERMIT_MILLIS: u64 = 60 * 60 * 1000;
/// The least time between two early refreshes of a version, if its schedule's interval is shorter.
pub(crate) const MIN_EARLY_PAUSE_MILLIS: u64 = 24 * 60 * 60 * 1000;

// Recoveries

/// The pause between reviews of a receiving key. Each reads all orders.
pub(crate) const RECEIVING_KEY_INTERVAL: Duration = Duration::from_secs(10 * 60);

// Ports and shutdown

/// The time that `healthcheck` and `status` wait. A working node on the same machine needs far
/// less.
pub(crate) const PROBE_TIMEOUT: Duration = Duration::from_secs(3);
/// The pause while a stopping node waits for the last use of its store, about one flush.
pub(crate) const STORE_RELEASE_POLL: Duration = Duration::from_millis(5);
/// The time for which an idle worker waits for the next request. A stopping node waits for it too.
pub(crate) const WORKER_LINGER: Duration = Duration::from_millis(10);
/// The default time for a program to print the key-encryption key, in seconds. A provider's command
/// starts an interpreter and makes a call.
pub(crate) const KEK_COMMAND_SECONDS: u64 = 30;
/// The longest such time that can be set, in seconds: enough for a person to approve the call.
pub(crate) const MAX_KEK_COMMAND_SECONDS: u64 = 600;
/// The pause while that program ends after it has closed its output.
pub(crate) const KEK_COMMAND_POLL: Duration = Duration::from_millis(5);

/// The time between two looks at whether the roster names the home's next identity. From then on, keys
/// have one node less until the switch.
pub(crate) const SUCCESSOR_POLL: Duration = Duration::from_millis(500);

/// The time between two looks at the administrator's file of freezes, which must act within a second.
pub(crate) const OWN_FREEZE_POLL: Duration = Duration::from_millis(200);

/// The time between two looks at the postings that wait for their cooling-off.
pub(crate) const COOLING_TICK: Duration = Duration::from_secs(1);

/// The time between two searches for replaced rules, and for finished announcements if there are many.
pub(crate) const SWEEP_ANNOUNCEMENTS: Duration = Duration::from_secs(30);

/// The most counted time of a cooling-off that a restart loses.
pub(crate) const COOLING_SAVE: Duration = Duration::from_secs(30);

/// The time for which the highest threshold of all keys is kept, since finding it reads them all.
pub(crate) const HIGHEST_THRESHOLD_AGE: Duration = Duration::from_secs(10);

/// The time for which a holder's creation keeps its place in the quota, after its order and again
/// after its first step. It covers three steps that wait for a silent member.
pub(crate) const QUOTA_RESERVATION_MILLIS: u64 = 30_000;
