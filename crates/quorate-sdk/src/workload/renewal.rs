//! Exchanges a workload's token for statements, and does so again before they end.

use super::Workload;
use crate::{
    error::{
        Error,
        released::{ISSUER, TOKEN},
    },
    timing::{EXCHANGE_TIMEOUT, REFRESH_INTERVAL_MILLIS, RENEWAL_TICK_MILLIS},
};
use quorate_crypto::IdentityKey;
use quorate_host::sync;
use quorate_rpc::{
    Deadline, DialOptions, Dialer, Fault, FaultKind, bounded,
    v1::{ExchangeTokenRequest, issuer_client::IssuerClient},
};
use quorate_types::{
    Endpoint, Fingerprint, Format, Millis, SignedMembership, group::MAX_STATEMENTS,
};
use std::{
    sync::{Arc, Mutex, Once, Weak},
    time::Duration,
};

/// The size limit of the messages of an exchange, in bytes.
const MAX_MESSAGE: usize = 32 * 1024;

/// The statements of a workload. They stay in memory, like the identity that they name.
#[derive(Debug)]
pub(crate) struct Renewal {
    workload: Workload,
    dialer: Dialer,
    fingerprint: Fingerprint,
    clock: fn() -> Millis,
    state: Mutex<State>,
    /// Held during an exchange.
    turn: tokio::sync::Mutex<()>,
    timer: Once,
}

#[derive(Debug, Default)]
struct State {
    statements: Vec<SignedMembership>,
    /// The end of the last exchange, and the milliseconds from then to the next.
    last: Millis,
    pause: u64,
    /// The number of failures since the last success, and the last of them.
    failures: u32,
    failure: Option<Failure>,
}

/// The party at which an exchange failed, and its fault.
type Failure = (String, Fault);

impl Renewal {
    pub(crate) fn new(
        workload: Workload,
        identity: &IdentityKey,
        fingerprint: Fingerprint,
        clock: fn() -> Millis,
    ) -> Result<Self, Error> {
        let dialer = Dialer::new(identity, DialOptions::default()).map_err(Error::internal)?;
        let (state, turn) = Default::default();
        Ok(Self { workload, dialer, fingerprint, clock, state, turn, timer: Once::new() })
    }

    /// Waits for an exchange, but only if no statement is valid.
    pub(crate) async fn prepare(self: &Arc<Self>, deadline: Deadline) {
        self.timer.call_once(|| drop(tokio::spawn(keep_fresh(Arc::downgrade(self)))));
        if self.known((self.clock)()).is_empty() {
            // A task continues if this caller stops waiting. A quarter of the time stays for the request.
            let this = Arc::clone(self);
            let renewed = tokio::spawn(async move { this.renew_if_due().await });
            let _ = tokio::time::timeout(deadline.remaining() * 3 / 4, renewed).await;
        }
    }

    /// Returns the statements that have not expired.
    pub(crate) fn known(&self, now: Millis) -> Vec<SignedMembership> {
        let state = sync::lock(&self.state);
        state.statements.iter().filter(|s| now <= s.membership.until).cloned().collect()
    }

    /// Returns why the workload has no valid statement, if it has none.
    pub(crate) fn failure(&self) -> Option<Error> {
        if !self.known((self.clock)()).is_empty() {
            return None;
        }
        let late = || (ISSUER.to_owned(), Fault::new(FaultKind::DeadlineExceeded, LATE));
        let (party, fault) = sync::lock(&self.state).failure.clone().unwrap_or_else(late);
        Some(Error::Party { party, fault })
    }

    async fn renew_if_due(&self) {
        let _turn = self.turn.lock().await;
        if !sync::lock(&self.state).is_due((self.clock)()) {
            return;
        }
        let result = self.exchange().await;
        // A client without statements learns the reason from its calls.
        if let Err((party, fault)) = &result
            && !self.known((self.clock)()).is_empty()
        {
            tracing::warn!(target: "quorate_client::workload::renewal", party, %fault, "cannot renew the statements, which are still valid");
        }
        sync::lock(&self.state).record(result, (self.clock)(), rand::random());
    }

    async fn exchange(&self) -> Result<Vec<SignedMembership>, Failure> {
        let no_token = |error| (TOKEN.to_owned(), Fault::unavailable(error));
        let token = self.workload.token.read().await.map_err(no_token)?;
        let mut failures = Vec::new();
        for address in &self.workload.addresses {
            let deadline = Deadline::after(EXCHANGE_TIMEOUT);
            let asked = self.ask(address, &token, deadline);
            let late = |_| Err(Fault::new(FaultKind::DeadlineExceeded, LATE));
            match tokio::time::timeout_at(deadline.instant(), asked).await.unwrap_or_else(late) {
                Ok(statements) => return Ok(statements),
                Err(fault) => failures.push((format!("{ISSUER} {address}"), fault)),
            }
        }
        // A refusal explains more than silence does.
        let failure = failures.into_iter().max_by_key(|(_, fault)| fault.kind.is_decision());
        Err(failure.expect("a workload has an address"))
    }

