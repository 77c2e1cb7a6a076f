//! The home of a party that joins by invitation: who creates it, and what an interruption leaves.

use crate::durable;
use std::{
    env, fs, io,
    os::unix::{
        fs::{DirBuilderExt, MetadataExt},
        process::CommandExt,
    },
    path::Path,
    process::Command,
};

/// Marks a home whose first files are being written.
const MARKER: &str = "unfinished";

/// If root runs `program` on another user's folder, starts the same command again as that user. The
/// service could not read root's files, and systemd hands over only a folder that is root's itself.
///
/// # Errors
/// Fails if the folder's group is root's, or the user cannot run the program.
pub fn become_owner(folder: &Path, program: &str) -> io::Result<()> {
    let owner = folder.metadata().ok().filter(|found| found.uid() != 0);
    let Some(owner) = owner.filter(|_| rustix::process::geteuid().is_root()) else { return Ok(()) };
    if owner.gid() != 0 {
        let mut again = Command::new(env::current_exe()?);
        // This returns only if it fails.
        let _ = again.args(env::args_os().skip(1)).uid(owner.uid()).gid(owner.gid()).exec();
    }
    Err(io::Error::other(format!(
        "{} is not root's: run this as its owner, such as with sudo -u {program} {program} join",
        folder.display()
    )))
}

/// Runs `init`, which writes `files`, unless the last of them exists. That one is the party's card.
///
/// Nobody knows a key before its card exists, so the files of an interrupted call are removed. Files
/// of any other origin stay.
///
/// # Errors
/// The error of a system call, or inside it that of `init`.
pub fn create<T, E>(
    home: &Path,
    files: &[&str],
    init: impl FnOnce() -> Result<T, E>,
) -> io::Result<Result<(), E>> {
    let marker = home.join(MARKER);
    let present = || files.iter().map(|name| home.join(name)).filter(|path| path.exists());
    let card = files.last().and_then(|name| home.join(name).metadata().ok());
    let mut result = Ok(());
    if card.is_none_or(|card| card.len() == 0) {
        if marker.exists() {
            present().try_for_each(fs::remove_file)?;
        } else if present().next().is_none() {
            fs::DirBuilder::new().recursive(true).mode(0o700).create(home)?;
            durable::write_new(&marker, &[], 0o644)?;
        }
        result = init().map(drop);
    }
    if marker.exists() && (result.is_ok() || present().next().is_none()) {
        fs::remove_file(marker)?;
    }
    Ok(result)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_an_unpublished_key_is_replaced() {
        let home = tempfile::tempdir().unwrap();
        let write = |name: &str, text: &str| {
            durable::write_new(&home.path().join(name), text.as_bytes(), 0o600)
        };
        let run = |text, card| {
            let init = || write("key", text).and_then(|()| write(card, text));
            let is_done = create(home.path(), &["key", "card"], init).unwrap().is_ok();
            (is_done, fs::read_to_string(home.path().join("key")).unwrap())
        };
        assert_eq!(run("first", "no/such/folder"), (false, "first".into()));
        assert_eq!(run("second", "card"), (true, "second".into()));
        assert_eq!(run("third", "card"), (true, "second".into()));
        fs::remove_file(home.path().join("card")).unwrap();
        assert_eq!(run("fourth", "card"), (false, "second".into()));
    }
}
