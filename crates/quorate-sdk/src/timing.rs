//! All time limits and pauses of the SDK, each with its reason, and the system's clock.

use quorate_types::Millis;
use std::{
    ops::RangeInclusive,
    time::{Duration, SystemTime},
};

// Requests to a quorum.

/// The default limit for one operation at one coordinator. It leaves time to replace slow nodes
/// and to repeat a request with proofs.
pub const CALL_TIMEOUT: Duration = Duration::from_secs(10);

/// The pauses of one call before it asks busy nodes again. Together they bridge a burst of load,
/// and report a lasting overload within a second.
pub(crate) const BUSY_PAUSES: [Duration; 4] = [
    Duration::from_millis(50),
    Duration::from_millis(100),
    Duration::from_millis(200),
    Duration::from_millis(400),
];

/// The pauses of one call while nodes disagree about a change. Together they bridge the three
/// seconds by which a busy node may finish a ceremony after the others.
pub(crate) const CHANGE_PAUSES: [Duration; 6] = [
    Duration::from_millis(50),
    Duration::from_millis(100),
    Duration::from_millis(200),
    Duration::from_millis(400),
    Duration::from_millis(800),
    Duration::from_millis(1600),
];

/// The time for which an operator, and a home's next commands, begin with the party that answered in
/// place of the first. It is long beside the wait for a party that hangs.
pub(crate) const DETOUR: Duration = Duration::from_secs(120);

/// The time for which a run over many keys shares one listing of the pins. For 100,000 pins, listing
/// then takes about a hundredth of the time.
pub(crate) const PIN_LISTING_LIFETIME: Duration = Duration::from_secs(10);

/// The shortest pause that a full queue asks for, or the load would return at once.
pub(crate) const MIN_QUEUE_RETRY: Duration = Duration::from_millis(50);

/// The longest such pause, since the estimate behind it soon grows stale.
pub(crate) const MAX_QUEUE_RETRY: Duration = Duration::from_secs(10);

/// The time after a requested pause for which a client remembers the overload. A lasting one causes
/// the next refusal sooner.
pub(crate) const OVERLOAD_MEMORY: Duration = Duration::from_secs(3);

/// The time without calls after which a client starts with few turns again, as the cluster's load
/// may have changed.
pub(crate) const WINDOW_MEMORY: Duration = Duration::from_secs(10);

/// The time after which a running call earns the waiting ones a turn: above a round trip across
/// continents, and far below a call's time limit.
pub(crate) const SLOW_CALL: Duration = Duration::from_millis(500);

/// The time beyond half as much again as the distance from which a call has met a queue. Less is the
/// scheduler's noise.
pub(crate) const DELAY_MARGIN: Duration = Duration::from_millis(50);

/// The delay at which the clients of a flood keep their bottleneck: busy, and soon answering.
pub(crate) const FLOOD_DELAY: Duration = Duration::from_millis(250);

/// The time for which a new queue takes every call. Ten times the capacity leaves four seconds of
/// work in it.
pub(crate) const BURST_SPAN: Duration = Duration::from_millis(400);

/// The time in which the calls of a batch arrive, and only a few of each of a flood's many clients.
pub(crate) const BURST_ONSET: Duration = Duration::from_millis(100);

/// The time that each call adds to [`BURST_SPAN`]: several times what a loop needs to start one.
pub(crate) const BURST_GAP: Duration = Duration::from_micros(200);

/// The wait for a coordinator's list of distances, which it has in memory.
pub(crate) const DISTANCES_TIMEOUT: Duration = Duration::from_secs(1);

/// The age at which a signature asks for that list again, so that it avoids a node that has left.
pub(crate) const DISTANCES_LIFETIME: Duration = Duration::from_secs(10);

/// The round trip up to which signers count as equally near. A busy machine adds as much.
pub(crate) const SAME_PLACE: Duration = Duration::from_millis(25);

/// The first time for which near signers are avoided after a failure. It outlasts a restart.
pub(crate) const FIRST_SIGNER_REST: Duration = Duration::from_secs(30);

/// The length at which that rest stops doubling.
pub(crate) const LONGEST_SIGNER_REST: Duration = Duration::from_secs(30 * 60);

/// The pause after nodes have refused a call for overload. Coordinators do not relay theirs.
pub(crate) const BUSY_NODES_PAUSE: Duration = Duration::from_millis(500);

/// The wait for further answers that could name a liar, once a hybrid key's data has opened without them.
pub(crate) const NAMING_PATIENCE: Duration = Duration::from_secs(2);

/// The time in which the running requests of a server's callers should be finished. It exceeds a
/// coordinator's, so that the cluster is kept busy.
pub(crate) const CALLERS_HORIZON: Duration = Duration::from_secs(1);

/// The longest time for which a call waits for others to share its request. Under load, dozens
/// arrive in it.
pub(crate) const MAX_GATHERING: Duration = Duration::from_millis(10);

/// The tolerance for the validity of a node's answer key, which the node dates by its own clock.
pub(crate) const CLOCK_SLACK_MILLIS: u64 = 5 * 60 * 1000;

