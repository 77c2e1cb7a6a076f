//! A pool of channels to peers, and parallel calls to several of them.

mod reading;
mod silence;

use crate::{budget::Budget, health::Health, reads::Read, timing};
use quorate_crypto::{IdentityKey, PublicKey};
use quorate_host::sync;
use quorate_rpc::{
    Channel, Deadline, DialOptions, Dialer, EndpointError, Fault, FaultKind, Pipeline, Pulse,
    TlsError,
};
use quorate_types::{Endpoint, NodeIndex, Roster};
use std::{
    any::Any,
    collections::{BTreeMap, VecDeque},
    future::Future,
    pin::Pin,
    sync::{Arc, Mutex, RwLock},
    time::Duration,
};
use thiserror::Error;
use tokio::{
    task::JoinSet,
    time::{Instant, sleep_until, timeout_at},
};

/// The reason why a pool cannot be set up.
#[derive(Debug, Error)]
pub enum PoolError {
    /// TLS cannot be set up.
    #[error(transparent)]
    Tls(#[from] TlsError),
    /// A peer's endpoint is unusable.
    #[error(transparent)]
    Endpoint(#[from] EndpointError),
}

/// A peer's address and the key that it must prove.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Peer {
    /// The peer's index in the roster.
    pub index: NodeIndex,
    /// The peer's address as `host:port`.
    pub endpoint: Endpoint,
    /// The key that the peer must prove in the TLS handshake.
    pub key: PublicKey,
}

struct Link {
    peer: Peer,
    pipeline: Pipeline,
    /// A second connection, since rounds of ECDSA could occupy all streams of the first.
    rounds: Channel,
    health: Mutex<Health>,
    presence: silence::Presence,
    /// The signs of life on the connection of `pipeline`.
    pulse: Pulse,
}

impl Link {
    fn new(dialer: &Dialer, peer: Peer) -> Result<Self, EndpointError> {
        let (endpoint, pulse) = (peer.endpoint.as_str(), Pulse::default());
        Ok(Self {
            pipeline: Pipeline::new(dialer.with_pulse(&pulse).channel(endpoint, peer.key)?),
            rounds: dialer.channel(endpoint, peer.key)?,
            health: Mutex::default(),
            presence: silence::Presence::default(),
            pulse,
            peer,
        })
    }

    fn health(&self) -> Health {
        *sync::lock(&self.health)
    }

    fn note(&self, change: impl FnOnce(&mut Health)) {
        change(&mut sync::lock(&self.health));
    }
}

/// Channels to the nodes of a roster, connected when first needed.
pub struct Pool {
    dialer: Dialer,
    links: RwLock<BTreeMap<NodeIndex, Arc<Link>>>,
    budget: Budget,
}

impl std::fmt::Debug for Pool {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Pool").field("identity", &self.dialer.public()).finish_non_exhaustive()
    }
}

/// The results of a call to several nodes.
#[derive(Debug)]
pub struct Outcome<T> {
    /// Answers in the order of their arrival.
    pub answers: Vec<(NodeIndex, T)>,
    /// The nodes that were asked and gave no answer, with the reason.
    pub failures: Vec<(NodeIndex, Fault)>,
}

impl Pool {
    /// Creates an empty pool that proves `identity` to every peer.
    ///
    /// # Errors
    /// [`PoolError::Tls`].
    pub fn new(identity: &IdentityKey, options: DialOptions) -> Result<Self, PoolError> {
        Ok(Self {
            dialer: Dialer::new(identity, options)?,
            links: RwLock::default(),
            budget: Budget::holding(HEDGES),
        })
    }

    /// Creates a pool of a roster's nodes.
    ///
    /// # Errors
    /// [`PoolError`].
    pub fn from_roster(roster: &Roster, identity: &IdentityKey) -> Result<Self, PoolError> {
        let pool = Self::new(identity, DialOptions::default())?;
        pool.set_peers(roster.nodes.iter().map(|node| Peer {
            index: node.index,
            endpoint: node.endpoint.clone(),
            key: node.identity,
        }))?;
        Ok(pool)
    }

    /// An older name of [`Pool::from_roster`].
    #[doc(hidden)]
    pub fn of(roster: &Roster, identity: &IdentityKey) -> Result<Self, PoolError> {
        Self::from_roster(roster, identity)
    }

