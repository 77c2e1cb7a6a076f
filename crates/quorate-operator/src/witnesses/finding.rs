//! The problems that a verification of logs can find.

use quorate_quorum::OutsideError;
use quorate_types::NodeIndex;
use quorate_witness::{Evidence, Flaw};
use std::{fmt, ops::Range};

/// A problem with one node's log.
#[derive(Debug)]
#[non_exhaustive]
pub struct LogFinding {
    /// The node whose log it concerns. [`Problem::blames_node`] returns whether it is at fault.
    pub node: NodeIndex,
    /// The problem.
    pub problem: Problem,
}

/// A defect of a log, or a gap in its verification. It prints as the end of a sentence that begins
/// with the node's name.
#[derive(Debug)]
#[non_exhaustive]
pub enum Problem {
    /// The node has rewound or forked its log, as anyone can verify.
    Convicted(Box<Evidence>),
    /// A fresh checkpoint is shorter than this earlier size, but the node signed no proof of that.
    Shortened(u64),
    /// Entries have a flaw.
    Entries {
        /// The flaw that they share.
        flaw: Flaw,
        /// The number of entries.
        count: u64,
        /// The indices of the first ten.
        first: Vec<u64>,
    },
    /// No fresh checkpoint has arrived, for this reason.
    Withheld(String),
    /// The node shows its checkpoint directly, but no coordinator has relayed it, for this reason.
    NotRelayed(String),
    /// Most witnesses have not cosigned this number of entries, although a sweep was requested.
    Unwitnessed(u64),
    /// The node's testimony about its peers is missing, for this reason.
    Silent(String),
    /// A range of entries could not be read.
    Unread(Range<u64>, String),
    /// The node archived these entries before they were checked.
    Archived(Range<u64>),
    /// The outside witness of this name has not cosigned the log.
    Outside(String, OutsideError),
}

impl Problem {
    /// Returns a constant word for programs.
    #[must_use]
    pub fn word(&self) -> &'static str {
        match self {
            Self::Convicted(evidence) => evidence.word(),
            Self::Shortened(_) => "rewound",
            Self::Entries { flaw, .. } => flaw.word(),
            Self::Withheld(_) => "withheld",
            Self::NotRelayed(_) => "not-relayed",
            Self::Unwitnessed(_) => "unwitnessed",
            Self::Silent(_) => "silent",
            Self::Unread(..) => "unread",
            Self::Archived(_) => "archived",
            Self::Outside(_, OutsideError::Disputed(_)) => "disputed",
            Self::Outside(..) => "outside-witness",
        }
    }

    /// Returns whether the node's own signatures show the problem. An outage or a coordinator can
    /// cause all others.
    #[must_use]
    pub fn blames_node(&self) -> bool {
        match self {
            Self::Convicted(_) | Self::Shortened(_) => true,
            Self::Entries { flaw, .. } => *flaw != Flaw::Unreadable,
            _ => false,
        }
    }
}

impl fmt::Display for Problem {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Convicted(evidence) => write!(f, "{evidence}"),
            Self::Shortened(size) => write!(f, "has REWOUND its log, which had {size} entries"),
            Self::Entries { flaw, count, first } => {
                let first: Vec<String> = first.iter().map(u64::to_string).collect();
                let entries = if *count == 1 { "entry that is" } else { "entries that are" };
                // `first` has only the first few indices, and `count` the total.
                let ellipsis = if *count > first.len() as u64 { ", …" } else { "" };
                write!(
                    f,
                    "has {count} {entries} {} (at {}{ellipsis})",
                    flaw.as_str(),
                    first.join(", ")
                )
            }
            Self::Withheld(reason) => {
                write!(f, "is down, or its checkpoint is WITHHELD ({reason})")
            }
            Self::NotRelayed(reason) => {
                write!(f, "shows its checkpoint directly, but NO COORDINATOR RELAYS it ({reason})")
            }
            Self::Unwitnessed(size) => {
                write!(f, "has {size} entries, but most witnesses have cosigned fewer")
            }
            Self::Silent(reason) => write!(f, "gave no testimony about its peers ({reason})"),
            // The ranges exclude their end, but the text names the last entry.
            Self::Unread(Range { start, end }, reason) => {
                write!(
                    f,
                    "has entries {start} to {} that were not read ({reason})",
                    end.saturating_sub(1)
                )
            }
            Self::Archived(Range { start, end }) => {
                write!(
                    f,
                    "archived entries {start} to {} before they were checked",
                    end.saturating_sub(1)
                )
            }
            Self::Outside(name, error) => write!(f, "is not cosigned by {name}, which {error}"),
        }
    }
}
