//! The queue in which a client's calls wait for their turn, first come, first served.
//!
//! A request is signed only when its turn has come, so it neither expires nor costs anything while
//! it waits. A call that has no prospect of a turn is refused at once, with a time to retry: the
//! [`Backlog`] decides that. The [`Window`] gives a client few turns at first. After a coordinator has
//! refused a call, there are only as many as the [`Allowance`] permits, and new calls are refused so
//! that the waiting ones are served.

mod allowance;
mod backlog;
#[cfg(test)]
mod floods;
mod window;

use crate::{
    error::Error,
    request::queue::{
        allowance::Allowance,
        backlog::Backlog,
        window::{NEAR_TURNS, Window},
    },
    timing::{MAX_QUEUE_RETRY, MIN_QUEUE_RETRY, OVERLOAD_MEMORY, OVERLOAD_TRUST, SLOW_CALL},
};
use quorate_host::sync;
use quorate_rpc::{Fault, MAX_STREAMS, distance::MAX_CALLS};
use std::{
    pin::pin,
    sync::{Mutex, MutexGuard},
    time::Duration,
};
use tokio::{
    sync::{Semaphore, SemaphorePermit},
    time::{Instant, sleep_until, timeout, timeout_at},
};

/// The default limit for waiting calls.
pub(crate) const DEFAULT_LENGTH: usize = 32_768;
/// The number of calls that may wait whatever the estimate is, since a stall makes it too gloomy.
const BURST: usize = 4096;
/// The number of calls that an estimate needs. The first ones also pay for connections.
const MIN_SAMPLES: u64 = 256;
/// The most times that a call returns to the queue after the cluster has refused it.
pub(super) const MAX_REPEATS: usize = 3;

/// The failure of a call that the queue runs.
pub(crate) trait Failure: From<Error> {
    /// Returns the requested pause, if the cluster has refused the call for overload.
    fn pause(&self) -> Option<Duration>;
}

/// What the queue needs to know about a call.
#[derive(Clone, Copy)]
pub(crate) struct Terms {
    /// The time for which the call waits for a turn.
    pub(crate) patience: Duration,
    /// Whether the call may be sent again after a refusal.
    pub(crate) may_repeat: bool,
    /// Whether the call's duration is mostly that of the network.
    pub(crate) is_small: bool,
}

pub(crate) struct Queue {
    length: usize,
    turns: Semaphore,
    state: Mutex<State>,
}

struct State {
    /// The running and the waiting calls.
    calls: usize,
    /// The moving average of a turn's duration.
    duration: Duration,
    /// The number of turns that have ended.
    samples: u64,
    /// The number of those that the cluster has not refused for overload.
    finished: u64,
    /// Whether a call has ever been served while none waited, or no flood can arrive.
    has_seen_calm: bool,
    served_at: Option<Instant>,
    window: Window,
    backlog: Backlog,
    allowance: Option<Allowance>,
    /// The turns that are out of use because of the window or the allowance.
    withheld: usize,
    /// The number of waits for a turn that have begun, and of those that have ended.
    waits_begun: u64,
    waits_ended: u64,
}

/// A call's place in the queue, and then its right to run.
struct Place<'a> {
    queue: &'a Queue,
    joined: Instant,
    has_waited: bool,
    turn: Option<(SemaphorePermit<'a>, Instant)>,
}

/// One wait for a turn. It is counted as ended when this is dropped.
struct Wait<'a> {
    queue: &'a Queue,
    number: u64,
}

impl Queue {
    /// Creates the queue of a client whose calls have the time limit `timeout`.
    pub(crate) fn new(length: usize, timeout: Duration, is_direct: bool) -> Self {
        let state = State {
            calls: 0,
            duration: Duration::ZERO,
            samples: 0,
            finished: 0,
            has_seen_calm: false,
            served_at: None,
            // Nodes take no streams from clients, so further calls would wait for the connection.
            window: Window::new(if is_direct { NEAR_TURNS } else { MAX_CALLS }),
            backlog: Backlog::new(timeout / 2),
            allowance: None,
            withheld: 0,
            waits_begun: 0,
            waits_ended: 0,
        };
        Self { length, turns: Semaphore::new(MAX_CALLS), state: Mutex::new(state) }
    }

