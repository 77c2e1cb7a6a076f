//! The reasons for which the order of a new version cannot be drafted.

use crate::error::Error;
use quorate_crypto::MAX_COMMITTEE;
use quorate_types::{KeyName, OrderError, layer::MAX_LAYERED_COMMITTEE, order::MAX_VERSIONS};
use thiserror::Error;

/// The failures that a client's proposal shares with an operator's draft. `AdminError` documents them.
#[doc(hidden)]
#[derive(Debug, Error)]
pub enum DraftError {
    #[error(transparent)]
    Call(#[from] Error),
    #[error("{0}")]
    Invalid(String),
    #[error("a committee has at most {MAX_COMMITTEE} members, and the roster has {0} nodes")]
    TooManyNodes(usize),
    #[error("node {0} is not in the roster; it has {1:?}")]
    UnknownNode(u16, Vec<u16>),
    #[error("at most {most} members may be absent for {t} of {n}")]
    Absent { most: u16, t: u16, n: u16 },
    #[error(
        "a hybrid key is shared among at most {MAX_LAYERED_COMMITTEE} nodes, and among more than \
         its threshold, not {t} of {n}: {}",
        size_advice(*.n)
    )]
    HybridSize { t: u16, n: usize },
    #[error("key {0} was lost in a recovery, and may return: give the new key another name")]
    LostName(KeyName),
    #[error("a key has at most {MAX_VERSIONS} versions: make another key")]
    TooManyVersions,
}

impl From<DraftError> for Error {
    fn from(error: DraftError) -> Self {
        match error {
            DraftError::Call(error) => error,
            // Nodes would refuse such an order for the same reason.
            DraftError::UnknownNode(..) | DraftError::TooManyVersions => {
                OrderError::Rule(error.to_string()).into()
            }
            _ => Self::Invalid(error.to_string()),
        }
    }
}

/// Names the way out for a committee of `n` that cannot be hybrid.
fn size_advice(n: usize) -> &'static str {
    if n > MAX_LAYERED_COMMITTEE {
        "choose fewer nodes"
    } else {
        "add a node, or lower the threshold"
    }
}
