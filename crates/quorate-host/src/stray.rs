//! Recognizes the files that systems, editors and administrators leave in a program's folders.
//!
//! Only the name decides, so an entry need not be readable.

use std::path::Path;

/// Whether a program should ignore this entry of a folder that it owns.
#[must_use]
pub fn is_stray(path: &Path) -> bool {
    is_litter(path) || original(path).is_some()
}

/// Whether a file system or a file manager has created this entry.
#[must_use]
pub fn is_litter(path: &Path) -> bool {
    let name = path.file_name().unwrap_or_default().to_string_lossy();
    is_snapshot_folder(path)
        || LITTER.contains(&&*name)
        || LITTER_PREFIXES.iter().any(|prefix| name.starts_with(prefix))
}

/// Whether a file system shows earlier states of the surrounding folder in this entry.
#[must_use]
pub fn is_snapshot_folder(path: &Path) -> bool {
    SNAPSHOT_FOLDERS.iter().any(|name| path.ends_with(name))
}

/// Returns the name of the file of which this entry is a backup or an editor's copy.
#[must_use]
pub fn original(path: &Path) -> Option<&str> {
    let name = path.file_name()?.to_str()?;
    let strip = |(prefix, suffix): &(&str, &str)| name.strip_prefix(prefix)?.strip_suffix(suffix);
    COPIES.iter().find_map(strip)
}

const LITTER: [&str; 8] = [
    "lost+found",
    ".DS_Store",
    ".fseventsd",
    ".Spotlight-V100",
    ".TemporaryItems",
    "Thumbs.db",
    "desktop.ini",
    "System Volume Information",
];
/// The attributes of macOS, deleted open files of NFS and FUSE, the locks of Emacs, and waste bins.
const LITTER_PREFIXES: [&str; 5] = ["._", ".nfs", ".fuse_hidden", ".#", ".Trash"];
const SNAPSHOT_FOLDERS: [&str; 3] = [".snapshot", ".snapshots", ".zfs"];
/// The prefix and the suffix around the name of the original.
const COPIES: [(&str, &str); 8] = [
    ("", ".bak"),
    ("", ".orig"),
    ("", ".old"),
    ("", ".save"),
    ("", "~"),
    ("#", "#"),
    (".", ".swp"),
    (".", ".swo"),
];

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn copies_name_their_original() {
        for name in ["keys.bak", "keys.orig", "keys~", "#keys#", ".keys.swp"] {
            assert_eq!(original(&Path::new("store").join(name)), Some("keys"));
        }
        for name in ["lost+found", ".DS_Store", "._keys", "Thumbs.db", ".snapshot", ".nfs0042"] {
            assert!(is_litter(&Path::new("store").join(name)), "{name}");
        }
        for name in ["keys", "keys.tmp", "format", "audit-00000000000000000000", "#", "a.order"] {
            assert!(!is_stray(Path::new(name)), "{name}");
        }
    }
}