    /// States whether a server admits the calls first. No flood gets past that, and its batches widen
    /// after the first answer, which a new client would take for one.
    pub(crate) fn behind_admission(self, is_behind: bool) -> Self {
        let mut state = self.lock();
        state.has_seen_calm = is_behind;
        // An admission lets this many through at any distance. They come late if each has waited for
        // its key's lookup, and the first few answers understate the pace.
        state.backlog.reserve(if is_behind { NEAR_TURNS } else { 0 });
        drop(state);
        self
    }

    /// Returns the turns that the distance to the nodes adds.
    pub(crate) fn turns_for_distance(&self) -> usize {
        self.lock().window.limit() - NEAR_TURNS
    }

    /// Runs `attempt` in its turn. If the cluster refuses a call that has waited for its turn, and the
    /// call `may_repeat`, it returns to the end of the queue: a refusal is only useful if it is prompt.
    pub(crate) async fn run<T, E: Failure, F: Future<Output = Result<T, E>>>(
        &self,
        Terms { patience, may_repeat, is_small }: Terms,
        attempt: impl Fn() -> F,
    ) -> Result<T, E> {
        let mut place = self.enter(patience).await?;
        let mut repeats = if may_repeat { MAX_REPEATS } else { 0 };
        loop {
            let (begun, others) = (Instant::now(), self.others(&self.lock()));
            // Boxed, so that a waiting call takes little memory.
            let error = match self.watch(Box::pin(attempt())).await {
                Ok(output) => {
                    self.lock().note_served(begun.elapsed(), others, is_small);
                    place.note_success();
                    return Ok(output);
                }
                Err(error) => error,
            };
            let Some(pause) = error.pause() else {
                self.lock().note_finished();
                return Err(error);
            };
            place.note_overload(pause);
            if repeats == 0 || !place.has_waited || !place.wait_again(patience).await {
                return Err(error);
            }
            repeats -= 1;
        }
    }

    /// Awaits a running call, and widens the window while it is slow. A few calls to a committee that
    /// hangs would otherwise hold up those to all others.
    async fn watch<F: Future + Unpin>(&self, mut call: F) -> F::Output {
        loop {
            if let Ok(output) = timeout(SLOW_CALL, &mut call).await {
                return output;
            }
            let mut state = self.lock();
            if !state.is_flooded() {
                let calls = state.calls;
                state.window.lend(calls);
            }
            self.adjust_turns(&mut state);
        }
    }

