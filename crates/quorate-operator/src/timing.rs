//! The time limits and pauses of operators' calls, each with its reason.

use quorate_types::Millis;
use std::time::Duration;

/// The limit for one answer. A person has to find and touch a key, or type a PIN.
pub(crate) const AGENT_TIMEOUT: Duration = Duration::from_secs(60);

/// The wait after which the person is told to touch the key. A key that needs no touch is faster.
pub(crate) const AGENT_HINT: Duration = Duration::from_secs(1);

/// One call for a proof of shares, in which a node rereads its store.
pub(crate) const SHARE_PROOF_TIMEOUT: Duration = Duration::from_secs(50);

/// The time for which a command's checks use the value that its draft has read. A signer who takes
/// longer has it read again.
pub(crate) const VALUE_LIFETIME: Duration = Duration::from_secs(1);

/// The limit for collecting the shares of an export, which waits for more nodes than a quorum.
pub(crate) const EXPORT_TIMEOUT: Duration = Duration::from_secs(20);

/// The time for a coordinator's sweep of log checkpoints, whose steps each wait for silent nodes.
pub(crate) const SWEEP_TIMEOUT: Duration = Duration::from_secs(40);

/// The limit for exchanging roster chains with all nodes at once. A lost node costs this long.
pub(crate) const ROSTER_EXCHANGE_TIMEOUT: Duration = Duration::from_secs(5);

/// The limit for one call of a report about backups. A node that hangs delays the report this long.
pub(crate) const ACCOUNT_CALL_TIMEOUT: Duration = Duration::from_secs(3);

/// The limit for all those calls, so that a node cannot prolong them by listing further papers.
pub(crate) const ACCOUNT_TIMEOUT: Duration = Duration::from_secs(10);

/// The time in which nodes must find their oldest share, or open renewals. They read each key for it.
pub(crate) const SHARE_AGE_TIMEOUT: Duration = Duration::from_secs(10);

/// The default time after which a generation's seeds are due, and so how long a deleted key stays
/// in a backup.
pub(crate) const GENERATION_LIFE: Duration = Duration::from_secs(365 * 86_400);

/// The time between two questions about a running pass.
pub(crate) const BACKUP_POLL_INTERVAL: Duration = Duration::from_millis(250);

/// The longest wait for a pass that backs up no further version. It also reads every order.
pub(crate) const BACKUP_STALL: Duration = Duration::from_secs(300);

/// The longest wait for a pass that advances, so that a scheduled fetch always ends.
pub(crate) const BACKUP_WAIT: Duration = Duration::from_secs(2 * 3600);

/// The limit for copying one file of a backup. It allows for megabytes over a slow line.
pub(crate) const BACKUP_READ_TIMEOUT: Duration = Duration::from_secs(300);

/// The limit for reading everything from the parties that still answer. Ten thousand keys need a
/// fraction of it, and a party that answers ever so slowly must not hold up a plan.
pub(crate) const SURVIVORS_TIMEOUT: Duration = Duration::from_secs(180);

/// The time in which new nodes must take roster and seal and leave quarantine. A coordinator needs a
/// few visits for that.
pub(crate) const NEW_NODES_TIMEOUT: Duration = Duration::from_secs(45);

/// The time for which a run waits for nodes that it may go without.
pub(crate) const NEW_NODES_GRACE: Duration = Duration::from_secs(10);

/// The time between two looks at the new nodes.
pub(crate) const NEW_NODES_POLL_INTERVAL: Duration = Duration::from_millis(250);

/// The pauses before a call to a silent or busy new node is repeated. After them the run goes on
/// without the node, since each of hundreds of batches would wait as long.
pub(crate) const RECOVERY_RETRY_PAUSES: [Duration; 3] =
    [Duration::from_millis(200), Duration::from_secs(1), Duration::from_secs(2)];

/// The notice that is given before a grant expires. Several operators may have to sign the
/// renewal, and some may be on holiday.
pub const GRANT_EXPIRY_NOTICE: Duration = Duration::from_secs(30 * 86_400);

/// The time before which an expiring grant is reported.
#[must_use]
pub fn notice_horizon(now: Millis) -> Millis {
    now.plus(GRANT_EXPIRY_NOTICE.as_secs() * 1000)
}

/// The time for a direct question about cooling-off to a node for which no coordinator answers.
pub(crate) const COOLING_DETOUR: Duration = Duration::from_secs(2);

/// The time for a look at the rules about cooling-off, which only a warning needs.
pub(crate) const COOLING_LOOKUP: Duration = Duration::from_secs(1);

/// The wait for a node while a veto looks for its order. One node that hangs must not delay a veto.
pub(crate) const VETO_PATIENCE: Duration = Duration::from_secs(1);

/// Limit on reading earlier orders to explain one that awaits signatures. Without them it is still
/// shown completely.
pub(crate) const EXPLANATION_TIMEOUT: Duration = Duration::from_secs(15);

/// The longest that a signer waits to learn who loses what. It outlasts the wait for a node that
/// hangs, [`BOARD_TIMEOUT`](quorate_sdk::internal::BOARD_TIMEOUT) and [`COOLING_DETOUR`], so that one
/// such node hides nothing.
pub(crate) const CONSEQUENCE_LOOKUP: Duration = Duration::from_secs(8);

/// The longest that a signer waits for the replay of logged requests.
pub(crate) const REPLAY_LIMIT: Duration = Duration::from_secs(4);

/// The time for which a watch waits for the board, so that a node that hangs delays no use for long.
pub(crate) const FEED_PATIENCE: Duration = Duration::from_millis(300);

/// The least time between a watch's readings of the board, also in a flood of uses.
pub(crate) const FEED_PAUSE: Duration = Duration::from_secs(1);

/// The time after which a watch lists ended postings again: one can come and go between two readings.
pub(crate) const FEED_ENDED_PAUSE: Duration = Duration::from_secs(30);

/// The longest that a draft waits to learn whether the cluster requires hybrid keys.
pub(crate) const RULE_LOOKUP: Duration = Duration::from_secs(3);
