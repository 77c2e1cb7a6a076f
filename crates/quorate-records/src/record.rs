//! Records, and the questions that both kinds of store answer.

/// The user of a record, which its name tells.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
#[non_exhaustive]
pub enum Kind {
    /// KMIP's objects: `*.json`.
    Objects,
    /// Key/value secrets: `*.qrt` without versions, `*.kv` with.
    Secrets,
    /// Key/value engines that callers have enabled: `*.mount`.
    Mounts,
    /// Renewals and revocations of tokens: `OWNER.ID.lease` and `OWNER.ID.revoked`.
    Tokens,
    /// An authority's certificates, revocations and last list: `KEY/…`.
    Authorities,
}

/// A name with its content.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Record {
    /// The name, which in a folder is the file's.
    pub name: String,
    /// The content. A secret in it is wrapped.
    pub value: Vec<u8>,
}

/// A write or a removal.
#[derive(Clone, Debug)]
pub struct Change {
    pub(crate) name: String,
    pub(crate) value: Option<Vec<u8>>,
}

/// The records that a read asks for.
#[derive(Clone, Copy)]
pub(crate) enum Query<'a> {
    Named(&'a [&'a str]),
    /// Those of a kind that were written after a revision, or all of them.
    Since(Kind, Option<u64>),
    /// Those of a kind whose names have a prefix, without their values.
    Names(Kind, &'a str),
}

/// An answer that nobody has checked yet.
#[derive(Default)]
pub(crate) struct Snapshot {
    pub(crate) head: Option<Vec<u8>>,
    /// The number of commits. A folder counts none.
    pub(crate) revision: u64,
    /// Each record with its tag, which a folder does not have.
    pub(crate) rows: Vec<(Record, Vec<u8>)>,
}

impl Kind {
    /// Returns the kind of a name, or `None` if no record has it. No such name leaves a folder.
    #[must_use]
    pub fn of(name: &str) -> Option<Self> {
        if name.len() > MAX_NAME || name.contains(char::is_control) {
            return None;
        }
        if let Some((key, rest)) = name.split_once('/') {
            let serial = |folder, suffix| rest.strip_prefix(folder)?.strip_suffix(suffix);
            let is_known = matches!(rest, "origin" | "last-list.json")
                || serial("issued/", ".pem").or(serial("revoked/", ".json")).is_some_and(is_hex);
            return (is_authority(key) && is_known).then_some(Self::Authorities);
        }
        let (stem, suffix) = name.rsplit_once('.')?;
        let is_token = || stem.rsplit_once('.').is_some_and(|(_, id)| id.len() == 16 && is_hex(id));
        match suffix {
            // No object's file is hidden, but macOS puts `._NAME` beside each file that it copies.
            "json" if !name.starts_with('.') => Some(Self::Objects),
            "qrt" | "kv" => Some(Self::Secrets),
            "mount" => Some(Self::Mounts),
            "lease" | "revoked" if is_token() => Some(Self::Tokens),
            _ => None,
        }
    }

    /// Returns the word that the database and reports use.
    #[must_use]
    pub fn as_str(self) -> &'static str {
        match self {
            Self::Objects => "objects",
            Self::Secrets => "secrets",
            Self::Mounts => "mounts",
            Self::Tokens => "tokens",
            Self::Authorities => "authorities",
        }
    }
}

impl Change {
    /// Creates or replaces a record.
    pub fn put(name: impl Into<String>, value: impl Into<Vec<u8>>) -> Self {
        Self { name: name.into(), value: Some(value.into()) }
    }

    /// Removes a record, if there is one.
    pub fn remove(name: impl Into<String>) -> Self {
        Self { name: name.into(), value: None }
    }
}

/// Returns whether a folder's name is that of an authority's records.
pub(crate) fn is_authority(name: &str) -> bool {
    name.len() == 32 && is_hex(name)
}

fn is_hex(text: &str) -> bool {
    !text.is_empty() && text.bytes().all(|byte| byte.is_ascii_hexdigit())
}

/// Bytes of a record.
pub const MAX_RECORD: usize = 4 << 20;
/// Bytes of a name, as of a file's.
const MAX_NAME: usize = 255;
/// A bound for revisions, which a database counts in signed numbers.
pub(crate) const MAX_REVISION: u64 = 1 << 62;
