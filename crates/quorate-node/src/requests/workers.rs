//! The threads that answer requests.
//!
//! A free worker starts on a request at once. Requests that arrive while all workers are busy form
//! the next batch, so batches grow with the load and no request waits for company. A worker
//! finishes its batch even if the callers disconnect. The last one then waits a moment for the next
//! request, since tokio would give that to its longest idle thread, whose caches are cold.

use super::{
    Answered, Incoming, Reply, Requests,
    bundle::{Results, Terms, answer_bundle},
};
use crate::{requests, sync::lock, timing::WORKER_LINGER};
use quorate_rpc::{Fault, FaultKind, dispatch::Turn};
use quorate_types::{Format, rsa_signing, signing::NonceOrder};
use std::{
    collections::VecDeque,
    panic::{AssertUnwindSafe, catch_unwind},
    sync::{Arc, Condvar, Mutex, PoisonError},
    time::Instant,
};
use tokio::{sync::oneshot, task::spawn_blocking};

/// The metrics label for faults and durations of key uses. Decisions are counted under the
/// requested operation, which is known only after the signature has been verified.
pub(crate) const EVALUATE: &str = "evaluate";

/// The most requests in a batch. Their entries fit into one write, even with the longest heads.
const MAX_BATCH: usize = 32;
/// The most items of a request that joins a batch. A larger one would delay the others.
const MAX_SMALL: usize = 4;

pub(crate) struct Workers {
    requests: Arc<Requests>,
    limit: usize,
    queue: Mutex<Queue>,
    arrived: Condvar,
}

#[derive(Default)]
struct Queue {
    /// The turns of the jobs bound their number.
    jobs: VecDeque<Job>,
    workers: usize,
    /// Whether one of the workers waits for a job, and has not been woken yet.
    is_lingering: bool,
}

struct Job {
    incoming: Incoming,
    arrived: Instant,
    caller: oneshot::Sender<Result<Answered, Fault>>,
    turn: Turn,
}

impl Workers {
    pub(crate) fn new(requests: Arc<Requests>) -> Arc<Self> {
        // By default this is one for each core. With two, one computes while the other flushes.
        let limit = (requests.local.permits.count() / 2).max(2);
        Arc::new(Self { requests, limit, queue: Mutex::default(), arrived: Condvar::new() })
    }

    /// Answers a request. The turn is held until the work ends, even if this future is dropped.
    pub(crate) async fn answer(
        self: &Arc<Self>,
        incoming: Incoming,
        turn: Turn,
    ) -> Result<Answered, Fault> {
        let (caller, answer) = oneshot::channel();
        self.requests.local.metrics.in_flight.inc();
        self.submit(Job { incoming, arrived: Instant::now(), caller, turn });
        answer.await.unwrap_or_else(|_| Err(ended()))
    }

    /// Answers a bundle, which like a large request gets its own thread.
    pub(crate) async fn answer_bundle(
        self: &Arc<Self>,
        bundle: Vec<Incoming>,
        terms: Terms,
        mut turn: Turn,
    ) -> Result<Results, Fault> {
        let (workers, arrived) = (Arc::clone(self), Instant::now());
        bundle.iter().for_each(|_| _ = self.requests.local.metrics.in_flight.inc());
        let work = move || {
            let (batch, mut sealed) = (Vec::from_iter(&bundle), Vec::new());
            let results = workers.guarded(batch.len(), || {
                let results;
                (results, sealed) = answer_bundle(&workers.requests, &batch, terms);
                results
            });
            // Refusals are quick, and a bundle with many must not raise the estimate of the pace.
            if results.iter().filter(|result| workers.count(arrived, result)).count() * 2
                > batch.len()
            {
                turn.note_done();
            }
            (results, sealed)
        };
        spawn_blocking(work).await.map_err(|_| ended())
    }

    fn submit(self: &Arc<Self>, job: Job) {
        let workers = Arc::clone(self);
        // A large request gets its own thread, which still needs a permit to compute.
        if size(&job.incoming) > MAX_SMALL {
            spawn_blocking(move || workers.run(vec![job]));
            return;
        }
        let mut queue = lock(&self.queue);
        queue.jobs.push_back(job);
        // If all workers are busy, the first to finish takes this job into its next batch.
        if std::mem::take(&mut queue.is_lingering) {
            drop(queue);
            self.arrived.notify_one();
        } else if queue.workers < self.limit {
            queue.workers += 1;
            drop(queue);
            spawn_blocking(move || {
                while let Some(batch) = workers.next_batch() {
                    workers.run(batch);
                }
            });
        }
    }

    fn next_batch(&self) -> Option<Vec<Job>> {
        let mut queue = lock(&self.queue);
        if queue.jobs.is_empty() && queue.workers == 1 {
            queue.is_lingering = true;
            let waited = self.arrived.wait_timeout_while(queue, WORKER_LINGER, |q| q.is_lingering);
            (queue, _) = waited.unwrap_or_else(PoisonError::into_inner);
            queue.is_lingering = false;
        }
        let count = queue.jobs.len().min(MAX_BATCH);
        if count == 0 {
            // The worker retires under the lock, so no job can arrive unnoticed.
            queue.workers -= 1;
            return None;
        }
        Some(queue.jobs.drain(..count).collect())
    }

    fn run(&self, jobs: Vec<Job>) {
        let batch: Vec<&Incoming> = jobs.iter().map(|job| &job.incoming).collect();
        let results = self.guarded(batch.len(), || requests::answer_all(&self.requests, &batch));
        for (mut job, result) in jobs.into_iter().zip(results) {
            if self.count(job.arrived, &result) {
                job.turn.note_done();
            }
            // The caller's next request must find this turn free.
            drop(job.turn);
            let _ = job.caller.send(result);
        }
    }

    /// Returns the results of `answer`, or fails all `count` requests.
    fn guarded(
        &self,
        count: usize,
        answer: impl FnOnce() -> Vec<Result<Answered, Fault>>,
    ) -> Vec<Result<Answered, Fault>> {
        let fail_all = |fault: Fault| (0..count).map(|_| Err(fault.clone())).collect();
        if self.requests.local.has_failed() {
            return fail_all(Fault::unavailable("the node's disk has failed; it is stopping"));
        }
        // A panic ends our own programs. One that embeds a node must not lose a worker by it.
        catch_unwind(AssertUnwindSafe(answer)).unwrap_or_else(|_| fail_all(ended()))
    }

    /// Counts a finished request in the metrics, and returns whether it has used a share.
    fn count(&self, arrived: Instant, result: &Result<Answered, Fault>) -> bool {
        let metrics = &self.requests.local.metrics;
        metrics.time(EVALUATE, arrived.elapsed());
        match result {
            Ok(answered) => metrics.count(answered.operation.as_str(), answered.reply.outcome()),
            Err(fault) => metrics.count(EVALUATE, fault.kind.as_str()),
        }
        metrics.in_flight.dec();
        matches!(result, Ok(Answered { reply: Reply::Sealed(..) | Reply::Bundled, .. }))
    }
}

/// Returns the number of items or nonce pairs that an unverified request asks for. An RSA signature
/// counts as many items, so it delays no batch.
pub(crate) fn size(incoming: &Incoming) -> usize {
    if let Some(work) = rsa_signing::work(&incoming.items) {
        return work;
    }
    match &incoming.items[..] {
        // A request for nonces is a single item, however many pairs it asks for.
        [item] => NonceOrder::from_bytes(item).map_or(1, |order| order.count.into()),
        items => items.len(),
    }
}

fn ended() -> Fault {
    Fault::new(FaultKind::Internal, "the call was ended")
}
