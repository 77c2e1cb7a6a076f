//! The routine of all outgoing connections. It looks a name up, and tries its addresses, some of
//! which may be dead (RFC 8305).

use crate::{
    names::{self, Names},
    timing,
};
use std::{
    future::Future,
    io,
    net::SocketAddr,
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
    },
    time::Duration,
};
use tokio::{
    sync::Notify,
    task::JoinSet,
    time::{sleep, timeout},
};

/// The way to a host.
pub struct Route<'a> {
    names: &'static Names,
    host: &'a str,
    port: u16,
    is_authenticated: bool,
    within: Duration,
    /// The number of addresses that move to the end of the list.
    pub(crate) rotation: usize,
    /// Is notified when there are addresses to try.
    pub(crate) resolved: Option<&'a Notify>,
}

/// The reason why a host was not reached.
#[derive(Debug, thiserror::Error)]
pub enum Unreached<E> {
    /// The name has no address.
    #[error("{0}")]
    Unresolved(io::Error),
    /// The time has run out.
    #[error("no connection within {} s", .0.as_secs())]
    Late(Duration),
    /// Every attempt has failed.
    #[error("{0}")]
    Failed(E),
}

impl<'a> Route<'a> {
    /// Describes a host that must answer `within` a time after its look-up. If attempts authenticate
    /// the peer, its last addresses serve while name servers are away.
    #[must_use]
    pub fn new(host: &'a str, port: u16, is_authenticated: bool, within: Duration) -> Self {
        let names = &names::OUTSIDE;
        Self { names, host, port, is_authenticated, within, rotation: 0, resolved: None }
    }

    /// Describes a party of the cluster, whose last addresses outlast the process.
    pub(crate) fn to_party(host: &'a str, port: u16, within: Duration) -> Self {
        Self { names: &names::PARTIES, ..Self::new(host, port, true, within) }
    }

    /// Returns the first connection that `attempt` makes to one of the host's addresses.
    ///
    /// # Errors
    /// Of several failed attempts, that with the highest `rank`.
    pub async fn connect<T, E, F>(
        &self,
        attempt: impl Fn(SocketAddr, Progress) -> F,
        rank: fn(&E) -> u8,
    ) -> Result<T, Unreached<E>>
    where
        F: Future<Output = Result<T, E>> + Send + 'static,
        T: Send + 'static,
        E: Send + 'static,
    {
        let attempt = &attempt;
        let race = move |mut addresses: Vec<SocketAddr>| async move {
            if let Some(resolved) = self.resolved {
                resolved.notify_one();
            }
            let first = self.rotation % addresses.len().max(1);
            addresses.rotate_left(first);
            match timeout(self.within, first_of(addresses, attempt, rank)).await {
                Ok(Some(result)) => result.map_err(Unreached::Failed),
                Ok(None) => Err(Unreached::Unresolved(io::ErrorKind::NotFound.into())),
                Err(_) => Err(Unreached::Late(self.within)),
            }
        };
        if self.is_authenticated {
            return self.names.connect(self.host, self.port, race, Unreached::Unresolved).await;
        }
        // Nothing would show that an old address is somebody else's by now.
        let addresses = self.names.resolve(self.host, self.port).await;
        race(addresses.map_err(Unreached::Unresolved)?).await
    }
}

/// A signal that an attempt is making progress, which extends its head start once.
#[derive(Clone, Debug, Default)]
pub struct Progress(Arc<AtomicBool>);

impl Progress {
    /// Records that the peer has answered.
    pub(crate) fn note(&self) {
        self.0.store(true, Ordering::Relaxed);
    }

    fn take(&self) -> bool {
        self.0.swap(false, Ordering::Relaxed)
    }
}

