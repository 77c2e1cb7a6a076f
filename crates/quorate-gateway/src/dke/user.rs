//! The user whom a verified token of Entra names.

use crate::base::{Failure, FailureKind};
use quorate_issuer::{UNVERIFIED_EMAIL, is_disowned, texts};
use serde::Deserialize;
use serde_json::Value;

/// A claim that names a user.
#[derive(Clone, Copy, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "lowercase")]
pub(super) enum NameClaim {
    Upn,
    /// Entra does not verify it, and some tenants let users edit it.
    Email,
    Oid,
}

/// A person, or an application that acts for itself.
pub(super) struct User {
    pub(super) issuer: String,
    /// The token's `upn`, `email` and `oid`, as far as it has them. Never empty.
    names: Vec<(NameClaim, String)>,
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
        let is_unverified = is_disowned(claims, "email");
        let names = [
            (NameClaim::Upn, text("upn")),
            (NameClaim::Email, text("email").filter(|_| !is_unverified)),
            (NameClaim::Oid, text("oid")),
        ];
        let names: Vec<_> =
            names.into_iter().filter_map(|(claim, name)| Some((claim, name?))).collect();
        if names.is_empty() && is_unverified {
            return Err(Failure::new(FailureKind::Denied, UNVERIFIED_EMAIL));
        }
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

    /// Returns the name for logs and grants, in lower case: a grant compares claims byte for byte.
    /// An address that the user may have typed must not pass for another's `upn`.
    pub(super) fn name(&self, trusts_email: bool) -> String {
        match self.names.iter().find(|(claim, _)| trusts_email || *claim != NameClaim::Email) {
            Some((_, name)) => name.to_ascii_lowercase(),
            None => format!("unverified:{}", self.names[0].1.to_ascii_lowercase()),
        }
    }

    /// Returns whether the claim `only`, or without it `upn` or `oid`, has this value.
    /// Ignores the case of ASCII only. Unicode's folding would equate different addresses.
    pub(super) fn is_named(&self, name: &str, only: Option<NameClaim>) -> bool {
        self.names.iter().any(|(claim, own)| {
            only.map_or(*claim != NameClaim::Email, |only| only == *claim)
                && own.eq_ignore_ascii_case(name)
        })
    }

    /// Returns what the nodes are told about the user.
    pub(super) fn claims(&self, trusts_email: bool) -> Vec<(&'static str, String)> {
        let claims = [
            ("dke.user", Some(self.name(trusts_email))),
            ("dke.issuer", Some(self.issuer.clone())),
            ("dke.object-id", self.object_id.clone()),
            ("dke.application", self.application.clone()),
        ];
        claims.into_iter().filter_map(|(name, value)| Some((name, value?))).collect()
    }
}