    /// Replaces the peers. Unchanged peers keep their connection and their history.
    ///
    /// # Errors
    /// [`PoolError`]; then nothing has changed.
    pub fn set_peers(&self, peers: impl IntoIterator<Item = Peer>) -> Result<(), PoolError> {
        // Build the new map aside, so that a bad endpoint leaves the old one in use.
        let old = sync::read(&self.links).clone();
        let mut links = BTreeMap::new();
        for peer in peers {
            // Address and key count too: an index may belong to another node now.
            let unchanged = old.get(&peer.index).filter(|l| l.peer == peer).cloned();
            let link = match unchanged {
                Some(link) => link,
                None => Arc::new(Link::new(&self.dialer, peer)?),
            };
            links.insert(link.peer.index, link);
        }
        *sync::write(&self.links) = links;
        Ok(())
    }

    /// Returns the channel to a peer.
    #[must_use]
    pub fn channel(&self, index: NodeIndex) -> Option<Channel> {
        self.link(index).map(|l| l.pipeline.channel())
    }

    pub(crate) fn rounds_channel(&self, index: NodeIndex) -> Option<Channel> {
        self.link(index).map(|l| l.rounds.clone())
    }

    /// Returns the pipeline to a peer, on which requests share a stream.
    #[must_use]
    pub fn pipeline(&self, index: NodeIndex) -> Option<Pipeline> {
        self.link(index).map(|l| l.pipeline.clone())
    }

    /// Returns the estimates of a peer's speed and reachability.
    #[must_use]
    pub fn health(&self, index: NodeIndex) -> Option<Health> {
        self.link(index).map(|l| l.health())
    }

    /// Returns the indices of all peers in ascending order.
    #[must_use]
    pub fn indices(&self) -> Vec<NodeIndex> {
        sync::read(&self.links).keys().copied().collect()
    }

    /// Asks the `want` fastest of `candidates`, another for each that is slower than usual,
    /// another at once for each that fails, until `want` have answered, none is left, or
    /// the deadline has come. Dropping the future drops the calls under way.
    ///
    /// An overdue node is marked at once, so that later requests ask others first. If the budget
    /// for extra calls is spent, a request waits until other requests have refilled it.
    ///
    /// `call` must be safe to make at any number of nodes: requests are, by their id.
    pub async fn ask<T, F, Fut>(
        &self,
        candidates: &[NodeIndex],
        want: usize,
        deadline: Deadline,
        call: F,
    ) -> Outcome<T>
    where
        F: Fn(NodeIndex, Channel) -> Fut,
        Fut: Future<Output = Result<T, Fault>> + Send + 'static,
        T: Send + 'static,
    {
        self.ask_patiently(candidates, want, deadline, Duration::ZERO, call).await
    }

    /// Does the same as [`Pool::ask`] for a call that load or size will delay by about `delay`. An
    /// extra call before then would only add to the load. Not a stable interface.
    #[doc(hidden)]
    pub async fn ask_patiently<T, F, Fut>(
        &self,
        candidates: &[NodeIndex],
        want: usize,
        deadline: Deadline,
        delay: Duration,
        call: F,
    ) -> Outcome<T>
    where
        F: Fn(NodeIndex, Channel) -> Fut,
        Fut: Future<Output = Result<T, Fault>> + Send + 'static,
        T: Send + 'static,
    {
        let call = erase(call);
        let mut waiting = self.ranked(candidates, want);
        let mut round = Round::new(deadline);
        let mut hedge = Instant::now() + (2 * delay).min(timing::MAX_HEDGE_DELAY);
        // Begin with only as many calls as answers are wanted.
        while round.under_way() < want
            && let Some(link) = waiting.pop_front()
        {
            // The first check is due when even the slowest of these nodes should have answered.
            hedge = hedge.max(Instant::now() + link.health().hedge_after());
            round.start(link, &call);
        }
        while round.answers.len() < want && round.under_way() > 0 {
            // An extra call that would begin after the deadline could only add load.
            let may_hedge = !waiting.is_empty() && hedge < deadline.instant();
            tokio::select! {
                // An answer that has arrived takes precedence over an extra call.
                biased;
                finished = round.next() => match finished {
                    Finished::Answered => self.budget.earn(),
                    // A replacement is needed for the quorum, so it costs no budget.
                    Finished::Failed => if let Some(link) = waiting.pop_front() {
                        round.start(link, &call);
                    },
                    Finished::Unprocessed(link) => round.start(link, &call),
                    Finished::TimeIsUp => break,
                },
                () = sleep_until(hedge), if may_hedge => {
                    hedge = Instant::now() + self.hedge(&mut round, &mut waiting, want, &call);
                },
            }
        }
        restore(round.end(want))
    }

