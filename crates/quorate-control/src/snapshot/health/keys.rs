//! Facts about keys, their schedules and their backup.

use quorate_recovery::Papers;
use quorate_types::{Committee, Hash, KeyName, Millis, NodeIndex};

/// A key that is not destroyed.
#[derive(Clone, Debug, Default)]
pub struct KeyHealth {
    pub name: String,
    /// The versions that should be served, ascending; none if its creation has not finished.
    pub versions: Vec<Shares>,
    pub is_hybrid: bool,
    /// The nodes that the newest version needs to wrap.
    pub wrap_quorum: usize,
    pub is_disabled: bool,
    /// Whether a recovery has disabled it, and no operator has decided since.
    pub is_on_hold: bool,
    /// Whether some version has no grant that anybody could use.
    pub is_ungranted: bool,
    pub allows_first_engine: bool,
    /// The end of the grant that expires next.
    pub grants_end: Option<Millis>,
    pub deletion: Option<Millis>,
    /// The earliest deletion of a single version.
    pub version_deletion: Option<Millis>,
}

/// The holders of one version.
#[derive(Clone, Debug, Default)]
pub struct Shares {
    pub version: u32,
    pub threshold: usize,
    /// The members that hold a share, and can serve it now.
    pub serving: Vec<u32>,
    /// The other members.
    pub missing: Vec<u32>,
}

impl KeyHealth {
    /// Returns whether fewer nodes serve some version than its threshold.
    #[must_use]
    pub fn is_unavailable(&self) -> bool {
        self.versions.iter().any(|shares| shares.spare().is_none())
    }
}

impl Shares {
    /// Returns the number of nodes that may still fail; `None` below the threshold.
    #[must_use]
    pub fn spare(&self) -> Option<usize> {
        self.serving.len().checked_sub(self.threshold)
    }

    /// Returns the whole committee.
    pub fn members(&self) -> impl Iterator<Item = u32> {
        self.serving.iter().chain(&self.missing).copied()
    }
}

/// Two orders that block their chain at one node.
#[derive(Clone, Debug)]
pub struct Fork {
    pub node: NodeIndex,
    /// `None` for the chain of orders about clients.
    pub key: Option<KeyName>,
    /// The order that the node has applied, and the one that it has refused.
    pub orders: [Hash; 2],
}

/// A schedule that runs out soon, or has run out.
#[derive(Clone, Debug)]
pub struct ScheduleEnd {
    pub key: KeyName,
    /// Whether it creates versions. Otherwise it refreshes shares.
    pub is_rotation: bool,
    pub is_over: bool,
}

/// Something that has not followed a reshare.
#[derive(Clone, Debug)]
pub enum Misplaced {
    /// Keys that were created on a node while others were ordered off it.
    Keys { node: NodeIndex, keys: Vec<String> },
    /// A node that holds no key since a reshare, on which mandates may still create some.
    Drained(NodeIndex),
    /// A key that has moved to a committee which its mandate lacks.
    Mandate { prefix: KeyName, key: KeyName, committee: Committee },
}

/// What nodes and a coordinator report about the backup.
#[derive(Clone, Debug, Default)]
pub struct BackupHealth {
    /// The backup orders and the custodians' notes.
    pub papers: Papers,
    /// Whether any node lists an order or a note, also one that it has not supplied.
    pub is_mentioned: bool,
    /// The nodes that do not obey the newest order.
    pub disobeying: Vec<NodeIndex>,
    /// The nodes that still have the receiving key of a recovery.
    pub receiving: Vec<NodeIndex>,
    /// A coordinator's report, if it is about the newest order.
    pub store: Option<BackupStore>,
}

/// A coordinator's unverified count of key versions in its backup directory.
#[derive(Clone, Debug, Default)]
pub struct BackupStore {
    pub covered: u64,
    pub backed_up: u64,
    pub uncovered: u64,
    /// Some of the covered versions without a backup, as `KEY@VERSION`.
    pub missing: Vec<String>,
    pub complete_at: Option<Millis>,
    pub problem: Option<String>,
}
