//! Generates load and records its latencies.

use super::{Bench, operation::Operation};
use crate::{error::Failure, io::output::Progress, lab::floor::micros};
use hdrhistogram::Histogram;
use quorate_client::{Client, Error};
use rand::RngExt;
use serde_json::{Value, json};
use std::{
    collections::BTreeMap,
    sync::Arc,
    time::{Duration, Instant},
};
use tokio::task::JoinSet;

/// The histogram's upper bound, in microseconds.
const LONGEST: u64 = 120_000_000;

/// The latencies and failures of a run.
pub(super) struct Measured {
    pub(super) latency: Histogram<u64>,
    pub(super) failed: BTreeMap<String, u64>,
    pub(super) elapsed: Duration,
}

impl Measured {
    pub(super) fn new() -> Result<Self, Failure> {
        let latency = Histogram::new_with_bounds(1, LONGEST, 3).map_err(Failure::new)?;
        Ok(Self { latency, failed: BTreeMap::new(), elapsed: Duration::ZERO })
    }

    pub(super) fn count(&mut self, took: Duration, result: Result<(), Error>) {
        let us = u64::try_from(took.as_micros()).unwrap_or(LONGEST).clamp(1, LONGEST);
        match result {
            Ok(()) => self.latency.saturating_record(us),
            // Failures are often fast, and would flatter the latencies.
            Err(error) => *self.failed.entry(class(&error)).or_default() += 1,
        }
    }

    pub(super) fn rate(&self) -> f64 {
        self.latency.len() as f64 / self.elapsed.as_secs_f64().max(1e-9)
    }

    pub(super) fn quantile(&self, q: f64) -> Duration {
        Duration::from_micros(self.latency.value_at_quantile(q))
    }

    pub(super) fn json(&self) -> Value {
        let us = |q: f64| micros(self.quantile(q));
        json!({
            "served": self.latency.len(),
            "failed": self.failed,
            "seconds": self.elapsed.as_secs_f64(),
            "per_second": self.rate(),
            "min_us": self.latency.min(), "p10_us": us(0.1), "p50_us": us(0.5),
            "p90_us": us(0.9), "p95_us": us(0.95), "p99_us": us(0.99), "p999_us": us(0.999),
            "max_us": self.latency.max(),
        })
    }

    pub(super) fn lines(&self) -> Vec<String> {
        let ms = |q: f64| self.quantile(q).as_secs_f64() * 1000.0;
        let mut lines = vec![
            format!(
                "served    {} in {:.1} s ({:.1}/s)",
                self.latency.len(),
                self.elapsed.as_secs_f64(),
                self.rate()
            ),
            format!(
                "latency   p10 {:.2} ms, p50 {:.2} ms, p90 {:.2} ms, p99 {:.2} ms, max {:.2} ms",
                ms(0.1),
                ms(0.5),
                ms(0.9),
                ms(0.99),
                ms(1.0),
            ),
        ];
        // One line for each class of errors that occurred.
        lines.extend(self.failed.iter().map(|(class, n)| format!("failed    {n} ({class})")));
        lines
    }
}

fn class(error: &Error) -> String {
    match error {
        Error::NoQuorum { .. } => "no quorum",
        Error::Refused { .. } => "refused",
        Error::Verification { .. } | Error::Ciphertext(_) => "verification",
        Error::Party { .. } => "coordinator",
        _ => "other",
    }
    .to_owned()
}