/// Tries the addresses in turn. The next attempt starts as soon as one fails or is slow, and the
/// first success cancels the others.
///
/// Returns `None` if there is no address. If all attempts fail, returns the error with the highest
/// `rank`.
async fn first_of<T, E, F, Fut>(
    addresses: Vec<SocketAddr>,
    attempt: F,
    rank: fn(&E) -> u8,
) -> Option<Result<T, E>>
where
    F: Fn(SocketAddr, Progress) -> Fut,
    Fut: Future<Output = Result<T, E>> + Send + 'static,
    T: Send + 'static,
    E: Send + 'static,
{
    let mut waiting = alternating(addresses).into_iter();
    let mut attempts = JoinSet::new();
    let progress = Progress::default();
    let mut worst: Option<E> = None;
    attempts.spawn(attempt(waiting.next()?, progress.clone()));
    loop {
        let ended = tokio::select! {
            ended = attempts.join_next() => ended,
            () = sleep(timing::ATTEMPT_DELAY), if waiting.len() > 0 => {
                // A distant peer that is in its handshake needs no second connection.
                if !progress.take() && let Some(address) = waiting.next() {
                    attempts.spawn(attempt(address, progress.clone()));
                }
                continue;
            }
        };
        match ended {
            // Dropping `attempts` aborts the others.
            Some(Ok(Ok(reached))) => return Some(Ok(reached)),
            Some(Ok(Err(error))) => {
                if worst.as_ref().is_none_or(|known| rank(known) < rank(&error)) {
                    worst = Some(error);
                }
            }
            // The panic hook has already printed the reason.
            Some(Err(_)) => {}
            // Each failure starts the next attempt, so an empty set means that no address is left.
            None => return worst.map(Err),
        }
        if let Some(address) = waiting.next() {
            attempts.spawn(attempt(address, progress.clone()));
        }
    }
}

/// Interleaves IPv6 and IPv4 addresses, so that a broken family costs only one attempt.
fn alternating(addresses: Vec<SocketAddr>) -> Vec<SocketAddr> {
    // The resolver's first address shows which family the system prefers.
    let first_is_ipv6 = addresses.first().is_some_and(SocketAddr::is_ipv6);
    let (first, second): (Vec<_>, Vec<_>) =
        addresses.into_iter().partition(|address| address.is_ipv6() == first_is_ipv6);
    let mut second = second.into_iter();
    let mut ordered = Vec::new();
    for address in first {
        ordered.push(address);
        ordered.extend(second.next());
    }
    ordered.extend(second);
    ordered
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::time::Duration;
    use tokio::time::Instant;

    fn addresses(texts: &[&str]) -> Vec<SocketAddr> {
        texts.iter().map(|text| text.parse().unwrap()).collect()
    }

    /// Port 1 never answers, port 2 refuses, port 3 answers in 300 ms.
    async fn dial(address: SocketAddr, progress: Progress) -> Result<u16, u16> {
        match address.port() {
            1 => std::future::pending().await,
            2 => Err(2),
            port => {
                sleep(Duration::from_millis(200)).await;
                progress.note();
                sleep(Duration::from_millis(100)).await;
                Ok(port)
            }
        }
    }

    #[tokio::test(start_paused = true)]
    async fn dead_address_is_passed_by() {
        let begun = Instant::now();
        let both = addresses(&["[2001:db8::1]:1", "192.0.2.1:3"]);
        assert_eq!(first_of(both, dial, |_| 0).await, Some(Ok(3)));
        assert_eq!(begun.elapsed(), Duration::from_millis(250 + 300));
        let refused = addresses(&["[2001:db8::1]:2", "192.0.2.1:2"]);
        assert_eq!(first_of(refused, dial, |_| 0).await, Some(Err(2)));
        assert_eq!(first_of(Vec::new(), dial, |_| 0).await, None);
    }

    #[tokio::test(start_paused = true)]
    async fn peer_that_answers_is_left_alone() {
        let tried = Arc::new(AtomicBool::new(false));
        let seen = Arc::clone(&tried);
        let attempt = move |address: SocketAddr, progress| {
            seen.fetch_or(address.port() == 4, Ordering::Relaxed);
            dial(address, progress)
        };
        let both = addresses(&["[2001:db8::1]:3", "192.0.2.1:4"]);
        assert_eq!(first_of(both, attempt, |_| 0).await, Some(Ok(3)));
        assert!(!tried.load(Ordering::Relaxed));
    }

    #[test]
    fn families_take_turns() {
        let mixed = addresses(&["[::1]:1", "[::2]:1", "[::3]:1", "192.0.2.1:1"]);
        let ordered = addresses(&["[::1]:1", "192.0.2.1:1", "[::2]:1", "[::3]:1"]);
        assert_eq!(alternating(mixed), ordered);
    }
}
