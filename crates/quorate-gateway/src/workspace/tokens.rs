//! The checks of the tokens, in the order of Google's guide *Encrypt & decrypt data*.

use super::{
    access::{AccessFile, Scope},
    denied,
    request::{Document, check_length},
    route::{Operation, ServiceUrl},
};
use crate::base::{Failure, FailureKind, Providers, name_caller};
use quorate_issuer::{Condition, UNVERIFIED_EMAIL, is_disowned};
use serde_json::Value;

/// A verified authentication token: an identity provider's word on who calls.
pub(super) struct User<'a> {
    /// In lower case.
    pub(super) email: String,
    /// The party that calls in the user's name.
    pub(super) delegate: Option<String>,
    scope: &'a Scope,
    token: Verified,
}

impl<'a> User<'a> {
    pub(super) async fn verify(access: &'a AccessFile, token: &str) -> Result<Self, Failure> {
        let token = Verified::new("authentication", &access.identity_providers, token).await?;
        // Where `google_email` is present, `email` must not be used.
        let email = match token.address("google_email")? {
            Some(email) => email,
            None => token.address("email")?.ok_or_else(|| token.lacks("email"))?,
        };
        name_caller(&email);
        let scope = access.scopes.get(token.require("iss")?).ok_or_else(|| token.lacks("iss"))?;
        token.require_all(&scope.conditions, "its provider's conditions")?;
        // Providers often copy `google_email` from `email`, so the flag covers both.
        if is_disowned(&token.claims, "email") {
            return Err(denied(UNVERIFIED_EMAIL));
        }
        Ok(Self { email, delegate: token.address("delegated_to")?, scope, token })
    }

    pub(super) fn issuer(&self) -> &str {
        self.token.claims["iss"].as_str().unwrap_or_default()
    }

    /// Checks that Google's token is for this user, whom the provider may vouch for.
    pub(super) fn require_holder(&self, google: &Authorization) -> Result<(), Failure> {
        if self.email != google.email {
            return Err(denied(format!("the authorization is for another user, {}", google.email)));
        }
        if google.guest.is_some() && !self.scope.has_guests {
            return Err(denied("the user is a guest, and the identity provider has no `guests`"));
        }
        if google.guest.is_none() && !self.scope.has_domain_of(&self.email) {
            return Err(denied("the user's address has none of the identity provider's `domains`"));
        }
        if self.delegate.is_none() {
            return Ok(());
        }
        if self.delegate != google.delegate {
            return Err(denied("the two tokens differ in `delegated_to`"));
        }
        if self.token.require("resource_name")? != google.document.name() {
            return Err(denied("the delegation is for another document"));
        }
        Ok(())
    }

    pub(super) fn require_administrator(&self) -> Result<(), Failure> {
        // A delegation covers one document, and only together with Google's token.
        if self.delegate.is_some() {
            return Err(denied("a delegated token permits no privileged call"));
        }
        if !self.scope.administrators.contains(&self.email) {
            return Err(denied("the user is not among the identity provider's `administrators`"));
        }
        Ok(())
    }

    /// Checks the conditions of a document's perimeter.
    pub(super) fn require_perimeter(
        &self,
        access: &AccessFile,
        document: &Document,
    ) -> Result<(), Failure> {
        let id = document.perimeter();
        match access.perimeters.get(id) {
            Some(conditions) => {
                self.token.require_all(conditions, &format!("the perimeter {id:?}"))
            }
            None if id.is_empty() => Ok(()),
            // Otherwise a mistyped or removed name would lift a perimeter's conditions.
            None => Err(denied(format!(
                "the perimeter {id:?} is not in the access file: add [perimeters.{id:?}], which may \
                 be empty"
            ))),
        }
    }
}

/// A verified authorization token: Google's word that a user may make this call for a document.
pub(super) struct Authorization {
    /// In lower case.
    pub(super) email: String,
    pub(super) role: String,
    pub(super) document: Document,
    /// The `email_type` of a user without a Google account.
    pub(super) guest: Option<String>,
    delegate: Option<String>,
}