/// Sends requests for the time `span`: at random arrival times, or in sequence at rate 0.
pub(super) async fn load<F, Fut>(
    args: &Bench,
    span: Duration,
    request: F,
) -> Result<Measured, Failure>
where
    F: Fn(usize) -> Fut,
    Fut: Future<Output = Result<(), Error>> + Send + 'static,
{
    let mut measured = Measured::new()?;
    let mut progress = Progress::new();
    let begun = Instant::now();
    let mut at = 0;
    // Closed loop: each request begins when the previous one has ended.
    if args.rate <= 0.0 {
        while begun.elapsed() < span {
            let started = Instant::now();
            let result = request(at).await;
            measured.count(started.elapsed(), result);
            at += 1;
            show(&mut progress, &measured, begun, span);
        }
        measured.elapsed = begun.elapsed();
        return Ok(measured);
    }
    // Open loop: arrival times do not depend on the answers, so a stall shows in the latencies.
    let mut due = begun;
    let mut calls = JoinSet::new();
    while due < begun + span {
        // Exponential gaps make Poisson arrivals.
        let uniform: f64 = rand::rng().random();
        due += Duration::from_secs_f64(-(1.0 - uniform).ln() / args.rate);
        tokio::time::sleep_until(due.into()).await;
        while calls.len() >= args.in_flight.max(1) {
            take(&mut calls, &mut measured).await;
        }
        // Latency counts from the planned start, including the wait for a free slot.
        let call = request(at);
        let meant = due;
        calls.spawn(async move {
            let result = call.await;
            (meant.elapsed(), result)
        });
        at += 1;
        show(&mut progress, &measured, begun, span);
    }
    // The slowest requests may still be running, and belong in the result.
    while !calls.is_empty() {
        take(&mut calls, &mut measured).await;
    }
    measured.elapsed = begun.elapsed();
    Ok(measured)
}

/// Keeps `at_once` requests running for the time `span`. Fails if none succeeds.
pub(super) async fn closed_loop(
    client: &Client,
    operation: &Arc<Operation>,
    at_once: usize,
    span: Duration,
) -> Result<Measured, Failure> {
    continue_loop(Measured::new()?, client, operation, at_once, span).await
}

/// Does [`closed_loop`], and adds its results to earlier ones. Fails if none of all has succeeded.
pub(super) async fn continue_loop(
    mut measured: Measured,
    client: &Client,
    operation: &Arc<Operation>,
    at_once: usize,
    span: Duration,
) -> Result<Measured, Failure> {
    let begun = Instant::now();
    let mut callers = JoinSet::new();
    for first in 0..at_once {
        let (client, operation) = (client.clone(), Arc::clone(operation));
        callers.spawn(async move {
            let mut results = Vec::new();
            // Every caller sends at least one request, however short the span is.
            while results.is_empty() || begun.elapsed() < span {
                let started = Instant::now();
                let result = operation.request(&client, first + results.len() * at_once).await;
                let pause = result.as_ref().err().and_then(Error::retry_after);
                results.push((started.elapsed(), result));
                // Back off as a real client would, but not beyond the end of the run.
                if let Some(pause) = pause {
                    tokio::time::sleep(pause.min(span.saturating_sub(begun.elapsed()))).await;
                }
            }
            results
        });
    }
    let mut results: Vec<_> = callers.join_all().await.into_iter().flatten().collect();
    measured.elapsed += begun.elapsed();
    // Without a single success, the user needs the error and not a table.
    if measured.latency.is_empty()
        && results.iter().all(|(_, result)| result.is_err())
        && let Some((_, Err(error))) = results.pop()
    {
        return Err(error.into());
    }
    results.into_iter().for_each(|(took, result)| measured.count(took, result));
    Ok(measured)
}

async fn take(calls: &mut JoinSet<(Duration, Result<(), Error>)>, measured: &mut Measured) {
    if let Some(Ok((took, result))) = calls.join_next().await {
        measured.count(took, result);
    }
}

pub(super) fn show(progress: &mut Progress, measured: &Measured, begun: Instant, span: Duration) {
    // Writing to the terminal for every request would slow the measurement.
    if measured.latency.len().is_multiple_of(64) {
        let at = begun.elapsed().as_secs();
        let total_secs = span.as_secs();
        progress.show(&format!("{at} of {total_secs} s, {} served", measured.latency.len()));
    }
}