/// The time for which pooled nonces and presignatures are used. Nodes forget them after ten
/// minutes, and the requests that fetch and use them can take a minute each.
pub(crate) const NONCE_LIFETIME: Duration = Duration::from_secs(8 * 60);

/// The multiple of its time limit that an ECDSA call may last while all signers keep answering.
/// Each new set of signers needs seconds to pair up, and a liar can spoil several sets.
pub(crate) const ECDSA_PATIENCE: u32 = 6;

/// The least time in which ECDSA's rounds have a prospect of finishing.
pub(crate) const LEAST_ROUNDS_TIME: Duration = Duration::from_millis(500);

/// The pause that a call asks for if it got no turn for ECDSA's rounds. Dozens finish in this time.
pub(crate) const ROUNDS_RETRY: Duration = Duration::from_secs(1);

/// The milliseconds that a node may need from its check of a request's time to the durable entry.
pub(crate) const LOG_FLUSH_MILLIS: u64 = 5000;

/// The longest search of a log without a match. It is enough to scan millions of entries.
pub(crate) const FRUITLESS_SEARCH: Duration = Duration::from_secs(300);

/// The limit for checking whether a grant was extended. It is short, because the result only
/// decides about a warning.
pub(crate) const GRANT_CHECK_TIMEOUT: Duration = Duration::from_secs(2);

/// The time for which a client relies on canaries that it has read, and so the longest that it
/// overlooks a withdrawal.
pub(crate) const CANARY_LIFETIME: Duration = Duration::from_secs(30);

/// The wait for a node's news at one coordinator. The node may have to read a thousand keys.
pub(crate) const NEWS_TIMEOUT: Duration = Duration::from_secs(4);

/// The longest time for which a data key may be cached, and so escape a revocation.
pub(crate) const MAX_DATA_KEY_AGE: Duration = Duration::from_secs(24 * 60 * 60);

// Silent coordinators.

/// The time without a byte after which a call pings its coordinator. Most calls have ended by then.
pub(crate) const PING_DELAY: Duration = Duration::from_millis(250);

/// The longest such time, for a call that has already run for long.
pub(crate) const MAX_PING_DELAY: Duration = Duration::from_secs(2);

/// The time by which a ping's answer must be overdue before a call is left. With [`PING_DELAY`] it
/// stays below a second.
pub(crate) const SILENCE: Duration = Duration::from_millis(500);

/// The same for a ceremony, which a second conductor would disturb if the first had only stalled.
pub(crate) const CEREMONY_SILENCE: Duration = Duration::from_secs(3);

/// The silence up to which a coordinator that was left is awaited, if the others are of no use. It
/// covers a lost packet and a far connection.
pub(crate) const LAST_CHANCE: Duration = Duration::from_secs(3);

/// The time between pings while none is answered, and for which an answer shows that a spare lives.
pub(crate) const PING_INTERVAL: Duration = Duration::from_secs(1);

/// The time after the last ping for which a silence counts, so that one command waits only once.
pub(crate) const SILENCE_MEMORY: Duration = Duration::from_secs(10);

/// The time between a call's looks at an unanswered ping.
pub(crate) const LOOKOUT_TICK: Duration = Duration::from_millis(25);

// The search for new parties, after all known ones have failed.

/// The limit for asking all known addresses for a newer roster. It delays the error of an offline client.
pub(crate) const DISCOVERY_TIMEOUT: Duration = Duration::from_secs(3);

/// The least time between two searches, so that an outage does not double the clients' calls.
pub(crate) const DISCOVERY_INTERVAL: Duration = Duration::from_secs(5);

/// The time after a served call in which an overload is believed, and starts no search. A removed
/// coordinator that feigns overload delays the search by no more than this.
pub(crate) const OVERLOAD_TRUST: Duration = Duration::from_secs(60);

// The issuers' statements.

/// The limit for the `renew` command, which may have to reach an issuer over the network.
pub(crate) const RENEW_TIMEOUT: Duration = Duration::from_secs(10);

/// The time between checks whether that command has ended. `std` cannot wait with a time limit.
pub(crate) const RENEW_POLL_INTERVAL: Duration = Duration::from_millis(20);

/// The least time between two refreshes, so that a failing issuer is not called for each request.
pub(crate) const REFRESH_INTERVAL_MILLIS: u64 = 10_000;

/// The limit for fetching a workload's token from its platform.
pub(crate) const TOKEN_TIMEOUT: Duration = Duration::from_secs(5);

/// The limit for one address of an issuer, which may need two calls to the token's provider.
pub(crate) const EXCHANGE_TIMEOUT: Duration = Duration::from_secs(8);

/// The time between a workload's looks at the clock, and the least between two of its exchanges.
pub(crate) const RENEWAL_TICK_MILLIS: u64 = 1000;

// Orders.

/// The limit for an order with its ceremony, which has five durable steps and may need several
/// attempts. The order's grace period is added.
pub const CEREMONY_TIMEOUT: Duration = Duration::from_secs(120);

/// The time that operators have to submit a drafted order. Several people must sign it first.
pub const ORDER_LIFE: Duration = Duration::from_secs(7 * 24 * 60 * 60);

