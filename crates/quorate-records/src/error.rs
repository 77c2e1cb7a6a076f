//! The reasons why a store does not answer. None of them means that a record is absent.

use std::{fmt::Display, io, path::Path};

/// A failure of a store. Its text names the store, and no secret.
#[derive(Clone, Debug, thiserror::Error)]
#[non_exhaustive]
pub enum Error {
    /// A setting is wrong.
    #[error("{0}")]
    Setting(String),
    /// The database or the quorum does not answer at present.
    #[error("{0}")]
    Away(String),
    /// The place has no store, another one, or an older state.
    #[error("{0}")]
    Lost(String),
    /// The folder has never existed, and cannot be made.
    #[error("{0}")]
    Uncreated(String),
    /// A record was altered, or cannot be read or written.
    #[error("{0}")]
    Damaged(String),
}

impl Error {
    pub(crate) fn io(path: &Path, error: &io::Error) -> Self {
        Self::Damaged(format!("{}: {error}", path.display()))
    }

    pub(crate) fn damaged(place: impl Display, reason: impl Display) -> Self {
        Self::Damaged(format!("{place}: {reason}"))
    }
}
