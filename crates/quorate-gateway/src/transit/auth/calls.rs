//! The routes below `auth/`.

use super::{
    Authenticator, Caller,
    create::duration,
    token::{Kind, Method},
};
use crate::{
    base::{Failure, FailureKind, Peer, read_body},
    transit::{
        fields::{Fields, SecretJson},
        form, now,
        reply::Reply,
    },
};
use axum::extract::Request;
use http::StatusCode;
use serde_json::Value;

/// What a request below `auth/token/` does.
#[derive(Clone, Copy)]
enum Call {
    Create { is_orphan: bool },
    Lookup(Target),
    Renew(Target),
    Revoke(Target),
}

/// The token that a call is about: the caller's own, or the one that the body names.
type Target = Option<Kind>;

impl Authenticator {
    /// Answers, counts and logs a request for a path below `auth/`.
    pub(in crate::transit) async fn answer(
        &self,
        path: &str,
        peer: &Peer,
        request: Request,
    ) -> Result<Reply, Failure> {
        let is_write = matches!(request.method().as_str(), "PUT" | "POST");
        // Some methods have a user's name after `login`.
        let login = path.strip_suffix("/login").or_else(|| Some(path.split_once("/login/")?.0));
        if let Some(mount) = login.filter(|_| is_write) {
            return self.answer_login(mount, peer, request).await;
        }
        let call = Call::new(path).filter(|call| {
            is_write || (request.method() == http::Method::GET && matches!(call, Call::Lookup(_)))
        });
        let operation = call.map_or("other", Call::label);
        // The token is checked before the body is read, so that strangers cost little.
        let caller = match call {
            Some(Call::Lookup(None) | Call::Renew(None) | Call::Revoke(None)) => {
                self.admit(request.headers(), operation).await?
            }
            _ => self.authorize(request.headers(), operation).await?,
        };
        let Some(call) = call else {
            // The path is left out, since old clients put a token into it.
            self.door.refuse(operation, &Failure::new(FailureKind::Unsupported, UNKNOWN));
            return Ok(Reply::error(StatusCode::NOT_FOUND, UNKNOWN));
        };
        let work = async {
            let body = read(request).await?;
            self.perform(call, caller, &body.0, peer).await
        };
        self.door.observe(operation, work).await
    }

    async fn answer_login(
        &self,
        path: &str,
        peer: &Peer,
        request: Request,
    ) -> Result<Reply, Failure> {
        let work = async {
            let body = read(request).await?;
            self.login(path, Fields::new(&body.0)?, peer).await.map(|caller| caller.handed_out())
        };
        match self.door.observe("login", work).await {
            // Of Vault's logins, only that of Kubernetes refuses with 403.
            Err(failure)
                if failure.kind == FailureKind::Unauthenticated
                    && self.method_at(path) != Method::Kubernetes =>
            {
                Ok(Reply::from(failure).with_status(StatusCode::BAD_REQUEST))
            }
            result => result,
        }
    }

    async fn perform(
        &self,
        call: Call,
        caller: Caller,
        body: &Value,
        peer: &Peer,
    ) -> Result<Reply, Failure> {
        match call {
            Call::Create { is_orphan } => {
                // A child ends with its ancestors, so it needs the store that has their records.
                let store = match &caller.issued {
                    Some((parent, _)) => parent.store.clone(),
                    None => self.ledger.binding().await?,
                };
                Ok(caller.create_child(body, is_orphan, store)?.handed_out())
            }
            Call::Lookup(target) => {
                let holder = self.target(caller, target, body)?;
                Ok(self.check_life(holder).await.map_err(bad_token)?.described(now()))
            }
            Call::Renew(target) => {
                let holder = self.target(caller, target, body)?;
                let holder = self.check_life(holder).await.map_err(bad_token)?;
                self.renew(&holder, duration(body, "increment")?, peer).await
            }
            Call::Revoke(target) => {
                // A token that has expired here may have been renewed at this moment elsewhere.
                let Some((token, _)) = self.target(caller, target, body)?.issued else {
                    return Err(Failure::new(FailureKind::Unsupported, NOT_REVOCABLE));
                };
                self.ledger.revoke(&token, now()).await.map_err(bad_token)?;
                Ok(Reply::no_content())
            }
        }
    }

