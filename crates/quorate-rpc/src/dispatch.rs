//! Admits requests by their work and their waiting time, and shares the time among identities.
//!
//! A request starts at once while little work runs. Otherwise it waits in a fair queue, unless its
//! wait would be too long: then it is refused on arrival, before it has cost anything.
//! `docs/protocol/admission.md` has the rules and their sources.

mod fair;
mod line;
#[cfg(test)]
mod tests;

use crate::{Deadline, Fault, timing};
use line::{Arrival, Line};
use quorate_crypto::PublicKey;
use quorate_host::sync::lock;
use std::{
    collections::HashMap,
    net::SocketAddr,
    sync::{Arc, Mutex},
    time::Duration,
};
use tokio::{
    sync::oneshot,
    time::{Instant, timeout},
};

/// The limits of a [`Dispatcher`].
#[derive(Clone, Copy, Debug)]
pub struct Room {
    /// The most requests that run at once, however small they are.
    pub running: usize,
    /// The number of waiting requests from which each caller is held to an even part. It bounds
    /// their memory.
    pub waiting: usize,
    /// The time in which the running work should be finished.
    pub horizon: Duration,
}

/// The account that a request is charged to.
#[derive(Clone, Copy, Debug)]
pub struct Account<I = PublicKey> {
    /// A proved identity that is known here. Anybody can make keys, so all others share `None`.
    pub identity: Option<I>,
    /// The connection. An identity's share is divided among its connections.
    pub connection: Option<SocketAddr>,
}

/// The queue before one resource. Clones share it.
#[derive(Clone, Debug)]
pub struct Dispatcher<I = PublicKey>(Arc<Mutex<State<I>>>);

#[derive(Debug)]
struct State<I> {
    line: Line<I>,
    /// Wakes each waiting request, by its ticket.
    wakers: HashMap<u64, oneshot::Sender<()>>,
}

/// A request's right to run. Dropping it lets the next ones start.
#[derive(Debug)]
pub struct Turn<I: Copy + Ord = PublicKey> {
    dispatcher: Dispatcher<I>,
    account: Account<I>,
    work: f64,
    /// `None` for a request that has started without waiting.
    ticket: Option<u64>,
    is_done: bool,
    /// The time at which the request started, and the number of others that ran then.
    begun: (Instant, usize),
}

impl<I: Copy + Ord> Dispatcher<I> {
    /// Creates an idle dispatcher.
    #[must_use]
    pub fn new(room: Room) -> Self {
        Self::with_line(Line::new(room, Instant::now()))
    }

    /// Creates an idle dispatcher for requests that spend their turns on the network. The
    /// [distance](crate::distance) that they measure widens the room.
    #[must_use]
    pub fn remote(room: Room) -> Self {
        Self::with_line(Line::remote(room, Instant::now()))
    }

    fn with_line(line: Line<I>) -> Self {
        Self(Arc::new(Mutex::new(State { line, wakers: HashMap::new() })))
    }

    /// Waits for the turn of a request with `work` units, of which one decrypts an item. Dropping
    /// the future leaves the queue.
    ///
    /// # Errors
    /// [`Fault::overloaded`]: at once if the expected wait is too long, and otherwise only if the
    /// request has waited for most of its time.
    pub async fn admit(
        &self,
        account: Account<I>,
        work: usize,
        deadline: Deadline,
    ) -> Result<Turn<I>, Fault> {
        self.admit_with_places(account, work, deadline, 0).await
    }

    /// Does the same as [`Dispatcher::admit`] for a caller that has `places` beyond the room's.
    ///
    /// # Errors
    /// The same.
    pub async fn admit_with_places(
        &self,
        account: Account<I>,
        work: usize,
        deadline: Deadline,
        places: usize,
    ) -> Result<Turn<I>, Fault> {
        let (work, left) = (work as f64, deadline.remaining());
        // The expected wait is an estimate, so most of the time stays in reserve.
        let patience = timing::MAX_EXPECTED_WAIT.min(left / 4);
        let turn = |ticket, others| {
            let begun = (Instant::now(), others);
            Turn { dispatcher: self.clone(), account, work, ticket, is_done: false, begun }
        };
        let (ticket, woken) = {
            let mut state = lock(&self.0);
            let others = state.line.running();
            match state.line.arrive(Instant::now(), account, work, patience, places) {
                Arrival::Start => return Ok(turn(None, others)),
                Arrival::Refuse(pause) => return Err(busy(pause)),
                Arrival::Wait(ticket) => {
                    let (waker, woken) = oneshot::channel();
                    state.wakers.insert(ticket, waker);
                    (ticket, woken)
                }
            }
        };
        // The turn exists while the request waits, so that every way out gives up the place.
        let mut turn = turn(Some(ticket), usize::MAX);
        match timeout(left * 3 / 4, woken).await {
            Ok(Ok(())) => {
                turn.begun.0 = Instant::now();
                Ok(turn)
            }
            _ => Err(busy(timing::MIN_BUSY_PAUSE)),
        }
    }

    /// Returns whether no request runs or waits, and no clone exists.
    #[must_use]
    pub fn is_unused(&self) -> bool {
        Arc::strong_count(&self.0) == 1
    }
}

impl<I: Copy + Ord> Turn<I> {
    /// Records that the work was really done. A refused request is quick whatever its size, and
    /// must not raise the estimate of the pace.
    pub fn note_done(&mut self) {
        self.is_done = true;
    }

    /// Returns the time that load and size are expected to add to this request. It is zero if the
    /// request has not waited, and little work runs.
    #[must_use]
    pub fn expected_delay(&self) -> Duration {
        let line = &lock(&self.dispatcher.0).line;
        if self.ticket.is_none() && line.running_work() <= SMALL_WORK {
            return Duration::ZERO;
        }
        line.running_time()
    }
}

impl<I: Copy + Ord> Drop for Turn<I> {
    fn drop(&mut self) {
        let mut state = lock(&self.dispatcher.0);
        let now = Instant::now();
        if self.is_done && self.work <= SMALL_WORK {
            let (begun, others) = self.begun;
            state.line.note_trip(now, now - begun, others);
        }
        // A request without a waker has been started, even if it never learnt of that.
        match self.ticket.filter(|ticket| state.wakers.remove(ticket).is_some()) {
            Some(ticket) => state.line.leave(now, self.account, ticket),
            None => state.line.finish(now, self.work, self.is_done),
        }
        while let Some(ticket) = state.line.start_next() {
            if let Some(waker) = state.wakers.remove(&ticket) {
                let _ = waker.send(());
            }
        }
    }
}

fn busy(pause: Duration) -> Fault {
    Fault::overloaded("busy: more work waits than can be done in time; try again later", pause)
}

/// The most work that takes less time than a network's jitter.
const SMALL_WORK: f64 = 32.0;
