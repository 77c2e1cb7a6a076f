//! The destination of an output path, and the steps that replace a file there.

use quorate_host::durable;
use std::{
    fs::{self, File, Metadata, OpenOptions},
    io::{self, Read, Seek, SeekFrom},
    path::{Path, PathBuf},
};

/// The kind of file to which an output path leads.
#[derive(Debug)]
pub enum Target {
    /// A regular or absent file, which a complete new file replaces.
    File {
        /// The path after following all symbolic links.
        path: PathBuf,
        /// The metadata of the existing file, if there is one.
        old: Option<Metadata>,
    },
    /// A device, FIFO or socket, which is written into and never replaced.
    Other,
}

/// The most symbolic links that are followed, as in Linux.
const MAX_LINKS: usize = 40;

impl Target {
    /// Follows symbolic links, also to a file that does not exist yet.
    ///
    /// # Errors
    /// Fails for a directory, a loop of links, or a failed system call.
    pub fn from_path(path: &Path) -> io::Result<Self> {
        // These paths lead to a process's open files, which a rename cannot replace.
        let open_file = ["/dev/stdout", "/dev/stderr", "/dev/fd", "/proc"];
        let mut path = path.to_owned();
        // `canonicalize` would fail for a link whose destination does not exist yet.
        for _ in 0..MAX_LINKS {
            if open_file.iter().any(|prefix| path.starts_with(prefix)) {
                return Ok(Self::Other);
            }
            match fs::symlink_metadata(&path) {
                Err(error) if error.kind() == io::ErrorKind::NotFound => {
                    return Ok(Self::File { path, old: None });
                }
                Err(error) => return Err(error),
                Ok(found) if found.is_symlink() => {
                    let to = fs::read_link(&path)?;
                    // A relative link starts at the folder that contains it.
                    path = path.parent().unwrap_or(Path::new("")).join(to);
                }
                Ok(found) if found.is_file() => return Ok(Self::File { path, old: Some(found) }),
                Ok(found) if found.is_dir() => return Err(io::ErrorKind::IsADirectory.into()),
                Ok(_) => return Ok(Self::Other),
            }
        }
        Err(io::Error::other("links lead in a circle"))
    }
}

/// Returns a temporary name beside a file, with random digits between `before` and `after`.
#[must_use]
pub fn beside(path: &Path, before: &str, after: &str) -> PathBuf {
    let mut name = path.file_name().unwrap_or_default().to_owned();
    // A process id would not do: processes in two containers can have the same one.
    name.push(format!("{before}{:016x}{after}", rand::random::<u64>()));
    path.with_file_name(name)
}

/// Renames a new file over an old one. Returns `false` if the old one has hard links or is a mount
/// point, in which case the caller uses [`overwrite`].
///
/// # Errors
/// The error of the system call.
pub fn rename(new: &Path, old: &Path) -> io::Result<bool> {
    // After a rename, the other hard links would keep the old content.
    if has_other_names(old) {
        return Ok(false);
    }
    match fs::rename(new, old) {
        // Containers often mount single files, and the kernel refuses to replace those.
        Err(error) if error.kind() == io::ErrorKind::ResourceBusy => Ok(false),
        renamed => renamed.map(|()| true),
    }
}

/// Copies the content, owner and permissions of `new` to `old`, and removes `new`.
///
/// # Errors
/// The error of a system call. If the old content is lost by then, the new file stays, and the
/// error names it.
pub fn overwrite(new: &Path, old: &Path) -> io::Result<()> {
    // Set the permissions before the content, so that a secret is never exposed.
    let into = OpenOptions::new().write(true).open(old);
    into.and_then(|into| inherit(&into, &fs::metadata(new)?))
        .inspect_err(|_| drop(fs::remove_file(new)))?;
    copy_into(new, old)
}

/// Does [`overwrite`], but leaves the owner and permissions of `old`. Not a stable interface.
///
/// # Errors
/// As [`overwrite`].
#[doc(hidden)]
pub fn copy_into(new: &Path, old: &Path) -> io::Result<()> {
    let (mut from, mut into) =
        prepare_overwrite(new, old).inspect_err(|_| drop(fs::remove_file(new)))?;
    // From here to the sync, a crash leaves `old` incomplete. `new` is removed only afterwards.
    let copied = io::copy(&mut from, &mut into).and_then(|length| into.set_len(length));
    copied.and_then(|()| into.sync_all()).map_err(|error| {
        let text = format!(
            "{error}; it is now incomplete: copy the complete output from {}",
            new.display()
        );
        io::Error::new(error.kind(), text)
    })?;
    fs::remove_file(new)
}

