//! Runs a step for many keys concurrently, with one retry.

use super::AdminError;
use futures_util::{StreamExt, stream::FuturesUnordered};
use std::{
    collections::VecDeque,
    time::{Duration, Instant},
};
use tokio::{
    sync::Mutex,
    time::{Interval, MissedTickBehavior, interval},
};

/// The results of a call about many keys, in order of completion.
#[derive(Debug)]
#[non_exhaustive]
pub struct Batch<T, E = AdminError> {
    /// The results of the keys that succeeded, or needed nothing.
    pub done: Vec<T>,
    /// The names of the other keys, each with its error.
    pub failed: Vec<(String, E)>,
    /// The time that the batch took.
    pub seconds: f64,
}

/// The progress of a [`Batch`].
#[derive(Clone, Copy, Debug)]
#[non_exhaustive]
pub struct BatchProgress {
    /// The number of keys that have succeeded or failed. It falls when failed ones are tried again.
    pub finished: usize,
    /// The number of failed keys among these.
    pub failed: usize,
    /// The number of all keys.
    pub total: usize,
    /// The time since the start.
    pub elapsed: Duration,
}

/// Runs `step` for each named item, `at_once` at a time. A failure does not stop the others.
/// `did_work` distinguishes real successes from items that needed nothing.
pub async fn run_batch<I: Clone, T, E, F: Future<Output = Result<T, E>>>(
    mut items: VecDeque<(String, I)>,
    mut at_once: usize,
    did_work: fn(&T) -> bool,
    step: impl Fn(I) -> F,
    mut progress: impl FnMut(BatchProgress),
) -> Batch<T, E> {
    let total = items.len();
    let begun = Instant::now();
    let mut done = Vec::new();
    let mut failed = Vec::new();
    let mut under_way = FuturesUnordered::new();
    let mut may_retry = true;
    loop {
        // Fill the free slots, and then wait for any one step.
        while under_way.len() < at_once.max(1)
            && let Some((name, item)) = items.pop_front()
        {
            let result = step(item.clone());
            // The step returns its item too, which a retry needs.
            under_way.push(async move { ((name, item), result.await) });
        }
        match under_way.next().await {
            Some((_, Ok(result))) => done.push(result),
            Some((item, Err(error))) => failed.push((item, error)),
            None => {
                // A few failures suggest busy nodes, so retry once. If most failed, that is futile.
                let worked = done.iter().filter(|result| did_work(result)).count();
                if !may_retry || failed.is_empty() || failed.len() > worked {
                    break;
                }
                (may_retry, at_once) = (false, RETRY_CONCURRENCY.min(at_once));
                items.extend(failed.drain(..).map(|(item, _): ((String, I), E)| item));
                continue;
            }
        }
        let finished = total - items.len() - under_way.len();
        progress(BatchProgress { finished, failed: failed.len(), total, elapsed: begun.elapsed() });
    }
    let failed = failed.into_iter().map(|((name, _), error)| (name, error)).collect();
    Batch { done, failed, seconds: begun.elapsed().as_secs_f64() }
}

/// Gives concurrent steps their turns at a fixed rate.
pub(super) struct Pacer(Mutex<Interval>);

impl Pacer {
    pub(super) fn new(per_second: u16) -> Self {
        let mut turns = interval(Duration::from_secs(1) / u32::from(per_second.max(1)));
        // Nodes that were slow for a while must not get a burst afterwards.
        turns.set_missed_tick_behavior(MissedTickBehavior::Delay);
        Self(Mutex::new(turns))
    }

    pub(super) async fn turn(&self) {
        self.0.lock().await.tick().await;
    }
}

/// Concurrency of the retry, which is low because overload is the likely cause of failures.
const RETRY_CONCURRENCY: usize = 8;
