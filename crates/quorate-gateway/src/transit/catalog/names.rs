//! The names of the door's keys in the cluster. Ciphertexts contain them, so they must never change.
//!
//! | key | name after the prefix |
//! | --- | --- |
//! | a caller's key | `MOUNT.GENERATION/NAME.GENERATION` |
//! | its companion for `hmac` | the same, and `.mac` |
//! | a mount's marker | `MOUNT.mount` |
//!
//! `NAME` has no slash, so a name has one reading from its end.

use super::Mount;
use crate::base::Failure;
use quorate_sdk::KeyName;

/// Checks the value of `--key-prefix`.
pub(in crate::transit) fn check_prefix(prefix: &str) -> Result<(), &'static str> {
    if KeyName::new(prefix).is_ok() && prefix.ends_with(['/', '-', '.', '_']) {
        return Ok(());
    }
    Err("--key-prefix must be the prefix of a mandate, which ends with / - . or _")
}

/// Returns what the names of all keys in this generation of a mount begin with.
pub(super) fn folder(prefix: &str, mount: &Mount) -> String {
    format!("{prefix}{}.{}/", mount.path, mount.generation)
}

pub(super) fn key(
    prefix: &str,
    mount: &Mount,
    name: &str,
    generation: u32,
) -> Result<String, Failure> {
    let folder = folder(prefix, mount);
    // Every generation, and its companion, must fit.
    let room = KeyName::MAX.saturating_sub(folder.len() + LONGEST_SUFFIX.len());
    let own_name = format!("{folder}{name}.{generation}");
    if name.contains('/') || name.len() > room || KeyName::new(own_name.as_str()).is_err() {
        let reason = format!("the name of a new key has at most {room} letters, digits and . _ -");
        return Err(Failure::invalid(reason));
    }
    if generation > MAX_GENERATION {
        return Err(Failure::invalid(format!("a name can be created {MAX_GENERATION} times")));
    }
    Ok(own_name)
}

pub(super) fn companion(key: &str) -> String {
    format!("{key}{COMPANION}")
}

pub(super) fn marker(prefix: &str, path: &str) -> String {
    format!("{prefix}{path}{MARKER}")
}

/// Returns the path of a marker's mount.
pub(super) fn split_marker(rest: &str) -> Option<&str> {
    rest.strip_suffix(MARKER)
}

/// Returns name and generation of a caller's key in this generation of a mount.
pub(super) fn split_key<'a>(rest: &'a str, mount: &Mount) -> Option<(&'a str, u32)> {
    let (folder, key) = rest.rsplit_once('/')?;
    split_generation(key)
        .filter(|_| split_generation(folder) == Some((mount.path.as_str(), mount.generation)))
}

/// Returns the name of the key to which a companion belongs, or else the name itself.
fn without_companion(name: &str) -> &str {
    name.strip_suffix(COMPANION).unwrap_or(name)
}

/// Returns whether a name has one of the three forms.
pub(super) fn is_own(rest: &str) -> bool {
    let has_generations = |(folder, key): (&str, &str)| {
        split_generation(folder).is_some() && split_generation(key).is_some()
    };
    split_marker(rest).is_some()
        || without_companion(rest).rsplit_once('/').is_some_and(has_generations)
}

fn split_generation(part: &str) -> Option<(&str, u32)> {
    let (name, generation) = part.rsplit_once('.')?;
    Some((name, generation.parse().ok()?))
}

/// A look-up reads at most twice the logarithm of this many states.
pub(super) const MAX_GENERATION: u32 = 99_999;
const LONGEST_SUFFIX: &str = ".99999.mac";
const COMPANION: &str = ".mac";
const MARKER: &str = ".mount";
