//! Keeps the readers of a file that is replaced: its owner, group, mode and POSIX ACL.
//!
//! A replacement starts with the mode `PRIVATE`, since a descriptor that a stranger opens before
//! the rename stays valid. That mode also masks the entries of its directory's default ACL.

use crate::durable::{create, folder};
use rustix::{
    fs::{XattrFlags, fgetxattr, fremovexattr, fsetxattr, getxattr},
    io::Errno,
    process::geteuid,
};
use std::{
    fs::{self, File, Metadata, OpenOptions},
    io,
    os::unix::fs::{MetadataExt, PermissionsExt, fchown},
    path::Path,
};

/// The mode with which to create the replacement of an existing file.
pub const PRIVATE: u32 = 0o600;

/// How much of a file's permissions its replacement has. It never has new readers but its writer.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Kept {
    /// The owner, the group, the mode and the ACL.
    All,
    /// The owner or the group differs, but everybody can read both files.
    Readers,
    /// Some readers may have lost their access.
    Less,
}

/// The step that puts a complete new file in the place of an old one.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Method {
    /// An atomic rename.
    Rename,
    /// A copy into the old file, which keeps permissions that this user cannot set.
    Copy,
}

/// Prepares `new` to replace `old` with the same readers, and returns the method that keeps them.
///
/// # Errors
/// Fails with `PermissionDenied` if no method does, or with the error of a system call.
pub fn prepare(new: &File, old: &Path) -> io::Result<Method> {
    let kept = inherit(new, old)?;
    if kept == Kept::All {
        return Ok(Method::Rename);
    }
    // In a sticky directory such as /tmp, another user may have put the file there as a trap.
    if folder(old).metadata()?.mode() & STICKY != 0 && old.metadata()?.uid() != geteuid().as_raw() {
        return Err(refusal());
    }
    if OpenOptions::new().write(true).open(old).is_ok() {
        return attempt(chmod(new, PRIVATE)).map(|_| Method::Copy);
    }
    if kept == Kept::Readers { Ok(Method::Rename) } else { Err(refusal()) }
}

/// The error for a file whose replacement would have other readers.
#[must_use]
pub fn refusal() -> io::Error {
    let text = "you cannot give a new file its owner, group and ACL, so replacing it would change \
                who can read it: get write access to it, or name another file";
    io::Error::new(io::ErrorKind::PermissionDenied, text)
}

/// Creates the file `new`, which is to be renamed over a program's own state in `old`.
///
/// It has as much of the old permissions as this user can set: a server must be able to store its
/// state, and atomically. A private `mode` marks a secret, which does not inherit wider ones.
///
/// # Errors
/// The error of a system call.
pub fn create_for_state(new: &Path, old: &Path, mode: u32) -> io::Result<File> {
    let Some(metadata) = existing(old)? else { return create(new, mode) };
    if mode & 0o077 == 0 {
        let file = create(new, mode)?;
        // Root must not lock a service out of its home, nor hand a secret to any file's owner.
        if folder(old).metadata()?.uid() == metadata.uid() {
            attempt(fchown(&file, Some(metadata.uid()), Some(metadata.gid())))?;
        }
        return Ok(file);
    }
    let file = create(new, PRIVATE)?;
    Permissions::from_path(old, &metadata)?.give_to(&file).map(|_| file)
}

/// Gives `new` the permissions of `old`, as far as this user can. Without an old file, `new` stays
/// as it is.
///
/// # Errors
/// The error of a system call.
pub fn inherit(new: &File, old: &Path) -> io::Result<Kept> {
    let Some(metadata) = existing(old)? else { return Ok(Kept::All) };
    Permissions::from_path(old, &metadata)?.give_to(new)
}

fn existing(path: &Path) -> io::Result<Option<Metadata>> {
    match fs::metadata(path) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
        found => Ok(Some(found?).filter(Metadata::is_file)),
    }
}

/// All that decides who can open a file.
#[derive(Debug, PartialEq, Eq)]
struct Permissions {
    owner: u32,
    group: u32,
    /// With an ACL, the group's bits are its mask and not the rights of the group.
    mode: u32,
    acl: Option<Vec<u8>>,
}

impl Permissions {
    fn from_path(path: &Path, metadata: &Metadata) -> io::Result<Self> {
        Self::new(metadata, |buffer| getxattr(path, ACL, buffer))
    }

    fn from_file(file: &File) -> io::Result<Self> {
        Self::new(&file.metadata()?, |buffer| fgetxattr(file, ACL, buffer))
    }

