//! The order that begins, changes or ends backups.

use super::Generation;
use quorate_types::{
    CodecError, KeyName, NameError, Part, Reader, Writer, armor::Title, codec::ascending,
};
use std::{fmt, str::FromStr};

/// The most patterns of an order.
const MAX_PATTERNS: usize = 256;

/// States the whole arrangement. Of all backup orders, only the newest counts.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct BackupOrder {
    /// Ranks the orders under one roster. Those under a later roster rank higher.
    pub revision: u64,
    /// The custodians; `None` ends backups.
    pub generation: Option<Generation>,
    /// The keys that are dealt to them.
    pub coverage: Coverage,
    /// Permits one jurisdiction to have `k` custodians.
    pub danger_concentrated: bool,
    /// Confirms that fewer than `k` custodians remain without one jurisdiction.
    pub acknowledge_fragile: bool,
}

impl BackupOrder {
    /// The title of a signed backup order in a text.
    pub const TITLE: Title = Title("QUORATE BACKUP ORDER");

    /// Applies the rules for a committee's jurisdictions to the custodians.
    pub(crate) fn check(&self) -> Result<(), String> {
        let Some(generation) = &self.generation else { return Ok(()) };
        if self.coverage.patterns().is_empty() {
            return Err("a backup covers at least one key".into());
        }
        let (k, r) = (generation.threshold().as_usize(), generation.custodians().len());
        for (place, count) in generation.jurisdictions() {
            if count >= k && !self.danger_concentrated {
                return Err(format!(
                    "{place} would have {count} custodians where {k} have the keys; choose others \
                     (or, for development only, set danger_concentrated)"
                ));
            }
            if r - count < k && !self.acknowledge_fragile {
                return Err(format!(
                    "without {place} the backup would be out of reach; add custodians elsewhere or \
                     acknowledge it"
                ));
            }
        }
        Ok(())
    }
}

impl Part for BackupOrder {
    fn write(&self, w: &mut Writer) {
        w.u64(self.revision);
        w.option(self.generation.as_ref());
        w.list(&self.coverage.0);
        w.bool(self.danger_concentrated);
        w.bool(self.acknowledge_fragile);
    }
    fn read(r: &mut Reader<'_>) -> Result<Self, CodecError> {
        let (revision, generation) = (r.u64("revision")?, r.option("generation")?);
        let patterns: Vec<Pattern> = r.list(MAX_PATTERNS, "covered keys")?;
        ascending(&patterns, "covered keys", Clone::clone)?;
        Ok(Self {
            revision,
            generation,
            coverage: Coverage(patterns),
            danger_concentrated: r.bool("danger_concentrated")?,
            acknowledge_fragile: r.bool("acknowledge_fragile")?,
        })
    }
}

/// A set of key names, including keys to come. The default is empty.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Coverage(Vec<Pattern>);

impl Coverage {
    /// Covers every key.
    #[must_use]
    pub fn all() -> Self {
        Self(vec![Pattern::All])
    }

    /// Covers the keys that match any pattern.
    ///
    /// # Errors
    /// [`CodecError`] for more than 256 patterns.
    pub fn new(mut patterns: Vec<Pattern>) -> Result<Self, CodecError> {
        patterns.sort();
        patterns.dedup();
        if patterns.len() > MAX_PATTERNS {
            let rule = "are 256 names or prefixes at most";
            return Err(CodecError::invalid("covered keys", rule));
        }
        Ok(Self(patterns))
    }

    /// Returns whether a key is covered.
    #[must_use]
    pub fn includes(&self, key: &KeyName) -> bool {
        self.0.iter().any(|pattern| match pattern {
            Pattern::All => true,
            Pattern::Prefix(prefix) => key.as_str().starts_with(prefix.as_str()),
            Pattern::Key(name) => name == key,
        })
    }

    /// Returns the patterns, ascending.
    #[must_use]
    pub fn patterns(&self) -> &[Pattern] {
        &self.0
    }
}

/// Names keys. As text it is `*`, `PREFIX*` or `NAME`.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
#[non_exhaustive]
pub enum Pattern {
    /// Every key.
    All,
    /// The keys whose names begin so.
    Prefix(KeyName),
    /// One key.
    Key(KeyName),
}

impl FromStr for Pattern {
    type Err = NameError;
    fn from_str(text: &str) -> Result<Self, NameError> {
        match text.strip_suffix('*') {
            Some("") => Ok(Self::All),
            Some(prefix) => KeyName::new(prefix).map(Self::Prefix),
            None => KeyName::new(text).map(Self::Key),
        }
    }
}

impl fmt::Display for Pattern {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::All => f.write_str("*"),
            Self::Prefix(prefix) => write!(f, "{prefix}*"),
            Self::Key(name) => write!(f, "{name}"),
        }
    }
}

impl Part for Pattern {
    fn write(&self, w: &mut Writer) {
        w.bytes(self.to_string().as_bytes());
    }
    fn read(r: &mut Reader<'_>) -> Result<Self, CodecError> {
        let text = r.text(KeyName::MAX + 1, "covered keys")?;
        text.parse().map_err(|error| CodecError::invalid("covered keys", error))
    }
}
