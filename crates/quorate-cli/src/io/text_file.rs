//! Reads and writes the small text files that people pass around: cards, rosters, orders,
//! memberships.

use super::destination::{STANDARD_STREAM, replaced_file};
use crate::error::Failure;
use quorate_client::file;
use quorate_types::{
    Format,
    armor::{self, Title},
    text,
};
use rustix::{
    fs::{FlockOperation, flock},
    io::Errno,
};
use std::{
    collections::BTreeMap,
    fs::{File, OpenOptions},
    io::{self, Read, Write},
    os::unix::fs::OpenOptionsExt,
    path::Path,
};
use zeroize::Zeroizing;

/// Maximum size of a file, in bytes.
const MAX: u64 = armor::MAX_TEXT as u64;

/// Reads a file, or stdin for `-`, in UTF-8 or UTF-16.
///
/// # Errors
/// Fails on an I/O error or an unknown encoding.
pub(crate) fn read(path: &Path) -> Result<Zeroizing<String>, Failure> {
    if path.as_os_str() != STANDARD_STREAM {
        return file::read_text(path, MAX).map_err(Failure::new);
    }
    let mut bytes = Zeroizing::new(Vec::new());
    io::stdin()
        .take(MAX + 1)
        .read_to_end(&mut bytes)
        .and_then(|length| match length as u64 {
            ..=MAX => Ok(Zeroizing::new(text::decode(&bytes)?)),
            _ => Err(io::Error::other(format!("it is larger than {MAX} bytes"))),
        })
        .map_err(|e| Failure::io("stdin", &e))
}

/// Reads an armoured value from a file, ignoring surrounding text such as a mail.
///
/// # Errors
/// As [`read`], and if the text has no such value.
pub(crate) fn read_armored<F: Format>(title: Title, path: &Path) -> Result<F, Failure> {
    parse_armored(title, path, &read(path)?)
}

pub(super) fn parse_armored<F: Format>(
    title: Title,
    path: &Path,
    text: &str,
) -> Result<F, Failure> {
    armor::read(title, text).map_err(|e| Failure::verification(format!("{}: {e}", path.display())))
}

/// Replaces a file, or writes to stdout for `-`. Everybody may read a new file.
///
/// # Errors
/// Fails on an I/O error.
pub(crate) fn write(path: &Path, text: &str) -> Result<(), Failure> {
    if path.as_os_str() == STANDARD_STREAM {
        return io::stdout().write_all(text.as_bytes()).map_err(|e| Failure::io("stdout", &e));
    }
    file::replace_output(path, text.as_bytes(), 0o644).map_err(Failure::new)
}

/// Replaces the armoured parts of a file by their new versions in `text`. All else in it stays, such
/// as a mail or parts of another kind.
///
/// # Errors
/// Fails on an I/O error.
pub(crate) fn update(path: &Path, text: &str) -> Result<(), Failure> {
    match replaced_file(Some(path)) {
        Some(_) => write(path, &spliced(&read(path)?, text)),
        None => write(path, text),
    }
}

/// Puts the n-th part of each title in `new` in the place of the n-th in `old`, or else at the end.
fn spliced(old: &str, new: &str) -> String {
    let (mut text, mut done) = (old.to_owned(), BTreeMap::new());
    for part in armor::parts(new) {
        let [begin, end] = ["BEGIN", "END"].map(|edge| format!("-----{edge} {}-----", part.title));
        let earlier: &mut usize = done.entry(part.title).or_default();
        let start = text.match_indices(&begin).nth(*earlier).map(|(at, _)| at);
        match start.and_then(|at| Some(at..at + text[at..].find(&end)? + end.len())) {
            Some(range) => text.replace_range(range, part.text),
            None => text.extend([part.text, "\n"]),
        }
        *earlier += 1;
    }
    text
}

/// Writes a secret to a device, a FIFO, or a new file that only its owner can read.
///
/// # Errors
/// Fails if the file exists, or on an I/O error.
pub(crate) fn write_secret(path: &Path, bytes: &[u8]) -> Result<(), Failure> {
    let is_stream = std::fs::metadata(path).is_ok_and(|found| !found.is_file() && !found.is_dir());
    let io = |e: io::Error| Failure::io(path.display(), &e);
    let mut options = OpenOptions::new();
    // An existing file could hold another secret, or be readable by others.
    options.write(true).create_new(!is_stream).mode(0o600);
    let mut file = options.open(path).map_err(io)?;
    file.write_all(bytes).map_err(io)?;
    // Pipes and terminals cannot be synced.
    if is_stream { Ok(()) } else { file.sync_all().map_err(io) }
}

/// Locks a file beside a cursor, which is itself replaced at every step.
pub(crate) fn lock_cursor(path: &Path) -> Result<File, Failure> {
    let mut name = path.as_os_str().to_owned();
    name.push(".lock");
    let file = File::options()
        .create(true)
        .append(true)
        .open(&name)
        .map_err(|e| Failure::io(name.display(), &e))?;
    // The lock lasts as long as the returned file is open, so a crash leaves no stale lock.
    match flock(&file, FlockOperation::NonBlockingLockExclusive) {
        Ok(()) => Ok(file),
        Err(Errno::WOULDBLOCK) => {
            Err(Failure::new(format!("another process uses the cursor {}", path.display())))
        }
        Err(error) => Err(Failure::io(name.display(), &error.into())),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn update_keeps_what_is_around_the_parts() {
        let order = |byte| armor::encode(Title::ORDER, &[byte]);
        let card = armor::encode(Title::NODE, &[9]);
        let file = |a, b| format!("-----BEGIN MAIL-----\n{}{card}and\n{}Bob", order(a), order(b));
        assert_eq!(spliced(&file(1, 2), &(order(3) + &order(4))), file(3, 4));
    }
}
