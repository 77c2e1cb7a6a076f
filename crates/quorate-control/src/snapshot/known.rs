//! Missing evidence, as values.

use quorate_crypto::PublicKey;
use quorate_types::{Hash, KeyName, Revised};
use std::fmt;
use thiserror::Error;

/// A part of a snapshot, or the reason for which it is missing.
pub type Known<T> = Result<T, Unknown>;

/// The reason for which a part is unknown.
#[derive(Clone, Debug, PartialEq, Eq, Error)]
pub enum Unknown {
    #[error("it was not requested")]
    OutOfScope,
    #[error("only operators may read it, and through a coordinator the clients named as readers")]
    Denied,
    #[error("only {answered} of {nodes} nodes answer, and most must")]
    TooFewNodes { answered: usize, nodes: usize },
    #[error("the nodes have orders that the coordinator does not list; try another coordinator")]
    Withheld,
    #[error("the nodes or the coordinator run an earlier release")]
    Unsupported,
    #[error("only a coordinator of the roster knows it, and none was asked")]
    Direct,
    #[error("{0} keys were examined; for all, run quorate share status")]
    CutOff(usize),
    /// The call failed or took too long. The text is only for people.
    #[error("{0}")]
    Failed(String),
}

/// A part of a snapshot that is observed as a whole.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Part {
    Clients,
    Groups,
    Keys,
    Rules,
    Approvals,
    Mandates,
    Freezes,
    Backup,
    Waiting,
    Proposals,
}

impl Part {
    pub const ALL: [Self; 10] = [
        Self::Clients,
        Self::Groups,
        Self::Keys,
        Self::Rules,
        Self::Approvals,
        Self::Mandates,
        Self::Freezes,
        Self::Backup,
        Self::Waiting,
        Self::Proposals,
    ];
}

impl fmt::Display for Part {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Clients => "clients",
            Self::Groups => "groups",
            Self::Keys => "keys",
            Self::Rules => "the cluster's rules",
            Self::Approvals => "rules about approvals",
            Self::Mandates => "mandates",
            Self::Freezes => "freezes",
            Self::Backup => "the backup order",
            Self::Waiting => "waiting orders",
            Self::Proposals => "proposed orders",
        })
    }
}

/// A point on which the nodes' answers prove too little. Each prevents "safe" and "no drift".
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Error)]
pub enum Doubt {
    #[error("the nodes that do not answer are enough to serve key {0} under other grants")]
    SilentQuorum(KeyName),
    /// The setting has rivals. Its next order ends the doubt.
    #[error("the nodes disagree about {}", describe(.0))]
    Disputed(Revised),
    #[error("{} could not be read", describe(.0))]
    Unread(Revised),
    #[error("too few nodes confirm the revocation of client {0}")]
    Revocation(PublicKey),
    /// Nodes list an order or a posting that nobody supplies, or only some enforce a rule.
    #[error("order {} may be in force, and too few nodes show it", .0.short())]
    Order(Hash),
}

fn describe(subject: &Revised) -> String {
    match subject {
        Revised::Access(key) => format!("the grants of key {key}"),
        Revised::KeyState(key) => format!("the state of key {key}"),
        Revised::Group(group) => format!("the members of group {group}"),
    }
}
