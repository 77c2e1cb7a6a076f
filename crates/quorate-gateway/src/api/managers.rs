//! The settings that say who may manage which keys.

use crate::base::{Failure, FailureKind, StartError};
use quorate_sdk::{Claims, KeyName};

/// The values of `--key-prefix` and `--key-manager`.
pub(super) struct Managers {
    prefix: Option<String>,
    claims: Vec<(String, String)>,
}

impl Managers {
    pub(super) fn new(prefix: Option<String>, managers: &[String]) -> Result<Self, StartError> {
        // The door's callers have only used keys so far, so nobody is a manager by default.
        if prefix.is_some() == managers.is_empty() {
            return Err(StartError::config(
                "--key-prefix and --key-manager need each other; --key-manager gateway=api names \
                 every caller",
            ));
        }
        let is_prefix = |prefix: &String| {
            prefix.ends_with(['/', '-', '.', '_']) && KeyName::new(prefix.as_str()).is_ok()
        };
        if !prefix.iter().all(is_prefix) {
            return Err(StartError::config(
                "--key-prefix must begin a key's name and end with / - . or _, such as shop/",
            ));
        }
        let claims: Option<_> = managers.iter().map(|text| parse_claim(text)).collect();
        let claims = claims.ok_or_else(|| {
            StartError::config(
                "--key-manager takes api.token=NAME, tls.name=NAME, unix.uid=UID or gateway=api",
            )
        })?;
        Ok(Self { prefix, claims })
    }

    /// Returns the prefix of the keys that a caller with these claims may manage.
    pub(super) fn prefix_for(&self, claims: &Claims) -> Result<&str, Failure> {
        let is_named = |(name, value): &(String, String)| claims.pairs().get(name) == Some(value);
        let reason = match &self.prefix {
            Some(prefix) if self.claims.iter().any(is_named) => return Ok(prefix),
            Some(_) => "only the callers in --key-manager may manage keys",
            None => {
                "this gateway manages no keys: it needs a mandate, --key-prefix and --key-manager"
            }
        };
        Err(Failure::new(FailureKind::Denied, reason))
    }
}

/// Accepts only the claims for which the door vouches.
fn parse_claim(text: &str) -> Option<(String, String)> {
    let (name, value) = text.split_once('=')?;
    let is_valid = match name {
        "api.token" | "tls.name" => !value.is_empty(),
        "unix.uid" => value.parse::<u32>().is_ok_and(|uid| uid.to_string() == value),
        _ => text == "gateway=api",
    };
    is_valid.then(|| (name.to_owned(), value.to_owned()))
}