    /// Waits for a turn: for `patience`, or for up to twice as long while other calls are served.
    async fn enter(&self, patience: Duration) -> Result<Place<'_>, Error> {
        // Dropping the place leaves the queue, also if this call is cancelled while it waits.
        let mut place = self.join(patience)?;
        // The semaphore hands free turns to waiting calls first, so this overtakes none.
        let mut permit = self.turns.try_acquire().ok();
        if permit.is_none() {
            place.has_waited = true;
            permit = self.wait(place.joined, patience).await;
        }
        place.turn = Some((permit.ok_or_else(|| self.lock().full())?, Instant::now()));
        Ok(place)
    }

    /// Refuses a call that exceeds the allowance or the backlog, before it spends time on preparing its items.
    pub(crate) fn check_allowance(&self) -> Result<(), Error> {
        self.lock().check_allowance()
    }

    /// Returns whether a quorum has served a call of this client a short time ago.
    pub(crate) fn was_served_lately(&self) -> bool {
        self.lock().served_at.is_some_and(|at| at.elapsed() < OVERLOAD_TRUST)
    }

    async fn wait(&self, joined: Instant, patience: Duration) -> Option<SemaphorePermit<'_>> {
        let wait = Wait::begin(self);
        let (mut finished, mut looked_at) = (self.lock().finished, Instant::now());
        // The future outlives each timeout, so the call keeps its place in the line.
        let mut turn = pin!(self.turns.acquire());
        let (permit, limit) = loop {
            let limit = self.lock().limit(joined, patience);
            if Instant::now() >= limit {
                return None;
            }
            // No event marks the expiry of an allowance, so waiting calls look for it.
            let wake = limit.min(looked_at + OVERLOAD_MEMORY);
            if let Ok(permit) = timeout_at(wake, &mut turn).await {
                break (permit.ok()?, limit);
            }
            let mut state = self.lock();
            self.adjust_turns(&mut state);
            let ended = state.finished - std::mem::replace(&mut finished, state.finished);
            let span = std::mem::replace(&mut looked_at, Instant::now()).elapsed();
            let left = (joined + 2 * patience).saturating_duration_since(looked_at);
            // In an overload, a call gives up once it would be too late even at twice the recent pace.
            let reach = 2.0 * ended as f64 * left.as_secs_f64() / span.as_secs_f64();
            let is_hopeless = span >= OVERLOAD_MEMORY && wait.ahead(&state) as f64 > reach;
            if is_hopeless && state.allowed().is_some() {
                return None;
            }
        };
        drop(wait);
        // A refusal frees its turn at once, so a short overload would otherwise fail the whole queue.
        // But a call that replaces a served one adds no load, and its pause would idle the cluster.
        let allowance = self.lock().allowance.filter(Allowance::is_zero);
        if let Some(until) = allowance.and_then(|allowance| allowance.pause_end()) {
            sleep_until(until.min(limit)).await;
        }
        Some(permit)
    }

    fn join(&self, patience: Duration) -> Result<Place<'_>, Error> {
        let mut state = self.lock();
        state.check_allowance()?;
        // The margin lets the accepted calls get their turn even if the cluster slows a little.
        let is_hopeless = state.calls >= state.window.limit() + BURST
            && state.samples >= MIN_SAMPLES
            && state.expected_wait() > patience * 3 / 4;
        if is_hopeless || state.calls >= state.window.limit().saturating_add(self.length) {
            return Err(state.full());
        }
        if state.calls == 0 {
            state.window.restart_if_stale();
        }
        state.calls += 1;
        state.note_calls();
        self.adjust_turns(&mut state);
        Ok(Place { queue: self, joined: Instant::now(), has_waited: false, turn: None })
    }

    /// Withholds free turns, or returns withheld ones, to match the window or the allowance.
    fn adjust_turns(&self, state: &mut State) {
        let surplus = state.surplus_turns();
        if state.withheld < surplus {
            state.withheld += self.turns.forget_permits(surplus - state.withheld);
        } else {
            self.turns.add_permits(state.withheld - surplus);
            state.withheld = surplus;
        }
    }

    /// Returns the number of calls that run beside the one that asks.
    fn others(&self, state: &State) -> usize {
        state.turns().saturating_sub(self.turns.available_permits() + 1)
    }

    fn lock(&self) -> MutexGuard<'_, State> {
        sync::lock(&self.state)
    }
}

impl Place<'_> {
    fn note_success(&self) {
        let mut state = self.queue.lock();
        state.served_at = Some(Instant::now());
        state.note_finished();
        let Some(allowance) = state.allowance.filter(|_| state.allowed().is_some()) else { return };
        let limit = state.window.limit();
        state.allowance = allowance.after_success(limit, state.waiting() > 0);
        let turns = state.allowed().unwrap_or(limit);
        state.window.set(turns);
    }

    /// Records that the coordinators have refused this call for overload. During the pause a new
    /// call may only replace a finished one, so further refusals cost the cluster nothing.
    fn note_overload(&self, pause: Duration) {
        let mut state = self.queue.lock();
        // Leave out the refused call, and those that wait: their number must shrink.
        let running = self.queue.others(&state);
        state.allowance = Some(Allowance::after_refusal(running, pause));
        state.window.set(running);
    }

    /// Gives up the turn, and returns whether another one has come in time.
    async fn wait_again(&mut self, patience: Duration) -> bool {
        let queue = self.queue;
        self.end_turn(&mut queue.lock());
        let permit = queue.wait(self.joined, patience).await;
        self.turn = permit.map(|permit| (permit, Instant::now()));
        self.turn.is_some()
    }

    fn end_turn(&mut self, state: &mut State) {
        // A call that never got a turn says nothing about the duration of one.
        let Some((permit, begun)) = self.turn.take() else { return };
        // The average covers about one round of turns.
        state.duration = (state.duration * (MAX_STREAMS - 1) + begun.elapsed()) / MAX_STREAMS;
        state.samples += 1;
        state.widen();
        self.queue.adjust_turns(state);
        // A returned turn would go straight to a waiting call, before it could be withheld.
        if state.withheld < state.surplus_turns() {
            permit.forget();
            state.withheld += 1;
        }
    }
}

