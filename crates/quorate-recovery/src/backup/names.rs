//! The names of the volumes in a backup folder.
//!
//! A name has the hash of its content, so the folders of several coordinators can be merged, and
//! none can take the name of another's file.

use quorate_crypto::hash::{Label, hash32};
use quorate_types::Hash;

/// The subfolder with rosters, orders, records and papers.
pub const STATE: &str = "state";
const GENERATION: &str = "generation-";
const EXTENSION: &str = ".qvol";
const COPIES: [&str; 2] = [".a.qvol", ".b.qvol"];

/// Returns the names of the two copies of a volume of the state.
#[must_use]
pub fn state(bytes: &[u8]) -> [String; 2] {
    let hash = content_hash(bytes);
    COPIES.map(|suffix| format!("{STATE}/{hash}{suffix}"))
}

/// Returns the name of a volume of parcels.
#[must_use]
pub fn parcels(generation: u32, bytes: &[u8]) -> String {
    format!("{GENERATION}{generation}/{}{EXTENSION}", content_hash(bytes))
}

/// Returns the name of the other copy, for a volume of the state.
#[must_use]
pub fn twin(name: &str) -> Option<String> {
    let [a, b] = COPIES;
    let swap = |own, other| Some(format!("{}{other}", name.strip_suffix(own)?));
    swap(a, b).or_else(|| swap(b, a))
}

/// Returns whether a text is a volume's name. Such a name cannot leave the folder on any system.
#[must_use]
pub fn is_volume(name: &str) -> bool {
    named_hash(name).is_some()
}

/// Returns whether these bytes are the content of the volume with this name.
#[must_use]
pub fn fits(name: &str, bytes: &[u8]) -> bool {
    named_hash(name) == Some(content_hash(bytes))
}

/// Returns whether a folder of this name has volumes.
#[must_use]
pub fn is_subfolder(name: &str) -> bool {
    name == STATE || name.strip_prefix(GENERATION).is_some_and(|n| n.parse::<u32>().is_ok())
}

fn named_hash(name: &str) -> Option<Hash> {
    let (folder, file) = name.split_once('/').filter(|(folder, _)| is_subfolder(folder))?;
    let digits = if folder == STATE {
        COPIES.into_iter().find_map(|suffix| file.strip_suffix(suffix))
    } else {
        file.strip_suffix(EXTENSION)
    }?;
    // One spelling, so that no file has two names.
    digits.parse().ok().filter(|hash: &Hash| hash.to_string() == digits)
}

fn content_hash(bytes: &[u8]) -> Hash {
    Hash(hash32(Label::RECOVERY_HASH, &[bytes]))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_cannot_leave_the_folder() {
        assert!(is_volume(&state(b"")[1]) && is_volume(&parcels(12, b"")));
        for name in [
            "../HASH.qvol",
            "/HASH.qvol",
            "/etc/HASH.qvol",
            "state/../../HASH.a.qvol",
            "state\\..\\a/HASH.qvol",
            "c:/HASH.qvol",
            "state/.a.qvol",
            "state/HASH.sh",
            "roster.json/HASH.qvol",
            "HASH.qvol",
            "state/\x1b.a.qvol",
        ] {
            assert!(!is_volume(&name.replace("HASH", &Hash([1; 32]).to_string())), "{name}");
        }
    }
}