    async fn ask(
        &self,
        address: &Endpoint,
        token: &str,
        deadline: Deadline,
    ) -> Result<Vec<SignedMembership>, Fault> {
        // The handshake fails unless the server proves the issuer's key, so nobody else gets the token.
        let channel = self.dialer.channel(address.as_str(), self.workload.issuer);
        let channel = channel.map_err(|error| Fault::invalid(error.to_string()))?;
        let fingerprint = self.fingerprint.as_bytes().to_vec();
        let request =
            deadline.request(ExchangeTokenRequest { token: token.into(), fingerprint })?;
        let mut issuer = bounded!(IssuerClient::new(channel), MAX_MESSAGE);
        let response = issuer.exchange_token(request).await.map_err(|status| {
            let fault = Fault::from(&status);
            match fault.kind {
                // To callers, a refused token is a denial like any other.
                FaultKind::Unauthenticated => Fault::denied(fault.message),
                FaultKind::WrongPeer => Fault::new(fault.kind, WRONG_KEY),
                _ => fault,
            }
        })?;
        let statements = response.into_inner().statements;
        let statements: Vec<_> =
            statements.iter().take(MAX_STATEMENTS).filter_map(|bytes| self.accept(bytes)).collect();
        if statements.is_empty() {
            return Err(Fault::unavailable("it gave no statement that is valid: check the clocks"));
        }
        Ok(statements)
    }

    fn accept(&self, bytes: &[u8]) -> Option<SignedMembership> {
        let statement = SignedMembership::from_bytes(bytes).ok()?;
        let is_valid = statement.membership.client == self.dialer.public()
            && statement.membership.until > (self.clock)()
            && statement.verify(&self.fingerprint).is_ok();
        is_valid.then_some(statement)
    }
}

impl State {
    fn is_due(&self, now: Millis) -> bool {
        // A clock that was set back must not postpone the renewal.
        now < self.last || now >= self.last.plus(self.pause)
    }

    /// Takes the result of an exchange. `random`, from 0 to 1, spreads workloads that began together.
    fn record(&mut self, result: Result<Vec<SignedMembership>, Failure>, now: Millis, random: f64) {
        let pause = match result {
            Ok(statements) => {
                let end = statements.iter().map(|s| s.membership.until).min().unwrap_or(now);
                *self = Self { statements, ..Self::default() };
                end.0.saturating_sub(now.0) / 2
            }
            // The earlier statements serve until they end.
            Err(failure) => {
                self.failure = Some(failure);
                self.failures = self.failures.saturating_add(1);
                (RENEWAL_TICK_MILLIS << self.failures.min(8)).min(REFRESH_INTERVAL_MILLIS)
            }
        };
        self.last = now;
        self.pause = ((pause as f64 * (2.0 + random) / 3.0) as u64).max(RENEWAL_TICK_MILLIS);
    }
}

/// Renews also while the client is idle, and ends with the client. It looks at the clock often,
/// because a long sleep would not count the time in which the machine was suspended.
async fn keep_fresh(renewal: Weak<Renewal>) {
    loop {
        tokio::time::sleep(Duration::from_millis(RENEWAL_TICK_MILLIS)).await;
        let Some(renewal) = renewal.upgrade() else { return };
        renewal.renew_if_due().await;
    }
}

const LATE: &str = "no statement came in time";
const WRONG_KEY: &str = "the server does not prove the issuer's key, so the token was not sent";

#[cfg(test)]
mod tests {
    use super::*;
    use quorate_types::Membership;

    const HOUR: u64 = 3_600_000;

    fn renewed(random: f64) -> State {
        let key = IdentityKey::from_seed(&[1; 32]);
        let membership = Membership {
            group: "web".parse().unwrap(),
            client: key.public(),
            name: "cart".parse().unwrap(),
            issued_at: Millis(HOUR),
            until: Millis(2 * HOUR),
        };
        let statement = SignedMembership::sign(membership, &"ab".repeat(32).parse().unwrap(), &key);
        let mut state = State::default();
        state.record(Ok(vec![statement]), Millis(HOUR), random);
        state
    }

    #[test]
    fn renewal_comes_between_a_third_and_half() {
        assert!(!renewed(0.0).is_due(Millis(HOUR + HOUR / 3 - 1)));
        assert!(renewed(0.0).is_due(Millis(HOUR + HOUR / 3)));
        assert!(!renewed(1.0).is_due(Millis(HOUR + HOUR / 2 - 1)));
        assert!(renewed(1.0).is_due(Millis(HOUR + HOUR / 2)));
        assert!(renewed(1.0).is_due(Millis(HOUR - 1)), "the clock was set back");
    }

    #[test]
    fn failures_keep_the_statements_and_back_off() {
        let mut state = renewed(1.0);
        let pauses = [(); 5].map(|()| {
            state.record(Err((String::new(), Fault::unavailable(""))), Millis(HOUR), 1.0);
            state.pause
        });
        assert_eq!(pauses, [2000, 4000, 8000, 10_000, 10_000]);
        assert_eq!(state.statements.len(), 1);
    }
}
