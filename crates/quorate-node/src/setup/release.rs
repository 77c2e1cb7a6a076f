//! The file `released` in a node's home, with which its administrator vouches for its disk. Not a
//! stable interface.
//!
//! Only a change during the life of a process counts. A disk image that has the file releases nothing.

use super::home;
use quorate_host::durable;
use std::path::Path;

const FILE: &str = "released";
/// The longest file that is read, in bytes.
const MAX_FILE: u64 = 64;

/// Returns the content of a home's file, if it can be read.
#[must_use]
pub fn read(home: &Path) -> Option<u128> {
    let text = home::read_text(&home.join(FILE), MAX_FILE).ok()?;
    u128::from_str_radix(text.trim(), 16).ok()
}

/// Gives the file a content that it has never had.
///
/// # Errors
/// A text that names the file and the cause.
pub fn write(home: &Path) -> Result<(), String> {
    let (path, text) = (home.join(FILE), format!("{:032x}\n", rand::random::<u128>()));
    // The node may run as another user than its administrator.
    durable::replace(&path, text.as_bytes(), 0o644)
        .map_err(|failed| format!("{}: {}", path.display(), failed.error))
}