fn prepare_overwrite(new: &Path, old: &Path) -> io::Result<(File, File)> {
    let from = File::open(new)?;
    let mut into = OpenOptions::new().write(true).open(old)?;
    // During the copy only the new file is complete, so it must survive a crash.
    durable::sync_name(new)?;
    // The file grows first, so that a full disk shows while the old content is whole.
    let length = into.seek(SeekFrom::End(0))?;
    let growth = from.metadata()?.len().saturating_sub(length);
    io::copy(&mut io::repeat(0).take(growth), &mut into)
        .inspect_err(|_| drop(into.set_len(length)))?;
    into.rewind()?;
    Ok((from, into))
}

/// Opens a special file, or an open file of this process, for writing.
///
/// # Errors
/// The error of the system call.
pub fn open_other(path: &Path) -> io::Result<File> {
    if let Some(stream) = standard_stream(path) {
        return stream;
    }
    // `/dev/fd/3` may lead to a regular file, whose content must stay.
    let is_file = fs::metadata(path).is_ok_and(|found| found.is_file());
    OpenOptions::new().write(true).append(is_file).open(path)
}

/// Duplicates standard output or error if the path names one. Opening a redirected stream again
/// would create a second file position, and writers would overwrite each other.
#[cfg(unix)]
fn standard_stream(path: &Path) -> Option<io::Result<File>> {
    use std::os::fd::AsFd;
    let stream = match path.to_str()? {
        "/dev/stdout" | "/dev/fd/1" | "/proc/self/fd/1" => {
            io::stdout().as_fd().try_clone_to_owned()
        }
        "/dev/stderr" | "/dev/fd/2" | "/proc/self/fd/2" => {
            io::stderr().as_fd().try_clone_to_owned()
        }
        _ => return None,
    };
    Some(stream.map(File::from))
}

#[cfg(not(unix))]
fn standard_stream(_path: &Path) -> Option<io::Result<File>> {
    None
}

#[cfg(unix)]
fn has_other_names(path: &Path) -> bool {
    fs::metadata(path).is_ok_and(|found| std::os::unix::fs::MetadataExt::nlink(&found) > 1)
}

#[cfg(not(unix))]
fn has_other_names(_path: &Path) -> bool {
    false
}

/// Gives a file the owner, the group and the mode in `old`. Metadata contains no ACL, so this copies
/// none; [`replace`](super::replace) does.
///
/// # Errors
/// Fails if the mode cannot be set, or would let another group read.
#[cfg(unix)]
pub fn inherit(file: &File, old: &Metadata) -> io::Result<()> {
    use std::os::unix::fs::{MetadataExt, fchown};
    let current = file.metadata()?;
    if current.gid() != old.gid()
        && fchown(file, None, Some(old.gid())).is_err()
        && old.mode() & 0o044 == 0o040
    {
        return Err(quorate_host::readers::refusal());
    }
    if current.uid() != old.uid() {
        // Only root can give files away. For other users the file stays theirs.
        let _ = fchown(file, Some(old.uid()), None);
    }
    if current.mode() == old.mode() {
        return Ok(()); // even a `chmod` without effect fails on another user's file
    }
    // This follows the change of owner, which can clear the set-user-ID bit.
    file.set_permissions(old.permissions())
}

/// Leaves the system's default permissions.
///
/// # Errors
/// Never fails on this platform.
#[cfg(not(unix))]
pub fn inherit(_file: &File, _old: &Metadata) -> io::Result<()> {
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A folder in place of the new file opens, and cannot be read.
    #[cfg(target_os = "linux")]
    #[test]
    fn failed_copy_keeps_and_names_the_whole_file() {
        let dir = tempfile::tempdir().unwrap();
        let (new, old) = (dir.path().join("new"), dir.path().join("old"));
        fs::create_dir(&new).unwrap();
        fs::write(&old, "old").unwrap();
        let error = overwrite(&new, &old).unwrap_err().to_string();
        assert!(error.contains(&new.display().to_string()), "{error}");
        assert!(new.exists());
    }

    #[test]
    fn old_file_stays_if_it_cannot_be_opened() {
        let dir = tempfile::tempdir().unwrap();
        let (new, old) = (dir.path().join("new"), dir.path().join("old"));
        fs::write(&new, "new").unwrap();
        fs::create_dir(&old).unwrap();
        assert!(overwrite(&new, &old).is_err());
        assert!(old.exists() && !new.exists(), "something is left");
    }

    #[cfg(unix)]
    #[test]
    fn link_to_open_file_is_not_replaced() {
        let dir = tempfile::tempdir().unwrap();
        let link = dir.path().join("link");
        std::os::unix::fs::symlink("/dev/stdout", &link).unwrap();
        assert!(matches!(Target::from_path(&link).unwrap(), Target::Other));
    }
}
