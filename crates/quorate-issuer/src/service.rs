//! The exchange of a token for statements, and the port that offers it.

use crate::{
    claims::{is_disowned, texts},
    keys::{KeyCache, read_text},
    rules::{Rule, Rules},
    token::{self, MAX_TOKEN, Refusal, Verified},
};
use quorate_crypto::{IdentityKey, PublicKey};
use quorate_host::sync;
use quorate_rpc::{
    Class, Fault, Limits, Peer, ServeError, Server, bounded,
    v1::{ExchangeTokenRequest, ExchangeTokenResponse, issuer_server},
};
use quorate_types::{
    Fingerprint, Format, Membership, Millis, PartyName, SignedMembership, group::MAX_STATEMENTS,
};
use serde_json::Value;
use std::{
    path::Path,
    sync::{
        Arc, Mutex,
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
    /// `None` once their file has been invalid for too long.
    rules: Mutex<Option<Arc<Rules>>>,
    keys: KeyCache,
    clock: fn() -> Millis,
    /// The second in which an invalid token was last logged.
    logged: AtomicU64,
}

/// What the looks at the file of rules have found.
#[derive(Default)]
pub(crate) struct Watch {
    seen: Option<Result<Zeroizing<String>, String>>,
    /// The text of the rules that apply, while the file has it.
    applied: Option<Zeroizing<String>>,
    /// The number of looks since the file was last valid.
    failures: u64,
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
        let keys = KeyCache::default();
        let rules = Mutex::new(Some(Arc::new(rules.sharing(&keys))));
        Self { identity, fingerprint, rules, keys, clock, logged: AtomicU64::default() }
    }

    pub(crate) fn rules(&self) -> Result<Arc<Rules>, Refusal> {
        sync::lock(&self.rules).clone().ok_or(Refusal::InvalidRules)
    }

    /// Keeps the providers' keys fresh, and the rules as their file has them.
    async fn maintain(self: Arc<Self>) {
        let path = self.rules().ok().and_then(|rules| rules.file.clone());
        let mut watch = Watch::default();
        loop {
            // The tasks end when this set is dropped.
            let mut refreshes = JoinSet::new();
            for provider in self.rules().iter().flat_map(|rules| &rules.providers) {
                let (keys, clock) = (Arc::clone(&provider.keys), self.clock);
                refreshes.spawn(async move {
                    loop {
                        // A task fetches, since an attempt that new rules cut off would still
                        // count, and leave the provider without keys until the next one.
                        let keys = Arc::clone(&keys);
                        let _ = tokio::spawn(async move { keys.refresh(clock()).await }).await;
                        tokio::time::sleep(INTERVAL).await;
                    }
                });
            }
            while !path.as_ref().is_some_and(|path| self.reload(path, &mut watch)) {
                tokio::time::sleep(INTERVAL).await;
            }
        }
    }

    /// Looks at the file once, and returns whether other rules apply now.
    pub(crate) fn reload(&self, path: &Path, watch: &mut Watch) -> bool {
        let read = read_text(path);
        // Half of a file may be valid and lack a condition, so a text must stay for two looks.
        if watch.seen.replace(read.clone()).as_ref() != Some(&read) {
            return false;
        }
        if read.as_ref().is_ok_and(|text| watch.applied.as_ref() == Some(text)) {
            return false;
        }
        watch.applied = None;
        match read.and_then(|text| Ok((Rules::from_file(path, &text)?, text))) {
            Ok((rules, text)) => {
                let lines = rules.lines();
                if watch.failures > 0 || !self.rules().is_ok_and(|old| old.lines() == lines) {
                    tracing::info!(?lines, "loaded the rules again");
                }
                *sync::lock(&self.rules) = Some(Arc::new(rules.sharing(&self.keys)));
                (watch.applied, watch.failures) = (Some(text), 0);
                true
            }
            Err(error) => {
                if watch.failures.is_multiple_of(GRACE_LOOKS) {
                    tracing::error!(
                        error,
                        "after a minute of invalid rules, all tokens are refused"
                    );
                }
                watch.failures += 1;
                // The edit may have removed a rule, so the earlier ones must not last.
                watch.failures > GRACE_LOOKS && sync::lock(&self.rules).take().is_some()
            }
        }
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
        // The task ends when this set is dropped.
        let (issuer, mut task) = (Arc::new(self), JoinSet::new());
        task.spawn(Arc::clone(&issuer).maintain());
        // A workload makes one call for each connection, so idle ones may go soon.
        let max_age = 3 * CALL_TIMEOUT;
        let limits = Limits { max_age, max_age_grace: CALL_TIMEOUT, ..Limits::default() };
        let class = Class::new("tokens", MAX_CALLS, Duration::from_secs(1), CALL_TIMEOUT).fair();
        let server = Server::builder(&issuer.identity)?.limits(limits);
        let service = bounded!(issuer_server::IssuerServer::from_arc(issuer), 2 * MAX_TOKEN);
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
        let rules = self.rules()?;
        let Verified { provider, claims, expires } = token::verify(&rules, token, now).await?;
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

/// The pause between two looks at the rules, and at the age of a provider's keys.
const INTERVAL: Duration = Duration::from_secs(1);
/// The number of looks at an invalid file during which the earlier rules still apply.
pub(crate) const GRACE_LOOKS: u64 = 60;
/// The most exchanges at once.
const MAX_CALLS: usize = 256;
/// The time limit for an exchange, which may have to fetch keys.
const CALL_TIMEOUT: Duration = Duration::from_secs(10);
