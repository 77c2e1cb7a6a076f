//! Logins, which exchange a credential for a token.

use super::{
    Authenticator, Caller, approle,
    mounts::{MAX_PATH, Mount, Proof, Role},
    terms::Terms,
    token::{Method, Origin, Secret, Token},
    unauthenticated,
};
use crate::{
    base::{Failure, FailureKind, Peer, SecretFile, name_caller},
    timing::REVIEW_WAIT,
    transit::{fields::Fields, now},
};
use quorate_issuer::{Refusal, UNVERIFIED_EMAIL, is_disowned, texts};
use serde_json::Value;
use tokio::time::timeout;

impl Authenticator {
    /// Returns the method of the login at a path below `auth/`.
    pub(super) fn method_at(&self, path: &str) -> Method {
        let mounts = self.mounts.as_ref().map(SecretFile::current).unwrap_or_default();
        // The path of an AppRole login grants nothing, so clients may choose it.
        mounts.get(path).map_or(Method::AppRole, |mount| mount.method)
    }

    pub(super) async fn login(
        &self,
        path: &str,
        fields: Fields<'_>,
        peer: &Peer,
    ) -> Result<Caller, Failure> {
        let mounts = self.mounts.as_ref().map(SecretFile::current).unwrap_or_default();
        let (origin, terms, secret) = match mounts.get(path) {
            None => self.approle_login(path, fields)?,
            Some(mount) => {
                let (role, subject) = self.verify(mount, fields, peer).await?;
                let origin = Origin {
                    method: mount.method,
                    name: role.name.clone(),
                    path: path.into(),
                    subject,
                };
                let key = self.keys.as_ref().and_then(|file| file.current().first().cloned());
                let no_key = || Failure::new(FailureKind::Internal, "--token-key-file is invalid");
                (origin, role.terms, key.ok_or_else(no_key)?)
            }
        };
        name_caller(origin.to_string());
        Caller::issue(Token::new(origin, terms, self.ledger.binding().await?, now()), secret)
    }

    fn approle_login(
        &self,
        path: &str,
        fields: Fields<'_>,
    ) -> Result<(Origin, Terms, Secret), Failure> {
        let role_id = fields.text("role_id")?;
        let roles = self.roles.as_ref().filter(|_| role_id.is_some() || path == "approle");
        let Some(roles) = roles.filter(|_| path.len() <= MAX_PATH).map(SecretFile::current) else {
            return Err(unauthenticated(format!(
                "no such login at auth/{path:.128}: AppRole needs --approle-file and a role_id; \
                 kubernetes, jwt and cert need this path in --logins-file; there is no other method"
            )));
        };
        let secret_id = fields.text("secret_id")?.unwrap_or_default();
        // The text fits either mistake.
        let role = approle::find(&roles, role_id.unwrap_or_default(), secret_id)
            .ok_or_else(|| unauthenticated("invalid role or secret ID"))?;
        let origin = Origin { path: path.into(), ..Origin::new(Method::AppRole, &role.name) };
        Ok((origin, role.terms, role.secret()))
    }

    /// Returns the role of a caller, and its own name.
    async fn verify<'a>(
        &self,
        mount: &'a Mount,
        fields: Fields<'_>,
        peer: &Peer,
    ) -> Result<(&'a Role, String), Failure> {
        let (role, subject) = match &mount.proof {
            Proof::Certificate => {
                let name = peer.tls_name.clone().ok_or_else(|| unauthenticated(NO_CERTIFICATE))?;
                let role = match fields.text("name")?.filter(|role| !role.is_empty()) {
                    None => mount.roles.iter().find(|role| role.lists(&name)),
                    named => Some(choose_role(mount, named)?),
                };
                let unlisted = || unauthenticated(format!("no role lists the certificate {name}"));
                (role.ok_or_else(unlisted)?, name)
            }
            Proof::Review(reviewer) => {
                let (role, jwt) = (choose_role(mount, fields.text("role")?)?, read_jwt(fields)?);
                let busy = |_| Failure::new(FailureKind::Throttled, "too many logins at a time");
                let _place = timeout(REVIEW_WAIT, self.reviews.acquire()).await.map_err(busy)?;
                (role, service_account(&reviewer.user(jwt, role.audience.as_deref()).await?)?)
            }
            Proof::Signature(verifier) => {
                let (role, jwt) = (choose_role(mount, fields.text("role")?)?, read_jwt(fields)?);
                let audience = role.audience.as_deref().unwrap_or_default();
                let claims = verifier.verify(jwt, audience, now()).await;
                let claims = claims.map_err(|refusal| explain(refusal, audience))?;
                (role, holder(mount.method, role, &claims)?)
            }
        };
        if subject.is_empty() || subject.len() > MAX_SUBJECT {
            let reason = format!("the caller's name must have 1 to {MAX_SUBJECT} bytes");
            return Err(unauthenticated(format!("{reason}: see name_claim")));
        }
        if !role.lists(&subject) {
            let reason = format!("role {} does not list {subject} in --logins-file", role.name);
            return Err(unauthenticated(reason));
        }
        Ok((role, subject))
    }
}