    /// Returns the holder of the token that a call is about, which may have ended.
    fn target(&self, caller: Caller, target: Target, body: &Value) -> Result<Caller, Failure> {
        let Some(kind) = target else { return Ok(caller) };
        let name = if kind == Kind::Token { "token" } else { "accessor" };
        let text = Fields::new(body)?.text(name)?.filter(|text| !text.is_empty());
        let text = text.ok_or_else(|| Failure::invalid(format!("missing {name}")))?;
        let holder = self.identify(text, kind).map_err(|_| match kind {
            Kind::Token => Failure::new(FailureKind::Denied, "bad token"),
            Kind::Accessor => Failure::new(FailureKind::Denied, "invalid accessor"),
        })?;
        // Whoever has the token itself could make the same call with it.
        if kind == Kind::Accessor {
            caller.check_accessor(&holder)?;
        }
        Ok(holder)
    }

    async fn renew(&self, holder: &Caller, increment: u64, peer: &Peer) -> Result<Reply, Failure> {
        let Some((token, present_end)) =
            holder.issued.as_ref().filter(|(token, _)| token.terms.is_renewable)
        else {
            return Err(Failure::new(FailureKind::Unsupported, "lease is not renewable"));
        };
        // As in Vault, a thief of the token alone cannot prolong it.
        let is_bound = token.origin.method == Method::Cert && token.child.is_none();
        if is_bound && peer.tls_name.as_ref() != Some(&token.origin.subject) {
            return Err(Failure::invalid("renew this token with the certificate of its login"));
        }
        let now = now();
        let age = now.0.saturating_sub(token.issued_at).div_ceil(1000);
        let (due, lease) = token.terms.lease(increment, age);
        let end = now.plus(lease.saturating_mul(1000));
        // A token in its last second keeps its end. Go's clients repeat a refused renewal at once.
        let (lease, end) = if lease == 0 { (1, *present_end) } else { (lease, end) };
        self.ledger.renew(token, end).await?;
        Ok(holder.granted(token, (due, lease)))
    }
}

impl Caller {
    fn handed_out(&self) -> Reply {
        let (token, _) = self.issued.as_ref().expect("the gateway has just issued this token");
        self.granted(token, token.terms.lease(0, 0))
    }
}

impl Call {
    fn new(path: &str) -> Option<Self> {
        let action = path.strip_prefix("token/")?;
        let (verb, target) = match action.split_once('-') {
            None => (action, Some(Kind::Token)),
            Some(("create", "orphan")) => return Some(Self::Create { is_orphan: true }),
            Some((verb, "self")) => (verb, None),
            Some((verb, "accessor")) => (verb, Some(Kind::Accessor)),
            Some(_) => return None,
        };
        match verb {
            "create" if verb == action => Some(Self::Create { is_orphan: false }),
            "lookup" => Some(Self::Lookup(target)),
            "renew" => Some(Self::Renew(target)),
            "revoke" => Some(Self::Revoke(target)),
            _ => None,
        }
    }

    /// Returns the operation's name in metrics and logs.
    fn label(self) -> &'static str {
        match self {
            Self::Create { .. } => "create_token",
            Self::Lookup(None) => "lookup_self",
            Self::Lookup(Some(_)) => "lookup_token",
            Self::Renew(_) => "renew_token",
            Self::Revoke(_) => "revoke_token",
        }
    }
}

async fn read(request: Request) -> Result<SecretJson, Failure> {
    // A caller that asks for a wrapped response would pass the plain token on to somebody else.
    if request.headers().get("x-vault-wrap-ttl").is_some_and(|ttl| !ttl.is_empty()) {
        return Err(Failure::new(FailureKind::Unsupported, "response wrapping is not supported"));
    }
    let (head, body) = request.into_parts();
    let body = form::parse_body(&head.headers, &read_body(body, MAX_BODY).await?)?;
    Fields::new(&body.0)?;
    Ok(body)
}

/// Avoids the words "invalid token", on which a client would give up its own token.
fn bad_token(failure: Failure) -> Failure {
    match failure.kind {
        FailureKind::Unauthenticated => {
            Failure::new(FailureKind::Denied, format!("bad token: {failure}"))
        }
        _ => failure,
    }
}

/// The largest body in bytes. Anybody can send that of a login, so it is small.
const MAX_BODY: usize = 20 * 1024;
const NOT_REVOCABLE: &str = "to revoke this token, remove it from --token-file";
const UNKNOWN: &str = "unsupported path: below auth/ are logins and the calls that create, look up, \
                       renew and revoke a token; roles are in --approle-file and --logins-file";
