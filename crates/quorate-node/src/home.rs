//! Files of a node's home: written once, for the owner only, durable before anyone relies
//! on them.

use std::{
    fs::{self, DirBuilder, File, OpenOptions},
    io::{self, Read, Write},
    os::unix::fs::{DirBuilderExt, OpenOptionsExt},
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
    fn io(action: &'static str, path: &Path) -> impl FnOnce(io::Error) -> Self {
        move |error| Self::Io { path: path.to_owned(), action, error }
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
    // Set the mode at creation, so that a secret is never readable by others in between.
    let opened = OpenOptions::new().write(true).create_new(true).mode(mode).open(path);
    let mut file = opened.map_err(|error| match error.kind() {
        io::ErrorKind::AlreadyExists => HomeError::Exists { path: path.to_owned() },
        _ => HomeError::io("make", path)(error),
    })?;
    file.write_all(bytes).and_then(|()| file.sync_all()).map_err(HomeError::io("write", path))?;
    // Syncing the file does not sync its directory entry, which a power cut could still lose.
    sync_dir(path)
}

/// Makes a file's name durable.
fn sync_dir(path: &Path) -> Result<(), HomeError> {
    // The parent of a bare file name is the empty path, which cannot be opened.
    let dir = path.parent().filter(|p| !p.as_os_str().is_empty()).unwrap_or(Path::new("."));
    File::open(dir).and_then(|d| d.sync_all()).map_err(HomeError::io("sync", dir))
}

/// Replaces a file atomically, and makes its content and name durable.
pub(crate) fn replace(path: &Path, bytes: &[u8], mode: u32) -> Result<(), HomeError> {
    let mut name = path.file_name().unwrap_or_default().to_owned();
    name.push(".new");
    let temporary = path.with_file_name(name);
    match fs::remove_file(&temporary) {
        Ok(()) => {} // Left by an interrupted attempt.
        Err(error) if error.kind() == io::ErrorKind::NotFound => {}
        Err(error) => return Err(HomeError::io("remove", &temporary)(error)),
    }
    write_new(&temporary, bytes, mode)?;
    // The content is durable by now, so a crash leaves either the old file or the new one.
    fs::rename(&temporary, path).map_err(HomeError::io("replace", path))?;
    sync_dir(path)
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