/// Returns the named role, or the only one.
fn choose_role<'a>(mount: &'a Mount, name: Option<&str>) -> Result<&'a Role, Failure> {
    match (name.unwrap_or_default(), &mount.roles[..]) {
        ("", [only]) => Ok(only),
        ("", _) => Err(Failure::invalid("missing role")),
        (name, roles) => (roles.iter().find(|role| role.name == name))
            .ok_or_else(|| Failure::invalid("invalid role name: see --logins-file")),
    }
}

fn read_jwt<'a>(fields: Fields<'a>) -> Result<&'a str, Failure> {
    // A token from a file often ends with a line feed.
    let jwt = fields.text("jwt")?.unwrap_or_default().trim();
    let is_allowed = |byte: u8| byte.is_ascii_alphanumeric() || b"._-".contains(&byte);
    if jwt.len() > MAX_JWT || jwt.split('.').count() != 3 || !jwt.bytes().all(is_allowed) {
        return Err(Failure::invalid("jwt is missing, or no JSON web token of at most 16 KiB"));
    }
    Ok(jwt)
}

/// Checks verified claims against a role, and returns the name of their holder.
fn holder(method: Method, role: &Role, claims: &Value) -> Result<String, Failure> {
    let mut used = role.claims.iter().map(|condition| &condition.claim).chain([&role.name_claim]);
    if used.any(|claim| is_disowned(claims, claim)) {
        return Err(unauthenticated(UNVERIFIED_EMAIL));
    }
    // Several values name nobody: joined, they could spell another's name.
    let [name] = <[String; 1]>::try_from(texts(claims, &role.name_claim)).unwrap_or_default();
    if let Some(unmet) = role.claims.iter().find(|condition| !condition.holds(claims)) {
        let reason =
            format!("the claim {} of {name:.200} does not fit role {}", unmet.claim, role.name);
        return Err(unauthenticated(reason));
    }
    if method == Method::Kubernetes { service_account(&name) } else { Ok(name) }
}

/// Turns a user of Kubernetes into `NAMESPACE/NAME`.
fn service_account(user: &str) -> Result<String, Failure> {
    let account = user.strip_prefix("system:serviceaccount:").filter(|rest| !rest.contains('/'));
    let (namespace, name) = (account.and_then(|account| account.split_once(':')))
        .ok_or_else(|| unauthenticated("the token belongs to no service account"))?;
    Ok(format!("{namespace}/{name}"))
}

/// Rewords the refusals that speak of the issuer's own files.
fn explain(refusal: Refusal, audience: &str) -> Failure {
    match refusal {
        Refusal::Provider => unauthenticated("the token's `iss` differs from the login's issuer"),
        Refusal::Audience => {
            unauthenticated(format!("the token is not for the audience {audience}"))
        }
        Refusal::NoKeys => Failure::new(
            FailureKind::Unavailable,
            "the gateway cannot fetch the keys of the login's issuer; its log says why",
        ),
        other => unauthenticated(other),
    }
}

const NO_CERTIFICATE: &str = "client certificate must be supplied";
/// Bytes of a JSON web token.
const MAX_JWT: usize = 16 * 1024;
/// Bytes of a caller's name, which its tokens and claims carry.
const MAX_SUBJECT: usize = 512;
