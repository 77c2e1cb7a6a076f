//! The callers who may change keys and mounts.

use crate::base::{Failure, FailureKind};

/// The values of `--key-manager`.
pub(super) enum Managers {
    Nobody,
    /// The callers with one of these claims.
    Named(Vec<(String, String)>),
    Everybody,
}

impl Managers {
    pub(super) fn new(values: &[String], has_prefix: bool) -> Result<Self, &'static str> {
        if values.is_empty() {
            return if has_prefix { Err(UNNAMED) } else { Ok(Self::Nobody) };
        }
        let split = |value: &String| {
            let (claim, name) = value.split_once('=')?;
            (claim.starts_with("transit.") && !name.is_empty())
                .then(|| (claim.to_owned(), name.to_owned()))
        };
        let claims: Option<_> = values.iter().filter(|value| *value != ALL).map(split).collect();
        let claims = claims.ok_or(MALFORMED)?;
        Ok(if values.iter().any(|value| value == ALL) {
            Self::Everybody
        } else {
            Self::Named(claims)
        })
    }

    /// Refuses a caller who is no manager.
    pub(super) fn check(&self, claims: &[(&str, &str)]) -> Result<(), Failure> {
        let is_held = |(name, value): &(String, String)| claims.contains(&(&**name, &**value));
        let reason = match self {
            Self::Everybody => return Ok(()),
            Self::Named(named) if named.iter().any(is_held) => return Ok(()),
            Self::Named(_) => "only the callers in --key-manager may change keys and mounts",
            Self::Nobody => {
                "nobody may change mounts: name a caller with --key-manager, such as transit.token=ops"
            }
        };
        Err(Failure::new(FailureKind::Denied, reason))
    }
}

const ALL: &str = "gateway=transit";
const UNNAMED: &str = "--key-prefix needs --key-manager, which names the callers who may create and \
                       delete keys: a claim such as transit.token=ops, or gateway=transit for all";
const MALFORMED: &str =
    "--key-manager takes a caller's claim, such as transit.token=ops, or gateway=transit for all";