    /// Asks every one of `candidates` and waits for all until the deadline.
    pub async fn ask_all<T, F, Fut>(
        &self,
        candidates: &[NodeIndex],
        deadline: Deadline,
        call: F,
    ) -> Outcome<T>
    where
        F: Fn(NodeIndex, Channel) -> Fut,
        Fut: Future<Output = Result<T, Fault>> + Send + 'static,
        T: Send + 'static,
    {
        self.read(Read::Everybody, candidates, deadline, call).await
    }

    /// Asks a waiting node for each overdue one, within the budget. Returns the time until the next
    /// check.
    fn hedge(
        &self,
        round: &mut Round,
        waiting: &mut VecDeque<Arc<Link>>,
        want: usize,
        call: &dyn Fn(NodeIndex, Channel) -> Call,
    ) -> Duration {
        let mut delay = timing::HEDGE_RECHECK;
        for _ in 0..round.lacking(want) {
            if waiting.is_empty() || !self.budget.spend() {
                break;
            }
            if let Some(link) = waiting.pop_front() {
                delay = delay.max(link.health().hedge_after());
                round.hedges.push(link.peer.index);
                round.start(link, call);
            }
        }
        delay
    }

    /// Peers without a penalty come first, and among them the fastest. Silent ones come last.
    fn ranked(&self, candidates: &[NodeIndex], want: usize) -> VecDeque<Arc<Link>> {
        let mut links: Vec<Arc<Link>> = candidates.iter().filter_map(|i| self.link(*i)).collect();
        // What a whole quorum is delayed by is due to the calls. A single peer shows no such thing.
        let mut delays: Vec<Duration> = links.iter().map(|link| link.health().delay()).collect();
        delays.sort_unstable();
        let common = delays.iter().rev().nth(want.max(2) - 1).copied().unwrap_or_default();
        links.sort_by_cached_key(|link| (link.presence.is_silent(), link.health().rank(common)));
        links.into()
    }

    fn link(&self, index: NodeIndex) -> Option<Arc<Link>> {
        sync::read(&self.links).get(&index).cloned()
    }
}

/// The capacity of the budget for extra calls: enough for 25 running requests when two nodes fall
/// silent at once.
const HEDGES: f64 = 50.0;

/// An answer without its type, so that a [`Round`] and its tasks are compiled once for all calls.
type Answer = Box<dyn Any + Send>;
type Call = Pin<Box<dyn Future<Output = Result<Answer, Fault>> + Send>>;

fn erase<T: Send + 'static, Fut>(
    call: impl Fn(NodeIndex, Channel) -> Fut,
) -> impl Fn(NodeIndex, Channel) -> Call
where
    Fut: Future<Output = Result<T, Fault>> + Send + 'static,
{
    move |index, channel| {
        let work = call(index, channel);
        Box::pin(async move { Ok(Box::new(work.await?) as Answer) })
    }
}

fn restore<T: 'static>(Outcome { answers, failures }: Outcome<Answer>) -> Outcome<T> {
    let typed = |answer: Answer| *answer.downcast().expect("`erase` has boxed this type");
    let answers = answers.into_iter().map(|(index, answer)| (index, typed(answer))).collect();
    Outcome { answers, failures }
}

fn late() -> Fault {
    Fault::new(FaultKind::DeadlineExceeded, "the node gave no answer in time")
}

enum Finished {
    Answered,
    Failed,
    /// The peer has not processed its first call, and [gets another](crate::repeat).
    Unprocessed(Arc<Link>),
    TimeIsUp,
}

/// The calls of one [`Pool::ask`] or [`Pool::read`].
struct Round {
    /// The kind of read, if all nodes are asked. An overdue one is then pinged, not replaced.
    read: Option<Read>,
    deadline: Deadline,
    calls: JoinSet<(Arc<Link>, Duration, Result<Answer, Fault>)>,
    asked: BTreeMap<NodeIndex, (Arc<Link>, Instant)>,
    /// The nodes that were asked because others were overdue.
    hedges: Vec<NodeIndex>,
    /// The nodes that are asked for the second time.
    repeated: Vec<NodeIndex>,
    answers: Vec<(NodeIndex, Answer)>,
    failures: Vec<(NodeIndex, Fault)>,
}

