//! Small files: bounded reads, and replacement that leaves the old or new content after a crash.

pub mod target;

pub use target::Target;

use quorate_host::{
    durable,
    readers::{self, Method, create_for_state},
};
use quorate_types::text;
use std::{
    fs::{self, File},
    io::{self, Read, Write},
    path::{Path, PathBuf},
};
use thiserror::Error;
use zeroize::Zeroizing;

/// The reason for which a file cannot be used.
#[derive(Debug, Error)]
pub enum FileError {
    /// A system call failed, or the file is not text.
    #[error("{path}: {error}")]
    Io {
        /// The path of the file.
        path: PathBuf,
        /// The cause of the failure.
        error: io::Error,
    },
    /// The file exceeds the limit for its kind.
    #[error("{path} is larger than {max} bytes; is it the right file?")]
    TooLarge {
        /// The path of the file.
        path: PathBuf,
        /// The limit in bytes.
        max: u64,
    },
}

impl FileError {
    fn at(path: &Path) -> impl FnOnce(io::Error) -> Self {
        let path = path.to_owned();
        move |error| Self::Io { path, error }
    }
}

/// Reads a file like [`read_text`]; `None` if the file does not exist.
pub fn read(path: &Path, max: u64) -> Result<Option<Zeroizing<String>>, FileError> {
    match read_text(path, max) {
        Ok(text) => Ok(Some(text)),
        Err(FileError::Io { error, .. }) if error.kind() == io::ErrorKind::NotFound => Ok(None),
        Err(error) => Err(error),
    }
}

/// Reads a file or FIFO of at most `max` bytes, in UTF-8 or UTF-16, and drops a byte-order mark.
///
/// # Errors
/// [`FileError`].
pub fn read_text(path: &Path, max: u64) -> Result<Zeroizing<String>, FileError> {
    let file = File::open(path).map_err(FileError::at(path))?;
    let length = file.metadata().map_err(FileError::at(path))?.len();
    let too_large = || FileError::TooLarge { path: path.to_owned(), max };
    if length > max {
        return Err(too_large());
    }
    // Allocate once, since a growing buffer would leave copies of a secret in freed memory.
    let capacity = usize::try_from(length).unwrap_or(usize::MAX).saturating_add(1);
    let mut bytes = Zeroizing::new(Vec::with_capacity(capacity));
    file.take(max + 1).read_to_end(&mut bytes).map_err(FileError::at(path))?;
    // A FIFO reports no length, and a file may have grown since the check above.
    if bytes.len() as u64 > max {
        return Err(too_large());
    }
    let text = text::decode(&bytes).map_err(|e| FileError::at(path)(e.into()))?;
    Ok(Zeroizing::new(text))
}

/// Replaces a file atomically: writes a temporary file, syncs and renames it, and syncs the
/// directory. A crash leaves the old or the new content. Among concurrent writers one wins.
///
/// Symbolic links are followed, and a device or FIFO is written into. Unless `mode` is private, an
/// existing file keeps its permissions and its ACL, and its owner and group as far as this user can
/// set them; nobody else gains access. A file that cannot be renamed over is overwritten in place;
/// if that fails halfway, the error names the complete copy.
///
/// # Errors
/// [`FileError`].
pub fn replace(path: &Path, bytes: &[u8], mode: u32) -> Result<(), FileError> {
    let create = |new: &Path, old: &Path| Ok((create_for_state(new, old, mode)?, Method::Rename));
    // A secret must not inherit the wider permissions of the file that it is copied into.
    let copy = if mode & 0o077 == 0 { target::overwrite } else { target::copy_into };
    replace_with(path, bytes, create, copy)
}

/// Replaces a file that the user has named: it keeps all its readers, or stays as it is. `mode` is
/// for a new file. Not a stable interface.
///
/// # Errors
/// [`FileError`].
#[doc(hidden)]
pub fn replace_output(path: &Path, bytes: &[u8], mode: u32) -> Result<(), FileError> {
    let create = |new: &Path, old: &Path| {
        let file = durable::create(new, if old.exists() { readers::PRIVATE } else { mode })?;
        readers::prepare(&file, old).map(|method| (file, method))
    };
    replace_with(path, bytes, create, target::copy_into)
}

fn replace_with(
    path: &Path,
    bytes: &[u8],
    create: impl FnOnce(&Path, &Path) -> io::Result<(File, Method)>,
    copy: fn(&Path, &Path) -> io::Result<()>,
) -> Result<(), FileError> {
    let target = Target::from_path(path).map_err(FileError::at(path))?;
    let Target::File { path, .. } = target else {
        // A rename would replace the device or FIFO itself.
        let into = target::open_other(path);
        return into.and_then(|mut into| into.write_all(bytes)).map_err(FileError::at(path));
    };
    let path = path.as_path();
    // The temporary file is in the same folder, since a rename cannot cross file systems.
    let new = target::beside(path, ".", ".tmp");
    let renamed = create(&new, path)
        .and_then(|(mut file, method)| {
            file.write_all(bytes)?;
            // Without this sync, a power cut after the rename could leave an empty file.
            file.sync_all()?;
            Ok(method == Method::Rename && target::rename(&new, path)?)
        })
        .inspect_err(|_| drop(fs::remove_file(&new)))
        .map_err(FileError::at(path))?;
    if !renamed {
        copy(&new, path).map_err(FileError::at(path))?;
    }
    // The rename is durable only once the directory is synced.
    durable::sync_name(path).map_err(FileError::at(path))
}

/// Creates a directory that only its owner can enter.
pub fn private_dir(path: &Path) -> Result<(), FileError> {
    let mut builder = fs::DirBuilder::new();
    builder.recursive(true);
    #[cfg(unix)]
    std::os::unix::fs::DirBuilderExt::mode(&mut builder, 0o700);
    builder.create(path).map_err(FileError::at(path))
}