/// The limit for probing a coordinator. It delays a status report only if no other one answers.
pub const PROBE_TIMEOUT: Duration = Duration::from_secs(3);

/// Returns the time of the system's clock.
pub fn now() -> Millis {
    // A clock before 1970 reads as 0. Nodes then refuse the request, and the error names the clock.
    let since = SystemTime::now().duration_since(SystemTime::UNIX_EPOCH).unwrap_or_default();
    Millis(u64::try_from(since.as_millis()).unwrap_or(u64::MAX))
}

// Lists and the board.

/// The time that each listed key adds to the limit for a client's whole list.
pub(crate) const LISTING_PER_KEY: Duration = Duration::from_millis(2);

/// The wait for one node's answer about the board. People wait for the slowest node.
pub const BOARD_TIMEOUT: Duration = Duration::from_secs(5);

/// The time after which an operator also calls a node directly. A freeze must arrive within a second.
pub const BOARD_DETOUR: Duration = Duration::from_millis(300);

/// The pause between two looks at a use that awaits approvals. People take longer than that.
pub(crate) const APPROVAL_POLL: Duration = Duration::from_secs(1);

/// The wait for the remaining members once enough have bound an approval. One that is later refuses
/// the request, which wastes the approval of a signature.
pub(crate) const BINDING_GRACE: Duration = Duration::from_secs(1);

/// The longest that a check waits for one node's word on the owner's rule. Then the pin counts.
pub(crate) const OWNER_LOOKUP: Duration = Duration::from_secs(2);

/// The first pause before a holder asks again about a key that another order is changing. It doubles.
pub(crate) const MANDATE_PAUSE: Duration = Duration::from_millis(40);

// Look-ups in an outage.

/// A look-up that meets an outage sooner than this is simply repeated, since no caller waits for it.
/// It is also the least time between two probes of an outage.
pub(crate) const OUTAGE_WAIT: Duration = Duration::from_millis(200);

/// The time for which an outage counts after its last probe, in case the runtime runs no more of them.
pub(crate) const OUTAGE_LIFE: Duration = Duration::from_secs(60);

/// The age of a key's last look-up up to which its pins stand in during an outage. It is far below the
/// waiting period of a deletion, which the remaining nodes may know of.
pub(crate) const OUTAGE_PIN_AGE: Duration = Duration::from_secs(3600);

// The states of keys that are used without the nodes.

/// The age at which the background task asks again for the state of a key that has handles.
pub(crate) const STATE_RENEWAL: Duration = Duration::from_secs(3600);

/// The age at which the home's record of an unchanged state is written again.
pub(crate) const STATE_STORING: Duration = Duration::from_secs(6 * 3600);

/// The age from which a call that can wait asks first, since that task has failed or has not run.
pub(crate) const STATE_OVERDUE: Duration = Duration::from_secs(12 * 3600);

/// The age at which handles refuse. It outlasts an outage over a weekend, and even twice as much, which
/// a wrong clock could hide, is below the seven days' notice of a deletion.
pub(crate) const STATE_LIFETIME: Duration = Duration::from_secs(3 * 24 * 3600);

/// The time between that task's looks at the clocks. A long sleep would overlook a suspension.
pub(crate) const STATE_TICK: Duration = Duration::from_secs(2);

/// The pause after a renewal that has failed, so that few calls wait in an outage.
pub(crate) const STATE_RETRY: Duration = Duration::from_secs(60);

/// The longest that a call waits for a renewal without which it could go on.
pub(crate) const STATE_PATIENCE: Duration = Duration::from_secs(2);

// The cache of keys.

/// The bounds of a client's `key_cache`. Below them, a confirmation would be too old when it arrives.
pub(crate) const STALENESS: RangeInclusive<Duration> =
    Duration::from_secs(1)..=Duration::from_secs(3600);

/// The pauses between questions that fit into that staleness: one to ask, one to review, and one for
/// the round trips.
pub(crate) const PAUSES_PER_STALENESS: u32 = 3;

/// The time after which a key that too few nodes have confirmed is stale. It outlasts a restart of
/// the coordinators.
pub(crate) const STALE_AFTER: Duration = Duration::from_secs(30);

/// With longer pauses between refreshes, that time is this many of them.
pub(crate) const STALE_PAUSES: u32 = 6;

/// The longest pause between two reviews of up to 5,000 cached keys, which read memory only.
pub(crate) const REVIEW_PAUSE: Duration = Duration::from_secs(1);

/// The shortest such pause for each cached key. Callers wait while the cache is reviewed.
pub(crate) const REVIEW_PAUSE_PER_KEY: Duration = Duration::from_micros(200);

/// The longest pause between lookups of a change that too few nodes claim.
pub(crate) const LONGEST_NEWS_RETRY: Duration = Duration::from_secs(3600);

/// In a fuller cache, a key that nobody has used for this long is dropped.
pub(crate) const KEY_IDLE: Duration = Duration::from_secs(15 * 60);

/// The pause between two looks at a key's grants, if no news tell of their changes.
pub(crate) const GRANT_CHECK: Duration = Duration::from_secs(600);