impl Authorization {
    pub(super) async fn verify(
        access: &AccessFile,
        token: &str,
        url: &ServiceUrl,
        operation: Operation,
    ) -> Result<Self, Failure> {
        let token = Verified::new("authorization", &access.google, token).await?;
        let email = token.address("email")?.ok_or_else(|| token.lacks("email"))?;
        // This counts only in calls without an authentication token, which has come first.
        name_caller(format!("Google for {email}"));
        let guest = match token.text("email_type")? {
            None | Some("google") => None,
            Some(kind @ ("google-visitor" | "customer-idp")) => Some(kind.to_owned()),
            Some(other) => return Err(denied(format!("unknown email_type {other:.64}"))),
        };
        let (role, roles) = (token.require("role")?, operation.roles());
        if !roles.contains(&role) {
            let (call, roles) = (operation.name(), roles.join(" or "));
            return Err(denied(format!("{call} needs the role {roles}, got {role:.64}")));
        }
        token.require_service(url)?;
        let perimeter = token.text("perimeter_id")?.unwrap_or_default();
        let document = Document::new(token.require("resource_name")?, perimeter)?;
        let delegate = token.address("delegated_to")?;
        Ok(Self { email, role: role.to_owned(), document, guest, delegate })
    }
}

/// Verifies the token with which another key service asks for a document's key, and returns the
/// service's URL.
pub(super) async fn verify_service(
    access: &AccessFile,
    token: &str,
    url: &ServiceUrl,
    document: &Document,
) -> Result<String, Failure> {
    let token = Verified::new("authentication", &access.new_services, token).await?;
    let service = token.require("iss")?;
    name_caller(service);
    token.require_service(url)?;
    if token.require("resource_name")? != document.name() {
        return Err(denied("the key service's token is for another document"));
    }
    Ok(service.to_owned())
}

/// The claims of a valid token, with the name of its field for errors.
struct Verified {
    field: &'static str,
    claims: Value,
}

impl Verified {
    async fn new(field: &'static str, signers: &Providers, token: &str) -> Result<Self, Failure> {
        let name = |failure: Failure| Failure::new(failure.kind, format!("{field}: {failure}"));
        Ok(Self { field, claims: signers.verify(token).await.map_err(name)? })
    }

    /// Returns a claim, unless it is absent or empty. Another type must not pass for an absent claim.
    fn text(&self, claim: &str) -> Result<Option<&str>, Failure> {
        match &self.claims[claim] {
            Value::Null => Ok(None),
            Value::String(text) => Ok(Some(text.as_str()).filter(|text| !text.is_empty())),
            _ => Err(self.lacks(claim)),
        }
    }

    fn require(&self, claim: &str) -> Result<&str, Failure> {
        self.text(claim)?.ok_or_else(|| self.lacks(claim))
    }

    /// Returns an address in lower case. Only ASCII is folded: Unicode would fold the Kelvin sign to
    /// `k`, and so give two users one address.
    fn address(&self, claim: &str) -> Result<Option<String>, Failure> {
        let address = self.text(claim)?;
        check_length(claim, address.map_or(0, str::len), MAX_ADDRESS)?;
        Ok(address.map(str::to_ascii_lowercase))
    }

    /// Refuses a token that another server has received, and may have passed on.
    fn require_service(&self, url: &ServiceUrl) -> Result<(), Failure> {
        let stated = self.require("kacls_url")?;
        if !url.is(stated) {
            return Err(denied(format!("{}: `kacls_url` is {stated:.200}, not {url}", self.field)));
        }
        Ok(())
    }

    fn require_all(&self, conditions: &[Condition], whose: &str) -> Result<(), Failure> {
        match conditions.iter().find(|condition| !condition.holds(&self.claims)) {
            Some(unmet) => Err(denied(format!("the claim {} does not fit {whose}", unmet.claim))),
            None => Ok(()),
        }
    }

    fn lacks(&self, claim: &str) -> Failure {
        let reason = format!("{}: the token needs `{claim}` as a text", self.field);
        Failure::new(FailureKind::Unauthenticated, reason)
    }
}

/// Bytes of an address: 64 before the `@` and 255 after it (RFC 5321).
const MAX_ADDRESS: usize = 320;