/// Returns the permission bits if others can open the file and this user can change that.
///
/// # Errors
/// Fails also if others can open the file and only another user can change that.
#[cfg(unix)]
pub(crate) fn open_to_others(path: &Path) -> Result<Option<u32>, FileError> {
    let file = match File::open(path) {
        Ok(file) => file,
        Err(e) if e.kind() == io::ErrorKind::NotFound => return Ok(None),
        Err(e) => return Err(FileError::at(path)(e)),
    };
    match quorate_host::exposure(&file).map_err(FileError::at(path))? {
        None => Ok(None),
        // The mask keeps the bits for owner, group and others.
        Some(exposed) if exposed.is_ours() => Ok(Some(exposed.mode & 0o777)),
        Some(exposed) => {
            let error = io::Error::new(io::ErrorKind::PermissionDenied, exposed.to_string());
            Err(FileError::at(path)(error))
        }
    }
}

#[cfg(not(unix))]
pub(crate) fn open_to_others(_path: &Path) -> Result<Option<u32>, FileError> {
    Ok(None)
}

/// Returns whether an error indicates a read-only mount or another user's folder.
pub(crate) fn is_read_only(error: &FileError) -> bool {
    let kinds = [io::ErrorKind::ReadOnlyFilesystem, io::ErrorKind::PermissionDenied];
    matches!(error, FileError::Io { error, .. } if kinds.contains(&error.kind()))
}

/// Returns whether an error indicates a full disk, or a used-up quota on it.
pub(crate) fn is_full(error: &FileError) -> bool {
    let kinds = [io::ErrorKind::StorageFull, io::ErrorKind::QuotaExceeded];
    matches!(error, FileError::Io { error, .. } if kinds.contains(&error.kind()))
}

/// Checks that a folder takes a new file with some content. Leaves nothing in it.
pub(crate) fn probe(dir: &Path) -> Result<(), FileError> {
    private_dir(dir)?;
    let path = target::beside(&dir.join("probe"), ".", ".tmp");
    let mut file = durable::create(&path, 0o600).map_err(FileError::at(dir))?;
    // Without a name, the file is gone even if the process dies while it writes.
    fs::remove_file(&path).and_then(|()| file.write_all(&PROBE)).map_err(FileError::at(dir))
}

/// Several blocks, since some file systems keep a small file in its inode.
static PROBE: [u8; 16_384] = [0; 16_384];

#[cfg(test)]
mod tests {
    use super::*;

    #[cfg(unix)]
    #[test]
    fn links_stay_and_modes_are_kept() {
        use std::os::unix::fs::{MetadataExt, PermissionsExt, symlink};
        let dir = tempfile::tempdir().unwrap();
        let at = |name: &str| dir.path().join(name);
        fs::write(at("file"), "old").unwrap();
        fs::set_permissions(at("file"), fs::Permissions::from_mode(0o640)).unwrap();
        symlink("file", at("link")).unwrap();
        symlink("new", at("dangling")).unwrap();
        replace(&at("link"), b"1", 0o644).unwrap();
        replace(&at("dangling"), b"2", 0o600).unwrap();
        assert_eq!(fs::read(at("file")).unwrap(), b"1");
        assert_eq!(fs::read(at("new")).unwrap(), b"2");
        assert!(at("link").is_symlink() && at("dangling").is_symlink());
        let mode = |name: &str| fs::metadata(at(name)).unwrap().mode() & 0o777;
        assert_eq!((mode("file"), mode("new")), (0o640, 0o600));
        // A private mode overrides the old permissions.
        replace(&at("file"), b"3", 0o600).unwrap();
        assert_eq!(mode("file"), 0o600);
        // Both hard links show the new content, and a secret is private under both.
        fs::hard_link(at("file"), at("twin")).unwrap();
        replace(&at("twin"), b"4", 0o644).unwrap();
        assert_eq!(fs::read(at("file")).unwrap(), b"4");
        fs::set_permissions(at("twin"), fs::Permissions::from_mode(0o644)).unwrap();
        replace(&at("twin"), b"secret", 0o600).unwrap();
        assert_eq!((fs::read(at("file")).unwrap(), mode("file")), (b"secret".to_vec(), 0o600));
        assert_eq!(fs::read_dir(dir.path()).unwrap().count(), 5, "something is left beside it");
    }

    /// A FIFO represents all special files, which are never replaced.
    #[cfg(unix)]
    #[test]
    fn a_fifo_is_written_into() {
        use std::os::unix::fs::FileTypeExt;
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("fifo");
        assert!(std::process::Command::new("mkfifo").arg(&path).status().unwrap().success());
        let reader = std::thread::spawn({
            let path = path.clone();
            move || fs::read(path).unwrap()
        });
        replace(&path, b"through", 0o644).unwrap();
        assert!(fs::metadata(&path).unwrap().file_type().is_fifo());
        assert_eq!(reader.join().unwrap(), b"through");
    }

    #[test]
    fn concurrent_replacements_leave_one_whole_file() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("pin");
        std::thread::scope(|scope| {
            for thread in 0..8u8 {
                let path = &path;
                scope.spawn(move || {
                    for _ in 0..30 {
                        replace(path, &[thread; 4096], 0o644).unwrap();
                    }
                });
            }
        });
        let bytes = fs::read(&path).unwrap();
        assert!(bytes.len() == 4096 && bytes.iter().all(|b| *b == bytes[0]));
        assert_eq!(fs::read_dir(dir.path()).unwrap().count(), 1, "something is left beside it");
    }
}