    fn new(
        metadata: &Metadata,
        read_acl: impl FnOnce(&mut [u8]) -> Result<usize, Errno>,
    ) -> io::Result<Self> {
        let mut buffer = vec![0; MAX_ACL];
        let acl = match read_acl(&mut buffer) {
            Ok(length) => Some(buffer[..length].to_vec()),
            Err(NO_ATTRIBUTE | Errno::NOTSUP) => None,
            Err(error) => return Err(error.into()),
        };
        let mode = metadata.mode() & 0o7777;
        Ok(Self { owner: metadata.uid(), group: metadata.gid(), mode, acl })
    }

    /// Sets the permissions in an order in which no step lets a stranger open the file.
    fn give_to(&self, file: &File) -> io::Result<Kept> {
        let current = Self::from_file(file)?;
        // This also covers file systems such as FAT, which give all files the same permissions.
        if current == *self {
            return Ok(Kept::All);
        }
        attempt(chmod(file, PRIVATE))?;
        let has_group =
            current.group == self.group || attempt(fchown(file, None, Some(self.group)))?;
        // The directory's default ACL may have given the new file entries that the old one lacks.
        let is_clean =
            current.acl.is_none() || attempt(fremovexattr(file, ACL).map_err(Into::into))?;
        let set = |acl| attempt(fsetxattr(file, ACL, acl, XattrFlags::empty()).map_err(Into::into));
        let mode = match &self.acl {
            None if is_clean && has_group => self.mode,
            None if is_clean => mode_for_another_group(self.mode),
            Some(acl) if has_group && set(acl)? => self.mode,
            _ => self.mode & 0o700,
        };
        attempt(chmod(file, mode))?;
        // The owner is last, since only the owner can take the steps above. Its change clears the
        // set-user-ID bit, which another owner must not get.
        if current.owner != self.owner {
            let has_owner = attempt(fchown(file, Some(self.owner), None))?;
            attempt(chmod(file, if has_owner { mode } else { mode & 0o777 }))?;
        }
        Ok(self.compare(&Self::from_file(file)?))
    }

    fn compare(&self, new: &Self) -> Kept {
        let everybody_reads = |file: &Self| file.acl.is_none() && file.mode & 0o444 == 0o444;
        if self == new {
            Kept::All
        } else if everybody_reads(self) && everybody_reads(new) {
            Kept::Readers
        } else {
            Kept::Less
        }
    }
}

/// Limits a mode to the rights that the old group and all others had in common.
fn mode_for_another_group(mode: u32) -> u32 {
    let common = mode & (mode >> 3) & 0o7;
    mode & 0o700 | common << 3 | common
}

fn chmod(file: &File, mode: u32) -> io::Result<()> {
    file.set_permissions(fs::Permissions::from_mode(mode))
}

/// Returns whether a change was made. It is no error if the user or the file system cannot make it.
fn attempt(change: io::Result<()>) -> io::Result<bool> {
    // `INVAL` is the answer to an id that the user namespace does not map.
    let is_impossible = |error: &io::Error| {
        matches!(
            Errno::from_io_error(error),
            Some(Errno::PERM | Errno::ACCESS | Errno::NOTSUP | Errno::NOSYS | Errno::INVAL)
        )
    };
    change
        .map(|()| true)
        .or_else(|error| if is_impossible(&error) { Ok(false) } else { Err(error) })
}

/// The extended attribute in which Linux keeps a file's ACL.
const ACL: &str = "system.posix_acl_access";
/// The most bytes of an extended attribute.
const MAX_ACL: usize = 65_536;
/// The mode bit that lets only a file's owner remove it from a directory.
const STICKY: u32 = 0o1000;
#[cfg(not(target_vendor = "apple"))]
const NO_ATTRIBUTE: Errno = Errno::NODATA;
#[cfg(target_vendor = "apple")]
const NO_ATTRIBUTE: Errno = Errno::NOATTR;

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn another_group_gains_no_right() {
        let modes = [0o640, 0o664, 0o604, 0o755, 0o2770];
        assert_eq!(modes.map(mode_for_another_group), [0o600, 0o644, 0o600, 0o755, 0o700]);
    }

    #[test]
    fn state_keeps_its_mode_unless_secret() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("state");
        fs::write(&path, "old").unwrap();
        fs::set_permissions(&path, fs::Permissions::from_mode(0o640)).unwrap();
        for (asked, kept) in [(0o644, 0o640), (0o600, 0o600)] {
            crate::durable::replace(&path, b"new", asked).unwrap();
            assert_eq!(path.metadata().unwrap().mode() & 0o777, kept);
        }
    }
}
