//! Facts about nodes and their identities.

use quorate_types::{
    CanaryState, KeyName, Millis, NodeIndex, PartyName, renewal_report::SeatingUse,
};

/// The status of a node.
#[derive(Clone, Debug, Default)]
pub struct Node {
    pub index: u32,
    pub name: String,
    pub outage: Option<Outage>,
    /// Whether an overdue schedule waits for it.
    pub is_overdue: bool,
    /// A fault in the node's or the coordinator's words, which are only shown.
    pub fault: Option<String>,
}

/// The reason for which a node serves nothing.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Outage {
    Offline,
    /// Its identity has two histories, which is permanent.
    Barred,
    /// A temporary reason, in the words that follow the node's name.
    Other(&'static str),
}

/// What a node has signed about its roster.
#[derive(Clone, Copy, Debug)]
pub struct Standing {
    /// Whether it has the newest roster and its seal.
    pub is_current: bool,
    /// Whether that seal has made it set orders or epochs aside.
    pub has_set_aside: bool,
}

/// The state of a node's canary.
#[derive(Clone, Copy, Debug)]
pub struct Canary {
    pub node: NodeIndex,
    pub state: CanaryState,
    pub expires_at: Option<Millis>,
}

/// What witnesses state about a node's audit log.
#[derive(Clone, Debug)]
pub struct Log {
    pub node: NodeIndex,
    /// The description of a verified proof that the log was rewound or forked.
    pub evidence: Option<String>,
    /// The witnesses that lack a fresh checkpoint.
    pub overdue_at: Vec<NodeIndex>,
}

/// The nodes' identities, and what their rotations have left to do.
#[derive(Clone, Debug, Default)]
pub struct Renewals {
    /// Each node, with the time at which its identity joined.
    pub identities: Vec<(PartyName, Millis)>,
    pub open: Vec<OpenRenewal>,
    /// The nodes whose former home can be erased, and still exists.
    pub unerased: Vec<PartyName>,
    /// The RSA keys that still have the additive shares which a recovery has restored.
    pub saved_pieces: Vec<KeyName>,
    pub fullest_seating: Option<SeatingUse>,
}

/// A former identity whose copies still count.
#[derive(Clone, Debug)]
pub struct OpenRenewal {
    pub name: PartyName,
    pub since: Millis,
    /// Whether only reports are missing, so that it may be closed in fact.
    pub is_unconfirmed: bool,
    /// A key that still has shares beside that identity.
    pub unmoved: Option<KeyName>,
    /// What is missing at which node, for people.
    pub lacking: String,
}

/// The clients that the refresh rule may lock out.
#[derive(Clone, Debug, Default)]
pub struct EarlierClients {
    pub has_any: bool,
    /// The last call that certainly came from an earlier release.
    pub last_certain_call: Option<Millis>,
    /// Their names, and the limits of the coordinators' knowledge, for people.
    pub summary: String,
}