impl Drop for Place<'_> {
    fn drop(&mut self) {
        let mut state = self.queue.lock();
        self.end_turn(&mut state);
        state.calls -= 1;
        state.note_calls();
    }
}

impl<'a> Wait<'a> {
    fn begin(queue: &'a Queue) -> Self {
        let mut state = queue.lock();
        state.waits_begun += 1;
        Self { queue, number: state.waits_begun - 1 }
    }

    /// Returns the number of calls that wait before this one, or less if later ones have left.
    fn ahead(&self, state: &State) -> u64 {
        self.number.saturating_sub(state.waits_ended)
    }
}

impl Drop for Wait<'_> {
    fn drop(&mut self) {
        self.queue.lock().waits_ended += 1;
    }
}

impl State {
    fn check_allowance(&mut self) -> Result<(), Error> {
        if let Some(left) = self.allowance.and_then(|allowance| allowance.refuses(self.calls)) {
            return Err(refusal("the coordinator has asked for a pause", left));
        }
        // A client that begins in a flood has no answer yet, or takes its first queue for distance.
        let is_blind = !self.has_seen_calm && self.calls >= NEAR_TURNS;
        if let Some(pause) = self.backlog.refuses(self.calls, is_blind || self.window.is_delayed())
        {
            return Err(refusal("more calls wait than are served in time", pause));
        }
        Ok(())
    }

    fn note_served(&mut self, took: Duration, others: usize, is_small: bool) {
        self.window.note_served(took, others, is_small);
        self.has_seen_calm |= self.backlog.is_empty();
        if self.is_flooded() {
            self.window.balance(took);
        }
    }

    fn note_finished(&mut self) {
        self.finished += 1;
        self.backlog.note_finished();
    }

    fn is_flooded(&self) -> bool {
        self.backlog.is_flood() && self.window.is_delayed()
    }

    fn note_calls(&mut self) {
        self.backlog.note_calls(self.calls, self.window.earned());
    }

    /// Returns the number of turns that the allowance permits, while an overload is remembered.
    fn allowed(&self) -> Option<usize> {
        self.allowance.and_then(|allowance| allowance.turns())
    }

    fn widen(&mut self) {
        // In a flood, more turns would only move the queue to where it is not measured.
        if self.allowed().is_none() && !self.is_flooded() {
            self.window.widen(self.calls);
        }
    }

    /// Returns the number of turns that exceed the allowance, or else the window.
    fn surplus_turns(&self) -> usize {
        MAX_CALLS.saturating_sub(
            self.allowed().unwrap_or(self.window.turns(self.backlog.is_sudden_burst())),
        )
    }

    /// Returns the time at which a call stops waiting, unless another one is served before.
    fn limit(&self, joined: Instant, patience: Duration) -> Instant {
        // A queue that has merely slowed down would otherwise refuse calls after their whole wait.
        let progress = self.served_at.map_or(joined, |at| at.max(joined));
        (progress + patience).min(joined + 2 * patience)
    }

    fn turns(&self) -> usize {
        MAX_CALLS - self.withheld
    }

    fn waiting(&self) -> usize {
        // `calls` includes those that are running.
        self.calls.saturating_sub(self.turns())
    }

    fn expected_wait(&self) -> Duration {
        // In the time of an average turn, one call leaves the queue for each turn.
        // The window opens within a few rounds, so it hardly delays a long queue.
        let turns = self.allowed().unwrap_or(self.window.limit());
        self.duration.mul_f64(self.calls.saturating_sub(turns) as f64 / turns as f64)
    }

    fn full(&self) -> Error {
        let cause = format!("{} calls run and {} wait", self.turns(), self.waiting());
        // By then half of the queue is free, so callers that return together find room.
        refusal(&cause, self.expected_wait() / 2)
    }
}

