//! The exchange of a token for statements, and the port that offers it.

use crate::{
    claims::{is_disowned, texts},
    rules::{Rule, Rules},
    token::{self, MAX_TOKEN, Refusal, Verified},
};
use quorate_crypto::{IdentityKey, PublicKey};
use quorate_rpc::{
    Class, Fault, Limits, Peer, ServeError, Server, bounded,
    v1::{ExchangeTokenRequest, ExchangeTokenResponse, issuer_server},
};
use quorate_types::{
    Fingerprint, Format, Membership, Millis, PartyName, SignedMembership, group::MAX_STATEMENTS,
};
use serde_json::Value;
use std::{
    sync::{
        Arc,
        atomic::{AtomicU64, Ordering},
    },
    time::Duration,
};
use tokio::{net::TcpListener, task::JoinSet};
use tonic::{Request, Response, Status};
use zeroize::Zeroizing;

/// An issuer's key with its rules.
pub struct Issuer {
    identity: IdentityKey,
    fingerprint: Fingerprint,
    pub(crate) rules: Rules,
    clock: fn() -> Millis,
    /// The second in which an invalid token was last logged.
    logged: AtomicU64,
}

impl Issuer {
    /// Creates an issuer that signs with `identity` for one cluster.
    #[must_use]
    pub fn new(
        identity: IdentityKey,
        fingerprint: Fingerprint,
        rules: Rules,
        clock: fn() -> Millis,
    ) -> Self {
        Self { identity, fingerprint, rules, clock, logged: AtomicU64::default() }
    }

    /// Serves until `shutdown` completes. It starts even if providers are away.
    ///
    /// # Errors
    /// [`ServeError`].
    pub async fn serve(
        self,
        listener: TcpListener,
        shutdown: impl Future<Output = ()> + Send + 'static,
    ) -> Result<(), ServeError> {
        // The tasks end when this set is dropped.
        let mut refreshes = JoinSet::new();
        for provider in &self.rules.providers {
            let (keys, clock) = (Arc::clone(&provider.keys), self.clock);
            refreshes.spawn(async move {
                loop {
                    keys.refresh(clock()).await;
                    tokio::time::sleep(Duration::from_secs(1)).await;
                }
            });
        }
        // A workload makes one call for each connection, so idle ones may go soon.
        let max_age = 3 * CALL_TIMEOUT;
        let limits = Limits { max_age, max_age_grace: CALL_TIMEOUT, ..Limits::default() };
        let class = Class::new("tokens", MAX_CALLS, Duration::from_secs(1), CALL_TIMEOUT).fair();
        let server = Server::builder(&self.identity)?.limits(limits);
        let service = bounded!(issuer_server::IssuerServer::new(self), 2 * MAX_TOKEN);
        server.add_service(&class, service).serve(listener, shutdown)?.ended().await;
        Ok(())
    }

    /// Signs a statement about `client` for each group to which the token admits.
    pub(crate) async fn exchange(
        &self,
        token: &str,
        client: PublicKey,
        now: Millis,
    ) -> Result<Vec<SignedMembership>, Refusal> {
        let Verified { provider, claims, expires } = token::verify(&self.rules, token, now).await?;
        let subject = texts(&claims, "sub").concat();
        let mut statements: Vec<SignedMembership> = Vec::new();
        let mut differing = Vec::new();
        for (number, rule) in (1..).zip(&provider.rules) {
            if let Some(claim) = differing_claim(rule, &claims) {
                differing.push(format!("rule {number}: {claim}"));
                continue;
            }
            let group = rule.group.clone();
            if statements.iter().any(|known| known.membership.group == group) {
                continue;
            }
            if statements.len() == MAX_STATEMENTS {
                tracing::warn!(subject, %group, "a workload gets only its first four groups");
                break;
            }
            // A statement never outlasts its token, so the exchange prolongs no stolen one.
            let until = now.plus(u64::from(rule.lifetime) * 1000).min(expires);
            let name = name(&claims, rule);
            tracing::info!(subject, %client, %name, %group, until = until.0, "issued a statement");
            let membership = Membership { group, client, name, issued_at: now, until };
            statements.push(SignedMembership::sign(membership, &self.fingerprint, &self.identity));
        }
        if statements.is_empty() {
            let (provider, differing) = (&provider.issuer, differing.join(", "));
            tracing::warn!(provider, subject, differing, "no rule admits a token");
            return Err(Refusal::NoRule);
        }
        Ok(statements)
    }
}

#[tonic::async_trait]
impl issuer_server::Issuer for Issuer {
    async fn exchange_token(
        &self,
        request: Request<ExchangeTokenRequest>,
    ) -> Result<Response<ExchangeTokenResponse>, Status> {
        // The handshake is the proof of possession: statements name the key that it has proved.
        let peer = Peer::from_request(&request).ok_or_else(Fault::anonymous)?;
        let ExchangeTokenRequest { token, fingerprint } = request.into_inner();
        let (token, now) = (Zeroizing::new(token), (self.clock)());
        let result = if fingerprint[..] == self.fingerprint.as_bytes()[..] {
            self.exchange(&token, peer.key, now).await
        } else {
            Err(Refusal::Cluster)
        };
        let statements = result.map_err(|refusal| {
            // Strangers must not fill the log, so it gets one such line a second.
            let second = now.0 / 1000;
            if refusal != Refusal::NoRule && self.logged.swap(second, Ordering::Relaxed) != second {
                tracing::warn!(address = %peer.addr, %refusal, "refused a token");
            }
            Fault::from(refusal)
        })?;
        let statements = statements.iter().map(Format::to_bytes).collect();
        Ok(Response::new(ExchangeTokenResponse { statements }))
    }
}

/// Returns the first claim that keeps a rule from applying.
fn differing_claim<'a>(rule: &'a Rule, claims: &Value) -> Option<&'a str> {
    // The token is for the audience of some rule, but perhaps not of this one.
    if !texts(claims, "aud").contains(&rule.audience) {
        return Some("aud");
    }
    let unmet = rule.conditions.iter().find(|condition| !condition.holds(claims))?;
    Some(if is_disowned(claims, &unmet.claim) { "email_verified" } else { &unmet.claim })
}

/// Makes a name for the nodes' logs from a claim. It is a label, and grants nothing.
fn name(claims: &Value, rule: &Rule) -> PartyName {
    let claim = texts(claims, &rule.name_claim).concat();
    let claim = claim.strip_prefix("system:serviceaccount:").unwrap_or(&claim);
    let allowed = |c: char| if c.is_ascii_alphanumeric() || "_-".contains(c) { c } else { '.' };
    let letters = claim.chars().skip_while(|c| !c.is_ascii_alphanumeric());
    PartyName::new(letters.map(allowed).take(64).collect::<String>())
        .or_else(|_| PartyName::new("workload"))
        .expect("the fallback is a valid name")
}

/// The most exchanges at once.
const MAX_CALLS: usize = 256;
/// The time limit for an exchange, which may have to fetch keys.
const CALL_TIMEOUT: Duration = Duration::from_secs(10);
