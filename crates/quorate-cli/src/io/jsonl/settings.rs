//! The key and the contexts that a line has for itself.

use super::object::{Members, members};
use crate::error::Failure;
use quorate_client::{EncryptionContext, KeyVersion};
use std::collections::BTreeMap;

/// A field with which a line sets an option for itself.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Setting {
    Key,
    KeyVersion,
    Context,
    ToContext,
}

/// The settings of one line.
#[derive(Default, PartialEq, Eq)]
pub(crate) struct Settings {
    pub(crate) key: Option<String>,
    pub(crate) key_version: Option<KeyVersion>,
    pub(crate) context: Option<EncryptionContext>,
    pub(crate) to_context: Option<EncryptionContext>,
}

impl Setting {
    pub(super) const fn name(self) -> &'static str {
        match self {
            Self::Key => "key",
            Self::KeyVersion => "key_version",
            Self::Context => "context",
            Self::ToContext => "to_context",
        }
    }

    const fn form(self) -> &'static str {
        match self {
            Self::Key => "a key's name",
            Self::KeyVersion => "a number from 1 on",
            Self::Context | Self::ToContext => "an object of strings, such as {\"row\": \"7\"}",
        }
    }
}

impl Settings {
    /// Removes the `allowed` settings from a line. `null` is refused: it may be a value that was lost.
    pub(super) fn take(line: &mut Members<'_>, allowed: &[Setting]) -> Result<Self, Failure> {
        let mut settings = Self::default();
        for setting in allowed {
            let Some(text) = line.remove(setting.name()) else { continue };
            let wrong = || Failure::usage(format!("{} must be {}", setting.name(), setting.form()));
            match setting {
                Setting::Key => {
                    settings.key = Some(serde_json::from_str(text).map_err(|_| wrong())?)
                }
                Setting::KeyVersion => {
                    let version = text.parse().ok().and_then(KeyVersion::new);
                    settings.key_version = Some(version.ok_or_else(wrong)?);
                }
                Setting::Context => settings.context = Some(context(text, wrong)?),
                Setting::ToContext => settings.to_context = Some(context(text, wrong)?),
            }
        }
        Ok(settings)
    }

    /// Returns whether no line of a batch has a setting, so that one request serves all.
    pub(crate) fn are_absent(lines: &[Self]) -> bool {
        lines.iter().all(|settings| *settings == Self::default())
    }
}

fn context(text: &str, wrong: impl Fn() -> Failure) -> Result<EncryptionContext, Failure> {
    let mut pairs = BTreeMap::new();
    for (name, value) in members(text.as_bytes()).map_err(Failure::usage)?.ok_or_else(&wrong)? {
        pairs.insert(name, serde_json::from_str(value).map_err(|_| wrong())?);
    }
    EncryptionContext::new(pairs).map_err(Failure::usage)
}
