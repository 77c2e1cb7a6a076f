//! A listening Unix socket and its file.

use serde::Deserialize;
use std::{
    fs::{self, Permissions},
    io::{self, ErrorKind},
    os::unix::fs::{FileTypeExt, MetadataExt, PermissionsExt},
    path::{Path, PathBuf},
    str::FromStr,
};
use tokio::net::{UnixListener, UnixStream};

/// Permission bits. They are text in TOML too, where the number 660 would be decimal.
#[derive(Clone, Copy, Debug, Deserialize)]
#[serde(try_from = "String")]
pub(crate) struct Mode(u32);

impl Mode {
    pub(super) const OWNER: Self = Self(0o600);
}

impl FromStr for Mode {
    type Err = &'static str;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        let bits = u32::from_str_radix(text, 8).ok().filter(|bits| *bits <= 0o777);
        bits.map(Self).ok_or("a mode has three octal digits, such as 660")
    }
}

impl TryFrom<String> for Mode {
    type Error = &'static str;

    fn try_from(text: String) -> Result<Self, Self::Error> {
        text.parse()
    }
}

/// A listener that removes its file when it is dropped.
pub(super) struct UnixSocket {
    listener: UnixListener,
    path: PathBuf,
    inode: u64,
}

impl UnixSocket {
    pub(super) fn bind(path: &Path, mode: Mode, backlog: u32) -> io::Result<Self> {
        remove_stale(path)?;
        let socket = tokio::net::UnixSocket::new_stream()?;
        socket.bind(path)?;
        // Nobody can connect before `listen`, so the mode that the umask gave never applies.
        fs::set_permissions(path, Permissions::from_mode(mode.0))?;
        let inode = fs::metadata(path)?.ino();
        Ok(Self { listener: socket.listen(backlog)?, path: path.to_owned(), inode })
    }

    pub(super) async fn accept(&self) -> io::Result<UnixStream> {
        Ok(self.listener.accept().await?.0)
    }
}

impl Drop for UnixSocket {
    fn drop(&mut self) {
        // The path may belong to a successor by now.
        if fs::metadata(&self.path).is_ok_and(|file| file.ino() == self.inode) {
            let _ = fs::remove_file(&self.path);
        }
    }
}

/// Removes the socket that a killed process has left. A live one stays, and binding then fails.
fn remove_stale(path: &Path) -> io::Result<()> {
    let Ok(file) = fs::symlink_metadata(path) else { return Ok(()) };
    // A mistyped path must not cost the user a file.
    if !file.file_type().is_socket() {
        return Err(io::Error::other("the path exists and is not a socket"));
    }
    match std::os::unix::net::UnixStream::connect(path) {
        // Only this error shows that no process listens.
        Err(error) if error.kind() == ErrorKind::ConnectionRefused => fs::remove_file(path),
        _ => Ok(()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn only_a_stale_socket_is_replaced() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("s");
        let bind = || UnixSocket::bind(&path, Mode::OWNER, 8);
        drop(std::os::unix::net::UnixListener::bind(&path).unwrap());

        let live = bind().unwrap();
        assert_eq!(fs::metadata(&path).unwrap().mode() & 0o777, 0o600);
        assert_eq!(bind().err().unwrap().kind(), ErrorKind::AddrInUse);
        drop(live);
        assert!(!path.exists());

        fs::write(&path, "notes").unwrap();
        assert!(bind().is_err());
        assert_eq!(fs::read(&path).unwrap(), b"notes");
    }
}
