//! Files of a node's home: written once, for the owner only, durable before anyone relies
//! on them.

use quorate_host::durable;
use std::{
    fs::{self, DirBuilder, File},
    io::{self, Read},
    os::unix::fs::{DirBuilderExt, PermissionsExt},
    path::{Path, PathBuf},
};
use thiserror::Error;

/// An error with a file in the node's home.
#[derive(Debug, Error)]
pub enum HomeError {
    /// The file exists already.
    #[error("{path} is there already and is never overwritten; name another home")]
    Exists {
        /// The path of the file.
        path: PathBuf,
    },
    /// The file is larger than any valid one.
    #[error("{path}: at most {max} bytes are read")]
    TooLarge {
        /// The path of the file.
        path: PathBuf,
        /// The limit in bytes.
        max: u64,
    },
    /// Other users can open a secret file that this user owns.
    #[error("{path}: others can open it (mode {mode:04o}): run chmod 0400 on it")]
    Mode {
        /// The path of the file.
        path: PathBuf,
        /// The file's permission bits.
        mode: u32,
    },
    /// The operating system refuses.
    #[error("cannot {action} {path}: {error}")]
    Io {
        /// The path of the file.
        path: PathBuf,
        /// The operation that failed.
        action: &'static str,
        /// The operating system's error.
        error: io::Error,
    },
}

impl HomeError {
    pub(crate) fn io(action: &'static str, path: &Path) -> impl FnOnce(io::Error) -> Self {
        move |error| Self::Io { path: path.to_owned(), action, error }
    }

    fn writing(durable::Error { action, path, error }: durable::Error) -> Self {
        match error.kind() {
            io::ErrorKind::AlreadyExists => Self::Exists { path },
            _ => Self::Io { path, action, error },
        }
    }
}

/// Creates a directory and its parents for the owner only, unless it exists.
pub(crate) fn make_dir(path: &Path) -> Result<(), HomeError> {
    DirBuilder::new().recursive(true).mode(0o700).create(path).map_err(HomeError::io("make", path))
}

/// Refuses a path that exists.
pub(crate) fn must_be_free(path: &Path) -> Result<(), HomeError> {
    // A dangling symbolic link counts as existing.
    match fs::symlink_metadata(path) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(()),
        Err(error) => Err(HomeError::io("look at", path)(error)),
        Ok(_) => Err(HomeError::Exists { path: path.to_owned() }),
    }
}

/// Creates a file and makes its content and name durable. Never overwrites.
pub(crate) fn write_new(path: &Path, bytes: &[u8], mode: u32) -> Result<(), HomeError> {
    durable::write_new(path, bytes, mode).map_err(HomeError::writing)
}

/// Replaces a file atomically, and makes its content and name durable.
pub(crate) fn replace(path: &Path, bytes: &[u8], mode: u32) -> Result<(), HomeError> {
    durable::replace(path, bytes, mode).map_err(HomeError::writing)
}

/// Overwrites and removes a file with a secret durably, if it exists.
pub(crate) fn shred(path: &Path) -> Result<(), HomeError> {
    let overwrite = || {
        let length = fs::metadata(path)?.len();
        // A key file is read-only.
        let mut file = File::options().write(true).open(path).or_else(|_| {
            fs::set_permissions(path, fs::Permissions::from_mode(0o600))?;
            File::options().write(true).open(path)
        })?;
        io::copy(&mut io::repeat(0).take(length), &mut file)?;
        file.sync_all()?;
        fs::remove_file(path)
    };
    let erased = match overwrite() {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(()),
        erased => erased,
    };
    erased.and_then(|()| durable::sync_name(path)).map_err(HomeError::io("erase", path))
}

/// Reads a file of at most `max` bytes.
pub(crate) fn read(path: &Path, max: u64) -> Result<Vec<u8>, HomeError> {
    let file = File::open(path).map_err(HomeError::io("open", path))?;
    read_from(file, path, max)
}

/// Reads a file like [`read`], but refuses one that others can open ([`quorate_host::exposure`]).
pub(crate) fn read_secret(path: &Path, max: u64) -> Result<zeroize::Zeroizing<Vec<u8>>, HomeError> {
    let file = File::open(path).map_err(HomeError::io("open", path))?;
    // Check the open file instead of the path, which could be swapped in between.
    match quorate_host::exposure(&file).map_err(HomeError::io("look at", path))? {
        None => {}
        Some(exposed) if exposed.is_ours() => {
            return Err(HomeError::Mode { path: path.to_owned(), mode: exposed.mode });
        }
        Some(exposed) => {
            let error = io::Error::new(io::ErrorKind::PermissionDenied, exposed.to_string());
            return Err(HomeError::io("use", path)(error));
        }
    }
    read_from(file, path, max).map(zeroize::Zeroizing::new)
}

/// Reads text in any encoding that editors save. Invalid bytes become replacement characters, which
/// every format refuses.
pub(crate) fn read_text(path: &Path, max: u64) -> Result<String, HomeError> {
    let bytes = read(path, max)?;
    let text = quorate_types::text::decode(&bytes);
    Ok(text.unwrap_or_else(|_| String::from_utf8_lossy(&bytes).into_owned()))
}

fn read_from(file: File, path: &Path, max: u64) -> Result<Vec<u8>, HomeError> {
    // A secret fits without growth, which would leave copies of it in freed memory.
    let mut bytes = Vec::with_capacity(64 * 1024);
    // One extra byte distinguishes a file at the limit from a larger one.
    file.take(max + 1).read_to_end(&mut bytes).map_err(HomeError::io("read", path))?;
    if bytes.len() as u64 > max {
        return Err(HomeError::TooLarge { path: path.to_owned(), max });
    }
    Ok(bytes)
}
