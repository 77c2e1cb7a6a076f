//! Files whose content and name survive a power cut.
//!
//! A mode has the permission bits of a new file. Platforms other than Unix ignore it.

use crate::readers::create_for_state;
use std::{
    fs::{self, File, OpenOptions},
    io::{self, Write},
    path::{Path, PathBuf},
};

/// A system call that failed on the way to a durable file.
#[derive(Debug)]
pub struct Error {
    /// The operation, as a verb for "cannot …".
    pub action: &'static str,
    /// The file or folder of the operation.
    pub path: PathBuf,
    /// The operating system's error.
    pub error: io::Error,
}

impl Error {
    fn at(action: &'static str, path: &Path) -> impl FnOnce(io::Error) -> Self {
        move |error| Self { action, path: path.to_owned(), error }
    }
}

impl From<Error> for io::Error {
    fn from(Error { path, error, .. }: Error) -> Self {
        Self::new(error.kind(), format!("{}: {error}", path.display()))
    }
}

/// Creates a file, and makes its content and name durable. Never overwrites.
///
/// # Errors
/// The failed step; its kind is `AlreadyExists` if the name is taken.
pub fn write_new(path: &Path, bytes: &[u8], mode: u32) -> Result<(), Error> {
    write_synced(create(path, mode), path, bytes)?;
    sync_name(path).map_err(Error::at("sync", folder(path)))
}

/// Replaces a file that has one writer at a time. A crash leaves the old content or the new.
///
/// The temporary file is `NAME.new`, so the next attempt removes what a crash has left of it.
/// The file keeps its permissions, as [`create_for_state`] says.
///
/// # Errors
/// The failed step.
pub fn replace(path: &Path, bytes: &[u8], mode: u32) -> Result<(), Error> {
    let mut name = path.file_name().unwrap_or_default().to_owned();
    name.push(".new");
    let temporary = path.with_file_name(name);
    match fs::remove_file(&temporary) {
        Ok(()) => {}
        Err(error) if error.kind() == io::ErrorKind::NotFound => {}
        Err(error) => return Err(Error::at("remove", &temporary)(error)),
    }
    // The content is durable first, or a crash could leave the final name on an empty file.
    write_synced(create_for_state(&temporary, path, mode), &temporary, bytes)?;
    fs::rename(&temporary, path).map_err(Error::at("replace", path))?;
    sync_name(path).map_err(Error::at("sync", folder(path)))
}

/// Creates an empty file for writing. Never overwrites, and follows no link at this name.
///
/// # Errors
/// The error of the system call.
pub fn create(path: &Path, mode: u32) -> io::Result<File> {
    let mut options = OpenOptions::new();
    // The mode is set at creation, so a secret is never readable by others in between.
    #[cfg(unix)]
    std::os::unix::fs::OpenOptionsExt::mode(&mut options, mode);
    #[cfg(not(unix))]
    let _ = mode;
    options.write(true).create_new(true).open(path)
}

/// Makes the creation, renaming or removal of a name durable. Syncing the file does not do that.
///
/// # Errors
/// The error of the system call.
pub fn sync_name(path: &Path) -> io::Result<()> {
    File::open(folder(path))?.sync_all()
}

/// Creates a folder and those above it, with durable names.
///
/// # Errors
/// The error of the system call.
pub fn create_folder(path: &Path) -> io::Result<()> {
    if path.as_os_str().is_empty() || path.is_dir() {
        return Ok(());
    }
    path.parent().map_or(Ok(()), create_folder)?;
    fs::create_dir_all(path)?;
    sync_name(path)
}

fn write_synced(created: io::Result<File>, path: &Path, bytes: &[u8]) -> Result<(), Error> {
    let mut file = created.map_err(Error::at("make", path))?;
    file.write_all(bytes).and_then(|()| file.sync_all()).map_err(Error::at("write", path))
}

pub(crate) fn folder(path: &Path) -> &Path {
    // The parent of a bare file name is the empty path, which cannot be opened.
    path.parent().filter(|parent| !parent.as_os_str().is_empty()).unwrap_or(Path::new("."))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_new_file_never_overwrites() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("key");
        write_new(&path, b"first", 0o600).unwrap();
        let error = io::Error::from(write_new(&path, b"second", 0o600).unwrap_err());
        assert_eq!(error.kind(), io::ErrorKind::AlreadyExists);
        assert!(error.to_string().starts_with(&path.display().to_string()), "{error}");
        assert_eq!(fs::read(&path).unwrap(), b"first");
    }

    #[test]
    fn replacement_removes_what_a_crash_left() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("roster.json");
        fs::write(&path, "old").unwrap();
        fs::write(dir.path().join("roster.json.new"), "half").unwrap();
        replace(&path, b"new", 0o644).unwrap();
        assert_eq!(fs::read(&path).unwrap(), b"new");
        assert_eq!(fs::read_dir(dir.path()).unwrap().count(), 1);
    }

    #[test]
    fn a_bare_name_is_in_the_working_folder() {
        assert_eq!(folder(Path::new("key")), Path::new("."));
    }
}