impl Round {
    fn new(deadline: Deadline) -> Self {
        Self {
            read: None,
            deadline,
            calls: JoinSet::new(),
            asked: BTreeMap::new(),
            hedges: Vec::new(),
            repeated: Vec::new(),
            answers: Vec::new(),
            failures: Vec::new(),
        }
    }

    fn under_way(&self) -> usize {
        self.calls.len()
    }

    /// Marks the overdue nodes, and returns how many more must be asked if these never answer.
    fn lacking(&self, want: usize) -> usize {
        let mut overdue = 0;
        for (link, begun) in self.asked.values() {
            let waited = begun.elapsed();
            if waited >= link.health().hedge_after() {
                overdue += 1;
                link.note(|h| h.outrun(waited));
            }
        }
        // Overdue calls keep running, and their answers still count if they arrive first.
        let hopeful = self.under_way().saturating_sub(overdue);
        want.saturating_sub(self.answers.len() + hopeful)
    }

    fn start(&mut self, link: Arc<Link>, call: &dyn Fn(NodeIndex, Channel) -> Call) {
        let index = link.peer.index;
        self.note(&link, Health::asked);
        self.asked.insert(index, (Arc::clone(&link), Instant::now()));
        let work = call(index, link.pipeline.channel());
        let (begun, is_watched) = (Instant::now(), self.read.is_some());
        let needs_everybody = self.read == Some(Read::Everybody);
        // The task measures the latency itself, so the wait to be collected does not count.
        self.calls.spawn(async move {
            let result = tokio::select! {
                biased;
                result = work => result,
                fault = silence::unreachable(&link), if !needs_everybody => Err(fault),
                never = silence::watch_over(&link), if is_watched => match never {},
            };
            (link, begun.elapsed(), result)
        });
    }

    async fn next(&mut self) -> Finished {
        let Ok(Some(joined)) = timeout_at(self.deadline.instant(), self.calls.join_next()).await
        else {
            return Finished::TimeIsUp;
        };
        // A call that panicked does not name its node; `end` reports it as unanswered.
        let Ok((link, latency, result)) = joined else { return Finished::Failed };
        let index = link.peer.index;
        self.asked.remove(&index);
        if result.as_ref().map_or_else(|fault| fault.kind.is_decision(), |_| true) {
            link.presence.heard();
        }
        match result {
            Ok(answer) => {
                self.note(&link, |h| h.answered(latency));
                // A steady peer is overdue after a millisecond of jitter, and still the best choice.
                if self.hedges.iter().any(|extra| self.asked.contains_key(extra)) {
                    link.note(Health::kept_up);
                }
                self.answers.push((index, answer));
                Finished::Answered
            }
            Err(fault) if fault.is_unprocessed() && !self.repeated.contains(&index) => {
                self.repeated.push(index);
                Finished::Unprocessed(link)
            }
            Err(fault) => {
                self.note(&link, |h| match fault.kind {
                    // A node that refuses is healthy, and a caller must not be able to demote it.
                    kind if kind.is_decision() => h.answered(latency),
                    FaultKind::DeadlineExceeded => h.timed_out(latency),
                    FaultKind::ResourceExhausted => h.busy(),
                    _ => h.failed(),
                });
                self.failures.push((index, fault));
                Finished::Failed
            }
        }
    }

    fn note(&self, link: &Link, change: impl FnOnce(&mut Health)) {
        if self.read.is_none_or(Read::is_timed) {
            link.note(change);
        }
    }

    /// Drops the running calls and returns the results.
    fn end(mut self, want: usize) -> Outcome<Answer> {
        let enough = self.answers.len() >= want;
        for (index, (link, begun)) in std::mem::take(&mut self.asked) {
            let waited = begun.elapsed();
            if enough {
                // This node has only lost a race, which is not a failure.
                link.note(|h| h.outrun(waited));
            } else {
                self.note(&link, |h| h.timed_out(waited));
                self.failures.push((index, late()));
            }
        }
        Outcome { answers: self.answers, failures: self.failures }
    }
}

#[cfg(test)]
mod tests;