fn refusal(cause: &str, pause: Duration) -> Error {
    let pause = pause.clamp(MIN_QUEUE_RETRY, MAX_QUEUE_RETRY);
    let text = format!("{cause}; try again in {} ms", pause.as_millis());
    Error::party("this client's queue", Fault::overloaded(text, pause))
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::sync::Arc;
    use tokio::{task::JoinSet, time::sleep};

    const PATIENCE: Duration = Duration::from_secs(10);

    pub(super) fn queue(length: usize) -> Queue {
        Queue::new(length, PATIENCE, false)
    }

    /// Returns a queue whose window is fully open.
    fn open(length: usize) -> Queue {
        let queue = queue(length);
        queue.lock().window.set(NEAR_TURNS);
        queue
    }

    /// Starts calls that take `millis` each, and returns each refusal with the time that it took.
    async fn burst(queue: &Arc<Queue>, count: usize, millis: u64) -> Vec<(Error, Duration)> {
        let begun = Instant::now();
        let call = |queue: Arc<Queue>| async move {
            let _place = queue.enter(PATIENCE).await.map_err(|error| (error, begun.elapsed()))?;
            sleep(Duration::from_millis(millis)).await;
            Ok(())
        };
        let calls: JoinSet<_> = (0..count).map(|_| call(Arc::clone(queue))).collect();
        calls.join_all().await.into_iter().filter_map(Result::err).collect()
    }

    #[tokio::test(start_paused = true)]
    async fn thousands_wait_and_hopeless_calls_fail_immediately() {
        let queue = Arc::new(queue(DEFAULT_LENGTH));
        assert!(burst(&queue, 6000, 100).await.is_empty());
        // At this pace 6,400 calls get their turn in time.
        let refused = burst(&queue, 10_000, 100).await;
        assert!((3600..5500).contains(&refused.len()), "{}", refused.len());
        assert!(
            refused.iter().all(|(error, took)| took.is_zero() && error.retry_after().is_some())
        );
    }

    #[tokio::test(start_paused = true)]
    async fn window_opens_with_demand_and_closes_when_idle() {
        let queue = Arc::new(queue(DEFAULT_LENGTH));
        let rounds = async |count| {
            let begun = Instant::now();
            assert!(burst(&queue, count, 100).await.is_empty());
            begun.elapsed().as_millis() / 100
        };
        // Calls that come one by one show nothing about the cluster's capacity.
        for _ in 0..300 {
            assert_eq!(rounds(1).await, 1);
        }
        assert_eq!(rounds(4 + 8 + 16 + 32 + 64 + 64).await, 6);
        assert_eq!(rounds(64).await, 1);
        sleep(crate::timing::WINDOW_MEMORY).await;
        assert_eq!(rounds(5).await, 2);
        // A narrow window is no reason to refuse a burst.
        assert_eq!(rounds(4500).await, 4 + (4500_u128 - 5 - 10 - 20 - 40).div_ceil(64));
    }

    #[tokio::test(start_paused = true)]
    async fn length_and_patience_bound_the_queue() {
        let queue = Arc::new(open(1));
        let refused = burst(&queue, NEAR_TURNS + 2, 60_000).await;
        assert_eq!(refused.iter().map(|(_, took)| took.as_secs()).collect::<Vec<_>>(), [0, 10]);
        assert_eq!(queue.lock().calls, 0);
    }

    #[tokio::test(start_paused = true)]
    async fn waiting_calls_outlast_a_short_overload() {
        let queue = Arc::new(open(DEFAULT_LENGTH));
        let recovery = Instant::now() + Duration::from_millis(200);
        let call = |queue: Arc<Queue>| async move {
            let place = queue.enter(PATIENCE).await.unwrap();
            sleep(Duration::from_millis(1)).await;
            let is_refused = Instant::now() < recovery;
            if is_refused {
                place.note_overload(Duration::from_millis(250));
            }
            usize::from(is_refused)
        };
        let calls: JoinSet<_> = (0..2000).map(|_| call(Arc::clone(&queue))).collect();
        assert_eq!(calls.join_all().await.into_iter().sum::<usize>(), NEAR_TURNS);
    }

    /// Starts calls at a coordinator that runs `capacity` of them for `millis` each and refuses the
    /// others. Returns the number of refusals by the coordinator, and by the queue.
    async fn backlog(count: usize, capacity: usize, millis: u64) -> (usize, usize) {
        let queue = Arc::new(open(DEFAULT_LENGTH));
        let coordinator = Arc::new(Semaphore::new(capacity));
        let call = |(queue, coordinator): (Arc<Queue>, Arc<Semaphore>)| async move {
            let Ok(place) = queue.enter(PATIENCE).await else { return (0, 1) };
            sleep(Duration::from_millis(1)).await;
            let Ok(_running) = coordinator.try_acquire() else {
                place.note_overload(Duration::from_millis(50));
                return (1, 0);
            };
            sleep(Duration::from_millis(millis)).await;
            place.note_success();
            (0, 0)
        };
        let parties = std::iter::repeat_n((queue, coordinator), count);
        let results = parties.map(call).collect::<JoinSet<_>>().join_all().await;
        results.into_iter().fold((0, 0), |sum, (sent, local)| (sum.0 + sent, sum.1 + local))
    }

    #[tokio::test(start_paused = true)]
    async fn waiting_calls_do_not_flood_a_full_coordinator() {
        let (by_coordinator, by_queue) = backlog(1000, 16, 100).await;
        // 48 of the first 64 are refused, and then one in each round.
        assert!((48..=48 + 1000 / 16).contains(&by_coordinator), "{by_coordinator}");
        assert_eq!(by_queue, 0);
    }

    #[tokio::test(start_paused = true)]
    async fn moving_queue_doubles_the_patience_at_most() {
        // Turns begin every 3 seconds, the last one after 18.
        assert_eq!(backlog(8 * NEAR_TURNS, NEAR_TURNS, 3000).await, (0, NEAR_TURNS));
    }

    #[tokio::test(start_paused = true)]
    async fn slow_call_does_not_keep_turns_withheld() {
        let queue = Arc::new(queue(DEFAULT_LENGTH));
        queue.enter(PATIENCE).await.unwrap().note_overload(Duration::from_millis(250));
        sleep(Duration::from_millis(300)).await;
        let _slow = queue.enter(PATIENCE).await.unwrap();
        sleep(OVERLOAD_MEMORY).await;
        assert!(burst(&queue, 100, 1).await.is_empty());
    }

    #[tokio::test(start_paused = true)]
    async fn requested_pause_is_kept_and_then_ends() {
        let queue = Arc::new(queue(DEFAULT_LENGTH));
        queue.enter(PATIENCE).await.unwrap().note_overload(Duration::from_millis(250));
        assert_eq!(burst(&queue, 10, 300).await.len(), 10);
        sleep(Duration::from_millis(250)).await;
        assert_eq!(burst(&queue, 10, 300).await.len(), 9);
        sleep(OVERLOAD_MEMORY).await;
        assert!(burst(&queue, 10, 300).await.is_empty());
    }

    /// Returns a queue whose calls were refused before and after a pause.
    async fn overloaded_twice() -> Arc<Queue> {
        let queue = Arc::new(queue(DEFAULT_LENGTH));
        for _ in 0..2 {
            queue.enter(PATIENCE).await.unwrap().note_overload(Duration::from_millis(250));
            sleep(Duration::from_millis(300)).await;
        }
        queue
    }

    #[tokio::test(start_paused = true)]
    async fn lasting_overload_limits_calls_until_they_succeed() {
        let queue = overloaded_twice().await;
        for allowed in 1..=NEAR_TURNS {
            let refused = burst(&queue, 100, 1).await;
            assert_eq!(refused.len(), 100 - allowed);
            assert!(
                refused.iter().all(|(error, took)| took.is_zero() && error.retry_after().is_some())
            );
            for _ in 0..allowed {
                queue.enter(PATIENCE).await.unwrap().note_success();
            }
        }
        assert!(burst(&queue, 100, 1).await.is_empty());
    }

    #[tokio::test(start_paused = true)]
    async fn idle_client_forgets_an_overload() {
        let queue = overloaded_twice().await;
        sleep(crate::timing::OVERLOAD_MEMORY).await;
        assert!(burst(&queue, 100, 1).await.is_empty());
    }
}
