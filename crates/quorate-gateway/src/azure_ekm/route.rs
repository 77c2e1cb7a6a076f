//! The paths of the four calls, and the external key identifiers in them.
//!
//! Azure binds an identifier to a version of its own key for good, and keeps the public key that it
//! has read first. So an identifier names one version here too: `ID-vN`.

use crate::base::{Failure, FailureKind};
use quorate_sdk::{KeyName, KeyVersion};
use std::collections::BTreeMap;

/// A call, with the external key identifier of its path.
pub(super) enum Route {
    Info,
    Metadata(String),
    Wrap(String),
    Unwrap(String),
}

impl Route {
    /// Returns the label for metrics and logs.
    pub(super) fn operation(&self) -> &'static str {
        match self {
            Self::Info => "info",
            Self::Metadata(_) => "metadata",
            Self::Wrap(_) => "wrap",
            Self::Unwrap(_) => "unwrap",
        }
    }

    pub(super) fn key_id(&self) -> Option<&str> {
        match self {
            Self::Info => None,
            Self::Metadata(id) | Self::Wrap(id) | Self::Unwrap(id) => Some(id),
        }
    }
}

/// The path prefix and the stated keys.
pub(super) struct Routes {
    /// It begins and ends with a slash.
    prefix: String,
    /// By the part of an identifier before its version.
    keys: BTreeMap<String, KeyName>,
}

impl Routes {
    /// Checks the settings. Each of `stated` is `NAME` or `ID=NAME`.
    pub(super) fn new(prefix: &str, stated: &[String]) -> Result<Self, String> {
        let segments: Vec<_> = prefix.split('/').filter(|segment| !segment.is_empty()).collect();
        if prefix.len() > MAX_LENGTH || !segments.iter().all(|segment| is_word(segment)) {
            return Err(format!("a path prefix has at most {MAX_LENGTH} letters, digits, / and -"));
        }
        let mut keys = BTreeMap::new();
        for entry in stated {
            let (id, name) = entry.split_once('=').unwrap_or((entry.as_str(), entry.as_str()));
            let name =
                name.parse::<KeyName>().map_err(|error| format!("--key {entry}: {error}"))?;
            if !is_word(id) || id.len() > MAX_ID {
                return Err(format!(
                    "--key {entry}: Azure takes an ID of at most {MAX_ID} letters, digits and -, \
                     so write --key ID={name}"
                ));
            }
            if keys.insert(id.to_owned(), name).is_some() {
                return Err(format!("--key {entry}: the ID {id} stands twice"));
            }
        }
        if keys.is_empty() {
            return Err("state the keys to serve with --key".into());
        }
        let prefix = segments.into_iter().flat_map(|segment| ["/", segment]).chain(["/"]).collect();
        Ok(Self { prefix, keys })
    }

    pub(super) fn keys(&self) -> impl Iterator<Item = &KeyName> {
        self.keys.values()
    }

    pub(super) fn route(&self, path: &str) -> Result<Route, Failure> {
        let rest = path.strip_prefix(&self.prefix).unwrap_or_default();
        match rest.split_once('/').filter(|(id, _)| is_word(id)) {
            None if rest == "info" => Ok(Route::Info),
            Some((id, "metadata")) => Ok(Route::Metadata(id.to_owned())),
            Some((id, "wrapkey")) => Ok(Route::Wrap(id.to_owned())),
            Some((id, "unwrapkey")) => Ok(Route::Unwrap(id.to_owned())),
            _ => Err(not_found(format!(
                "no call has the path {path:.200}: compare its prefix with --path-prefix; a key's \
                 identifier has at most {MAX_LENGTH} letters, digits and -"
            ))),
        }
    }

    /// Returns the key and the version that an external key identifier names.
    pub(super) fn resolve(&self, id: &str) -> Result<(&KeyName, KeyVersion), Failure> {
        let versioned = id.rsplit_once("-v").and_then(|(stem, number)| {
            let version = KeyVersion::new(number.parse().ok()?)?;
            // One spelling only, since Azure refuses to bind an identifier twice.
            (!number.starts_with('0')).then_some((self.keys.get(stem)?, version))
        });
        versioned.ok_or_else(|| {
            not_found(if self.keys.contains_key(id) {
                format!("an external key is one version of a key: use {id}-v1 for the first")
            } else {
                format!("{id} is not ID-vN for a key of --key")
            })
        })
    }
}

fn is_word(text: &str) -> bool {
    (1..=MAX_LENGTH).contains(&text.len())
        && text.bytes().all(|byte| byte.is_ascii_alphanumeric() || byte == b'-')
}

fn not_found(message: String) -> Failure {
    Failure::new(FailureKind::NotFound, message)
}

/// The specification's limit for the prefix and for an identifier, in characters.
const MAX_LENGTH: usize = 64;
/// Leaves room for the highest version that a key can have.
const MAX_ID: usize = MAX_LENGTH - "-v1024".len();
