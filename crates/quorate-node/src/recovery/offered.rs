//! The codes of the offers that a new home has written. With a single operator nobody types a code, so
//! the node itself checks that its offer has arrived whole.

use crate::setup::home::{self, HomeError};
use quorate_recovery::{Manifest, Remains};
use std::path::Path;

const FILE: &str = "offered";
/// The largest file, in bytes: sixteen thousand different offers.
const MAX_FILE: u64 = 1 << 20;

/// Notes an offer durably, before anybody can plan with it.
pub(super) fn note(home: &Path, offer: &Manifest) -> Result<(), HomeError> {
    let (known, code) = (read(home)?, offer.code().to_string());
    if known.contains(&code) {
        return Ok(());
    }
    home::replace(&home.join(FILE), format!("{known}{code}\n").as_bytes(), 0o644)
}

/// Returns whether a plan's sources have all of one such offer. An earlier release has noted none.
pub(super) fn is_among(home: &Path, sources: &Remains) -> Result<bool, HomeError> {
    let known = read(home)?;
    let mut own =
        sources.all().filter(|offer: &Manifest| known.contains(&offer.code().to_string()));
    Ok(known.is_empty() || own.any(|offer| offer.select(sources).is_some()))
}

fn read(home: &Path) -> Result<String, HomeError> {
    let path = home.join(FILE);
    if path.exists() { home::read_text(&path, MAX_FILE) } else { Ok(String::new()) }
}
