//! The errors of pins.

use crate::disk::file::FileError;
use quorate_types::CodecError;
use std::path::PathBuf;
use thiserror::Error;

/// The reason for which a pin cannot be read or stored.
#[derive(Debug, Error)]
pub enum PinError {
    /// The file cannot be read or written.
    #[error(transparent)]
    File(#[from] FileError),
    /// A pin file is damaged.
    #[error("{path}: {error}; if you know why, remove the file and the key is pinned anew")]
    Format {
        /// The path of the pin file.
        path: PathBuf,
        /// The defect in the file's content.
        error: CodecError,
    },
}
