//! The errors of a home directory.

use crate::disk::file::FileError;
use quorate_types::{CodecError, KeyFileError, RosterError};
use std::path::PathBuf;
use thiserror::Error;

/// The reason for which a home directory is unusable.
#[derive(Debug, Error)]
pub enum HomeError {
    /// The directory is not a home.
    #[error(
        "{0} is no home directory (it has no {CONFIG}); name another with --home, or make one \
         with `quorate client keygen` or `quorate cluster init`"
    )]
    Absent(PathBuf),
    /// The directory is a home already.
    #[error("{0} is a home directory already; nothing was changed")]
    Exists(PathBuf),
    /// A file of the home is missing.
    #[error("{path} is missing; {hint}")]
    Missing {
        /// The path of the missing file.
        path: PathBuf,
        /// Advice on how to get the file.
        hint: &'static str,
    },
    /// A file cannot be read or written.
    #[error(transparent)]
    File(#[from] FileError),
    /// Other users can read the identity key, and this user can change that.
    #[error("{path} may be read by others (mode {mode:03o}); run: chmod 600 {path}")]
    Permissions {
        /// The path of the identity key.
        path: PathBuf,
        /// The file's permission bits.
        mode: u32,
    },
    /// The configuration does not parse.
    #[error("{path}: {error}")]
    Config {
        /// The path of the configuration.
        path: PathBuf,
        /// The position and description of the mistake.
        error: String,
    },
    /// A file is damaged.
    #[error("{path}: {error}")]
    Format {
        /// The path of the damaged file.
        path: PathBuf,
        /// The defect in the file's content.
        error: CodecError,
    },
    /// The roster chain belongs to another cluster, or does not verify.
    #[error("{path}: {error}")]
    Roster {
        /// The path of the chain or bundle.
        path: PathBuf,
        /// The check that failed.
        error: RosterError,
    },
    /// The identity key does not open.
    #[error("{path}: {error}")]
    Identity {
        /// The path of the identity key.
        path: PathBuf,
        /// The cause, such as a wrong passphrase.
        error: KeyFileError,
    },
}

impl HomeError {
    /// Returns whether a file failed verification, as opposed to being missing or malformed.
    pub(crate) fn is_verification(&self) -> bool {
        matches!(self, Self::Roster { .. })
    }
}

/// The file whose presence makes a directory a home.
pub(crate) const CONFIG: &str = "quorate.toml";
