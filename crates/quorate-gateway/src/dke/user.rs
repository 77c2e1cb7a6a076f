//! The user whom a verified token of Entra names.

use crate::base::{Failure, FailureKind};
use quorate_issuer::texts;
use serde_json::Value;

/// A person, or an application that acts for itself.
pub(super) struct User {
    pub(super) issuer: String,
    /// The token's `upn`, `email` and `oid`, as far as it has them. Never empty.
    names: Vec<String>,
    object_id: Option<String>,
    application: Option<String>,
    pub(super) roles: Vec<String>,
    pub(super) groups: Vec<String>,
    /// Whether Entra has left the groups out, because they are too many for a token.
    pub(super) lacks_groups: bool,
}

impl User {
    pub(super) fn from_claims(claims: &Value) -> Result<Self, Failure> {
        let text = |name: &str| claims[name].as_str().filter(|s| !s.is_empty()).map(str::to_owned);
        // A guest has no `upn`, and an application has only its `oid`.
        let names: Vec<_> = ["upn", "email", "oid"].into_iter().filter_map(text).collect();
        if names.is_empty() {
            let message = "the token has no `upn`, `email` or `oid`, so no log could name its user";
            return Err(Failure::new(FailureKind::Invalid, message));
        }
        Ok(Self {
            issuer: text("iss").unwrap_or_default(),
            names,
            object_id: text("oid"),
            application: text("appid").or_else(|| text("azp")),
            roles: texts(claims, "roles"),
            groups: texts(claims, "groups"),
            lacks_groups: claims.pointer("/_claim_names/groups").is_some()
                || claims["hasgroups"] == true,
        })
    }

    /// Returns the name for logs, in lower case: a grant compares claims byte for byte.
    pub(super) fn name(&self) -> String {
        self.names[0].to_ascii_lowercase()
    }

    /// Ignores the case of ASCII only. Unicode's folding would equate different addresses.
    pub(super) fn is_named(&self, name: &str) -> bool {
        self.names.iter().any(|own| own.eq_ignore_ascii_case(name))
    }

    /// Returns what the nodes are told about the user.
    pub(super) fn claims(&self) -> Vec<(&'static str, String)> {
        let claims = [
            ("dke.user", Some(self.name())),
            ("dke.issuer", Some(self.issuer.clone())),
            ("dke.object-id", self.object_id.clone()),
            ("dke.application", self.application.clone()),
        ];
        claims.into_iter().filter_map(|(name, value)| Some((name, value?))).collect()
    }
}
